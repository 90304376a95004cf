//! [`Wantlist`]: the server's copy of one client's wants.
//!
//! The client updates it with deltas, or replaces it with a full list. No input can grow it past
//! its limit: a repeated want updates its entry, an unknown cancel is ignored, and a want that
//! does not fit is refused.

use core::time::Duration;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::Time;
use peerglass_store::Cid;

use crate::{Block, Want};

/// A stream may have as many bytes outstanding as it accepts in this time. The driver then reads
/// the next blocks while it writes, and on a slow link all blocks but one can still be cancelled.
pub(crate) const SEND_AHEAD: Duration = Duration::from_millis(100);
/// The cap on the bytes that `SEND_AHEAD` allows.
const MAX_SEND_AHEAD_BYTES: u64 = 4 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) want: Want,
    pub(crate) status: Status,
}

/// The lookup result for a wanted block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Unknown,
    Missing,
    /// The block is stored with this size, and the entry waits for an offer.
    Stored(u32),
}

/// A block that the driver has yet to write.
#[derive(Clone, Copy, Debug)]
struct Write {
    block: Block,
    is_cancelled: bool,
}

/// The blocks queued for a client, by descending priority and then in FIFO order.
type Queue = BTreeMap<(Reverse<i32>, u64), (Block, Want)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Wantlist {
    entries: BTreeMap<Cid, Entry>,
    /// The number of entries with a pending lookup.
    unknown: usize,
    /// The number of entries that wait for an offer.
    stored: usize,
    queue: Queue,
    queued_bytes: u64,
    /// The bytes that the driver has yet to write.
    outstanding: u64,
    /// The blocks of the `outstanding` bytes, newest first.
    writing: VecDeque<Write>,
    /// The number of blocks queued so far, which keeps equal priorities in FIFO order.
    counter: u64,
    /// The start of the current [`SEND_AHEAD`] period.
    period: Time,
    /// The bytes written in the previous period and in this one.
    written_bytes: [u64; 2],
}

impl Wantlist {
    /// Adds or updates a want. Returns whether it fit.
    pub(crate) fn put(&mut self, want: &Want, limit: usize) -> bool {
        if self.entries.len().max(self.queue.len()) >= limit
            && !self.entries.contains_key(&want.cid)
        {
            return false;
        }
        self.set(*want, Status::Unknown);
        true
    }

    pub(crate) fn set(&mut self, want: Want, status: Status) {
        self.count(status, 1);
        if let Some(old) = self.entries.insert(want.cid, Entry { want, status }) {
            self.count(old.status, -1);
        }
    }

    pub(crate) fn get(&self, cid: &Cid) -> Option<Entry> {
        self.entries.get(cid).copied()
    }

    pub(crate) fn take(&mut self, cid: &Cid) -> Option<Entry> {
        let entry = self.entries.remove(cid)?;
        self.count(entry.status, -1);
        Some(entry)
    }

    fn count(&mut self, status: Status, change: isize) {
        let count = match status {
            Status::Unknown => &mut self.unknown,
            Status::Missing => return,
            Status::Stored(_) => &mut self.stored,
        };
        *count = count.wrapping_add_signed(change);
    }

    /// Returns whether a block can be offered now. A pending lookup may find a better one.
    pub(crate) fn is_offerable(&self) -> bool {
        self.stored > 0 && self.unknown == 0
    }

    /// Returns the blocks that wait for an offer, with their priorities.
    pub(crate) fn offerable(&self) -> impl Iterator<Item = (Block, i32)> {
        (self.entries.iter()).filter_map(|(&cid, entry)| match entry.status {
            Status::Stored(size) => Some((Block { cid, size }, entry.want.priority)),
            _ => None,
        })
    }

    /// Clears the entries and the queue, and returns the CIDs of the entries.
    pub(crate) fn clear(&mut self) -> Vec<Cid> {
        self.queue.clear();
        self.writing.clear();
        (self.queued_bytes, self.unknown, self.stored) = (0, 0, 0);
        core::mem::take(&mut self.entries).into_keys().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.entries.is_empty() && self.queue.is_empty() && self.outstanding == 0
    }

    /// Drops the block of a cancelled want from the queue, or notes that it is too late for that.
    pub(crate) fn cancel(&mut self, cid: &Cid) {
        self.withdraw_queued(|want| want.cid == *cid);
        (self.writing.iter_mut()).for_each(|it| it.is_cancelled |= it.block.cid == *cid);
    }

    /// Returns the blocks that are still being written although their wants were cancelled.
    pub(crate) fn cancelled_writes(&self) -> impl Iterator<Item = Block> {
        let cancelled = self.writing.iter().filter(|it| it.is_cancelled);
        cancelled.map(|it| it.block)
    }

    /// Returns whether a block is queued or being written, so that a repeated want needs no copy.
    pub(crate) fn is_sending(&self, cid: &Cid) -> bool {
        let queued = self.queue.values().map(|(block, _)| block);
        let writing = self.writing.iter().map(|it| &it.block);
        queued.chain(writing).any(|block| block.cid == *cid)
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
        let ahead = self.written_bytes[0]
            .max(self.written_bytes[1])
            .min(MAX_SEND_AHEAD_BYTES);
        if limit.is_some_and(|limit| self.outstanding >= limit.max(ahead)) {
            return None;
        }
        let (_, (block, want)) = self.queue.pop_first()?;
        self.queued_bytes -= u64::from(block.size);
        if limit.is_some() && block.size > 0 {
            self.writing.push_front(Write {
                block,
                is_cancelled: false,
            });
            self.outstanding += u64::from(block.size);
        }
        Some((block, want))
    }

    /// Records that the stream has accepted `bytes`, to measure its throughput.
    pub(crate) fn measure(&mut self, bytes: u64, now: Time) {
        let elapsed = now.since(self.period);
        if elapsed >= SEND_AHEAD {
            let is_recent = elapsed < 2 * SEND_AHEAD;
            let last = if is_recent { self.written_bytes[1] } else { 0 };
            (self.period, self.written_bytes) = (now, [last, 0]);
        }
        self.written_bytes[1] += bytes.min(self.outstanding);
    }

    /// Records that the driver has written `bytes` of the outstanding blocks.
    pub(crate) fn written(&mut self, bytes: u64) {
        self.outstanding = self.outstanding.saturating_sub(bytes);
        let mut sum = 0;
        self.writing.retain(|it| {
            sum += u64::from(it.block.size);
            sum <= self.outstanding
        });
    }
}
