//! What the API asks of the driver, and who waits for which answer.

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
use super::connections::Opening;
use super::guests::Guest;
use super::watchers::Watched;
use crate::error::RunError;
use crate::node::Found;
use crate::profile::Network;
use crate::reports::Incoming;
use crate::status::{ContactInfo, JoinReport, PeerInfo, Status, Uploads};
use crate::way::Way;

/// Something that the API asks.
#[derive(Debug)]
pub(crate) enum Request {
    /// An operation of the stack. Its answers go to `waiter`.
    Ask {
        tag: Tag,
        ask: Ask,
        waiter: mpsc::UnboundedSender<Answer>,
    },
    /// Nobody waits any more.
    Cancel { tag: Tag },
    /// Announce no longer.
    Unshare { root: Cid },
    /// Undoes [`Ask::JoinPlace`].
    LeavePlace(Cid),
    /// Join the network through these addresses.
    Join {
        addresses: Vec<Multiaddr>,
        reply: oneshot::Sender<JoinReport>,
    },
    /// How things stand.
    Status { reply: oneshot::Sender<Status> },
    /// Is it known how others reach us?
    Settle { reply: oneshot::Sender<()> },
    /// What came of reaching the peers that the user named.
    Attempts {
        reply: oneshot::Sender<Vec<Attempt>>,
    },
    /// Who is in the routing table, by bucket.
    Contacts {
        reply: oneshot::Sender<Vec<ContactInfo>>,
    },
    /// Somebody watches who wants this much.
    Watch {
        wants: Capture,
        reply: oneshot::Sender<Option<mpsc::Receiver<Watched>>>,
    },
    /// What was counted.
    Totals { reply: oneshot::Sender<Totals> },
    /// Run a protocol beside the node's own.
    Run {
        guest: Guest,
        reply: oneshot::Sender<Result<(), RunError>>,
    },
    /// Does a guest with this name run?
    Runs {
        of: &'static str,
        reply: oneshot::Sender<bool>,
    },
    /// Ask a guest for something.
    Command {
        of: &'static str,
        command: Box<dyn Any + Send>,
    },
    /// End a guest. Its last state, if it was there.
    EndGuest {
        of: &'static str,
        reply: Option<oneshot::Sender<Option<Box<dyn AnyPeer>>>>,
    },
    /// Who is this, as a handle?
    Meet {
        peer: PeerInfo,
        reply: oneshot::Sender<Option<Peer>>,
    },
    /// The same, for as long as a protocol holds the handle.
    Enter {
        peer: PeerInfo,
        reply: oneshot::Sender<Option<Peer>>,
    },
    /// Who stands behind a handle?
    Who {
        peer: Peer,
        reply: oneshot::Sender<Option<PeerInfo>>,
    },
    /// Opens a stream to a peer, dialling it if necessary.
    Open { peer: PeerInfo, opening: Opening },
    /// Passes inbound streams of reports to this queue.
    AcceptReports(mpsc::Sender<Incoming>),
    /// Sets whether the receivers of a share are told of each other.
    Introduce(bool),
    /// Overrides that for one share, until it ends.
    IntroduceFor(Cid, Option<bool>),
    /// What other peers take from this node.
    Uploads { reply: oneshot::Sender<Uploads> },
    /// Stop.
    Shutdown,
}

/// An operation of the stack, with peers by their ids.
#[derive(Debug)]
pub(crate) enum Ask {
    Share {
        root: Cid,
    },
    Fetch(Wanted),
    /// One block, whatever it links to.
    FetchBlock(Wanted),
    /// Which of `blocks` peers have. It has no last answer.
    Survey {
        wanted: Wanted,
        blocks: Vec<Cid>,
        providers: Vec<PeerInfo>,
    },
    /// Announces this node at a place: a DHT key where peers meet, such as the hash of a code's
    /// number. It names no content, so it is used as it is on every network.
    JoinPlace(Cid),
    /// Finds the peers at such a place.
    FindPlace(Cid),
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

impl Ask {
    /// Returns what the operation may disclose on `network`.
    pub(super) fn privacy(&self, network: Network) -> Privacy {
        let usual = network.privacy();
        match self {
            Ask::Fetch(wanted) | Ask::FetchBlock(wanted) | Ask::Survey { wanted, .. } => {
                wanted.share.map_or(usual, |share| usual.within(share))
            }
            Ask::JoinPlace(_) | Ask::FindPlace(_) => Privacy::PUBLIC,
            _ => usual,
        }
    }
}

/// What a fetch is for.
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

/// What comes back. The channel is not bounded, but what goes through it is: a progress per block
/// of one fetch.
#[derive(Debug)]
pub(crate) enum Answer {
    Arrived {
        from: Option<PeerId>,
        way: Option<Way>,
    },
    Presence {
        id: PeerId,
        cid: Cid,
        have: bool,
    },
    /// How many peers have stored a record.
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
    /// Peers that must keep their rows in the book until the answer is there.
    peers: Vec<Peer>,
}

/// Who waits for what.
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

    /// An answer that others may follow.
    pub(super) fn answer(&self, tag: Tag, answer: Answer) {
        if let Some(waiter) = self.0.get(&tag) {
            // Whoever waited may have gone; its cancellation is on the way.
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

    /// The last answer.
    pub(super) fn last(&mut self, tag: Tag, answer: Answer) {
        self.answer(tag, answer);
        self.0.remove(&tag);
    }

    /// No block can be stored any more: all fetches end. Returns their tags.
    pub(super) fn disk_failed(&mut self, why: &str) -> Vec<Tag> {
        let fail = |(tag, waiter): (Tag, Waiter)| {
            let _ = waiter.answers.send(Answer::DiskFailed { why: why.into() });
            tag
        };
        let fetches = self.0.extract_if(.., |_, waiter| waiter.is_fetch);
        fetches.map(fail).collect()
    }

    /// Shows the peers that answers still name.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.0
            .values()
            .flat_map(|waiter| &waiter.peers)
            .for_each(|peer| visit(*peer));
    }
}
