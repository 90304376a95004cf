//! Setting up and running a mixnet. Peers use one through [`Mix`](crate::transports::Mix).
//!
//! ```no_run
//! # async fn operate() -> Result<(), peerglass_net::mix::MixError> {
//! use std::path::Path;
//! use std::time::Duration;
//! use peerglass_net::mix::{self, Authority, Node, Role, Traffic};
//!
//! const HOUR: Duration = Duration::from_secs(3600);
//! let entries = vec![
//!     mix::init(Path::new("p"), Role::Provider, "127.0.0.1:7000")?,
//!     mix::init(Path::new("m1"), Role::Mix, "127.0.0.1:7001")?,
//!     mix::init(Path::new("m2"), Role::Mix, "127.0.0.1:7002")?,
//!     mix::init(Path::new("m3"), Role::Mix, "127.0.0.1:7003")?,
//! ];
//! let authority = Authority::open(Path::new("authority.key"))?;
//! authority.sign(Path::new("mixnet.txt"), entries, Traffic::CHAT, HOUR, HOUR * 24 * 365)?;
//!
//! let mut node = Node::options("m1", "mixnet.txt").start().await?;
//! loop {
//!     println!("{:?}", node.changed().await?);
//! }
//! # }
//! ```
//!
//! The protocol is [`peerglass_mix`]. This module adds files, a clock and encrypted TCP links.
//!
//! Here, a *node* is a *mix*, which delays and forwards packets, or a *provider*, which
//! keeps the mailboxes of its clients. The *directory* has an *entry* with each node's role, key
//! and address, and is signed by the *authority*.

mod driver;
mod files;
mod link;
mod links;
mod node;
mod setup;

use std::fmt::Display;

pub use peerglass_mix::{Directory, Entry, Problem, PublicKey, Role, Status, Traffic};
use thiserror::Error;

pub(crate) use self::driver::Driver;
pub(crate) use self::files::{KeyFile, random, read_directory};
pub use self::node::{Node, NodeOptions, NodeStatus};
pub use self::setup::{Authority, init, read_entry};

/// The reason why a mixnet cannot be set up or used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct MixError {
    kind: ErrorKind,
    message: String,
}

/// The category of a [`MixError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A setting or a file is missing, malformed, expired or not trusted.
    InvalidInput,
    /// The provider or too many mixes are down.
    Unavailable,
    /// A file cannot be written, a port is taken, or the system has no randomness.
    System,
}

impl MixError {
    /// Returns the category of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(crate) fn new(kind: ErrorKind, message: impl Display) -> Self {
        let message = peerglass_core::plain::one_line(message).to_string();
        Self { kind, message }
    }

    pub(crate) fn invalid(message: impl Display) -> Self {
        Self::new(ErrorKind::InvalidInput, message)
    }
}
