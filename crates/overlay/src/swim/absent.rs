//! [`Absent`]: an index of the members that are suspected or dead, so that finding them does not
//! scan the whole group.

use core::hash::{Hash, Hasher};
use std::collections::BTreeSet;

use peerglass_core::{Peer, Show};

use super::Status;

/// At most this many suspected members, and as many dead ones, are shown in replays.
const MAX_SHOWN: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Absent {
    suspected: BTreeSet<Peer>,
    dead: BTreeSet<Peer>,
}

impl Absent {
    pub(super) fn set(&mut self, peer: Peer, status: Status) {
        self.suspected.remove(&peer);
        self.dead.remove(&peer);
        match status {
            Status::Alive => {}
            Status::Suspect => _ = self.suspected.insert(peer),
            Status::Dead => _ = self.dead.insert(peer),
        }
    }

    /// Removes and returns the first dead member.
    pub(super) fn pop_dead(&mut self) -> Option<Peer> {
        self.dead.pop_first()
    }

    pub(super) fn show(&self, show: &mut Show<'_>) {
        for (name, members) in [("suspected", &self.suspected), ("dead", &self.dead)] {
            let listed: Vec<Peer> = members.iter().copied().take(MAX_SHOWN).collect();
            show.bucket(name, "", &listed, None);
        }
    }
}

/// Hashes nothing: the index is derived from `Swim::members`, which is hashed already.
impl Hash for Absent {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
