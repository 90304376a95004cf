//! `share --once`: waiting for the receivers of the code, and the exit status.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peerglass_files::TransferState;
use peerglass_files::internal::{ErrorExt, Snapshot, Watch};

use super::receivers::Receivers;
use crate::failure::{Code, Failure};
use crate::output::Output;
use crate::signals::when_interrupted;

const DOING: &str = "deliver the share";

/// Returns the message that announces the wait.
pub(super) fn waiting(has_link: bool) -> &'static str {
    match has_link {
        true => "the share ends when each receiver has downloaded or declined it",
        false => "the share ends when each receiver of the code has confirmed or declined it",
    }
}

/// A share that the daemon serves while this command waits.
pub(super) struct InDaemon {
    watch: Watch,
    is_interrupted: Arc<AtomicBool>,
}

impl InDaemon {
    /// Installs a Ctrl-C handler that withdraws the share and ends the program, even while the
    /// daemon is hashing.
    pub(super) fn new(watch: Watch) -> Self {
        let is_interrupted = Arc::new(AtomicBool::new(false));
        let share = watch.clone();
        let flag = Arc::clone(&is_interrupted);
        when_interrupted(move || {
            flag.store(true, Ordering::SeqCst);
            let failure = share.withdraw().err().unwrap_or_else(interrupted);
            crate::output::error(&failure);
            std::process::exit(Code::Interrupted as i32);
        });
        Self {
            watch,
            is_interrupted,
        }
    }

    /// Shows the receivers until they are done.
    pub(super) async fn wait(
        self,
        receivers: Receivers,
        has_link: bool,
        output: Output,
    ) -> Result<(), Failure> {
        receivers.skip(&self.watch.now().await?);
        output.say(waiting(has_link));
        let last = receivers.follow(&self.watch, |now| now.outcome().is_some());
        let last = last.await;
        if self.is_interrupted.load(Ordering::SeqCst) {
            // The Ctrl-C handler's thread reports the interruption and exits.
            std::future::pending::<()>().await;
        }
        conclude(Some(&last?), output)
    }
}

/// Succeeds only if every receiver of the code has confirmed everything.
pub(super) fn conclude(last: Option<&Snapshot>, output: Output) -> Result<(), Failure> {
    let Some((last, outcome)) = last.and_then(|last| Some((last, last.outcome()?))) else {
        return Err(interrupted());
    };
    output.say(match last.has_lasting {
        true => "it is also shared without --once, and stays so: `peerglass list` shows it",
        false => "no longer shared",
    });
    outcome?;
    let receivers = || last.receivers().map(|transfer| transfer.state);
    let declined = receivers().filter(|state| *state == TransferState::Declined);
    let why = match (declined.count(), receivers().count()) {
        (0, _) => return Ok(()),
        (_, 1) => "the receiver declined".to_owned(),
        (declined, all) => format!("{declined} of {all} receivers declined"),
    };
    Err(Failure::new(Code::Failed, DOING, why))
}

fn interrupted() -> Failure {
    let why = "interrupted before every receiver had confirmed it. The code is void: share again, \
               and the receiver resumes with the new one";
    Failure::new(Code::Interrupted, DOING, why)
}
