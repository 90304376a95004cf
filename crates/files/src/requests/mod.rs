//! The protocol between a command and the process that uses a data directory.
//!
//! One process at a time can open a store, and that is often a daemon that runs for days. So every
//! process that serves shares also listens on a socket in its directory, which only the owner can
//! open:
//!
//! ```text
//!   list ──▶ is the store in use? ──no──▶ open it
//!                     │ yes
//!                     └──▶ DIR/peerglass.sock ──request──▶ the process that uses it
//!                                             ◀──replies──
//! ```
//!
//! A `share` with a store of its own below the data directory has a socket there.
//!
//! Each connection carries one request. Each line is one JSON value.

pub(crate) mod connection;
pub(crate) mod socket;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::kept::KeepRequest;
use crate::limits::{Quota, RateLimits};
use crate::offer::Offer;
use crate::options::hash::Hash;
use crate::options::share::Terms;
use crate::raw_path::RawPath;

/// The operation that a process names in its error if it does not know a request.
///
/// This text is part of the wire format and must not change: it is the only way to recognize that a
/// released daemon does not support a request.
pub(crate) const UNREADABLE: &str = "read the request";

/// A request to the process that uses a data directory. Names and fields are the wire format.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Returns the [`Status`](crate::Status).
    Status,
    /// Lists the entries of the store.
    List,
    /// Ends the share with a path or CID.
    Unshare(RawPath),
    /// Deletes the copy with a name or CID.
    Discard(RawPath),
    /// Adds a share.
    Share(ShareRequest),
    /// Adds a share that excludes entries. An older daemon, which would share them, rejects this.
    ShareExcluding(ShareRequest),
    /// Adds a share to which the patterns of others apply. An older daemon rejects this.
    ShareInheriting(ShareRequest),
    /// Undoes the last change of a copy.
    Undo(RawPath),
    /// Takes over a download, and returns its [`Kept`](crate::Kept).
    Keep(KeepRequest),
    /// Creates a code.
    Code(Terms),
    /// Creates a code whose shares end with it. An older daemon, which cannot end them, rejects
    /// this.
    OnceCode(Terms),
    /// Serves the shares of a code to browsers, and returns the URL. The flag is the `once` option.
    Link(String, bool),
    /// Returns a snapshot of the transfers of a code.
    Transfers(String),
    /// Closes a code, and ends the shares that exist only for it.
    Withdraw(String),
    /// Sets the offers of a code.
    Fill(String, Vec<Offer>),
    /// Lists shares on the LAN.
    Offer(Vec<Offer>),
    /// Unlists the share with this CID.
    Unlist(String),
    /// Publishes shares (name, CID, size), and makes them findable if the flag is set.
    Publish(Vec<(String, String, u64)>, bool),
    /// Computes parity: the CID, and a code such as `32+4`.
    Protect(String, String),
    /// Verifies the named content, or all.
    Verify(Vec<RawPath>),
    /// Repairs the named content, or all. With a timeout, peers are asked too.
    Repair(Vec<RawPath>, Option<std::time::Duration>),
    /// Stores a copy, optionally with parity.
    Store(RawPath, Option<String>),
    /// Writes content to a path: name, path, and whether to overwrite.
    Retrieve(RawPath, RawPath, bool),
    /// Like `Retrieve`, after the name as it was typed. An older daemon rejects this.
    RetrieveNamed(RawPath, RawPath, RawPath, bool),
    /// Removes unreferenced blocks.
    Clean,
    /// Sets the quota if one is given, and returns the usage.
    Quota(Option<Quota>),
    /// Changes the rate limits, and returns them.
    Limit(RateLimits),
    /// Like `Limit`, and records the change for later daemons. An older daemon rejects this.
    KeepLimit(RateLimits),
    /// Stops the node.
    Stop,
}

/// A path to share, and how to import it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ShareRequest {
    pub(crate) path: RawPath,
    pub(crate) hash: Option<Hash>,
    pub(crate) hidden: bool,
    /// The patterns of entries to leave out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) exclude: Vec<String>,
    /// The shared folders above and below the path, whose patterns apply too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) inherited: Vec<(RawPath, Vec<String>)>,
    /// The identities of the entries that were excluded elsewhere, and go along here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lifted: Vec<Vec<u8>>,
    pub(crate) permissions: bool,
    pub(crate) times: bool,
    /// The expected size, for progress.
    #[serde(default)]
    pub(crate) bytes: u64,
    /// The code with which the share ends.
    #[serde(default)]
    pub(crate) once: Option<String>,
    /// Whether the share's receivers are introduced to each other. By default, the node decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) swarm: Option<bool>,
}

/// One line of a reply.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    /// One result.
    Item(Value),
    /// A failure: the exit code, the operation and the cause.
    Failed(u8, String, String),
    /// The end of a successful reply.
    Done,
}
