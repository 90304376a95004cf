//! What should have been shared or stored and could not be: the exit code says so.

use crate::failure::{Code, Failure};
use crate::output::count;

/// Fails if there were any. `done` is what became of the rest.
pub(crate) fn are_all_taken(failed: usize, doing: &str, done: &str) -> Result<(), Failure> {
    if failed == 0 {
        return Ok(());
    }
    let files = count(failed as u64, "file");
    let why = format!("{files} left out, and the rest is {done}: see above");
    Err(Failure::new(Code::Failed, doing, why))
}
