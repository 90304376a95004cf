//! [`Unanswered`]: what was asked of a peer over connections that may break.
//!
//! A want that was on its way when its connection broke is lost, and so is its answer, and nobody
//! is told which. The protocol would notice by its timers, after seconds. So the wants sent to a
//! peer are kept here until their blocks have come (which the store's side knows), and when a
//! connection that carried some is gone, those still open are asked once more.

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

/// Wants that are kept before those answered are looked for.
const MANY: usize = 2048;

/// Wants of one peer.
pub(super) struct Unanswered {
    peer: Peer,
    disk: Arc<Disk>,
    wants: HashMap<Cid, Want>,
    /// When to look for answered ones.
    sweep_at: usize,
    /// Connections that carried wants, and the end of each.
    carriers: Vec<ConnectionId>,
    ends: FuturesUnordered<BoxFuture<'static, ConnectionId>>,
}

impl Unanswered {
    pub(super) fn new(peer: Peer, disk: Arc<Disk>) -> Self {
        Self {
            peer,
            disk,
            wants: HashMap::new(),
            sweep_at: MANY,
            carriers: Vec::new(),
            ends: FuturesUnordered::new(),
        }
    }

    /// These went over `stream`.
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
            self.sweep_at = MANY.max(2 * self.wants.len());
        }
        let carrier = stream.connection();
        if !self.carriers.contains(&carrier) {
            self.carriers.push(carrier);
            self.ends.push(stream.lost().map(move |()| carrier).boxed());
        }
    }

    /// Waits until a connection is gone that carried wants.
    pub(super) async fn lost(&mut self) {
        match self.ends.next().await {
            Some(carrier) => self.carriers.retain(|known| *known != carrier),
            None => std::future::pending().await,
        }
    }

    /// What has not come yet, most urgent first.
    pub(super) fn wants(&mut self) -> Vec<Want> {
        self.sweep();
        let mut wants: Vec<Want> = self.wants.values().copied().collect();
        wants.sort_by_key(|want| std::cmp::Reverse(want.priority));
        wants
    }

    /// Returns whether anything has not come yet.
    pub(super) fn is_pending(&mut self) -> bool {
        self.sweep();
        !self.wants.is_empty()
    }

    fn sweep(&mut self) {
        let asked = self.disk.asked();
        self.wants.retain(|cid, _| asked.is_wanted(self.peer, cid));
    }
}
