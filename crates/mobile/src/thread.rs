//! [`Thread`]: runs one peer on a runtime of its own.
//!
//! Kotlin and Swift poll our futures on their own executors. That suffices for the calls of a
//! running peer, which only wait on channels, but its sockets and timers need tokio.

use peerglass_net::{Net, Stopped};
use tokio::sync::{oneshot, watch};

use crate::NetError;

/// The thread of a peer. Dropping this stops the peer.
#[derive(Debug)]
pub(crate) struct Thread {
    /// Closes when the thread has released everything.
    alive: watch::Receiver<()>,
}

impl Thread {
    /// Starts a thread, and a peer on it.
    pub(crate) async fn spawn(
        start: impl Future<Output = Result<Net, NetError>> + Send + 'static,
    ) -> Result<(Self, Net), NetError> {
        let failed = |why| NetError::Unavailable(format!("cannot start the peer's thread: {why}"));
        let (reply, started) = oneshot::channel();
        let (running, alive) = watch::channel(());
        let run = move || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            match builder.enable_all().build() {
                Ok(runtime) => runtime.block_on(serve(start, reply, &running)),
                Err(why) => drop(reply.send(Err(failed(why)))),
            }
            // Signal the exit only after the runtime is dropped, because the runtime's tasks hold
            // the file and the radio.
            drop(running);
        };
        let builder = std::thread::Builder::new().name("peerglass".to_owned());
        builder.spawn(run).map_err(failed)?;
        let thread = Self { alive };
        match started.await.unwrap_or(Err(Stopped(None).into())) {
            Ok(net) => Ok((thread, net)),
            Err(error) => {
                thread.join().await;
                Err(error)
            }
        }
    }

    /// Waits until the thread has ended.
    pub(crate) async fn join(&self) {
        // No value is ever sent, so this returns when the sender is dropped.
        let _ = self.alive.clone().changed().await;
    }
}

/// Starts the peer, and returns when it has stopped or its [`Thread`] is dropped.
async fn serve(
    start: impl Future<Output = Result<Net, NetError>>,
    reply: oneshot::Sender<Result<Net, NetError>>,
    running: &watch::Sender<()>,
) {
    let started = start.await;
    // If the caller was cancelled, `running` is closed too.
    let _ = reply.send(started.clone());
    if let Ok(net) = started {
        tokio::select! {
            () = net.closed() => {}
            () = running.closed() => {}
        }
    }
}
