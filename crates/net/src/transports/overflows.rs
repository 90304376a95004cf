//! [`Overflows`]: counts the frames and connections that a transport drops or refuses at a limit.
//!
//! Counting wakes no task. The driver collects the count when it next has work, and logs one line
//! for the total.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The kinds of item, as `docs/limits.md` lists them.
pub(crate) const CONNECTION: &str = "connection";
pub(crate) const FRAME: &str = "transport_frame";

/// A counter that its clones share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overflows(Arc<AtomicU64>);

impl Overflows {
    pub(crate) fn increment(&self) {
        self.0.fetch_add(1, Relaxed);
    }

    /// Returns the count since the last call, unless it is zero.
    pub(crate) fn take(&self) -> Option<u64> {
        Some(self.0.swap(0, Relaxed)).filter(|count| *count > 0)
    }
}
