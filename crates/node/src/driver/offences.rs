//! Counts protocol violations and refused streams, to decide when to ban a peer.

use std::collections::BTreeMap;

use libp2p::StreamProtocol;
use peerglass_core::Peer;

use super::record::Log;
use crate::book::Book;

/// Number of violations after which a peer is banned.
const MAX_VIOLATIONS: u32 = 3;
/// Number of streams refused while a peer is connected, after which it is banned.
const MAX_REFUSALS: u32 = 256;

/// Offence counters per peer.
#[derive(Default)]
pub(super) struct Offences {
    violations: BTreeMap<Peer, u32>,
    /// Inbound streams refused, by connected peer.
    refusals: BTreeMap<Peer, u32>,
}

impl Offences {
    /// Counts a protocol violation. Returns whether to ban the peer: a single one may be
    /// accidental.
    pub(super) fn violation(&mut self, log: &mut Log, peer: Peer, detail: &str) -> bool {
        log.fault("violation", format_args!("{peer} {detail}"));
        count(&mut self.violations, peer, MAX_VIOLATIONS)
    }

    /// Counts a stream over the limit. Returns whether to ban the peer. Some implementations open
    /// one stream per request, so a small excess is tolerated.
    pub(super) fn refused(&mut self, log: &mut Log, peer: Peer, protocol: &StreamProtocol) -> bool {
        if !self.refusals.contains_key(&peer) {
            log.fault("refused", format_args!("{peer} {protocol}"));
        }
        count(&mut self.refusals, peer, MAX_REFUSALS)
    }

    pub(super) fn disconnected(&mut self, peer: Peer) {
        self.refusals.remove(&peer);
    }

    /// Forgets the violations of peers that are no longer in the address `book`.
    pub(super) fn sweep(&mut self, book: &Book) {
        self.violations.retain(|it, _| book.id_of(*it).is_some());
    }
}

/// Counts an offence. Returns whether that reaches the `limit`, in which case the counter is reset.
fn count(counts: &mut BTreeMap<Peer, u32>, peer: Peer, limit: u32) -> bool {
    let count = counts.entry(peer).or_default();
    *count += 1;
    *count >= limit && counts.remove(&peer).is_some()
}
