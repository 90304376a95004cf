//! Panic handling: a simulated peer's panic is data, and any other is a bug in this program.
//!
//! In a simulation, a handler that panics crashes its peer; the run continues and reports it. The
//! default panic message, with a thread name and advice about backtraces, would look like a crash
//! of the simulator. So the hook prints nothing, and an uncaught panic is reported here as a
//! failure of the program.

use std::any::Any;
use std::panic::{
    AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind, set_hook, take_hook,
};
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use peerglass_files::internal::ErrorExt;
use peerglass_lab::said;

use crate::failure::{Code, Failure};

/// The source location of the last panic.
static LAST: Mutex<Option<String>> = Mutex::new(None);

/// Runs a command that simulates.
pub(crate) fn catch_in_simulation(
    command: impl FnOnce() -> Result<ExitCode, Failure>,
) -> Result<ExitCode, Failure> {
    set_hook(Box::new(record_location));
    // The command is over either way, so no half-updated state is observed.
    catch_unwind(AssertUnwindSafe(command)).unwrap_or_else(|panic| Err(internal_error(&*panic)))
}

/// Runs a command that uses a data directory. The database panics if its file is damaged, and that
/// becomes an error.
pub(crate) fn catch_in_store(
    command: impl FnOnce() -> Result<ExitCode, Failure>,
) -> Result<ExitCode, Failure> {
    let previous_hook = take_hook();
    set_hook(Box::new(move |info| {
        record_location(info);
        if !is_database_panic() {
            previous_hook(info);
        }
    }));
    match catch_unwind(AssertUnwindSafe(command)) {
        Ok(result) => result,
        Err(_) if is_database_panic() => {
            let why = "a file in it is damaged. Use another one with --data-dir; or move \
                index.redb in it away, and protocols/ if that does not help, and share your files \
                again. Copies made with `store` cannot be read without the index; their blocks \
                stay in blocks.lost-1";
            Err(Failure::new(Code::Failed, "use the data directory", why))
        }
        Err(panic) => resume_unwind(panic),
    }
}

fn is_database_panic() -> bool {
    last().is_some_and(|place| place.contains("redb"))
}

/// Returns the source location of the last panic, if there was one.
pub(crate) fn last() -> Option<String> {
    LAST.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

fn record_location(info: &PanicHookInfo<'_>) {
    *LAST.lock().unwrap_or_else(PoisonError::into_inner) = info.location().map(ToString::to_string);
}

fn internal_error(panic: &(dyn Any + Send)) -> Failure {
    let place = last().map_or_else(String::new, |place| format!(" at {place}"));
    let why = format!(
        "the simulator itself failed{place}: {}. This is a bug in Peerglass; please report it",
        said(panic).unwrap_or("no message")
    );
    Failure::new(Code::Failed, "go on", why)
}
