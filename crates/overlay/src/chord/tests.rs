use peerglass_core::{Cx, Effect, Key, Outcome, Peer, PeerKeys, Protocol, Rng, Time};

use super::table::Table;
use super::{Chord, Config, Message, Way};
use crate::position::Position;

const SEED: u64 = 7;

/// Returns peers 0 to 19 in ring order.
fn ring() -> (PeerKeys<'static>, Vec<Peer>) {
    let known = PeerKeys::derived(SEED);
    let mut ring: Vec<Peer> = (0..20).map(Peer).collect();
    ring.sort_unstable_by_key(|peer| known.key_high(*peer));
    (known, ring)
}

/// Returns a key just before the position of `peer`.
fn before(peer: Peer) -> Key {
    let mut bytes = PeerKeys::derived(SEED).key(peer).to_bytes();
    bytes[7] = bytes[7].wrapping_sub(1);
    Key::from_bytes(bytes)
}

#[test]
fn a_key_belongs_to_its_successor_and_routing_never_overshoots() {
    let (known, ring) = ring();
    for (i, me) in ring.iter().copied().enumerate() {
        let after = |n: usize| ring[(i + n) % 20];
        let position = Position { me, known };
        let mut table = Table::default();
        assert_eq!(table.route(before(me), position), Way::Owners(vec![me]));
        let others = vec![after(2), me, after(1), after(3)];
        assert!(
            table.set_successors(others.clone(), 2, position)
                && !table.set_successors(others, 2, position)
        );
        assert_eq!(table.successors, [after(1), after(2)]);
        table.fingers.insert(60, after(7));
        table.fingers.insert(63, after(12));
        for (last_seen, before) in [(18, 18), (19, 19), (17, 19)] {
            table.notify(after(last_seen), Time::ZERO, position);
            assert_eq!(table.predecessor, Some((after(before), Time::ZERO)));
        }
        let next = Way::Owners(vec![after(1), after(2)]);
        let mine = Way::Owners(vec![me, after(1), after(2)]);
        let these = |these: &[usize]| these.iter().map(|n| after(*n)).collect();
        let nearer = |nearer: &[usize]| Way::Nearer(these(nearer), vec![]);
        for (n, way) in [
            (1, next),
            (2, Way::Nearer(these(&[1]), these(&[2]))),
            (7, nearer(&[2, 1])),
            (8, nearer(&[7, 2, 1])),
            (19, nearer(&[12, 7, 2, 1])),
            (20, mine),
        ] {
            assert_eq!(
                table.route(before(after(n)), position),
                way,
                "{n} after {me}"
            );
        }
    }
}

#[test]
fn stabilisation_adopts_a_closer_successor() {
    let (known, ring) = ring();
    let mut chord = Chord::default();
    let mut rng = Rng::new(1);
    let config = Config::default();
    let mut receive = |from: Peer, message: Message| {
        let mut outcome = Outcome::default();
        let mut cx = Cx::new(Time::ZERO, ring[0], &config, known, &mut rng, &mut outcome);
        chord.on_message(from, message, &mut cx);
        let sent = outcome
            .effects
            .into_iter()
            .filter_map(|effect| match effect {
                Effect::Send { to, message } => Some((to, message)),
                _ => None,
            });
        sent.collect::<Vec<_>>()
    };
    // The peer was alone, so its new predecessor also becomes its successor.
    let [(_, answer), (next, Message::Stabilise)] = &receive(ring[9], Message::Stabilise)[..]
    else {
        panic!("an answer, and a question of its own");
    };
    let (before, after) = (Some(ring[9]), vec![]);
    assert_eq!(
        (answer, *next),
        (&Message::Neighbours { before, after }, ring[9])
    );
    let neighbours = |before: Peer| Message::Neighbours {
        before: Some(before),
        after: vec![ring[12]],
    };
    let asks = |peer: Peer| vec![(peer, Message::Stabilise)];
    assert_eq!(receive(ring[9], neighbours(ring[4])), asks(ring[4]));
    // Only the immediate successor's response is accepted.
    assert_eq!(receive(ring[9], neighbours(ring[2])), []);
    assert_eq!(receive(ring[4], neighbours(ring[0])), []);
    assert_eq!(receive(ring[4], neighbours(ring[3])), asks(ring[3]));
}
