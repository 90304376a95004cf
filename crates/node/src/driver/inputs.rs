//! What tasks tell the driver.

use std::path::PathBuf;

use libp2p::{Multiaddr, PeerId};
use peerglass_core::Peer;
use peerglass_kad as kad;
use peerglass_kad::wire::WireMessage;
use peerglass_store::{Cid, Local, ReadError, SavedError};
use peerglass_trace::Cause;
use peerglass_transfer as transfer;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::connections::Opening;
use crate::forwarding::Forwarding;
use crate::nat::NoDirectPath;
use crate::streams::frame::Frame;
use crate::streams::link::OnWire;
use crate::swarm::OpenError;

/// Inputs from stream tasks that may wait. Small: a full queue is how backpressure begins.
pub(super) const INPUTS: usize = 256;

/// Something that happened outside the driver.
#[derive(Debug)]
pub(crate) enum Input {
    /// A peer asks.
    KadRequest {
        peer: Peer,
        message: Box<WireMessage>,
        arrived: OnWire,
        /// Held until the request is handled.
        memory: Option<OwnedSemaphorePermit>,
        /// Dropped to refuse.
        reply: oneshot::Sender<Reply>,
    },
    /// A peer answers.
    KadAnswer {
        peer: Peer,
        id: u64,
        request: kad::Request,
        message: Box<WireMessage>,
        arrived: OnWire,
    },
    /// A question will not be answered.
    KadSilent { peer: Peer, id: u64, why: Silence },
    /// A message of block exchange arrived; its blocks are verified, and all but `unstored` are
    /// in the store.
    Transfer {
        peer: Peer,
        message: transfer::Message,
        unstored: Vec<Cid>,
        arrived: OnWire,
    },
    /// More bytes came of a block that is slow to arrive.
    Arriving { peer: Peer, bytes: u64 },
    /// The stream to `peer` has taken `bytes` of blocks.
    Written { peer: Peer, bytes: u64 },
    /// Messages to this peer, or from it, were lost.
    TransferLost { peer: Peer, why: OpenError },
    /// A peer has proved that it knows a CID.
    Proved { id: PeerId, cid: Cid },
    /// A request for a proof has ended, with or without one.
    ProofEnded { peer: Peer, unreachable: bool },
    /// A peer that has proved that it knows `cid` asks for the other members of its swarm.
    Enrol {
        id: PeerId,
        cid: Cid,
        reply: oneshot::Sender<Vec<u8>>,
    },
    /// A source has named members of the swarm of `cid`, for the download with this tag.
    Members {
        tag: peerglass_stack::Tag,
        cid: Cid,
        answer: Vec<u8>,
    },
    /// A frame for a guest.
    Guest {
        of: &'static str,
        peer: Peer,
        frame: Frame,
    },
    /// A peer of a guest cannot be reached.
    GuestLost {
        of: &'static str,
        peer: Peer,
        why: String,
    },
    /// What a guest wanted saved is on disk, or not.
    GuestSaved {
        of: &'static str,
        result: Result<(), SavedError>,
    },
    /// A task wants a stream.
    Open { peer: Peer, opening: Opening },
    /// It is time for this.
    Later(Later),
    /// The router lets others in, or does not.
    Forwarding(Forwarding),
    /// A probe from `remote` has hit one of the ports that were opened for the peer.
    PortHit { id: PeerId, remote: Multiaddr },
    /// Hole punching has failed.
    NoDirectPath(NoDirectPath),
    /// This node or a relayed peer has a new public address: dial the peer at `remote`.
    Moved { id: PeerId, remote: Multiaddr },
    /// A peer broke the rules.
    Violation {
        peer: Peer,
        protocol: &'static str,
        why: String,
    },
    /// Which blocks are here, and what led to the question.
    Found(Vec<(Cid, Option<Local>, Cause)>),
    /// A block that should be here could not be read.
    Unreadable {
        cid: Cid,
        file: Option<PathBuf>,
        why: String,
    },
    /// A block that arrived could not be stored.
    Unstorable { cid: Cid, why: String },
}

impl Input {
    /// Tells of a block that could not be read, unless that concerns nobody: it is simply not here,
    /// or not any more.
    pub(crate) fn unreadable(cid: Cid, error: &ReadError) -> Option<Input> {
        let file = match error {
            ReadError::NotFound(_) => return None,
            ReadError::SourceChanged { path, .. } | ReadError::SourceGone { path, .. } => {
                Some(path.clone())
            }
            _ => None,
        };
        Some(Input::Unreadable {
            cid,
            file,
            why: error.to_string(),
        })
    }
}

/// Something that is to be done in a while.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Later {
    /// Dial this peer again.
    Dial(Peer),
    /// Use the connection through a relay after all.
    Release(Peer),
    /// Close the connection through a relay if there is a direct one.
    Retire(Peer),
    /// Ask this relay again.
    Reserve(Peer),
    /// Report this relay if it still does not offer relaying.
    CheckOffer(Peer),
    /// Ask peers on new connections where they see this node.
    CheckAddress,
    /// Close idle connections to DHT servers.
    Trim,
}

/// What a Kademlia request gets.
#[derive(Debug)]
pub(crate) enum Reply {
    /// This frame.
    Frame(Vec<u8>),
    /// No answer, and none is due.
    Nothing,
}

/// Why a question will not be answered.
#[derive(Debug)]
pub(crate) enum Silence {
    /// The peer could not be reached, or refuses the protocol.
    Unopened(OpenError),
    /// The peer ended the stream instead of answering.
    Reset,
    /// The answer took too long, or was not valid.
    Slow,
}
