//! The timers of flights: probes, hedging on a second path, retransmission, and giving up
//! on a silent contact. Each contact has one alarm, set for the earliest of them.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::operation;
use crate::envelope::{Id, Kind};
use crate::flight::{Content, Flight};
use crate::interface::Timer;
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::contacts::Liveness;
use crate::mail::presence::MIN_SEARCH_INTERVAL;
use crate::paths::{Constraints, Path};

/// A contact counts as silent after this multiple of its longest path timeout without a response.
const SILENT_TIMEOUT_FACTOR: u32 = 4;
/// Maximum backoff between attempts to reach a peer that announces itself but acknowledges nothing.
const MAX_SEARCH_BACKOFF: Duration = Duration::from_secs(60);

impl Mail {
    /// Handles a contact's timer.
    pub(in crate::mail) fn on_contact_timer(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        if !contact.alarm.fire(now) {
            return;
        }
        self.time_out_batches(peer, cx);
        self.probe_flights(peer, cx);
        self.hedge(peer, cx);
        let lost = self.lost_flights(peer, now);
        if !lost.is_empty() && !self.mark_if_silent(peer, cx) {
            for id in lost {
                if self.may_retransmit(peer, id, None, cx) {
                    self.retransmit(peer, id, cx);
                }
            }
        }
        self.send_pending(peer, cx);
    }

    /// Returns whether a flight may be retransmitted on `path`, or by default on its lane's path.
    /// If not, suspends it until the window admits it. A late acknowledgement still counts.
    fn may_retransmit(
        &mut self,
        peer: PublicKey,
        id: Id,
        path: Option<Path>,
        cx: &Cx<'_, Self>,
    ) -> bool {
        let flight = self.contacts.get(peer).and_then(|it| it.flights.get(&id));
        let is_admitted =
            |it: &Flight| it.content == Content::Call || self.admits(peer, it.lane(), path, cx);
        let may_retransmit = flight.is_some_and(is_admitted);
        if !may_retransmit && let Some(contact) = self.contacts.get_mut(peer) {
            contact.flights.entry(id).and_modify(Flight::suspend);
        }
        may_retransmit
    }

    /// Probes the envelopes that have partly arrived, and whose last round has had no answer.
    fn probe_flights(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let is_due = |it: &Flight| !it.is_queued() && it.probe_at.is_some_and(|again| again <= now);
        let due = contact
            .flights
            .iter_mut()
            .filter(|(_, flight)| is_due(flight));
        let due = due.filter_map(|(id, flight)| {
            flight.prepare_probe();
            Some((*id, flight.path?))
        });
        for (id, path) in due.collect::<Vec<_>>() {
            self.send_round(peer, id, path, true, cx);
        }
    }

    /// Sends a copy on a second path for each flight that is slow on its first.
    fn hedge(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let mut late = Vec::new();
        for (id, flight) in &mut contact.flights {
            let is_awaited = flight.due > now || flight.is_queued();
            if flight.hedge.is_some_and(|hedge| hedge <= now) && is_awaited {
                flight.hedge = None;
                late.push((
                    flight.content,
                    *id,
                    flight.paths.first().copied(),
                    flight.is_private,
                    flight.len(),
                ));
            }
        }
        late.sort_unstable();
        for (_, id, except, is_private, bytes) in late {
            let constraints = Constraints {
                bytes,
                is_private,
                except,
                excluded: self.excluded_for_flight(peer, id),
            };
            if let Some(path) = self.path_to(peer, constraints, cx)
                && self.may_retransmit(peer, id, Some(path), cx)
            {
                self.start_flight(peer, id, path, cx);
            }
        }
    }

    /// Suspends the flights that have timed out, and returns them, oldest first. Each path counts
    /// one failure for all of them.
    fn lost_flights(&mut self, peer: PublicKey, now: Time) -> Vec<Id> {
        let Some(contact) = self.contacts.get_mut(peer) else {
            return Vec::new();
        };
        let mut lost = Vec::new();
        let mut failed = Vec::new();
        for (id, flight) in &mut contact.flights {
            if flight.due <= now && !flight.is_queued() {
                failed.append(&mut flight.paths);
                flight.suspend();
                lost.push((flight.content, *id));
            }
        }
        failed.sort_unstable();
        failed.dedup();
        failed
            .into_iter()
            .for_each(|path| contact.paths.failed(path, now));
        lost.sort_unstable();
        lost.into_iter().map(|(_, id)| id).collect()
    }

    /// Retransmits a flight. If there is no path, suspends it and returns false.
    pub(super) fn retransmit(&mut self, peer: PublicKey, id: Id, cx: &mut Cx<'_, Self>) -> bool {
        let contact = self.contacts.get(peer);
        let flight = contact.and_then(|contact| contact.flights.get(&id));
        let Some((content, bytes, is_private)) =
            flight.map(|it| (it.content, it.len(), it.is_private))
        else {
            return false;
        };
        // To start again would waste what has arrived, and a large body might never get through.
        let is_resumed = flight.is_some_and(Flight::is_partly_received);
        if content == Content::Call && !(is_resumed && self.requests.is_open(id, cx.now())) {
            // A request's ciphertext includes its age, so requeue it to be encrypted again if a
            // caller still waits for it.
            if let Some(contact) = self.contacts.get_mut(peer) {
                contact.remove_flight(id);
                contact.calls.push_back(id);
            }
            return true;
        }
        let constraints = Constraints {
            bytes,
            is_private,
            except: None,
            excluded: self.excluded_for_flight(peer, id),
        };
        let path = self.path_to(peer, constraints, cx);
        if let Some(path) = path {
            self.start_flight(peer, id, path, cx);
        } else if let Some(contact) = self.contacts.get_mut(peer) {
            if constraints.excluded != 0 {
                // Requeue it: as a suspended flight, it would block messages that the gateways
                // allow.
                contact.remove_flight(id);
                self.put_back(peer, id, content);
                return true;
            }
            contact.flights.entry(id).and_modify(Flight::suspend);
        }
        path.is_some()
    }

    /// Marks a contact as silent if it has not answered for too long, and returns whether it did.
    fn mark_if_silent(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) -> bool {
        let now = cx.now();
        let config = cx.config();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return false;
        };
        let timeout = contact.paths.iter().filter(|path| path.heard.is_some());
        let timeout = timeout
            .map(|known| {
                contact.paths.ack_timeout(known.path, config)
                    + self.pacer.limits(known.path, config).slack
            })
            .max();
        let timeout = timeout.unwrap_or_default() * SILENT_TIMEOUT_FACTOR;
        // Each `GOT` renews `unanswered`, also from a receiver that then discards the envelope.
        let is_ignored = contact.flights.values().any(Flight::is_ignored);
        if !is_ignored && contact.unanswered.is_none_or(|since| now < since + timeout) {
            return false;
        }
        if contact.flights.values().any(|flight| !flight.is_private) {
            self.upcalls.unanswered(peer);
        }
        contact.flights.values_mut().for_each(Flight::suspend);
        (contact.unanswered, contact.is_unreachable) = (None, true);
        contact.search_backoff =
            (contact.search_backoff * 2).clamp(MIN_SEARCH_INTERVAL, MAX_SEARCH_BACKOFF);
        contact.liveness = Liveness::Silent {
            delay: contact.search_backoff,
            next: now + contact.search_backoff,
        };
        let waiting = contact.open.len();
        // The outage may be long, and a flight's lifetime is encrypted. For an envelope that a
        // friend holds, the receiver derives the age from it.
        self.requeue_flights(peer, |mail, flight| {
            !flight.is_partly_received()
                && mail
                    .kind_of(flight.content)
                    .is_some_and(|it| it != Kind::Own)
        });
        cx.step(operation(), |step| {
            let step = step.named("silent").with("who", peer.short());
            step.with("waiting", waiting)
        });
        true
    }

    /// Moves what is in flight to other paths when a transport reports addresses as unreachable.
    pub(in crate::mail) fn on_paths_lost(
        &mut self,
        is_lost: impl Fn(Path) -> bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let mut affected = Vec::new();
        for (peer, contact) in &mut self.contacts.known {
            let paths = contact.paths.iter().map(|known| known.path);
            let lost: Vec<Path> = paths.filter(|path| is_lost(*path)).collect();
            for path in &lost {
                contact.paths.lost(*path, now);
                self.upcalls.lost(*path);
            }
            for flight in contact.flights.values_mut() {
                if !flight.is_suspended() && flight.paths.iter().any(|path| lost.contains(path)) {
                    flight.hedge = Some(now);
                    affected.push(*peer);
                }
            }
        }
        affected.dedup();
        for peer in affected {
            self.set_alarm(peer, cx);
        }
    }

    /// Sets a contact's timer to its next deadline.
    pub(in crate::mail) fn set_alarm(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let next = match contact.liveness {
            Liveness::Silent { next, .. } => contact.has_pending().then_some(next),
            _ => {
                let flights = contact.flights.values().map(Flight::next);
                let next_want_at = contact.credit.and_then(|it| it.next_want_at);
                flights
                    .chain(contact.private_search.next())
                    .chain(next_want_at)
                    .min()
            }
        };
        let windows = contact
            .windows
            .values()
            .flat_map(|window| [window.deadline, window.resumes_at])
            .flatten();
        let switches = contact.queues.iter().filter_map(|it| Some(it.switch?.due));
        let next = windows.chain(switches).chain(next).min();
        if let Some(next) = next.filter(|next| *next < Time::MAX) {
            contact.alarm.set(next, Timer::Person(peer), cx);
        }
    }
}
