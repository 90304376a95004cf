use std::path::Path;
use std::time::Duration;

use peerglass_core::{Peer, Time};
use peerglass_kad::validator::{Invalid, Validator, Validators};
use peerglass_sim::invariants::NoPanic;
use peerglass_sim::{Frames, Network, Simulation, Start, Violation, Watch};
use peerglass_stack::{Command, Config, Stack, Wire};
use peerglass_trace::{Capture, Counting, Off};
use test_support::{seeds, sized};

use super::*;
use crate::files::host::{Catalogue, LabHost};
use crate::hunt::Drawing;
use crate::scenario::Operation;

/// Returns a scenario of 30 peers that publish and fetch small items, with the TOML `more`
/// appended.
pub(crate) fn scenario(more: &str) -> Scenario {
    let text = format!(
        "title = \"t\"\npeers = 30\nduration = \"60 s\"\n[network]\nloss = 0.01\n[join]\nwithin \
         = \"4 s\"\n[[lookup]]\ncount = 20\nat = \"6 s\"\nwithin = \"40 s\"\n\
         [[workload]]\nkind = \"publish\"\ncount = 10\nfrom = \"6 s\"\nuntil = \"30 \
         s\"\npopularity = {{ exponent = 0.0, items = 10, size = \"16 KiB\" }}\n\
         [[workload]]\nkind = \"fetch\"\ncount = 20\nfrom = \"20 s\"\nuntil = \"50 \
         s\"\npopularity = {{ exponent = 0.0, items = 10, size = \"16 KiB\" }}\n{more}"
    );
    Scenario::parse(&text, "small.toml".as_ref()).unwrap()
}

/// Misdirects lookups: most peers equivocate, returning a different half of their contacts to each
/// requester, and each record has only two replicas.
pub(crate) const LIARS: &str = "[kademlia]\nk = 2\n[[fault]]\nkind = \"byzantine\"\nbehaviour \
                                = \"equivocate\"\nwho = { range = \"0..20\" }\nat = \"5 s\"\n";

/// Workloads that put, replace and get values.
const VALUES: &str = "[[workload]]\nkind = \"put\"\ncount = 30\nfrom = \"6 s\"\npopularity = { \
                      exponent = 1.0, items = 10, size = \"64 B\" }\n\
                      [[workload]]\nkind = \"get\"\ncount = 30\nfrom = \"20 s\"\npopularity = { \
                      exponent = 1.0, items = 10, size = \"64 B\" }\n";

fn broken(scenario: &Scenario, seed: u64, invariants: &str) -> Option<Violation> {
    let mut run: WatchedRun<Off> =
        Run::watched(scenario.clone(), seed, Off, &invariants.parse().unwrap()).unwrap();
    run.run_watched(|_| true)
}

#[test]
fn all_invariants_hold_under_random_faults() {
    let scenario = scenario(&format!("[kademlia]\nk = 8\n{VALUES}"));
    for seed in seeds(0..sized(12, 40)) {
        let drawn = Drawing {
            most: 8,
            byzantine: seed % 4 == 0,
        }
        .draw(&scenario, seed);
        assert_eq!(
            broken(&drawn, seed, "all"),
            None,
            "{}",
            drawn.to_toml().unwrap()
        );
    }
}

#[test]
fn all_invariants_hold_under_every_kind_of_fault_in_long_tier() {
    let all_faults =
        Scenario::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../labs/bad-day.toml"))
            .unwrap();
    assert_eq!(broken(&all_faults, 3, "all"), None);
}

#[test]
fn misrouting_liars_violate_the_values_invariant_reproducibly() {
    let scenario = scenario(LIARS);
    let seeds: Vec<u64> = (0..8)
        .filter(|seed| broken(&scenario, *seed, "values").is_some())
        .collect();
    let seed = *seeds
        .first()
        .expect("with two thirds liars and k = 2 something cannot be found");
    let violation = broken(&scenario, seed, "all").unwrap();
    assert_eq!(
        (violation.law, violation.at_look, violation.time),
        ("values", true, Time::from_secs(60))
    );
    assert!(
        violation.expected.contains("of the closest hold it")
            && violation
                .found
                .starts_with(&violation.peer.unwrap().to_string()),
        "{violation}"
    );
    assert_eq!(
        broken(&scenario, seed, "values"),
        Some(violation.clone()),
        "other laws make no difference"
    );
    // Recording makes no difference either.
    let recorder = Counting::new(Capture::Summary);
    let mut recorded = Run::watched(scenario, seed, recorder, &Invariants::all()).unwrap();
    assert_eq!(recorded.run_watched(|_| true).as_ref(), Some(&violation));
    assert_eq!(
        recorded.into_recorder().unwrap().into_inner().total(),
        violation.record.unwrap() + 1
    );
}

#[test]
fn the_values_invariant_covers_puts() {
    let mut scenario = scenario(&format!("{LIARS}{VALUES}"));
    scenario
        .workload
        .retain(|workload| matches!(workload.what, Operation::Put(_)));
    let violation = (0..8)
        .find_map(|seed| broken(&scenario, seed, "values"))
        .expect("with two thirds liars and k = 2 some value cannot be found");
    assert!(
        violation.expected.contains(" put under /lab/10/64/"),
        "{violation}"
    );
    // Without Byzantine peers, every replaced value is found in its newest version.
    scenario.fault.clear();
    assert_eq!(
        (0..8).find_map(|seed| broken(&scenario, seed, "values")),
        None
    );
}

#[test]
fn a_network_that_was_split_while_its_peers_joined_keeps_its_values() {
    // Regression: each half had full routing tables, with no contact in the other half.
    let split = "title = \"t\"\npeers = 7\nduration = \"16 s\"\n[[workload]]\nkind \
                 = \"publish\"\ncount = 1\nfrom = \"15 s\"\n\
                 popularity = { exponent = 0.0, items = 1, size = \"1 KiB\" }\n[[fault]]\nkind \
                 = \"partition\"\nat = \"5 s\"\none_way = true\nsides = [{ range = \"0..4\" }]\n";
    assert_eq!(
        broken(
            &Scenario::parse(split, "split.toml".as_ref()).unwrap(),
            34,
            "values"
        ),
        None
    );
}

/// 35 peers with k = 8, of whom half turn Byzantine.
fn half_malicious(seconds: u32, workload: &str, fault: &str) -> Scenario {
    let text = format!(
        "title = \"t\"\npeers = 35\nduration = \"{seconds} s\"\n[network]\nloss = \
         0.01\n[kademlia]\nk = 8\n[join]\nwithin = \"4 s\"\n\
         [[workload]]\ncount = 7\nfrom = \"6 s\"\n{workload}\n[[fault]]\nkind \
         = \"byzantine\"\n{fault}\n"
    );
    Scenario::parse(&text, "half.toml".as_ref()).unwrap()
}

#[test]
fn a_peer_with_only_late_bootstrap_contacts_finds_values() {
    // Regression: a lookup whose three contacts had exceeded the soft timeout ended before they
    // answered, and so did every later lookup.
    let workload =
        "kind = \"publish\"\npopularity = { exponent = 0.0, items = 1, size = \"1 KiB\" }";
    let late =
        "behaviour = \"delay\"\nextra = \"8 s\"\nat = \"2.8 s\"\nwho = { range = \"17..33\" }";
    assert_eq!(
        broken(&half_malicious(22, workload, late), 1522, "values"),
        None
    );
}

#[test]
fn contacts_that_turn_into_liars_do_not_hide_half_of_the_network_for_ever() {
    // Regression: a bucket was full of contacts that answered with no peers, and were never
    // evicted.
    let workload = "kind = \"put\"\npopularity = { exponent = 1.0, items = 10, size = \"64 B\" }";
    let liars =
        "behaviour = \"lie\"\nlie = \"contacts\"\nat = \"20.3 s\"\nwho = { range = \"15..32\" }";
    assert_eq!(
        broken(&half_malicious(43, workload, liars), 394, "values"),
        None
    );
}

#[test]
fn a_peer_that_joined_only_through_liars_is_exempt() {
    // Each new peer knows three others, and 13 of 32 return only each other from the start. With
    // seed 3449, p30 knows p15, p16 and p20.
    let text = "title = \"t\"\npeers = 32\nduration = \"12 s\"\n[network]\nloss = \
                0.01\n[kademlia]\nk = 8\n[join]\nwithin = \"4 s\"\n\
                [[workload]]\nkind = \"put\"\ncount = 14\nfrom = \"6 s\"\npopularity = { exponent \
                = 1.0, items = 8, size = \"64 B\" }\n\
                [[fault]]\nkind = \"byzantine\"\nbehaviour = \"lie\"\nlie = \"contacts\"\nat \
                = \"600 ms\"\nwho = { range = \"12..25\" }\n";
    let scenario = Scenario::parse(text, "liars.toml".as_ref()).unwrap();
    assert_eq!(
        sized(3448..3452, 3440..3460).find_map(|seed| broken(&scenario, seed, "values")),
        None
    );
}

#[test]
fn disconnected_components_are_exempt() {
    // Half of the network crashes while the other half joins through it. Peers whose contacts have
    // all crashed form a separate network.
    let dead = "title = \"t\"\npeers = 18\nduration = \"17 s\"\n[network]\nlatency = { kind \
                = \"log-normal\", median = \"40 ms\", sigma = 0.5, min = \"2 ms\" \
                }\n[kademlia]\nk = 8\n[[workload]]\nkind = \"publish\"\ncount = 5\nfrom = \"15 \
                s\"\n\
                popularity = { exponent = 0.0, items = 2, size = \"1 KiB\" }\n[[fault]]\nkind \
                = \"crash\"\nat = \"5 s\"\nwho = { range = \"0..8\" }\n";
    let scenario = Scenario::parse(dead, "dead.toml".as_ref()).unwrap();
    assert_eq!(broken(&scenario, 1163, "values"), None);
}

#[test]
fn a_run_can_be_stopped_from_outside() {
    let mut run: WatchedRun<Off> = Run::watched(scenario(""), 1, Off, &Invariants::all()).unwrap();
    assert_eq!(run.run_watched(|now| now < Time::from_secs(30)), None);
    let ended = run.simulation().now();
    assert!(
        ended >= Time::from_secs(30) && ended < Time::from_secs(31),
        "{ended:?}"
    );
}

/// A validator that panics on the value `poison`.
struct Fragile;

impl Validator for Fragile {
    fn validate(&self, _: &[u8], value: &[u8], _: Time) -> Result<(), Invalid> {
        assert!(value != b"poison", "poisoned");
        Ok(())
    }
}

#[test]
fn a_panic_in_the_stack_is_its_peers_crash_and_is_found() {
    let mut config = Config::default();
    config.kad.validators = Validators::none().with("fragile", Fragile);
    let recorder = Watch::new(Off)
        .with(NoPanic)
        .with(Tables)
        .every(Duration::from_secs(1));
    let setup = Start {
        seed: 1,
        config,
        network: Network::default(),
        frames: Frames::of(Wire),
        recorder,
    };
    let mut simulation: Simulation<Stack, LabHost, _> = Simulation::start(setup).unwrap();
    let catalogue = Catalogue::new(Vec::new());
    for i in 0..5 {
        let stack = Stack::new(simulation.config());
        let peer = simulation.join_at(Time::ZERO, stack, LabHost::new(Arc::clone(&catalogue)));
        let contacts = if i == 0 { vec![] } else { vec![Peer(0)] };
        simulation
            .command_at(Time::from_secs(i), peer, Command::Join { contacts })
            .unwrap();
    }
    for (at, value) in [(10, "fine"), (20, "poison")] {
        let command = Command::PutValue {
            tag: at,
            key: b"/fragile/x".to_vec(),
            value: value.into(),
        };
        simulation
            .command_at(Time::from_secs(at), Peer(3), command)
            .unwrap();
    }
    let violation = simulation
        .run_watched(Time::from_secs(60))
        .cloned()
        .expect("a handler panics");
    assert_eq!(
        (violation.law, violation.peer, violation.time),
        ("panic", Some(Peer(3)), Time::from_secs(20))
    );
    assert!(violation.found.contains("poisoned"), "{violation}");
    assert_eq!(simulation.panics().len(), 1);
}

#[test]
fn invariant_names_are_deduplicated_and_unknown_ones_are_rejected() {
    assert_eq!(
        "values, tables,values"
            .parse::<Invariants>()
            .unwrap()
            .to_string(),
        "tables,values"
    );
    assert_eq!("all".parse::<Invariants>().unwrap(), Invariants::all());
    assert_eq!(Invariants::all().to_string(), "all");
    let error = "tables,gravity"
        .parse::<Invariants>()
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("no law `gravity`")
            && error.contains("conservation, silence, panic, tables, blocks, values"),
        "{error}"
    );
    for invariant in InvariantName::ALL {
        assert_eq!(
            invariant.name().parse::<Invariants>().unwrap(),
            Invariants::only(invariant)
        );
    }
}

#[test]
fn a_replay_is_a_command_that_a_shell_understands() {
    let plain = Replay::of("labs/bad-day.toml".as_ref(), 7, "values");
    assert_eq!(
        plain.to_string(),
        "peerglass sim labs/bad-day.toml --seed 7 --check values"
    );
    let dashed = Replay::of("-x.toml".as_ref(), 7, "values").to_string();
    assert_eq!(dashed, "peerglass sim ./-x.toml --seed 7 --check values");
    let odd = Replay {
        peers: Some(9),
        full: true,
        ..Replay::of("it's a lab.toml".as_ref(), 7, "silence")
    };
    assert_eq!(
        odd.to_string(),
        "peerglass sim 'it'\\''s a lab.toml' --seed 7 --peers 9 --capture full --check silence"
    );
}
