//! Histories on disk, for the consistency checkers: a Jepsen file, or the *asks* of a recorded run
//! (the application's commands with their results).

mod asks;
mod excerpt;
mod literal;

use std::error::Error;
use std::path::Path;

use peerglass_archive::Recorded;
use peerglass_history::{Datatype, History, Verdict};
use peerglass_trace::internal::ReplayExt;
use peerglass_trace::replay::{Replay, Selection};

pub use asks::{Ask, history_of, recorded_asks};
pub use excerpt::history_replay;

type BoxError = Box<dyn Error + Send + Sync>;

/// A history that was read from a file or a run.
pub struct StoredHistory {
    history: History,
    title: String,
    run: Option<Recorded>,
}

/// An error in reading or replaying a history.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct HistoryError(BoxError);

impl StoredHistory {
    /// Reads a file in Jepsen's EDN, JSON or log form, or a recorded run: a folder, or JSON Lines
    /// of records. The operations of a run are the application's commands (*asks*), interpreted for
    /// `datatype`.
    ///
    /// # Errors
    ///
    /// If the file is unreadable or malformed, or the run has no asks with their contents.
    pub fn open(path: &Path, datatype: Datatype) -> Result<Self, HistoryError> {
        // The directory of a Maelstrom or Jepsen test.
        let file = path.join("history.edn");
        if file.is_file() {
            return Self::open(&file, datatype);
        }
        let run = match Recorded::open(path) {
            Err(why) if path.is_dir() => return Err(HistoryError(why.into())),
            opened => opened.ok(),
        };
        let history = match &run {
            Some(run) => recorded_asks(run).map(|asks| history_of(&asks, datatype)),
            None => read(path),
        };
        let mut history = history.map_err(HistoryError)?;
        history.require_evidence();
        let name = path.file_name().unwrap_or(path.as_os_str());
        Ok(Self {
            history,
            title: name.to_string_lossy().into_owned(),
            run,
        })
    }

    /// Returns the operations.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns a replay in which operations are bars, and those that `verdict` finds impossible are
    /// marked. The replay of a run also shows its messages, unless there are too many.
    #[must_use]
    pub fn replay(&self, verdict: &Verdict) -> Replay {
        let whole = |run| crate::replay_of(run, Selection::default()).ok();
        let Some(mut replay) = self.run.as_ref().and_then(whole) else {
            return history_replay(&self.title, &self.history, verdict);
        };
        if let Some(anomaly) = verdict.anomalies().first() {
            replay.add_violation(&anomaly.explanation);
        }
        replay
    }
}

fn read(path: &Path) -> Result<History, BoxError> {
    Ok(History::parse(&std::fs::read(path)?)?)
}
