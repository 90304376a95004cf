//! Applications that ask for anything, over weeks, while they are killed.

use core::time::Duration;

use peerglass_core::{Peer, Rng};
use peerglass_mail::Command;

use crate::world::{World, key, world};

fn anything(world: &mut World, dice: &mut Rng) {
    let (who, other, tag) = (dice.below(3) as u32, dice.below(3) as u32, world.tag());
    let (to, topic) = (key(other), "news".to_owned());
    let body = vec![7; [10, 3000, 40_000][dice.index(3)]].into();
    let command = match dice.below(16) {
        0 => Command::Remove(to),
        1..=3 => return world.add(who, other, dice.chance(0.5)),
        4 => Command::Name(format!("name {tag}")),
        5 => Command::Cast { tag, topic, body },
        6 => Command::Ask {
            tag,
            to,
            topic,
            body,
            patience: Duration::from_secs(5),
            is_repeatable: dice.chance(0.5),
        },
        7 => Command::People { tag },
        8 => Command::Replace {
            who: to,
            card: world.sim.peer(Peer(other)).unwrap().card().clone(),
        },
        9 => {
            world.crash(who);
            world.say(other, who, format!("{who} {tag}"));
            world.run_secs(dice.below(200));
            return world.restart(who);
        }
        10 => {
            // Long enough for sealing keys to change, and messages to expire.
            (0..3).for_each(|who| world.crash(who));
            world.run_secs(dice.below(10 * 86_400));
            return (0..3).for_each(|who| world.restart(who));
        }
        _ => return world.say(who, other, format!("{other} {tag}")),
    };
    world.ask(who, command);
}

#[test]
fn whatever_else_is_asked_a_message_reaches_one_person_once() {
    for seed in 0..8 {
        let (mut world, mut dice) = (world(3, seed, 0.2, 0.1), Rng::new(seed));
        for _ in 0..300 {
            anything(&mut world, &mut dice);
            world.run_secs(dice.below(3));
        }
        assert!(
            world.sim.panics().is_empty(),
            "seed {seed}: {:?}",
            world.sim.panics()
        );
        for who in 0..3 {
            let heard = world.person(who).heard();
            let is_theirs = |text: &String| text.starts_with(&who.to_string());
            assert!(
                !heard.is_empty() && heard.iter().all(is_theirs),
                "seed {seed}: {heard:?}"
            );
        }
        let told: usize = (0..3).map(|who| world.person(who).told.len()).sum();
        assert_eq!(
            world.sim.recorder().count("event"),
            told as u64,
            "all is in the glass"
        );
    }
}
