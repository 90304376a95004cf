//! [`Notice`]: notifications that a node sends to subscribers, apart from responses to requests.

use std::path::PathBuf;

use libp2p::{Multiaddr, PeerId};
use peerglass_kad::Mode;
use peerglass_store::Cid;

/// A notification from a node.
#[derive(Clone, Debug)]
pub enum Notice {
    /// A connection to a peer was established.
    Connected {
        /// The connected peer.
        peer: PeerId,
    },
    /// The last connection to a peer was closed.
    Disconnected {
        /// The disconnected peer.
        peer: PeerId,
    },
    /// A peer sent its identify message.
    Identified {
        /// The identified peer.
        peer: PeerId,
        /// The agent string that the peer reported.
        agent: String,
    },
    /// A join has finished, successfully or not.
    Joined {
        /// The number of contacts in the routing table. Zero means that no peer answered.
        contacts: usize,
    },
    /// A batch of shares was announced again.
    Republished {
        /// The number of roots announced.
        keys: usize,
        /// The number of peers that received an announcement.
        peers: usize,
    },
    /// Kademlia switched between client and server mode.
    Mode {
        /// The new mode.
        mode: Mode,
    },
    /// A block that was shared cannot be served any more: its file was changed or removed.
    Unreadable {
        /// The block.
        cid: Cid,
        /// The file it was shared from.
        file: Option<PathBuf>,
        /// A sentence with the failure and its remedy.
        why: String,
    },
    /// A block that arrived could not be stored.
    Unstorable {
        /// The block.
        cid: Cid,
        /// A sentence with the failure and its remedy.
        why: String,
    },
    /// A peer violated a protocol and is banned temporarily.
    ShutOut {
        /// The banned peer.
        peer: PeerId,
        /// The reason for the ban.
        why: String,
    },
    /// Recording has stopped. The node keeps running.
    RecordingEnded {
        /// The error that ended the recording.
        why: String,
    },
    /// A listener was closed.
    ListenerClosed {
        /// The addresses that it listened on.
        addresses: Vec<Multiaddr>,
        /// The reason why it closed.
        why: String,
    },
}
