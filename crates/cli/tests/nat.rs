//! NAT traversal and `peerglass doctor`, against Kubo and miniupnpd.
#![cfg(target_os = "linux")]

use crate::support::in_a_namespace;

const TARGET: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/..");

#[test]
fn miniupnpd_maps_ports_with_each_protocol_until_the_sender_ends() {
    in_a_namespace("ipfs/mapping.sh", &[TARGET]);
}

#[test]
fn doctor_recognises_each_kind_of_network_and_the_state_of_relays() {
    in_a_namespace("ipfs/doctor.sh", &[TARGET]);
}

#[test]
fn a_punch_that_fails_sends_a_bounded_number_of_probes_and_names_both_nats() {
    in_a_namespace("ipfs/probes.sh", &[TARGET]);
}

#[test]
fn a_hole_is_punched_with_kubo_in_both_roles() {
    in_a_namespace("ipfs/dcutr.sh", &[TARGET]);
}

#[test]
fn pairs_of_networks_connect_as_the_manual_says() {
    in_a_namespace("ipfs/pairs.sh", &[TARGET]);
}

#[test]
fn a_home_with_ipv4_and_ipv6_exchanges_files_with_one_that_has_only_ipv4() {
    in_a_namespace("ipfs/dual-stack.sh", &[TARGET]);
}
