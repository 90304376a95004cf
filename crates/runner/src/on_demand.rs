//! [`OnDemand`]: a simulation that ran unrecorded, and is repeated when its records are needed.
//!
//! The unrecorded execution is the *first run*. It stops at *pauses* to report progress. A *view*
//! is anything computed from records, such as the step-by-step text of one operation (its *walk*)
//! or one *frame* of a replay.
//!
//! | view | source | cost |
//! |---|---|---|
//! | a topology | the log of the first run | reading it |
//! | a picture or a walk, in a swarm | that log, which then has all details | reading it |
//! | a picture, with many lookups | that log, and details from a checkpoint | up to its last message |
//! | any other walk | one peer's records, from a checkpoint | up to its last response |
//! | any that shows record numbers | a fully recorded repetition | recording up to that time |
//!
//! The number of a record depends on all earlier changes of shown state. A change is found only by
//! listing a peer's fields after each handler, so counting the records means building them. Walks
//! and pictures show no record numbers, and a picture of many peers shows little state.
//!
//! Recording asks protocols for their steps and states, so a faulty protocol could behave
//! differently when it is repeated. The first run therefore notes its counters at each of its
//! pauses, of which there are at least a hundred, and a repetition fails if its counters differ.

mod first_run_log;
mod frames;

use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;

use peerglass_archive::internal::RunExt;
use peerglass_archive::internal::{Segment, Source};
use peerglass_archive::{Recording, Run};
use peerglass_core::{Peer, Time};
use peerglass_lab::internal::Outcomes;
use peerglass_lab::repeat::{Repeatable, Repetition};
use peerglass_lab::run::RunError;
use peerglass_lab::{Findings, Scenario};
use peerglass_record::{Capture, Focus, MessageTotal, Recorder, RunHeader};

pub use self::first_run_log::FirstRunLog;
use self::first_run_log::{Checkpoint, Checkpointer};

/// The maximum size of the log of a topology: eight million messages, which take half a second to
/// read. The topology at a time beyond the log is computed from the records.
const LOG_BYTES: usize = 128 << 20;

/// Everything from which the records of a finished or interrupted simulation can be computed.
#[derive(Clone)]
pub struct OnDemand {
    repeatable: Arc<Repeatable>,
    header: RunHeader,
    capture: Capture,
    pauses: Arc<[Pause]>,
    outcomes: Option<Arc<Outcomes>>,
}

/// The counters after all events up to and including `time`.
#[derive(Clone, Copy)]
struct Pause {
    time: Time,
    events: u64,
    messages: MessageTotal,
}

/// The part of a run that is repeated.
#[derive(Clone, Default)]
struct Scope {
    focus: Focus,
    /// The checkpoint to resume from, or `None` for the start of the run. It requires a `focus`.
    checkpoint: Option<Arc<Checkpoint>>,
    /// The number of pauses after which the traced operation takes no more steps.
    last_step: Option<usize>,
}

impl OnDemand {
    /// The fraction of its time that a first run should spend on checkpoints.
    pub const CHECKPOINT_SHARE: f64 = 0.03;

    /// Runs `scenario` unrecorded, to its end or until `progress` returns `false`, and passes the
    /// run's log, if there is one, to `keep`. It spends about `checkpoint_share` of its time on
    /// checkpoints. Returns `None`, and runs nothing, if it cannot be repeated.
    ///
    /// # Errors
    ///
    /// Fails if the scenario cannot be set up.
    pub fn simulate(
        scenario: &Scenario,
        seed: u64,
        capture: Capture,
        checkpoint_share: f64,
        progress: &mut dyn FnMut(Time) -> bool,
        keep: impl FnOnce(FirstRunLog),
    ) -> Result<Option<(Self, Findings)>, RunError> {
        let Some(repeatable) = Repeatable::new(scenario, seed, capture)? else {
            return Ok(None);
        };
        let mut first = repeatable.first_run(LOG_BYTES)?;
        let mut checkpointer = Checkpointer::new(checkpoint_share);
        let mut pauses = Vec::new();
        loop {
            let runner = &mut first.runner;
            let mut paused = None;
            runner.run(1, &mut |time| {
                paused = Some(time);
                false
            });
            pauses.extend(paused.map(|time| Pause {
                time,
                events: runner.stats().events,
                messages: runner.totals().all(),
            }));
            if !paused.is_some_and(&mut *progress) {
                break;
            }
            first.focus();
            checkpointer.pause(&mut first, pauses.len());
        }
        let run = Self {
            repeatable: Arc::new(repeatable),
            header: RunHeader::sim(&scenario.title, seed).with_scenario_hash(&scenario.hash()),
            capture,
            pauses: pauses.into(),
            outcomes: first.runner.outcomes().map(Arc::new),
        };
        let findings = first.runner.findings();
        if let Some(log) = checkpointer.finish(first) {
            keep(log);
        }
        Ok(Some((run, findings)))
    }

    /// Returns the results of the run's downloads and lookups.
    #[must_use]
    pub fn outcomes(&self) -> Option<&Outcomes> {
        self.outcomes.as_deref()
    }

    /// Returns the header of the run's records.
    #[must_use]
    pub fn header(&self) -> &RunHeader {
        &self.header
    }

    /// Returns the number of events that the simulator processed.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.pauses.last().map_or(0, |end| end.events)
    }

    /// Returns the counts of the messages that have records.
    #[must_use]
    pub fn messages(&self) -> MessageTotal {
        let has_records = self.capture.with(Capture::Summary) == self.capture;
        let end = self.pauses.last().filter(|_| has_records);
        end.map(|end| end.messages).unwrap_or_default()
    }

    /// Returns a lower bound on the `sent` records within these seconds.
    #[must_use]
    pub fn sent_between(&self, start: f64, end: f64) -> u64 {
        let is_within = |it: &&Pause| (start..=end).contains(&(it.time.as_nanos() as f64 / 1e9));
        let mut sent = self
            .pauses
            .iter()
            .filter(is_within)
            .map(|pause| pause.messages.sent);
        let ends = sent.next().zip(sent.next_back());
        ends.map_or(0, |(first, last)| self.messages().sent.min(last - first))
    }

    /// Returns the records as a [`RunExt::computed`], in segments of at least `segment` records.
    #[must_use]
    pub fn open(&self, budget: u64, segment: u64, is_interrupted: fn() -> bool) -> Run {
        self.computed(Scope::default(), budget, segment, is_interrupted)
    }

    /// Returns the records needed to trace the operation `name` of `peer`, and the number of events
    /// that are simulated up to its last step. The records serve no other view: their sequence
    /// numbers differ from those of the whole run, and with a `log` they may begin at one of its
    /// checkpoints.
    #[must_use]
    pub fn open_operation(
        &self,
        log: Option<&FirstRunLog>,
        (peer, name): (Peer, &str),
        budget: u64,
        is_interrupted: fn() -> bool,
    ) -> (Run, u64) {
        if let Some(frames) = log
            .and_then(|it| it.frames.as_ref())
            .filter(|it| it.has_details())
        {
            return (
                self.excerpt(frames.trace(peer, name), budget, is_interrupted),
                0,
            );
        }
        let mut scope = Scope {
            focus: Focus::Peer(peer),
            ..Scope::default()
        };
        if let Some(log) = log
            && let Some(steps) = log.operations.of(peer, name)
        {
            let before = |time: &Time| self.pauses.partition_point(|it| it.time < *time);
            let earlier = before(steps.start());
            let nearest = log.checkpoints.iter().rfind(|it| it.passed <= earlier);
            scope.checkpoint = nearest.cloned();
            scope.last_step = Some(self.pauses.len().min(before(steps.end()) + 1));
        }
        let events_after = |passed: usize| self.pauses[..passed].last().map_or(0, |it| it.events);
        let events = events_after(scope.last_step.unwrap_or(self.pauses.len()))
            - events_after(scope.checkpoint.as_ref().map_or(0, |it| it.passed));
        let run = self.computed(scope, budget, Self::SEGMENT, is_interrupted);
        (run, events)
    }

    fn computed(
        &self,
        scope: Scope,
        budget: u64,
        segment: u64,
        is_interrupted: fn() -> bool,
    ) -> Run {
        // Starting a repetition changes nothing that a later one could observe.
        let this = AssertUnwindSafe(self.clone());
        let scope = AssertUnwindSafe(scope);
        let start = move || match this.repeat(&scope, segment) {
            Ok(repetition) => Ok(Box::new(repetition) as Box<dyn Source>),
            Err(why) => Err(why.to_string()),
        };
        let header = self.header.clone();
        Run::computed(
            header,
            self.capture,
            Box::new(start),
            budget,
            is_interrupted,
        )
    }

    /// Writes the files that a [`Recording`] of the first run would have written.
    ///
    /// # Errors
    ///
    /// Fails if `dir` cannot be written, the repetition differs, or `is_interrupted` returns true.
    /// The caller must then discard `dir`.
    pub fn record(
        &self,
        dir: &Path,
        is_interrupted: fn() -> bool,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut repetition = self.repeat(&Scope::default(), Self::SEGMENT)?;
        let mut recording = Recording::create(dir, self.header.clone(), self.capture)?;
        while !repetition.is_over() && recording.error().is_none() {
            if is_interrupted() {
                return Err("the recording was interrupted".into());
            }
            recording = repetition.record(recording)?;
        }
        Ok(recording.finish()?)
    }

    /// The default segment length, in records. A segment takes a few hundredths of a second to
    /// compute.
    pub const SEGMENT: u64 = 1 << 15;

    fn repeat(&self, scope: &Scope, segment: u64) -> Result<CheckedRepetition, RunError> {
        let (repetition, passed) = match &scope.checkpoint {
            Some(checkpoint) => (checkpoint.resume(scope.focus), checkpoint.passed),
            None => (self.repeatable.start(scope.focus)?, 0),
        };
        Ok(CheckedRepetition {
            first_record: repetition.records(),
            repetition,
            pauses: Arc::clone(&self.pauses),
            passed,
            segment: segment.max(1),
            last_step: scope.last_step,
        })
    }
}

/// A repetition that is compared with the first run.
struct CheckedRepetition {
    repetition: Repetition,
    pauses: Arc<[Pause]>,
    /// The number of pauses that the repetition has reached and verified.
    passed: usize,
    segment: u64,
    /// The number of its first record. Earlier ones are those of the first run.
    first_record: u64,
    /// As in [`Scope`].
    last_step: Option<usize>,
}

impl CheckedRepetition {
    /// Records a segment. It ends at a pause, unless that would triple its length.
    fn record<R: Recorder + 'static>(&mut self, mut recorder: R) -> Result<R, String> {
        let run = &mut self.repetition;
        let min_records = run.records() + self.segment;
        let max_records = run.records() + 3 * self.segment;
        // An interrupt is noticed between segments, so one must end even if it gets few records.
        let events = run.stats().events + 8 * self.segment;
        while let Some(pause) = self
            .pauses
            .get(self.passed)
            .filter(|_| run.records() < min_records && run.stats().events < events)
        {
            recorder = run.advance(recorder, max_records, pause.time);
            if run.records() >= max_records {
                break;
            }
            if (run.stats().events, run.totals().all()) != (pause.events, pause.messages) {
                return Err(format!(
                    "the repeated simulation differs from the first by {} s: record the run into a \
                     folder, and report this as a bug",
                    pause.time
                ));
            }
            self.passed += 1;
            if self.last_step.is_some_and(|last| self.passed >= last) {
                break; // The walk may be complete.
            }
        }
        Ok(recorder)
    }
}

impl Source for CheckedRepetition {
    fn advance(&mut self, segment: Segment) -> Result<Segment, String> {
        self.record(segment)
    }

    fn is_over(&self) -> bool {
        self.passed == self.pauses.len()
    }

    fn checkpoint(&self) -> Option<Box<dyn Source>> {
        Some(Box::new(Self {
            repetition: self.repetition.checkpoint()?,
            pauses: Arc::clone(&self.pauses),
            ..*self
        }))
    }

    fn memory(&self) -> u64 {
        self.repetition.memory()
    }

    fn first_pending_cause(&self) -> Option<u64> {
        let has_ended = self.passed >= self.last_step?;
        has_ended.then(|| self.repetition.first_pending_cause(self.first_record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repetition_that_differs_from_the_first_run_yields_no_records() {
        let text = "title = \"ten\"\npeers = 10\nduration = \"30 s\"\n";
        let scenario = Scenario::parse(text, "ten.toml".as_ref()).unwrap();
        let [first, other] = [1, 2].map(|seed| {
            let run = OnDemand::simulate(&scenario, seed, Capture::Full, 1.0, &mut |_| true, drop);
            run.unwrap().unwrap().0
        });
        let row = |run: &OnDemand| run.open(0, 1000, || false).rows(None).next().unwrap();
        row(&first).unwrap();
        let mixed = OnDemand {
            pauses: first.pauses,
            ..other
        };
        let dir = tempfile::tempdir().unwrap();
        let unsaved = mixed.record(dir.path(), || false).unwrap_err();
        for error in [row(&mixed).unwrap_err().to_string(), unsaved.to_string()] {
            assert!(
                error.starts_with("the repeated simulation differs"),
                "{error}"
            );
        }
    }
}
