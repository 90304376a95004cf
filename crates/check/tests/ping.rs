//! A client that asks, a server that answers: right with retries, and wrong in small ways.

use core::time::Duration;

use peerglass_check::native::ReadsClock;
use peerglass_check::search::Invariants;
use peerglass_check::{Gap, Gaps, InjectedFault, Limits, Native, Report, View, check, explore};
use peerglass_core::{Cx, Describe, Peer, Protocol};

/// A planted bug, or a behaviour that causes a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Bug {
    None,
    /// It takes every answer for a new one.
    TakesAny,
    /// It asks only once.
    NeverRetries,
    /// As the server, it answers only the first ping.
    AnswersOnce,
    /// It does not ask between its second and its fourth second.
    Pauses,
    /// It draws a random number.
    Jitters,
    /// It reads its own key.
    ReadsKey,
    /// It also pings a peer that does not exist.
    PingsUnknownPeer,
    /// It panics.
    Panics,
    /// It sends each ping 40 times.
    Floods,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Ping {
    bug: Bug,
    sent: u32,
    waiting: Vec<(u32, Peer)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Message {
    Ping(u32),
    Pong(u32),
}

impl Describe for Message {
    fn name(&self) -> &'static str {
        match self {
            Message::Ping(_) => "PING",
            Message::Pong(_) => "PONG",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Number(u32);

impl Describe for Number {
    fn name(&self) -> &'static str {
        "number"
    }
}

#[derive(Clone)]
struct Ask(Peer);

impl Describe for Ask {
    fn name(&self) -> &'static str {
        "ask"
    }
}

impl Protocol for Ping {
    type Config = ();
    type Message = Message;
    type Timer = Number;
    type Command = Ask;
    type Event = Number;

    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    fn on_command(&mut self, Ask(to): Ask, cx: &mut Cx<'_, Self>) {
        match self.bug {
            Bug::Pauses if (2..4).contains(&cx.now().as_secs()) => return,
            Bug::Jitters => _ = cx.rng().bits(),
            Bug::ReadsKey => _ = cx.key(cx.me()),
            Bug::PingsUnknownPeer => cx.send(Peer(9), Message::Ping(0)),
            Bug::Panics => panic!("planted"),
            Bug::Floods => (1..40).for_each(|_| cx.send(to, Message::Ping(1))),
            _ => {}
        }
        self.sent += 1;
        self.waiting.push((self.sent, to));
        self.on_timer(Number(self.sent), cx);
    }

    fn on_timer(&mut self, Number(n): Number, cx: &mut Cx<'_, Self>) {
        let Some((_, to)) = self.waiting.iter().find(|(waiting, _)| *waiting == n) else {
            return;
        };
        cx.send(*to, Message::Ping(n));
        if self.bug != Bug::NeverRetries {
            cx.wake_in(Duration::from_secs(1), Number(n));
        }
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Ping(n) if self.bug == Bug::AnswersOnce => {
                if core::mem::replace(&mut self.sent, 1) == 0 {
                    cx.send(from, Message::Pong(n));
                }
            }
            Message::Ping(n) => cx.send(from, Message::Pong(n)),
            Message::Pong(n) => {
                let is_wanted = self.waiting.iter().any(|(waiting, _)| *waiting == n);
                self.waiting.retain(|(waiting, _)| *waiting != n);
                if is_wanted || self.bug == Bug::TakesAny {
                    cx.emit(Number(n));
                }
            }
        }
    }

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
    fn peers(&self, _: &mut dyn FnMut(Peer)) {}
}

type Pings = Native<Ping, Box<dyn Fn(usize) -> Ping>>;

fn with(bug: Bug) -> Pings {
    Native {
        config: (),
        fresh: Box::new(move |_| of(bug)),
        asks: vec![vec![Ask(Peer(1))], Vec::new()],
        reads_clock: false,
    }
}

fn of(bug: Bug) -> Ping {
    Ping {
        bug,
        sent: 0,
        waiting: Vec::new(),
    }
}

fn emitted_once(peers: &[View<'_, Pings>]) -> Result<Option<String>, ReadsClock> {
    let told = peers[0].told;
    let twice = told.len() > 1;
    Ok(twice.then(|| format!("p0 was told {} times", told.len())))
}

fn emitted_at_all(peers: &[View<'_, Pings>]) -> Result<Option<String>, ReadsClock> {
    Ok(peers[0]
        .told
        .is_empty()
        .then(|| "p0 was never told".to_owned()))
}

fn search(bug: Bug, faults: u32, kinds: &[InjectedFault]) -> Report<Pings> {
    let limits = Limits {
        surprises: faults,
        kinds: kinds.to_vec(),
        ..Limits::default()
    };
    let invariants = Invariants {
        always: &mut emitted_once,
        at_rest: &mut emitted_at_all,
    };
    let report = check(&with(bug), &limits, invariants, &mut |_| Ok(true));
    report.expect("it does not look at its clock")
}

const NETWORK: [InjectedFault; 3] = [
    InjectedFault::Lost,
    InjectedFault::Copied,
    InjectedFault::Early,
];

#[test]
fn retries_tolerate_two_network_faults() {
    let report = search(Bug::None, 2, &NETWORK);
    assert!(report.broken.is_none(), "{:?}", report.broken);
    assert_eq!(report.covered, Some(2));
    assert!(
        report.states > 10 && report.calls < report.states,
        "{report:?}"
    );
}

#[test]
fn a_client_that_takes_any_answer_emits_twice_after_one_duplicate() {
    let broken = search(Bug::TakesAny, 3, &NETWORK)
        .broken
        .expect("a broken law");
    assert_eq!(broken.says, "p0 was told 2 times");
    assert_eq!(broken.surprises, 1);
    // Two starts, the ask, the ping, the answer and its copy.
    assert_eq!(broken.path.len(), 6, "{:#?}", broken.path);
    let copied = broken.path.iter().filter_map(|moment| moment.surprise);
    assert_eq!(copied.collect::<Vec<_>>(), [InjectedFault::Copied]);
}

#[test]
fn a_client_that_never_retries_waits_for_ever_after_one_loss() {
    let broken = search(Bug::NeverRetries, 3, &[InjectedFault::Lost])
        .broken
        .expect("a broken law");
    assert_eq!(broken.says, "p0 was never told");
    assert_eq!(broken.surprises, 1);
    assert_eq!(broken.path.len(), 4, "{:#?}", broken.path);
}

#[test]
fn without_faults_the_state_space_is_finite() {
    let report = search(Bug::None, 0, &[]);
    assert!(report.is_complete && report.broken.is_none());
    assert_eq!(report.covered, Some(0));
}

#[test]
fn a_search_stops_at_its_limit_and_says_what_it_covered() {
    let limits = Limits {
        states: 30,
        ..Limits::default()
    };
    let invariants = Invariants {
        always: &mut |_| Ok(None),
        at_rest: &mut |_| Ok(None),
    };
    let report = check(&with(Bug::None), &limits, invariants, &mut |_| Ok(true));
    let report = report.expect("it does not look at its clock");
    assert_eq!(report.states, 30);
    assert!(!report.is_complete);
}

#[test]
fn runs_can_be_kept_short() {
    let limits = Limits {
        events: 4,
        ..Limits::default()
    };
    let invariants = Invariants {
        always: &mut emitted_once,
        at_rest: &mut |_| Ok(None),
    };
    let report = check(&with(Bug::TakesAny), &limits, invariants, &mut |_| Ok(true));
    let report = report.expect("it does not look at its clock");
    // Two starts, the ask and the ping: the answer would be the fifth.
    assert!(report.broken.is_none() && !report.is_complete);
    assert_eq!(report.covered, Some(2));
}

#[test]
fn retrying_for_ever_after_a_lost_answer_violates_the_at_rest_invariant() {
    let report = search(Bug::AnswersOnce, 1, &[InjectedFault::Lost]);
    let broken = report.broken.expect("a livelock");
    assert_eq!(broken.says, "p0 was never told");
    // Two starts, the ask, the ping, the lost answer; then the cycle of timer and ping.
    assert_eq!(broken.path.len(), 7, "{:#?}", broken.path);
}

#[test]
fn a_search_with_gaps_names_them_and_claims_no_coverage() {
    for (bug, gap) in [
        (Bug::Pauses, Gap::Clock),
        (Bug::Jitters, Gap::Random),
        (Bug::ReadsKey, Gap::Keys),
        (Bug::PingsUnknownPeer, Gap::UnknownPeer),
        (Bug::Panics, Gap::Panic),
        (Bug::Floods, Gap::EqualMessages),
    ] {
        let system = with(bug);
        let go_on = &mut |_| Ok(true);
        let explored = explore(&system, &Limits::default(), &mut emitted_once, None, go_on);
        let explored = explored.expect("no handler depends on the day");
        assert_eq!(explored.gaps, Gaps::from([gap]), "{bug:?}");
        let report = search(bug, 0, &[]);
        assert!(!report.is_complete && report.covered.is_none(), "{bug:?}");
    }
}

#[test]
fn the_caller_can_stop_the_random_runs_that_follow_the_state_limit() {
    let limits = Limits {
        states: 2,
        surprises: 1,
        ..Limits::default()
    };
    let runs = [true, false].map(|goes_on| {
        let go_on = &mut |states| Ok(goes_on || states < limits.states);
        let explored = explore(&with(Bug::None), &limits, &mut emitted_once, None, go_on);
        explored.expect("no handler reads the clock").runs
    });
    assert!(runs[0] > 1 && runs[1] == 1, "{runs:?}");
}
