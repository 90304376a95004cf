//! The `[watch]` metrics match an independent count, which represents each link as the range of
//! records in which it existed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use peerglass_core::{KeySeed, Peer, Time};
use peerglass_lab::formula::Numbers;
use peerglass_lab::{Findings, Scenario};
use peerglass_trace::{Capture, Off, Record, What};

use crate::keep::Keep;
use crate::measures::run_records::mean;

/// Peers that come and go, and two halves that cannot reach each other for a while.
const SCENARIO: &str = r#"
title = "watched"
peers = 60
duration = "240 s"
phases = { initialisation = "30 s" }
join = { within = "20 s", contacts = 2, random = 0.5 }
watch = { enough = 4 }

[network]
latency = { kind = "uniform", min = "10 ms", max = "90 ms" }
loss = 0.02

[churn]
who = { range = "40..60" }
session = { kind = "exponential", mean = "60 s" }
downtime = { kind = "exponential", mean = "20 s" }

[[fault]]
kind = "crash"
who = { range = "20..30" }
at = "50 s"

[[fault]]
kind = "partition"
sides = [{ range = "0..30" }, { range = "30..60" }]
at = "80 s"
for = "60 s"
"#;

/// A peer notices departures only when it sends requests.
const LOOKUPS: &str = r#"
[[workload]]
kind = "lookup"
rate = "4 /s"
"#;

fn numbers(findings: &Findings) -> Numbers {
    Numbers::of(&serde_json::to_value(findings).expect("it is JSON"))
}

fn run(protocol: &str, asked: &str) -> (Numbers, Vec<Record>) {
    let text = format!("{protocol}\n{SCENARIO}\n{asked}");
    let scenario = Scenario::parse(&text, Path::new("watch.toml")).expect("it is right");
    let keep = Keep::new(Capture::Full);
    let mut run = scenario
        .clone()
        .start(3, Box::new(keep.clone()), None)
        .expect("it can be run");
    run.run(1, &mut |_| true);
    let numbers_kept = numbers(&run.findings());
    let mut bare = scenario.start(3, Box::new(Off), None).expect("the same");
    bare.run(1, &mut |_| true);
    assert_eq!(
        numbers(&bare.findings()),
        numbers_kept,
        "also when nothing is recorded"
    );
    let records = keep.take();
    (numbers_kept, records)
}

/// A link, and the half-open range of records in which it existed.
struct Held {
    from: Peer,
    to: Peer,
    since: usize,
    until: usize,
}

/// The facts extracted from a run's records.
struct RunRecords {
    times: Vec<Time>,
    links: Vec<Held>,
    /// When peers came up and went down, as places in the records.
    lives: BTreeMap<Peer, Vec<(usize, bool)>>,
}

impl RunRecords {
    fn by(records: &[Record]) -> Self {
        let mut recorded = Self {
            times: records.iter().map(|record| record.time).collect(),
            links: Vec::new(),
            lives: BTreeMap::new(),
        };
        let mut open: BTreeMap<(Peer, Peer), usize> = BTreeMap::new();
        let mut asleep: BTreeMap<Peer, Vec<Peer>> = BTreeMap::new();
        for (at, record) in records.iter().enumerate() {
            let me = record.peer;
            let mut close = |open: &mut BTreeMap<_, usize>, to| {
                if let Some(since) = open.remove(&(me, to)) {
                    let from = me;
                    let until = at;
                    recorded.links.push(Held {
                        from,
                        to,
                        since,
                        until,
                    });
                }
            };
            match &record.what {
                What::Up => recorded.lives.entry(me).or_default().push((at, true)),
                What::Down { .. } => {
                    let known = open.keys().filter(|(from, _)| *from == me);
                    let known: Vec<Peer> = known.map(|(_, to)| *to).collect();
                    known.iter().for_each(|to| close(&mut open, *to));
                    asleep.insert(me, known);
                    recorded.lives.entry(me).or_default().push((at, false));
                }
                What::Step { step, .. } => match (step.name, step.fields.peer()) {
                    ("admit" | "replace", Some(to)) => {
                        open.entry((me, to)).or_insert(at);
                    }
                    ("evict", Some(to)) => close(&mut open, to),
                    ("resume", _) => {
                        let known = asleep.remove(&me).unwrap_or_default();
                        open.extend(known.into_iter().map(|to| ((me, to), at)));
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        let until = records.len();
        recorded
            .links
            .extend(open.into_iter().map(|((from, to), since)| Held {
                from,
                to,
                since,
                until,
            }));
        recorded
    }

    fn at(&self, at: usize) -> impl Iterator<Item = &Held> {
        self.links
            .iter()
            .filter(move |held| (held.since..held.until).contains(&at))
    }

    fn seconds(&self, from: usize, to: usize) -> f64 {
        self.times[to].since(self.times[from]).as_secs_f64()
    }

    fn is_up(&self, peer: Peer) -> bool {
        self.lives[&peer].last().is_some_and(|(_, up)| *up)
    }

    /// Returns the time from each peer's first start until it had `count` contacts.
    fn until_known(&self, count: usize) -> Vec<f64> {
        let first = |(peer, lives): (&Peer, &Vec<(usize, bool)>)| {
            let own = self.links.iter().filter(|held| held.from == *peer);
            let spans = Vec::from_iter(own.map(|held| held.since..held.until));
            let known = |at: &usize| spans.iter().filter(|span| span.contains(at)).count();
            let starts = spans.iter().map(|span| span.start);
            let enough = starts.filter(|at| known(at) >= count);
            Some(self.seconds(lives[0].0, enough.min()?))
        };
        self.lives.iter().filter_map(first).collect()
    }

    /// Returns the time from each crash until no peer had that contact, and the number of peers
    /// that are down but still known.
    fn until_forgotten(&self) -> (Vec<f64>, usize) {
        let mut forgotten = Vec::new();
        let mut remembered = 0;
        for (peer, lives) in &self.lives {
            for (i, (down, _)) in lives.iter().enumerate().filter(|(_, (_, up))| !up) {
                let back = lives.get(i + 1).map_or(self.times.len(), |(at, _)| *at);
                let known = self
                    .links
                    .iter()
                    .filter(|held| held.to == *peer && held.since < back);
                let at = known.map(|held| held.until).fold(*down, usize::max);
                if at < back {
                    forgotten.push(self.seconds(*down, at));
                } else {
                    remembered += usize::from(back == self.times.len());
                }
            }
        }
        (forgotten, remembered)
    }

    /// Returns the final contact graph of the peers that are up.
    fn graph(&self) -> BTreeMap<Peer, BTreeSet<Peer>> {
        let up = self.lives.keys().filter(|peer| self.is_up(**peer));
        let mut graph: BTreeMap<Peer, BTreeSet<Peer>> =
            up.map(|peer| (*peer, BTreeSet::new())).collect();
        for held in self.at(self.times.len() - 1) {
            if graph.contains_key(&held.to)
                && held.from != held.to
                && let Some(known) = graph.get_mut(&held.from)
            {
                known.insert(held.to);
            }
        }
        graph
    }
}

/// By its definition: half the mean difference of all pairs, as a share of the mean.
fn gini(values: &[f64]) -> f64 {
    let pairs = values
        .iter()
        .flat_map(|a| values.iter().map(move |b| (a - b).abs()));
    mean(&pairs.collect::<Vec<_>>()) / (2.0 * mean(values))
}

type Graph = BTreeMap<Peer, BTreeSet<Peer>>;

/// Returns the hops from one peer to each that it reaches.
fn steps(graph: &Graph, from: Peer) -> BTreeMap<Peer, u32> {
    let mut reached = BTreeMap::from([(from, 0)]);
    let mut edge = vec![from];
    for step in 1.. {
        let next: BTreeSet<Peer> = edge.iter().flat_map(|peer| &graph[peer]).copied().collect();
        edge = next
            .into_iter()
            .filter(|peer| !reached.contains_key(peer))
            .collect();
        if edge.is_empty() {
            break;
        }
        reached.extend(edge.iter().map(|peer| (*peer, step)));
    }
    reached
}

/// The same links in both directions.
fn both_ways(graph: &Graph) -> Graph {
    let mut both = graph.clone();
    for (from, known) in graph {
        for to in known {
            both.entry(*to).or_default().insert(*from);
        }
    }
    both
}

fn clustering(both: &Graph) -> f64 {
    let shares = both.values().filter(|known| known.len() > 1).map(|known| {
        let pairs = known.iter().flat_map(|a| known.iter().map(move |b| (a, b)));
        let pairs: Vec<_> = pairs.filter(|(a, b)| a < b).collect();
        let linked = pairs.iter().filter(|(a, b)| both[a].contains(b)).count();
        linked as f64 / pairs.len() as f64
    });
    mean(&shares.collect::<Vec<_>>())
}

/// Returns the fraction of peers that must fail, in this order, until fewer than half of the rest
/// are connected.
fn breaks(both: &Graph, order: &[Peer]) -> f64 {
    let falls_apart = |gone: &usize| {
        let left: BTreeSet<Peer> = order[*gone..].iter().copied().collect();
        let rest = |known: &BTreeSet<Peer>| known & &left;
        let rest: Graph = left.iter().map(|peer| (*peer, rest(&both[peer]))).collect();
        left.iter()
            .all(|peer| 2 * steps(&rest, *peer).len() < left.len())
    };
    let gone = (0..order.len()).find(falls_apart).unwrap_or(order.len());
    gone as f64 / order.len() as f64
}

#[track_caller]
fn assert_same(numbers: &Numbers, expected: &[(&str, f64)]) {
    let found: BTreeMap<&str, f64> = numbers.iter().collect();
    for (name, expected) in expected {
        let found = found[format!("watched.{name}").as_str()];
        let is_same = (found - expected).abs() <= 1e-9 * expected.abs().max(1.0);
        assert!(is_same, "{name} is {found}, and {expected}");
    }
}

fn check_load(numbers: &Numbers, records: &[Record]) {
    let mut carried: BTreeMap<Peer, [f64; 4]> = BTreeMap::new();
    for record in records {
        let (at, size) = match &record.what {
            What::Up => {
                carried.entry(record.peer).or_default();
                continue;
            }
            What::Sent { bytes, .. } => (0, bytes),
            What::Received { bytes, .. } => (1, bytes),
            _ => continue,
        };
        let own = carried.entry(record.peer).or_default();
        own[at] += 1.0;
        own[at + 2] += *size as f64;
    }
    for (i, name) in ["sent", "received", "bytes_sent", "bytes_received"]
        .into_iter()
        .enumerate()
    {
        let values: Vec<f64> = carried.values().map(|own| own[i]).collect();
        assert!(mean(&values) > 10.0, "there is something to count");
        assert_same(
            numbers,
            &[
                (&format!("{name}.mean"), mean(&values)),
                (
                    &format!("{name}.max"),
                    values.iter().copied().fold(0.0, f64::max),
                ),
                (&format!("{name}.gini"), gini(&values)),
            ],
        );
    }
}

fn check_contacts(numbers: &Numbers, recorded: &RunRecords) {
    let end = recorded.times.len() - 1;
    let up = || recorded.lives.keys().filter(|peer| recorded.is_up(**peer));
    let known: Vec<f64> = up()
        .map(|peer| recorded.at(end).filter(|held| held.from == *peer).count() as f64)
        .collect();
    let stale = recorded
        .at(end)
        .filter(|held| !recorded.is_up(held.to))
        .count() as f64;
    let first = recorded.until_known(1);
    let enough = recorded.until_known(4);
    let (forgotten, remembered) = recorded.until_forgotten();
    assert!(
        forgotten.len() > 5 && first.len() > 50,
        "there is something to measure: {} and {}",
        first.len(),
        forgotten.len()
    );
    assert_same(
        numbers,
        &[
            ("contacts.mean", mean(&known)),
            ("contacts.gini", gini(&known)),
            ("stale", stale / known.iter().sum::<f64>()),
            ("first_contact.mean", mean(&first)),
            ("enough_contacts.mean", mean(&enough)),
            ("lonely", (recorded.lives.len() - enough.len()) as f64),
            ("forgotten.mean", mean(&forgotten)),
            ("remembered", remembered as f64),
        ],
    );
}

fn check_graph(numbers: &Numbers, recorded: &RunRecords) {
    let graph = recorded.graph();
    let both = both_ways(&graph);
    let peers = graph.len() as f64;
    let paths = graph
        .keys()
        .flat_map(|peer| steps(&graph, *peer).into_values());
    let paths: Vec<f64> = paths.filter(|steps| *steps > 0).map(f64::from).collect();
    let parts: BTreeSet<Vec<Peer>> = both
        .keys()
        .map(|peer| steps(&both, *peer).into_keys().collect())
        .collect();
    let largest = parts.iter().map(Vec::len).max().unwrap_or(0) as f64;
    let degree = |graph: &Graph| graph.values().map(BTreeSet::len).sum::<usize>() as f64 / peers;
    // For each distance, the fraction of a random graph that lies further away.
    let stranger = 1.0 - degree(&graph) / (peers - 1.0);
    let mut further = vec![1.0];
    let mut reached = 1.0;
    while reached > 1e-6 && further[further.len() - 1] * (peers - 1.0) > 1e-6 {
        let before = further[further.len() - 1];
        further.push(before * f64::powf(stranger, reached));
        reached = (before - further[further.len() - 1]) * (peers - 1.0);
    }
    let never = further.pop().expect("the last");
    let random_path = further.iter().map(|share| share - never).sum::<f64>() / (1.0 - never);
    let random_clustering = degree(&both) / (peers - 1.0);
    let sigma = clustering(&both) / random_clustering / (mean(&paths) / random_path);

    // Random failures: ordered by a key derived from each peer's index among those that are up.
    let mut order: Vec<(u64, Peer)> = (0..)
        .zip(graph.keys())
        .map(|(place, peer)| (KeySeed::new(0).high(Peer(place)), *peer))
        .collect();
    order.sort_unstable();
    let mut order: Vec<Peer> = order.into_iter().map(|(_, peer)| peer).collect();
    let chance = breaks(&both, &order);
    order.sort_by_key(|peer| std::cmp::Reverse(both[peer].len()));
    assert_same(
        numbers,
        &[
            ("graph.parts", parts.len() as f64),
            ("graph.largest", largest / peers),
            ("graph.path", mean(&paths)),
            ("graph.clustering", clustering(&both)),
            ("graph.small_world", sigma),
            ("graph.breaks.chance", chance),
            ("graph.breaks.hubs", breaks(&both, &order)),
        ],
    );
}

fn check_partition(numbers: &Numbers, recorded: &RunRecords, records: &[Record]) {
    let cuts = |is_over: bool| {
        let is_cut = |record: &&(usize, &Record)| match &record.1.what {
            What::Fault {
                name: "cut",
                detail,
            } => detail.ends_with("is over") == is_over,
            _ => false,
        };
        let cuts = records.iter().enumerate().collect::<Vec<_>>();
        cuts.iter().filter(is_cut).map(|(at, _)| *at).max()
    };
    let begun = cuts(false).expect("it begins");
    let ended = cuts(true).expect("it ends");
    let across = |at: usize| {
        let is_across = |held: &&Held| (held.from.0 < 30) != (held.to.0 < 30);
        recorded.at(at).filter(is_across).count()
    };
    let half = |at: &usize| 2 * across(*at) >= across(begun);
    let changes = recorded.links.iter().map(|held| held.since);
    let mut changes: Vec<usize> = changes.filter(|at| *at > ended).collect();
    changes.sort_unstable();
    let healed = std::iter::once(ended).chain(changes).find(half);
    assert!(across(begun) > 20, "there is something to cut");
    assert_same(
        numbers,
        &[
            ("partition.before", across(begun) as f64),
            ("partition.left", across(ended) as f64),
            ("partition.after", across(recorded.times.len() - 1) as f64),
        ],
    );
    let found = numbers
        .iter()
        .find(|(name, _)| *name == "watched.partition.seconds");
    let expected = healed.map(|healed| recorded.seconds(ended, healed));
    assert_eq!(found.map(|(_, seconds)| seconds), expected);
}

#[test]
fn watched_metrics_match_the_records() {
    let cases = [("", LOOKUPS), ("protocol = \"flood\"", "")];
    for (protocol, asked) in cases.into_iter().take(test_support::sized(1, 2)) {
        let (numbers, records) = run(protocol, asked);
        let recorded = RunRecords::by(&records);
        check_load(&numbers, &records);
        check_contacts(&numbers, &recorded);
        check_graph(&numbers, &recorded);
        check_partition(&numbers, &recorded, &records);
    }
}

#[test]
fn an_invalid_watch_is_refused_with_the_reason() {
    let parse = |watch: &str| {
        let text = SCENARIO.replace("{ enough = 4 }", watch);
        let read = Scenario::parse(&text, Path::new("x.toml"));
        read.map(drop).map_err(|error| error.to_string())
    };
    assert_eq!(parse("{ load = false }"), Ok(()));
    for (watch, why) in [
        ("{ enough = 0 }", "enough must be 1 or more"),
        ("{ load = false, contacts = false }", "nothing to watch"),
        ("{ enouhg = 3 }", "did you mean `enough`?"),
    ] {
        let error = parse(watch).expect_err(watch);
        assert!(error.contains(why), "{error}\nnot {why}");
    }
}
