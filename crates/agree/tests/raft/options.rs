//! PreVote and CheckQuorum at one server of three, driven by hand.

use core::time::Duration;

use peerglass_agree::Raft;
use peerglass_agree::raft::{Body, Config, Message, Position, Timer, Wire};
use peerglass_core::codec::{Codec, SimulatedPeers};
use peerglass_core::{Cx, Effect, Peer, PeerKeys, Protocol, Rng, Time};

const LEADER: Peer = Peer(1);
const OTHER: Peer = Peer(2);
const ELECTION: Duration = Duration::from_millis(500);
const TICK: Duration = Duration::from_nanos(1);

struct Server {
    raft: Raft,
    rng: Rng,
    now: Time,
    /// When the election timer fires.
    due: Time,
}

impl Server {
    /// Returns a follower that has just heard from the leader of `term`.
    fn following(raft: Raft, term: u64, seed: u64) -> Self {
        let mut server = Self {
            raft,
            rng: Rng::new(seed),
            now: Time::ZERO,
            due: Time::ZERO,
        };
        server.run(|raft, cx| raft.start(cx));
        let body = Body::Append {
            before: Position::default(),
            entries: Vec::new(),
            commit: 0,
        };
        server.receive(LEADER, Message { term, body });
        server
    }

    /// Runs a handler, and returns the last message that it sends.
    fn run(&mut self, handler: impl FnOnce(&mut Raft, &mut Cx<'_, Raft>)) -> Option<Message> {
        let config = Config {
            servers: (0..3).map(Peer).collect(),
            election: ELECTION,
            ..Config::default()
        };
        let mut effects = Vec::new();
        let mut last = None;
        let peers = PeerKeys::derived(1);
        let cx = &mut Cx::new(
            self.now,
            Peer(0),
            &config,
            peers,
            &mut self.rng,
            &mut effects,
        );
        handler(&mut self.raft, cx);
        for effect in effects {
            match effect {
                Effect::Send { message, .. } => last = Some(message),
                Effect::Wake {
                    delay,
                    timer: Timer::Election,
                } => self.due = self.now + delay,
                _ => {}
            }
        }
        last
    }

    fn receive(&mut self, from: Peer, message: Message) -> Option<Message> {
        self.run(|raft, cx| raft.on_message(from, message, cx))
    }

    fn fire(&mut self) -> Option<Message> {
        self.now = self.due;
        self.run(|raft, cx| raft.on_timer(Timer::Election, cx))
    }

    /// Returns the request that it sends once its election timeout has expired.
    fn time_out(&mut self) -> Message {
        (0..4).find_map(|_| self.fire()).unwrap()
    }
}

fn polling() -> Raft {
    Raft::default()
        .with_pre_vote(true)
        .with_pre_vote_terms(true)
}

fn request(term: u64) -> Message {
    let last = Position { term, index: 9 };
    let body = Body::RequestVote { last };
    Message { term, body }
}

fn is_granted(reply: Option<Message>) -> bool {
    reply.is_some_and(|it| it.body == Body::Vote { granted: true })
}

#[test]
fn a_pre_vote_is_granted_exactly_from_the_minimum_election_timeout_on() {
    let poll = Server::following(polling(), 4, 1).time_out();
    assert_eq!(poll.pre_vote_term(), Some(5));
    for (silence, granted) in [(ELECTION - TICK, false), (ELECTION, true)] {
        let mut voter = Server::following(polling(), 4, 2);
        voter.now += silence;
        assert_eq!(is_granted(voter.receive(OTHER, poll.clone())), granted);
        assert_eq!((voter.raft.term(), voter.raft.vote()), (4, None));
    }
}

#[test]
fn a_refusal_tells_the_current_term_and_a_grant_counts_only_for_its_own() {
    let mut server = Server::following(polling(), 4, 1);
    let answer = |term, poll: &Message| {
        let mut voter = Server::following(polling(), term, 2);
        voter.now += ELECTION;
        voter.receive(OTHER, poll.clone()).unwrap()
    };
    let poll = server.time_out();
    assert!(!is_granted(Some(answer(5, &poll))));
    server.receive(OTHER, answer(7, &poll));
    assert_eq!(server.raft.term(), 7);

    let next = server.time_out();
    assert_eq!(server.receive(LEADER, answer(4, &poll)), None);
    let campaign = server.receive(OTHER, answer(7, &next)).unwrap();
    assert_eq!((campaign.term, campaign.pre_vote_term()), (8, None));
}

#[test]
fn without_the_option_a_request_its_grant_and_its_refusal_carry_no_term() {
    let poll = Server::following(Raft::default().with_pre_vote(true), 4, 1).time_out();
    assert_eq!(poll.term, 0);
    for (silence, granted) in [(ELECTION - TICK, false), (ELECTION, true)] {
        let mut voter = Server::following(polling(), 4, 2);
        voter.now += silence;
        let body = Body::Vote { granted };
        let answer = voter.receive(OTHER, poll.clone());
        assert_eq!(answer, Some(Message { term: 0, body }));
    }
}

#[test]
fn pre_votes_of_the_release_without_a_term_still_count() {
    let mut server = Server::following(polling(), 4, 1);
    let poll = server.time_out();
    let mut bytes = Vec::new();
    Wire.encode(&poll, &SimulatedPeers::default(), &mut bytes);
    // The release skips field 9.
    let at = bytes.windows(2).position(|it| it == [9 << 3, 5]).unwrap();
    bytes.drain(at..at + 2);
    let old = Wire.decode(&bytes, &mut SimulatedPeers::default()).unwrap();
    assert_eq!(old.term, 0);
    let grant = server.receive(OTHER, old).unwrap();
    assert_eq!(grant.term, 0);
    assert_eq!(server.receive(OTHER, grant).unwrap().term, 5);
}

#[test]
fn with_check_quorum_a_candidate_is_ignored_while_the_leader_is_alive() {
    for is_on in [false, true] {
        for silence in [ELECTION - TICK, ELECTION] {
            let mut voter = Server::following(Raft::default().with_check_quorum(is_on), 4, 1);
            voter.now += silence;
            let votes = !is_on || silence == ELECTION;
            assert_eq!(is_granted(voter.receive(OTHER, request(5))), votes);
            assert_eq!(voter.raft.term(), 4 + u64::from(votes));
        }
    }
}

#[test]
fn a_leader_ignores_candidates_and_steps_down_within_two_minimum_timeouts() {
    for seed in test_support::seeds(0..50) {
        println!("seed {seed}");
        let mut server = Server::following(Raft::default().with_check_quorum(true), 4, seed);
        let term = server.time_out().term;
        let body = Body::Vote { granted: true };
        server.receive(OTHER, Message { term, body });
        server.receive(LEADER, request(term + 1));
        assert!(server.raft.is_leader());
        let elected = server.now;
        server.fire();
        server.fire();
        assert!(!server.raft.is_leader());
        assert_eq!(server.now, elected + 2 * ELECTION);
    }
}
