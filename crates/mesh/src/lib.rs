//! The BitChat mesh protocol.

pub mod radio;
