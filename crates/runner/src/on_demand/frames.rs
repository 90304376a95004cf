//! The views that come from the [`FrameLog`] of a first run.

use std::sync::Arc;

use peerglass_archive::Run;
use peerglass_archive::internal::RunExt;
use peerglass_archive::internal::{Segment, Source};
use peerglass_record::internal::FrameLog;
use peerglass_record::{Focus, Record, Recorder};
use peerglass_trace::internal::{LoggedReplay, horizon};
use peerglass_trace::replay::Selection;

use super::first_run_log::Checkpoint;
use super::{FirstRunLog, LOG_BYTES, OnDemand, Scope};

/// The minimum number of records between two checks of whether a repetition has gone far enough.
const STRIDE: u64 = 1 << 11;

impl OnDemand {
    /// Returns the pictures of a replay without computing its records. Returns `None` if the log
    /// does not suffice, the replay would be refused, or `is_interrupted` returns true.
    #[must_use]
    pub fn logged_replay(
        &self,
        log: &FirstRunLog,
        selection: &Selection,
        is_interrupted: fn() -> bool,
    ) -> Option<LoggedReplay> {
        let frames = log.frames.as_ref()?;
        if frames.has_details() {
            return LoggedReplay::new(&self.header, selection, Arc::clone(frames));
        }
        let (start, end) = LoggedReplay::span(&self.header, selection, frames)?;
        let time = |it: &Checkpoint| self.pauses[it.passed - 1].time.as_nanos() as f64 / 1e9;
        let earlier = log.checkpoints.iter().rev().filter(|it| time(it) < start);
        // Only the details show whether a message or a note of the window is older than they are.
        let attempts = (1_u32..)
            .zip(earlier)
            .filter(|(age, _)| age.is_power_of_two());
        for checkpoint in attempts.map(|(_, it)| Some(Arc::clone(it))).chain([None]) {
            let scope = Scope {
                focus: Focus::Frames,
                checkpoint,
                last_step: None,
            };
            let (details, oldest) = self.details(frames, &scope, end, is_interrupted)?;
            if oldest >= details.details().start
                && let Some(replay) = LoggedReplay::new(&self.header, selection, Arc::new(details))
            {
                return Some(replay);
            }
        }
        None
    }

    /// Repeats `scope` until the messages sent by `end` seconds have arrived. Returns `frames` with
    /// those details, and the oldest record whose effects are still pending.
    fn details(
        &self,
        frames: &FrameLog,
        scope: &Scope,
        end: f64,
        is_interrupted: fn() -> bool,
    ) -> Option<(FrameLog, u64)> {
        let mut run = self.repeat(scope, STRIDE).ok()?;
        let mut log = frames.resume_at(run.first_record);
        while !run.is_over() && log.details().end < horizon(&log, end) {
            if is_interrupted() || log.memory() > 4 * LOG_BYTES {
                return None;
            }
            log = run.record(log).ok()?;
            let after = log.first_at(&|time| time > end);
            if after < log.details().end && after <= run.repetition.first_pending_cause(0) {
                break;
            }
        }
        log.complete_from(frames);
        Some((log, run.repetition.first_pending_cause(0)))
    }

    /// Returns `records` as a run.
    pub(super) fn excerpt(
        &self,
        records: Vec<Record>,
        budget: u64,
        is_interrupted: fn() -> bool,
    ) -> Run {
        let records = Arc::new(records);
        let start = move || Ok(Box::new(Excerpt(Some(Arc::clone(&records)))) as Box<dyn Source>);
        Run::computed(
            self.header.clone(),
            self.capture,
            Box::new(start),
            budget,
            is_interrupted,
        )
    }
}

/// The records of one segment, until they are taken.
struct Excerpt(Option<Arc<Vec<Record>>>);

impl Source for Excerpt {
    fn advance(&mut self, mut segment: Segment) -> Result<Segment, String> {
        let records = self.0.take().unwrap_or_default();
        records.iter().for_each(|it| segment.record(it));
        Ok(segment)
    }

    fn is_over(&self) -> bool {
        self.0.is_none()
    }

    fn checkpoint(&self) -> Option<Box<dyn Source>> {
        None
    }

    fn memory(&self) -> u64 {
        0
    }
}
