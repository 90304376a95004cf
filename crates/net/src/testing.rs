//! Tools for testing applications and transports.

pub use crate::world::{Packet, Packets};
