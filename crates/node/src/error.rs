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

/// Why a node could not be started.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be made.
    #[error(
        "the data directory {} cannot be created ({source}): choose another with --data-dir",
        path.display()
    )]
    DataDir {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The key cannot be used.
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
    /// Somebody else listens there.
    #[error(
        "{address} is in use by another program: stop it, choose another port, or let the system \
         choose one with port 0"
    )]
    PortInUse {
        /// Where.
        address: Multiaddr,
    },
    /// The address is not one to listen on.
    #[error(
        "cannot listen on {address}: {why}. Addresses look like /ip4/0.0.0.0/tcp/0 or \
         /ip4/0.0.0.0/udp/0/quic-v1"
    )]
    Listen {
        /// Where.
        address: Multiaddr,
        /// What is wrong.
        why: String,
    },
    /// An address that is of no use to others.
    #[error(
        "{address} cannot be announced: {why}. A valid address looks like \
         /ip4/203.0.113.7/tcp/4001 or /dns4/home.example.org/tcp/4001"
    )]
    Announce {
        /// Which.
        address: Multiaddr,
        /// What is wrong.
        why: &'static str,
    },
    /// A bootstrap address that cannot be dialled.
    #[error(
        "{address} is not a valid bootstrap address: it must look like \
         /ip4/192.0.2.1/tcp/4001/p2p/12D3… and fit the network `{network}`"
    )]
    Bootstrap {
        /// Which.
        address: Multiaddr,
        /// The network it does not fit.
        network: crate::profile::Network,
    },
    /// A relay that cannot be asked.
    #[error(
        "{address} cannot be a relay: {why}. Use an address that the relay prints when it starts, \
         such as /ip4/203.0.113.7/udp/4001/quic-v1/p2p/12D3…"
    )]
    Relay {
        /// Where.
        address: Multiaddr,
        /// What is wrong.
        why: &'static str,
    },
}

/// The node was shut down, or its task failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the node has stopped: start it again")]
pub struct Stopped;

/// Why something could not be shared.
#[derive(Debug, Error)]
pub enum ShareError {
    /// The files could not be read or noted.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The store refused.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The network refused.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node is gone.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why something could not be fetched.
#[derive(Debug, Error)]
pub enum GetError {
    /// The output cannot be written.
    #[error(transparent)]
    Download(#[from] DownloadError),
    /// The blocks could not be had.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The path below the CID leads nowhere.
    #[error("there is nothing at {path:?}: {source}")]
    Path {
        /// The path.
        path: String,
        /// Where it ends.
        source: ExportError,
    },
    /// A block arrived and could not be stored.
    #[error("a block arrived but could not be stored: {0}")]
    Disk(String),
    /// The network refused.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node is gone.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why a question to the DHT has no answer.
#[derive(Debug, Error)]
pub enum AskError {
    /// The question was refused, or no peer has answered it.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The node is gone.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why [`Node::find_value`](crate::Node::find_value) cannot tell whether a key has a value.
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

/// Why a protocol could not be run on a node.
#[derive(Debug, Error)]
pub enum RunError {
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// It runs already.
    #[error("`{0}` runs on this node already: a node runs one instance of each protocol")]
    Twice(&'static str),
    /// Its name cannot be that of a stream.
    #[error("`{0}` is not a valid protocol name: use letters and digits")]
    Name(&'static str),
    /// There is no place for what it saves.
    #[error(
        "the directory {path} for saved protocol state cannot be created: {source}",
        path = path.display()
    )]
    Directory {
        /// Which.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// What it had saved cannot be used.
    #[error(transparent)]
    Saved(#[from] SavedError),
}

/// Why a code led to nothing.
#[derive(Debug, Error)]
pub enum CodeError {
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// There are no codes without randomness.
    #[error("the system's random number generator failed: {0}")]
    Dice(#[from] getrandom::Error),
    /// The words are wrong.
    #[error(
        "the words are wrong: a code with this number exists, but has other words. {}",
        advice(*.left)
    )]
    Refused {
        /// How many wrong tries are left.
        left: u32,
    },
    /// Somebody else is trying it.
    #[error(
        "the code with the number {number} is busy with another peer's attempt: try again in a \
         moment"
    )]
    Busy {
        /// Of the code.
        number: u32,
    },
    /// Nobody answers to the number.
    #[error("nobody has a code with the number {number} ({}): check the number, whether the other side \
             still shares, and whether both are on the same network. If somebody else has used the code, \
             ask for the ticket", reached(*.asked))]
    NotFound {
        /// Of the code.
        number: u32,
        /// How many were asked.
        asked: u32,
    },
}

fn advice(left: u32) -> String {
    match left {
        0 => "It is closed now, after too many wrong tries: ask for a new one".to_owned(),
        1 => "Listen again: one wrong try is left".to_owned(),
        _ => format!("Listen again: {left} wrong tries are left"),
    }
}

fn reached(asked: u32) -> String {
    match asked {
        0 => "no machine with peerglass was found".to_owned(),
        1 => "one machine was asked".to_owned(),
        _ => format!("{asked} machines were asked"),
    }
}

/// Why a protocol runs no longer.
#[derive(Debug, Error)]
pub enum Ended {
    /// The node has stopped, or was told to end it.
    #[error("the node no longer runs this protocol")]
    Stopped,
    /// What it wanted saved could not be written, so it may not go on.
    #[error(
        "the protocol stopped because it could not save state that other peers would rely on: {0}"
    )]
    Disk(#[source] SavedError),
    /// One of its handlers panicked.
    #[error("the protocol panicked: {0}")]
    Panicked(String),
}
