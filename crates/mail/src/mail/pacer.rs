//! [`Pacer`]: frames for a slow transport wait here, where priorities apply, and not in the
//! transport.
//!
//! ```text
//!                   ┌─ acknowledgements ──────────────── first ─┐
//!   frames of Mail ─┼─ urgent ─ one queue per peer, in turn ─ 8 ┼─▶ at the transport's rate,
//!                   ├─ normal ─ …                             4 │   while it has room
//!                   └─ bulk ─── …                             1 ┘
//! ```
//!
//! Only a transport that has reported a rate or back-pressure has a queue, so fast ones pay
//! nothing. The retransmission timer of a flight is paused while any of its frames is queued.
//! Otherwise waiting would count as loss, and a slow link would fill with copies. A frame whose
//! message has meanwhile expired, been cancelled or been acknowledged is dropped when it is
//! dequeued.

mod link;
mod queue;

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Peer, Time};

use self::link::{Link, Wait};
pub(crate) use self::queue::Sender;
use self::queue::{Class, Contents, Queued, Subqueue};
use super::Mail;
use super::sending::send;
use crate::config::{Config, Tier};
use crate::envelope::Id;
use crate::flight::{Content, LARGE, Limits};
use crate::frame::{Frame, Message, UNIT, units};
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::paths::{Path, is_route};
use crate::sample::Sample;

/// A transport that applies back-pressure for this long, and for four times its timeout, counts as
/// broken.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The class of transient publications.
const TRANSIENT_CLASS: Class = Class::Data(TrafficClass::TRANSIENT.priority);

/// Fires when a queue may release its next frame, or has waited too long for room.
#[derive(Clone, Copy, Debug)]
pub struct Timer(Scope, Wait);

/// The scope of one rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Transport(u8),
    /// A route through gateways, which is as slow as its slowest hop.
    Path(Path),
}

/// The scheduling class of an envelope on a slow transport.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrafficClass {
    pub(crate) priority: Priority,
    pub(crate) sender: Sender,
    /// Whether it carries transient publications. Those are never retransmitted, and the subscriber
    /// discards any that arrive out of order, so a short envelope must not overtake a long one.
    pub(crate) is_transient: bool,
}

impl TrafficClass {
    /// The scheduling class of transient publications.
    pub(crate) const TRANSIENT: Self = Self {
        priority: Priority::Normal,
        sender: Sender::Own,
        is_transient: true,
    };
}

impl From<Priority> for TrafficClass {
    fn from(priority: Priority) -> Self {
        Self {
            priority,
            sender: Sender::Own,
            is_transient: false,
        }
    }
}

/// The queues of all slow transports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pacer {
    links: BTreeMap<Scope, Link>,
    /// The frame sizes of the connections that have their own, until they close.
    frame_sizes: BTreeMap<Peer, usize>,
    /// The scheduling classes of the current handler's envelopes that are never retransmitted, by
    /// envelope number.
    classes: BTreeMap<u64, TrafficClass>,
    /// The batches of transient publications that the current handler has finished sending, by
    /// envelope number.
    contents: BTreeMap<u64, Contents>,
    /// Frames that were dropped: no longer needed, or without room.
    dropped: u64,
}

impl Pacer {
    fn scope(&self, path: Path) -> Option<Scope> {
        let mut scopes = [Scope::Path(path), Scope::Transport(path.carrier)].into_iter();
        scopes.find(|scope| self.links.contains_key(scope))
    }

    fn link(&self, path: Path) -> Option<&Link> {
        self.links.get(&self.scope(path)?)
    }

    /// Returns whether frames for `path` go through a queue.
    pub(super) fn has_queue(&self, path: Path) -> bool {
        self.scope(path).is_some()
    }

    /// Returns whether frames wait in that queue.
    pub(super) fn is_busy(&self, path: Path) -> bool {
        self.link(path).is_some_and(|link| link.queue.len() > 0)
    }

    /// Returns the maximum frame size on `path`, in bytes.
    pub(crate) fn frame_size(&self, path: Path, config: &Config) -> usize {
        let own = self.frame_sizes.get(&path.peer).copied();
        own.unwrap_or_else(|| config.carrier(path.carrier).map_or(0, |it| it.frame))
    }

    /// Sets that size for one address. `None`: that of its transport.
    pub(crate) fn set_frame_size(&mut self, peer: Peer, size: Option<usize>) {
        match size {
            Some(size) => self.frame_sizes.insert(peer, size),
            None => self.frame_sizes.remove(&peer),
        };
    }

    /// Returns the sizes of frames and rounds on `path`.
    pub(crate) fn limits(&self, path: Path, config: &Config) -> Limits {
        let frame = units(self.frame_size(path, config));
        let link = self.link(path);
        link.map_or(Limits::fast(frame), |link| link.limits(frame))
    }

    /// Returns whether an envelope that is sent only once fits into the queue of `path`.
    pub(crate) fn has_room(&mut self, path: Path, traffic_class: TrafficClass) -> bool {
        let class = Class::Data(traffic_class.priority);
        let sender = traffic_class.sender;
        let has_room = (self.link(path))
            .is_none_or(|link| link.has_room(sender, class, path.peer, traffic_class.is_transient));
        self.dropped += u64::from(!has_room);
        has_room
    }

    /// Returns this peer's queued bytes for `path` that have normal priority and are never
    /// retransmitted.
    pub(super) fn backlog(&self, path: Path) -> usize {
        let backlog = |link: &Link| {
            link.queue
                .backlog(Sender::Own, TRANSIENT_CLASS, path.peer)
                .flow
        };
        self.link(path).map_or(0, backlog)
    }

    /// Returns whether bytes of the kind that `backlog` counts are queued for `path`, or for the
    /// first link of a route to `to`.
    pub(super) fn has_backlog(&self, to: PublicKey, path: Path) -> bool {
        let mut transports = self.links.range(..=Scope::Transport(u8::MAX));
        let has_routed = |link: &Link| {
            link.queue
                .backlog(Sender::Stream(to), TRANSIENT_CLASS, path.peer)
                .sender
                > 0
        };
        self.backlog(path) > 0 || is_route(path.carrier) && transports.any(|it| has_routed(it.1))
    }

    /// Returns whether a round of transient publications leaves room for control items.
    pub(super) fn takes_batches(&self, path: Path) -> bool {
        (self.link(path)).is_none_or(|link| self.backlog(path) < link.backlog_limit() / 2)
    }

    /// Records the scheduling class of an envelope that [`Self::has_room`] has admitted.
    pub(super) fn set_class(&mut self, path: Path, envelope_id: u64, traffic_class: TrafficClass) {
        if self.has_queue(path) {
            self.classes.insert(envelope_id, traffic_class);
        }
    }

    /// Notes the transient publications that a round completes.
    pub(super) fn note_contents(&mut self, path: Path, contents @ (_, envelope_id, _): Contents) {
        if self.has_queue(path) {
            self.contents.insert(envelope_id, contents);
        }
    }

    /// Returns the number of transient publications for a contact whose last frames have not left.
    pub(super) fn publications(&self, to: PublicKey, now: Time) -> usize {
        let all = self.links.values().flat_map(|link| link.contents(now));
        let envelopes = all
            .filter_map(|(peer, envelope_id, count)| (peer == to).then_some((envelope_id, count)));
        BTreeMap::from_iter(envelopes).values().sum()
    }

    /// Returns the time that `bytes` take on `path`. Zero without a known rate.
    pub(super) fn time_for(&self, path: Path, bytes: usize) -> Duration {
        (self.link(path)).map_or(Duration::ZERO, |link| link.time_for(bytes))
    }

    /// Returns whether no transport or route has a queue.
    pub(crate) fn is_idle(&self) -> bool {
        self.links.is_empty()
    }

    /// Returns the rate that a transport has reported, in bytes a second.
    pub(crate) fn rate(&self, transport: u8) -> Option<u64> {
        self.links.get(&Scope::Transport(transport))?.rate()
    }

    /// Notes whether a transport that applies back-pressure takes another frame.
    pub(crate) fn set_room(&mut self, transport: u8, has_room: bool) {
        self.links
            .entry(Scope::Transport(transport))
            .or_default()
            .room = Some(has_room);
    }

    /// Sets a rate in bytes a second. `None`: not limited.
    pub(crate) fn set_rate(&mut self, scope: Scope, rate: Option<u64>) {
        if rate.is_some() || self.links.contains_key(&scope) {
            self.links.entry(scope).or_default().set_rate(rate);
        }
    }

    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.frame_sizes.keys().copied().for_each(&mut *visit);
        for link in self.links.values() {
            link.queue.iter().for_each(|queued| visit(queued.path.peer));
        }
    }

    pub(crate) fn sample(&self, samples: &mut Vec<Sample>) {
        let queued: usize = self.links.values().map(|link| link.queue.len()).sum();
        let help = "Frames that wait for a slow transport";
        samples.push(Sample::gauge("frames_queued", help, queued as f64));
        let help = "Frames for a slow transport that were obsolete or overflowed its queue";
        samples.push(Sample::counter("frames_dropped", help, self.dropped as f64));
    }
}

impl Mail {
    pub(crate) fn on_pacing_timer(&mut self, Timer(scope, wait): Timer, cx: &mut Cx<'_, Self>) {
        let Some(link) = self.pacer.links.get_mut(&scope) else {
            return;
        };
        // The frames of a broken transport count as lost, so that messages try other paths.
        let lost = link.on_timer(wait);
        self.pacer.dropped += lost.len() as u64;
        for queued in &lost {
            self.resume_flight(queued, cx);
        }
        if !lost.is_empty() {
            self.on_paths_lost(|path| lost.iter().any(|queued| queued.path == path), cx);
        }
    }

    /// Requeues a frame that its transport has refused because of back-pressure.
    pub(crate) fn requeue(&mut self, peer: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let transport = message.carrier;
        let path = Path {
            carrier: transport,
            peer,
        };
        self.pacer.set_room(transport, false);
        let flight = match message.frame {
            Frame::Part {
                parcel: envelope_id,
                ..
            } => self.contacts.flight_by_envelope(envelope_id),
            _ => None,
        };
        // The scheduling class of an envelope that is sent only once is not known any more. It goes
        // first, or the later ones of that class would overtake it.
        let link = self.pacer.links.get_mut(&Scope::Transport(transport));
        let Some(link) = link.filter(|it| it.has_released() || flight.is_none()) else {
            return cx.send(peer, message);
        };
        let mut queued = Queued::new(path, message.frame);
        if let Some((peer_key, id, flight)) = flight {
            flight.pause();
            queued.flight = Some((peer_key, id, flight.envelope_id));
        }
        link.queue.put_back(queued);
    }

    /// Queues a frame, or returns it if its transport is fast.
    pub(crate) fn enqueue(
        &mut self,
        peer: Peer,
        message: Message,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Message> {
        let transport = message.carrier;
        let path = Path {
            carrier: transport,
            peer,
        };
        let Some(scope) = self.pacer.scope(path) else {
            return Some(message);
        };
        let mut queued = Queued::new(path, message.frame);
        let (class, subqueue, is_admitted) = match queued.frame {
            Frame::Got { .. } => (Class::Ack, Subqueue::Short, false),
            Frame::Here { .. } => (Class::Data(Priority::Normal), Subqueue::Short, false),
            Frame::Part {
                parcel: envelope_id,
                whole,
                ..
            } => {
                let whole = whole as usize;
                let subqueue = if whole < LARGE {
                    Subqueue::Short
                } else {
                    Subqueue::Large
                };
                if let Some(traffic_class) = self.pacer.classes.get(&envelope_id) {
                    queued.sender = traffic_class.sender;
                    queued.contents = self.pacer.contents.get(&envelope_id).copied();
                    let subqueue = if traffic_class.is_transient {
                        Subqueue::Large
                    } else {
                        subqueue
                    };
                    (Class::Data(traffic_class.priority), subqueue, true)
                } else if let Some((peer_key, id, flight)) =
                    self.contacts.flight_by_envelope(envelope_id)
                {
                    flight.pause();
                    queued.flight = Some((peer_key, id, envelope_id));
                    let is_repeat = subqueue == Subqueue::Short && !flight.is_first;
                    let subqueue = if is_repeat {
                        Subqueue::Repeated
                    } else {
                        subqueue
                    };
                    (Class::Data(flight.priority), subqueue, true)
                } else if whole <= UNIT {
                    (Class::Ack, subqueue, false)
                } else {
                    (Class::Data(Priority::Normal), subqueue, false)
                }
            }
        };
        let link = self.pacer.links.get_mut(&scope)?;
        if is_admitted || link.has_room(Sender::Own, class, peer, false) {
            link.queue.push(class, subqueue, queued);
        } else {
            self.pacer.dropped += 1;
            self.note_overflow("frame", cx);
        }
        None
    }

    /// Sends the frames that the rate limit and back-pressure allow, and returns the timers for the
    /// others.
    pub(crate) fn release(&mut self, cx: &mut Cx<'_, Self>) -> Vec<(Duration, Timer)> {
        let now = cx.now();
        let mut timers = Vec::new();
        let mut released = Vec::new();
        self.pacer.classes.clear();
        self.pacer.contents.clear();
        let mut links = core::mem::take(&mut self.pacer.links);
        for (scope, link) in &mut links {
            while let Some(queued) = link.pop(now, &mut |queued| self.is_needed(queued, cx)) {
                released.push(queued);
            }
            let (Scope::Transport(transport)
            | Scope::Path(Path {
                carrier: transport, ..
            })) = *scope;
            let transport = cx.config().carrier(transport);
            link.is_slow = transport.is_some_and(|transport| transport.tier == Tier::Slow);
            let timeout = transport.map(|transport| transport.patience);
            let stall = STALL_TIMEOUT.max(timeout.unwrap_or_default() * 4);
            let next = link.next_timer(now, stall);
            timers.extend(next.map(|(delay, wait)| (delay, Timer(*scope, wait))));
        }
        links.retain(|_, link| link.is_needed());
        self.pacer.links = links;
        for queued in released {
            if let Some((peer, id)) = self.resume_flight(&queued, cx) {
                self.on_frame_sent(peer, id, cx);
            } else if let Frame::Part {
                parcel: envelope_id,
                ..
            } = queued.frame
            {
                self.on_batch_frame_sent(envelope_id, now);
            }
            send(queued.path, queued.frame, cx);
        }
        timers
    }

    /// Returns whether a frame is still worth sending.
    fn is_needed(&mut self, queued: &Queued, cx: &Cx<'_, Self>) -> bool {
        let Some((peer, id, envelope_id)) = queued.flight else {
            return true;
        };
        if let Some(contact) = self.contacts.get_mut(peer)
            && let Some(flight) = contact
                .flights
                .get_mut(&id)
                .filter(|flight| flight.envelope_id == envelope_id)
        {
            if flight.content == Content::Call && !self.requests.is_open(id, cx.now()) {
                contact.remove_flight(id);
            } else if flight.is_suspended() {
                // The receiver is silent, and the link is better spent on others.
                flight.dequeue();
            } else {
                return true;
            }
        }
        self.pacer.dropped += 1;
        false
    }

    /// Notes that a frame has left its queue, and returns its flight. The last frame of a round
    /// starts the flight's timers.
    fn resume_flight(&mut self, queued: &Queued, cx: &mut Cx<'_, Self>) -> Option<(PublicKey, Id)> {
        let (peer, id, envelope_id) = queued.flight?;
        let now = cx.now();
        let config = cx.config();
        let contact = self.contacts.get_mut(peer)?;
        let flight = contact.flights.get_mut(&id);
        let flight = flight.filter(|flight| flight.envelope_id == envelope_id)?;
        let timeout = contact.paths.ack_timeout(queued.path, config);
        if flight.resume(now, timeout, contact.paths.hedge(queued.path, config)) {
            contact.unanswered.get_or_insert(now);
            self.set_alarm(peer, cx);
        }
        Some((peer, id))
    }
}
