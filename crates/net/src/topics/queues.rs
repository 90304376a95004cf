//! [`Queues`]: the items that the application has not read yet, by reader.
//!
//! There is one queue for each subscribed route and one for all other items. Each has its own
//! bounds, so a topic that is never read cannot use up another's capacity.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::message::Incoming;

/// The maximum number of items of one kind in a queue. Messages are exempt: the inbox bounds them.
const MAX_ITEMS: usize = 4_096;
/// The maximum size of their bodies.
const MAX_BYTES: usize = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Message,
    Request,
    Broadcast,
    Stranger,
}

/// The kind and topic that a subscription selects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(super) kind: Kind,
    pub(super) topic: String,
}

/// The unread items of one peer. A route of `None` stands for the items without a subscription.
#[derive(Debug, Default)]
pub(crate) struct Queues(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The items that match no subscription.
    unrouted: Queue,
    routed: BTreeMap<Route, Queue>,
    /// The number of items pushed so far, which gives each its sequence number.
    arrivals: u64,
    /// Whether the application has ever waited for an item without a subscription.
    reads_unrouted: bool,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct Queue {
    /// The items by arrival sequence number, which an item keeps when it moves between queues.
    items: BTreeMap<u64, Incoming>,
    /// The number and total size of the items of each kind.
    load: BTreeMap<Kind, (usize, usize)>,
    subscriptions: usize,
    /// Whether a publication on its topic has reached no subscriber.
    has_missed_publication: bool,
    changed: Arc<Notify>,
}

impl Queues {
    /// Adds an item, or returns it if its queue is full.
    pub(crate) fn push(&self, item: Incoming) -> Option<Incoming> {
        let mut state = self.lock();
        state.arrivals += 1;
        let arrival = state.arrivals;
        let (kind, topic, size) = describe(&item);
        let topic = topic.to_owned();
        let queue = state.queue(Some(&Route { kind, topic }));
        let (items, bytes) = queue.load.get(&kind).copied().unwrap_or_default();
        if kind != Kind::Message && (items >= MAX_ITEMS || bytes + size > MAX_BYTES) {
            return Some(item);
        }
        queue.insert(arrival, item);
        None
    }

    /// Returns whether an item has no reader, although its topic has one of another kind.
    pub(crate) fn is_misdirected(&self, kind: Kind, topic: &str, has_subscriber: bool) -> bool {
        let state = self.lock();
        let has_reader = |kind| {
            let topic = topic.to_owned();
            state.routed.contains_key(&Route { kind, topic })
        };
        let kinds = [Kind::Message, Kind::Request, Kind::Broadcast];
        !state.reads_unrouted
            && !has_reader(kind)
            && (has_subscriber || kinds.into_iter().any(has_reader))
    }

    /// Notes that a publication has reached no subscriber. Returns whether its topic has a reader
    /// for which that is the first time.
    pub(crate) fn note_unmatched(&self, topic: &str) -> bool {
        let mut state = self.lock();
        let reader = state.routed.iter_mut().find(|it| it.0.topic == topic);
        reader.is_some_and(|(_, it)| !std::mem::replace(&mut it.has_missed_publication, true))
    }

    /// Ends each stream once it has been read to the end.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        for queue in state.routed.values().chain([&state.unrouted]) {
            queue.changed.notify_waiters();
        }
    }

    pub(crate) async fn next(&self, route: Option<&Route>) -> Option<Incoming> {
        self.wait(route, Queue::pop).await
    }

    pub(crate) async fn readable(&self, route: Option<&Route>) -> bool {
        let peek = |queue: &mut Queue| (!queue.items.is_empty()).then_some(());
        self.wait(route, peek).await.is_some()
    }

    pub(super) fn subscribe(&self, route: &Route) {
        let state = &mut *self.lock();
        let queue = state.routed.entry(route.clone()).or_default();
        queue.subscriptions += 1;
        state.unrouted.move_to(queue, |item| {
            let (kind, topic, _) = describe(item);
            kind == route.kind && topic == route.topic
        });
    }

    pub(super) fn unsubscribe(&self, route: &Route) {
        let state = &mut *self.lock();
        if let Some(queue) = state.routed.get_mut(route) {
            queue.subscriptions -= 1;
            if queue.subscriptions == 0 {
                queue.move_to(&mut state.unrouted, |_| true);
                state.routed.remove(route);
            }
        }
    }

    /// Waits until `read` returns something or the peer stops.
    async fn wait<T>(
        &self,
        route: Option<&Route>,
        read: impl Fn(&mut Queue) -> Option<T>,
    ) -> Option<T> {
        loop {
            let changed = {
                let mut state = self.lock();
                let is_closed = state.is_closed;
                state.reads_unrouted |= route.is_none();
                let queue = state.queue(route);
                let found = read(queue);
                if found.is_some() || is_closed {
                    return found;
                }
                // Created under the lock, so that no change is missed.
                Arc::clone(&queue.changed).notified_owned()
            };
            changed.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn queue(&mut self, route: Option<&Route>) -> &mut Queue {
        let routed = route.and_then(|route| self.routed.get_mut(route));
        routed.unwrap_or(&mut self.unrouted)
    }
}

impl Queue {
    fn insert(&mut self, arrival: u64, item: Incoming) {
        let (kind, _, size) = describe(&item);
        let (items, bytes) = self.load.entry(kind).or_default();
        (*items, *bytes) = (*items + 1, *bytes + size);
        self.items.insert(arrival, item);
        self.changed.notify_waiters();
    }

    fn remove(&mut self, arrival: u64) -> Option<Incoming> {
        let item = self.items.remove(&arrival)?;
        let (kind, _, size) = describe(&item);
        let (items, bytes) = self.load.entry(kind).or_default();
        (*items, *bytes) = (*items - 1, *bytes - size);
        Some(item)
    }

    fn pop(&mut self) -> Option<Incoming> {
        let first = *self.items.keys().next()?;
        self.remove(first)
    }

    fn move_to(&mut self, other: &mut Self, is_selected: impl Fn(&Incoming) -> bool) {
        let selected = self.items.iter().filter(|(_, item)| is_selected(item));
        for arrival in selected.map(|(arrival, _)| *arrival).collect::<Vec<_>>() {
            if let Some(item) = self.remove(arrival) {
                other.insert(arrival, item);
            }
        }
    }
}

/// Returns the kind, topic and size of an item.
fn describe(item: &Incoming) -> (Kind, &str, usize) {
    let (kind, topic, payload) = match item {
        Incoming::Message(item) => (Kind::Message, item.topic(), item.payload()),
        Incoming::Request(item) => (Kind::Request, item.topic(), item.payload()),
        Incoming::Broadcast(item) => (Kind::Broadcast, item.topic(), item.payload()),
        Incoming::Stranger(_) => return (Kind::Stranger, "", 0),
    };
    (kind, topic, topic.len() + payload.body().len())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::FutureExt;
    use peerglass_mail::endpoint::Headers;
    use peerglass_mail::{Id, Mail};

    use super::*;
    use crate::message::ReceivedBroadcast;

    #[test]
    fn a_queue_is_bounded_and_does_not_crowd_out_another() {
        let from = Mail::new(&[1; 32], "alice").card().key;
        for (size, capacity) in [(0, MAX_ITEMS), ((1 << 20) - 1, 64)] {
            let queues = Queues::default();
            let body = Bytes::from(vec![0; size]);
            let is_taken = |topic: &str| {
                let topic = topic.to_owned();
                let mut headers = Headers::default();
                headers.id = Some(Id([1; 16]));
                let item = ReceivedBroadcast::new(from, topic, body.clone(), headers);
                queues.push(Incoming::Broadcast(item)).is_none()
            };
            assert_eq!((0..5_000).filter(|_| is_taken("a")).count(), capacity);
            let kind = Kind::Broadcast;
            let topic = "b".to_owned();
            queues.subscribe(&Route { kind, topic });
            assert!(is_taken("b"));
            assert!(queues.next(None).now_or_never().is_some());
            assert!(is_taken("a") && !is_taken("a"));
        }
    }
}
