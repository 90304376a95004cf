//! [`Pulls`]: which member is asked for its records next. `exchange::gossip` has the protocol.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::Time;
use peerglass_core::internal::Alarm;

use crate::keys::PublicKey;

/// The digest of a member that has nothing to pass on.
pub(super) const NO_RECORDS: u64 = 0;

/// One member is asked at a time, because its records usually make those of the others redundant.
#[derive(Clone, Debug, Default)]
pub(super) struct Pulls {
    pub(super) current: Option<Pull>,
    pub(super) alarm: Alarm,
    candidates: BTreeMap<PublicKey, Source>,
    /// The digests whose records were pulled since the last periodic pull.
    pub(super) pulled: BTreeSet<u64>,
    /// The time of the next periodic pull. `None`: no pull has finished since the start.
    pub(super) next_periodic: Option<Time>,
    /// The time of the last publication or announcement.
    pub(super) last_awake: Option<Time>,
    /// Whether the current pull has brought something that the neighbours may lack.
    pub(super) has_news: bool,
    /// A member that may know subscribers whose records this peer has failed to get.
    pub(super) failed: Option<Source>,
}

/// The digest in a member's last notice, and this peer's at that time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digests {
    pub(super) remote: u64,
    pub(super) own: u64,
}

/// A member that can be asked.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    pub(super) peer: PublicKey,
    pub(super) digest: u64,
    pub(super) is_private: bool,
    /// Whether it is asked whatever its digest, for the cards and sightings that this omits.
    pub(super) is_forced: bool,
}

/// The request for one page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pull {
    pub(super) source: Source,
    pub(super) id: u64,
    /// The first prefix of the page.
    pub(super) first: u64,
    pub(super) tries: u32,
    /// Whether all records of the earlier pages have found room.
    pub(super) is_whole: bool,
}

impl Pulls {
    pub(super) fn offer(&mut self, mut source: Source) {
        source.is_forced |= (self.candidates.get(&source.peer)).is_some_and(|it| it.is_forced);
        self.candidates.insert(source.peer, source);
    }

    /// Removes and returns the next member that is worth asking, given this peer's digest.
    pub(super) fn take_next(&mut self, own: u64) -> Option<Source> {
        while let Some((_, source)) = self.candidates.pop_first() {
            if source.is_forced || self.next_periodic.is_none() || self.is_new(source, own) {
                return Some(source);
            }
        }
        None
    }

    /// Returns whether a member may know subscriptions that this peer lacks.
    pub(super) fn is_new(&self, source: Source, own: u64) -> bool {
        ![NO_RECORDS, own].contains(&source.digest) && !self.pulled.contains(&source.digest)
    }

    /// Returns such a member among those that are being asked, or will be.
    pub(super) fn pending_news(&self, own: u64) -> Option<Source> {
        let current = self.current.iter().map(|it| &it.source);
        (current.chain(self.candidates.values()).copied()).find(|it| self.is_new(*it, own))
    }
}
