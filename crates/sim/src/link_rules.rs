//! [`LinkRules`]: the active link rules.
//!
//! Every packet is matched against the rules, and there may be ten thousand, each for a few peers.
//! Rules are therefore indexed by peer: under each sender if they list senders, otherwise under
//! each receiver. Only rules that match all peers are checked for every packet.

use std::collections::BTreeMap;

use core::time::Duration;

use peerglass_core::Peer;

use crate::{LinkFault, LinkRule, PeerSet};

/// The identifier of a link rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RuleId(pub(crate) u32);

/// The combined faults that apply to one packet.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct LinkFaults {
    pub(crate) cut: bool,
    /// The probability that any of the rules drops the packet.
    pub(crate) loss: f64,
    pub(crate) delay: Duration,
    /// The probability that any of the rules duplicates the packet.
    pub(crate) duplicate: f64,
    /// The probability that any of the rules corrupts the packet.
    pub(crate) corrupt: f64,
}

impl LinkFaults {
    pub(crate) fn add(&mut self, fault: LinkFault) {
        // The faults are independent, so a packet passes only if it passes each of them.
        let either = |a: f64, b: f64| 1.0 - (1.0 - a) * (1.0 - b);
        match fault {
            LinkFault::Cut => self.cut = true,
            LinkFault::Loss(p) => self.loss = either(self.loss, p),
            LinkFault::Delay(extra) => self.delay = self.delay.saturating_add(extra),
            LinkFault::Duplicate(p) => self.duplicate = either(self.duplicate, p),
            LinkFault::Corrupt(p) => self.corrupt = either(self.corrupt, p),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LinkRules {
    /// The active rules, each with the number of rules that had been set before it.
    rules: BTreeMap<RuleId, (u32, LinkRule)>,
    /// The number of rules set so far, including lifted ones.
    pub(crate) count: u32,
    /// The rules that apply to all senders and all receivers.
    global: Vec<RuleId>,
    by_sender: Index,
    by_receiver: Index,
}

/// Rules, indexed by the peers that they list.
#[derive(Clone, Debug)]
struct Index {
    rules: BTreeMap<Peer, Vec<RuleId>>,
    /// A one-hash Bloom filter over the keys of `rules`. It rejects most packets with one bit test.
    bloom: [u64; BLOOM_BITS / 64],
}

const BLOOM_BITS: usize = 4096;

impl Default for Index {
    fn default() -> Self {
        Self {
            rules: BTreeMap::new(),
            bloom: [0; BLOOM_BITS / 64],
        }
    }
}

impl Index {
    fn add(&mut self, peers: &[Peer], id: RuleId) {
        for peer in peers {
            self.rules.entry(*peer).or_default().push(id);
            mark(&mut self.bloom, *peer);
        }
    }

    fn remove(&mut self, peers: &[Peer], id: RuleId) {
        for peer in peers {
            if let Some(rules) = self.rules.get_mut(peer) {
                rules.retain(|known| *known != id);
                if rules.is_empty() {
                    self.rules.remove(peer);
                }
            }
        }
        // With this many peers nearly every bit is set, so a stale bit makes no difference.
        if self.rules.len() < BLOOM_BITS {
            self.bloom = [0; BLOOM_BITS / 64];
            self.rules
                .keys()
                .for_each(|peer| mark(&mut self.bloom, *peer));
        }
    }

    #[inline]
    fn get(&self, peer: Peer) -> &[RuleId] {
        let (word, bit) = bloom_position(peer);
        if self.bloom[word] & bit == 0 {
            return &[];
        }
        self.rules.get(&peer).map_or(&[], |rules| rules)
    }
}

fn mark(bloom: &mut [u64; BLOOM_BITS / 64], peer: Peer) {
    let (word, bit) = bloom_position(peer);
    bloom[word] |= bit;
}

/// Returns the word index and the bit mask of `peer` in the filter.
#[inline]
fn bloom_position(peer: Peer) -> (usize, u64) {
    let at = peer.index() % BLOOM_BITS;
    (at / 64, 1 << (at % 64))
}

impl LinkRules {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Returns true if no rule can match packets from `from` to `to`. False does not imply a match.
    #[inline]
    pub(crate) fn is_unaffected(&self, from: Peer, to: Peer) -> bool {
        self.is_empty()
            || self.global.is_empty()
                && self.by_sender.get(from).is_empty()
                && self.by_receiver.get(to).is_empty()
    }

    /// Returns the rules that cut links.
    pub(crate) fn cuts(&self) -> Vec<RuleId> {
        let cuts = self
            .rules
            .iter()
            .filter(|(_, (_, rule))| rule.what == LinkFault::Cut);
        cuts.map(|(id, _)| *id).collect()
    }

    pub(crate) fn set(&mut self, id: RuleId, rule: LinkRule) {
        self.lift(id);
        match (&rule.from, &rule.to) {
            (PeerSet::These(senders), _) => self.by_sender.add(senders, id),
            (_, PeerSet::These(receivers)) => self.by_receiver.add(receivers, id),
            (PeerSet::All, PeerSet::All) => self.global.push(id),
        }
        self.rules.insert(id, (self.count, rule));
        self.count += 1;
    }

    /// Removes and returns a rule, or `None` if it was not active.
    pub(crate) fn lift(&mut self, id: RuleId) -> Option<LinkRule> {
        let (_, rule) = self.rules.remove(&id)?;
        match (&rule.from, &rule.to) {
            (PeerSet::These(senders), _) => self.by_sender.remove(senders, id),
            (_, PeerSet::These(receivers)) => self.by_receiver.remove(receivers, id),
            (PeerSet::All, PeerSet::All) => self.global.retain(|known| *known != id),
        }
        Some(rule)
    }

    /// Returns `faults` combined with those of the rules that match packets from `from` to `to`.
    #[inline]
    pub(crate) fn faults_for(&self, from: Peer, to: Peer, faults: LinkFaults) -> LinkFaults {
        self.faults_since(0, from, to, faults)
    }

    /// Like `faults_for`, but skips the first `count` rules that were set.
    #[inline]
    pub(crate) fn faults_since(
        &self,
        count: u32,
        from: Peer,
        to: Peer,
        mut faults: LinkFaults,
    ) -> LinkFaults {
        for id in self
            .global
            .iter()
            .chain(self.by_sender.get(from))
            .chain(self.by_receiver.get(to))
        {
            if let Some((before, rule)) = self.rules.get(id)
                && *before >= count
                && rule.from.contains(from)
                && rule.to.contains(to)
            {
                faults.add(rule.what);
            }
        }
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(from: PeerSet, to: PeerSet, what: LinkFault) -> LinkRule {
        LinkRule { from, to, what }
    }

    #[test]
    fn rules_apply_to_their_peers_and_combine_until_lifted() {
        let mut link_rules = LinkRules::default();
        let some = PeerSet::of([Peer(1), Peer(2)]);
        let others = PeerSet::of([Peer(3)]);
        link_rules.set(
            RuleId(1),
            rule(some.clone(), others.clone(), LinkFault::Cut),
        );
        link_rules.set(
            RuleId(2),
            rule(
                PeerSet::All,
                others,
                LinkFault::Delay(Duration::from_millis(5)),
            ),
        );
        link_rules.set(
            RuleId(3),
            rule(PeerSet::All, PeerSet::All, LinkFault::Loss(0.5)),
        );
        link_rules.set(RuleId(4), rule(some, PeerSet::All, LinkFault::Loss(0.5)));
        assert!(
            !link_rules.is_unaffected(Peer(8), Peer(9)),
            "a global rule affects every pair of peers"
        );
        let there = link_rules.faults_for(Peer(1), Peer(3), LinkFaults::default());
        assert!(there.cut && there.delay == Duration::from_millis(5) && there.loss == 0.75);
        let back = link_rules.faults_for(Peer(3), Peer(1), LinkFaults::default());
        assert!(!back.cut && back.delay == Duration::ZERO && back.loss == 0.5);
        link_rules.lift(RuleId(3));
        assert!(
            link_rules.is_unaffected(Peer(8), Peer(9))
                && link_rules.is_unaffected(Peer(3), Peer(1))
        );
        assert!(
            !link_rules.is_unaffected(Peer(1), Peer(9))
                && !link_rules.is_unaffected(Peer(8), Peer(3))
        );
        link_rules.set(
            RuleId(3),
            rule(PeerSet::All, PeerSet::All, LinkFault::Loss(0.5)),
        );
        for id in 1..=4 {
            assert!(link_rules.lift(RuleId(id)).is_some() && link_rules.lift(RuleId(id)).is_none());
        }
        assert!(link_rules.is_empty() && link_rules.global.is_empty());
        for index in [link_rules.by_sender, link_rules.by_receiver] {
            assert!(index.rules.is_empty() && index.bloom.iter().all(|bloom| *bloom == 0));
        }
    }
}
