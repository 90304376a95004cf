//! Requests from the API to the driver, and the callers that wait for their answers.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::{Multiaddr, PeerId};
use peerglass_core::Peer;
use peerglass_stack::{Privacy, Rejection, Tag};
use peerglass_store::Cid;
use peerglass_trace::{Capture, Totals};
use peerglass_transfer::{FetchError, FetchSummary};
use peerglass_wired::AnyPeer;
use tokio::sync::{mpsc, oneshot};

use super::attempts::Attempt;
use super::hosted::HostedProtocol;
use super::watchers::Watched;
use crate::error::RunError;
use crate::profile::Network;
use crate::status::{ContactInfo, Found, JoinReport, PeerInfo, Status, Uploads};
use crate::streams::opening::StreamRequest;
use crate::streams::reports::Incoming;
use crate::way::Way;

/// A request from the API.
#[derive(Debug)]
pub(crate) enum Request {
    /// An operation of the stack. Its answers go to `waiter`.
    StartOperation {
        tag: Tag,
        kind: OperationKind,
        waiter: mpsc::UnboundedSender<Answer>,
    },
    /// Cancels an operation whose caller has stopped waiting.
    Cancel { tag: Tag },
    /// Stops announcing `root`.
    Unshare { root: Cid },
    /// Undoes [`OperationKind::JoinRendezvous`].
    LeaveRendezvous(Cid),
    /// Joins the network through these addresses.
    Join {
        addresses: Vec<Multiaddr>,
        reply: oneshot::Sender<JoinReport>,
    },
    /// Returns the node's status.
    Status { reply: oneshot::Sender<Status> },
    /// Replies once enough relay reservations are granted, or no more can be expected.
    Settle { reply: oneshot::Sender<()> },
    /// Returns the outcomes of dialling the peers that the user specified.
    Attempts {
        reply: oneshot::Sender<Vec<Attempt>>,
    },
    /// Returns the routing table's contacts, by bucket.
    Contacts {
        reply: oneshot::Sender<Vec<ContactInfo>>,
    },
    /// Subscribes to records at the given capture level.
    Watch {
        wants: Capture,
        reply: oneshot::Sender<Option<mpsc::Receiver<Watched>>>,
    },
    /// Returns the message and event counters.
    Totals { reply: oneshot::Sender<Totals> },
    /// Starts a hosted protocol.
    Run {
        hosted: HostedProtocol,
        reply: oneshot::Sender<Result<(), RunError>>,
    },
    /// Returns whether a hosted protocol with this name is running.
    Runs {
        of: &'static str,
        reply: oneshot::Sender<bool>,
    },
    /// Sends a command to a hosted protocol.
    Command {
        of: &'static str,
        command: Box<dyn Any + Send>,
    },
    /// Stops a hosted protocol. Returns its final state, if it was running.
    StopHosted {
        of: &'static str,
        reply: Option<oneshot::Sender<Option<Box<dyn AnyPeer>>>>,
    },
    /// Adds a peer to the address book, and returns its handle.
    PinPeer {
        peer: PeerInfo,
        reply: oneshot::Sender<Option<Peer>>,
    },
    /// Like `PinPeer`, but the handle is valid only while a protocol holds it.
    AddPeer {
        peer: PeerInfo,
        reply: oneshot::Sender<Option<Peer>>,
    },
    /// Returns the ID and addresses for a handle.
    PeerInfo {
        peer: Peer,
        reply: oneshot::Sender<Option<PeerInfo>>,
    },
    /// Opens a stream to a peer, dialling it if necessary.
    Open {
        peer: PeerInfo,
        opening: StreamRequest,
    },
    /// Passes inbound streams of receivers' progress reports to this queue.
    AcceptReports(mpsc::Sender<Incoming>),
    /// Enables or disables peer exchange among the receivers of a share.
    Introduce(bool),
    /// Overrides `Introduce` for one share, until it is unshared. `None` removes the override.
    IntroduceFor(Cid, Option<bool>),
    /// Returns upload statistics.
    Uploads { reply: oneshot::Sender<Uploads> },
    /// Stops the node.
    Shutdown,
}

/// An operation of the stack, with peers by their ids.
#[derive(Debug)]
pub(crate) enum OperationKind {
    Share {
        root: Cid,
    },
    Fetch(Wanted),
    /// Fetches one block without following its links.
    FetchBlock(Wanted),
    /// Asks peers which of `blocks` they have. It runs until it is cancelled.
    Survey {
        wanted: Wanted,
        blocks: Vec<Cid>,
        providers: Vec<PeerInfo>,
    },
    /// Announces this node at a rendezvous: a DHT key under which peers find each other, such as
    /// the one derived from the 417 of the code `417-ocean-violin`. It names no content, so it is
    /// never hashed again for privacy, as the keys of content may be.
    JoinRendezvous(Cid),
    /// Finds the peers at a rendezvous.
    FindRendezvous(Cid),
    FindPeer {
        id: PeerId,
    },
    FindProviders {
        cid: Cid,
        wanted: usize,
    },
    PutValue {
        key: Vec<u8>,
        value: Vec<u8>,
    },
    GetValue {
        key: Vec<u8>,
    },
}

impl OperationKind {
    /// Returns what the operation may disclose on `network`.
    pub(super) fn privacy(&self, network: Network) -> Privacy {
        let usual = network.privacy();
        match self {
            OperationKind::Fetch(wanted)
            | OperationKind::FetchBlock(wanted)
            | OperationKind::Survey { wanted, .. } => {
                wanted.share.map_or(usual, |share| usual.within(share))
            }
            OperationKind::JoinRendezvous(_) | OperationKind::FindRendezvous(_) => Privacy::PUBLIC,
            _ => usual,
        }
    }
}

/// The target of a fetch.
#[derive(Debug)]
pub(crate) struct Wanted {
    pub(crate) cid: Cid,
    /// Peers that the user named.
    pub(crate) sources: Vec<PeerInfo>,
    /// The share that `cid` is or belongs to. Without one, any peer may learn `cid`.
    pub(crate) share: Option<Cid>,
    /// Whether a download asks for its blocks in the order of the file, and not rarest first.
    pub(crate) is_in_order: bool,
}

/// A result or progress update of an operation. The channel is unbounded, but its traffic is
/// bounded: a fetch sends one update per block.
#[derive(Debug)]
pub(crate) enum Answer {
    /// A block of the fetch has arrived.
    Arrived {
        from: Option<PeerId>,
        way: Option<Way>,
    },
    /// A peer has answered a survey for one block.
    Presence {
        id: PeerId,
        cid: Cid,
        have: bool,
    },
    /// The number of peers that stored a record.
    Stored {
        replicas: usize,
    },
    Fetched(Result<FetchSummary, FetchError>),
    /// A block could not be stored.
    DiskFailed {
        why: String,
    },
    Value {
        value: Option<Arc<[u8]>>,
    },
    Peers {
        found: Found,
        done: bool,
    },
    Rejected {
        why: Rejection,
    },
}

#[derive(Debug)]
struct Waiter {
    answers: mpsc::UnboundedSender<Answer>,
    is_fetch: bool,
    /// Peers that must keep their rows in the book until the operation completes.
    peers: Vec<Peer>,
}

/// The callers of running operations, by tag.
#[derive(Debug, Default)]
pub(crate) struct Waiters(BTreeMap<Tag, Waiter>);

impl Waiters {
    pub(super) fn add(
        &mut self,
        tag: Tag,
        answers: mpsc::UnboundedSender<Answer>,
        is_fetch: bool,
        peers: Vec<Peer>,
    ) {
        let waiter = Waiter {
            answers,
            is_fetch,
            peers,
        };
        self.0.insert(tag, waiter);
    }

    /// Sends an intermediate answer.
    pub(super) fn answer(&self, tag: Tag, answer: Answer) {
        if let Some(waiter) = self.0.get(&tag) {
            // The caller may be gone, in which case its cancellation is pending.
            let _ = waiter.answers.send(answer);
        }
    }

    /// Returns whether the operation is still running.
    pub(super) fn waits_for(&self, tag: Tag) -> bool {
        self.0.contains_key(&tag)
    }

    /// Returns whether the operation was still running.
    pub(super) fn cancel(&mut self, tag: Tag) -> bool {
        self.0.remove(&tag).is_some()
    }

    /// Sends the final answer and removes the waiter.
    pub(super) fn last(&mut self, tag: Tag, answer: Answer) {
        self.answer(tag, answer);
        self.0.remove(&tag);
    }

    /// Fails all fetches because blocks cannot be stored. Returns their tags.
    pub(super) fn disk_failed(&mut self, why: &str) -> Vec<Tag> {
        let fail = |(tag, waiter): (Tag, Waiter)| {
            let _ = waiter.answers.send(Answer::DiskFailed { why: why.into() });
            tag
        };
        let fetches = self.0.extract_if(.., |_, waiter| waiter.is_fetch);
        fetches.map(fail).collect()
    }

    /// Visits the peers that pending answers reference.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.0
            .values()
            .flat_map(|waiter| &waiter.peers)
            .for_each(|peer| visit(*peer));
    }
}
