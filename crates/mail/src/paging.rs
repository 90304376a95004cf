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
pub struct Body(Storage);

#[derive(Clone)]
enum Storage {
    /// A body under [`MIN_PAGED`] bytes, in one allocation that keeps no larger buffer alive.
    Short(Arc<[u8]>),
    Long(Arc<Pageable>),
}

struct Pageable {
    length: usize,
    state: Mutex<State>,
}

enum State {
    Resident(Bytes),
    Paged(Arc<dyn Rows>, BodyLocation),
    /// It was paged out, and its row is gone.
    Discarded,
}

impl Body {
    pub(crate) fn len(&self) -> usize {
        match &self.0 {
            Storage::Short(bytes) => bytes.len(),
            Storage::Long(body) => body.length,
        }
    }

    /// Returns the bytes, unless their message was discarded or the disk has failed.
    #[must_use]
    pub fn load(&self) -> Option<Bytes> {
        // The lock keeps the row from being deleted meanwhile.
        let Some(state) = self.lock() else {
            return self.resident();
        };
        match &*state {
            State::Resident(bytes) => Some(bytes.clone()),
            State::Paged(rows, (label, number, field)) => {
                rows.read(&(*label, *number).into(), &|row| {
                    let body = field.map_or(Some(row), |field| find(row, field));
                    (body.filter(|it| it.len() == self.len())).map(Bytes::copy_from_slice)
                })
            }
            State::Discarded => None,
        }
    }

    /// Returns whether its message has left the inbox while it was paged out.
    #[must_use]
    pub fn is_discarded(&self) -> bool {
        matches!(self.lock().as_deref(), Some(State::Discarded))
    }

    /// Loads a body for the protocol. After a read error the result is empty, and the driver stops
    /// the peer before applying the handler's effects.
    pub(crate) fn bytes(&self) -> Bytes {
        self.load().unwrap_or_default()
    }

    /// Returns the bytes if that needs no disk.
    pub(crate) fn resident(&self) -> Option<Bytes> {
        match (&self.0, self.lock().as_deref()) {
            (Storage::Short(bytes), _) => Some(Bytes::copy_from_slice(bytes)),
            (_, Some(State::Resident(bytes))) => Some(bytes.clone()),
            _ => None,
        }
    }

    /// Returns whether paging it out would free memory.
    pub(crate) fn is_pageable(&self) -> bool {
        matches!(self.lock().as_deref(), Some(State::Resident(_)))
    }

    pub(crate) fn page_out(&self, rows: &Arc<dyn Rows>, location: BodyLocation) {
        if let Some(mut state) = self.lock() {
            *state = State::Paged(Arc::clone(rows), location);
        }
    }

    /// Tells the clones that the row is about to be replaced.
    pub(crate) fn discard(&self) {
        if let Some(mut state) = self.lock()
            && matches!(*state, State::Paged(..))
        {
            *state = State::Discarded;
        }
    }

    /// Returns the state of a body that is long enough to be paged out.
    fn lock(&self) -> Option<MutexGuard<'_, State>> {
        let Storage::Long(body) = &self.0 else {
            return None;
        };
        Some(body.state.lock().unwrap_or_else(PoisonError::into_inner))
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
        Self(match bytes.len() {
            0..MIN_PAGED => Storage::Short(bytes[..].into()),
            length => {
                let state = State::Resident(bytes).into();
                Storage::Long(Arc::new(Pageable { length, state }))
            }
        })
    }
}

impl Default for Body {
    fn default() -> Self {
        Self(Storage::Short(Arc::default()))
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
            None => write!(f, "{} bytes on disk", self.len()),
        }
    }
}
