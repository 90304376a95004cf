//! Adds to a replay what the simulator's records lack: the violated invariant, and the scenario's
//! groups of peers.

use std::error::Error;
use std::io;
use std::sync::{Arc, OnceLock};

use peerglass_archive::Recorded;
use peerglass_archive::internal::RunExt;
use peerglass_core::Peer;
use peerglass_lab::internal::{ScenarioExt, ViolationExt};
use peerglass_lab::{Scenario, Violation};
use peerglass_record::{Capture, Record, Recorder, What};
use peerglass_trace::internal::ReplayExt;
use peerglass_trace::replay::{COUNTEREXAMPLE, LAW_BROKEN, Replay, Selection};

use crate::scenario_of;

/// Returns the replay of a stored run, with the groups of the scenario that is stored beside it.
///
/// # Errors
///
/// Those of [`Recorded::replay`].
pub fn replay_of(
    recorded: &Recorded,
    selection: Selection,
) -> Result<Replay, Box<dyn Error + Send + Sync>> {
    let mut replay = recorded.replay(selection)?;
    let is_stored = !matches!(recorded, Recorded::Run(run) if run.is_computed());
    if is_stored && let Some(scenario) = scenario_of(recorded.path()) {
        replay.set_groups(&scenario.group_of_peers(scenario.seed));
    }
    Ok(replay)
}

/// Appends a run's violation to its records, as a last record of kind `fault`.
///
/// Invariants are checked on the record stream, after the simulator has numbered the records, so
/// the simulator itself cannot record their violation.
#[derive(Clone, Debug)]
pub struct ViolationRecord {
    name: &'static str,
    record: Arc<OnceLock<Record>>,
}

impl ViolationRecord {
    /// Starts without a violation.
    #[must_use]
    pub fn new(scenario: &Scenario) -> Self {
        let is_counterexample = !scenario.order().is_empty();
        Self {
            name: if is_counterexample {
                COUNTEREXAMPLE
            } else {
                LAW_BROKEN
            },
            record: Arc::default(),
        }
    }

    /// Returns a recorder that forwards to `recorder`, and appends the violation in `finish`.
    #[must_use]
    pub fn recorder(&self, recorder: Box<dyn Recorder>) -> Box<dyn Recorder> {
        Box::new(Appending {
            recorder,
            last: self.clone(),
            next: Some(0),
        })
    }

    /// Returns the record with the number `seq`, if there is a violation.
    #[must_use]
    pub fn record(&self, seq: u64) -> Option<Record> {
        Some(Record {
            seq,
            ..self.record.get()?.clone()
        })
    }

    /// Notes the violation with which the run stopped.
    pub fn set(&self, violation: &Violation) {
        let Violation {
            law: invariant,
            says,
            found,
            ..
        } = violation;
        let how = match violation.expectation() {
            None => found.clone(),
            Some(expected) => format!("{says}. Expected {expected}; found {found}"),
        };
        let detail = format!("the invariant `{invariant}` is violated: {how}");
        self.record.get_or_init(|| Record {
            seq: 0,
            time: violation.time,
            peer: violation.peer.unwrap_or(Peer(0)),
            cause: violation.record,
            what: What::Fault {
                name: self.name,
                detail: detail.into(),
            },
        });
    }
}

struct Appending {
    recorder: Box<dyn Recorder>,
    last: ViolationRecord,
    /// The number of the next record, until the recorder is finished.
    next: Option<u64>,
}

impl Recorder for Appending {
    fn wants(&self) -> Capture {
        self.recorder.wants()
    }

    fn record(&mut self, record: &Record) {
        self.next = Some(record.seq + 1);
        self.recorder.record(record);
    }

    fn error(&self) -> Option<&io::Error> {
        self.recorder.error()
    }

    fn finish(&mut self) -> io::Result<()> {
        if let Some(last) = self.next.take().and_then(|seq| self.last.record(seq))
            && self.wants() != Capture::Off
        {
            self.recorder.record(&last);
        }
        self.recorder.finish()
    }
}
