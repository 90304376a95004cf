//! Records a world's run, and builds its replay.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peerglass_core::Peer;
use peerglass_record::{Capture, Record, Recorder, RunHeader};
use peerglass_trace::internal::ReplayExt;
use peerglass_trace::replay::{Builder, Replay, ReplayError, Selection};
use thiserror::Error;

use super::World;

/// The maximum number of records that are kept, which bounds the memory of a long run.
const MAX_RECORDS: usize = 200_000;

/// The reason why a world has no replay.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum NoReplay {
    /// The world was created by [`World::with`].
    #[error("this world does not record its run: create it with `World::with_carriers`")]
    NotRecorded,
    /// The selection is not part of the recording.
    #[error(transparent)]
    Selection(#[from] ReplayError),
}

impl World {
    /// Returns the run so far as a replay, which `write_html` saves as an animated page. Only the
    /// first 200,000 records are kept; the title says if that has cut the run short.
    ///
    /// # Errors
    ///
    /// If the world was created with a recorder of its own.
    pub fn replay(&self) -> Result<Replay, NoReplay> {
        self.replay_part(Selection::default())
    }

    /// Like [`World::replay`], for a window of time or a filter.
    ///
    /// # Errors
    ///
    /// Also if the selection is outside the recording.
    pub fn replay_part(&self, selection: Selection) -> Result<Replay, NoReplay> {
        let records = self.recording.as_ref().ok_or(NoReplay::NotRecorded)?.lock();
        let seed = self.sim.seed();
        let mut title = format!("World with seed {seed}");
        if let Some(last) = records.get(MAX_RECORDS - 1) {
            title += &format!(" (only the first {} s were recorded)", last.time.as_secs());
        }
        let mut builder = Builder::new(&RunHeader::sim(&title, seed), selection);
        for record in records.iter() {
            builder.add(&record.view())?;
        }
        let mut replay = builder.finish()?;
        replay.set_groups(&|peer: Peer| Some(self.topology.name(peer)));
        Ok(replay)
    }
}

/// Keeps the first records of a run.
#[derive(Clone, Default)]
pub(super) struct Recording(Arc<Mutex<Vec<Record>>>);

impl Recording {
    fn lock(&self) -> MutexGuard<'_, Vec<Record>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recorder for Recording {
    fn wants(&self) -> Capture {
        Capture::Full
    }

    fn record(&mut self, record: &Record) {
        let mut records = self.lock();
        if records.len() < MAX_RECORDS {
            records.push(record.clone());
        }
    }
}
