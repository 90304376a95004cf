//! [`Recorders`]: the recorder that a node was started with, and temporary subscribers (watchers).
//!
//! ```text
//!   Log ──Record──▶ Recorders ─┬─ recorder: gets every record; a full disk queue blocks the node
//!                              ├─ watcher: a bounded queue that never blocks; drops are counted
//!                              └─ watcher
//! ```
//!
//! Each consumer receives records at its own capture level. A record that no consumer wants is not
//! built.

use std::io;

use peerglass_trace::{Capture, Record, Recorder};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use crate::options::BoxedRecorder;

/// Capacity of a watcher's queue, in records.
pub(crate) const QUEUE: usize = 4096;
/// Maximum number of concurrent watchers.
const MAX_WATCHERS: usize = 16;

/// An item in a watcher's stream of records.
#[derive(Clone, Debug, PartialEq)]
pub enum Watched {
    /// The next record.
    Record(Box<Record>),
    /// Records were dropped because the watcher's queue was full.
    Lost {
        /// The number of dropped records.
        records: u64,
        /// The sequence number at which the gap ends, inclusive.
        until: u64,
    },
}

/// All consumers of records.
pub(crate) struct Recorders {
    recorder: BoxedRecorder,
    wants: Capture,
    watchers: Vec<Watcher>,
    /// The number of records dropped because a watcher's queue was full.
    lost: u64,
}

struct Watcher {
    wants: Capture,
    queue: mpsc::Sender<Watched>,
    /// The number of dropped records that the watcher has not been told of.
    missed: u64,
}

impl Recorders {
    pub(crate) fn new(recorder: BoxedRecorder) -> Self {
        let wants = recorder.wants();
        Self {
            recorder,
            wants,
            watchers: Vec::new(),
            lost: 0,
        }
    }

    /// Adds a watcher, which stays until the receiver is dropped. Returns `None` if there are too
    /// many.
    pub(crate) fn watch(&mut self, wants: Capture) -> Option<mpsc::Receiver<Watched>> {
        if self.watchers.len() >= MAX_WATCHERS {
            return None;
        }
        let (queue, records) = mpsc::channel(QUEUE);
        self.watchers.push(Watcher {
            wants,
            queue,
            missed: 0,
        });
        Some(records)
    }

    /// Removes the watchers whose receivers were dropped. Returns whether there were any.
    pub(crate) fn remove_closed(&mut self) -> bool {
        let before = self.watchers.len();
        self.watchers.retain(|watcher| !watcher.queue.is_closed());
        self.watchers.len() < before
    }

    pub(crate) fn watchers(&self) -> usize {
        self.watchers.len()
    }

    pub(crate) fn lost(&self) -> u64 {
        self.lost
    }
}

impl Watcher {
    /// Queues `record`, after a notice of any earlier drops. Returns `false` if it was dropped.
    fn send(&mut self, record: Record) -> bool {
        if self.missed > 0 {
            let until = record.seq.saturating_sub(1);
            match self.queue.try_send(Watched::Lost {
                records: self.missed,
                until,
            }) {
                Ok(()) => self.missed = 0,
                Err(_) => return self.miss(),
            }
        }
        match self.queue.try_send(Watched::Record(Box::new(record))) {
            Err(TrySendError::Full(_)) => self.miss(),
            // A closed queue does not count as a loss.
            Ok(()) | Err(TrySendError::Closed(_)) => true,
        }
    }

    /// Counts a dropped record. Returns `false`, as the result of `send`.
    fn miss(&mut self) -> bool {
        self.missed += 1;
        false
    }
}

impl Recorder for Recorders {
    fn wants(&self) -> Capture {
        self.watchers
            .iter()
            .fold(self.wants, |level, watcher| level.with(watcher.wants))
    }

    fn record(&mut self, record: &Record) {
        if self.watchers.is_empty() {
            return self.recorder.record(record);
        }
        if let Some(record) = self.wants.of(record) {
            self.recorder.record(&record);
        }
        for watcher in &mut self.watchers {
            let was_sent = watcher
                .wants
                .of(record)
                .is_none_or(|record| watcher.send(record));
            self.lost += u64::from(!was_sent);
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.recorder.error()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.watchers.clear();
        self.recorder.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_core::{Peer, Time};
    use peerglass_trace::{Off, What};

    fn up(seq: u64) -> Record {
        Record {
            seq,
            time: Time::ZERO,
            peer: Peer(0),
            cause: None,
            what: What::Up,
        }
    }

    #[test]
    fn a_slow_watcher_learns_the_size_and_position_of_each_gap() {
        let mut recorders = Recorders::new(Box::new(Off));
        assert_eq!(recorders.wants(), Capture::Off);
        let mut records = recorders.watch(Capture::Full).unwrap();
        assert_eq!(recorders.wants(), Capture::Full);
        (0..QUEUE as u64 + 5).for_each(|seq| recorders.record(&up(seq)));
        (0..QUEUE).for_each(|_| std::assert_matches!(records.try_recv(), Ok(Watched::Record(_))));
        recorders.record(&up(10_000));
        assert_eq!(
            records.try_recv(),
            Ok(Watched::Lost {
                records: 5,
                until: 9_999
            })
        );
        std::assert_matches!(
            records.try_recv(),
            Ok(Watched::Record(record)) if record.seq == 10_000
        );
        assert_eq!(recorders.lost(), 5);
        drop(records);
        recorders.record(&up(10_001));
        assert!(
            recorders.remove_closed() && recorders.wants() == Capture::Off && recorders.lost() == 5
        );
    }

    #[test]
    fn the_number_of_watchers_is_bounded() {
        let mut recorders = Recorders::new(Box::new(Off));
        let watchers: Vec<_> = (0..MAX_WATCHERS)
            .map(|_| recorders.watch(Capture::Summary).unwrap())
            .collect();
        assert!(recorders.watch(Capture::Summary).is_none());
        drop(watchers);
        assert!(recorders.remove_closed() && recorders.watch(Capture::Summary).is_some());
    }
}
