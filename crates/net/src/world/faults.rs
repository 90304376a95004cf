//! Network faults: of a carrier, between two peers, or between two groups.

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::Peer;
use peerglass_sim::{LinkFault, Meddling};

use super::World;

/// What befalls a carrier for a while.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trouble {
    /// It carries nothing.
    Cut,
    /// It loses this part of all frames.
    Loss(f64),
    /// It doubles this part of all frames.
    Doubles(f64),
    /// It takes this much longer.
    Delay(Duration),
}

impl From<Trouble> for LinkFault {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Cut => LinkFault::Cut,
            Trouble::Loss(part) => LinkFault::Loss(part),
            Trouble::Doubles(part) => LinkFault::Duplicate(part),
            Trouble::Delay(extra) => LinkFault::Delay(extra),
        }
    }
}

impl World {
    /// Drops all frames between two peers, on every carrier, until [`World::heal`]. That includes
    /// frames in flight.
    pub fn cut(&mut self, one: &str, other: &str) {
        self.topology
            .set_cut(self.peer(one), self.peer(other), true);
    }

    /// Restores a link that [`World::cut`] removed.
    pub fn heal(&mut self, one: &str, other: &str) {
        self.topology
            .set_cut(self.peer(one), self.peer(other), false);
    }

    /// Cuts these peers off from all others, on every carrier, for the next `lasting`.
    pub fn partition(&mut self, side: &[&str], lasting: Duration) {
        let side: Vec<Peer> = side.iter().map(|name| self.peer(name)).collect();
        let until = self.sim.now() + lasting;
        self.sim.tap(Arc::new(move |packet| {
            let is_cut =
                packet.time < until && side.contains(&packet.from) != side.contains(&packet.to);
            Vec::from_iter(is_cut.then_some(Meddling::Fault(LinkFault::Cut)))
        }));
    }

    /// Injects a fault into a carrier for the next `lasting`.
    pub fn trouble(&mut self, carrier: &str, trouble: Trouble, lasting: Duration) {
        let carrier = self.topology.carrier(carrier);
        let until = self.sim.now() + lasting;
        self.sim.tap(Arc::new(move |packet| {
            let applies = packet.message.carrier == carrier && packet.time < until;
            Vec::from_iter(applies.then_some(Meddling::Fault(trouble.into())))
        }));
    }
}
