//! Rounds (bursts of frames): how messages and transient publications share the congestion window
//! of a path.
//!
//! ```text
//!   outbox ──▶ flights ─────┐ by priority,      ┌────────┐
//!                ▲          ├─ and in turn ───▶ │ window │ ──▶ pacer ──▶ transport
//!   batches ─────│─▶ queues ┘                   └────────┘
//!                └── lost units ◀───── GOT ─────────┘
//! ```
//!
//! Both are [`Flight`]s. A batch of transient publications differs in that it waits in memory, in
//! order, and that none of its lost units is sent again. Its path is chosen when it is the first of
//! its queue. The subscriber drops batches that arrive out of order, so a queue changes its path
//! only when the earlier batches have arrived or are overdue.
//!
//! A flight or queue with no round outstanding may send one even if the window is full. This
//! prevents starvation, and the response to that round frees the bytes of all earlier lost ones.
//!
//! Each contact has two queues of batches: number 0 is plain, and number 1 private. The
//! `sent_total` of a flight or queue is the path's total of sent bytes after its last round; the
//! lowest goes next.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Time};

use super::send;
use crate::config::Config;
use crate::congestion::RoundEnd;
use crate::envelope::{Channel, Id, Item};
use crate::flight::{Content, Flight, GOT_REQUESTS, Limits, has_unit};
use crate::frame::UNIT;
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::contacts::ContactState;
use crate::mail::pacer::TrafficClass;
use crate::paths::{Constraints, Path};
use crate::send_window::{Batch, BatchQueue, Head, SendPathState, SendWindow, Switch};

/// The minimum cost of a batch's round is a full frame divided by this. Unlike messages, batches
/// have no other limit on their number, but a transport's queue does.
const MIN_COST_DIVISOR: usize = 24;
/// The time without an answer after which the queued batches are lost.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(10);

/// The source of the next round.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// A queue of batches, by its index in the contact's `queues`.
    Queue(usize),
    Flight(Id),
}

impl Mail {
    /// Sends the control item of a batch of transient publications, after the earlier ones. False
    /// if there is no path. `is_answered`: the receiver acknowledges complete batches with a `GOT`,
    /// as versions after 0.1.3 do.
    pub(crate) fn send_batch(
        &mut self,
        to: PublicKey,
        (body, publications): (Bytes, usize),
        is_private: bool,
        is_answered: bool,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let number = usize::from(is_private);
        let Some(queue) = self.queue_mut(to, number) else {
            return false;
        };
        queue.push(Batch {
            body,
            publications,
            is_answered,
            has_waited: false,
        });
        if queue.head.is_none() && self.choose_head(to, number, cx).is_none() {
            return false;
        }
        self.send_rounds(to, cx);
        true
    }

    fn queue_mut(&mut self, peer: PublicKey, number: usize) -> Option<&mut BatchQueue> {
        Some(&mut self.contacts.get_mut(peer)?.queues[number])
    }

    /// Makes the first batch of a queue its head, and returns its path. Batches without a path are
    /// dropped, and their streams count them as lost.
    fn choose_head(
        &mut self,
        peer: PublicKey,
        number: usize,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Path> {
        loop {
            let queue = self.queue_mut(peer, number)?;
            let channel = Channel::Transient;
            let body = queue.batches.front()?.body.clone();
            let current = queue.head.as_ref().map(|head| head.path);
            let items = vec![Item::Control { channel, body }];
            let constraints = Constraints {
                is_private: number == 1,
                excluded: self.excluded_paths(peer, &items[0]),
                ..Constraints::default()
            };
            let path = self.path_to(peer, constraints, cx);
            if path.is_some() && path == current {
                return path;
            }
            let head = path.and_then(|path| {
                let label = self.routed.label(path, &items);
                let sealed = self.seal(peer, items, Some(path), cx)?;
                Some(Head {
                    path,
                    flight: Flight::new(Content::Call, sealed, cx.rng().bits()),
                    label,
                    sent: 0,
                })
            });
            let queue = self.queue_mut(peer, number)?;
            if head.is_some() {
                queue.head = head;
                return path;
            }
            queue.pop();
            self.upcalls.has_batch_room = true;
        }
    }

    /// Returns the state of a contact's queue, and of the path that it uses.
    pub(crate) fn send_path(
        &self,
        to: PublicKey,
        is_private: bool,
        now: Time,
        config: &Config,
    ) -> SendPathState {
        let found = self.contacts.get(to).and_then(|contact| {
            let queue = &contact.queues[usize::from(is_private)];
            Some((queue, queue.path?, contact.windows.get(&queue.path?)?))
        });
        let Some((queue, path, window)) = found else {
            return SendPathState::default();
        };
        let has_backlog = self.pacer.has_backlog(to, path);
        let is_active = has_backlog || window.is_busy() || queue.switch.is_some();
        let latest = if is_active { now } else { window.answered };
        let queued_for = (self.pacer).time_for(path, queue.queued() + self.pacer.backlog(path));
        SendPathState {
            is_full: queue.is_full(),
            is_sending: has_backlog || !queue.batches.is_empty(),
            congested_for: (window.congestion.saturated_for(now))
                .max(window.waited.max(queued_for)),
            silent_since: window.overdue.unwrap_or(latest).max(queue.last_progress),
            slack: window.slack(self.pacer.limits(path, config)),
        }
    }

    /// Lets a queue send its next round without waiting for a timeout, because its contact may be
    /// back.
    pub(crate) fn retry_batches(&mut self, to: PublicKey, is_private: bool, cx: &mut Cx<'_, Self>) {
        if let Some(contact) = self.contacts.get_mut(to)
            && let Some(path) = contact.queues[usize::from(is_private)].path
            && let Some(window) = contact.windows.get_mut(&path)
        {
            (window.awaited, window.deadline, window.waited) = (None, None, Duration::ZERO);
            self.send_rounds(to, cx);
        }
    }

    pub(crate) fn has_queued_batches(&self, to: PublicKey, is_private: bool) -> bool {
        let contact = self.contacts.get(to);
        contact.is_some_and(|it| !it.queues[usize::from(is_private)].batches.is_empty())
    }

    /// Returns whether transient publications wait in a queue.
    pub(crate) fn has_queued_publications(&self) -> bool {
        let queues = self.contacts.known.values().flat_map(|it| &it.queues);
        let mut batches = queues.flat_map(|queue| &queue.batches);
        batches.any(|batch| batch.publications > 0)
    }

    /// Returns the number of a contact's transient publications that are still in a queue or in the
    /// pacer.
    pub(crate) fn unsent_publications(&self, to: PublicKey, now: Time) -> usize {
        self.contacts.get(to).map_or(0, |contact| {
            let batches = contact.queues.iter().flat_map(|queue| &queue.batches);
            let queued = batches.map(|batch| batch.publications);
            queued.sum::<usize>() + self.pacer.publications(to, now)
        })
    }

    /// Returns whether capacity was freed in a queue of batches since the last call.
    pub(crate) fn take_send_path_ready(&mut self) -> bool {
        core::mem::take(&mut self.upcalls.has_batch_room)
    }

    /// Sends rounds on the paths in use, and then on any paths to which batch queues switch. Sets
    /// the contact's alarm.
    pub(super) fn send_rounds(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let Some(contact) = self.contacts.get(peer) else {
            return;
        };
        for path in Vec::from_iter(contact.windows.keys().copied()) {
            self.fill_window(peer, path, cx);
        }
        while let Some(path) = (0..2).find_map(|number| self.switch_path(peer, number, cx)) {
            self.fill_window(peer, path, cx);
        }
        self.set_alarm(peer, cx);
    }

    /// Moves a queue to the path of its head, and returns that path, unless it could overtake a
    /// batch.
    fn switch_path(&mut self, peer: PublicKey, number: usize, cx: &Cx<'_, Self>) -> Option<Path> {
        let now = cx.now();
        let contact = self.contacts.get_mut(peer)?;
        let queue = &mut contact.queues[number];
        let switch = queue.switch.take();
        let next = (queue.head.as_ref().map(|it| it.path)).filter(|it| queue.path != Some(*it))?;
        if let Some((path, window)) = queue
            .path
            .and_then(|path| Some((path, contact.windows.get(&path)?)))
        {
            let is_paced = self.pacer.has_queue(path);
            if !(queue.is_counted && window.congestion.has_settled(queue.sent_total)) {
                let slack = self.pacer.limits(path, cx.config()).slack;
                let timeout = contact.paths.timeout(path, cx.config()) + slack;
                let mut switch = switch.unwrap_or(Switch {
                    due: if is_paced { now } else { queue.left } + timeout,
                    is_last: !is_paced,
                });
                if switch.due <= now && !switch.is_last {
                    (switch.due, switch.is_last) = (now + timeout, self.pacer.backlog(path) == 0);
                }
                if now < switch.due {
                    queue.switch = Some(switch);
                    return None;
                }
            }
            // Time spent waiting for the path switch must not count towards the timeout of probes.
            let last_progress = if is_paced { now } else { window.answered };
            queue.last_progress = queue.last_progress.max(last_progress);
        }
        (queue.path, queue.sent_total, queue.is_counted) = (Some(next), 0, true);
        contact.windows.entry(next).or_default();
        Some(next)
    }

    /// Sends rounds by a path while its window has room.
    fn fill_window(&mut self, peer: PublicKey, path: Path, cx: &mut Cx<'_, Self>) {
        while self.send_next_round(peer, path, cx) {}
        let limits = self.pacer.limits(path, cx.config());
        if let Some(contact) = self.contacts.get_mut(peer)
            && let Some(window) = contact.windows.get_mut(&path)
        {
            let has_batch = contact.queues.iter().any(|queue| queue.is_ready(path));
            let is_waiting = |it: &Flight| it.has_unsent() || it.is_suspended();
            let opens = window.congestion.opens_at(limits, cx.now());
            window.resumes_at = opens.filter(|at| *at > cx.now()).filter(|_| {
                has_batch || !contact.due.is_empty() || contact.flights.values().any(is_waiting)
            });
            let queues = contact.queues.iter_mut().filter(|it| it.path == Some(path));
            for last in queues.filter_map(|it| it.batches.back_mut()) {
                last.has_waited = true;
            }
            if window.deadline.is_none() && (window.awaited.is_some() || has_batch) {
                let ack_timeout = contact.paths.ack_timeout(path, cx.config());
                let timeout = contact.paths.timeout(path, cx.config());
                let timeout = timeout.max(window.waited.min(ack_timeout)) + window.slack(limits);
                window.deadline = Some(cx.now() + timeout);
                window.timeout = timeout;
            }
        }
    }

    /// Sends the next scheduled round on a path, and returns whether there is one.
    pub(super) fn send_next_round(
        &mut self,
        peer: PublicKey,
        path: Path,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let limits = self.pacer.limits(path, cx.config());
        match self.next_source(peer, path, limits, cx.now()) {
            Some((.., Source::Flight(id))) => self.send_round(peer, id, path, false, cx),
            Some((.., Source::Queue(number))) => self.send_batch_round(peer, number, limits, cx),
            None => return false,
        }
        true
    }

    /// Returns whether a path's window is open for a new message, before any round that waits.
    pub(super) fn may_send_first(
        &self,
        peer: PublicKey,
        priority: Priority,
        path: Path,
        cx: &Cx<'_, Self>,
    ) -> bool {
        let now = cx.now();
        let limits = self.pacer.limits(path, cx.config());
        let window = self.contacts.get(peer).and_then(|it| it.windows.get(&path));
        window.is_some_and(|window| {
            window.congestion.is_open(limits, now)
                && (self.next_source(peer, path, limits, now)).is_none_or(
                    |(other, sent_total, _)| (priority, window.admitted) < (other, sent_total),
                )
        })
    }

    fn next_source(
        &self,
        peer: PublicKey,
        path: Path,
        limits: Limits,
        now: Time,
    ) -> Option<(Priority, u64, Source)> {
        let contact = self.contacts.get(peer)?;
        let has_work =
            !contact.flights.is_empty() || contact.queues.iter().any(|it| it.is_ready(path));
        let window = contact.windows.get(&path).filter(|_| has_work)?;
        let is_open = window.congestion.is_open(limits, now);
        let flights = contact.flights.iter().filter(|(_, flight)| {
            let may_send = is_open || flight.is_idle();
            flight.has_unsent() && may_send && flight.path == Some(path) && !flight.is_suspended()
        });
        let flights =
            flights.map(|(id, flight)| (flight.priority, flight.sent_total, Source::Flight(*id)));
        let queues = contact.queues.iter().enumerate().filter(|(_, queue)| {
            queue.is_ready(path)
                && (is_open || window.awaited.is_none())
                && self.pacer.takes_batches(path)
        });
        let queues = queues
            .map(|(number, queue)| (Priority::Normal, queue.sent_total, Source::Queue(number)));
        flights.chain(queues).min()
    }

    /// Sends the next round of a flight. `is_probe`: earlier rounds have had no answer.
    pub(super) fn send_round(
        &mut self,
        peer: PublicKey,
        id: Id,
        path: Path,
        is_probe: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let limits = self.pacer.limits(path, cx.config());
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let Some(flight) = contact.flights.get_mut(&id) else {
            return;
        };
        let congestion = &mut contact.windows.entry(path).or_default().congestion;
        // In the pacer's queue, a flight needs enough frames to get the share of its priority.
        let is_paced = flight.is_idle() && self.pacer.has_queue(path);
        let units = (congestion.round(limits, now)).max(usize::from(is_paced) * limits.round);
        let is_alone = flight.is_idle() && !congestion.is_open(limits, now);
        let mut round = flight.round(units, limits, now);
        if !round.is_whole {
            let is_last = is_probe || is_alone || is_paced || !flight.has_unsent();
            round.request_got(if is_last { GOT_REQUESTS } else { 1 });
        }
        flight.sent_total = congestion.send(round.cost, limits, now);
        congestion.mark(RoundEnd {
            envelope_id: flight.envelope_id,
            unit: round.last,
            sent: round.is_new.then_some(now),
            is_delayed: !flight.has_unsent(),
            lane: flight.lane(),
            may_overtake: self.pacer.is_busy(path),
        });
        if !flight.paths.contains(&path) {
            flight.paths.push(path);
        }
        flight.due = now + contact.paths.ack_timeout(path, cx.config());
        for frame in round.frames {
            send(path, frame, cx);
        }
    }

    /// Sends the next round of a queue that is ready.
    fn send_batch_round(
        &mut self,
        peer: PublicKey,
        number: usize,
        limits: Limits,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let queue = &mut contact.queues[number];
        let was_full = queue.is_full();
        let (Some(head), Some(batch)) = (&mut queue.head, queue.batches.front()) else {
            return;
        };
        let now = cx.now();
        let path = head.path;
        let envelope_id = head.flight.envelope_id;
        let window = contact.windows.entry(path).or_default();
        let congestion = &mut window.congestion;
        let units = congestion.round(limits, now);
        let was_open = congestion.is_open(limits, now);
        let mut round = head.flight.round(units, limits, now);
        let is_over = !head.flight.has_unsent();
        (queue.left, queue.is_counted) = (now, batch.is_answered || !is_over);
        if queue.is_counted {
            let cost = round.cost.max(limits.frame * UNIT / MIN_COST_DIVISOR);
            queue.sent_total = congestion.send(cost, limits, now);
            // Shutdown waits for the `GOT` of the last batch in the queue.
            let is_last = is_over && batch.has_waited && queue.batches.len() == 1;
            // A probe always requests a `GOT`, which shows whether its path works.
            let is_probe = batch.publications == 0;
            if congestion.unmarked() >= units * UNIT || !was_open || is_last || is_probe {
                round.request_got(if was_open { 1 } else { GOT_REQUESTS });
                congestion.mark(RoundEnd {
                    envelope_id,
                    unit: round.last,
                    sent: Some(now),
                    is_delayed: false,
                    lane: (TrafficClass::TRANSIENT.priority, true),
                    may_overtake: self.pacer.is_busy(path),
                });
                window.awaited = Some(queue.sent_total);
                self.batches.insert(envelope_id, (peer, path));
            }
        }
        head.sent += round.bytes;
        let metadata = (head.label.clone(), TrafficClass::TRANSIENT);
        self.routed.record_metadata(path, envelope_id, metadata);
        self.pacer
            .set_class(path, envelope_id, TrafficClass::TRANSIENT);
        if is_over {
            self.pacer
                .note_contents(path, (peer, envelope_id, batch.publications));
            queue.pop();
        }
        self.upcalls.has_batch_room |= was_full && !queue.is_full();
        for frame in round.frames {
            send(path, frame, cx);
        }
        if is_over {
            self.choose_head(peer, number, cx);
        }
    }

    /// Starts the timeout of a batch's round again, because a frame of it has left the pacer.
    pub(in crate::mail) fn on_batch_frame_sent(&mut self, envelope_id: u64, now: Time) {
        if let Some((peer, path)) = self.batches.get(&envelope_id)
            && let Some(window) =
                (self.contacts.get_mut(*peer)).and_then(|it| it.windows.get_mut(path))
            && let Some(deadline) = &mut window.deadline
        {
            *deadline = now + window.timeout;
        }
    }

    /// Handles a `GOT` if it is for a batch, and returns whether it was.
    pub(super) fn on_batch_got(
        &mut self,
        from: Path,
        envelope_id: u64,
        received: &[u8],
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let Some(&(peer, path)) = self.batches.get(&envelope_id) else {
            return false;
        };
        // An unauthenticated frame on a plain path must not steer what leaves on a private one.
        if let Some(contact) = self.contacts.get_mut(peer)
            && cx.config().is_private(from) == cx.config().is_private(path)
        {
            let limits = self.pacer.limits(path, cx.config());
            contact.on_got(path, (envelope_id, received), limits, cx.now());
            // The contact is not silent, even if its messages time out in a gateway's queue.
            contact.unanswered = contact.unanswered.map(|_| cx.now());
            if !(contact.windows.get(&path)).is_some_and(|it| it.congestion.awaits(envelope_id)) {
                self.batches.remove(&envelope_id);
            }
            self.use_window(peer, cx);
        }
        true
    }

    /// Handles batches that have timed out: continues them, on a better path if there is one, or
    /// drops them. Their streams count the losses.
    pub(super) fn time_out_batches(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let mut unanswered = Vec::new();
        for (path, window) in &mut contact.windows {
            let is_late = window.deadline.take_if(|at| *at <= cx.now()).is_some();
            // A round that waits in the pacer is not overdue.
            if is_late && !self.pacer.has_backlog(peer, *path) {
                window.awaited = None;
                window.waited += window.timeout;
                window.overdue.get_or_insert(cx.now() - window.timeout);
                let limit = ABANDON_TIMEOUT.max(contact.paths.ack_timeout(*path, cx.config()) * 2);
                let limit = limit + window.slack(self.pacer.limits(*path, cx.config())) * 2;
                let queues = (0..2).filter(|number| contact.queues[*number].is_ready(*path));
                unanswered.extend(queues.map(|number| (number, *path, window.waited >= limit)));
            }
        }
        for (number, path, is_abandoned) in unanswered {
            if self.choose_head(peer, number, cx) == Some(path)
                && is_abandoned
                && let Some(queue) = self.queue_mut(peer, number)
            {
                queue.clear();
                self.upcalls.has_batch_room = true;
            }
        }
    }

    /// Forgets the windows that are not in use, and the batches whose answers were lost.
    pub(in crate::mail) fn sweep_windows(&mut self, now: Time) {
        for contact in self.contacts.known.values_mut() {
            let is_used =
                |window: &SendWindow| window.is_busy() || now < window.answered + ABANDON_TIMEOUT;
            let is_recent =
                |queue: &BatchQueue| queue.head.is_some() || now < queue.left + ABANDON_TIMEOUT;
            // A silent contact's unanswered rounds would count as losses when it returns.
            let is_heard = !contact.is_silent();
            contact.windows.retain(|path, window| {
                is_used(window)
                    || self.pacer.backlog(*path) > 0
                    || is_heard && contact.flights.values().any(|it| it.path == Some(*path))
                    || (contact.queues.iter()).any(|it| it.path == Some(*path) && is_recent(it))
            });
            for queue in &mut contact.queues {
                queue
                    .path
                    .take_if(|path| !contact.windows.contains_key(path));
            }
        }
        self.batches.retain(|envelope_id, (peer, path)| {
            let window = self.contacts.get(*peer).and_then(|it| it.windows.get(path));
            window.is_some_and(|window| window.congestion.awaits(*envelope_id))
        });
    }
}

impl ContactState {
    /// Passes a `GOT` to a path's window, and returns the delivered bytes and the RTT.
    pub(super) fn on_got(
        &mut self,
        path: Path,
        (envelope_id, received): (u64, &[u8]),
        limits: Limits,
        now: Time,
    ) -> Option<(usize, Duration)> {
        let window = self.windows.get_mut(&path)?;
        let (bytes, rtt) = window.acknowledge(envelope_id, |unit| has_unit(received, unit), now)?;
        // On a rate-limited link, the RTT sample is mostly queueing delay in the pacer, which
        // timeouts exclude.
        if limits.slack.is_zero() {
            self.paths.measure(path, rtt);
        }
        Some((bytes, rtt))
    }

    /// Removes a flight that is acknowledged, which also accounts for those before it.
    pub(super) fn finish_flight(&mut self, id: Id, now: Time) -> Option<Flight> {
        let flight = self.flights.get(&id)?;
        if let Some(window) = flight.path.and_then(|path| self.windows.get_mut(&path)) {
            window.acknowledge(flight.envelope_id, |_| true, now);
        }
        self.remove_flight(id)
    }

    /// Removes a request that has its answer. The answer may overtake the acknowledgements of
    /// earlier flights, and its delay includes the handler's run time, so it is used neither for
    /// loss detection nor as an RTT sample.
    pub(in crate::mail) fn finish_request(&mut self, id: Id) {
        if let Some(flight) = self.flights.get(&id)
            && let Some(window) = flight.path.and_then(|path| self.windows.get_mut(&path))
        {
            window.congestion.count_delivered(flight.envelope_id);
        }
        self.remove_flight(id);
    }

    /// Removes a flight, and frees its part of every window without counting a loss.
    pub(in crate::mail) fn remove_flight(&mut self, id: Id) -> Option<Flight> {
        let flight = self.flights.remove(&id)?;
        for window in self.windows.values_mut() {
            window.forget(flight.envelope_id);
        }
        Some(flight)
    }
}
