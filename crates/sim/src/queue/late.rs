//! The small heap of events that fall into the open window, or before it.
//!
//! The heap moves stamps only; the events stay where they are in a slab.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Stamp;
use super::ties::Ranked;

#[derive(Clone, Debug)]
pub(super) struct Late<T> {
    /// The stamp of each event and its index in `items`, earliest first.
    heap: BinaryHeap<Reverse<(Ranked, u32)>>,
    items: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Late<T> {
    pub(super) fn new() -> Self {
        Self {
            heap: BinaryHeap::new(),
            items: Vec::new(),
            free: Vec::new(),
        }
    }

    /// Returns the allocated bytes.
    pub(super) fn memory(&self) -> usize {
        self.heap.capacity() * size_of::<(Ranked, u32)>()
            + self.items.capacity() * size_of::<Option<T>>()
            + self.free.capacity() * size_of::<u32>()
    }

    /// Adds an entry with this stamp, and returns its empty item for the caller to fill.
    pub(super) fn vacant_entry(&mut self, stamp: Ranked) -> &mut Option<T> {
        let at = self.free.pop().unwrap_or_else(|| {
            self.items.push(None);
            (self.items.len() - 1) as u32
        });
        self.heap.push(Reverse((stamp, at)));
        &mut self.items[at as usize]
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    pub(super) fn visit(&self, visit: &mut dyn FnMut(&Stamp, &T)) {
        for Reverse((stamp, at)) in &self.heap {
            if let Some(item) = &self.items[*at as usize] {
                visit(&stamp.stamp(), item);
            }
        }
    }

    pub(super) fn first(&self) -> Option<Ranked> {
        self.heap.peek().map(|Reverse((stamp, _))| *stamp)
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let Reverse((_, at)) = self.heap.pop()?;
        self.free.push(at);
        self.items[at as usize].take()
    }
}
