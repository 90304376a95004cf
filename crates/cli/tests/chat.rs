//! Chats between real processes on an isolated LAN, in a network namespace.
#![cfg(target_os = "linux")]

use crate::support;

/// Runs one of the cases of `chat/people.py`.
#[track_caller]
fn case(name: &str) {
    support::in_a_namespace("chat/people.py", &[name]);
}

#[test]
fn two_people_find_each_other_and_talk() {
    case("talk");
}

#[test]
fn a_name_may_have_spaces_and_verbose_shows_what_is_encrypted() {
    case("plaintext");
}

#[test]
fn a_chat_warns_of_a_message_size_that_it_cannot_send() {
    case("raised_limit");
}

#[test]
fn messages_survive_killed_programs() {
    case("crash");
}

#[test]
fn three_people_post_like_share_and_play() {
    case("together");
}

#[test]
fn posts_can_be_for_followers_and_people_can_be_blocked() {
    case("audience");
}

#[test]
fn a_terminal_asks_completes_takes_a_paste_and_rings() {
    case("terminal");
}

#[test]
fn a_group_includes_friends_on_other_networks() {
    case("circle");
}

#[test]
fn people_with_other_programs_are_understood() {
    case("others");
}

#[test]
fn scripts_find_people_and_talk_to_them() {
    case("scripts");
}

#[test]
fn a_script_succeeds_only_if_everything_arrived_however_it_ends() {
    support::in_a_namespace("chat/scripts.py", &["endings"]);
}

#[test]
fn plain_text_goes_only_to_the_user_who_was_named() {
    support::in_a_namespace("chat/scripts.py", &["recipients"]);
}

#[test]
fn a_conversation_does_not_pass_to_a_new_group_of_the_same_name() {
    support::in_a_namespace("chat/scripts.py", &["namesakes"]);
}

#[test]
fn a_script_for_an_earlier_release_succeeds_if_its_messages_arrive() {
    support::in_a_namespace("chat/scripts.py", &["released"]);
}

#[test]
fn two_machines_on_a_cable_find_each_other() {
    case("machines");
}

#[test]
fn friends_on_different_networks_meet_by_an_invitation() {
    case("beyond");
}

#[test]
fn a_folder_arrives_though_both_programs_are_killed() {
    case("folders");
}

#[test]
fn friends_who_are_never_online_together_talk_through_a_third() {
    support::in_a_namespace("chat/remote.py", &["offline"]);
}

#[test]
fn over_websockets_only_the_invitation_admits_a_friend() {
    support::in_a_namespace("chat/remote.py", &["websocket"]);
}

#[test]
fn a_friend_on_the_lan_and_outside_it_gets_each_message_once() {
    support::in_a_namespace("chat/remote.py", &["both"]);
}

#[test]
fn a_transport_that_cannot_start_ends_the_chat_with_the_reason() {
    support::in_a_namespace("chat/transports.py", &["unavailable"]);
}

#[test]
fn anonymous_users_have_other_keys_and_no_socket_but_to_tor() {
    support::in_a_namespace("chat/transports.py", &["anonymous"]);
}

#[test]
fn the_operator_of_a_covert_listener_manages_access_lines() {
    support::in_a_namespace("chat/transports.py", &["covert"]);
}

#[test]
fn the_operator_sees_a_new_user_once_and_a_revocation_confirmed() {
    support::in_a_namespace("chat/transports.py", &["operator"]);
}

#[test]
fn a_covert_user_dials_no_plain_address_and_sees_outages() {
    support::in_a_namespace("chat/transports.py", &["user"]);
}

#[test]
fn anonymity_is_claimed_only_once_tor_is_up_and_outages_are_shown() {
    support::in_a_namespace("chat/transports.py", &["outage"]);
}

#[test]
fn a_mixnet_with_too_few_users_is_reported() {
    support::in_a_namespace("chat/transports.py", &["small_mixnet"]);
}

#[test]
fn a_chat_off_the_lan_sends_nothing_there() {
    support::in_a_namespace("chat/transports.py", &["no_lan"]);
}

#[test]
fn no_failed_command_ends_a_chat() {
    support::in_a_namespace("chat/transports.py", &["failures"]);
}

#[test]
fn the_line_editor_survives_resizing_and_suspension() {
    support::in_a_namespace("chat/editor.py", &[]);
}
