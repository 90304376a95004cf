//! The table of links, shared by the radio's user and the Bluetooth thread.
//!
//! Each link that this device dialled has its own queue of writes. Links that others dialled share
//! one queue of notifications, because no backend can notify a single central on every system.
//!
//! A device has one link, even if each end has dialled the other. Two would carry every packet
//! twice, once as a notification that all other centrals receive and relay as well.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use futures::channel::mpsc::{self, Receiver, Sender, UnboundedReceiver, UnboundedSender};
use peerglass_mesh::radio::{LinkId, RadioEvent, Role};

/// Queue capacity in packets. Small, so that packets wait above the radio, where priorities apply.
const QUEUE: usize = 16;
/// Maximum number of unread events. Beyond it, packets are dropped and links are refused.
const MAX_EVENTS: usize = 1024;
/// Maximum number of links in both roles together.
const MAX_LINKS: usize = 32;
/// Number of notifications remembered, to recognise the same packet on another link.
const MAX_NOTIFIED: usize = 64;

/// A handle to the [`Table`].
#[derive(Clone, Default)]
pub(crate) struct Links(Arc<Mutex<Table>>);

impl Links {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub(crate) struct Table {
    links: BTreeMap<LinkId, Link>,
    /// The most recently assigned link id.
    next: LinkId,
    events: VecDeque<RadioEvent>,
    /// Wakes the task that waits in `poll_event`.
    reader: Option<Waker>,
    /// Present while the radio is available.
    adapter: Option<Adapter>,
    /// The last reported cause, while the radio is unavailable.
    failure: Option<String>,
    /// Recent notifications, each with the other links that it has reached.
    notified: VecDeque<(Bytes, Vec<LinkId>)>,
}

struct Link {
    device: String,
    /// The largest packet that can be written, in bytes.
    limit: usize,
    /// The queue of a link that this device dialled.
    writes: Option<Sender<Bytes>>,
}

struct Adapter {
    notifications: Sender<Bytes>,
    disconnects: UnboundedSender<String>,
}

/// Requests from the radio's user to the adapter as a whole.
pub(crate) struct Requests {
    pub(crate) notifications: Receiver<Bytes>,
    /// Devices whose link the user has ended.
    pub(crate) disconnects: UnboundedReceiver<String>,
}

// Called by the radio's user.
impl Table {
    pub(crate) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<RadioEvent> {
        let event = self.events.pop_front();
        self.reader = event.is_none().then(|| cx.waker().clone());
        event.map_or(Poll::Pending, Poll::Ready)
    }

    pub(crate) fn poll_ready(&mut self, link: LinkId, cx: &mut Context<'_>) -> Poll<()> {
        match self.queue(link) {
            Some(queue) => queue.poll_ready(cx).map(drop),
            None => Poll::Ready(()),
        }
    }

    pub(crate) fn write(&mut self, id: LinkId, packet: Bytes) {
        let Some(link) = self
            .links
            .get(&id)
            .filter(|link| packet.len() <= link.limit)
        else {
            return;
        };
        let is_notification = link.writes.is_none();
        if is_notification && self.take_notified(id, &packet) {
            return;
        }
        let queued = self.queue(id).map(|queue| queue.try_send(packet.clone()));
        if is_notification && matches!(queued, Some(Ok(()))) {
            self.remember_notified(id, packet);
        }
    }

    pub(crate) fn disconnect(&mut self, link: LinkId) {
        if let Some(device) = self.close(link)
            && let Some(adapter) = &self.adapter
        {
            let _ = adapter.disconnects.unbounded_send(device);
        }
    }

    fn queue(&mut self, link: LinkId) -> Option<&mut Sender<Bytes>> {
        match &mut self.links.get_mut(&link)?.writes {
            Some(writes) => Some(writes),
            None => Some(&mut self.adapter.as_mut()?.notifications),
        }
    }

    /// Returns whether `packet` has reached `link` as a notification for another link. A match is
    /// consumed, so that a later retransmission is not suppressed.
    fn take_notified(&mut self, link: LinkId, packet: &Bytes) -> bool {
        let mut notified = self.notified.iter_mut();
        let found = notified.find(|(sent, reached)| reached.contains(&link) && sent == packet);
        found.is_some_and(|(_, reached)| {
            reached.retain(|other| *other != link);
            true
        })
    }

    fn remember_notified(&mut self, written: LinkId, packet: Bytes) {
        let others = self.links.iter();
        let others = others.filter(|(id, link)| **id != written && link.writes.is_none());
        let reached = others.map(|(id, _)| *id).collect();
        self.notified.truncate(MAX_NOTIFIED - 1);
        self.notified.push_front((packet, reached));
    }
}

// Called by the Bluetooth thread.
impl Table {
    /// Reports that the radio is available.
    pub(crate) fn resume(&mut self) -> Requests {
        let (notify, notifications) = mpsc::channel(QUEUE);
        let (disconnect, disconnects) = mpsc::unbounded();
        self.adapter = Some(Adapter {
            notifications: notify,
            disconnects: disconnect,
        });
        self.failure = None;
        self.emit(RadioEvent::Available);
        Requests {
            notifications,
            disconnects,
        }
    }

    /// Ends all links, and reports why the radio is unavailable unless that is known already.
    pub(crate) fn fail(&mut self, why: String) {
        self.adapter = None;
        while let Some((link, _)) = self.links.pop_first() {
            self.emit(RadioEvent::LinkDown(link));
        }
        if self.failure.as_ref() != Some(&why) {
            self.failure = Some(why.clone());
            self.emit(RadioEvent::Unavailable(why));
        }
    }

    /// Adds a link that this device dialled, and returns its write queue, which closes with the
    /// link. If the remote device dialled first, its link stays and switches from notifications to
    /// writes, unless a new link allows longer packets.
    pub(crate) fn dialled(
        &mut self,
        device: &str,
        limit: usize,
    ) -> Option<(LinkId, Receiver<Bytes>)> {
        let (writes, packets) = mpsc::channel(QUEUE);
        let known = self.find(device);
        if let Some(id) = known
            && let Some(link) = self.links.get_mut(&id).filter(|link| link.limit >= limit)
        {
            link.writes = Some(writes);
            return Some((id, packets));
        }
        let id = self.open(device, limit, Some(writes))?;
        if let Some(replaced) = known {
            self.close(replaced);
        }
        Some((id, packets))
    }

    /// Delivers a central's write, and returns its link if that is new.
    ///
    /// A link starts at the first write and not at the subscription, which BlueZ reports without a
    /// device or an MTU. Every BitChat peer announces itself as soon as it has subscribed.
    pub(crate) fn written(&mut self, device: &str, limit: usize, packet: Bytes) -> Option<LinkId> {
        let known = self.find(device);
        let link = known.or_else(|| self.open(device, limit, None))?;
        self.receive(link, packet);
        known.is_none().then_some(link)
    }

    pub(crate) fn receive(&mut self, link: LinkId, packet: Bytes) {
        if self.links.contains_key(&link) && self.events.len() < MAX_EVENTS {
            self.emit(RadioEvent::Received(link, packet));
        }
    }

    /// Ends a link, and returns its device if it had not ended before.
    pub(crate) fn close(&mut self, link: LinkId) -> Option<String> {
        let closed = self.links.remove(&link)?;
        self.emit(RadioEvent::LinkDown(link));
        Some(closed.device)
    }

    pub(crate) fn find(&self, device: &str) -> Option<LinkId> {
        let found = self.links.iter().find(|(_, link)| link.device == device);
        found.map(|(id, _)| *id)
    }

    /// Returns the devices that have a link.
    pub(crate) fn devices(&self) -> Vec<String> {
        self.links
            .values()
            .map(|link| link.device.clone())
            .collect()
    }

    /// Returns the devices that this one has dialled.
    pub(crate) fn dialled_devices(&self) -> Vec<String> {
        let dialled = self.links.values().filter(|link| link.writes.is_some());
        dialled.map(|link| link.device.clone()).collect()
    }

    fn open(
        &mut self,
        device: &str,
        limit: usize,
        writes: Option<Sender<Bytes>>,
    ) -> Option<LinkId> {
        let is_full = self.links.len() >= MAX_LINKS || self.events.len() >= MAX_EVENTS;
        if is_full || self.adapter.is_none() {
            return None;
        }
        self.next += 1;
        let role = match writes {
            Some(_) => Role::Central,
            None => Role::Peripheral,
        };
        let link = Link {
            device: device.to_owned(),
            limit,
            writes,
        };
        self.emit(RadioEvent::LinkUp {
            link: self.next,
            role,
            limit,
        });
        self.links.insert(self.next, link);
        Some(self.next)
    }

    fn emit(&mut self, event: RadioEvent) {
        self.events.push_back(event);
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

#[cfg(test)]
mod tests;
