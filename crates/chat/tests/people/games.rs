//! Tic-tac-toe: the game in the RFC's appendix, and games under loss and duplication.

use peerglass_chat::board::Standing;
use peerglass_chat::{Command, Config, Event, View};

use crate::world::{Harness, World, crash, dm, execute, restart, run, user, world};

fn play(with: &str, at: Option<u8>) -> Command {
    let with = with.to_owned();
    Command::Play { with, at }
}

fn last(events: &[Event]) -> Option<&View> {
    events.iter().rev().find_map(|event| match event {
        Event::Game(view) => Some(view),
        _ => None,
    })
}

/// Returns a message of the opponent in the RFC's game. It has no id.
fn sample(kind: &str, fields: &str) -> String {
    format!(
        "TYPE: TICTACTOE_{kind}\nFROM: bob@10.0.0.12\nTO: alice@10.0.0.1\nGAMEID: g123\n{fields}\n\
         TOKEN: bob@10.0.0.12|1728943600|game\n\n"
    )
}

#[test]
fn the_game_of_the_rfc_is_understood() {
    let mut alice = Harness::at(1_728_940_000, Config::default());
    // In this game, the invited player keeps the board.
    let invited = alice.receive(12, &sample("INVITE", "SYMBOL: X\nTIMESTAMP: 1728940000"));
    assert_eq!(
        invited.shown(),
        [("bob", "invites you to tic-tac-toe; they begin")]
    );
    let moved =
        |at: u8, turn: u8| sample("MOVE", &format!("POSITION: {at}\nSYMBOL: X\nTURN: {turn}"));
    for (theirs, turn, mine) in [(0, 1, Some(4)), (1, 3, Some(5)), (2, 5, None)] {
        let text = moved(theirs, turn);
        assert!(
            last(&alice.receive(12, &text).events).is_some(),
            "move {turn}"
        );
        assert!(
            last(&alice.receive(12, &text).events).is_none(),
            "move {turn} again"
        );
        if let Some(at) = mine {
            let sent = alice.execute(play("bob", Some(at)));
            let sent = sent.sent("TICTACTOE_MOVE")[0];
            let number = (turn + 1).to_string();
            assert_eq!(
                (sent.get("TURN"), sent.get("SYMBOL")),
                (Some(&*number), Some("O"))
            );
        }
    }
    let result = "RESULT: WIN\nSYMBOL: X\nWINNING_LINE: 0,1,2\nTIMESTAMP: 1728940123";
    assert_eq!(
        alice.receive(12, &sample("RESULT", result)).dropped,
        [""; 0]
    );
    let board = alice.execute(play("bob", Some(8)));
    std::assert_matches!(board.events[..], [Event::Refused { .. }], "it is over");

    let false_result = sample("RESULT", "RESULT: WIN\nSYMBOL: O\nTURN: 9");
    let lied = alice.receive(12, &false_result.replace("WIN", "DRAW"));
    assert_eq!(lied.dropped, ["this peer's board says otherwise"]);
    alice.wait(8_000);
    assert_eq!(
        alice.receive(12, &moved(7, 7)).dropped,
        ["its token has expired"]
    );
}

#[test]
fn illegal_moves_change_nothing() {
    let mut alice = Harness::at(1_728_940_000, Config::default());
    alice.receive(12, &sample("INVITE", "SYMBOL: X"));
    alice.receive(12, &sample("MOVE", "POSITION: 4\nSYMBOL: X\nTURN: 1"));
    for (fields, why) in [
        ("POSITION: 5\nSYMBOL: X\nTURN: 2", "it is the other's turn"),
        (
            "POSITION: 5\nSYMBOL: O\nTURN: 2",
            "it is a move for this peer",
        ),
        ("POSITION: 9\nSYMBOL: X\nTURN: 3", "places are 0 to 8"),
        (
            "POSITION: x\nSYMBOL: X\nTURN: 3",
            "it has no valid POSITION",
        ),
    ] {
        assert_eq!(alice.receive(12, &sample("MOVE", fields)).dropped, [why]);
    }
    let view = alice.execute(play("bob", None)).events;
    assert!(last(&view).unwrap().is_my_turn);
}

#[test]
fn the_largest_turn_number_does_not_overflow() {
    let mut alice = Harness::at(1_728_940_000, Config::default());
    alice.receive(12, &sample("INVITE", "SYMBOL: X"));
    let turn = u64::MAX.to_string();
    alice.receive(12, &sample("MOVE", &format!("POSITION: 4\nTURN: {turn}")));
    let reply = alice.execute(play("bob", Some(0)));
    assert_eq!(reply.sent("TICTACTOE_MOVE")[0].get("TURN"), Some(&*turn));
    let next = alice.receive(12, &sample("MOVE", "POSITION: 5"));
    assert_eq!(next.dropped, ["it is a move that was made already"]);
}

#[test]
fn a_command_that_a_full_outbox_refuses_changes_nothing() {
    let config = Config {
        outbox: 1,
        ..Config::default()
    };
    let mut alice = Harness::at(1_728_940_000, config);
    alice.receive(12, &sample("INVITE", "SYMBOL: X"));
    alice.receive(12, &sample("MOVE", "POSITION: 4\nSYMBOL: X\nTURN: 1"));
    // Bob falls silent, so the message waits for him.
    alice.wait(2_000);
    assert_eq!(alice.execute(dm("bob", "hello")).refusal(), None);
    let before = alice.saved.clone();
    let invite = Command::Invite {
        group: "club".into(),
        names: vec!["bob".into()],
    };
    let forfeit = Command::Forfeit { with: "bob".into() };
    for command in [play("bob", Some(0)), forfeit, invite] {
        let effects = alice.execute(command);
        assert!(effects.refusal().unwrap().contains("wait to be delivered"));
        assert_eq!(alice.saved, before);
    }
    assert!(
        last(&alice.execute(play("bob", None)).events)
            .unwrap()
            .is_my_turn
    );
}

/// Lets alice and bob make these moves, each when it is their turn.
fn whole_game(sim: &mut World, moves: &[u8]) {
    execute(sim, 0, play("bob", None));
    for (number, at) in moves.iter().enumerate() {
        let (who, with) = [(0, "bob"), (1, "alice")][number % 2];
        let has_turn = |sim: &World| last(&user(sim, who).events).is_some_and(|it| it.is_my_turn);
        for _ in 0..10 {
            run(sim, 60);
            if has_turn(sim) {
                break;
            }
        }
        if number == 4 {
            crash(sim, 0);
            restart(sim, 0);
            run(sim, 1);
        }
        execute(sim, who, play(with, Some(*at)));
    }
    run(sim, 600);
}

#[test]
fn both_players_agree_despite_loss_and_duplication() {
    for seed in test_support::seeds(0..test_support::sized(2, 10)) {
        for moves in [&[0, 4, 1, 5, 2][..], &[4, 0, 1, 2, 3, 5, 6, 7, 8]] {
            let mut sim = world(2, seed, 0.3, 0.2);
            run(&mut sim, 120);
            whole_game(&mut sim, moves);
            let boards = [0, 1].map(|who| last(&user(&sim, who).events).unwrap().board);
            assert_eq!(boards[0], boards[1], "seed {seed}");
            let draw = moves.len() == 9;
            assert_eq!(boards[0].standing() == Standing::Draw, draw, "seed {seed}");
            assert_ne!(boards[0].standing(), Standing::Open, "seed {seed}");
        }
    }
}
