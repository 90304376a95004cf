//! Byzantine behaviours that protocols define: what they break, and what the records say of them.

use std::collections::BTreeSet;

use peerglass_core::Peer;
use peerglass_lab::Scenario;
use peerglass_lab::invariants::Invariants;
use peerglass_trace::{Off, Record, What};
use test_support::page;

use super::run_records::RunRecords;

const LAB: &str = "labs/byzantine-leader.toml";
const EQUIVOCATE: &str = "behaviour = \"equivocate\"";

fn lie(about: &str) -> String {
    format!("behaviour = \"lie\"\nlie = \"{about}\"")
}

/// Returns a scenario of twenty peers, of which the first five are Byzantine.
fn with_liars(protocol: &str, behaviour: &str, more: &str) -> String {
    format!(
        "title = \"liars\"\nprotocol = \"{protocol}\"\npeers = 20\nduration = \"90 s\"\n{more}\n\
         [[fault]]\nkind = \"byzantine\"\n{behaviour}\nwho = {{ range = \"0..5\" }}\nat = \"30 s\"\n"
    )
}

/// Returns the `sent` records that an `altered` record names as its cause.
fn altered(recorded: &RunRecords) -> Vec<&Record> {
    let marks = recorded.records.iter();
    let marks = marks.filter(|mark| {
        matches!(
            mark.what,
            What::Fault {
                name: "altered",
                ..
            }
        )
    });
    marks
        .map(|mark| &recorded.records[mark.cause.expect("it has one") as usize])
        .collect()
}

fn receivers(sent: &[&Record]) -> BTreeSet<u32> {
    let receiver = |record: &&Record| match record.what {
        What::Sent { to, .. } => to.0,
        _ => panic!("{record:?} is no message"),
    };
    sent.iter().map(receiver).collect()
}

fn violated(text: &str, invariant: &str) -> bool {
    let scenario = Scenario::parse(text, "x.toml".as_ref()).expect("it is right");
    let (seed, invariants): (u64, Invariants) =
        (scenario.seed, invariant.parse().expect("it is a law"));
    let run = scenario.start(seed, Box::new(Off), Some(&invariants));
    run.expect("it can be run").run(1, &mut |_| true).is_some()
}

#[test]
fn exactly_the_messages_with_forged_bytes_are_recorded_as_altered() {
    let recorded = RunRecords::of(&page(LAB), 6);
    // Commands are small numbers of eight bytes, and a forgery inverts the first.
    let is_forged = |record: &&Record| match &record.what {
        What::Sent { message, .. } => message.wire.windows(4).any(|at| at == [0xff, 0, 0, 0]),
        _ => false,
    };
    let forged: Vec<&Record> = recorded.records.iter().filter(is_forged).collect();
    assert_eq!(altered(&recorded), forged);
    assert_eq!(receivers(&forged), BTreeSet::from([1, 3]));
    assert_eq!(
        recorded.numbers["measures.conflicts"],
        forged.len() as f64 / 2.0
    );
    let marked = recorded.records.iter();
    let marked = marked.filter(|it| {
        matches!(
            it.what,
            What::Fault {
                name: "byzantine",
                ..
            }
        )
    });
    assert_eq!(marked.map(|it| it.peer).collect::<Vec<_>>(), [Peer(0)]);
}

#[test]
fn one_lying_raft_leader_violates_safety_and_a_silent_one_does_not() {
    let lab = page(LAB);
    assert!(violated(&lab, "state-machine-safety"));
    assert!(violated(
        &lab.replace(EQUIVOCATE, &lie("values")),
        "log-matching"
    ));
    let silent = lab.replace(EQUIVOCATE, "behaviour = \"silent\"");
    assert!(!violated(&silent, "all"));
    let recorded = RunRecords::of(&silent, 6);
    assert_eq!(recorded.numbers["measures.conflicts"], 0.0);
    assert!(recorded.numbers["measures.elections"] > 1.0);
}

/// The bridge reaches both sides of a partition. Its one honest vote can elect only one of them.
#[test]
fn a_raft_server_that_votes_twice_elects_two_leaders_in_one_term() {
    let text = |seed: u64, fault: &str| {
        format!(
            "title = \"two votes\"\nprotocol = \"raft\"\npeers = 3\nseed = {seed}\nduration = \"3 s\"\n\
             [join]\nwithin = \"0 s\"\n[[fault]]\nkind = \"partition\"\nat = \"0 s\"\n\
             sides = [{{ peers = [1] }}, {{ peers = [2] }}]\nbridge = {{ peers = [0] }}\n{fault}"
        )
    };
    let liar = format!(
        "[[fault]]\nkind = \"byzantine\"\n{EQUIVOCATE}\nwho = {{ peers = [0] }}\nat = \"0 s\""
    );
    let breaks = |fault: &str| (0..20).any(|seed| violated(&text(seed, fault), "election-safety"));
    assert!(breaks(&liar));
    assert!(!breaks(""));
}

#[test]
fn lying_swim_members_have_living_ones_declared_dead() {
    let thrown_out = |recorded: &RunRecords| recorded.numbers["measures.thrown_out"];
    let harmless = "behaviour = \"delay\"\nextra = \"1 ms\"";
    assert_eq!(
        thrown_out(&RunRecords::of(&with_liars("swim", harmless, ""), 1)),
        0.0
    );
    assert!(
        thrown_out(&RunRecords::of(
            &with_liars("swim", &lie("contacts"), ""),
            1
        )) > 0.0
    );
    let two_faced = RunRecords::of(&with_liars("swim", EQUIVOCATE, ""), 1);
    assert!(thrown_out(&two_faced) > 0.0);
    assert!(receivers(&altered(&two_faced)).iter().all(|to| to % 2 == 1));
}

#[test]
fn lying_chord_peers_mislead_searches() {
    let workload = "[[workload]]\nkind = \"announce\"\ncount = 20\nfrom = \"50 s\"\nuntil = \"55 s\"\n\
                    [[workload]]\nkind = \"find\"\ncount = 100\nfrom = \"60 s\"\nuntil = \"80 s\"";
    let found = |behaviour: &str| {
        RunRecords::of(&with_liars("chord", behaviour, workload), 1).numbers["measures.found"]
    };
    let honest = found("behaviour = \"delay\"\nextra = \"1 ms\"");
    let some = found(EQUIVOCATE);
    let all = found(&lie("providers"));
    assert!(all < some && some < honest, "{all}, {some}, {honest}");
}

#[test]
fn lies_in_file_sharing_are_recorded_as_altered() {
    let lookups = "[[lookup]]\ncount = 10\nat = \"40 s\"";
    let recorded = RunRecords::of(&with_liars("files", &lie("contacts"), lookups), 1);
    let liars: BTreeSet<u32> = altered(&recorded).iter().map(|sent| sent.peer.0).collect();
    assert_eq!(liars, (0..5).collect());
}

#[test]
fn a_behaviour_that_a_protocol_does_not_define_is_refused_with_those_that_it_does() {
    let refusal = |protocol, behaviour: &str| {
        let parsed = Scenario::parse(&with_liars(protocol, behaviour, ""), "x.toml".as_ref());
        parsed.expect_err("it is not defined").to_string()
    };
    let why = refusal("mail", EQUIVOCATE);
    assert!(
        why.contains("`mail` does not define the Byzantine behaviour `equivocate`"),
        "{why}"
    );
    assert!(why.ends_with("\"delay\", \"drop\""), "{why}");
    let why = refusal("raft", &lie("contacts"));
    assert!(
        why.ends_with("\"equivocate\", \"lie\" with lie = \"values\""),
        "{why}"
    );
}
