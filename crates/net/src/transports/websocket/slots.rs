//! [`Slots`]: the limit on open connections, dialled and accepted together.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use crate::transports::overflows::Overflows;

/// A counting semaphore whose limit can change after its first use.
#[derive(Clone, Debug)]
pub(super) struct Slots(Arc<Counts>);

#[derive(Debug)]
struct Counts {
    used: AtomicUsize,
    limit: AtomicUsize,
    refused: Overflows,
}

/// The permit for one connection. Dropping it frees the slot.
pub(super) struct Slot(Arc<Counts>);

impl Slots {
    pub(super) fn new() -> Self {
        Self(Arc::new(Counts {
            used: AtomicUsize::new(0),
            limit: AtomicUsize::new(usize::MAX),
            refused: Overflows::default(),
        }))
    }

    pub(super) fn set_limit(&self, limit: usize) {
        self.0.limit.store(limit, Relaxed);
    }

    pub(super) fn refused(&self) -> &Overflows {
        &self.0.refused
    }

    pub(super) fn take(&self) -> Option<Slot> {
        let limit = self.0.limit.load(Relaxed);
        let one_more = |used: usize| (used < limit).then(|| used + 1);
        let taken = self.0.used.try_update(Relaxed, Relaxed, one_more);
        taken.inspect_err(|_| self.0.refused.increment()).ok()?;
        Some(Slot(Arc::clone(&self.0)))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.used.fetch_sub(1, Relaxed);
    }
}
