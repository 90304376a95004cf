//! The replay of a stored run.

use std::error::Error;
use std::ops::RangeInclusive;
use std::sync::mpsc;
use std::thread;

use peerglass_trace::Filter;
use peerglass_trace::filter::Look;
use peerglass_trace::internal::ReplayErrorExt;
use peerglass_trace::replay::{Builder, Replay, ReplayError, Selection, index};

use crate::platform::HAS_THREADS;
use crate::scan::{Projection, Scan};
use crate::{Batch, ReadError, Recorded, Run};

/// Number of batches decoded ahead of the builder.
const MAX_QUEUED: usize = 4;

impl Recorded {
    /// Returns the replay of the selected part of the run. Reading stops soon after its window,
    /// and starts shortly before it if the run has an index.
    ///
    /// # Errors
    ///
    /// When the records cannot be read, or with a
    /// [`ReplayError`] when the selection is refused.
    pub fn replay(&self, selection: Selection) -> Result<Replay, Box<dyn Error + Send + Sync>> {
        if let Recorded::Run(run) = self
            && let Some(replay) =
                run.with_index(|it| index::replay(it, self.header(), &selection))?
        {
            return Ok(replay?);
        }
        let mut builder = Builder::new(self.header(), selection);
        let mut added = Ok(());
        let mut add = |record: &dyn Look| {
            let result = builder.add(record).map_err(|error| added = Err(error));
            result.is_ok() && !builder.is_complete()
        };
        if let Recorded::Run(run) = self {
            run.visit(0..=u64::MAX, None, &mut add)?;
        } else {
            for row in self.rows(None)? {
                if !add(&row?) {
                    break;
                }
            }
        }
        Ok(added.and_then(|()| builder.finish())?)
    }

    /// Returns whether the run is known to have too many messages for one replay, which takes much
    /// less time than building the replay until it fails.
    #[must_use]
    pub(crate) fn exceeds_replay(&self) -> bool {
        let (Recorded::Run(run), Ok(filter)) = (self, "kind == sent".parse()) else {
            return false;
        };
        let batches = Scan::new(run.clone(), Some(filter), Projection::SeqOnly);
        let mut sent = 0;
        batches.map_while(Result::ok).any(|batch| {
            sent += batch.num_rows() as u64;
            ReplayError::of_messages(sent).is_some()
        })
    }
}

impl Run {
    /// Calls `visitor` for each of `records` that matches `filter`, until it returns `false`.
    pub(crate) fn visit(
        &self,
        records: RangeInclusive<u64>,
        filter: Option<&Filter>,
        visitor: &mut dyn FnMut(&dyn Look) -> bool,
    ) -> Result<(), ReadError> {
        let (first, last) = records.into_inner();
        let scan = || Scan::new(self.clone(), filter.cloned(), Projection::All).around(first, last);
        thread::scope(|scope| {
            let (decoded, received) = mpsc::sync_channel(MAX_QUEUED);
            // The thread notices a dropped receiver only when it sends a batch. A selective filter
            // would delay that, so filtered scans use no thread.
            let decode = move || scan().all(|batch| decoded.send(batch).is_ok());
            // A computed run must notice an interrupt, which only the calling thread can.
            let has_decoder_thread = HAS_THREADS
                && filter.is_none()
                && !self.is_computed()
                && thread::Builder::new().spawn_scoped(scope, decode).is_ok();
            let batches: &mut dyn Iterator<Item = _> = match has_decoder_thread {
                true => &mut received.iter(),
                false => &mut scan(),
            };
            for batch in batches {
                let batch = Batch::new(&batch?);
                let mut rows = batch.rows().skip_while(|row| row.seq() < first);
                if !rows.all(|row| row.seq() <= last && visitor(&row)) {
                    break;
                }
            }
            Ok(())
        })
    }
}
