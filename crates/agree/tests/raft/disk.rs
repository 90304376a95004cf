//! A vote on a real disk: a node persists it before the reply is sent.

use peerglass_agree::Raft;
use peerglass_agree::raft::{Body, Config, Message, Position};
use peerglass_core::{Cx, Effect, Outcome, Peer, PeerKeys, Protocol, Rng, Saved, Time};
use peerglass_store::SavedFile;

const ME: Peer = Peer(0);

/// Calls a handler of a server among three.
fn call<T>(run: impl FnOnce(&mut Cx<'_, Raft>) -> T) -> (T, Outcome<Raft>) {
    let config = Config {
        servers: (0..3).map(Peer).collect(),
        ..Config::default()
    };
    let mut rng = Rng::new(1);
    let mut outcome = Outcome::default();
    let known = PeerKeys::derived(1);
    let mut cx = Cx::new(Time::ZERO, ME, &config, known, &mut rng, &mut outcome);
    (run(&mut cx), outcome)
}

/// Requests a vote for `candidate` in term 1. Returns the reply once the vote is persisted.
fn ask(raft: &mut Raft, candidate: Peer, file: &SavedFile) -> Option<bool> {
    let last = Position::default();
    let body = Body::RequestVote { last };
    let ((), outcome) = call(|cx| raft.on_message(candidate, Message { term: 1, body }, cx));
    file.write(outcome.saves).unwrap();
    outcome.effects.iter().find_map(|effect| match effect {
        Effect::Send { message, .. } => match message.body {
            Body::Vote { granted } => Some(granted),
            _ => None,
        },
        _ => None,
    })
}

#[test]
fn a_server_that_restarts_from_its_file_does_not_vote_twice_in_a_term() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("saved.redb");
    let (file, saved) = SavedFile::open(&path).unwrap();
    assert_eq!(saved, Saved::new());
    let mut raft = Raft::default();
    assert_eq!(ask(&mut raft, Peer(1), &file), Some(true));
    drop((file, raft));

    let (file, saved) = SavedFile::open(&path).unwrap();
    let mut raft = call(|cx| Raft::restore(&saved, cx)).0.unwrap();
    assert_eq!((raft.term(), raft.vote()), (1, Some(Peer(1))));
    assert_eq!(ask(&mut raft, Peer(2), &file), Some(false));
    assert_eq!(
        ask(&mut raft, Peer(1), &file),
        Some(true),
        "it may ask again"
    );
}
