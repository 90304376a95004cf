//! A user-defined protocol in one file: its state machine, its wire format and its scenario
//! adapter. It needs no other change to run under every network, fault, churn model and invariant.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use peerglass_core::codec::Codec;
use peerglass_core::wire::{Directory, FieldReader, WireError, put_varint_field};
use peerglass_core::{Cx, Describe, Fields, Peer, Protocol};
use peerglass_lab::hunt::{Drawing, Hunt};
use peerglass_lab::invariants::Invariants;
use peerglass_lab::runner::AnyProtocol;
use peerglass_lab::search::{self, Happens, Limits, Options, Searcher};
use peerglass_lab::subject::{Ask, Ended, Heard, Operation, Seen, Subject, row};
use peerglass_lab::summary::{Amount, Measure, Report};
use peerglass_lab::units::Span;
use peerglass_lab::{Findings, Scenario};
use peerglass_sim::invariants::{Breach, Invariant, Shown, Verdict};
use peerglass_sim::{Frames, Violation};
use peerglass_trace::{Off, Recorder};
use serde::Deserialize;

/// Pings other peers, and retries after a timeout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Ping {
    /// The number, target and attempts of each unanswered ping.
    open: Vec<(u64, Peer, u32)>,
}

#[derive(Clone, Debug)]
struct Config {
    patience: Duration,
    tries: u32,
    /// A deliberate bug: any pong is accepted, even one that is not awaited.
    takes_any: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Message {
    Ping(u64),
    Pong(u64),
}

/// The timeout of the ping with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Late(u64);

#[derive(Clone, Debug)]
struct Call {
    number: u64,
    to: Peer,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Event {
    Answered { number: u64, tries: u32 },
    GaveUp { number: u64 },
}

impl Ping {
    fn ask(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(at) = self.open.iter().position(|(open, ..)| *open == number) else {
            return;
        };
        let Config {
            patience, tries, ..
        } = *cx.config();
        let (_, to, tried) = &mut self.open[at];
        if *tried == tries {
            self.open.remove(at);
            return cx.emit(Event::GaveUp { number });
        }
        *tried += 1;
        cx.send(*to, Message::Ping(number));
        cx.wake_in(patience, Late(number));
    }
}

impl Protocol for Ping {
    type Config = Config;
    type Message = Message;
    type Timer = Late;
    type Command = Call;
    type Event = Event;

    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Ping(number) => cx.send(from, Message::Pong(number)),
            Message::Pong(number) => {
                if let Some(at) = self.open.iter().position(|(open, ..)| *open == number) {
                    let (_, _, tries) = self.open.remove(at);
                    cx.emit(Event::Answered { number, tries });
                } else if cx.config().takes_any {
                    cx.emit(Event::Answered { number, tries: 0 });
                }
            }
        }
    }

    fn on_timer(&mut self, Late(number): Late, cx: &mut Cx<'_, Self>) {
        self.ask(number, cx);
    }

    fn on_command(&mut self, Call { number, to }: Call, cx: &mut Cx<'_, Self>) {
        self.open.push((number, to, 0));
        self.ask(number, cx);
    }

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.open.iter().for_each(|(_, peer, _)| visit(*peer));
    }
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Ping(_) => "PING",
            Message::Pong(_) => "PONG",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        let (Message::Ping(number) | Message::Pong(number)) = self;
        fields.add("number", *number);
    }
}

impl Describe for Late {
    fn name(&self) -> &'static str {
        "late"
    }
}

impl Describe for Call {
    fn name(&self) -> &'static str {
        "ping"
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Answered { .. } => "answered",
            Event::GaveUp { .. } => "gave_up",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        let (Event::Answered { number, .. } | Event::GaveUp { number }) = self;
        fields.add("number", *number);
    }
}

/// Field 1 is the number of a ping, field 2 that of a pong.
struct Wire;

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        "ping"
    }

    fn encode(&self, message: &Message, _: &dyn Directory, out: &mut Vec<u8>) {
        match message {
            Message::Ping(number) => put_varint_field(out, 1, *number),
            Message::Pong(number) => put_varint_field(out, 2, *number),
        }
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Message, WireError> {
        match FieldReader::new(body).next()? {
            Some((1, number)) => Ok(Message::Ping(number.varint()?)),
            Some((2, number)) => Ok(Message::Pong(number.varint()?)),
            _ => Err(WireError::Invalid("neither ping nor pong")),
        }
    }
}

/// `[ping]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Pings {
    patience: Span,
    tries: u32,
    takes_any: bool,
}

impl Default for Pings {
    fn default() -> Self {
        Self {
            patience: Span(Duration::from_millis(500)),
            tries: 5,
            takes_any: false,
        }
    }
}

impl Subject for Pings {
    type Protocol = Ping;

    const NAME: &'static str = "ping";
    const OPERATIONS: &'static [Operation<Call>] = &[Operation {
        kind: "ping",
        ask: |mut ask: Ask<'_>| Call {
            number: ask.number,
            to: ask.other(),
        },
    }];
    const LAWS: &'static [&'static str] = &["brevity", "once"];
    const SEARCH: Option<Searcher> = Some(search::of::<Self>);

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        (self.tries == 0).then(|| ("tries", "tries must be 1 or more".to_owned()))
    }

    fn config(&self, _: &Scenario) -> Config {
        Config {
            patience: self.patience.0,
            tries: self.tries,
            takes_any: self.takes_any,
        }
    }

    fn frames(&self) -> Frames<Message> {
        Frames::of(Wire)
    }

    fn peer(&self, _: &Config, _: Peer) -> Ping {
        Ping::default()
    }

    fn ended(event: &Event) -> Option<Ended> {
        Some(match *event {
            Event::Answered { number, .. } => Ended { number, well: true },
            Event::GaveUp { number } => Ended {
                number,
                well: false,
            },
        })
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let events = seen.peers.iter().flat_map(|peer| peer.events);
        let retried =
            |(_, event): &&(_, Event)| matches!(event, Event::Answered { tries: 2.., .. });
        vec![Measure {
            name: "retried",
            amount: Amount::Count(events.filter(retried).count() as u64),
            says: "answers that it took more than one ping to get",
        }]
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Ping, Heard<Ping>>>> {
        Some(match name {
            "once" => Box::new(Once),
            _ => Box::new(Brevity),
        })
    }
}

/// Invariant: no peer has a hundred pings pending.
struct Brevity;

impl Invariant<Ping, Heard<Ping>> for Brevity {
    fn name(&self) -> &'static str {
        "brevity"
    }

    fn says(&self) -> &'static str {
        "nobody waits for a hundred answers at once"
    }

    fn on_peers(&mut self, peers: &[Shown<'_, Ping, Heard<Ping>>]) -> Verdict {
        match peers.iter().find(|seen| seen.protocol.open.len() >= 100) {
            Some(seen) => {
                let found = format!("{} questions", seen.protocol.open.len());
                Err(Breach::new("fewer than 100 open questions", found).of(seen.peer))
            }
            None => Ok(()),
        }
    }
}

/// Invariant: no peer reports an answer twice.
struct Once;

impl Invariant<Ping, Heard<Ping>> for Once {
    fn name(&self) -> &'static str {
        "once"
    }

    fn says(&self) -> &'static str {
        "each question has one answer"
    }

    fn on_peers(&mut self, peers: &[Shown<'_, Ping, Heard<Ping>>]) -> Verdict {
        for seen in peers {
            let mut ended = BTreeSet::new();
            for (_, event) in seen.host.events() {
                let (Event::Answered { number, .. } | Event::GaveUp { number }) = event;
                if !ended.insert(number) {
                    let found = format!("two for question {number}");
                    return Err(Breach::new("one answer", found).of(seen.peer));
                }
            }
        }
        Ok(())
    }
}

const PROTOCOLS: &[&dyn AnyProtocol] = &[row::<Pings>()];

const TEXT: &str = r#"
title = "Who answers?"
protocol = "ping"
peers = 40
duration = "60 s"
[network]
loss = 0.2
[ping]
patience = "300 ms"
[[workload]]
kind = "ping"
rate = "20 /s"
from = "10 s"
until = "50 s"
"#;

fn scenario(text: &str) -> Result<Scenario, String> {
    let file = Path::new("ping.toml");
    Scenario::parse_about(text, file, PROTOCOLS).map_err(|error| error.to_string())
}

#[test]
fn invariant_names_and_hints_come_from_the_given_protocols() {
    let invariants = Invariants::parse_about("once, panic", PROTOCOLS).unwrap();
    assert!(invariants.wants("once") && !invariants.wants("brevity"));
    assert!("brevity".parse::<Invariants>().is_err());
    let unknown = Invariants::parse_about("twice", PROTOCOLS).unwrap_err();
    assert!(unknown.to_string().contains("brevity, once"), "{unknown}");

    let unnamed = "title = \"t\"\npeers = 3\nduration = \"9 s\"\n[ping]\n";
    let hint = scenario(unnamed).unwrap_err();
    assert!(hint.ends_with("protocol = \"ping\""), "{hint}");
}

fn run(
    text: &str,
    recorder: Box<dyn Recorder>,
    invariants: Option<&Invariants>,
) -> (Report, Option<Violation>) {
    let scenario = scenario(text).expect("the scenario is right");
    let mut run = scenario
        .start(1, recorder, invariants)
        .expect("it can be run");
    let violation = run.run(1, &mut |_| true);
    let Findings::Other(report) = run.findings() else {
        panic!("it shares no files");
    };
    (*report, violation)
}

#[test]
fn a_protocol_of_ones_own_is_asked_counted_and_measured() {
    let (report, _) = run(TEXT, Box::new(Off), None);
    let pings = &report.operations["ping"];
    assert!(pings.asked > 600 && pings.absent == 0, "{report}");
    // Two packets in ten are lost, so 36 of 100 questions or their answers are: all five tries of
    // one question fail in 0.6 % of cases.
    assert!(pings.succeeded * 100 > pings.asked * 97, "{report}");
    std::assert_matches!(report.measures[0].amount, Amount::Count(100..), "{report}");
    let sent = report.messages["PING"].sent as usize;
    assert!(sent > pings.asked + pings.asked / 3, "{report}");
    let text = report.to_string();
    assert!(
        text.contains("answers that it took more than one ping to get"),
        "{text}"
    );
}

#[test]
fn operations_of_peers_that_are_away_are_counted_apart() {
    let half = format!(
        "{TEXT}[[fault]]\nkind = \"crash\"\nat = \"10 s\"\nwho = {{ range = \"0..20\" }}\n"
    );
    let (report, _) = run(&half, Box::new(Off), None);
    let pings = &report.operations["ping"];
    assert!(pings.absent * 3 > pings.asked, "{report}");
    assert_eq!(
        pings.made(),
        pings.succeeded + pings.failed + pings.under_way,
        "{report}"
    );
}

#[test]
fn the_same_seed_gives_the_same_records_and_a_written_scenario_the_same_run() {
    let written = scenario(TEXT)
        .expect("the scenario is right")
        .to_toml()
        .expect("it is written");
    assert!(
        written.contains("protocol = \"ping\"") && written.contains("[ping]"),
        "{written}"
    );
    let read = scenario(&written).expect("what was written is read");
    assert_eq!(read, scenario(TEXT).expect("the scenario is right"));
    assert_eq!(
        run(TEXT, Box::new(Off), None).0,
        run(&written, Box::new(Off), None).0
    );
}

#[test]
fn invariants_and_hunts_work_for_it() {
    let all = Invariants::all();
    assert_eq!(run(TEXT, Box::new(Off), Some(&all)).1, None);
    // No peer answers p0, so all its pings are pending for half a minute.
    let busy = format!(
        "{}[[fault]]\nkind = \"partition\"\nat = \"5 s\"\nsides = [{{ peers = [0] }}]\n",
        TEXT.replace(
            "until = \"50 s\"",
            "until = \"50 s\"\nwho = { peers = [0] }"
        )
        .replace("300 ms", "10 s")
    );
    let drawing = Drawing {
        most: 3,
        byzantine: true,
    };
    let hunt = Hunt::new(scenario(&busy).expect("it is right"), all, drawing).expect("it is ready");
    let outcome = hunt.run(0..3, 1, false, &()).expect("it can be run");
    let found = outcome.found.first().expect("the law is broken at once");
    assert_eq!(found.violation.law, "brevity");
    let shrunk = hunt.shrink(found, 60, &()).expect("it can be run");
    assert!(shrunk.scenario.fault.len() <= 1, "{:?}", shrunk.scenario);
}

/// Two peers, and one question.
const SMALL: &str = r#"
title = "One question"
protocol = "ping"
peers = 2
duration = "10 s"
[ping]
tries = 2
takes_any = true
[[workload]]
kind = "ping"
count = 1
from = "1 s"
until = "2 s"
who = { peers = [0] }
"#;

fn options(faults: u32) -> Options {
    Options {
        laws: Invariants::all(),
        reach: None,
        limits: Limits {
            surprises: faults,
            ..Limits::default()
        },
    }
}

#[test]
fn every_order_of_events_is_searched_and_what_is_found_runs_again() {
    let sound = scenario(&SMALL.replace("true", "false")).expect("it is right");
    let searched = sound.search(&options(3), &mut |_| true);
    let searched = searched.expect("it can be searched");
    assert!(
        searched.found.is_none() && searched.states > 100,
        "{searched:?}"
    );

    let wrong = scenario(SMALL).expect("it is right");
    let searched = wrong.search(&options(2), &mut |_| true);
    let found = searched.expect("it can be searched").found;
    let found = found.expect("an answer that comes twice is told twice");
    assert_eq!((found.law, found.surprises), (Some("once"), 1), "{found}");
    // Both come up; a question, its ping, the pong, and once more the pong or what led to it.
    assert!(found.order.len() <= 7, "{found}");
    let copies = |happens| found.order.iter().any(|turn| turn.what == happens);
    assert!(copies(Happens::Copy) || copies(Happens::Timer), "{found}");

    let case = wrong.in_order(&found).to_toml().expect("it is written");
    assert!(case.contains("[[order]]"), "{case}");
    let (report, violation) = run(&case, Box::new(Off), Some(&Invariants::all()));
    assert_eq!(violation.expect("it breaks again").law, "once");
    assert_eq!(report.messages["PING"].sent, 1, "{report}");
    let impossible = case.replace("what = \"ask\"", "what = \"crash\"");
    let refused = scenario(&impossible)
        .expect("it can be read")
        .start(1, Box::new(Off), None);
    let refused = refused.err().expect("nobody was asked").to_string();
    assert!(refused.contains("of [[order]] is impossible"), "{refused}");
}

#[test]
fn a_way_to_give_up_is_found_and_its_losses_happen_again() {
    let mut wanted = options(2);
    wanted.reach = Some("gave_up".to_owned());
    wanted.limits.kinds = vec![peerglass_check::InjectedFault::Lost];
    let small = scenario(SMALL).expect("it is right");
    let searched = small.search(&wanted, &mut |_| true);
    let found = searched.expect("it can be searched").found;
    let found = found.expect("both tries can be lost");
    assert_eq!((found.law, found.surprises), (None, 2), "{found}");
    let case = small.in_order(&found).to_toml().expect("it is written");
    let (report, _) = run(&case, Box::new(Off), None);
    let pings = &report.messages["PING"];
    assert_eq!((pings.sent, pings.delivered), (2, 0), "{report}");
    assert_eq!(report.dropped.values().sum::<u64>(), 2, "{report}");
}

#[test]
fn a_search_that_runs_out_of_states_does_not_call_itself_complete() {
    let sound = scenario(&SMALL.replace("true", "false")).expect("it is right");
    let mut wanted = options(3);
    for states in 3..100 {
        wanted.limits.states = states;
        let searched = sound.search(&wanted, &mut |_| true);
        let searched = searched.expect("it can be searched");
        assert_eq!((searched.states, searched.is_complete), (states, false));
        assert!(searched.covered.contains("events"), "{searched:?}");
    }
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (from, to, expected) in [
        (
            "\"ping\"\npeers",
            "\"pong\"\npeers",
            "ping.toml:3:12: there is no protocol `pong`: there are ping; did you mean `ping`?",
        ),
        (
            "patience = ",
            "patince = ",
            "ping.toml:9:1: unknown field `patince`, expected one of `patience`, `tries`, `takes_any`",
        ),
        (
            "\"300 ms\"",
            "\"300 mx\"",
            "ping.toml:9:12: `mx` is not a unit",
        ),
        (
            "[ping]",
            "[ping]\ntries = 0",
            "ping.toml:9: tries must be 1 or more",
        ),
        (
            "kind = \"ping\"",
            "kind = \"pin\"",
            "ping.toml:11: peers of `ping` accept no request `pin`: there are ping",
        ),
        (
            "[ping]",
            "[[lookup]]\ncount = 1\nat = \"1 s\"\n[ping]",
            "[lookup] is for scenarios that share files, and this one is about `ping`",
        ),
    ] {
        assert!(TEXT.contains(from), "{from}");
        let error = scenario(&TEXT.replace(from, to)).expect_err(to);
        assert!(error.contains(expected), "{error}\nnot {expected}");
    }
    let foreign = scenario(TEXT).expect("the scenario is right").start(
        1,
        Box::new(Off),
        Some(&"tables".parse().expect("there is such a law")),
    );
    let error = foreign.err().expect("pings have no tables").to_string();
    assert!(
        error.contains("`ping` has no law `tables`: there are conservation"),
        "{error}"
    );
}
