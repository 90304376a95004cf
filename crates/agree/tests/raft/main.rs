//! Raft in the simulator: elections, logs, crashes, partitions, snapshots, and a search for runs
//! that violate its safety properties.

#![allow(
    clippy::unwrap_used,
    reason = "a test that unwraps nothing fails, as it should"
)]

mod disk;
mod invariants;
mod options;
mod progress;
mod random_messages;
mod world;

use core::time::Duration;

use peerglass_agree::Raft;
use peerglass_core::{Peer, Value};
use peerglass_record::What;
use world::{
    Forgetful, Server, World, crash, cut_off, leader, propose, restart, run, run_with_faults, text,
    world, world_with_log,
};

/// The number of runs with faults: enough for the planted bug to show several times.
const SEEDS: u64 = 40;

#[test]
fn all_servers_apply_the_same_commands_in_the_same_order() {
    let mut sim = world::<Raft>(5, 1, 0);
    run(&mut sim, 1_000);
    let leader = leader(&sim).unwrap();
    propose(&mut sim, leader, b"at the leader, ");
    propose(&mut sim, Peer((leader.0 + 1) % 5), b"and at a follower");
    run(&mut sim, 1_000);
    let first = text(&sim, Peer(0));
    assert_eq!(first.len(), 32);
    assert!((1..5).all(|peer| text(&sim, Peer(peer)) == first));
}

#[test]
fn a_leader_that_is_cut_off_commits_nothing_and_no_committed_entry_is_lost() {
    let mut sim = world::<Raft>(5, 2, 0);
    run(&mut sim, 1_000);
    let old = leader(&sim).unwrap();
    propose(&mut sim, old, b"kept");
    run(&mut sim, 500);
    let now = sim.now();
    cut_off(&mut sim, &[old], now, Duration::from_secs(3));
    propose(&mut sim, old, b"lost");
    run(&mut sim, 2_000);
    let new = leader(&sim).unwrap();
    assert_ne!(new, old);
    propose(&mut sim, new, b" and more");
    run(&mut sim, 500);
    assert_eq!(
        (text(&sim, old), text(&sim, new)),
        ("kept".into(), "kept and more".into())
    );
    run(&mut sim, 2_000);
    assert!((0..5).all(|peer| text(&sim, Peer(peer)) == "kept and more"));
}

#[test]
fn committed_entries_survive_a_crash_of_every_server() {
    let mut sim = world::<Raft>(3, 3, 0);
    run(&mut sim, 1_000);
    let leader = leader(&sim).unwrap();
    propose(&mut sim, leader, b"all is saved");
    run(&mut sim, 500);
    let terms: Vec<u64> = sim.peers().map(|(_, raft)| raft.term()).collect();
    (0..3).for_each(|peer| crash(&mut sim, Peer(peer)));
    (0..3).for_each(|peer| restart(&mut sim, Peer(peer)));
    assert_eq!(text(&sim, Peer(0)), "", "the application begins anew");
    assert!(sim.peers().map(|(_, raft)| raft.term()).eq(terms));
    run(&mut sim, 2_000);
    assert!((0..3).all(|peer| text(&sim, Peer(peer)) == "all is saved"));
}

#[test]
fn a_lagging_follower_gets_a_snapshot_instead_of_compacted_entries() {
    let mut sim = world::<Raft>(3, 4, 10);
    run(&mut sim, 1_000);
    let leader = leader(&sim).unwrap();
    let away = Peer((leader.0 + 1) % 3);
    crash(&mut sim, away);
    let all = "a long story of which only what came of it is left";
    propose(&mut sim, leader, all.as_bytes());
    run(&mut sim, 1_000);
    let log = sim.peer(leader).unwrap().log();
    assert!(log.snapshot_at().index >= 50 && log.entries().len() < 10);
    restart(&mut sim, away);
    run(&mut sim, 1_000);
    assert_eq!(text(&sim, away), all);
    let restored = &sim.host(away).unwrap().restored;
    assert!(restored[0] == 0 && restored[1] >= 50, "{restored:?}");
    let saved = sim.saved(away).unwrap();
    assert_eq!(
        saved.row("log").count(),
        sim.peer(away).unwrap().log().entries().len()
    );
}

#[test]
fn a_log_that_is_full_takes_no_more_until_there_is_a_snapshot() {
    let mut sim = world::<Raft>(1, 5, 0);
    run(&mut sim, 1_000);
    let full = sim.config().log - 1;
    propose(&mut sim, Peer(0), &vec![b'x'; full + 5]);
    run(&mut sim, 1);
    let application = sim.host(Peer(0)).unwrap();
    assert_eq!((application.text.len(), application.refused), (full, 5));
}

#[test]
fn a_full_log_of_an_earlier_term_is_committed_once_a_majority_is_back() {
    let mut sim = world_with_log::<Raft>(3, 7, 5, 20);
    run(&mut sim, 1_000);
    let old = leader(&sim).unwrap();
    let [follower, absent] = [1, 2].map(|step| Peer((old.0 + step) % 3));
    crash(&mut sim, follower);
    crash(&mut sim, absent);
    propose(&mut sim, old, &[b'x'; 30]);
    run(&mut sim, 100);
    assert_eq!(sim.host(old).unwrap().refused, 11);

    // Only the server with the full log can win, and its first entry exceeds the limit.
    crash(&mut sim, old);
    restart(&mut sim, old);
    restart(&mut sim, follower);
    run(&mut sim, 3_000);
    restart(&mut sim, absent);
    propose(&mut sim, old, b"!");
    run(&mut sim, 3_000);
    let all = "x".repeat(19) + "!";
    (0..3).for_each(|peer| assert_eq!(text(&sim, Peer(peer)), all));
}

/// Also checks that, once the faults end, all servers have the same text and accept commands.
#[test]
fn random_faults_violate_none_of_the_five_properties() {
    let mut longest = 0;
    for seed in test_support::seeds(0..test_support::sized(12, SEEDS)) {
        let (mut sim, outcome) = run_with_faults::<Raft>(seed);
        assert_eq!(outcome, Ok(()), "seed {seed}");
        let leader = leader(&sim).unwrap();
        propose(&mut sim, leader, b"!");
        run(&mut sim, 500);
        let first = text(&sim, Peer(0));
        assert!(first.ends_with('!'), "seed {seed}: {first}");
        assert!(
            (1..5).all(|peer| text(&sim, Peer(peer)) == first),
            "seed {seed}"
        );
        longest = longest.max(first.len());
    }
    assert!(longest > 20, "{longest} commands on the best day");
}

#[test]
fn the_same_faults_expose_a_server_that_forgets_its_vote() {
    let broken = (0..SEEDS).filter(|seed| run_with_faults::<Forgetful>(*seed).1.is_err());
    assert!(broken.take(test_support::sized(2, usize::MAX)).count() > 1);
}

/// Returns the steps with this name, each with its server, the peer concerned, and the reason.
fn steps<'a, P: Server>(
    sim: &'a World<P>,
    name: &'static str,
) -> impl Iterator<Item = (Peer, Option<Peer>, String)> + 'a {
    sim.recorder()
        .iter()
        .filter_map(move |record| match &record.what {
            What::Step { step, .. } if step.name == name => {
                let why = match step.fields.get("why") {
                    Some(Value::Text(why)) => why,
                    _ => String::new(),
                };
                Some((record.peer, step.fields.peer(), why))
            }
            _ => None,
        })
}

#[test]
fn the_steps_of_an_election_say_who_voted_for_whom_and_why() {
    let mut sim = world::<Raft>(3, 6, 0);
    run(&mut sim, 1_000);
    let leader = leader(&sim).unwrap();
    let votes: Vec<_> = steps(&sim, "vote_for").collect();
    let why = format!("{leader} asked first, and its log is at least as up to date");
    assert!(
        votes
            .iter()
            .all(|(voter, to, _)| *voter != leader && *to == Some(leader))
    );
    assert!(
        !votes.is_empty() && votes.iter().all(|vote| vote.2 == why),
        "{votes:?}"
    );

    // A server that missed an entry asks first after a crash of the leader, in vain.
    let behind = Peer((leader.0 + 1) % 3);
    crash(&mut sim, behind);
    propose(&mut sim, leader, b"x");
    run(&mut sim, 500);
    crash(&mut sim, leader);
    restart(&mut sim, behind);
    run(&mut sim, 3_000);
    let mut refused = steps(&sim, "refuse_vote_to").filter(|(_, to, _)| *to == Some(behind));
    assert!(refused.any(|(_, _, why)| {
        why.starts_with("that log ends with entry 1 of") && why.contains("its own with entry 2 of")
    }));
}
