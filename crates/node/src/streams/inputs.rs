//! Messages from tasks to the driver. A field `of` holds the name of a hosted protocol, and
//! `arrived` a frame's size and bytes for the trace.

use std::path::PathBuf;

use libp2p::{Multiaddr, PeerId};
use peerglass_core::Peer;
use peerglass_kad as kad;
use peerglass_kad::wire::WireMessage;
use peerglass_store::{Cid, Local, ReadError, SavedError};
use peerglass_trace::Cause;
use peerglass_transfer as transfer;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::frame::Frame;
use super::link::OnWire;
use super::opening::StreamRequest;
use crate::forwarding::Forwarding;
use crate::nat::NoDirectPath;
use crate::swarm::OpenError;

/// Capacity of the input queue. It is small because a full queue applies backpressure.
pub(crate) const INPUT_QUEUE: usize = 256;

/// An event from outside the driver task.
#[derive(Debug)]
pub(crate) enum Input {
    /// An inbound Kademlia request.
    KadRequest {
        peer: Peer,
        message: Box<WireMessage>,
        arrived: OnWire,
        /// Held until the request is handled.
        memory: Option<OwnedSemaphorePermit>,
        /// The channel for the response. Dropping it refuses the request.
        reply: oneshot::Sender<Reply>,
    },
    /// A response to a Kademlia request.
    KadAnswer {
        peer: Peer,
        id: u64,
        request: kad::Request,
        message: Box<WireMessage>,
        arrived: OnWire,
    },
    /// An outbound Kademlia request failed.
    KadFailed {
        peer: Peer,
        id: u64,
        why: KadFailure,
    },
    /// A message of block exchange arrived; its blocks are verified, and all but `unstored` are
    /// in the store.
    Transfer {
        peer: Peer,
        message: transfer::Message,
        unstored: Vec<Cid>,
        arrived: OnWire,
    },
    /// More bytes of a slowly arriving block were received.
    Arriving { peer: Peer, bytes: u64 },
    /// `bytes` of blocks were written to the stream to `peer`.
    Written { peer: Peer, bytes: u64 },
    /// Messages to this peer, or from it, were lost.
    TransferLost { peer: Peer, why: OpenError },
    /// A peer has proved that it knows a CID.
    Proved { id: PeerId, cid: Cid },
    /// A request for a proof has ended, with or without one.
    ProofEnded { peer: Peer, unreachable: bool },
    /// A peer that has proved that it knows `cid` asks for the other members of its swarm.
    RegisterMember {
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
    /// A frame for a hosted protocol.
    HostedFrame {
        of: &'static str,
        peer: Peer,
        frame: Frame,
    },
    /// A hosted protocol's peer is unreachable.
    HostedPeerLost {
        of: &'static str,
        peer: Peer,
        why: String,
    },
    /// The result of writing a hosted protocol's state to disk.
    HostedSaved {
        of: &'static str,
        result: Result<(), SavedError>,
    },
    /// A task requests an outbound stream.
    Open { peer: Peer, opening: StreamRequest },
    /// A scheduled action is due.
    Delayed(DelayedAction),
    /// The status of port forwarding was updated.
    Forwarding(Forwarding),
    /// A hole punching probe from `remote` has hit one of the ports that were opened for the peer.
    PortHit { id: PeerId, remote: Multiaddr },
    /// Hole punching has failed.
    NoDirectPath(NoDirectPath),
    /// This node or a relayed peer has a new public address: dial the peer at `remote`.
    Moved { id: PeerId, remote: Multiaddr },
    /// A peer violated the protocol.
    Violation {
        peer: Peer,
        protocol: &'static str,
        why: String,
    },
    /// The results of local block lookups, each with the record that caused it.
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
    /// Converts a read error to an input. Returns `None` if the block is merely absent.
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

impl From<Forwarding> for Input {
    fn from(status: Forwarding) -> Self {
        Self::Forwarding(status)
    }
}

/// A scheduled action.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DelayedAction {
    /// Dial this peer again.
    Dial(Peer),
    /// Start using the relayed connection that was held back for hole punching.
    Release(Peer),
    /// Close the connection through a relay if there is a direct one.
    CloseRelayed(Peer),
    /// Retry the reservation at this relay.
    Reserve(Peer),
    /// Report this relay if it still does not offer relaying.
    CheckOffer(Peer),
    /// Check this node's observed address on new connections.
    CheckAddress,
    /// Close idle connections to DHT servers.
    Trim,
}

/// The reply to an inbound Kademlia request.
#[derive(Debug)]
pub(crate) enum Reply {
    /// An encoded response.
    Frame(Vec<u8>),
    /// The request needs no response.
    Nothing,
}

/// The reason why a Kademlia request got no response.
#[derive(Debug)]
pub(crate) enum KadFailure {
    /// The peer could not be reached, or refuses the protocol.
    Unopened(OpenError),
    /// The peer ended the stream instead of answering.
    Reset,
    /// The answer took too long, or was not valid.
    Slow,
}
