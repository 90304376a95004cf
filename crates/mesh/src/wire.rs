//! SKELETON: packets and payloads.
