//! [`Session`]: an ordered stream of frames that outlives its connections.
//!
//! Each side numbers its frames, and keeps them until they are acknowledged. On a new connection
//! both send a [`Hello`], and continue with the first frame that the other lacks. So a broken
//! connection loses and duplicates nothing.
//!
//! A side that has restarted has a new ID. It is sent all unacknowledged frames, of which its
//! predecessor may have received some. The layer above discards such duplicates.
//!
//! Each frame has a length prefix (4 bytes, big-endian) in a byte stream, which is cut into records
//! regardless of the frames' boundaries.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use bytes::{Buf, Bytes, BytesMut};

use super::super::link::MAX_FRAME;
use super::record::{CAPACITY, Hello, Record};

/// The send window: no frame is accepted while this many bytes are unacknowledged.
const WINDOW: usize = 256 << 10;
/// The number of received bytes that are acknowledged even if there is nothing else to send.
const ACK_AFTER: usize = WINDOW / 4;
/// The size of a frame's length prefix, in bytes.
const LENGTH: usize = 4;

pub(super) struct Session {
    id: u64,
    /// The ID of the other side, or 0.
    peer: u64,
    /// The unacknowledged frames, each with its length.
    unacked: VecDeque<Vec<u8>>,
    /// The sequence number of the first frame in `unacked`.
    first: u64,
    /// The total size of `unacked`, in bytes.
    buffered: usize,
    /// The next expected sequence number from `peer`.
    received: u64,
    /// Received frames that the caller has not taken.
    inbox: VecDeque<Bytes>,
    progress: Progress,
}

/// The state of the current connection.
#[derive(Default)]
struct Progress {
    is_hello_sent: bool,
    is_hello_received: bool,
    /// The index in `unacked` of the frame to send, and how many of its bytes are sent.
    next: usize,
    offset: usize,
    /// The start of a frame that is being received.
    partial: BytesMut,
    /// The bytes of whole frames that were received since the last acknowledgement.
    bytes_to_ack: usize,
    is_keepalive_due: bool,
}

impl Session {
    /// Creates a session with a random `id` other than 0.
    pub(super) fn new(id: u64) -> Self {
        Self {
            id,
            peer: 0,
            unacked: VecDeque::new(),
            first: 0,
            buffered: 0,
            received: 0,
            inbox: VecDeque::new(),
            progress: Progress::default(),
        }
    }

    /// Starts over on a new connection.
    pub(super) fn reconnect(&mut self) {
        self.progress = Progress::default();
    }

    pub(super) fn has_room(&self) -> bool {
        self.buffered < WINDOW
    }

    /// Returns whether the next record has space left. Further frames wait above the transport,
    /// where they are ordered by priority.
    pub(super) fn wants_frame(&self) -> bool {
        let unsent = self.unacked.range(self.progress.next..).map(Vec::len);
        self.has_room() && unsent.sum::<usize>() < self.progress.offset + CAPACITY
    }

    /// Queues a frame. One above the transport's limit is dropped, because the other side would
    /// close every connection on which it is sent.
    pub(super) fn push_frame(&mut self, frame: &[u8]) {
        if frame.len() <= MAX_FRAME {
            let length = (frame.len() as u32).to_be_bytes();
            self.unacked.push_back([&length, frame].concat());
            self.buffered += LENGTH + frame.len();
        }
    }

    pub(super) fn has_frame(&self) -> bool {
        !self.inbox.is_empty()
    }

    pub(super) fn pop_frame(&mut self) -> Option<Bytes> {
        self.inbox.pop_front()
    }

    /// Makes a record due, even an empty one.
    pub(super) fn keep_alive(&mut self) {
        self.progress.is_keepalive_due = true;
    }

    pub(super) fn has_record(&self) -> bool {
        let progress = &self.progress;
        let has_data = progress.next < self.unacked.len();
        let is_due = has_data || progress.bytes_to_ack >= ACK_AFTER || progress.is_keepalive_due;
        !progress.is_hello_sent || progress.is_hello_received && is_due
    }

    /// Returns the next record to send. Call it only if there [is one](Self::has_record).
    pub(super) fn pop_record(&mut self) -> Vec<u8> {
        let progress = &mut self.progress;
        let received = self.received;
        if !std::mem::replace(&mut progress.is_hello_sent, true) {
            let hello = Hello {
                id: self.id,
                peer: self.peer,
                received,
                first: self.first,
            };
            return Record::Hello(hello).encode();
        }
        let mut bytes = Vec::new();
        while bytes.len() < CAPACITY
            && let Some(frame) = self.unacked.get(progress.next)
        {
            let end = frame.len().min(progress.offset + CAPACITY - bytes.len());
            bytes.extend_from_slice(&frame[progress.offset..end]);
            progress.offset = end;
            if end == frame.len() {
                (progress.next, progress.offset) = (progress.next + 1, 0);
            }
        }
        (progress.bytes_to_ack, progress.is_keepalive_due) = (0, false);
        let bytes = &bytes;
        Record::Data { received, bytes }.encode()
    }

    /// Handles a record. `None`: it violates the protocol, and the connection must be closed.
    pub(super) fn push_record(&mut self, record: &[u8]) -> Option<()> {
        match (Record::decode(record)?, self.progress.is_hello_received) {
            (Record::Hello(hello), false) => self.resume(hello),
            (Record::Data { received, bytes }, true) => {
                self.progress.next -= self.acknowledge(received, self.progress.next)?;
                self.reassemble(bytes)
            }
            _ => None,
        }
    }

    fn resume(&mut self, hello: Hello) -> Option<()> {
        if hello.peer == self.id {
            self.acknowledge(hello.received, self.unacked.len())?;
        }
        if hello.id != self.peer {
            (self.peer, self.received) = (hello.id, 0);
        }
        self.received = self.received.max(hello.first);
        self.progress.is_hello_received = true;
        Some(())
    }

    /// Discards the frames before number `received`, and returns their count. `None`: the count
    /// exceeds `sent`.
    fn acknowledge(&mut self, received: u64, sent: usize) -> Option<usize> {
        let count = usize::try_from(received.saturating_sub(self.first)).ok();
        let count = count.filter(|count| *count <= sent)?;
        for frame in self.unacked.drain(..count) {
            self.buffered -= frame.len();
            self.first += 1;
        }
        Some(count)
    }

    fn reassemble(&mut self, bytes: &[u8]) -> Option<()> {
        let Progress {
            partial,
            bytes_to_ack,
            ..
        } = &mut self.progress;
        partial.extend_from_slice(bytes);
        while let Some(length) = partial.first_chunk() {
            let length = usize::try_from(u32::from_be_bytes(*length)).ok();
            let length = length.filter(|length| *length <= MAX_FRAME)?;
            if partial.len() < LENGTH + length {
                break;
            }
            self.received = self.received.checked_add(1)?;
            *bytes_to_ack += LENGTH + length;
            partial.advance(LENGTH);
            self.inbox.push_back(partial.copy_to_bytes(length));
        }
        Some(())
    }
}
