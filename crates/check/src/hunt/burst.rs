//! [`Burst`]: consecutive deliveries during which the network is never empty.
//!
//! A run cannot wait for ever for a burst to end. One that only visits the same states again, as a
//! circulating token does, can reveal no further violation. Any other burst may still lead to a
//! bug, so a run that reaches the message limit is undecided.

use std::collections::HashSet;

use super::runner::Stop;
use crate::gap::Gap;
use crate::hasher::FastHash;
use crate::row::Fingerprint;

/// The maximum number of messages in a burst, unless the system has many peers.
const MAX_MESSAGES: usize = 2000;
/// The states of the first messages are not kept, because most bursts end within this many.
const UNTRACKED: usize = 64;
/// A burst circulates once this many messages in a row have led to no new state.
const REPEATED: usize = 500;

pub(super) struct Burst {
    limit: usize,
    messages: usize,
    seen: HashSet<Fingerprint, FastHash>,
    /// The number of messages at the latest new state.
    last_new: usize,
}

impl Burst {
    /// The limit allows for a few all-to-all rounds among `peers`.
    pub(super) fn new(peers: u32) -> Self {
        Self {
            limit: MAX_MESSAGES.max(4 * (peers as usize).pow(2)),
            messages: 0,
            seen: HashSet::default(),
            last_new: 0,
        }
    }

    /// Counts a message that is about to arrive in `state`, and returns whether the burst
    /// circulates. Cuts the run at the limit.
    pub(super) fn circulates<E>(&mut self, state: Fingerprint) -> Result<bool, Stop<E>> {
        self.messages += 1;
        if self.messages > self.limit {
            return Err(Stop::Cut(Some(Gap::Livelock)));
        }
        if self.messages <= UNTRACKED || self.seen.insert(state) {
            self.last_new = self.messages;
        }
        Ok(self.messages - self.last_new >= REPEATED)
    }
}
