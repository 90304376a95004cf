//! [`ThreadBound`]: a value that stays on its thread, in an object that any thread may collect.
//!
//! Python's garbage collector runs on whichever thread allocates. An `unsendable` class that is
//! collected on another thread prints an error and leaks.

use std::mem::{self, ManuallyDrop};
use std::ops::{Deref, DerefMut};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};

/// A value that panics if another thread uses it. If another thread drops it, it lives until its
/// own thread creates the next one.
pub(crate) struct ThreadBound<T: 'static> {
    value: ManuallyDrop<T>,
    owner: ThreadId,
}

// SAFETY: only the owning thread borrows or drops the value, and a `ThreadId` is never reused.
unsafe impl<T> Send for ThreadBound<T> {}
// SAFETY: as for `Send`.
unsafe impl<T> Sync for ThreadBound<T> {}

impl<T> ThreadBound<T> {
    pub(crate) fn new(value: T) -> Self {
        // Drop this thread's orphaned values. Those of other threads add themselves to the list
        // again when dropped, so its lock is released first.
        let waiting = mem::take(&mut *orphans());
        drop(waiting);
        Self {
            value: ManuallyDrop::new(value),
            owner: thread::current().id(),
        }
    }

    fn check_thread(&self) {
        assert!(
            self.owner == thread::current().id(),
            "this object belongs to another thread: use it on the thread that created it"
        );
    }
}

impl<T> Deref for ThreadBound<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.check_thread();
        &self.value
    }
}

impl<T> DerefMut for ThreadBound<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.check_thread();
        &mut self.value
    }
}

impl<T> Drop for ThreadBound<T> {
    fn drop(&mut self) {
        let owner = self.owner;
        let current = thread::current().id();
        // SAFETY: the field is not used again.
        let value = unsafe { ManuallyDrop::take(&mut self.value) };
        if owner != current {
            let value = ManuallyDrop::new(value);
            orphans().push(Box::new(Self { value, owner }));
        }
    }
}

/// The values that wait for their threads to drop them.
fn orphans() -> MutexGuard<'static, Vec<Box<dyn Send>>> {
    static ORPHANS: Mutex<Vec<Box<dyn Send>>> = Mutex::new(Vec::new());
    ORPHANS.lock().unwrap_or_else(PoisonError::into_inner)
}
