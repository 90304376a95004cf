//! The BitChat mesh protocol.

pub mod radio;
pub mod wire;
