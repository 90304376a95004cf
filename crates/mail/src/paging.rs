//! Keeps the bodies of a backlog on disk instead of in memory.
//!
//! The body of each queued message is stored in a *row*: an entry of the saved state, keyed by a
//! label and a number. Once those rows are written, a driver may *page out* the bodies, and each is
//! then read again whenever it is used. That changes no behaviour, so the simulator, which never
//! does it, runs the same protocol.
//!
//! The backlog is not loaded at startup either: `StartupState` visits its rows one at a time.

use core::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use peerglass_core::wire::FieldReader;
use peerglass_core::{Name, Saved};

/// Shorter bodies stay in memory, because a reference to their row would be about as large.
const MIN_PAGED: usize = 128;

/// The saved rows of a peer.
pub trait Rows: Send + Sync {
    /// Returns what `extract` finds in a row. After `None`, the driver must stop the peer before
    /// any further save or output.
    fn read(&self, name: &Name, extract: &dyn Fn(&[u8]) -> Option<Bytes>) -> Option<Bytes>;

    /// Visits the rows with this label in the order of their numbers. `visit` must not read
    /// another. A failure stops the peer, as in [`Self::read`].
    fn scan(&self, label: &str, visit: &mut dyn FnMut(u64, &[u8]));
}

impl fmt::Debug for dyn Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Rows")
    }
}

/// The saved state at startup.
#[derive(Clone, Copy)]
pub(crate) struct StartupState<'a> {
    pub(crate) saved: &'a Saved,
    /// If set, messages and jobs are read from here instead of from `saved`.
    pub(crate) rows: Option<&'a Arc<dyn Rows>>,
}

impl StartupState<'_> {
    pub(crate) fn scan(self, label: &'static str, mut visit: impl FnMut(u64, &[u8])) {
        match self.rows {
            Some(rows) => rows.scan(label, &mut visit),
            None => (self.saved.row(label)).for_each(|(number, row)| visit(number, row)),
        }
    }

    /// Frees a body that was just restored, if it can be read again.
    pub(crate) fn page_out(self, body: &Body, location: BodyLocation) {
        if let Some(rows) = self.rows.filter(|_| body.is_pageable()) {
            body.page_out(rows, location);
        }
    }
}

impl<'a> From<&'a Saved> for StartupState<'a> {
    fn from(saved: &'a Saved) -> Self {
        Self { saved, rows: None }
    }
}

/// A body's location: the row's label and number, and a protobuf field (`None`: the whole row).
pub(crate) type BodyLocation = (&'static str, u64, Option<u32>);

/// The body of a saved message. Its clones are paged out with it.
#[derive(Clone)]
pub struct Body {
    length: usize,
    state: Arc<Mutex<State>>,
}

enum State {
    Resident(Bytes),
    Paged(Arc<dyn Rows>, BodyLocation),
    /// It was paged out, and its row is gone.
    Discarded,
}

impl Body {
    pub(crate) const fn len(&self) -> usize {
        self.length
    }

    /// Returns the bytes, unless their message was discarded or the disk has failed.
    #[must_use]
    pub fn load(&self) -> Option<Bytes> {
        // The lock keeps the row from being deleted meanwhile.
        match &*self.lock() {
            State::Resident(bytes) => Some(bytes.clone()),
            State::Paged(rows, (label, number, field)) => {
                rows.read(&(*label, *number).into(), &|row| {
                    let body = field.map_or(Some(row), |field| find(row, field));
                    (body.filter(|it| it.len() == self.length)).map(Bytes::copy_from_slice)
                })
            }
            State::Discarded => None,
        }
    }

    /// Returns whether its message has left the inbox while it was paged out.
    #[must_use]
    pub fn is_discarded(&self) -> bool {
        matches!(*self.lock(), State::Discarded)
    }

    /// Loads a body for the protocol. After a read error the result is empty, and the driver stops
    /// the peer before applying the handler's effects.
    pub(crate) fn bytes(&self) -> Bytes {
        self.load().unwrap_or_default()
    }

    /// Returns the bytes if that needs no disk.
    pub(crate) fn resident(&self) -> Option<Bytes> {
        match &*self.lock() {
            State::Resident(bytes) => Some(bytes.clone()),
            _ => None,
        }
    }

    /// Returns whether paging it out would free memory.
    pub(crate) fn is_pageable(&self) -> bool {
        self.length >= MIN_PAGED && self.resident().is_some()
    }

    pub(crate) fn page_out(&self, rows: &Arc<dyn Rows>, location: BodyLocation) {
        *self.lock() = State::Paged(Arc::clone(rows), location);
    }

    /// Tells the clones that the row is about to be replaced.
    pub(crate) fn discard(&self) {
        let mut state = self.lock();
        if matches!(*state, State::Paged(..)) {
            *state = State::Discarded;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn find(row: &[u8], wanted: u32) -> Option<&[u8]> {
    let mut fields = FieldReader::new(row);
    loop {
        let (field, value) = fields.next().ok()??;
        if field == wanted {
            return value.bytes().ok();
        }
    }
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Self {
        Self {
            length: bytes.len(),
            state: Arc::new(State::Resident(bytes).into()),
        }
    }
}

impl Default for Body {
    fn default() -> Self {
        Bytes::new().into()
    }
}

impl PartialEq for Body {
    fn eq(&self, other: &Self) -> bool {
        self.load() == other.load()
    }
}

impl Eq for Body {}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.resident() {
            Some(bytes) => bytes.fmt(f),
            None => write!(f, "{} bytes on disk", self.length),
        }
    }
}
