//! The failure of a command that could not share or store some files.

use peerglass_files::internal::ErrorExt;

use crate::failure::{Code, Failure};
use crate::output::count;

/// Fails if `failed` is not zero. `done` is the verb for the other files, such as "shared".
pub(crate) fn check_none_left_out(failed: usize, doing: &str, done: &str) -> Result<(), Failure> {
    if failed == 0 {
        return Ok(());
    }
    let files = count(failed as u64, "file");
    let why = format!("{files} left out, and the rest is {done}: see above");
    Err(Failure::new(Code::Failed, doing, why))
}
