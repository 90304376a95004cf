//! [`Partition`]: links that drop all messages. Both searches choose among the same ones.

use core::fmt;

use peerglass_core::Rng;
use serde::{Deserialize, Serialize};

/// The maximum number of peers for enumerating partitions, whose number triples with each peer.
pub(crate) const MAX_PEERS: usize = 6;

/// The kinds of partitions that a search injects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Partitions {
    /// No partitions.
    #[default]
    None,
    /// Partitions that heal.
    Healing,
    /// Also permanent partitions, if a majority stays up and connected.
    Any,
}

/// Links that drop all messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Partition {
    /// Messages from these peers are dropped.
    pub from: Vec<u32>,
    /// Messages to these peers are dropped.
    pub to: Vec<u32>,
    /// If set, messages in the other direction still arrive.
    #[serde(rename = "one_way")]
    pub is_one_way: bool,
    /// If set, the partition outlasts the other faults, provided that a majority is then up and
    /// connected.
    #[serde(rename = "lasting")]
    pub is_lasting: bool,
}

impl Partition {
    /// Separates up to half of the peers from the others, or from some of them.
    pub(crate) fn draw(peers: u32, allowed: Partitions, rng: &mut Rng) -> Self {
        let mut from = Vec::from_iter(0..peers);
        rng.shuffle(&mut from);
        let mut to = from.split_off(1 + rng.index(peers as usize / 2));
        if rng.chance(0.3) {
            to.truncate(1 + rng.index(to.len()));
        }
        if rng.chance(0.5) {
            core::mem::swap(&mut from, &mut to);
        }
        from.sort_unstable();
        to.sort_unstable();
        Self {
            from,
            to,
            is_one_way: rng.chance(0.5),
            is_lasting: rng.chance(0.5) && allowed == Partitions::Any,
        }
    }

    /// Separates `peer` from all others.
    pub(crate) fn isolating(peer: u32, peers: u32, is_lasting: bool) -> Self {
        Self {
            from: vec![peer],
            to: (0..peers).filter(|it| *it != peer).collect(),
            is_one_way: false,
            is_lasting,
        }
    }

    /// Returns every partition that [`Self::draw`] can return, or none above [`MAX_PEERS`] peers.
    pub(crate) fn all(peers: usize, allowed: Partitions) -> Vec<Self> {
        if allowed == Partitions::None || peers > MAX_PEERS {
            return Vec::new();
        }
        let members = |set: u32| Vec::from_iter((0..peers as u32).filter(|it| set >> it & 1 == 1));
        let sets = || 1..1_u32 << peers;
        let pairs = sets().flat_map(|from| sets().map(move |to| (from, to)));
        let mut all = Vec::new();
        for (from, to) in pairs.filter(|(from, to)| from & to == 0) {
            let two_way = (from < to).then_some(false);
            for is_one_way in two_way.into_iter().chain([true]) {
                all.push(Self {
                    from: members(from),
                    to: members(to),
                    is_one_way,
                    is_lasting: false,
                });
            }
        }
        if allowed == Partitions::Any {
            let lasting = all.clone().into_iter().map(|it| Self {
                is_lasting: true,
                ..it
            });
            all.extend(lasting.filter(|it| !it.must_heal(peers, 0)));
        }
        all
    }

    /// Returns whether the partition drops a packet, or breaks a stream, from `from` to `to`.
    pub(crate) fn cuts(&self, from: u32, to: u32, is_streamed: bool) -> bool {
        let leads = |from, to| self.from.contains(&from) && self.to.contains(&to);
        // A stream also needs the reverse direction, for its acknowledgements.
        let needs_both = is_streamed || !self.is_one_way;
        from != to && (leads(from, to) || (needs_both && leads(to, from)))
    }

    /// Returns whether the partition ends with the other faults, given `crashed` permanently
    /// crashed peers.
    pub(crate) fn must_heal(&self, peers: usize, crashed: usize) -> bool {
        !self.is_lasting || 2 * (self.from.len().min(self.to.len()) + crashed) >= peers
    }
}

impl fmt::Display for Partition {
    /// Writes its links: `between {p0} and {p1, p2}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |peers: &[u32]| Vec::from_iter(peers.iter().map(|it| format!("p{it}")));
        let [from, to] = [&self.from, &self.to].map(|side| names(side).join(", "));
        match self.is_one_way {
            true => write!(f, "from {{{from}}} to {{{to}}}"),
            false => write!(f, "between {{{from}}} and {{{to}}}"),
        }
    }
}
