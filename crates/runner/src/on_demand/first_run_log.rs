//! [`FirstRunLog`]: the data that a simulation keeps as it runs, so that views need not repeat all
//! of it.
//!
//! A checkpoint is a copy of the simulation. The cost of an event and the cost of a copy both vary
//! tenfold between protocols. Checkpoints are therefore spaced by wall-clock time, which bounds
//! their fraction of the run's time. Their positions affect only the speed of a view.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use peerglass_lab::repeat::{FirstRun, Repetition, TopologyLog};
use peerglass_record::Focus;
use peerglass_record::internal::{FrameLog, OperationTimes};

/// The maximum size of the checkpoints of one run.
const CHECKPOINT_BYTES: u64 = 160 << 20;

/// The safety factor on a checkpoint's estimated size. The estimate misses most of the memory of
/// large routing tables and of downloads.
const MARGIN: u64 = 4;

/// The minimum assumed cost of a copy, in events, so that a small run takes no checkpoint.
const MIN_COPY_COST: f64 = 1000.0;

/// The topology, the frames, the times of operations and the checkpoints of a first run.
pub struct FirstRunLog {
    /// The topology at every instant.
    pub topology: TopologyLog,
    pub(super) operations: OperationTimes,
    pub(super) frames: Option<Arc<FrameLog>>,
    /// In chronological order.
    pub(super) checkpoints: Vec<Arc<Checkpoint>>,
}

impl FirstRunLog {
    /// Estimates the log's memory use in bytes.
    #[must_use]
    pub fn memory(&self) -> u64 {
        let frames = self.frames.as_ref().map_or(0, |it| it.memory());
        (self.topology.memory() + frames + self.operations.memory()) as u64
            + memory(&self.checkpoints)
    }
}

/// A copy of the first run at one of its pauses.
pub(super) struct Checkpoint {
    /// The number of pauses up to and including that one.
    pub(super) passed: usize,
    memory: u64,
    /// Behind a mutex, because protocols need not be `Sync`.
    run: Mutex<Repetition>,
}

impl Checkpoint {
    /// Returns a repetition from here on that records what `focus` needs.
    pub(super) fn resume(&self, focus: Focus) -> Repetition {
        // Copying does not modify the run, so a poisoned lock is harmless.
        let run = self.run.lock().unwrap_or_else(PoisonError::into_inner);
        let mut copy = run.checkpoint().expect("it is a copy itself");
        copy.focus(focus);
        copy
    }
}

fn memory(checkpoints: &[Arc<Checkpoint>]) -> u64 {
    checkpoints.iter().map(|it| it.memory).sum()
}

/// Takes the checkpoints of a first run.
pub(super) struct Checkpointer {
    checkpoints: Vec<Arc<Checkpoint>>,
    /// The fraction of the run's time that copies may take.
    share: f64,
    /// The end time and duration of the last copy, and the run's number of events by then.
    last: (Instant, Duration, u64),
}

impl Checkpointer {
    pub(super) fn new(share: f64) -> Self {
        Self {
            checkpoints: Vec::new(),
            share,
            last: (Instant::now(), Duration::ZERO, 0),
        }
    }

    /// Copies `run`, which is at its pause number `passed`, if a checkpoint is due.
    pub(super) fn pause(&mut self, run: &mut FirstRun, passed: usize) {
        let (ended, took, earlier) = self.last;
        let events = run.runner.stats().events;
        let may_take = |time: Duration| ended.elapsed() >= time.div_f64(self.share);
        // The run may have grown since the last copy, so also estimate the time of this copy from
        // its size, at one nanosecond per byte.
        let fits =
            |bytes| MARGIN * bytes <= CHECKPOINT_BYTES && may_take(Duration::from_nanos(bytes));
        let is_due = (events - earlier) as f64 * self.share >= MIN_COPY_COST && may_take(took);
        if !is_due || !run.checkpoint_memory().is_some_and(fits) {
            return;
        }
        let began = Instant::now();
        if let Some(copy) = run.checkpoint() {
            self.keep(Checkpoint {
                passed,
                memory: MARGIN * copy.memory(),
                run: Mutex::new(copy),
            });
        }
        self.last = (Instant::now(), began.elapsed(), events);
    }

    /// Adds a checkpoint. Over the memory limit, drops every other one and doubles their spacing.
    fn keep(&mut self, checkpoint: Checkpoint) {
        self.checkpoints.push(Arc::new(checkpoint));
        while memory(&self.checkpoints) > CHECKPOINT_BYTES {
            self.checkpoints = self.checkpoints.drain(..).skip(1).step_by(2).collect();
            self.share /= 2.0;
        }
    }

    /// Ends `run`, and returns its log if its protocol and scenario allow one.
    pub(super) fn finish(self, run: FirstRun) -> Option<FirstRunLog> {
        let (topology, operations, frames) = run.into_logs()?;
        Some(FirstRunLog {
            topology,
            operations,
            frames: frames.map(Arc::new),
            checkpoints: self.checkpoints,
        })
    }
}

#[cfg(test)]
mod tests {
    use peerglass_lab::Scenario;
    use peerglass_lab::repeat::Repeatable;
    use peerglass_record::Capture;

    use super::*;

    #[test]
    fn checkpoints_are_thinned_out_to_their_limit_and_then_taken_less_often() {
        let text = "title = \"two\"\npeers = 2\nduration = \"30 s\"\n";
        let scenario = Scenario::parse(text, "two.toml".as_ref()).unwrap();
        let repeatable = Repeatable::new(&scenario, 1, Capture::Full).unwrap();
        let mut run = repeatable.unwrap().first_run(0).unwrap();
        let mut checkpointer = Checkpointer::new(1.0);
        for passed in 1..=5 {
            checkpointer.keep(Checkpoint {
                passed,
                memory: CHECKPOINT_BYTES / 4,
                run: Mutex::new(run.checkpoint().unwrap()),
            });
        }
        let kept = Vec::from_iter(checkpointer.checkpoints.iter().map(|it| it.passed));
        assert_eq!((kept, checkpointer.share), (vec![2, 4], 0.5));
    }
}
