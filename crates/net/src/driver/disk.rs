//! [`Disk`]: the peer's file, and the saves that wait to share a write with later ones.
//!
//! A delivery needs two flushed writes: the sender's outbox and the receiver's inbox. Two more
//! follow, for the acknowledgement and for `accept`, and the next message would wait behind them.
//! Losing either only repeats something: a retransmission that the receiver recognises, or a
//! redelivery that is marked as one. So they are deferred, which cuts the latency by a quarter
//! (`examples/pace.rs`).
//!
//! With a flush interval, no output waits for the saves of messages. A write always takes all
//! queued saves, so a crash leaves a state that the peer really had.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peerglass_core::{Name, Save, Time};
use peerglass_mail::endpoint::{self, Endpoint};
use peerglass_mail::{Event, Mail, State};
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::runtime::Output;

/// How long a save that nothing depends on may wait.
const MAX_DELAY: Duration = Duration::from_millis(2);
/// The number of queued rows that ends a flush interval early, to bound memory and stalls.
const MAX_ROWS: usize = 4096;

/// The latest value of each changed row. `None`: it is deleted.
type Rows = BTreeMap<Name, Option<Vec<u8>>>;

pub(crate) struct Disk {
    file: Arc<Mutex<SavedFile>>,
    /// How long the saves of messages may lag behind their outputs. Zero: not at all.
    interval: Duration,
    unwritten: Rows,
    /// Whether outputs have to wait for one of those rows.
    holds_outputs: bool,
    deadline: Option<Time>,
}

impl Disk {
    pub(crate) fn new(file: SavedFile, interval: Duration) -> Self {
        Self {
            file: Arc::new(file.into()),
            interval,
            unwritten: Rows::new(),
            holds_outputs: false,
            deadline: None,
        }
    }

    /// Adds `saves` to the next write.
    pub(super) fn queue(&mut self, saves: Vec<Save>, now: Time) {
        let (may_lag, lag) = match self.interval {
            Duration::ZERO => (saves.iter().all(Mail::is_cleanup), MAX_DELAY),
            interval => (saves.iter().all(Mail::concerns_only_messages), interval),
        };
        let rows = saves.into_iter().map(|save| (save.name, save.value));
        self.unwritten.extend(rows);
        self.holds_outputs |= !may_lag || self.unwritten.len() >= MAX_ROWS;
        let due = now + if self.holds_outputs { MAX_DELAY } else { lag };
        self.deadline = Some(self.deadline.map_or(due, |set| set.min(due)));
    }

    /// Returns whether the queued saves have to be written before `output` takes effect.
    pub(super) fn holds(&self, output: &Output<Endpoint>) -> bool {
        self.holds_outputs && depends_on_saves(output)
    }

    /// Returns when the queued saves have to be written, if there are any.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.deadline
    }

    /// Writes the queued saves in one transaction.
    pub(super) async fn flush(&mut self) -> Result<(), SavedError> {
        if self.deadline.take().is_none() {
            return Ok(());
        }
        self.holds_outputs = false;
        let (file, rows) = (Arc::clone(&self.file), std::mem::take(&mut self.unwritten));
        peerglass_node::blocking(move || write(&file, rows)).await
    }
}

impl Drop for Disk {
    /// A program may return from `main` right after `delivered`, without `close`.
    fn drop(&mut self) {
        if !self.unwritten.is_empty() {
            // There is no caller left to report a failure to.
            let _ = write(&self.file, std::mem::take(&mut self.unwritten));
        }
    }
}

/// Returns whether all earlier saves must be on disk before `output` takes effect. That a message
/// is delivered is a fact about the receiver's disk, whatever happens to this one.
fn depends_on_saves(output: &Output<Endpoint>) -> bool {
    match output {
        Output::Send(..) => true,
        Output::Event(_, event) => !matches!(
            **event,
            endpoint::Event::Mail(
                Event::Progress {
                    state: State::Delivered,
                    ..
                },
                _
            )
        ),
        Output::Step(..) => false,
    }
}

/// If a save deletes a key, the old bytes are erased too.
fn write(file: &Mutex<SavedFile>, rows: Rows) -> Result<(), SavedError> {
    let saves = rows.into_iter().map(|(name, value)| Save { name, value });
    let saves: Vec<Save> = saves.collect();
    let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
    if saves.iter().any(Mail::deletes_key) {
        file.write_and_erase(saves)
    } else {
        file.write(saves)
    }
}
