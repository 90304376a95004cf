//! Proof of work in scenario files: its defaults, measures and invariants.

use std::collections::BTreeSet;
use std::time::Duration;

use peerglass_core::{Message, Peer};
use peerglass_lab::Scenario;
use peerglass_lab::internal::CheckpointsExt;
use peerglass_lab::subject::{Checkpoints, Heard, Seen, Subject};
use peerglass_lab::summary::{Amount, Measure};
use peerglass_lab::units::{Share, Span};
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Verdict};

use super::tree::{GENESIS, Tree};
use super::{ATTACKER, Attacker, Config, Event, FINAL, MERCHANT, Miner, Packet};
use crate::invariant::{self, Check, NamedInvariant, Peers, World};
use crate::mean;

const INVARIANTS: &[NamedInvariant<Miner>] = &[
    NamedInvariant {
        name: "common-prefix",
        says: "honest miners eventually agree on the block at every height",
        check: Check::Liveness(common_prefix),
    },
    NamedInvariant {
        name: "no-double-spend",
        says: "no accepted payment is undone, unless a fork replaces six blocks or more",
        check: Check::Safety(no_double_spend),
    },
];

impl Default for Config {
    fn default() -> Self {
        Self {
            interval: Span(Duration::from_secs(10)),
            attack: None,
            alpha: None,
            gamma: Share(0.0),
            confirmations: FINAL,
            miners: Vec::new(),
        }
    }
}

impl Subject for Config {
    type Protocol = Miner;

    const NAME: &'static str = "pow";
    const LAWS: &'static [&'static str] = &[INVARIANTS[0].name, INVARIANTS[1].name];
    const STATE_LAWS: &'static [&'static str] = &[INVARIANTS[1].name];

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        let is_proper = self.alpha.is_none_or(|it| 0.0 < it.0 && it.0 < 1.0);
        crate::first_unmet(&[
            ("interval", !self.interval.is_zero(), "longer than 0 s"),
            ("alpha", is_proper, "more than 0 and less than 1"),
            ("confirmations", self.confirmations <= 1000, "0 to 1000"),
        ])
    }

    fn config(&self, scenario: &Scenario) -> Self {
        let miners = (0..scenario.peers).map(Peer).collect();
        Self { miners, ..*self }
    }

    fn broadcast_order(config: &mut Self) -> &mut [Peer] {
        &mut config.miners
    }

    fn checkpoints() -> Option<Checkpoints<Miner>> {
        Some(Checkpoints::by_cloning().with_bytes_per_event(700))
    }

    fn frames(&self) -> Frames<Packet> {
        Frames::of(Packet::codec())
    }

    fn peer(&self, _: &Self, me: Peer) -> Miner {
        Miner {
            tree: Tree::new(),
            tip: GENESIS,
            payment: 0,
            accepted: BTreeSet::new(),
            attacker: self.attack.filter(|_| me == ATTACKER).map(Attacker::new),
        }
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let mut mined = 0.0;
        let mut deepest = 0;
        let mut accepted = 0;
        let mut undone = 0.0;
        for miner in &seen.peers {
            for (_, event) in miner.events {
                match event {
                    Event::Mined { .. } => mined += 1.0,
                    Event::Reorganised { .. } if miner.state.attacker.is_some() => {}
                    Event::Reorganised { depth } => deepest = deepest.max(*depth),
                    Event::Accepted { .. } => accepted += 1,
                    Event::DoubleSpent { .. } => undone += 1.0,
                }
            }
        }
        let miners = seen.peers.iter().map(|miner| miner.state);
        let honest = miners.filter(|miner| miner.attacker.is_none());
        let longest = honest.max_by_key(|miner| miner.tip.height);
        let height = longest.map_or(0, |miner| miner.tip.height);
        let chain = longest.iter().flat_map(|it| it.tree.chain(it.tip));
        let rewards = chain.take(height as usize).map(|it| it.miner == ATTACKER);
        crate::measures([
            (
                "height",
                Amount::Count(height),
                "blocks in the longest chain of an honest miner",
            ),
            (
                "stale",
                Amount::Mean((mined > 0.0).then(|| 1.0 - height as f64 / mined)),
                "fraction of all blocks that are not in that chain",
            ),
            (
                "revenue",
                Amount::Mean(mean(rewards.map(f64::from))),
                "fraction of that chain that p0 has mined",
            ),
            (
                "deepest_fork",
                Amount::Count(deepest),
                "most blocks that an honest miner has replaced at once",
            ),
            (
                "accepted",
                Amount::Count(accepted),
                "payments for which the merchant has delivered",
            ),
            (
                "double_spent",
                Amount::Mean((accepted > 0).then(|| undone / accepted as f64)),
                "fraction of those payments that were undone",
            ),
        ])
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Miner, Heard<Miner>>>> {
        invariant::find(INVARIANTS, name)
    }
}

/// A partition lets chains diverge by any length, so no fixed number of last blocks can be exempt.
/// The invariant instead requires agreement on the height that the longest chain has at the end.
fn common_prefix(world: &World<'_, Miner>) -> Verdict {
    let config = world.config();
    let mut honest = invariant::correct(world);
    honest.retain(|(_, miner)| miner.attacker.is_none());
    let Some(height) = honest.iter().map(|(_, miner)| miner.tip.height).max() else {
        return Ok(());
    };
    // Long enough for one block of these miners, and for fetching one missing block.
    let power: f64 = honest.iter().map(|(peer, _)| config.power(*peer)).sum();
    let step = config.interval.0.div_f64(power.max(1e-3)) + Duration::from_secs(1);
    invariant::eventually(world, step, 1000 + height as usize, |miners| {
        let honest = miners.iter().filter(|(_, miner)| miner.attacker.is_none());
        let mut blocks = honest.map(|(peer, miner)| {
            let block = miner.tree.chain(miner.tip).find(|it| it.height <= height);
            (*peer, block.map(|block| block.id))
        });
        let Some((first, id)) = blocks.next() else {
            return Ok(());
        };
        blocks
            .find(|(_, own)| *own != id)
            .map_or(Ok(()), |(peer, _)| {
                let expected = format!("the same block {height} as {first}");
                Err(Breach::new(expected, "another block, or none").of(peer))
            })
    })
}

/// Any miner can build a deep fork by chance, so a payment that such a fork undoes is not a
/// violation.
fn no_double_spend(peers: &Peers<'_, Miner>) -> Verdict {
    let mut deepest = 0;
    let merchant = peers.get(MERCHANT.index());
    for (at, event) in merchant.map_or(&[][..], |merchant| merchant.host.events()) {
        match event {
            Event::Reorganised { depth } => deepest = deepest.max(*depth),
            Event::DoubleSpent { coin } if deepest < FINAL => {
                let expected = format!("the merchant keeps coin {coin}, for which it delivered");
                let found = format!(
                    "its chain gives the coin to {ATTACKER} since {:.1} s, and the deepest fork \
                     replaced {deepest} of its blocks",
                    at.as_secs_f64()
                );
                return Err(Breach::new(expected, found).of(MERCHANT));
            }
            _ => {}
        }
    }
    Ok(())
}
