//! The last release's program works beside this one. `cargo xtask test --long` builds it, and
//! passes its path in `PEERGLASS_RELEASED`.

use crate::support::in_a_namespace;

/// Runs a case once for each of the roles that the released program takes.
fn beside(case: &str, roles: &[&str]) {
    let Ok(released) = std::env::var("PEERGLASS_RELEASED") else {
        return test_support::skip("needs the last release's program in PEERGLASS_RELEASED");
    };
    for role in roles {
        in_a_namespace("last_release.py", &[case, &released, role]);
    }
}

#[test]
fn receivers_of_both_versions_exchange_blocks_in_one_swarm() {
    beside("swarm", &["ann", "ann,sender"]);
}

#[test]
fn both_versions_share_posts_a_group_a_file_and_a_game_on_a_lan() {
    beside("together", &["alice", "bob,carol"]);
}

#[test]
fn a_conversation_of_both_versions_across_networks_survives_crashes() {
    beside("beyond", &["alice", "bob"]);
}
