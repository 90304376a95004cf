//! Random commands and crashes over several weeks.

use core::time::Duration;

use peerglass_core::{Peer, Rng};
use peerglass_mail::Command;

use crate::world::{World, key, world};

fn random_command(world: &mut World, rng: &mut Rng) {
    let peer = rng.below(3) as u32;
    let other = rng.below(3) as u32;
    let tag = world.tag();
    let to = key(other);
    let topic = "news".to_owned();
    let body = vec![7; [10, 3000, 40_000][rng.index(3)]].into();
    let command = match rng.below(16) {
        0 => Command::Remove(to),
        1..=3 => return world.add(peer, other, rng.chance(0.5)),
        4 => Command::Name(format!("name {tag}")),
        5 => Command::Cast { tag, topic, body },
        6 => Command::Ask {
            tag,
            to,
            topic,
            body,
            patience: Duration::from_secs(5),
            is_repeatable: rng.chance(0.5),
        },
        7 => Command::People { tag },
        8 => Command::Replace {
            who: to,
            card: world.sim.peer(Peer(other)).unwrap().card().clone(),
        },
        9 => {
            world.crash(peer);
            world.send_text(other, peer, format!("{peer} {tag}"));
            world.run_secs(rng.below(200));
            return world.restart(peer);
        }
        10 => {
            // Long enough for sealing keys to change, and messages to expire.
            (0..3).for_each(|peer| world.crash(peer));
            world.run_secs(rng.below(10 * 86_400));
            return (0..3).for_each(|peer| world.restart(peer));
        }
        _ => return world.send_text(peer, other, format!("{other} {tag}")),
    };
    world.ask(peer, command);
}

#[test]
fn under_random_commands_a_message_reaches_one_peer_once() {
    for seed in test_support::seeds(0..test_support::sized(2, 8)) {
        let mut world = world(3, seed, 0.2, 0.1);
        let mut rng = Rng::new(seed);
        for _ in 0..300 {
            random_command(&mut world, &mut rng);
            world.run_secs(rng.below(3));
        }
        assert!(
            world.sim.panics().is_empty(),
            "seed {seed}: {:?}",
            world.sim.panics()
        );
        for peer in 0..3 {
            let received = world.app(peer).received();
            let is_theirs = |text: &String| text.starts_with(&peer.to_string());
            assert!(
                !received.is_empty() && received.iter().all(is_theirs),
                "seed {seed}: {received:?}"
            );
        }
        let events: usize = (0..3).map(|peer| world.app(peer).events.len()).sum();
        assert_eq!(
            world.sim.recorder().count("event"),
            events as u64,
            "all is in the glass"
        );
    }
}
