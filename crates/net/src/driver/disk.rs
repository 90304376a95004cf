//! [`Disk`]: the peer's file, and the saves that wait to share a write with later ones.
//!
//! A delivery needs two flushed writes: the sender's outbox and the receiver's inbox. Two more
//! follow, for the acknowledgement and for `accept`, and the next message would wait behind them.
//! Losing either only repeats something: a retransmission that the receiver recognises, or a
//! redelivery that is marked as one. So they are deferred, which cuts the latency by a quarter
//! (`examples/pace.rs`).

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peerglass_core::{Save, Time};
use peerglass_mail::endpoint::{self, Endpoint};
use peerglass_mail::{Event, Mail, State};
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::runtime::Output;

/// How long a save that nothing depends on may wait.
const MAX_DELAY: Duration = Duration::from_millis(2);

pub(crate) struct Disk {
    file: Arc<Mutex<SavedFile>>,
    unwritten: Vec<Save>,
    deadline: Option<Time>,
}

impl Disk {
    pub(crate) fn new(file: SavedFile) -> Self {
        Self {
            file: Arc::new(file.into()),
            unwritten: Vec::new(),
            deadline: None,
        }
    }

    /// Adds `saves` to the next write.
    pub(super) fn queue(&mut self, saves: Vec<Save>, now: Time) {
        self.unwritten.extend(saves);
        self.deadline.get_or_insert(now + MAX_DELAY);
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
        let (file, saves) = (Arc::clone(&self.file), std::mem::take(&mut self.unwritten));
        peerglass_node::blocking(move || write(&file, saves)).await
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
pub(super) fn depends_on_saves(output: &Output<Endpoint>) -> bool {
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
fn write(file: &Mutex<SavedFile>, saves: Vec<Save>) -> Result<(), SavedError> {
    let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
    if saves.iter().any(Mail::deletes_key) {
        file.write_and_erase(saves)
    } else {
        file.write(saves)
    }
}
