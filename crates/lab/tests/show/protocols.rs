//! The state that built-in protocols show. Showing it does not change a run.

use std::collections::BTreeSet;
use std::time::Duration;

use peerglass_agree::{Raft, raft};
use peerglass_core::{Peer, Protocol, Rng, Time, Value};
use peerglass_overlay::swim::Status;
use peerglass_overlay::{Swim, swim};
use peerglass_sim::{Frames, Loss, Network, PeerFault, Simulation, Start};
use peerglass_trace::{Capture, Record};

use super::{State, list, run};

const PEERS: u32 = 5;

type World<P> = Simulation<P, (), Vec<Record>>;

fn world<P: Protocol + Default>(config: P::Config, seed: u64) -> World<P> {
    let network = Network {
        loss: Loss::Bernoulli(0.05),
        ..Network::default()
    };
    let mut sim = Simulation::start(Start {
        seed,
        config,
        network,
        frames: Frames::Sizes(|_| 100),
        recorder: Vec::new(),
    })
    .unwrap();
    for _ in 0..PEERS {
        sim.join_at(Time::ZERO, P::default(), ());
    }
    sim
}

/// Strikes a random peer with a crash, a restart or a wrong clock, and runs on for `pause`. Returns
/// each peer's recorded state, which must equal a fresh `show`.
fn strike<P: Protocol>(sim: &mut World<P>, rng: &mut Rng, pause: Duration) -> Vec<State> {
    let fault = match rng.index(5) {
        0 => PeerFault::Crash,
        1 => PeerFault::Clock {
            skew: rng.index(2_000_000_000) as i64 - 1_000_000_000,
            drift: rng.index(400_000) as f64 - 200_000.0,
        },
        _ => PeerFault::Restart { fresh: None },
    };
    let peer = Peer(rng.index(PEERS as usize) as u32);
    sim.fault_at(sim.now(), peer, fault).unwrap();
    sim.run_until(sim.now() + pause);
    let states = sim.peers().map(|(peer, protocol)| {
        let state = State::recorded(peer, sim.recorder());
        let fresh = State::fresh(peer, |show| {
            show.set_peers(PEERS as usize);
            protocol.show(sim.config(), show);
        });
        assert_eq!(state, fresh, "{peer} at {}", sim.now());
        state
    });
    states.collect()
}

#[test]
fn raft_shows_its_role_term_and_the_end_of_its_log() {
    let config = raft::Config {
        servers: (0..PEERS).map(Peer).collect(),
        ..raft::Config::default()
    };
    let mut sim = world::<Raft>(config, 3);
    let mut rng = Rng::new(3);
    for _ in 0..80 {
        for peer in (0..PEERS).map(Peer) {
            let command = raft::Command::Propose {
                command: [1].into(),
            };
            sim.command_at(sim.now(), peer, command).unwrap();
        }
        let states = strike(&mut sim, &mut rng, Duration::from_millis(300));
        for ((_, raft), state) in sim.peers().zip(states) {
            let is_leader = state.get("role", "", "value") == Some("leader".into());
            assert_eq!(is_leader, raft.is_leader());
            assert_eq!(is_leader, state.get("election", "", "due").is_none());
            assert_eq!(state.get("term", "", "value"), Some(raft.term().into()));
            let entries = raft.log().entries().iter().zip(1_u64..);
            let end = entries.skip(raft.log().entries().len().saturating_sub(64));
            let terms = end
                .clone()
                .map(|(entry, _)| Value::Text(entry.term.to_string()));
            assert_eq!(state.get("log", "", "labels"), list(terms));
            let committed = end.map(|(_, index)| index <= raft.commit());
            assert_eq!(state.get("log", "", "solid"), list(committed));
        }
    }
    let is_tried = |raft: &Raft| raft.term() > 1 && raft.commit() > 64;
    assert!(sim.peers().any(|(_, raft)| is_tried(raft)));
}

#[test]
fn swim_shows_the_members_that_it_suspects_and_those_that_are_dead() {
    let mut sim = world::<Swim>(swim::Config::default(), 1);
    let mut rng = Rng::new(1);
    for peer in (1..PEERS).map(Peer) {
        let join = swim::Command::Join { contact: Peer(0) };
        sim.command_at(Time::ZERO, peer, join).unwrap();
    }
    let mut seen = BTreeSet::new();
    for _ in 0..80 {
        let states = strike(&mut sim, &mut rng, Duration::from_secs(2));
        for ((_, swim), state) in sim.peers().zip(states) {
            for (field, status) in [("suspected", Status::Suspect), ("dead", Status::Dead)] {
                let has_status = |peer: &Peer| swim.belief(*peer).map(|b| b.status) == Some(status);
                let members: Vec<Peer> = (0..PEERS).map(Peer).filter(has_status).collect();
                seen.extend(members.first().map(|_| field));
                assert_eq!(state.get(field, "", "peers"), list(members));
            }
        }
    }
    assert_eq!(seen.len(), 2, "{seen:?}");
}

#[test]
fn every_discovery_protocol_shows_its_fields_and_runs_as_it_does_unrecorded() {
    for (protocol, fields) in [
        ("tracker", "indexed items role"),
        ("flood", "edges:neighbours neighbours"),
        ("ring", "edges:neighbours neighbours"),
        ("walk", "edges:neighbours neighbours"),
        ("lan", "indexed items"),
        ("chord", "edges:successor fingers predecessor successors"),
        ("kademlia", "shortlist table"),
        ("recursive", "table"),
        ("cyclon", "edges:view view"),
        ("plumtree", "eager edges:eager edges:lazy view"),
    ] {
        let text = format!(
            r#"
            title = "Fields"
            protocol = "{protocol}"
            peers = 12
            duration = "40 s"
            network = {{ loss = 0.05 }}
            join = {{ within = "5 s" }}
            workload = [{{ kind = "announce", count = 5, from = "10 s", until = "20 s" }}]
            fault = [{{ kind = "crash", at = "22 s", for = "5 s", who = {{ peers = [3] }} }}]
            "#
        );
        let (findings, records) = run(&text, Capture::Full);
        assert_eq!(findings, run(&text, Capture::Off).0, "{protocol}");
        let state = records.iter().filter(|record| record.is_state());
        let names = state.map(|record| record.view().fields.unwrap().get("field").unwrap());
        let names: BTreeSet<String> = names.map(|name| name.to_string()).collect();
        assert_eq!(Vec::from_iter(names).join(" "), fields, "{protocol}");
    }
}

#[test]
fn a_counterexample_records_the_state_that_it_leads_to() {
    let text = include_str!("../../../../released/5675c0d/found/first-leader.toml");
    let state = State::recorded(Peer(0), &run(text, Capture::Full).1);
    assert_eq!(state.get("role", "", "value"), Some("leader".into()));
    assert_eq!(state.get("term", "", "value"), Some(1_u64.into()));
    assert!(!run(text, Capture::Summary).1.iter().any(Record::is_state));
}
