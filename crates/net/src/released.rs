//! Names from earlier releases.

pub use peerglass_mail::{PublicKey as Public, TransportInfo as About};

pub use crate::transport::Transport as Carrier;
pub use crate::transports as carriers;
pub use crate::world::TransportFault as Trouble;

/// The earlier name of [`transport`](crate::transport).
pub mod carrier {
    pub use crate::transport::{Transport as Carrier, *};
}
