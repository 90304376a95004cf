//! The two halves of an application's radio: the peer calls [`Radio`], which reports to
//! [`RadioEvents`].
//!
//! Reports are only queued, so the application may make them from any thread, also from inside a
//! call of its radio.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use futures::task::AtomicWaker;
use peerglass_mesh::radio::{self as mesh, LinkId, MAX_LIMIT, RadioEvent};

use crate::lock;

/// The maximum number of queued reports. Further packets are dropped, and further links refused.
const MAX_QUEUED: usize = 4096;

/// Links to nearby devices, implemented by the application.
///
/// All calls come from the peer's own thread, one at a time, and must not block.
#[uniffi::export(with_foreign)]
pub trait Radio: Send + Sync {
    /// Starts to advertise, scan and connect, and reports to `events` from now on. Called when the
    /// peer opens or resumes.
    fn start(&self, events: Arc<RadioEvents>) -> Result<(), RadioError>;

    /// Ends all links, advertising and scanning. Called when the peer suspends or stops.
    fn stop(&self) -> Result<(), RadioError>;

    /// Sends one packet as one write or notification. It may be lost.
    ///
    /// Returns whether the link has room for another. If not, the next write waits until the radio
    /// reports `ready`. An error ends the link.
    fn write(&self, link: i64, packet: Vec<u8>) -> Result<bool, RadioError>;

    /// Ends a link.
    fn disconnect(&self, link: i64) -> Result<(), RadioError>;
}

/// A failure of the application's radio. Any other exception that it throws counts as one too.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, uniffi::Error)]
#[non_exhaustive]
pub enum RadioError {
    /// The call failed.
    #[error("{reason}")]
    Failed {
        /// The cause, and what the user can do about it.
        reason: String,
    },
}

impl From<uniffi::UnexpectedUniFFICallbackError> for RadioError {
    fn from(error: uniffi::UnexpectedUniFFICallbackError) -> Self {
        let reason = error.reason;
        Self::Failed { reason }
    }
}

/// This device's role on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum Role {
    /// This device connected, and sends by writing to the characteristic.
    Central,
    /// The other device connected, and this one sends by notifying.
    Peripheral,
}

/// The receiver of a radio's reports, from its `start` to its `stop`. Later reports are ignored.
#[derive(Debug, uniffi::Object)]
pub struct RadioEvents {
    state: Mutex<State>,
    /// The task that waits for an event.
    reader: AtomicWaker,
}

#[derive(Debug, Default)]
struct State {
    /// The open links, by the application's numbers.
    links: BTreeMap<i64, Link>,
    queue: VecDeque<RadioEvent>,
    /// The mesh needs ids that never repeat, whereas the application may reuse its numbers.
    next_id: LinkId,
    is_stopped: bool,
}

#[derive(Debug)]
struct Link {
    id: LinkId,
    is_writable: bool,
    /// The task that waits for the link to become writable.
    writer: Option<Waker>,
}

#[uniffi::export]
impl RadioEvents {
    /// Reports a link that is ready in both directions. `link` is any number that no other open
    /// link has. `limit` is the maximum write size in bytes; below 107 the link is disconnected.
    ///
    /// Returns false if the peer does not take the link, which the radio should then end.
    pub fn link_up(&self, link: i64, role: Role, limit: i32) -> bool {
        let role = match role {
            Role::Central => mesh::Role::Central,
            Role::Peripheral => mesh::Role::Peripheral,
        };
        let limit = usize::try_from(limit).unwrap_or(0).min(MAX_LIMIT);
        self.report(|state| {
            state.end(link);
            let is_admitted = state.can_enqueue();
            if is_admitted {
                state.begin(link, role, limit);
            }
            is_admitted
        })
    }

    /// Reports that a link has ended.
    pub fn link_down(&self, link: i64) {
        self.report(|state| state.end(link));
    }

    /// Reports the bytes of one write or notification.
    pub fn received(&self, link: i64, packet: Vec<u8>) {
        self.report(|state| {
            if let Some(link) = state.links.get(&link) {
                state.push(RadioEvent::Received(link.id, packet.into()));
            }
        });
    }

    /// Reports that a link whose `write` returned false has room again.
    pub fn ready(&self, link: i64) {
        if let Some(link) = lock(&self.state).links.get_mut(&link) {
            link.set_writable();
        }
    }

    /// Reports that the radio cannot be used, as when Bluetooth is switched off. All links end.
    pub fn unavailable(&self, reason: String) {
        self.report(|state| {
            state.end_all();
            state.push(RadioEvent::Unavailable(reason));
        });
    }

    /// Reports that the radio can be used again.
    pub fn available(&self) {
        self.report(|state| state.push(RadioEvent::Available));
    }
}

impl RadioEvents {
    /// Returns the receiver for a radio that is being started. Its link ids begin at `next_id`.
    pub(crate) fn new(next_id: LinkId) -> Self {
        let state = State {
            queue: [RadioEvent::Available].into(),
            next_id,
            ..State::default()
        };
        Self {
            state: Mutex::new(state),
            reader: AtomicWaker::new(),
        }
    }

    /// Closes all links, ignores later reports, and returns the first unused link id.
    pub(crate) fn stop(&self) -> LinkId {
        let mut state = lock(&self.state);
        state.end_all();
        state.queue = VecDeque::new();
        state.is_stopped = true;
        state.next_id
    }

    pub(crate) fn poll(&self, cx: &Context<'_>) -> Poll<RadioEvent> {
        self.reader.register(cx.waker());
        let event = lock(&self.state).queue.pop_front();
        event.map_or(Poll::Pending, Poll::Ready)
    }

    pub(crate) fn poll_ready(&self, id: LinkId, cx: &Context<'_>) -> Poll<()> {
        match lock(&self.state).find(id) {
            Some((_, link)) if !link.is_writable => {
                link.writer = Some(cx.waker().clone());
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    /// Marks an open link as full, and returns the application's number for it.
    ///
    /// This precedes the write, because `ready` may be reported before the write returns.
    pub(crate) fn reserve(&self, id: LinkId) -> Option<i64> {
        let mut state = lock(&self.state);
        let (number, link) = state.find(id)?;
        link.is_writable = false;
        Some(number)
    }

    /// Ends an open link, and returns the application's number for it.
    pub(crate) fn end(&self, id: LinkId) -> Option<i64> {
        self.report(|state| {
            let (number, _) = state.find(id)?;
            state.end(number);
            Some(number)
        })
    }

    fn report<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let outcome = change(&mut lock(&self.state));
        self.reader.wake();
        outcome
    }
}

impl State {
    fn can_enqueue(&self) -> bool {
        !self.is_stopped && self.queue.len() < MAX_QUEUED
    }

    fn push(&mut self, event: RadioEvent) {
        if self.can_enqueue() {
            self.queue.push_back(event);
        }
    }

    fn find(&mut self, id: LinkId) -> Option<(i64, &mut Link)> {
        let (number, link) = self.links.iter_mut().find(|(_, link)| link.id == id)?;
        Some((*number, link))
    }

    fn begin(&mut self, number: i64, role: mesh::Role, limit: usize) {
        let link = self.next_id;
        self.next_id += 1;
        self.push(RadioEvent::LinkUp { link, role, limit });
        let link = Link {
            id: link,
            is_writable: true,
            writer: None,
        };
        self.links.insert(number, link);
    }

    fn end(&mut self, number: i64) {
        if let Some(mut link) = self.links.remove(&number) {
            link.set_writable();
            // This event bypasses the queue limit: there is at most one `LinkDown` for each link
            // that was admitted.
            self.queue.push_back(RadioEvent::LinkDown(link.id));
        }
    }

    fn end_all(&mut self) {
        while let Some((&number, _)) = self.links.first_key_value() {
            self.end(number);
        }
    }
}

impl Link {
    fn set_writable(&mut self) {
        self.is_writable = true;
        if let Some(writer) = self.writer.take() {
            writer.wake();
        }
    }
}
