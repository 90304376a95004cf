//! [`Config`]: intervals, and the bound of every collection.

use core::time::Duration;

use crate::SignatureCache;
use crate::wire::MAX_TTL;

/// The longest public text that can be sent, in bytes.
pub const MAX_PUBLIC_TEXT: usize = 4096;

/// The longest private text, in bytes. Its length field has one byte.
pub const MAX_PRIVATE_TEXT: usize = crate::wire::MAX_TEXT;

/// The longest frame, in bytes: 256 fragments on the narrowest link.
pub const MAX_FRAME: usize = 16_000;

/// Parameters of a [`Mesh`](crate::Mesh), shared by all peers of a simulation.
#[derive(Clone)]
#[non_exhaustive]
pub struct Config {
    pub(crate) entropy: [u8; 32],
    /// The hop limit of this peer's texts and frames, at most 7. Announces always start at 7.
    pub ttl: u8,
    /// The mean interval between announces. A peer with fewer than 6 links uses half of it. A peer
    /// counts as gone after four intervals of silence.
    pub announce_interval: Duration,
    /// The mean interval between sync requests on a link. `None` sends none.
    pub sync_interval: Option<Duration>,
    /// Whether a peer with more than two links cancels the relay of a public message when it
    /// receives a second copy.
    pub cancel_duplicates: bool,
    /// The number of neighbours that are asked to carry an undeliverable private message.
    pub couriers: usize,
    /// The interval in which a link gets at most [`burst`](Self::burst) writes. Zero: no limit.
    pub pace: Duration,
    /// The maximum number of writes to one link in each [`pace`](Self::pace).
    pub burst: usize,
    /// The time for which a private message is retried, and the longest that a courier carries one.
    pub lifetime: Duration,
    /// The maximum number of handshakes that other peers can cause in a second.
    pub handshake_rate: usize,
    /// The maximum number of links.
    pub max_links: usize,
    /// The maximum number of writes that wait in each of a link's two queues, one for directed
    /// (unicast) packets and one for broadcasts.
    pub max_queued: usize,
    /// The maximum number of peers whose keys are known.
    pub max_peers: usize,
    /// The maximum number of peers with a Noise session or handshake.
    pub max_sessions: usize,
    /// The maximum number of packets that are remembered to recognise duplicates.
    pub max_seen: usize,
    /// The maximum number of packets that wait to be relayed, and of those in the *spool*, which
    /// holds directed packets that have no next hop.
    pub max_relays: usize,
    /// The maximum number of bytes in each of these: the packets that wait to be relayed, the
    /// spool, and the large packets that wait for one link.
    pub max_relay_bytes: usize,
    /// The maximum number of packets that are being reassembled.
    pub max_assemblies: usize,
    /// The maximum number of bytes in all fragments that wait for reassembly.
    pub max_assembly_bytes: usize,
    /// The maximum number of public messages kept for sync. The default fits into one sync filter.
    pub max_history: usize,
    /// The maximum number of unacknowledged private messages.
    pub max_outbox: usize,
    /// The maximum number of unacknowledged private messages to one peer.
    pub max_outbox_per_peer: usize,
    /// The maximum number of received private messages that are remembered to recognise copies.
    pub max_received: usize,
    /// The maximum number of envelopes carried for others.
    pub max_envelopes: usize,
    /// The maximum number of envelopes carried for one depositor (the peer that sent them to this
    /// courier).
    pub max_envelopes_per_peer: usize,
    /// Lets the peers of a simulation share the results of signature checks.
    pub signatures: Option<SignatureCache>,
}

impl Config {
    /// Returns the default parameters.
    ///
    /// Ephemeral Noise keys are derived from `entropy`, so a real driver must pass secret random
    /// bytes that are new at every start. A simulation may pass a constant.
    #[must_use]
    pub fn new(entropy: [u8; 32]) -> Self {
        Self {
            entropy,
            ttl: MAX_TTL,
            announce_interval: Duration::from_secs(30),
            sync_interval: Some(Duration::from_secs(15)),
            cancel_duplicates: true,
            couriers: 3,
            pace: Duration::from_millis(50),
            burst: 8,
            lifetime: Duration::from_secs(24 * 3600),
            handshake_rate: 32,
            max_links: 32,
            max_queued: 512,
            max_peers: 1024,
            max_sessions: 256,
            max_seen: 2048,
            max_relays: 256,
            max_relay_bytes: 2 << 20,
            max_assemblies: 128,
            max_assembly_bytes: 2 << 20,
            max_history: 880,
            max_outbox: 1000,
            max_outbox_per_peer: 100,
            max_received: 4096,
            max_envelopes: 200,
            max_envelopes_per_peer: 20,
            signatures: None,
        }
    }
}
