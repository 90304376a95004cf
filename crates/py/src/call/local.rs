//! Polls a call's future on the caller's event loop.
//!
//! A future that only waits for a peer's driver needs no other thread. Waking a Tokio worker thread
//! for each call would take longer than the call itself.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};

use futures::future::BoxFuture;
use pyo3::prelude::*;

use super::Call;
use super::completions::{Callback, Sender};

/// A future, until it has finished or is cancelled.
type Slot = Mutex<Option<BoxFuture<'static, Callback>>>;

/// Polls `work` now and whenever it is woken, and runs its output. The returned call owns it.
pub(super) fn spawn(work: BoxFuture<'static, Callback>, queue: Sender) -> PyResult<Call> {
    let owner = Arc::new(Mutex::new(Some(work)));
    let slot = Arc::downgrade(&owner);
    Python::attach(|py| Arc::new(Task { slot, queue }).poll(py))?;
    Ok(Call(Box::new(move || drop(take(&owner)))))
}

/// The future's waker. It refers to the future weakly, to avoid a reference cycle: the future owns
/// channels, which store their wakers.
struct Task {
    slot: Weak<Slot>,
    queue: Sender,
}

impl Task {
    fn poll(self: Arc<Self>, py: Python<'_>) -> PyResult<()> {
        let Some(slot) = self.slot.upgrade() else {
            return Ok(());
        };
        // The future is polled outside the lock, because dropping a Python object can run code that
        // cancels this call.
        let Some(mut work) = take(&slot) else {
            return Ok(());
        };
        match work
            .as_mut()
            .poll(&mut Context::from_waker(&Waker::from(self)))
        {
            Poll::Ready(callback) => return callback(py),
            Poll::Pending => *lock(&slot) = Some(work),
        }
        Ok(())
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let task = Arc::clone(&self);
        self.queue.send(Box::new(|py| task.poll(py)));
    }
}

fn take(slot: &Slot) -> Option<BoxFuture<'static, Callback>> {
    lock(slot).take()
}

fn lock(slot: &Slot) -> MutexGuard<'_, Option<BoxFuture<'static, Callback>>> {
    slot.lock().unwrap_or_else(PoisonError::into_inner)
}
