//! CAN in scenario files: its defaults, workload, measures and invariants.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_core::{Message, Peer};
use peerglass_lab::Scenario;
use peerglass_lab::internal::Route;
use peerglass_lab::subject::{Ask, Checkpoints, Ended, Heard, Operation, Seen, Subject};
use peerglass_lab::summary::{Amount, Measure};
use peerglass_lab::units::Span;
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Verdict};

use super::{Command, Config, Entry, Event, Node, Packet, Zone};
use crate::invariant::{self, Check, NamedInvariant, Peers, World};
use crate::mean;

const INVARIANTS: &[NamedInvariant<Node>] = &[
    NamedInvariant {
        name: "tiling",
        says: "the zones cover the space and do not overlap",
        check: Check::Safety(tiling),
    },
    NamedInvariant {
        name: "neighbours",
        says: "a node eventually knows the zones of its neighbours",
        check: Check::Liveness(neighbours),
    },
];

impl Default for Config {
    fn default() -> Self {
        Self {
            dimensions: 2,
            even: false,
            announce_splits: true,
            refresh: Span(Duration::from_secs(30)),
            timeout: Span(Duration::from_secs(5)),
            peers: 0,
        }
    }
}

impl Subject for Config {
    type Protocol = Node;

    const NAME: &'static str = "can";
    const LAWS: &'static [&'static str] = &[INVARIANTS[0].name, INVARIANTS[1].name];
    const STATE_LAWS: &'static [&'static str] = &[INVARIANTS[0].name];

    const OPERATIONS: &'static [Operation<Command>] = &[Operation {
        kind: "lookup",
        ask: |_| unreachable!("`command` makes the command, because it needs the dimensions"),
    }];

    fn mistake(&self, scenario: &Scenario) -> Option<(&'static str, String)> {
        if scenario.join.contacts == 0 {
            let why = "a node needs a contact to join: set `[join] contacts` to at least 1";
            return Some(("", why.to_owned()));
        }
        crate::first_unmet(&[
            ("dimensions", (1..=16).contains(&self.dimensions), "1 to 16"),
            ("refresh", !self.refresh.is_zero(), "longer than 0 s"),
            ("timeout", !self.timeout.is_zero(), "longer than 0 s"),
        ])
    }

    fn config(&self, scenario: &Scenario) -> Self {
        let peers = scenario.peers;
        Self { peers, ..*self }
    }

    fn checkpoints() -> Option<Checkpoints<Node>> {
        Some(Checkpoints::by_cloning())
    }

    fn frames(&self) -> Frames<Packet> {
        Frames::of(Packet::codec())
    }

    fn peer(&self, _: &Self, _: Peer) -> Node {
        Node::default()
    }

    fn join(&self, bootstrap: Vec<Peer>) -> Option<Command> {
        Some(Command::Join { bootstrap })
    }

    fn command(&self, _: &Operation<Command>, ask: Ask<'_>) -> Command {
        let point = (0..self.dimensions).map(|_| ask.rng.unit()).collect();
        let number = ask.number;
        Command::Lookup { number, point }
    }

    fn ended(event: &Event) -> Option<Ended> {
        let (number, well) = match *event {
            Event::Found { number, .. } => (number, true),
            Event::Failed { number } => (number, false),
            Event::Joining { .. } => return None,
        };
        Some(Ended { number, well })
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let events = seen.events().into_iter();
        let hops = events.filter_map(|(_, _, event)| match event {
            Event::Found { hops, .. } => Some(f64::from(*hops)),
            _ => None,
        });
        let nodes = seen.peers.iter().map(|peer| peer.state);
        let owners = nodes.filter(|node| node.zone.is_some());
        let degrees = owners.clone().map(|node| node.neighbours.len() as f64);
        crate::measures([
            (
                "hops",
                Amount::Mean(mean(hops)),
                "hops of a successful lookup",
            ),
            (
                "neighbours",
                Amount::Mean(mean(degrees)),
                "neighbours of a node at the end",
            ),
            (
                "zones",
                Amount::Count(owners.count() as u64),
                "nodes that own a zone at the end",
            ),
        ])
    }

    fn routes(&self, seen: &Seen<'_, Self>) -> BTreeMap<u64, Route> {
        let events = seen.peers.iter().flat_map(|peer| peer.events);
        let routes = events.filter_map(|(_, event)| match event {
            Event::Found { number, hops, .. } => Some((*number, Route::of_hops(*hops))),
            _ => None,
        });
        routes.collect()
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Node, Heard<Node>>>> {
        invariant::find(INVARIANTS, name)
    }
}

/// Returns whether a node has restarted without its state. No other node takes its zone over, so
/// the invariants no longer apply.
fn has_lost_state(peers: &Peers<'_, Node>) -> bool {
    peers.iter().any(|node| {
        let events = node.host.events().iter();
        let joins = events.filter(|(_, event)| matches!(event, Event::Joining { .. }));
        // A node joins once, which sets `point`. Any other join was before a loss of state.
        joins.count() > usize::from(!node.protocol.point.is_empty())
    })
}

fn tiling(peers: &Peers<'_, Node>) -> Verdict {
    let mut zones = Vec::new();
    for (peer, node) in peers.iter().map(|shown| (shown.peer, shown.protocol)) {
        zones.extend(&node.zone);
        // A half that was handed over still counts while its WELCOME has not arrived.
        let has_arrived = |half: &Entry| {
            let newcomer = peers.get(half.peer.index()).map(|shown| shown.protocol);
            newcomer.is_some_and(|it| it.zone.is_some() && it.donor == Some(peer))
        };
        let halves = node.splits.iter().map(|(half, _)| half);
        zones.extend(halves.filter(|it| !has_arrived(it)).map(|it| &it.zone));
    }
    if zones.is_empty() || has_lost_state(peers) {
        return Ok(());
    }
    tile(&Zone::whole(zones[0].centre().len()), &zones)
}

/// Checks that `zones` tile `space`, by halving it as nodes do.
fn tile(space: &Zone, zones: &[&Zone]) -> Verdict {
    let breach = |zone: &Zone, found| Err(Breach::new(format!("one owner of {zone}"), found));
    if zones.contains(&space) {
        return match zones.len() {
            1 => Ok(()),
            count => breach(space, format!("{count} zones in it")),
        };
    }
    let (upper, lower) = space.split(&space.centre());
    let is_lower = |zone: &&Zone| lower.contains(&zone.centre());
    let (below, above): (Vec<&Zone>, Vec<&Zone>) = zones.iter().copied().partition(is_lower);
    match (below.is_empty(), above.is_empty()) {
        (true, _) => breach(&lower, "none".to_owned()),
        (_, true) => breach(&upper, "none".to_owned()),
        _ => tile(&lower, &below).and_then(|()| tile(&upper, &above)),
    }
}

fn neighbours(world: &World<'_, Node>) -> Verdict {
    if has_lost_state(&world.shown()) {
        return Ok(());
    }
    // Each refresh reveals one more generation of splits. The added second allows for latency.
    let step = world.config().refresh.0 + Duration::from_secs(1);
    invariant::eventually(world, step, 48, |nodes| {
        for (peer, node) in nodes {
            for entry in &node.neighbours {
                let index = nodes.binary_search_by_key(&entry.peer, |(peer, _)| *peer);
                let zone = index.ok().and_then(|index| nodes[index].1.zone.as_ref());
                if let Some(zone) = zone.filter(|zone| **zone != entry.zone) {
                    let expected = format!("{peer} knows that {} owns {zone}", entry.peer);
                    let found = format!("{peer} has {} on record", entry.zone);
                    return Err(Breach::new(expected, found).of(*peer));
                }
            }
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hole_and_an_overlap_are_no_tiling() {
        let space = Zone::whole(2);
        let (left, right) = space.split(&[0.1, 0.1]);
        let (top, bottom) = right.split(&[0.9, 0.1]);
        let found = |zones: &[&Zone]| tile(&space, zones).map_err(|breach| breach.found);
        assert_eq!(found(&[&top, &left, &bottom]), Ok(()));
        assert_eq!(found(&[&top, &left]), Err("none".into()));
        assert_eq!(found(&[&top, &left, &right]), Err("2 zones in it".into()));
    }
}
