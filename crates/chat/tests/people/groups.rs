//! Groups: membership and delivery.

use peerglass_chat::{Command, Delivery, Event};

use crate::secrets::{advised_trust, lose_key};
use crate::world::{World, crash, dm, execute, restart, run, separate, user, world};

pub(crate) fn invite(names: &[&str]) -> Command {
    Command::Invite {
        group: "tea".into(),
        names: names.iter().map(|name| (*name).to_owned()).collect(),
    }
}

pub(crate) fn say(text: &str) -> Command {
    let group = "tea".into();
    let text = text.to_owned();
    Command::Group { group, text }
}

/// Removes a member, or leaves the group.
pub(crate) fn remove(name: Option<&str>) -> Command {
    let (group, name) = ("tea".into(), name.map(str::to_owned));
    Command::Expel { group, name }
}

/// Returns the number of warnings to a user that contain `words`.
fn warnings(sim: &World, who: u32, words: &str) -> usize {
    let is_match = |event: &&Event| matches!(event, Event::Warning(why) if why.contains(words));
    user(sim, who).events.iter().filter(is_match).count()
}

/// Returns the peers that were shown this text.
pub(crate) fn receivers(sim: &World, text: &str) -> Vec<u32> {
    let received = |who: &u32| {
        user(sim, *who)
            .received()
            .filter(|(said, _)| *said == text)
            .count()
    };
    (0..5).filter(|who| received(who) == 1).collect()
}

#[test]
fn a_group_message_reaches_exactly_the_members() {
    let mut sim = world(5, 1, 0.3, 0.1);
    run(&mut sim, 120);
    execute(&mut sim, 0, invite(&["bob", "carol"]));
    run(&mut sim, 60);
    execute(&mut sim, 1, say("one"));
    run(&mut sim, 60);
    assert_eq!(receivers(&sim, "one"), [0, 2]);

    execute(&mut sim, 0, invite(&["dave"]));
    run(&mut sim, 60);
    crash(&mut sim, 2);
    restart(&mut sim, 2);
    run(&mut sim, 60);
    execute(&mut sim, 2, say("two"));
    run(&mut sim, 60);
    assert_eq!(receivers(&sim, "two"), [0, 1, 3]);

    let group = "tea".to_owned();
    let name = Some("bob".to_owned());
    execute(
        &mut sim,
        0,
        Command::Expel {
            group: group.clone(),
            name,
        },
    );
    run(&mut sim, 60);
    execute(&mut sim, 3, say("three"));
    run(&mut sim, 60);
    assert_eq!(receivers(&sim, "three"), [0, 2]);
    execute(&mut sim, 1, say("four"));
    run(&mut sim, 1);
    assert_eq!(receivers(&sim, "four"), [0u32; 0]);

    execute(&mut sim, 3, Command::Expel { group, name: None });
    run(&mut sim, 60);
    execute(&mut sim, 0, say("five"));
    run(&mut sim, 60);
    assert_eq!(receivers(&sim, "five"), [2]);
    assert_eq!(user(&sim, 0).deliveries()["five"], Delivery::Delivered);
}

#[test]
fn only_the_creator_changes_the_membership() {
    let mut sim = world(3, 2, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, invite(&["bob"]));
    run(&mut sim, 2);
    execute(&mut sim, 1, invite(&["carol"]));
    run(&mut sim, 2);
    let refused =
        |event: &Event| matches!(event, Event::Refused { why } if why.contains("creator"));
    assert!(user(&sim, 1).events.iter().any(refused));
    assert_eq!(user(&sim, 2).received().count(), 0);
}

#[test]
fn two_groups_of_one_name_stay_separate() {
    let mut sim = world(5, 2, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, invite(&["bob"]));
    execute(&mut sim, 1, invite(&["alice", "carol"]));
    run(&mut sim, 2);
    let events = "cannot add you to their group tea: you are in another of that name";
    assert_eq!(receivers(&sim, events), [0, 1]);
    execute(&mut sim, 0, say("not for carol's group"));
    run(&mut sim, 2);
    assert_eq!(receivers(&sim, "not for carol's group"), [0u32; 0]);
    assert_eq!(warnings(&sim, 0, "no one else in tea reads this"), 1);
}

#[test]
fn a_user_who_has_declined_an_invitation_can_be_invited_again() {
    let mut sim = world(5, 2, 0.3, 0.1);
    run(&mut sim, 120);
    execute(&mut sim, 2, invite(&["bob"]));
    run(&mut sim, 60);
    execute(&mut sim, 0, invite(&["bob", "dave"]));
    run(&mut sim, 60);
    assert_eq!(warnings(&sim, 0, "GROUP ADD tea bob invites bob again"), 1);
    execute(&mut sim, 3, say("without bob"));
    execute(&mut sim, 1, remove(None));
    run(&mut sim, 60);
    execute(&mut sim, 0, invite(&["bob"]));
    run(&mut sim, 60);
    execute(&mut sim, 3, say("with bob"));
    run(&mut sim, 60);
    assert_eq!(receivers(&sim, "without bob"), [0]);
    assert_eq!(receivers(&sim, "with bob"), [0, 1]);
}

#[test]
fn a_creator_who_has_left_cannot_replace_the_group_by_a_new_one() {
    let mut sim = world(5, 2, 0.3, 0.1);
    run(&mut sim, 120);
    for command in [
        invite(&["bob", "carol"]),
        remove(None),
        invite(&["bob", "dave"]),
        invite(&["erin"]),
        say("new"),
    ] {
        execute(&mut sim, 0, command);
    }
    run(&mut sim, 120);
    execute(&mut sim, 1, say("old"));
    run(&mut sim, 60);
    assert_eq!(receivers(&sim, "old"), [2]);
    assert_eq!(receivers(&sim, "new"), [3, 4]);
}

#[test]
fn a_creator_may_replace_a_group_by_one_that_lacks_none_of_its_members() {
    let mut sim = world(5, 2, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, invite(&["bob", "carol"]));
    run(&mut sim, 2);
    // Dave's message overtakes bob's invitation.
    separate(&mut sim, 0, 1, 20);
    execute(&mut sim, 0, remove(None));
    execute(&mut sim, 0, invite(&["bob", "carol", "dave"]));
    run(&mut sim, 2);
    execute(&mut sim, 3, say("new"));
    run(&mut sim, 120);
    assert_eq!(receivers(&sim, "new"), [0, 1, 2]);
}

#[test]
fn a_queued_message_does_not_go_to_a_member_who_was_removed() {
    let mut sim = world(5, 2, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, invite(&["bob", "carol"]));
    run(&mut sim, 2);
    crash(&mut sim, 2);
    separate(&mut sim, 0, 1, 20);
    execute(&mut sim, 0, remove(Some("carol")));
    execute(&mut sim, 1, say("about carol"));
    run(&mut sim, 120);
    restart(&mut sim, 2);
    run(&mut sim, 120);
    execute(&mut sim, 0, invite(&["carol"]));
    run(&mut sim, 120);
    assert_eq!(receivers(&sim, "about carol"), [0]);
}

#[test]
fn an_author_learns_that_a_new_member_was_left_out() {
    let mut sim = world(5, 2, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, invite(&["bob"]));
    run(&mut sim, 2);
    execute(&mut sim, 1, say("before"));
    run(&mut sim, 2);
    separate(&mut sim, 0, 1, 20);
    execute(&mut sim, 0, invite(&["carol"]));
    run(&mut sim, 2);
    execute(&mut sim, 1, say("after"));
    run(&mut sim, 120);
    assert_eq!(receivers(&sim, "after"), [0]);
    let warning = "your last message in tea did not go to carol";
    assert_eq!(warnings(&sim, 1, warning), 1);
}

#[test]
fn the_names_that_an_ambiguous_name_suggests_are_accepted() {
    let mut sim = world(5, 2, 0.0, 0.0);
    run(&mut sim, 2);
    let (name, status) = (Some("Bob".to_owned()), None);
    execute(
        &mut sim,
        2,
        Command::Profile {
            user: None,
            name,
            status,
        },
    );
    run(&mut sim, 10);
    execute(&mut sim, 0, dm("bob", "hi"));
    run(&mut sim, 1);
    let advice = user(&sim, 0).events.iter().find_map(|event| match event {
        Event::Refused { why } => Some(why.split_once("type one of ")?.1.to_owned()),
        _ => None,
    });
    for name in advice.unwrap().split(", ") {
        execute(&mut sim, 0, dm(name, "hi"));
    }
    run(&mut sim, 2);
    assert_eq!(receivers(&sim, "hi"), [1, 2]);
    let (with, word, most) = (Some("bob".to_owned()), None, 9);
    execute(&mut sim, 0, Command::History { with, word, most });
    run(&mut sim, 1);
    let has_both = |event: &Event| matches!(event, Event::History(all) if all.len() == 2);
    assert!(user(&sim, 0).events.iter().any(has_both));
}

#[test]
fn a_members_new_key_is_untrusted_and_trusting_it_removes_the_old_one() {
    let mut sim = world(3, 1, 0.0, 0.0);
    run(&mut sim, 2);
    execute(&mut sim, 0, invite(&["bob", "carol"]));
    run(&mut sim, 2);
    lose_key(&mut sim, 1, "bob");
    run(&mut sim, 2);
    let trust = advised_trust(&sim, 0);
    assert_eq!(advised_trust(&sim, 2), trust);
    execute(&mut sim, 0, trust);
    run(&mut sim, 2);
    execute(&mut sim, 2, Command::Groups);
    run(&mut sim, 1);
    let groups = Event::Groups(vec![("tea".into(), vec!["alice".into()])]);
    assert!(user(&sim, 2).events.contains(&groups));
}

#[test]
fn a_direct_message_to_a_group_names_the_right_command() {
    let mut sim = world(2, 1, 0.0, 0.0);
    run(&mut sim, 10);
    execute(&mut sim, 0, invite(&["bob"]));
    execute(&mut sim, 0, dm("tea", "hi"));
    run(&mut sim, 1);
    let is_hint =
        |event: &Event| matches!(event, Event::Refused { why } if why.contains("GROUP tea"));
    assert!(user(&sim, 0).events.iter().any(is_hint));
}
