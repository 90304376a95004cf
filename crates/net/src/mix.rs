//! SKELETON: runs a mix node.
