//! [`Window`]: the part of a run that is recorded. `docs/large-runs.md` describes the result.
//!
//! ```text
//!   0 ─────────────── start ══════════ end ──────────────────── ────────── duration
//!     state, compacted      all records    outcomes of messages  nothing
//!     several threads       one thread     one thread            several threads
//! ```
//!
//! A *correction* is a record that adjusts the bytes counted as sent, for messages that still wait
//! on a slow link or never leave it.

mod excerpt;
mod state;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use peerglass_archive::Recorded;
use peerglass_core::Time;
use peerglass_lab::internal::stepping::Controls;
use peerglass_lab::runner::Runner;
use peerglass_lab::units::Span;
use peerglass_lab::{Scenario, Violation};
use peerglass_record::{Capture, Record, Recorder};
use peerglass_trace::Filter;
use peerglass_trace::filter::{Column, Expr, Place, Ranges};

use crate::Options;
use crate::error::{Input, RunError};

const NANOSECOND: Duration = Duration::from_nanos(1);

/// The part of a run that [`run_window`](crate::run_window) records. The default is all of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Window {
    start: Option<Duration>,
    end: Option<Duration>,
    filter: Option<Filter>,
}

impl Window {
    /// Selects the time from `start` to `end`, both included and counted from the start of the run.
    #[must_use]
    pub fn new(start: Option<Duration>, end: Option<Duration>) -> Self {
        Self {
            start,
            end,
            filter: None,
        }
    }

    /// Keeps only what passes `filter`, and the state of the peers whose records can pass it.
    #[must_use]
    pub fn filter(self, filter: Option<Filter>) -> Self {
        Self { filter, ..self }
    }

    /// Validates the window for a run, and returns how to record it: `None` if it is the whole run.
    pub(crate) fn phases(
        &self,
        scenario: &Scenario,
        options: &Options,
    ) -> Result<Option<Phases>, String> {
        if *self == Self::default() {
            return Ok(None);
        }
        if let Some(why) = self.conflict(scenario, options) {
            return Err(why.to_owned());
        }
        let selection = self.selection(scenario.duration)?;
        let bounds = selection.bounds();
        let times = bounds.time.extremes().filter(|_| !bounds.admit_nothing());
        let (start, end) = times.ok_or_else(|| {
            let length = scenario.duration;
            format!(
                "no record can pass `{selection}` in a run that lasts {length}: change the filter"
            )
        })?;
        let capture = options.capture.unwrap_or(Capture::Full);
        Ok(Some(Phases {
            selection,
            peers: bounds.peers,
            start: Time::from_nanos(start),
            end: Time::from_nanos(end),
            run_end: Time::ZERO + scenario.duration.0,
            capture,
            level: Rc::new(Cell::new(capture)),
            stop: None,
        }))
    }

    fn conflict(&self, scenario: &Scenario, options: &Options) -> Option<&'static str> {
        Some(
            if options.out.is_none() || options.capture == Some(Capture::Off) {
                "nothing is recorded: give a directory with --out"
            } else if options.laws.is_some() {
                "a violation is reported by its record number in the whole run: leave out --check"
            } else if !scenario.order().is_empty() {
                "a scenario with [[order]] is recorded whole: leave out --start, --end and --filter"
            } else if self
                .filter
                .as_ref()
                .is_some_and(|filter| uses_numbers(filter.expr()))
            {
                "records are numbered after filtering: remove `seq` and `cause` from the filter"
            } else {
                return None;
            },
        )
    }

    /// Returns the times and the filter as one filter.
    fn selection(&self, length: Span) -> Result<Filter, String> {
        let (start, end) = (self.start.unwrap_or_default(), self.end.unwrap_or(length.0));
        for (time, name) in [(start, "start"), (end, "end")] {
            if time > length.0 {
                let time = Span(time);
                return Err(format!(
                    "it {name}s at {time}, but the run lasts {length}: choose an earlier {name}"
                ));
            }
        }
        if start > end {
            let (start, end) = (Span(start), Span(end));
            return Err(format!(
                "it starts at {start}, after its end at {end}: choose an earlier start"
            ));
        }
        let mut text = format!("time in {}ns..={}ns", start.as_nanos(), end.as_nanos());
        text.extend(self.filter.iter().map(|filter| format!(" && ({filter})")));
        text.parse::<Filter>().map_err(|why| why.to_string())
    }
}

/// Returns the start and end of the window, if `recorded` is a partial run.
#[must_use]
pub fn recorded_times(recorded: &Recorded) -> Option<[Time; 2]> {
    let selection = recorded.partial()?;
    let (start, end) = selection.parse::<Filter>().ok()?.bounds().time.extremes()?;
    Some([start, end].map(Time::from_nanos))
}

/// Checks that `recorded` has the state of the peers at the time `at`.
///
/// # Errors
///
/// Fails if `at` is outside the window of a partial run.
pub fn check_recorded(recorded: &Recorded, at: Time) -> Result<(), RunError> {
    match recorded_times(recorded) {
        Some([start, end]) if at < start || at > end => {
            let [at, start, end] = [at, start, end].map(|time| time.as_nanos() as f64 / 1e9);
            let why =
                format!("it was recorded only from {start} s to {end} s: choose a time in between");
            Err(why).blaming_input(|| format!("show the run at {at} s"))
        }
        _ => Ok(()),
    }
}

fn uses_numbers(expr: &Expr) -> bool {
    match expr {
        Expr::And(parts) | Expr::Or(parts) => parts.iter().any(uses_numbers),
        Expr::Not(inner) => uses_numbers(inner),
        Expr::Has(place) | Expr::Test(place, _) => {
            matches!(place, Place::Column(Column::Seq | Column::Cause))
        }
        Expr::Search(_) => false,
    }
}

/// Takes a run through the phases of a valid window.
#[derive(Clone)]
pub(crate) struct Phases {
    /// The window's times and its filter.
    pub(crate) selection: Filter,
    /// The peers whose state is recorded.
    peers: Ranges,
    start: Time,
    end: Time,
    /// The end of the run.
    run_end: Time,
    /// The level of the recording.
    capture: Capture,
    /// The level that the current phase needs, shared with the recorder.
    level: Rc<Cell<Capture>>,
    /// The number of events after which the run stops at `end`, and why.
    pub(crate) stop: Option<(u64, Violation)>,
}

impl Phases {
    /// Returns a recorder that passes the window on to `recorder`.
    pub(crate) fn recorder(&self, recorder: Box<dyn Recorder>) -> Box<dyn Recorder> {
        Box::new(excerpt::Excerpt::new(self.clone(), recorder))
    }

    /// Like [`Runner::run`], for a run that records to [`Phases::recorder`].
    pub(crate) fn run(
        &self,
        run: &mut dyn Runner,
        threads: usize,
        progress: &mut dyn FnMut(Time),
    ) -> Option<Violation> {
        if self.start > Time::ZERO {
            self.enter(run, Capture::Operations, Some(state::is_state));
            controls(run).advance(self.start - NANOSECOND, threads, progress);
        }
        self.enter(run, self.capture, None);
        controls(run).open_window(self.start);
        if let Some((events, violation)) = &self.stop {
            while run.stats().events < *events && controls(run).step(self.end) {}
            return Some(violation.clone());
        }
        controls(run).advance(self.end, 1, progress);
        self.await_outcomes(run, progress);
        self.enter(run, Capture::Off, None);
        controls(run).advance(self.run_end, threads, progress);
        None
    }

    /// Runs until every message of the window is delivered or dropped.
    fn await_outcomes(&self, run: &mut dyn Runner, progress: &mut dyn FnMut(Time)) {
        self.enter(run, Capture::Summary, None);
        let records = run.stats().records;
        let mut wait = Duration::from_millis(50);
        while run.now() < self.run_end && run.is_recorded() && controls(run).carries_any_of(records)
        {
            controls(run).advance(self.run_end.min(self.end + wait), 1, progress);
            // Double the interval, because each check scans all pending events.
            wait *= 2;
        }
    }

    /// Starts a phase that records at `level`. With a record filter, only the records that pass it
    /// are needed, so the simulator may use several threads.
    fn enter(
        &self,
        run: &mut dyn Runner,
        level: Capture,
        record_filter: Option<fn(&Record) -> bool>,
    ) {
        self.level.set(level);
        let peers = self.peers.clone();
        let has_state = self.capture.contents();
        controls(run).refocus(
            Arc::new(move |peer| has_state && peers.contains(peer.0.into())),
            record_filter,
        );
    }
}

fn controls(run: &mut dyn Runner) -> &mut dyn Controls {
    run.controls()
        .unwrap_or_else(|| unreachable!("a scenario with an order has no window"))
}
