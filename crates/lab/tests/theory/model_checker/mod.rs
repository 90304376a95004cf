//! The model checker against the simulator, on generated protocols.
//!
//! An invariant is violated where the peers reach a snapshot that it forbids. So the checker finds
//! every violation of every invariant exactly if it reaches every snapshot that a simulation
//! reaches within the same fault budget. Conversely, its way to a snapshot must replay.

mod generated;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use generated::{Generated, Input, Machine, Program, Snapshot, Tag, digest};
use peerglass_check::{Gap, Gaps, Limits, Native, View, explore};
use peerglass_core::{Peer, Rng, Time};
use peerglass_lab::Scenario;
use peerglass_lab::internal::has_diverged;
use peerglass_lab::invariants::Invariants;
use peerglass_lab::runner::AnyProtocol;
use peerglass_lab::search::{Found, Happens, Options};
use peerglass_lab::subject::row;
use peerglass_sim::{
    Detection, Frames, Host, HostCx, Latency, LinkFault, LinkRule, Network, PeerFault, PeerSet,
    Simulation, Start,
};
use peerglass_trace::{DropCause, Off, Record, What};
use test_support::{seeds, sized};

const SIMULATIONS: u64 = 60;

type Protocols = &'static [&'static dyn AnyProtocol];
const BY_VALUE: Protocols = &[row::<Generated<true>>()];
const BY_HISTORY: Protocols = &[row::<Generated<false>>()];

#[test]
fn the_checker_finds_what_simulations_find_and_its_counterexamples_replay() {
    let (programs, least) = sized((100, 25), (300, 100));
    let mut complete = 0;
    let mut compared = BTreeMap::<&str, usize>::new();
    let seeds = seeds(0..programs);
    for program in seeds.clone().map(Program::new) {
        let (reached, gaps) = search(program);
        for gap in &gaps {
            let is_expected = match gap {
                Gap::Clock => program.reads_clock,
                Gap::Random => program.is_random,
                _ => *gap == Gap::StateLimit,
            };
            assert!(is_expected, "{program:?}: {gap}");
        }
        let mut rng = Rng::new(program.seed);
        let mut targets = vec![reached.iter().nth(rng.index(reached.len())).cloned()];
        if gaps.is_empty() {
            complete += 1;
            let mut simulated = Vec::new();
            for seed in 0..SIMULATIONS {
                let (snapshots, faults) = simulate(program, seed);
                for snapshot in &snapshots {
                    assert!(
                        reached.contains(snapshot),
                        "{program:?}: only the simulation with seed {seed} reaches {snapshot:?}"
                    );
                }
                for fault in faults {
                    *compared.entry(fault).or_default() += 1;
                }
                simulated.extend(snapshots.last().cloned());
            }
            targets.push(rng.pick(&simulated).cloned());
        }
        for forbidden in targets.into_iter().flatten() {
            find_and_replay(BY_VALUE, program, &forbidden, limits(program));
        }
    }
    // Either would make the comparison vacuous. Other seeds may lack a case by chance.
    if seeds.start > 0 {
        return;
    }
    assert!(complete > programs * 3 / 5, "{complete} complete searches");
    for fault in ["lost", "copied", "crash", "early", "unreachable"] {
        assert!(compared.get(fault) > Some(&least), "{compared:?}");
    }
}

#[test]
fn a_search_by_history_finds_as_short_a_counterexample_as_one_by_value() {
    let mut kinds = Vec::new();
    // The two searches give handlers different random numbers.
    let seeds = seeds(0..sized(20, 60));
    let programs = seeds.clone().map(Program::new);
    for program in programs.filter(|program| !program.is_random) {
        let reached = Vec::from_iter(search(program).0);
        let forbidden = Rng::new(program.seed).pick(&reached).expect("a snapshot");
        let expected = find_and_replay(BY_VALUE, program, forbidden, limits(program));
        let limits = Limits {
            events: expected.order.len() as u32,
            states: 1_000_000,
            ..limits(program)
        };
        if limits.events <= 12 {
            let found = find_and_replay(BY_HISTORY, program, forbidden, limits);
            let size = |found: &Found| (found.surprises, found.order.len());
            assert_eq!(size(&found), size(&expected), "{found}\n{expected}");
            kinds.extend(found.order.iter().map(|turn| turn.what));
        }
    }
    let all = vec![Happens::Crash, Happens::Copy, Happens::Timer];
    for kind in sized(vec![Happens::Ask], all) {
        assert!(
            kinds.contains(&kind) || seeds.start > 0,
            "no run has {kind:?}"
        );
    }
}

#[test]
fn an_event_is_reached_although_its_handler_emits_another_after_it() {
    let program = Program::new(0);
    let options = Options {
        laws: Invariants::all(),
        reach: Some("command".to_owned()),
        limits: limits(program),
    };
    let searched = scenario(BY_VALUE, program, 0).search(&options, &mut |_| true);
    let found = searched.expect("the protocol can be searched").found;
    let found = found.expect("p0 gets a command");
    assert_eq!(found.order.len(), program.peers as usize + 1, "{found}");
}

fn limits(program: Program) -> Limits {
    Limits {
        surprises: if program.seed.is_multiple_of(6) { 2 } else { 1 },
        states: 5000,
        ..Limits::default()
    }
}

/// Returns every snapshot that the checker reaches, and the gaps of its search.
fn search(program: Program) -> (BTreeSet<Snapshot>, Gaps) {
    type Peers = Native<Machine, fn(usize) -> Machine>;
    let mut asks = vec![Vec::new(); program.peers as usize];
    asks[0] = vec![Tag(0), Tag(1)];
    let searched = [false, true].into_iter().find_map(|reads_clock| {
        let system: Peers = Native {
            config: program,
            fresh: |_| Machine::default(),
            asks: asks.clone(),
            reads_clock,
        };
        let mut reached = BTreeSet::new();
        let mut collect = |peers: &[View<'_, Peers>]| {
            let peers = peers.iter().map(|peer| {
                let state = peer.state.filter(|_| peer.up).map(|life| life.protocol);
                (state, peer.told.to_vec())
            });
            reached.insert(peers.collect());
            Ok(None)
        };
        let go_on = &mut |_| Ok(true);
        let explored = explore(&system, &limits(program), &mut collect, None, go_on).ok()?;
        Some((reached, explored.gaps))
    });
    searched.expect("a search with a clock succeeds")
}

/// An application that keeps its events, also over a restart.
#[derive(Default)]
struct Log(Vec<Input>);

impl Host<Machine> for Log {
    fn on_event(&mut self, event: Input, _: &mut HostCx<'_, Machine>) {
        self.0.push(event);
    }

    fn hand_over(&mut self, fresh: &mut Self) {
        fresh.0 = std::mem::take(&mut self.0);
    }
}

/// Returns the snapshots of one simulation until it exceeds the fault budget, and its faults so
/// far.
fn simulate(program: Program, seed: u64) -> (Vec<Snapshot>, Vec<&'static str>) {
    let mut sim = with_random_faults(program, seed);
    let mut snapshots = Vec::new();
    let mut faults = Vec::new();
    let mut notices = 0;
    let mut before = sim.stats();
    let mut read = 0;
    while sim.step() {
        let after = sim.stats();
        let mut new = Vec::new();
        for record in &sim.recorder()[read..] {
            match record.what {
                What::Timer(_) if before.in_flight + notices > 0 => new.push("early"),
                What::Down { .. } => new.push("crash"),
                What::Dropped {
                    why: DropCause::PeerDown,
                    ..
                } => notices += 1,
                What::Dropped { .. } => new.push("lost"),
                What::Unreachable { .. } => {
                    notices -= 1;
                    new.push("unreachable");
                }
                _ => {}
            }
        }
        new.extend((before.duplicated..after.duplicated).map(|_| "copied"));
        let all = faults.iter().chain(&new);
        if all.filter(|fault| **fault != "unreachable").count() > limits(program).surprises as usize
        {
            break;
        }
        faults.extend(new);
        (before, read) = (after, sim.recorder().len());
        // The checker starts all peers before anything else happens.
        if sim.now() > Time::ZERO {
            let peers = sim.peers().map(|(peer, machine)| {
                let log = sim.host(peer).expect("every peer has a host");
                (sim.alive(peer).then_some(*machine), log.0.clone())
            });
            snapshots.push(peers.collect());
        }
    }
    (snapshots, faults)
}

fn with_random_faults(program: Program, seed: u64) -> Simulation<Machine, Log, Vec<Record>> {
    let seed = program.seed * SIMULATIONS + seed;
    let mut rng = Rng::new(!seed);
    let network = Network {
        latency: Latency::Uniform {
            from: Duration::from_millis(1),
            to: Duration::from_millis([20, 500, 4000][rng.index(3)]),
        },
        detection: [Detection::Never, Detection::RoundTrip, Detection::RoundTrip][rng.index(3)],
        ..Network::default()
    };
    let start = Start {
        seed,
        config: program,
        network,
        frames: Frames::Sizes(|_| 1),
        recorder: Vec::new(),
    };
    let mut sim = Simulation::start(start).expect("the network is valid");
    for _ in 0..program.peers {
        sim.join_at(Time::ZERO, Machine::default(), Log::default());
    }
    let later = |from: Time, rng: &mut Rng| from + Duration::from_millis(1 + rng.below(6000));
    let first = later(Time::ZERO, &mut rng);
    for (at, tag) in [(first, Tag(0)), (later(first, &mut rng), Tag(1))] {
        sim.command_at(at, Peer(0), tag).expect("p0 exists");
    }
    for what in [LinkFault::Loss(0.3), LinkFault::Duplicate(0.3)] {
        if rng.chance(0.25) {
            let (from, to) = (PeerSet::All, PeerSet::All);
            let rule = sim.rule_at(Time::ZERO, LinkRule { from, to, what });
            rule.expect("the rule is valid");
        }
    }
    while rng.chance(0.45) {
        let peer = Peer(rng.below(program.peers.into()) as u32);
        let down = later(Time::ZERO, &mut rng);
        // A fresh peer has an empty disk, and the loss of a disk is outside the fault model.
        let fresh = (!program.is_durable && rng.chance(0.5)).then(Box::default);
        sim.crash_at(down, peer).expect("the peer exists");
        let restart = sim.fault_at(later(down, &mut rng), peer, PeerFault::Restart { fresh });
        restart.expect("the peer exists");
    }
    sim
}

/// Has the checker violate the invariant that forbids a snapshot, and the simulator replay its
/// file.
fn find_and_replay(
    protocols: Protocols,
    program: Program,
    forbidden: &Snapshot,
    limits: Limits,
) -> Found {
    let scenario = scenario(protocols, program, digest(forbidden));
    let options = Options {
        laws: Invariants::all(),
        reach: None,
        limits,
    };
    let searched = scenario.search(&options, &mut |_| true);
    let found = searched.expect("the protocol can be searched").found;
    let found = found.unwrap_or_else(|| panic!("{program:?}: no counterexample for {forbidden:?}"));
    let file = scenario.in_order(&found).to_toml().expect("it has a text");
    let replay = parse(protocols, &file).start(0, Box::new(Off), Some(&Invariants::all()));
    let mut replay = replay.unwrap_or_else(|why| panic!("{program:?}: {why}\n{found}"));
    let violation = replay.run(1, &mut |_| true);
    let replayed = violation.map(|violation| violation.found);
    assert_eq!(replayed, Some(format!("{forbidden:?}")), "{found}");
    assert!(!found.order.iter().any(has_diverged), "{found}");
    found
}

fn scenario(protocols: Protocols, program: Program, forbidden: u64) -> Scenario {
    let Program { seed, peers, .. } = program;
    parse(
        protocols,
        &format!(
            r#"title = "generated"
        protocol = "generated"
        peers = {peers}
        duration = "60 s"
        generated = {{ program = {seed}, forbidden = {forbidden} }}
        [[workload]]
        kind = "first"
        count = 1
        from = "20 s"
        until = "21 s"
        who.peers = [0]
        [[workload]]
        kind = "second"
        count = 1
        from = "50 s"
        who.peers = [0]"#
        ),
    )
}

fn parse(protocols: Protocols, text: &str) -> Scenario {
    let scenario = Scenario::parse_about(text, Path::new("generated.toml"), protocols);
    scenario.expect("the scenario is valid")
}
