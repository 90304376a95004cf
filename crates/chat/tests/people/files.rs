//! File transfers: a file arrives complete or not at all.

use core::time::Duration;
use std::sync::Arc;

use peerglass_chat::{Command, Config, Event, Offer, Progress, Stage};
use peerglass_core::Peer;
use test_support::sized;

use crate::world::{Harness, World, crash, execute, restart, run, user, world};

fn noise(length: usize) -> Arc<[u8]> {
    let mut bytes = vec![0; length];
    peerglass_core::Rng::new(length as u64).fill(&mut bytes);
    bytes.into()
}

fn send(bytes: &Arc<[u8]>) -> Command {
    Command::SendFile {
        to: "bob".into(),
        name: "photo.jpg".into(),
        bytes: Arc::clone(bytes),
    }
}

fn accept(is_wanted: bool) -> Command {
    let which = String::new();
    Command::Accept { which, is_wanted }
}

fn progress(sim: &World, who: u32) -> Progress {
    let events = user(sim, who).events.iter().rev();
    let mut files = events.filter_map(|event| match event {
        Event::File(file) => Some(file.progress.clone()),
        _ => None,
    });
    files.next().unwrap()
}

#[test]
fn a_large_file_arrives_as_it_was_while_three_of_ten_packets_are_lost() {
    let bytes = noise(sized(1 << 18, 1 << 20));
    let mut sim = world(2, 1, 0.3, 0.1);
    run(&mut sim, 120);
    execute(&mut sim, 0, send(&bytes));
    run(&mut sim, 60);
    assert_eq!(progress(&sim, 1), Progress::Offered);
    execute(&mut sim, 1, accept(true));
    run(&mut sim, 600);
    let arrived = user(&sim, 1).events.iter().find_map(|event| match event {
        Event::Arrived(file) => Some(&file.bytes),
        _ => None,
    });
    assert!(arrived == Some(&bytes), "the bytes differ, or never came");
    assert_eq!(progress(&sim, 0), Progress::Stored("bob".into()));
    std::assert_matches!(progress(&sim, 1), Progress::Stored(_));
}

#[test]
fn files_of_no_bytes_and_of_one_arrive_too() {
    for length in [0, 1, 768, 769] {
        let mut sim = world(2, 1, 0.0, 0.0);
        run(&mut sim, 2);
        execute(&mut sim, 0, send(&noise(length)));
        run(&mut sim, 2);
        execute(&mut sim, 1, accept(true));
        run(&mut sim, 5);
        assert_eq!(
            progress(&sim, 0),
            Progress::Stored("bob".into()),
            "{length} bytes"
        );
    }
}

#[test]
fn a_declined_file_is_not_sent_and_the_sender_is_notified() {
    let mut sim = world(2, 2, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, send(&noise(5_000)));
    run(&mut sim, 2);
    execute(&mut sim, 1, accept(false));
    run(&mut sim, 2);
    std::assert_matches!(progress(&sim, 0), Progress::Failed(_));
    assert_eq!(sim.totals().message("FILE_CHUNK").sent, 0);
}

#[test]
fn a_transfer_fails_when_its_receiver_crashes() {
    let mut sim = world(2, 3, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, send(&noise(1 << 20)));
    run(&mut sim, 1);
    execute(&mut sim, 1, accept(true));
    sim.run_until(sim.now() + Duration::from_millis(200));
    crash(&mut sim, 1);
    run(&mut sim, 70);
    std::assert_matches!(progress(&sim, 0), Progress::Failed(_));
}

/// A program that acknowledges an offer by the id of its file, sends pieces of 256 bytes and waits
/// for nothing.
#[test]
fn a_file_from_another_program_is_reassembled() {
    let mut harness = Harness::at(1_728_939_000, Config::default());
    let head = "FROM: bob@10.0.0.5\nTO: alice@10.0.0.1\nFILEID: a1b2c3d4\n\
                TOKEN: bob@10.0.0.5|1728942700|file\n";
    let offer = "FILENAME: ../photo.jpg\nFILESIZE: 271\nFILETYPE: image/jpeg\n";
    let effects = harness.receive(5, &format!("TYPE: FILE_OFFER\n{head}{offer}\n"));
    assert_eq!(
        effects.shown(),
        [("bob", "offers you photo.jpg (271 bytes)")]
    );
    let chunk = |index: u8, data: &str| {
        format!(
            "TYPE: FILE_CHUNK\n{head}CHUNK_INDEX: {index}\nTOTAL_CHUNKS: 2\nCHUNK_SIZE: 256\n\
             DATA: {data}\n\n"
        )
    };
    let last = chunk(1, "VGVzdCBjaHVuayAxLi4u");
    let yes = harness.execute(accept(true));
    assert_eq!(yes.sent("ACK")[0].get("MESSAGE_ID"), Some("a1b2c3d4"));
    assert_eq!(yes.sent("FILE_ACCEPTED").len(), 1);
    let ack = harness.receive(5, &last);
    assert_eq!(
        ack.sent("ACK")[0].get("MESSAGE_ID"),
        Some("a1b2c3d4_chunk_1")
    );
    // 256 bytes of zero.
    let effects = harness.receive(5, &chunk(0, &("A".repeat(342) + "==")));
    let arrived = effects.events.iter().find_map(|event| match event {
        Event::Arrived(file) => Some(file),
        _ => None,
    });
    let file = arrived.unwrap();
    assert_eq!((&*file.name, file.bytes.len()), ("photo.jpg", 271));
    assert!(file.bytes.ends_with(b"Test chunk 1..."));
    let number = file.number;
    let place = Ok("there".to_owned());
    let events = harness.execute(Command::Stored { number, place });
    assert_eq!(
        events.sent("FILE_RECEIVED")[0].get("STATUS"),
        Some("COMPLETE")
    );
}

/// Alice has offered bob a share, on a bad network.
fn shared() -> World {
    let mut sim = world(2, 4, 0.3, 0.1);
    run(&mut sim, 120);
    let offer = Offer {
        to: "bob".into(),
        id: 7,
        name: "photos".into(),
        bytes: 1 << 40,
        ticket: "a ticket".into(),
    };
    execute(&mut sim, 0, Command::Share(offer));
    sim
}

/// Restarts both peers, runs for a while, and returns the share's stage at each.
fn stages(sim: &mut World) -> [Option<Stage>; 2] {
    run(sim, 0);
    for who in [0, 1] {
        crash(sim, who);
        restart(sim, who);
    }
    run(sim, 300);
    [0, 1].map(|who| Some(sim.peer(Peer(who))?.shares().next()?.1.stage))
}

#[test]
fn a_share_survives_crashes_at_every_stage_and_a_fetch_that_failed() {
    let mut sim = shared();
    let serving = Some(Stage::Serving);
    for place in [Err("no room".to_owned()), Ok("there".to_owned())] {
        assert_eq!(stages(&mut sim), [serving, Some(Stage::Asked)]);
        execute(&mut sim, 1, accept(true));
        assert_eq!(stages(&mut sim), [serving, Some(Stage::Fetching)]);
        execute(&mut sim, 1, Command::Stored { number: 1, place });
    }
    assert_eq!(stages(&mut sim), [None, None]);
    assert_eq!(progress(&sim, 0), Progress::Stored("bob".into()));
}

#[test]
fn a_share_ends_when_it_is_declined_or_a_week_old() {
    let mut declined = shared();
    let mut old = shared();
    run(&mut declined, 120);
    execute(&mut declined, 1, accept(false));
    run(&mut old, 120);
    crash(&mut old, 0);
    crash(&mut old, 1);
    run(&mut old, 7 * 24 * 3600);
    for mut sim in [declined, old] {
        assert_eq!(stages(&mut sim), [None, None]);
        std::assert_matches!(progress(&sim, 0), Progress::Failed(_));
    }
}
