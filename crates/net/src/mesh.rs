//! SKELETON: runs the mesh on a radio.
