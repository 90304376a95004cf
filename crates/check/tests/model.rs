//! FIFO links and permanent crashes, against a brute-force enumeration of all orders of events.

use core::cell::Cell;
use core::convert::Infallible;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_check::hunt::{Hunt, follow, hunt};
use peerglass_check::{
    Event, Gap, InjectedFault, Limits, Model, Outcome, System, View, explore_under,
};
use proptest::collection::vec;
use proptest::prelude::*;

const PEERS: usize = 3;

/// Peers that send a few numbers when they first start, and remember the order of those that they
/// receive. A number of 2 or more is passed on to the next peer as 0.
#[derive(Debug)]
struct Script(Vec<(usize, usize, u8)>);

type Received = Vec<(usize, u8)>;
/// The view of invariants: whether each peer is up, and what it has received.
type Seen = Vec<(bool, Received)>;

fn relay(peer: usize, number: u8) -> Option<(usize, u8)> {
    (number >= 2).then_some(((peer + 1) % PEERS, 0))
}

impl System for Script {
    type State = Received;
    type Message = u8;
    type Timer = ();
    type Told = ();
    type Error = Infallible;

    fn peers(&self) -> usize {
        PEERS
    }

    fn asks(&self, _: usize) -> usize {
        0
    }

    fn handle(
        &self,
        peer: usize,
        state: Option<&Received>,
        _: Duration,
        event: Event<'_, Self>,
    ) -> Result<Vec<Outcome<Self>>, Infallible> {
        let mut received = state.cloned().unwrap_or_default();
        let mut sent = Vec::new();
        if let Event::Message { from, message } = event {
            received.push((from, *message));
            sent.extend(relay(peer, *message));
        } else if state.is_none() {
            let own = self.0.iter().filter(|(from, ..)| *from == peer);
            sent.extend(own.map(|(_, to, number)| (*to, *number)));
        }
        Ok(vec![Outcome {
            state: received,
            sent,
            timers: Vec::new(),
            told: Vec::new(),
        }])
    }

    fn survivor(&self, _: usize, state: &Received) -> Result<Option<Received>, Infallible> {
        Ok(Some(state.clone()))
    }
}

fn seen(views: &[View<'_, Script>]) -> Seen {
    let peer = |view: &View<'_, Script>| (view.up, view.state.cloned().unwrap_or_default());
    views.iter().map(peer).collect()
}

fn options(model: Model, faults: u32) -> Hunt {
    let mut options = Hunt::default();
    (options.model, options.max_faults, options.has_partitions) = (model, faults, false);
    options
}

/// Returns what the checker's invariants see: in all states, and in those at rest.
fn searched(script: &Script, model: Model, faults: u32) -> [BTreeSet<Seen>; 2] {
    let mut always = BTreeSet::new();
    let mut at_rest = BTreeSet::new();
    let note = |set: &mut BTreeSet<Seen>, views: &[View<'_, Script>]| {
        set.insert(seen(views));
        Ok(None)
    };
    let limits = Limits {
        surprises: faults,
        ..Limits::default()
    };
    let explored = explore_under(
        script,
        model,
        &limits,
        &mut |views| note(&mut always, views),
        Some(&mut |views| note(&mut at_rest, views)),
        &mut |_| Ok(true),
    );
    assert!(explored.expect("nothing fails").gaps.is_empty());
    [always, at_rest]
}

/// The reference: a list of the messages in flight, in the order of sending.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    peers: Seen,
    in_flight: Vec<(usize, usize, u8)>,
}

impl Run {
    /// Returns every run that is one event longer, with the number of faults that it costs.
    fn next(&self, model: Model) -> Vec<(u32, Run)> {
        let mut next = Vec::new();
        let mut change = |cost, change: &dyn Fn(&mut Run)| {
            let mut run = self.clone();
            change(&mut run);
            next.push((cost, run));
        };
        for (at, (from, to, _)) in self.in_flight.iter().copied().enumerate() {
            let is_clear = |others: &[(usize, usize, u8)]| {
                !model.fifo || others.iter().all(|other| (other.0, other.1) != (from, to))
            };
            if is_clear(&self.in_flight[..at]) {
                change(0, &|run| run.deliver(at, false));
                if from != to {
                    change(1, &|run| run.deliver(at, true));
                }
            }
            let is_free = model.permanent_crashes
                && !self.peers[from].0
                && is_clear(&self.in_flight[at + 1..]);
            if is_free || from != to {
                change(u32::from(!is_free), &|run| _ = run.in_flight.remove(at));
            }
        }
        for (peer, (is_up, _)) in self.peers.iter().enumerate() {
            if *is_up || !model.permanent_crashes {
                change(u32::from(*is_up), &|run| run.peers[peer].0 = !is_up);
            }
        }
        next
    }

    fn deliver(&mut self, at: usize, stays: bool) {
        let (from, to, number) = if stays {
            self.in_flight[at]
        } else {
            self.in_flight.remove(at)
        };
        if self.peers[to].0 {
            self.peers[to].1.push((from, number));
            self.in_flight
                .extend(relay(to, number).map(|(next, number)| (to, next, number)));
        }
    }
}

fn enumerated(script: &Script, model: Model, faults: u32) -> [BTreeSet<Seen>; 2] {
    let first = Run {
        peers: vec![(true, Vec::new()); PEERS],
        in_flight: script.0.clone(),
    };
    let mut open = vec![(0, first)];
    let mut cheapest = BTreeMap::new();
    while let Some((cost, run)) = open.pop() {
        if cost <= faults && cheapest.get(&run).is_none_or(|known| cost < *known) {
            open.extend(
                run.next(model)
                    .into_iter()
                    .map(|(more, next)| (cost + more, next)),
            );
            cheapest.insert(run, cost);
        }
    }
    let rests = |run: &&Run| run.next(model).iter().all(|(cost, _)| *cost > 0);
    let peers = |run: &Run| run.peers.clone();
    [
        cheapest.keys().map(peers).collect(),
        cheapest.keys().filter(rests).map(peers).collect(),
    ]
}

fn model(fifo: bool, permanent_crashes: bool) -> Model {
    let mut model = Model::default();
    (model.fifo, model.permanent_crashes) = (fifo, permanent_crashes);
    model
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn a_search_reaches_exactly_the_states_of_all_orders(
        sent in vec((0..2usize, 0..PEERS, 0..3u8), 1..5),
        fifo: bool,
        permanent: bool,
        faults in 0..3u32,
    ) {
        let script = Script(sent);
        let model = model(fifo, permanent);
        prop_assert_eq!(searched(&script, model, faults), enumerated(&script, model, faults));
    }

    #[test]
    fn a_hunt_reaches_exactly_the_states_of_all_orders(
        sent in vec((0..2usize, 0..PEERS, 0..3u8), 1..3),
        fifo: bool,
        permanent: bool,
        faults in 0..2u32,
    ) {
        let script = Script(sent);
        let model = model(fifo, permanent);
        let [all, at_rest] = enumerated(&script, model, faults);
        let mut reached = BTreeSet::new();
        let mut rested = BTreeSet::new();
        let missing = Cell::new(all.len());
        let explored = hunt(
            &script,
            &options(model, faults),
            &mut |views| {
                missing.set(missing.get() - usize::from(reached.insert(seen(views))));
                Ok(None)
            },
            Some(&mut |views| {
                rested.insert(seen(views));
                Ok(None)
            }),
            &mut |runs| Ok(runs < 100 || (missing.get() > 0 && runs < 50_000)),
        );
        prop_assert!(explored.unwrap().report.broken.is_none());
        prop_assert_eq!(reached, all);
        prop_assert!(!rested.is_empty() && rested.is_subset(&at_rest));
    }

    /// Each search looks for one state of the enumeration.
    #[test]
    fn the_script_of_a_counterexample_repeats_it(
        sent in vec((0..2usize, 0..PEERS, 0..3u8), 1..3),
        fifo: bool,
        permanent: bool,
        index: prop::sample::Index,
    ) {
        let script = Script(sent);
        let model = model(fifo, permanent);
        let [all, _] = enumerated(&script, model, 1);
        let goal = all.iter().nth(index.index(all.len())).unwrap();
        let invariant = &mut |views: &[View<'_, Script>]| Ok((seen(views) == *goal).then(String::new));
        let options = options(model, 1);
        let shortest = explore_under(&script, model, &Limits::default(), invariant, None, &mut |_| Ok(true));
        let shrunk = hunt(&script, &options, invariant, None, &mut |runs| Ok(runs < 50_000));
        let mut lengths = Vec::new();
        for found in [shortest.unwrap(), shrunk.unwrap()] {
            let again = follow(&script, &options, &found.script, invariant, None).unwrap();
            prop_assert!(again.skipped.is_empty());
            let [found, again] = [found, again].map(|it| it.report.broken.unwrap());
            prop_assert_eq!(format!("{found:?}"), format!("{again:?}"));
            lengths.push((found.surprises, found.path.len()));
        }
        prop_assert!(lengths[0] <= lengths[1]);
    }
}

#[test]
fn two_fifo_links_interleave_in_binomially_many_ways() {
    let script = Script(vec![(0, 2, 0), (0, 2, 1), (0, 2, 0), (1, 2, 1), (1, 2, 0)]);
    let orders = |fifo| searched(&script, model(fifo, false), 0)[1].len();
    // 5! / (3! 2!), and 5! / 2! as two of the messages are equal.
    assert_eq!((orders(true), orders(false)), (10, 60));
}

#[test]
fn too_many_equal_messages_on_a_fifo_link_are_a_gap() {
    let limits = Limits {
        kinds: vec![InjectedFault::Lost],
        ..Limits::default()
    };
    let has_gap = |count| {
        let script = Script(vec![(0, 1, 0); count]);
        let invariant = &mut |_: &[View<'_, Script>]| Ok(None);
        let explored = explore_under(
            &script,
            model(true, false),
            &limits,
            invariant,
            None,
            &mut |_| Ok(true),
        );
        explored
            .expect("nothing fails")
            .gaps
            .contains(&Gap::EqualMessages)
    };
    assert_eq!((has_gap(32), has_gap(33)), (false, true));
}
