//! Names from earlier releases.

pub use crate::config::TransportInfo as Carrier;
pub use crate::keys::PublicKey as Public;
