//! When the simulator calls `show`, and what it does with a panic in it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use peerglass_core::{Cx, Peer, Protocol, Show, Time, Value};
use peerglass_sim::{Frames, Network, PeerFault, Simulation, Start};
use peerglass_trace::{Capture, Record, Recorder, What};

use super::State;

const SECOND: Duration = Duration::from_secs(1);
const ME: Peer = Peer(0);

/// Counts the seconds on its clock.
#[derive(Clone, Default)]
struct Ticker {
    ticks: u64,
    due: Time,
}

#[derive(Default)]
struct Config {
    /// Counts the calls of `show`.
    calls: Arc<AtomicU64>,
    panics_at: Option<u64>,
}

impl Protocol for Ticker {
    type Config = Config;
    type Message = ();
    type Timer = ();
    type Command = ();
    type Event = ();

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.due = cx.now() + SECOND;
        cx.wake_in(SECOND, ());
    }
    fn on_timer(&mut self, (): (), cx: &mut Cx<'_, Self>) {
        self.ticks += 1;
        self.start(cx);
        cx.emit(());
    }
    fn on_message(&mut self, _: Peer, (): (), _: &mut Cx<'_, Self>) {}
    fn on_command(&mut self, (): (), _: &mut Cx<'_, Self>) {}
    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}
    fn peers(&self, _: &mut dyn FnMut(Peer)) {}

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        config.calls.fetch_add(1, Ordering::Relaxed);
        show.role("role", "ticker");
        show.value("ticks", self.ticks);
        show.when_changed("timer", self.due, |show| {
            assert_ne!(Some(self.ticks), config.panics_at, "cannot show this");
            show.countdown("next", self.due);
        });
    }
}

/// Keeps the records of a capture level.
#[derive(Clone)]
struct Kept(Capture, Vec<Record>);

impl Recorder for Kept {
    fn wants(&self) -> Capture {
        self.0
    }
    fn record(&mut self, record: &Record) {
        self.1.push(record.clone());
    }
}

type World = Simulation<Ticker, (), Kept>;

fn world(capture: Capture, config: Config) -> World {
    let mut sim = Simulation::start(Start {
        seed: 1,
        config,
        network: Network::default(),
        frames: Frames::Sizes(|()| 1),
        recorder: Kept(capture, Vec::new()),
    })
    .unwrap();
    sim.join_at(Time::ZERO, Ticker::default(), ());
    sim
}

/// The state records from number `first` on, as their kind and field.
fn changes(sim: &World, first: u64) -> Vec<String> {
    let records = sim.recorder().1.iter();
    let state = records.filter(|record| record.seq >= first && record.is_state());
    let words = |record: &Record| {
        let view = record.view();
        let field = view.fields.unwrap().get("field").unwrap();
        format!("{} {field}", view.name.unwrap())
    };
    state.map(words).collect()
}

#[test]
fn show_is_called_after_each_handler_and_only_while_contents_are_recorded() {
    for (capture, calls) in [
        (Capture::Off, 0),
        (Capture::Summary, 0),
        (Capture::Operations, 4),
        (Capture::Full, 4),
    ] {
        let mut sim = world(capture, Config::default());
        sim.run_until(Time::from_secs(3));
        let counted = sim.config().calls.load(Ordering::Relaxed);
        assert_eq!(counted, calls, "{capture:?}");
    }
}

#[test]
fn changes_follow_the_other_effects_and_name_the_input_as_their_cause() {
    let mut sim = world(Capture::Full, Config::default());
    sim.run_until(Time::from_secs(1));
    let [.., timer, event, ticks, next] = &sim.recorder().1[..] else {
        panic!("too few records");
    };
    assert!(matches!(timer.what, What::Timer(_)) && matches!(event.what, What::Event(_)));
    assert_eq!([ticks.cause, next.cause], [Some(timer.seq); 2]);
    assert_eq!(changes(&sim, timer.seq), ["value ticks", "countdown next"]);
}

#[test]
fn a_crash_changes_no_field_and_a_restart_records_the_differences() {
    let mut sim = world(Capture::Full, Config::default());
    sim.run_until(Time::from_millis(2_500));
    let first = sim.stats().records;
    sim.fault_now(ME, PeerFault::Crash).unwrap();
    assert_eq!(changes(&sim, first), [""; 0]);
    let fresh = Some(Box::new((Ticker::default(), ())));
    sim.fault_now(ME, PeerFault::Restart { fresh }).unwrap();
    assert_eq!(changes(&sim, first), ["value ticks", "countdown next"]);
}

#[test]
fn a_countdown_is_on_the_peers_own_clock() {
    let mut sim = world(Capture::Full, Config::default());
    sim.run_until(Time::ZERO);
    let skew = 60_000_000_000;
    let drift = 0.0;
    sim.fault_now(ME, PeerFault::Clock { skew, drift }).unwrap();
    sim.run_until(Time::from_secs(1));
    let fields = sim.recorder().1.last().unwrap().view().fields.unwrap();
    assert_eq!(fields.get("due"), Some(Value::Time(Time::from_secs(62))));
    assert_eq!(fields.get("left"), Some(Value::Duration(SECOND)));
}

#[test]
fn a_fork_records_what_its_original_does() {
    let mut sim = world(Capture::Full, Config::default());
    sim.run_until(Time::from_secs(2));
    let mut fork = sim.clone();
    sim.run_until(Time::from_secs(5));
    fork.run_until(Time::from_secs(5));
    assert_eq!(fork.recorder().1, sim.recorder().1);
}

#[test]
fn a_panic_in_show_is_a_crash_and_the_records_recover_after_a_restart() {
    let config = Config {
        panics_at: Some(2),
        ..Config::default()
    };
    let mut sim = world(Capture::Full, config);
    sim.run_until(Time::from_secs(5));
    let [panic] = &sim.panics()[..] else {
        panic!("{:?}", sim.panics());
    };
    assert!(panic.message.contains("cannot show this") && !sim.alive(ME));
    let last = sim.recorder().1.last().unwrap();
    std::assert_matches!(last.what, What::Down { .. }, "{last:?}");
    assert_eq!(
        (Some(last.seq), last.time),
        (panic.record, Time::from_secs(2))
    );

    let fresh = Some(Box::new((Ticker::default(), ())));
    sim.fault_now(ME, PeerFault::Restart { fresh }).unwrap();
    let fresh = State::fresh(ME, |show| sim.peer(ME).unwrap().show(sim.config(), show));
    assert_eq!(State::recorded(ME, &sim.recorder().1), fresh);
}
