//! [`Slots`]: the control port's connection slots, with eviction so that new clients get in.
//!
//! When all slots are taken, the oldest connection that is not streaming records is closed. A
//! normal request is answered quickly, so that connection is one that has stalled. Streams have
//! their own, lower limit (`driver::watchers`).

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::AbortHandle;

/// A flag that the request handler sets while its connection streams records.
pub(super) type StreamingFlag = Arc<AtomicBool>;

/// The open connections, oldest first. They are aborted when this is dropped.
#[derive(Debug)]
pub(super) struct Slots {
    capacity: usize,
    taken: VecDeque<(AbortHandle, StreamingFlag)>,
}

impl Slots {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            taken: VecDeque::with_capacity(capacity),
        }
    }

    /// Frees a slot if necessary. Returns `false` if all connections are streaming.
    pub(super) fn make_room(&mut self) -> bool {
        self.taken.retain(|(task, _)| !task.is_finished());
        if self.taken.len() < self.capacity {
            return true;
        }
        let idle = |(_, is_streaming): &(AbortHandle, StreamingFlag)| {
            !is_streaming.load(Ordering::Relaxed)
        };
        let oldest = self.taken.iter().position(idle);
        let gone = oldest.and_then(|oldest| self.taken.remove(oldest));
        gone.map(|(task, _)| task.abort()).is_some()
    }

    /// Assigns the free slot to a connection.
    pub(super) fn take(&mut self, task: AbortHandle, is_streaming: StreamingFlag) {
        self.taken.push_back((task, is_streaming));
    }
}

impl Drop for Slots {
    fn drop(&mut self) {
        self.taken.iter().for_each(|(task, _)| task.abort());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_oldest_non_streaming_connection_is_evicted() {
        let mut slots = Slots::new(3);
        let mut tasks = Vec::new();
        for is_streaming in [true, false, false] {
            assert!(slots.make_room());
            let task = tokio::spawn(std::future::pending::<()>());
            slots.take(task.abort_handle(), Arc::new(is_streaming.into()));
            tasks.push(task);
        }
        assert!(slots.make_room());
        assert!(tasks.remove(1).await.unwrap_err().is_cancelled());
        let newcomer = tokio::spawn(std::future::pending::<()>());
        slots.take(newcomer.abort_handle(), Arc::new(true.into()));
        assert!(slots.make_room());
        assert!(tasks.remove(1).await.unwrap_err().is_cancelled());
        assert!(!tasks[0].is_finished() && !newcomer.is_finished());
    }
}
