//! The events that the stack emits to the local application.

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::{Describe, Fields, Peer};
use peerglass_kad::Mode;
use peerglass_store::Cid;
use peerglass_transfer::internal::cid_text;
use peerglass_transfer::{FetchError, FetchSummary};
use thiserror::Error;

use crate::Tag;

/// An event for the local application.
#[derive(Clone, Debug)]
pub enum Event {
    /// A join attempt has ended.
    Joined {
        /// The number of contacts in the routing table. Zero means that no peer responded.
        contacts: usize,
    },
    /// Kademlia switched between server and client mode.
    Mode {
        /// The new mode.
        mode: Mode,
    },
    /// Asks whether a block is in the local store. The driver responds with
    /// [`Command::Local`](crate::Command::Local).
    Lookup {
        /// The block to look up.
        cid: Cid,
    },
    /// A wanted block arrived and was verified.
    Arrived {
        /// The tag of the fetch.
        tag: Tag,
        /// The block's CID.
        cid: Cid,
        /// The block's size in bytes.
        size: u32,
        /// The sender.
        from: Peer,
    },
    /// The provider record of a share was announced.
    Shared {
        /// The tag of the command.
        tag: Tag,
        /// The number of peers that were sent the record. At zero, only peers that already know
        /// this one can find the share.
        replicas: usize,
    },
    /// A fetch has completed.
    Fetched {
        /// The tag of the command.
        tag: Tag,
        /// The fetch's statistics.
        summary: FetchSummary,
    },
    /// A fetch has failed.
    FetchFailed {
        /// The tag of the command.
        tag: Tag,
        /// The cause of the failure.
        reason: FetchError,
    },
    /// The closest peers to a target.
    Nodes {
        /// The tag of the command.
        tag: Tag,
        /// The peers, closest first.
        closest: Vec<Peer>,
        /// The length of the chain of responses that led to the closest peer.
        hops: u32,
        /// The number of requests sent.
        requests: u32,
    },
    /// Providers found, for a search or for a [confined](crate::Privacy::is_confined) fetch.
    Providers {
        /// The tag of the command.
        tag: Tag,
        /// The providers that were not reported before.
        providers: Vec<Peer>,
        /// Whether the search has ended.
        done: bool,
        /// The length of the longest chain of responses. Zero until the search has ended.
        hops: u32,
    },
    /// A value was stored.
    Stored {
        /// The tag of the command.
        tag: Tag,
        /// The number of peers that stored the value.
        replicas: usize,
    },
    /// The search for a value has ended.
    Value {
        /// The tag of the command.
        tag: Tag,
        /// The best valid value found.
        value: Option<Arc<[u8]>>,
    },
    /// This peer republished its keys in one region of the key space.
    Republished {
        /// The number of keys.
        keys: usize,
        /// The number of peers that were sent a record.
        peers: usize,
        /// The time since the oldest of these keys was last announced.
        age: Duration,
    },
    /// A command was rejected.
    Rejected {
        /// The tag of the command.
        tag: Tag,
        /// The reason for the rejection.
        why: Rejection,
    },
    /// A peer keeps sending unsolicited or corrupt blocks.
    Misbehaved {
        /// The offending peer.
        peer: Peer,
        /// A description of the violation.
        why: &'static str,
    },
}

/// The reason that a command was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Rejection {
    /// The key is empty or too long for the DHT.
    #[error("the key is empty or longer than the DHT allows: use a shorter one")]
    Key,
    /// The validator refuses the value of a put, or
    /// [no peer has answered](crate::Stack::with_unanswered_gets_reported) a get.
    #[error("{0}")]
    Value(String),
    /// Too many operations are running.
    #[error("too many operations are running: wait for one to end")]
    Busy,
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Joined { .. } => "joined",
            Event::Mode { .. } => "mode",
            Event::Lookup { .. } => "lookup",
            Event::Arrived { .. } => "arrived",
            Event::Shared { .. } => "shared",
            Event::Fetched { .. } => "fetched",
            Event::FetchFailed { .. } => "fetch_failed",
            Event::Nodes { .. } => "nodes",
            Event::Providers { .. } => "providers",
            Event::Stored { .. } => "stored",
            Event::Value { .. } => "value",
            Event::Republished { .. } => "republished",
            Event::Rejected { .. } => "rejected",
            Event::Misbehaved { .. } => "misbehaved",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Some(tag) = self.tag() {
            fields.add("tag", tag);
        }
        match self {
            Event::Joined { contacts } => fields.add("contacts", *contacts),
            Event::Mode { mode } => fields.add("mode", format!("{mode:?}").to_lowercase()),
            Event::Lookup { cid } => fields.add("cid", cid_text(cid)),
            Event::Arrived {
                cid, size, from, ..
            } => {
                fields.add("cid", cid_text(cid));
                fields.add("bytes", *size);
                fields.add("from", *from);
            }
            Event::Shared { replicas, .. } | Event::Stored { replicas, .. } => {
                fields.add("replicas", *replicas)
            }
            Event::Fetched { summary, .. } => {
                fields.add("blocks", summary.blocks);
                fields.add("bytes", summary.bytes);
            }
            Event::FetchFailed { reason, .. } => fields.add("reason", reason.to_string()),
            Event::Nodes {
                closest,
                hops,
                requests,
                ..
            } => {
                fields.add("closest", &closest[..]);
                fields.add("hops", *hops);
                fields.add("requests", *requests);
            }
            Event::Providers {
                providers,
                done,
                hops,
                ..
            } => {
                fields.add("providers", &providers[..]);
                fields.add("done", *done);
                fields.add("hops", *hops);
            }
            Event::Value { value, .. } => fields.add("found", value.is_some()),
            Event::Republished { keys, peers, age } => {
                fields.add("keys", *keys);
                fields.add("peers", *peers);
                fields.add("age", *age);
            }
            Event::Rejected { why, .. } => fields.add("why", why.to_string()),
            Event::Misbehaved { peer, why } => {
                fields.add("peer", *peer);
                fields.add("why", *why);
            }
        }
    }
}

impl Event {
    /// Returns the tag of the command that this event answers, if any.
    #[must_use]
    pub fn tag(&self) -> Option<Tag> {
        match self {
            Event::Arrived { tag, .. }
            | Event::Shared { tag, .. }
            | Event::Fetched { tag, .. }
            | Event::FetchFailed { tag, .. }
            | Event::Nodes { tag, .. }
            | Event::Providers { tag, .. }
            | Event::Stored { tag, .. }
            | Event::Value { tag, .. }
            | Event::Rejected { tag, .. } => Some(*tag),
            Event::Joined { .. }
            | Event::Mode { .. }
            | Event::Lookup { .. }
            | Event::Republished { .. }
            | Event::Misbehaved { .. } => None,
        }
    }
}
