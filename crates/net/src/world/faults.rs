//! Network faults: of a transport, between two peers, or between two groups.

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::Peer;
use peerglass_sim::{Interception, LinkFault, LinkRule, PeerSet, RuleId};

use super::World;

/// A temporary fault of a transport.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TransportFault {
    /// All frames are lost.
    Cut,
    /// Each frame is lost with this probability.
    Loss(f64),
    /// Each frame is duplicated with this probability.
    Doubles(f64),
    /// Each frame takes this much longer.
    Delay(Duration),
}

impl From<TransportFault> for LinkFault {
    fn from(fault: TransportFault) -> Self {
        match fault {
            TransportFault::Cut => LinkFault::Cut,
            TransportFault::Loss(part) => LinkFault::Loss(part),
            TransportFault::Doubles(part) => LinkFault::Duplicate(part),
            TransportFault::Delay(extra) => LinkFault::Delay(extra),
        }
    }
}

impl World {
    /// Drops all frames between two peers, on every transport, until [`World::heal`]. That includes
    /// frames in flight.
    pub fn cut(&mut self, one: &str, other: &str) {
        let (one, other) = (self.peer(one), self.peer(other));
        self.topology.set_cut(one, other, true);
        for (from, to) in [(one, other), (other, one)] {
            if !self.cuts.contains_key(&(from, to)) {
                let rule = self.record_cut(&[from], &[to]);
                self.cuts.insert((from, to), rule);
            }
        }
    }

    /// Restores a link that [`World::cut`] removed.
    pub fn heal(&mut self, one: &str, other: &str) {
        let (one, other) = (self.peer(one), self.peer(other));
        self.topology.set_cut(one, other, false);
        for pair in [(one, other), (other, one)] {
            if let Some(rule) = self.cuts.remove(&pair) {
                self.sim.lift_at(self.sim.now(), rule);
            }
        }
    }

    /// Cuts these peers off from all others, on every transport, for the next `lasting`.
    pub fn partition(&mut self, side: &[&str], lasting: Duration) {
        let side: Vec<Peer> = side.iter().map(|name| self.peer(name)).collect();
        let others: Vec<Peer> = self.peers().filter(|it| !side.contains(it)).collect();
        let until = self.sim.now() + lasting;
        for (from, to) in [(&side, &others), (&others, &side)] {
            let rule = self.record_cut(from, to);
            self.sim.lift_at(until, rule);
        }
        // Unlike the rules, this also covers peers that are opened later.
        self.sim.tap(Arc::new(move |packet| {
            let is_cut =
                packet.time < until && side.contains(&packet.from) != side.contains(&packet.to);
            Vec::from_iter(is_cut.then_some(Interception::Fault(LinkFault::Cut)))
        }));
    }

    /// Sets a rule of the simulator, which replays draw as a partition.
    fn record_cut(&mut self, from: &[Peer], to: &[Peer]) -> RuleId {
        let [from, to] = [from, to].map(|peers| PeerSet::of(peers.iter().copied()));
        let what = LinkFault::Cut;
        let rule = self
            .sim
            .rule_at(self.sim.now(), LinkRule { from, to, what });
        rule.expect("a cut has no parameter that could be invalid")
    }

    /// Injects a fault into a transport for the next `lasting`.
    pub fn trouble(&mut self, transport: &str, fault: TransportFault, lasting: Duration) {
        let transport = self.topology.transport(transport);
        let until = self.sim.now() + lasting;
        self.sim.tap(Arc::new(move |packet| {
            let applies = packet.message.carrier == transport && packet.time < until;
            Vec::from_iter(applies.then_some(Interception::Fault(fault.into())))
        }));
    }
}
