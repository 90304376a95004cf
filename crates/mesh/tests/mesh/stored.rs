//! The saved state: its format stays readable, and damage causes no panic.

use peerglass_core::{Cx, Peer, PeerKeys, Protocol, Rng, Save, Saved, Time};
use peerglass_mesh::Mesh;

use crate::world::{World, config, peer};

fn restore(saved: &Saved) -> Option<Mesh> {
    let config = config();
    let mut rng = Rng::new(1);
    let mut effects = Vec::new();
    let peers = PeerKeys::derived(1);
    let mut cx = Cx::new(Time::ZERO, Peer(0), &config, peers, &mut rng, &mut effects);
    Mesh::restore(saved, &mut cx)
}

#[test]
fn records_of_version_1_are_read_and_others_are_skipped() {
    let mut saved = Saved::new();
    assert!(restore(&saved).is_none());
    let message = [&[0; 16][..], &[2; 8], &[0xff; 8], b"text"].concat();
    for (name, version, record) in [
        (("identity", 0), 1, [&[5; 32][..], b"alice"].concat()),
        (("outbox", 0), 1, message.clone()),
        (("outbox", 1), 2, message),
    ] {
        let name = name.into();
        let value = Some([vec![version], record].concat());
        saved.change(Save { name, value });
    }
    let mesh = restore(&saved).unwrap();
    assert_eq!(mesh.id(), Mesh::id_of(&[5; 32]));
    assert_eq!((mesh.nickname(), mesh.pending()), ("alice", 1));
}

#[test]
fn a_truncated_record_does_not_stop_the_peer() {
    let mut world = World::line(3);
    world.say(0, "public");
    world.write(0, 1, "received");
    world.unlink(1, 2);
    world.write(0, 2, "carried");
    world.write(1, 2, "pending");
    world.run(40);
    for name in ["peer", "public", "outbox", "received", "envelope"] {
        assert!(world.saved(1, name) > 0, "{name}");
    }
    let whole = world.sim.saved(peer(1)).unwrap();
    for (name, record) in whole.iter() {
        for length in 0..record.len() {
            let mut saved = whole.clone();
            let value = Some(record[..length].to_vec());
            saved.change(Save {
                name: name.clone(),
                value,
            });
            let has_secret = name.words != "identity" || length > 32;
            assert_eq!(restore(&saved).is_some(), has_secret);
        }
    }
}
