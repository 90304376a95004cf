//! Ctrl-C, and the other signals that end a command.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};

use peerglass_files::internal::ErrorExt;

use crate::failure::{Code, Failure};

pub(crate) fn interrupted() -> Failure {
    Failure::new(
        Code::Interrupted,
        "finish",
        "interrupted; run the same command again to go on",
    )
}

/// Whether this program goes on without its terminal.
static IS_DETACHED: AtomicBool = AtomicBool::new(false);

/// Keeps the node running when its terminal is closed.
pub(crate) fn outlive_the_terminal() {
    IS_DETACHED.store(true, Ordering::Relaxed);
    #[cfg(unix)]
    if let Ok(mut hangup) = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()) {
        // Catching SIGHUP keeps it from ending the process.
        tokio::spawn(async move { while hangup.recv().await.is_some() {} });
    }
}

/// A wait for Ctrl-C that spans several pieces of work, so that no signal is missed between them.
pub(crate) type Interruption = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Waits for Ctrl-C, a request to terminate (Ctrl-Break on Windows), or a terminal hangup.
///
/// Signals are caught from this call on, not from the first poll: a user who is prompted to press
/// Ctrl-C may do so at once.
pub(crate) fn interruption() -> impl Future<Output = ()> + Send {
    #[cfg(unix)]
    let (mut interrupt, mut terminate, mut hangup) = {
        use tokio::signal::unix::{SignalKind, signal};
        let is_ended_by_hangup =
            !IS_DETACHED.load(Ordering::Relaxed) && !crate::platform::ignores_hangup();
        let hangup = is_ended_by_hangup.then(|| signal(SignalKind::hangup()).ok());
        (
            signal(SignalKind::interrupt()).ok(),
            signal(SignalKind::terminate()).ok(),
            hangup.flatten(),
        )
    };
    #[cfg(windows)]
    let (mut interrupt, mut terminate, mut hangup) = (
        tokio::signal::windows::ctrl_c().ok(),
        tokio::signal::windows::ctrl_break().ok(),
        tokio::signal::windows::ctrl_close().ok(),
    );
    #[cfg(windows)]
    let shutdown = tokio::signal::windows::ctrl_shutdown().ok();
    // Unix announces a shutdown with SIGTERM, which `terminate` already catches.
    #[cfg(unix)]
    let shutdown = None::<tokio::signal::unix::Signal>;
    async move {
        tokio::select! {
            // A signal that cannot be caught ends the process by itself.
            Some(_) = async { interrupt.as_mut()?.recv().await } => {}
            Some(_) = async { terminate.as_mut()?.recv().await } => {}
            // The terminal was closed.
            Some(_) = async { hangup.as_mut()?.recv().await } => {}
            Some(_) = async { shutdown?.recv().await } => {}
            else => std::future::pending().await,
        }
    }
}

/// Calls `then` on a separate thread at the next Ctrl-C. If no runtime can be created, Ctrl-C ends
/// the program at once, as it does by default.
pub(crate) fn when_interrupted(then: impl FnOnce() + Send + 'static) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    if let Ok(runtime) = runtime {
        let entered = runtime.enter();
        let interruption = interruption();
        drop(entered);
        std::thread::spawn(move || {
            runtime.block_on(interruption);
            then();
        });
    }
}
