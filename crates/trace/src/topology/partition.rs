//! [`Partitions`]: the network partitions currently in force.
//!
//! A partition does not itself remove overlay links: peers keep their contacts on the other side
//! until they notice the failure. Its effect therefore shows in the links *across* it: how many
//! there are when it begins, how they are evicted, and whether any remain when it ends.
//!
//! ```text
//!   record                                        links across
//!   fault cut   from {p0-p99} to {p100-p199}      those between the two
//!   fault cut   … is over                         none
//! ```
//!
//! A partition is recorded as *cuts*, each of which blocks the messages from one set of peers to
//! another.

use std::collections::BTreeMap;

use peerglass_core::Peer;
use peerglass_core::internal::stored_text::LinkText;
use peerglass_record::Ranges;

/// The partitions that are in force.
#[derive(Clone, Debug, Default)]
pub struct Partitions(Vec<(Ranges, Ranges)>);

impl Partitions {
    /// Applies the detail of a `cut` record. One that does not name its peers, as in earlier
    /// releases, is ignored.
    pub(super) fn observe(&mut self, detail: &str) {
        let rule = LinkText::parse(detail);
        let sides = rule.sides.map(|sides| sides.map(str::parse::<Ranges>));
        let ("cut", Some([Ok(from), Ok(to)])) = (rule.effect, sides) else {
            return;
        };
        let cut = (from, to);
        if !rule.is_over {
            self.0.push(cut);
        } else if let Some(at) = self.0.iter().position(|other| *other == cut) {
            self.0.remove(at);
        }
    }

    /// Returns the number of cuts: one for each side and each other side that it cannot reach.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the peers are separated in at least one direction.
    #[must_use]
    pub fn part(&self, one: Peer, other: Peer) -> bool {
        let cuts = |from: Peer, to: Peer| {
            let mut cuts = self.0.iter();
            cuts.any(|(senders, receivers)| senders.contains(from) && receivers.contains(to))
        };
        cuts(one, other) || cuts(other, one)
    }

    /// Groups `peers` by the cuts that name them. A peer that no cut names is on no side.
    pub(super) fn sides(&self, peers: &[Peer]) -> Vec<Vec<Peer>> {
        let mut sides: BTreeMap<Vec<[bool; 2]>, Vec<Peer>> = BTreeMap::new();
        for peer in peers {
            let cuts = self.0.iter();
            let named = cuts.map(|(from, to)| [from.contains(*peer), to.contains(*peer)]);
            sides.entry(named.collect()).or_default().push(*peer);
        }
        sides.retain(|named, _| named.as_flattened().contains(&true));
        let mut sides: Vec<Vec<Peer>> = sides.into_values().collect();
        sides.sort_unstable();
        sides
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_holds_from_its_beginning_to_its_end() {
        let mut partitions = Partitions::default();
        let parted = |partitions: &Partitions| partitions.part(Peer(0), Peer(7));
        let cut = "cut from {p0-p4} to {p5-p9}";
        partitions.observe(cut);
        partitions.observe(cut);
        assert!(parted(&partitions) && partitions.part(Peer(7), Peer(0)));
        assert!(!partitions.part(Peer(0), Peer(4)) && !partitions.part(Peer(0), Peer(10)));
        partitions.observe(&format!("{cut} is over"));
        assert!(parted(&partitions), "another is still in force");
        partitions.observe(&format!("{cut} is over"));
        assert!(!parted(&partitions) && partitions.count() == 0);
        for other in [
            "cut from 100 peers to 100 peers",
            "loss of 0.1 from all to all",
            "",
        ] {
            partitions.observe(other);
            assert!(partitions.count() == 0, "{other}");
        }
    }
}
