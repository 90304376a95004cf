//! [`Backpressure`]: back-pressure for transports that queue frames for their tasks.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::task::AtomicWaker;
use tokio::sync::mpsc;

/// The number of queued frames from which a queue counts as full. Its capacity is larger, because
/// the driver learns of back-pressure only between batches.
const BACKLOG: usize = 64;

/// A waker for the driver, which a task triggers when it has taken frames from a queue.
#[derive(Clone, Debug)]
pub(super) struct Backpressure(Arc<AssertUnwindSafe<AtomicWaker>>);

impl Backpressure {
    pub(super) fn new() -> Self {
        Self(Arc::new(AssertUnwindSafe(AtomicWaker::new())))
    }

    /// Returns `Pending` if there are queues and all are full. One slow peer must not hold up the
    /// frames for others.
    pub(super) fn poll<Q>(
        &self,
        queues: impl Iterator<Item = Q> + Clone,
        has_room: fn(Q) -> bool,
        cx: &Context<'_>,
    ) -> Poll<()> {
        let is_ready = || queues.clone().next().is_none() || queues.clone().any(has_room);
        if is_ready() {
            return Poll::Ready(());
        }
        self.0.register(cx.waker());
        // A task may have drained its queue before the waker was registered.
        if is_ready() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    pub(super) fn wake(&self) {
        self.0.wake();
    }
}

/// Returns whether a queue has few enough frames to take another.
pub(super) fn has_capacity<T>(queue: &mpsc::Sender<T>) -> bool {
    queue.is_closed() || queue.max_capacity() - queue.capacity() < BACKLOG
}
