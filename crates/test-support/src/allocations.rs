//! Counts allocated bytes, in a test program whose `#[global_allocator]` is [`Counting`].

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    static ALLOCATED: Cell<u64> = const { Cell::new(0) };
}

/// The system's allocator, with a count for each thread.
pub struct Counting;

impl Counting {
    /// Returns the bytes that `work` allocates on this thread, whether or not it frees them.
    pub fn measure(&self, work: impl FnOnce()) -> u64 {
        let before = ALLOCATED.get();
        work();
        ALLOCATED.get() - before
    }
}

// SAFETY: every call is passed to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size() as u64);
        // SAFETY: the caller's guarantees are those that `System` needs.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: `pointer` is from `System.alloc`, with this layout.
        unsafe { System.dealloc(pointer, layout) }
    }
}
