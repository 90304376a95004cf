//! [`Wantlist`]: the server's copy of one client's wants.
//!
//! The client updates it with deltas, or replaces it with a full list. No input can grow it past
//! its limit: a repeated want updates its entry (a `Line`), an unknown cancel is ignored, and a
//! want that does not fit is refused.

use core::time::Duration;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use peerglass_core::Time;
use peerglass_store::Cid;

use crate::{Block, Want};

/// A stream may have as many bytes outstanding as it accepts in this time. The driver then reads
/// the next blocks while it writes, and on a slow link all blocks but one can still be cancelled.
pub(crate) const AHEAD: Duration = Duration::from_millis(100);
/// The cap on the bytes that `AHEAD` allows.
const MOST_AHEAD: u64 = 4 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Line {
    pub(crate) want: Want,
    pub(crate) stock: Stock,
}

/// The lookup result for a wanted block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stock {
    Unknown,
    Missing,
    /// The block is stored with this size, and the entry waits for an offer.
    Here(u32),
}

/// The blocks queued for a client, by descending priority and then in FIFO order.
type Queue = BTreeMap<(Reverse<i32>, u64), (Block, Want)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Wantlist {
    lines: BTreeMap<Cid, Line>,
    /// The number of entries with a pending lookup. `here` counts those that wait for an offer.
    unknown: usize,
    here: usize,
    queue: Queue,
    queued_bytes: u64,
    outstanding: u64,
    counter: u64,
    /// The start of the current [`AHEAD`] period. `taken` holds the bytes written in the previous
    /// period and in this one.
    period: Time,
    taken: [u64; 2],
}

impl Wantlist {
    /// Adds or updates a want. Returns whether it fit.
    pub(crate) fn put(&mut self, want: &Want, limit: usize) -> bool {
        if self.lines.len().max(self.queue.len()) >= limit && !self.lines.contains_key(&want.cid) {
            return false;
        }
        self.set(*want, Stock::Unknown);
        true
    }

    pub(crate) fn set(&mut self, want: Want, stock: Stock) {
        self.count(stock, 1);
        if let Some(old) = self.lines.insert(want.cid, Line { want, stock }) {
            self.count(old.stock, -1);
        }
    }

    pub(crate) fn get(&self, cid: &Cid) -> Option<Line> {
        self.lines.get(cid).copied()
    }

    pub(crate) fn take(&mut self, cid: &Cid) -> Option<Line> {
        let line = self.lines.remove(cid)?;
        self.count(line.stock, -1);
        Some(line)
    }

    fn count(&mut self, stock: Stock, change: isize) {
        let count = match stock {
            Stock::Unknown => &mut self.unknown,
            Stock::Missing => return,
            Stock::Here(_) => &mut self.here,
        };
        *count = count.wrapping_add_signed(change);
    }

    /// Returns whether a block can be offered now. A pending lookup may find a better one.
    pub(crate) fn is_offerable(&self) -> bool {
        self.here > 0 && self.unknown == 0
    }

    /// Returns the blocks that wait for an offer, with their priorities.
    pub(crate) fn offerable(&self) -> impl Iterator<Item = (Block, i32)> {
        (self.lines.iter()).filter_map(|(&cid, line)| match line.stock {
            Stock::Here(size) => Some((Block { cid, size }, line.want.priority)),
            _ => None,
        })
    }

    /// Clears the entries and the queue, and returns the CIDs of the entries.
    pub(crate) fn clear(&mut self) -> Vec<Cid> {
        self.queue.clear();
        (self.queued_bytes, self.unknown, self.here) = (0, 0, 0);
        core::mem::take(&mut self.lines).into_keys().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.lines.len()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.lines.is_empty() && self.queue.is_empty() && self.outstanding == 0
    }

    pub(crate) fn is_queued(&self, cid: &Cid) -> bool {
        self.queue.values().any(|(block, _)| block.cid == *cid)
    }

    pub(crate) fn push(&mut self, block: Block, want: Want) {
        self.counter += 1;
        self.queue
            .insert((Reverse(want.priority), self.counter), (block, want));
        self.queued_bytes += u64::from(block.size);
    }

    /// Removes the queued blocks whose wants match `is_chosen`, and returns those wants.
    pub(crate) fn withdraw_queued(&mut self, is_chosen: impl Fn(&Want) -> bool) -> Vec<Want> {
        let chosen = self.queue.extract_if(.., |_, (_, want)| is_chosen(want));
        let withdraw = |(_, (block, want)): (_, (Block, Want))| {
            self.queued_bytes -= u64::from(block.size);
            want
        };
        chosen.map(withdraw).collect()
    }

    pub(crate) fn queued_bytes(&self) -> u64 {
        self.queued_bytes
    }

    /// Dequeues the next block, if the outstanding bytes are below `limit`. A block may overshoot
    /// it.
    pub(crate) fn pop(&mut self, limit: Option<u64>) -> Option<(Block, Want)> {
        let ahead = self.taken[0].max(self.taken[1]).min(MOST_AHEAD);
        if limit.is_some_and(|limit| self.outstanding >= limit.max(ahead)) {
            return None;
        }
        let (_, (block, want)) = self.queue.pop_first()?;
        self.queued_bytes -= u64::from(block.size);
        if limit.is_some() {
            self.outstanding += u64::from(block.size);
        }
        Some((block, want))
    }

    /// Records that the stream has accepted `bytes`, to measure its throughput.
    pub(crate) fn measure(&mut self, bytes: u64, now: Time) {
        let elapsed = now.since(self.period);
        if elapsed >= AHEAD {
            let last = if elapsed < 2 * AHEAD {
                self.taken[1]
            } else {
                0
            };
            (self.period, self.taken) = (now, [last, 0]);
        }
        self.taken[1] += bytes.min(self.outstanding);
    }

    pub(crate) fn written(&mut self, bytes: u64) {
        self.outstanding = self.outstanding.saturating_sub(bytes);
    }
}
