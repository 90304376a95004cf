//! [`OnDemand`]: a simulation that ran unrecorded, and is repeated when its records are needed.
//!
//! | view | source | cost |
//! |---|---|---|
//! | a topology | the log of the first run | reading it |
//! | the text of an operation | a repetition that records one peer | an unrecorded run |
//! | any with numbers of records | a repetition that records all | a recording up to there |
//!
//! The number of a record depends on all earlier steps and changes of state, which the first run
//! does not compute. So the last kind of view cannot start from a checkpoint of the first run.
//!
//! Recording asks protocols for their steps and states, so a faulty protocol could behave
//! differently when it is repeated. The first run therefore notes its counters at each of its
//! pauses, of which there are at least a hundred, and a repetition fails where its own differ.

use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;

use peerglass_archive::computed::{Segment, Source};
use peerglass_archive::{Recording, Run};
use peerglass_core::{Peer, Time};
use peerglass_lab::repeat::{Repeatable, Repetition, TopologyLog};
use peerglass_lab::run::RunError;
use peerglass_lab::{Findings, Scenario};
use peerglass_record::{Capture, Focus, MessageTotal, Recorder, RunHeader};

/// The maximum size of the log of a topology: eight million messages, which take half a second to
/// read. A later topology is made from the records.
const LOG_BYTES: usize = 128 << 20;

/// Everything from which the records of a finished or interrupted simulation can be computed.
#[derive(Clone)]
pub struct OnDemand {
    repeatable: Arc<Repeatable>,
    header: RunHeader,
    capture: Capture,
    pauses: Arc<[Pause]>,
}

/// The counters after all events up to and including `time`.
#[derive(Clone, Copy)]
struct Pause {
    time: Time,
    events: u64,
    messages: MessageTotal,
}

impl OnDemand {
    /// Runs `scenario` unrecorded, to its end or until `progress` returns `false`, and gives
    /// `keep` the log of its topology if it has one. Returns `None`, and runs nothing, if it cannot
    /// be repeated.
    ///
    /// # Errors
    ///
    /// Fails if the scenario cannot be set up.
    pub fn simulate(
        scenario: &Scenario,
        seed: u64,
        capture: Capture,
        progress: &mut dyn FnMut(Time) -> bool,
        keep: impl FnOnce(TopologyLog),
    ) -> Result<Option<(Self, Findings)>, RunError> {
        let Some(repeatable) = Repeatable::new(scenario, seed, capture)? else {
            return Ok(None);
        };
        let mut first = repeatable.first_run(LOG_BYTES)?;
        let (runner, mut pauses) = (&mut first.runner, Vec::new());
        loop {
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
        }
        let run = Self {
            repeatable: Arc::new(repeatable),
            header: RunHeader::sim(&scenario.title, seed).with_scenario_hash(&scenario.hash()),
            capture,
            pauses: pauses.into(),
        };
        let findings = runner.findings();
        if let Some(log) = first.into_log() {
            keep(log);
        }
        Ok(Some((run, findings)))
    }

    /// Returns the header of its records.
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
            .map(|it| it.messages.sent);
        let ends = sent.next().zip(sent.next_back());
        ends.map_or(0, |(first, last)| self.messages().sent.min(last - first))
    }

    /// Returns the records as a [`Run::computed`], in segments of at least `segment` records.
    #[must_use]
    pub fn open(&self, budget: u64, segment: u64, is_interrupted: fn() -> bool) -> Run {
        self.computed(Focus::All, budget, segment, is_interrupted)
    }

    /// Returns only the records that the walks of the operations of `peer` need. They have other
    /// numbers than in the whole run.
    #[must_use]
    pub fn open_peer(&self, peer: Peer, budget: u64, is_interrupted: fn() -> bool) -> Run {
        self.computed(Focus::Peer(peer), budget, Self::SEGMENT, is_interrupted)
    }

    fn computed(
        &self,
        focus: Focus,
        budget: u64,
        segment: u64,
        is_interrupted: fn() -> bool,
    ) -> Run {
        // Starting a repetition changes nothing that a later one could observe.
        let this = AssertUnwindSafe(self.clone());
        let start = move || match this.repeat(focus, segment) {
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
        let mut repetition = self.repeat(Focus::All, Self::SEGMENT)?;
        let mut recording = Recording::create(dir, self.header.clone(), self.capture)?;
        while !repetition.is_over() && recording.error().is_none() {
            if is_interrupted() {
                return Err("the recording was interrupted".into());
            }
            recording = repetition.record(recording)?;
        }
        Ok(recording.finish()?)
    }

    /// A number of records that takes a few hundredths of a second to compute.
    pub const SEGMENT: u64 = 1 << 15;

    fn repeat(&self, focus: Focus, segment: u64) -> Result<Checked, RunError> {
        Ok(Checked {
            repetition: self.repeatable.start(focus)?,
            pauses: Arc::clone(&self.pauses),
            passed: 0,
            segment: segment.max(1),
        })
    }
}

/// A repetition that is compared with the first run.
struct Checked {
    repetition: Repetition,
    pauses: Arc<[Pause]>,
    passed: usize,
    segment: u64,
}

impl Checked {
    /// Records a segment. It ends at a pause, unless that would triple its length.
    fn record<R: Recorder + 'static>(&mut self, mut recorder: R) -> Result<R, String> {
        let run = &mut self.repetition;
        let (least, most) = (
            run.records() + self.segment,
            run.records() + 3 * self.segment,
        );
        // An interrupt is noticed between segments, so one must end even if it gets few records.
        let events = run.stats().events + 8 * self.segment;
        while let Some(pause) = self
            .pauses
            .get(self.passed)
            .filter(|_| run.records() < least && run.stats().events < events)
        {
            recorder = run.advance(recorder, most, pause.time);
            if run.records() >= most {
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
        }
        Ok(recorder)
    }
}

impl Source for Checked {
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repetition_that_differs_from_the_first_run_yields_no_records() {
        let text = "title = \"ten\"\npeers = 10\nduration = \"30 s\"\n";
        let scenario = Scenario::parse(text, "ten.toml".as_ref()).unwrap();
        let [first, other] = [1, 2].map(|seed| {
            let run = OnDemand::simulate(&scenario, seed, Capture::Full, &mut |_| true, drop);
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
