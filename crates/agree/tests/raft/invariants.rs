//! The check of each property can fail: servers taken from unrelated runs violate it.

use peerglass_agree::raft::invariants::{Property, Safety};
use peerglass_agree::raft::{Event, Raft};
use peerglass_core::Peer;

use crate::world::{leader, propose, run, world};

/// The leader and a follower, when this text is committed.
fn servers(text: &[u8]) -> [Raft; 2] {
    let mut sim = world::<Raft>(3, 1, 1000);
    run(&mut sim, 2000);
    let leader = leader(&sim).unwrap();
    propose(&mut sim, leader, text);
    run(&mut sim, 2000);
    [leader, Peer((leader.0 + 1) % 3)].map(|peer| sim.peer(peer).unwrap().clone())
}

#[test]
fn servers_of_unrelated_runs_violate_a_property() {
    let [leader, follower] = servers(b"ab");
    let [shorter, other] = servers(b"x");
    for (then, property) in [
        (vec![(1, &leader)], Property::ElectionSafety),
        (vec![(0, &shorter)], Property::LeaderAppendOnly),
        (vec![(2, &other)], Property::StateMachineSafety),
        (
            vec![(0, &leader), (1, &servers(b"xb")[1])],
            Property::LogMatching,
        ),
    ] {
        let mut safety = Safety::default();
        safety
            .look([(Peer(0), &leader), (Peer(1), &follower)].into_iter())
            .unwrap();
        let then = then.into_iter().map(|(peer, raft)| (Peer(peer), raft));
        let broken = safety.look(then).unwrap_err();
        assert_eq!(broken.property, property, "{}", property.says());
        assert!(broken.to_string().starts_with(property.name()));
    }
}

#[test]
fn two_commands_committed_at_one_index_are_a_violation() {
    let committed = |byte| Event::Committed {
        index: 2,
        command: [byte].into(),
    };
    let mut safety = Safety::default();
    safety.hear(Peer(0), &committed(b'a')).unwrap();
    safety.hear(Peer(1), &committed(b'a')).unwrap();
    let broken = safety.hear(Peer(2), &committed(b'x')).unwrap_err();
    assert_eq!(
        (broken.peer, broken.property),
        (Peer(2), Property::StateMachineSafety)
    );
}

#[test]
fn a_property_watched_alone_is_not_hidden_by_others_that_break_first() {
    let [one, _] = servers(b"ab");
    let [other, _] = servers(b"xb");
    let broken = Property::ALL.into_iter().filter_map(|property| {
        let both = [(Peer(0), &one), (Peer(1), &other)].into_iter();
        Some(Safety::of(property).look(both).err()?.property)
    });
    assert_eq!(
        broken.collect::<Vec<_>>(),
        [
            Property::ElectionSafety,
            Property::LogMatching,
            Property::StateMachineSafety
        ]
    );
}
