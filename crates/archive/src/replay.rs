//! The replay of a stored run.

use std::error::Error;

use peerglass_trace::replay::{Builder, Replay, Selection};

use crate::Recorded;

impl Recorded {
    /// Returns the replay of the selected part of the run. Reading stops soon after its window.
    ///
    /// # Errors
    ///
    /// When the records cannot be read, or with a
    /// [`ReplayError`](peerglass_trace::replay::ReplayError) when the selection is refused.
    pub fn replay(&self, selection: Selection) -> Result<Replay, Box<dyn Error + Send + Sync>> {
        let mut builder = Builder::new(self.header(), selection);
        match self {
            // Batches parse the contents only of the records that need them.
            Recorded::Run(run) => {
                for batch in run.scan(None) {
                    batch?.rows().try_for_each(|row| builder.add(&row))?;
                    if builder.is_complete() {
                        break;
                    }
                }
            }
            Recorded::Lines(_) => {
                for row in self.rows(None)? {
                    builder.add(&row?)?;
                    if builder.is_complete() {
                        break;
                    }
                }
            }
        }
        Ok(builder.finish()?)
    }
}
