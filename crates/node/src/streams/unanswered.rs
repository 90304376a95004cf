//! [`Unanswered`]: the wants to retransmit when a connection breaks.
//!
//! When a connection breaks, the wants and responses in flight are lost, and neither side learns
//! which. The protocol's timeouts would notice only after seconds. So the wants sent to a peer are
//! kept here until their blocks arrive (which `OutstandingWants` tracks). When a connection that
//! carried wants closes, the outstanding ones are retransmitted.

use std::collections::HashMap;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use libp2p::swarm::ConnectionId;
use peerglass_core::Peer;
use peerglass_store::Cid;
use peerglass_transfer::Want;

use crate::disk::Disk;
use crate::swarm::Substream;

/// Minimum number of kept wants at which the answered ones are swept.
const SWEEP_THRESHOLD: usize = 2048;

/// Wants of one peer.
pub(super) struct Unanswered {
    peer: Peer,
    disk: Arc<Disk>,
    wants: HashMap<Cid, Want>,
    /// The number of wants that triggers the next sweep.
    sweep_at: usize,
    /// The connections that carried wants. `ends` resolves as each one closes.
    connections: Vec<ConnectionId>,
    ends: FuturesUnordered<BoxFuture<'static, ConnectionId>>,
}

impl Unanswered {
    pub(super) fn new(peer: Peer, disk: Arc<Disk>) -> Self {
        Self {
            peer,
            disk,
            wants: HashMap::new(),
            sweep_at: SWEEP_THRESHOLD,
            connections: Vec::new(),
            ends: FuturesUnordered::new(),
        }
    }

    /// Records that `wants` were sent on `stream`.
    pub(super) fn sent(&mut self, wants: Vec<Want>, stream: &Substream) {
        if wants.is_empty() {
            return;
        }
        for want in wants {
            if want.cancel {
                self.wants.remove(&want.cid);
            } else {
                self.wants.insert(want.cid, want);
            }
        }
        if self.wants.len() >= self.sweep_at {
            self.sweep();
            self.sweep_at = SWEEP_THRESHOLD.max(2 * self.wants.len());
        }
        let connection = stream.connection();
        if !self.connections.contains(&connection) {
            self.connections.push(connection);
            self.ends
                .push(stream.lost().map(move |()| connection).boxed());
        }
    }

    /// Waits until a connection that carried wants closes.
    pub(super) async fn lost(&mut self) {
        match self.ends.next().await {
            Some(connection) => self.connections.retain(|known| *known != connection),
            None => std::future::pending().await,
        }
    }

    /// Returns the outstanding wants, highest priority first.
    pub(super) fn wants(&mut self) -> Vec<Want> {
        self.sweep();
        let mut wants: Vec<Want> = self.wants.values().copied().collect();
        wants.sort_by_key(|want| std::cmp::Reverse(want.priority));
        wants
    }

    /// Returns whether any want is outstanding.
    pub(super) fn is_pending(&mut self) -> bool {
        self.sweep();
        !self.wants.is_empty()
    }

    fn sweep(&mut self) {
        let outstanding = self.disk.wants();
        self.wants
            .retain(|cid, _| outstanding.is_wanted(self.peer, cid));
    }
}
