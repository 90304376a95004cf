//! Rumour spreading in scenario files: its defaults, measures and invariant.

use std::time::Duration;

use peerglass_core::{Message, Peer};
use peerglass_lab::Scenario;
use peerglass_lab::subject::{Checkpoints, Heard, Seen, Subject};
use peerglass_lab::summary::{Amount, Measure};
use peerglass_lab::units::Span;
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Verdict};

use super::{Call, Config, Mode, Site};
use crate::invariant::{self, Check, NamedInvariant, World};
use crate::mean;

const INVARIANTS: &[NamedInvariant<Site>] = &[NamedInvariant {
    name: "all-informed",
    says: "if a correct peer knows the rumour, all correct peers eventually do",
    check: Check::Liveness(all_informed),
}];

impl Default for Config {
    fn default() -> Self {
        Self {
            mode: Mode::Push,
            fanout: None,
            period: Span(Duration::from_secs(1)),
            peers: 0,
        }
    }
}

impl Subject for Config {
    type Protocol = Site;

    const NAME: &'static str = "epidemic";
    const LAWS: &'static [&'static str] = &[INVARIANTS[0].name];

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        crate::first_unmet(&[
            ("fanout", self.fanout != Some(0), "at least 1"),
            ("period", !self.period.is_zero(), "longer than 0 s"),
        ])
    }

    fn config(&self, scenario: &Scenario) -> Self {
        let peers = scenario.peers;
        Self { peers, ..*self }
    }

    fn checkpoints() -> Option<Checkpoints<Site>> {
        Some(Checkpoints::by_cloning())
    }

    fn frames(&self) -> Frames<Call> {
        Frames::of(Call::codec())
    }

    fn peer(&self, _: &Self, me: Peer) -> Site {
        match me {
            Peer(0) => Site::Infective,
            _ => Site::Susceptible,
        }
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let up = seen.peers.iter().filter(|peer| peer.is_up);
        let informed = mean(up.map(|peer| f64::from(*peer.state != Site::Susceptible)));
        let events = seen.peers.iter().flat_map(|peer| peer.events);
        let last = events.map(|(_, informed)| informed.round).max();
        crate::measures([
            (
                "informed",
                Amount::Mean(informed),
                "fraction of the peers that are up which know the rumour at the end",
            ),
            (
                "rounds",
                Amount::Count(last.unwrap_or(0)),
                "last round in which a peer learnt the rumour",
            ),
        ])
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Site, Heard<Site>>>> {
        invariant::find(INVARIANTS, name)
    }
}

fn all_informed(world: &World<'_, Site>) -> Verdict {
    let config = world.config();
    // After log₂ n + ln n + c rounds, push has missed a peer with a probability of about e^(−c).
    // Calls to faulty peers are wasted, and the added second allows for latency.
    let rounds = 80 * config.peers as usize / invariant::correct(world).len().max(1);
    let round = config.period.0 + Duration::from_secs(1);
    invariant::eventually(world, round, rounds, |peers| {
        let is_informed = |(_, site): &&(Peer, &Site)| **site != Site::Susceptible;
        let informed = peers.iter().filter(is_informed).count();
        match peers.iter().find(|peer| !is_informed(peer)) {
            Some((peer, _)) if informed > 0 => {
                let expected = format!("{} informed peers", peers.len());
                let found = format!("{informed}, even after {rounds} more rounds without faults");
                Err(Breach::new(expected, found).of(*peer))
            }
            _ => Ok(()),
        }
    })
}
