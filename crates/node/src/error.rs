//! Errors: one enum per operation, each variant with its remedy.

use std::io;
use std::path::PathBuf;

use libp2p::Multiaddr;
use peerglass_stack::Rejection;
use peerglass_store::export::ExportError;
use peerglass_store::{DownloadError, ImportError, OpenError, SavedError, StorageError};
use peerglass_transfer::FetchError;
use thiserror::Error;

use crate::identity::IdentityError;
use crate::swarm::transport::BuildError;

/// An error from starting a node.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be created.
    #[error(
        "the data directory {} cannot be created ({source}): choose another with --data-dir",
        path.display()
    )]
    DataDir {
        /// The path of the data directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The node's identity key cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The store cannot be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The transports cannot be set up.
    #[error(transparent)]
    Transport(#[from] BuildError),
    /// Another program is listening on the address.
    #[error(
        "{address} is in use by another program: stop it, choose another port, or let the system \
         choose one with port 0"
    )]
    PortInUse {
        /// The listen address that is in use.
        address: Multiaddr,
    },
    /// The node cannot listen on the address.
    #[error(
        "cannot listen on {address}: {why}. Addresses look like /ip4/0.0.0.0/tcp/0 or \
         /ip4/0.0.0.0/udp/0/quic-v1"
    )]
    Listen {
        /// The requested listen address.
        address: Multiaddr,
        /// The reason for the failure.
        why: String,
    },
    /// An address to announce is unusable for other peers.
    #[error(
        "{address} cannot be announced: {why}. A valid address looks like \
         /ip4/203.0.113.7/tcp/4001 or /dns4/home.example.org/tcp/4001"
    )]
    Announce {
        /// The rejected address.
        address: Multiaddr,
        /// The reason for the rejection.
        why: &'static str,
    },
    /// A bootstrap address is malformed or does not fit the network.
    #[error(
        "{address} is not a valid bootstrap address: it must look like \
         /ip4/192.0.2.1/tcp/4001/p2p/12D3… and fit the network `{network}`"
    )]
    Bootstrap {
        /// The rejected address.
        address: Multiaddr,
        /// The network that the node was configured to join.
        network: crate::profile::Network,
    },
    /// An address cannot be used as a relay.
    #[error(
        "{address} cannot be a relay: {why}. Use an address that the relay prints when it starts, \
         such as /ip4/203.0.113.7/udp/4001/quic-v1/p2p/12D3…"
    )]
    Relay {
        /// The rejected address.
        address: Multiaddr,
        /// The reason for the rejection.
        why: &'static str,
    },
}

/// The node was shut down, or its task failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the node has stopped: start it again")]
pub struct Stopped;

/// An error from sharing content.
#[derive(Debug, Error)]
pub enum ShareError {
    /// The files could not be read or indexed.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// A store operation failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The protocol stack rejected the request.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// An error from fetching content.
#[derive(Debug, Error)]
pub enum GetError {
    /// The output cannot be written.
    #[error(transparent)]
    Download(#[from] DownloadError),
    /// The blocks could not be fetched.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The path below the CID cannot be resolved.
    #[error("there is nothing at {path:?}: {source}")]
    Path {
        /// The requested path.
        path: String,
        /// The reason why resolution failed.
        source: ExportError,
    },
    /// A block arrived and could not be stored.
    #[error("a block arrived but could not be stored: {0}")]
    Disk(String),
    /// The protocol stack rejected the request.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// An error from a DHT query.
#[derive(Debug, Error)]
pub enum AskError {
    /// The query was rejected, or no peer answered it.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// An error from [`Node::find_value`](crate::Node::find_value). The key may still have a value.
#[derive(Debug, Error)]
#[error(transparent)]
pub struct FindValueError(pub(crate) AskError);

/// The cause of a [`FindValueError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FindValueErrorKind {
    /// The node has no copy and no peer has answered, so the value may exist.
    Unanswered,
    /// The key is empty or too long.
    Key,
    /// Too many operations are running.
    Busy,
    /// The node has stopped.
    Stopped,
}

impl FindValueError {
    /// Returns the cause.
    #[must_use]
    pub fn kind(&self) -> FindValueErrorKind {
        match &self.0 {
            // A get submits no value, so no validator can have refused it.
            AskError::Rejected(Rejection::Value(_)) => FindValueErrorKind::Unanswered,
            AskError::Rejected(Rejection::Key) => FindValueErrorKind::Key,
            AskError::Rejected(Rejection::Busy) => FindValueErrorKind::Busy,
            AskError::Stopped(_) => FindValueErrorKind::Stopped,
        }
    }
}

impl From<FindValueError> for AskError {
    fn from(error: FindValueError) -> Self {
        error.0
    }
}

/// An error from starting a protocol on a node.
#[derive(Debug, Error)]
pub enum RunError {
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// The protocol is already running on this node.
    #[error("`{0}` runs on this node already: a node runs one instance of each protocol")]
    Twice(&'static str),
    /// The protocol's name is not valid in a stream protocol ID.
    #[error("`{0}` is not a valid protocol name: use letters and digits")]
    Name(&'static str),
    /// The directory for the protocol's saved state cannot be created.
    #[error(
        "the directory {path} for saved protocol state cannot be created: {source}",
        path = path.display()
    )]
    Directory {
        /// The path of the directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The protocol's saved state cannot be used.
    #[error(transparent)]
    Saved(#[from] SavedError),
}

/// An error from creating or redeeming a transfer code.
#[derive(Debug, Error)]
pub enum CodeError {
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// The system's random number generator (RNG) failed.
    #[error("the system's random number generator failed: {0}")]
    Dice(#[from] getrandom::Error),
    /// A code with this number exists, but its words differ.
    #[error(
        "the words are wrong: a code with this number exists, but has other words. {}",
        advice(*.left)
    )]
    Refused {
        /// The number of wrong attempts left before the code is closed.
        left: u32,
    },
    /// Another peer's attempt on the code is in progress.
    #[error(
        "the code with the number {number} is busy with another peer's attempt: try again in a \
         moment"
    )]
    Busy {
        /// The code's number.
        number: u32,
    },
    /// No peer was found that has a code with this number.
    #[error("nobody has a code with the number {number} ({}): check the number, whether the other side \
             still shares, and whether both are on the same network. If somebody else has used the code, \
             ask for the ticket", reached(*.asked))]
    NotFound {
        /// The code's number.
        number: u32,
        /// The number of peers that were asked.
        asked: u32,
    },
}

fn advice(left: u32) -> String {
    match left {
        0 => "It is closed now, after too many wrong tries: ask for a new one".to_owned(),
        1 => "Check the words: one wrong try is left".to_owned(),
        _ => format!("Check the words: {left} wrong tries are left"),
    }
}

fn reached(asked: u32) -> String {
    match asked {
        0 => "no machine with peerglass was found".to_owned(),
        1 => "one machine was asked".to_owned(),
        _ => format!("{asked} machines were asked"),
    }
}

/// The reason why a protocol stopped running.
#[derive(Debug, Error)]
pub enum Ended {
    /// The node has stopped, or was asked to stop the protocol.
    #[error("the node no longer runs this protocol")]
    Stopped,
    /// The protocol's state could not be saved, so it cannot safely continue.
    #[error(
        "the protocol stopped because it could not save state that other peers would rely on: {0}"
    )]
    Disk(#[source] SavedError),
    /// One of the protocol's handlers panicked.
    #[error("the protocol panicked: {0}")]
    Panicked(String),
}
