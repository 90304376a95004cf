//! Rounds: how large messages and transient publications share the congestion window of a path.
//!
//! ```text
//!   outbox ──▶ flights ─────┐ by priority,      ┌────────┐
//!                ▲          ├─ and in turn ───▶ │ window │ ──▶ pacer ──▶ carrier
//!   batches ─────│─▶ queue ─┘                   └────────┘
//!                └── lost units ◀───── GOT ─────────┘
//! ```
//!
//! Both are [`Flight`]s. A batch of transient publications differs in that it waits in memory, in
//! order, and that none of its units is sent twice.
//!
//! Whatever has no round outstanding may send one even if the window is full. Nothing starves
//! therefore, and the answer to that round frees the bytes of all that were lost before it.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use peerglass_core::{Cx, Time};

use super::send;
use crate::flight::{ASKING, Flight, LARGE, Limits, What, has_unit};
use crate::frame::UNIT;
use crate::headers::Priority;
use crate::keys::Public;
use crate::mail::Mail;
use crate::mail::pacer::Share;
use crate::parcel::{Channel, Id, Item};
use crate::paths::{Path, Wish};
use crate::pipe::{Batch, Outlet, Pipe};
use crate::talk::Config;

/// A queue of this many bytes takes no further publications. They wait in their calls, where they
/// can still be skipped.
const MAX_QUEUED: usize = 16 << 10;
/// The shortest time without an answer after which a batch goes on.
const MIN_TIMEOUT: Duration = Duration::from_millis(100);
/// The time without an answer after which the queued batches are lost.
const ABANDONED: Duration = Duration::from_secs(10);

impl Mail {
    /// Sends the control item of so many transient publications, after the earlier ones. False if
    /// there is no path. `is_answered`: the receiver is later than 0.1.3.
    pub(crate) fn send_batch(
        &mut self,
        to: Public,
        (body, publications): (Bytes, usize),
        is_private: bool,
        is_answered: bool,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let channel = Channel::Transient;
        let items = vec![Item::Control { channel, body }];
        let wish = Wish {
            is_private,
            barred: self.barred(to, &items[0]),
            ..Wish::default()
        };
        let Some(path) = self.path_to(to, wish, cx) else {
            return false;
        };
        let label = self.routed.label(path, &items);
        let sealed = self.seal(to, items, Some(path), cx);
        let Some((sealed, person)) = sealed.zip(self.people.get_mut(to)) else {
            return false;
        };
        let previous = person.batch_paths[usize::from(is_private)].replace(path);
        let pipe = person.pipes.entry(path).or_default();
        pipe.follows = previous.filter(|it| *it != path).or(pipe.follows);
        pipe.queued += sealed.len();
        pipe.queue.push_back(Batch {
            flight: Flight::new(What::Live, sealed, cx.rng().bits()),
            label,
            publications,
            is_answered,
            has_waited: false,
        });
        self.feed(to, path, cx);
        true
    }

    /// Returns the state of the path that the last batch to a contact has taken.
    pub(crate) fn outlet(
        &self,
        to: Public,
        is_private: bool,
        now: Time,
        config: &Config,
    ) -> Outlet {
        let found = self.people.get(to).and_then(|person| {
            let path = person.batch_paths[usize::from(is_private)]?;
            Some((path, person.pipes.get(&path)?))
        });
        let Some((path, pipe)) = found else {
            return Outlet::default();
        };
        let slack = self.pacer.limits(path, config).slack;
        let is_paced = !slack.is_zero() && self.pacer.backlog(path) > 0;
        Outlet {
            is_full: pipe.queued >= MAX_QUEUED,
            congested_for: pipe.congestion.full_for(now).max(pipe.waited),
            progressed: if is_paced { now } else { pipe.answered },
            slack: slack * 2,
        }
    }

    /// Returns the number of transient publications that have not left completely.
    pub(crate) fn queued_publications(&self) -> usize {
        let pipes = self.people.known.values().flat_map(|it| it.pipes.values());
        let batches = pipes.flat_map(|pipe| &pipe.queue);
        batches.map(|batch| batch.publications).sum()
    }

    /// Returns whether an [`Outlet`] has got room since the last call.
    pub(crate) fn take_freed_outlet(&mut self) -> bool {
        core::mem::take(&mut self.upcalls.has_freed_outlet)
    }

    /// Sends rounds by a path while its window has room, and sets the contact's alarm.
    pub(super) fn feed(&mut self, who: Public, path: Path, cx: &mut Cx<'_, Self>) {
        let limits = self.pacer.limits(path, cx.config());
        while let Some(next) = self.next_in_turn(who, path, limits, cx.now()) {
            match next {
                Some(id) => self.send_round(who, id, path, false, cx),
                None => self.send_batch_round(who, path, limits, cx),
            }
        }
        if let Some(person) = self.people.get_mut(who)
            && let Some(pipe) = person.pipes.get_mut(&path)
        {
            let waits = !pipe.queue.is_empty() || person.flights.values().any(Flight::has_unsent);
            let opens = waits.then(|| pipe.congestion.opens_at(limits, cx.now()));
            pipe.resumes = opens.flatten().filter(|at| *at > cx.now());
            if let Some(last) = pipe.queue.back_mut() {
                last.has_waited = true;
            }
            if pipe.deadline.is_none() && (pipe.awaited.is_some() || !pipe.queue.is_empty()) {
                let patience = person.paths.patience(path, cx.config());
                let rtt = pipe.congestion.rtt();
                let timeout = rtt.map_or(patience, |rtt| (rtt * 3).max(MIN_TIMEOUT));
                let timeout = timeout.max(pipe.waited.min(patience)) + limits.slack * 2;
                pipe.deadline = Some(cx.now() + timeout);
                pipe.timeout = timeout;
            }
        }
        self.set_alarm(who, cx);
    }

    /// Returns the flight that sends the next round. `Some(None)`: the first batch does.
    fn next_in_turn(
        &self,
        who: Public,
        path: Path,
        limits: Limits,
        now: Time,
    ) -> Option<Option<Id>> {
        let person = self.people.get(who)?;
        let has_work = |pipe: &&Pipe| !pipe.queue.is_empty() || !person.flights.is_empty();
        let pipe = person.pipes.get(&path).filter(has_work)?;
        let is_open = pipe.congestion.is_open(limits, now);
        let flights = person.flights.iter().filter(|(_, flight)| {
            let may_send = flight.is_idle() || is_open && flight.len() >= LARGE;
            flight.has_unsent() && may_send && flight.path == Some(path) && !flight.rests()
        });
        let flights = flights.map(|(id, flight)| (flight.priority, flight.turn, Some(*id)));
        let earlier = pipe.follows.and_then(|path| person.pipes.get(&path));
        let has_batch = !pipe.queue.is_empty()
            && earlier.is_none_or(|it| !it.is_busy() || !it.waited.is_zero())
            && (is_open || pipe.awaited.is_none())
            && self.pacer.takes_batches(path);
        let batch = has_batch.then_some((Priority::Normal, pipe.turn, None));
        flights.chain(batch).min().map(|(_, _, id)| id)
    }

    /// Sends the next round of a flight. `is_probe`: earlier rounds have had no answer.
    pub(super) fn send_round(
        &mut self,
        who: Public,
        id: Id,
        path: Path,
        is_probe: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let (now, limits) = (cx.now(), self.pacer.limits(path, cx.config()));
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let Some(flight) = person.flights.get_mut(&id) else {
            return;
        };
        // Short messages are bounded by their slots instead.
        let pipe = (flight.len() >= LARGE).then(|| person.pipes.entry(path).or_default());
        let congestion = pipe.map(|pipe| &mut pipe.congestion);
        // In the pacer's queue, a flight needs enough frames to get the share of its priority.
        let is_paced = flight.is_idle() && self.pacer.has_queue(path);
        let units = congestion.as_ref().map(|it| it.round(limits, now));
        let units = units.map_or(limits.round, |it| {
            it.max(usize::from(is_paced) * limits.round)
        });
        let is_alone = flight.is_idle()
            && congestion
                .as_ref()
                .is_none_or(|it| !it.is_open(limits, now));
        let mut round = flight.round(units, limits, now);
        if !round.is_whole {
            let is_last = is_probe || is_alone || is_paced || !flight.has_unsent();
            round.ask(if is_last { ASKING } else { 1 });
        }
        if let Some(congestion) = congestion {
            flight.turn = congestion.send(round.cost, limits, now);
            congestion.mark(
                flight.parcel,
                round.last,
                round.is_new.then_some(now),
                !flight.has_unsent(),
            );
        }
        if !flight.paths.contains(&path) {
            flight.paths.push(path);
        }
        flight.due = now + person.paths.patience(path, cx.config());
        for frame in round.frames {
            send(path, frame, cx);
        }
    }

    fn send_batch_round(&mut self, who: Public, path: Path, limits: Limits, cx: &mut Cx<'_, Self>) {
        let person = self.people.get_mut(who);
        let Some(pipe) = person.and_then(|person| person.pipes.get_mut(&path)) else {
            return;
        };
        let Some(mut batch) = pipe.queue.pop_front() else {
            return;
        };
        let (now, parcel, congestion) = (cx.now(), batch.flight.parcel, &mut pipe.congestion);
        let (units, was_open) = (
            congestion.round(limits, now),
            congestion.is_open(limits, now),
        );
        let mut round = batch.flight.round(units, limits, now);
        let is_over = !batch.flight.has_unsent();
        pipe.follows = None;
        if batch.is_answered || !is_over {
            pipe.turn = congestion.send(round.cost, limits, now);
            // Closing waits for the answer to the end of the queue.
            let is_last = is_over && batch.has_waited && pipe.queue.is_empty();
            if congestion.unmarked() >= units * UNIT || !was_open || is_last {
                round.ask(if was_open { 1 } else { ASKING });
                congestion.mark(parcel, round.last, Some(now), false);
                pipe.awaited = Some(pipe.turn);
                self.batches.insert(parcel, (who, path));
            }
        }
        let was_full = pipe.queued >= MAX_QUEUED;
        pipe.queued -= round.bytes;
        self.upcalls.has_freed_outlet |= was_full && pipe.queued < MAX_QUEUED;
        let marks = (batch.label.clone(), Priority::Normal);
        self.routed.posted(path, parcel, marks);
        self.pacer.label(path, parcel, Share::IN_ORDER);
        if !is_over {
            pipe.queue.push_front(batch);
        }
        for frame in round.frames {
            send(path, frame, cx);
        }
    }

    /// Handles a `GOT`, and returns true, if it is for a batch.
    pub(super) fn got_for_batch(
        &mut self,
        from: Path,
        parcel: u64,
        there: &[u8],
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let Some(&(who, path)) = self.batches.get(&parcel) else {
            return false;
        };
        let person = self.people.get_mut(who);
        // An unauthenticated frame on a plain path must not steer what leaves on a private one.
        if let Some(pipe) = person.and_then(|person| person.pipes.get_mut(&path))
            && cx.config().is_private(from) == cx.config().is_private(path)
        {
            pipe.acknowledge(parcel, |unit| has_unit(there, unit), cx.now());
            if !pipe.congestion.awaits(parcel) {
                self.batches.remove(&parcel);
            }
            self.feed(who, path, cx);
            let latest = self.people.get(who).map(|person| person.batch_paths);
            for next in latest
                .into_iter()
                .flatten()
                .flatten()
                .filter(|it| *it != path)
            {
                self.feed(who, next, cx);
            }
        }
        true
    }

    /// Sends the rounds whose time has come. Batches without an answer go on too, or are given up:
    /// their subscriber counts those as lost, and tells the publisher.
    pub(super) fn resume_pipes(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let mut late = Vec::new();
        for (path, pipe) in &mut person.pipes {
            if pipe.deadline.take_if(|at| *at <= cx.now()).is_none() {
                late.extend(pipe.resumes.filter(|at| *at <= cx.now()).map(|_| *path));
                continue;
            }
            late.push(*path);
            // A round that waits in the pacer is not overdue.
            if self.pacer.backlog(*path) == 0 {
                pipe.awaited = None;
                pipe.waited += pipe.timeout;
            }
            if pipe.waited >= ABANDONED.max(person.paths.patience(*path, cx.config()) * 2) {
                self.upcalls.has_freed_outlet |= pipe.queued >= MAX_QUEUED;
                (pipe.queue, pipe.queued) = (VecDeque::new(), 0);
            }
        }
        for path in late {
            self.feed(who, path, cx);
        }
    }

    /// Forgets the windows that are not in use, and the batches whose answers were lost.
    pub(in crate::mail) fn sweep_pipes(&mut self, now: Time) {
        for person in self.people.known.values_mut() {
            let has_flights = !person.flights.is_empty();
            let is_used = |pipe: &Pipe| pipe.is_busy() || now < pipe.answered + ABANDONED;
            (person.pipes).retain(|_, pipe| has_flights || is_used(pipe));
        }
        self.batches.retain(|parcel, (who, path)| {
            let pipe = self.people.get(*who).and_then(|it| it.pipes.get(path));
            pipe.is_some_and(|pipe| pipe.congestion.awaits(*parcel))
        });
    }
}
