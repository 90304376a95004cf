//! [`Seeding`]: the departure of a peer whose `[[group]]` in the scenario sets `seed_for`, the time
//! for which it stays after its last download.
//!
//! Unlike churn, the departure cannot be planned: it depends on when the peer's downloads complete.
//! The plan has only the seeding time, and the peer's application tells the simulator when it
//! leaves.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_core::{Peer, Time};

/// One peer's progress towards its departure.
#[derive(Clone, Debug)]
pub(crate) struct Seeding {
    /// The ids of the planned fetches that have not completed. The ids are command tags. If
    /// `crate::hosted` runs another file-sharing protocol, they are that protocol's command numbers
    /// instead.
    pub(crate) pending: Vec<u64>,
    /// The time for which the peer stays after its last fetch.
    seed_for: Duration,
    /// The time of the departure, once all fetches have completed.
    pub(crate) until: Option<Time>,
}

impl Seeding {
    /// Returns the initial state of each peer that has both a fetch and a seeding time.
    pub(super) fn of(
        fetches: impl Iterator<Item = (Peer, u64)>,
        times: &BTreeMap<Peer, Duration>,
    ) -> BTreeMap<Peer, Self> {
        let mut peers = BTreeMap::new();
        for (peer, tag) in fetches {
            if let Some(&seed_for) = times.get(&peer) {
                let seeding = peers.entry(peer).or_insert(Self {
                    pending: Vec::new(),
                    seed_for,
                    until: None,
                });
                seeding.pending.push(tag);
            }
        }
        peers
    }

    /// Notes that the fetches which match `is_complete` have completed.
    pub(crate) fn complete(&mut self, now: Time, is_complete: impl Fn(u64) -> bool) {
        self.pending.retain(|fetch| !is_complete(*fetch));
        if self.pending.is_empty() {
            self.until.get_or_insert(now + self.seed_for);
        }
    }
}
