//! The random search on progress under partitions, without and with CheckQuorum and PreVote.

use peerglass_agree::Raft;
use peerglass_agree::raft::invariants::Safety;
use peerglass_agree::raft::{Command, Config};
use peerglass_check::hunt::{Hunt, hunt};
use peerglass_check::search::Exploration;
use peerglass_check::{Native, View};
use peerglass_core::Peer;

type Cluster = Native<Raft, Box<dyn Fn(usize) -> Raft>>;

fn servers<'a>(peers: &[View<'a, Cluster>]) -> impl Iterator<Item = (Peer, &'a Raft)> {
    let states = (0..).map(Peer).zip(peers.iter().map(|view| view.state));
    states.filter_map(|(peer, life)| Some((peer, &life?.protocol)))
}

fn is_safe(peers: &[View<'_, Cluster>]) -> Option<String> {
    let broken = Safety::default().look(servers(peers)).err()?;
    Some(broken.found)
}

fn a_majority_commits(peers: &[View<'_, Cluster>]) -> Option<String> {
    let has_committed = |raft: &Raft| raft.commit() > 0 && raft.commit() == raft.log().last().index;
    let count = servers(peers).filter(|it| has_committed(it.1)).count();
    (2 * count <= peers.len()).then(|| "no majority has committed its log".to_owned())
}

fn search(server: Raft, size: u32, seed: u64, runs: u64) -> Exploration<Cluster> {
    let propose = |peer: u32| Command::Propose {
        command: peer.to_be_bytes().into(),
    };
    let cluster: Cluster = Native {
        config: Config {
            servers: (0..size).map(Peer).collect(),
            ..Config::default()
        },
        fresh: Box::new(move |_| server.clone()),
        asks: (0..size).map(|peer| vec![propose(peer)]).collect(),
        reads_clock: true,
    };
    let mut options = Hunt::default();
    options.seed = seed;
    let always = &mut |peers: &[View<'_, Cluster>]| Ok(is_safe(peers));
    let at_rest = &mut |peers: &[View<'_, Cluster>]| Ok(a_majority_commits(peers));
    let go_on = &mut |done| Ok(done < runs);
    hunt(&cluster, &options, always, Some(at_rest), go_on)
        .ok()
        .unwrap()
}

#[test]
fn a_leader_that_can_send_but_not_receive_stops_all_progress() {
    let found = search(Raft::default(), 3, 1, 3000);
    let broken = found.report.broken.unwrap();
    assert!(broken.says.starts_with("no majority has committed its log"));
    let mut events = broken.path.iter().zip(&found.details).rev();
    let (lost, _) = events.find(|(_, it)| it.is_partitioned).unwrap();
    assert!(lost.before.as_ref().unwrap().protocol.is_leader());
}

#[test]
fn with_check_quorum_and_pre_vote_the_search_finds_nothing_in_long_tier() {
    let server = Raft::default().with_check_quorum(true).with_pre_vote(true);
    for (size, runs) in [(3, 3000), (4, 300), (5, 300)] {
        let found = search(server.clone(), size, 1, runs);
        assert_eq!(found.report.broken.map(|it| it.says), None);
        assert!(found.has_rested && found.injected.partition > runs / 10);
    }
}
