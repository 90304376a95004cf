//! [`Window`]: the receive window of one connection, within a budget for all.
//!
//! The window is the maximum amount of unread data that a peer can make us buffer. Only bulk data
//! needs a large one, so it grows once such data is being read, and for a limited number of
//! connections at a time.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::config::CONNECTION_WINDOW;

/// The maximum number of connections with a large window.
pub(super) const LARGE_WINDOWS: usize = 32;
/// The bytes that are read from a connection before its window grows.
const BULK: usize = 1 << 20;

/// The inbound state shared by all connections of a transport.
#[derive(Clone)]
pub(super) struct Inbound {
    pub(super) large_windows: Arc<Semaphore>,
    /// The bytes that were read so far.
    pub(super) read: Arc<AtomicU64>,
}

impl Default for Inbound {
    fn default() -> Self {
        Self {
            large_windows: Arc::new(Semaphore::new(LARGE_WINDOWS)),
            read: Arc::default(),
        }
    }
}

/// Shared by a connection and its streams.
pub(super) struct Window {
    all: Inbound,
    /// The bytes read from this connection, counted until it gets a large window.
    read: AtomicUsize,
    /// Set once the connection has a large window.
    permit: OnceLock<OwnedSemaphorePermit>,
}

impl Window {
    pub(super) fn new(all: Inbound) -> Self {
        Self {
            all,
            read: AtomicUsize::new(0),
            permit: OnceLock::new(),
        }
    }

    /// Counts `bytes` that were read from `quic`, and grows its window if that is due.
    pub(super) fn on_read(&self, quic: &quinn::Connection, bytes: usize) {
        self.all.read.fetch_add(bytes as u64, Ordering::Relaxed);
        if self.permit.get().is_none()
            && self.read.fetch_add(bytes, Ordering::Relaxed) >= BULK
            && let Ok(permit) = Arc::clone(&self.all.large_windows).try_acquire_owned()
            && self.permit.set(permit).is_ok()
        {
            quic.set_receive_window(CONNECTION_WINDOW.into());
        }
    }
}
