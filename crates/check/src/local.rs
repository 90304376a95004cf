//! [`Local`]: the part of a state that belongs to one peer.

use core::hash::{Hash, Hasher};
use core::time::Duration;

use crate::system::System;
use crate::timers::Timers;

/// Everything about one peer that can differ between two states of the system.
pub(crate) struct Local<S: System> {
    /// `None` before the peer has started, and after a crash that nothing survives.
    pub(crate) state: Option<S::State>,
    pub(crate) up: bool,
    pub(crate) timers: Timers<S::Timer>,
    /// The events that the peer has emitted to its application.
    pub(crate) told: Vec<S::Told>,
    /// The number of requests that the peer's application has made.
    pub(crate) asked: usize,
    /// Set if one of those requests came while the peer was down.
    pub(crate) has_missed_request: bool,
    /// The peer's clock. Always zero unless handlers read it.
    pub(crate) clock: Duration,
}

impl<S: System> Local<S> {
    /// Returns a peer that has not started yet.
    pub(crate) const fn new() -> Self {
        Self {
            state: None,
            up: false,
            timers: Timers::new(),
            told: Vec::new(),
            asked: 0,
            has_missed_request: false,
            clock: Duration::ZERO,
        }
    }

    /// Estimates the memory use as the number of bytes that are hashed.
    pub(crate) fn size(&self) -> usize {
        let mut counter = ByteCounter(0);
        self.hash(&mut counter);
        counter.0
    }

    fn fields(&self) -> impl Eq + Hash {
        let plain = (self.up, self.asked, self.has_missed_request, self.clock);
        (plain, &self.state, &self.timers, &self.told)
    }
}

struct ByteCounter(usize);

impl Hasher for ByteCounter {
    fn finish(&self) -> u64 {
        self.0 as u64
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}

// By hand, because derived implementations would require them of `S` itself.
impl<S: System> Clone for Local<S> {
    fn clone(&self) -> Self {
        Self {
            state: self.state.clone(),
            timers: self.timers.clone(),
            told: self.told.clone(),
            ..*self
        }
    }
}

impl<S: System> PartialEq for Local<S> {
    fn eq(&self, other: &Self) -> bool {
        self.fields() == other.fields()
    }
}

impl<S: System> Eq for Local<S> {}

impl<S: System> Hash for Local<S> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.fields().hash(hasher);
    }
}
