//! [`Host`]: a protocol with the system's clock, its timers and its file.
//!
//! ```text
//!   call, due_timer ──▶ commit ──▶ poll_output ──▶ due
//!   any number          one write  after its saves  sleep
//! ```
//!
//! Messaging, chat, the mesh and the mixnet all run in this cycle. Their drivers supply the inputs
//! and carry out the outputs; only the host decides when an output may take effect.
//!
//! A *save* is a change to one *row* (key and value) of the protocol's stored state. An *output* is
//! a message to send, an event for the application, or a *step* (a trace event).

mod disk;
// Windows refuses to copy or remove the open file.
#[cfg(unix)]
#[cfg(test)]
mod tests;

use std::future::{pending, poll_fn};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use peerglass_core::{Cx, Peer, PeerKeys, Protocol, Rng, Saved, Time};
use peerglass_mail::internal::paging::Rows;
use peerglass_record::Cause;
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::internal::{Batch, Environment, Output, Runtime};

use self::disk::Disk;
pub(crate) use self::disk::Policy;
use crate::clock::Clock;

/// An output, and the record that caused it.
type Caused<P> = (Output<P>, Cause);

pub(crate) struct Host<P: Protocol> {
    pub(crate) config: P::Config,
    pub(crate) rng: Rng,
    /// Whether the outputs include trace events.
    pub(crate) watches_steps: bool,
    runtime: Runtime<P>,
    batch: Batch<P>,
    /// The next output, while it waits for the disk.
    held: Option<Caused<P>>,
    /// `None`: saves are discarded.
    disk: Option<Disk<P>>,
    me: Peer,
    clock: Clock,
}

impl<P: Protocol> Host<P> {
    pub(crate) fn new(protocol: P, me: Peer, config: P::Config, seed: u64) -> Self {
        Self {
            runtime: Runtime::new(protocol),
            config,
            rng: Rng::new(seed),
            batch: Batch::default(),
            held: None,
            disk: None,
            watches_steps: false,
            me,
            clock: Clock::new(),
        }
    }

    /// Writes the protocol's saves to `file`, if there is one.
    pub(crate) fn saving(mut self, file: Option<SavedFile>, policy: Policy<P>) -> Self {
        self.disk = file.map(|file| Disk::new(file, policy));
        self
    }

    pub(crate) fn now(&mut self) -> Time {
        self.clock.now()
    }

    pub(crate) fn protocol(&self) -> &P {
        self.runtime.protocol()
    }

    /// Waits until a timer, a deferred write or the driver's own `deadline` is due.
    pub(crate) fn due(&mut self, deadline: Option<Time>) -> impl Future<Output = ()> + use<P> {
        let write = self.disk.as_ref().and_then(Disk::deadline);
        let times = [self.runtime.next_timer(), write, deadline];
        let due = times.into_iter().flatten().min();
        let now = self.now();
        async move {
            match due {
                Some(due) if due <= now => {}
                Some(due) => tokio::time::sleep(due.since(now)).await,
                None => pending().await,
            }
        }
    }

    /// Removes and returns the earliest timer that is due at `now`, with its cause.
    pub(crate) fn due_timer(&mut self, now: Time) -> Option<(P::Timer, Cause)> {
        self.runtime.due_timer(now)
    }

    /// Calls a handler. If it saves anything, its outputs wait for the next commit.
    pub(crate) fn call<R>(
        &mut self,
        cause: Cause,
        handler: impl FnOnce(&mut P, &mut Cx<'_, P>) -> R,
    ) -> R {
        let env = Environment {
            now: self.clock.now(),
            me: self.me,
            config: &self.config,
            acquaintances: PeerKeys::derived(0),
            rng: &mut self.rng,
            cause,
            watches_steps: self.watches_steps,
        };
        self.runtime.call(&mut self.batch, env, handler)
    }

    /// Queues the saves of all calls so far for one write.
    pub(crate) fn commit(&mut self) {
        let saves = self.batch.take_saves();
        if let Some(disk) = &mut self.disk {
            disk.queue(saves, self.clock.now());
        }
    }

    /// Commits, and writes on this thread.
    pub(crate) fn commit_blocking(&mut self) -> Result<(), SavedError> {
        self.commit();
        let written = self.disk.as_mut().map_or(Ok(()), Disk::write_blocking);
        written.inspect_err(|_| self.discard_outputs())
    }

    /// Returns the next output, after any write that is due or that the output depends on.
    pub(crate) fn poll_output(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Caused<P>>, SavedError>> {
        loop {
            ready!(self.poll_write(cx))?;
            let next = self.ready_output();
            if self.held.is_none() {
                return Poll::Ready(Ok(next));
            }
        }
    }

    /// Returns the next output, unless it has to wait for a write.
    pub(crate) fn ready_output(&mut self) -> Option<Caused<P>> {
        if self.held.is_none() {
            self.held = self.runtime.next_output(&mut self.batch);
        }
        let disk = self.disk.as_mut();
        self.held
            .take_if(|(output, _)| disk.is_none_or(|disk| disk.releases(output)))
    }

    /// Writes the deferred saves.
    pub(crate) async fn flush(&mut self) -> Result<(), SavedError> {
        if let Some(disk) = &mut self.disk {
            disk.expedite();
        }
        poll_fn(|cx| self.poll_write(cx)).await
    }

    /// Returns a reader of the stored state, if there is a file.
    pub(crate) fn rows(&self) -> Option<Arc<dyn Rows>> {
        self.disk.as_ref().map(Disk::rows)
    }

    /// Like `rows`, but returns `None` until `bytes` more have been saved since the last `Some`.
    pub(crate) fn rows_after(&mut self, bytes: usize) -> Option<Arc<dyn Rows>> {
        let disk = self.disk.as_mut()?;
        disk.has_grown(bytes).then(|| disk.rows())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SavedError>> {
        if let Some(disk) = &mut self.disk {
            ready!(disk.poll_write(cx)).inspect_err(|_| self.discard_outputs())?;
        }
        Poll::Ready(Ok(()))
    }

    /// Discards the pending outputs. After a failed write, they would announce state that is not
    /// durable.
    fn discard_outputs(&mut self) {
        (self.batch, self.held) = (Batch::default(), None);
    }
}

/// Starts `peer`, or replaces it with the one in `saved`. Returns false if that cannot be read.
pub(crate) fn start_or_restore<P: Protocol>(
    peer: &mut P,
    saved: &Saved,
    cx: &mut Cx<'_, P>,
) -> bool {
    if saved.is_empty() {
        peer.start(cx);
        return true;
    }
    P::restore(saved, cx).map(|it| *peer = it).is_some()
}
