//! The error of a command: what was being done, why it failed, and the exit code.
//!
//! The daemon sends its failures to other commands, so the type is that of the library.

pub(crate) use peerglass_files::Error as Failure;
use peerglass_files::internal::ErrorExt;
pub(crate) use peerglass_files::internal::{Code, While};
use peerglass_runs::RunError;

/// Converts the error of a simulation.
pub(crate) fn of_run(error: RunError) -> Failure {
    let code = if error.is_input {
        Code::Usage
    } else {
        Code::Failed
    };
    Failure::new(code, error.doing, error.why)
}
