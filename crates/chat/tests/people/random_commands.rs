//! Random commands under small limits and crashes.

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_chat::{Command, Config, Delivery, Offer, Picture};
use peerglass_core::Rng;
use test_support::{seeds, sized};

use crate::world::{NAMES, crash, dm, execute, lossy, restart, run, user};

/// Returns a random command. The text of a direct message is unique, and names its receiver.
fn random_command(rng: &mut Rng, number: u64) -> Command {
    // No peer is called erin.
    let name = NAMES[rng.index(5)].to_owned();
    let group = ["tea", "chess", "go", "no name"][rng.index(4)].to_owned();
    let yes = rng.chance(0.7);
    let size = rng.index(6000);
    let text = ["news", "", &"long".repeat(1000)][rng.index(3)].to_owned();
    let which = if rng.chance(0.5) {
        name.clone()
    } else {
        rng.below(number / 4 + 1).to_string()
    };
    let bytes = vec![7; size].into();
    let id = rng.below(3);
    match rng.below(28) {
        0 => Command::Post { text },
        1 => Command::Follow {
            whom: name,
            follows: yes,
        },
        2 => Command::Like { which, likes: yes },
        3 => Command::Invite {
            group,
            names: vec![name],
        },
        4 => Command::Expel {
            group,
            name: yes.then_some(name),
        },
        5 => Command::Group { group, text },
        6..=9 => Command::Play {
            with: name,
            at: yes.then_some(size as u8 % 10),
        },
        10 => Command::Forfeit { with: name },
        11 => Command::SendFile {
            to: name,
            name: text,
            bytes,
        },
        12 => Command::Share(Offer {
            to: name,
            id,
            name: text,
            bytes: 1,
            ticket: group,
        }),
        13 => Command::Changed { id },
        14 | 15 => Command::Accept {
            which,
            is_wanted: yes,
        },
        16 => Command::Profile {
            user: None,
            name: None,
            status: Some(text),
        },
        17 => Command::Picture(Picture {
            kind: "image/png".into(),
            bytes,
        }),
        18 => Command::History {
            with: yes.then_some(name),
            word: Some(text),
            most: 5,
        },
        19 => Command::Trust { whom: name },
        20 => [
            Command::Me,
            Command::People,
            Command::Groups,
            Command::Announce,
        ][size % 4]
            .clone(),
        21 => dm(&name, text),
        _ => dm(&name, format!("for {name} alone, {number}")),
    }
}

#[test]
fn among_random_commands_a_message_reaches_one_person_once() {
    for seed in seeds(0..sized(1, 6)) {
        let config = Config {
            patience: Duration::from_secs(300),
            members: 2,
            groups: 2,
            games: 2,
            files: 2,
            outbox: 6,
            file: 5000,
            picture: 5000,
            ..Config::default()
        };
        let mut sim = lossy(seed, config);
        let mut rng = Rng::new(seed);
        let mut away = None;
        for number in 0..800 {
            let who = rng.below(4) as u32;
            if rng.chance(0.01) {
                match away.take() {
                    Some(back) => restart(&mut sim, back),
                    None => crash(&mut sim, *away.insert(who)),
                }
            } else if away != Some(who) {
                execute(&mut sim, who, random_command(&mut rng, number));
            }
            run(&mut sim, 3);
        }
        assert!(sim.panics().is_empty(), "seed {seed}: {:?}", sim.panics());
        let mut received = BTreeSet::new();
        for (who, name) in (0..4).zip(NAMES) {
            for (text, is_again) in user(&sim, who)
                .received()
                .filter(|(text, _)| text.starts_with("for "))
            {
                assert!(text.contains(name), "seed {seed}: {name} read {text}");
                assert!(
                    received.insert(text) || is_again,
                    "seed {seed}: twice {text}"
                );
            }
        }
        assert!(received.len() > 20, "seed {seed}: {received:?}");
        for (text, delivery) in (0..4).flat_map(|who| user(&sim, who).deliveries()) {
            let is_claimed = text.starts_with("for ") && delivery == Delivery::Delivered;
            assert!(
                !is_claimed || received.contains(text),
                "seed {seed}: {text}"
            );
        }
        let events: usize = (0..4).map(|who| user(&sim, who).events.len()).sum();
        assert_eq!(
            sim.recorder().count("event"),
            events as u64,
            "all is in the glass"
        );
    }
}
