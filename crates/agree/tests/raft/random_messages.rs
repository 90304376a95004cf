//! Arbitrary messages: none makes a server panic, and each round-trips through the codec.

use std::sync::Arc;

use peerglass_agree::Raft;
use peerglass_agree::raft::{Body, Config, Entry, Message, Position, Timer, Wire};
use peerglass_core::codec::{Codec, SimulatedPeers};
use peerglass_core::{Cx, Outcome, Peer, PeerKeys, Protocol, Rng, Time};

/// Returns a small number, or sometimes one at which arithmetic overflows.
fn number(rng: &mut Rng) -> u64 {
    let extreme = [u64::MAX, u64::MAX - 1, 1 << 60, 1 << 32];
    if rng.chance(0.1) {
        extreme[rng.index(4)]
    } else {
        rng.below(8)
    }
}

fn position(rng: &mut Rng) -> Position {
    Position {
        term: number(rng),
        index: number(rng),
    }
}

fn message(rng: &mut Rng) -> Message {
    let bytes: Arc<[u8]> = vec![7; rng.index(3)].into();
    let entry = |rng: &mut Rng| Entry {
        term: number(rng),
        command: rng.chance(0.5).then(|| Arc::clone(&bytes)),
    };
    let body = match rng.below(6) {
        0 => Body::RequestVote {
            last: position(rng),
        },
        1 => Body::Vote {
            granted: rng.chance(0.8),
        },
        2 => Body::Append {
            before: position(rng),
            entries: (0..rng.below(4)).map(|_| entry(rng)).collect(),
            commit: number(rng),
        },
        3 => Body::Snapshot {
            last: position(rng),
            state: bytes,
        },
        4 => Body::Appended {
            agreed: rng.chance(0.5),
            index: number(rng),
        },
        _ => Body::Propose { command: bytes },
    };
    let term = number(rng);
    Message { term, body }
}

#[test]
fn no_message_makes_a_server_panic() {
    let config = Config {
        servers: (0..3).map(Peer).collect(),
        log: 10,
        ..Config::default()
    };
    for seed in test_support::seeds(0..2_000) {
        let mut raft = Raft::default();
        let mut rng = Rng::new(seed);
        for second in 0..30 {
            let now = Time::from_secs(second);
            let mut own = Rng::new(seed);
            let mut outcome = Outcome::default();
            let peer_keys = PeerKeys::derived(1);
            let mut cx = Cx::new(now, Peer(0), &config, peer_keys, &mut own, &mut outcome);
            if rng.chance(0.2) {
                raft.on_timer(Timer::Election, &mut cx);
            } else {
                let from = Peer(rng.below(4) as u32);
                let before = raft.log().entries().len();
                let message = message(&mut rng);
                // Only another server's entries may take a log beyond its limit.
                let most = match &message.body {
                    Body::Append { entries, .. } if config.servers.contains(&from) => {
                        before + entries.len()
                    }
                    Body::Vote { .. } => before + 1,
                    _ => before.max(config.log),
                };
                raft.on_message(from, message, &mut cx);
                assert!(raft.log().entries().len() <= most, "seed {seed}");
            }
        }
    }
}

#[test]
fn every_message_round_trips_through_the_codec() {
    for seed in test_support::seeds(0..2_000) {
        let message = message(&mut Rng::new(seed));
        let mut bytes = Vec::new();
        Wire.encode(&message, &SimulatedPeers::default(), &mut bytes);
        let read = Wire.decode(&bytes, &mut SimulatedPeers::default());
        assert_eq!(read, Ok(message));
    }
}
