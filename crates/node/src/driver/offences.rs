//! Protocol violations and refused streams, counted until a peer is shut out.

use std::collections::BTreeMap;

use libp2p::StreamProtocol;
use peerglass_core::Peer;

use super::record::Log;
use crate::book::Book;

/// Violations after which a peer is shut out.
const STRIKES: u32 = 3;
/// Streams refused on one connection after which a peer is shut out.
const REFUSALS: u32 = 256;

/// What counts towards shutting a peer out.
#[derive(Default)]
pub(super) struct Offences {
    violations: BTreeMap<Peer, u32>,
    /// Inbound streams refused, by connected peer.
    refusals: BTreeMap<Peer, u32>,
}

impl Offences {
    /// A peer broke the rules. Returns whether to shut it out: once may be a bug, or bad luck.
    pub(super) fn violation(&mut self, log: &mut Log, peer: Peer, detail: &str) -> bool {
        log.fault("violation", format_args!("{peer} {detail}"));
        count(&mut self.violations, peer, STRIKES)
    }

    /// A peer opened more streams than it may. Returns whether to shut it out. Some implementations
    /// open one for each request, so a few too many are no offence.
    pub(super) fn refused(&mut self, log: &mut Log, peer: Peer, protocol: &StreamProtocol) -> bool {
        if !self.refusals.contains_key(&peer) {
            log.fault("refused", format_args!("{peer} {protocol}"));
        }
        count(&mut self.refusals, peer, REFUSALS)
    }

    pub(super) fn disconnected(&mut self, peer: Peer) {
        self.refusals.remove(&peer);
    }

    /// Forgets the violations of peers that have left the `book`.
    pub(super) fn sweep(&mut self, book: &Book) {
        self.violations.retain(|it, _| book.id_of(*it).is_some());
    }
}

/// Counts an offence. Returns whether that reaches the `limit`, and then starts afresh.
fn count(counts: &mut BTreeMap<Peer, u32>, peer: Peer, limit: u32) -> bool {
    let count = counts.entry(peer).or_default();
    *count += 1;
    *count >= limit && counts.remove(&peer).is_some()
}
