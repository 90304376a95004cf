//! The timers of flights: probes, hedging on a second path, retransmission, and giving up
//! on a silent contact. Each contact has one alarm, set for the earliest of them.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::operation;
use crate::flight::{Flight, What};
use crate::keys::Public;
use crate::mail::Mail;
use crate::mail::people::Pace;
use crate::mail::presence::SHORTEST_SILENCE;
use crate::parcel::Id;
use crate::paths::{Path, Wish};
use crate::talk::Timer;

/// A contact counts as silent after this multiple of its longest path timeout without a response.
const SILENCE: u32 = 4;
/// Maximum pause between attempts at a peer that is present but acknowledges nothing.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

impl Mail {
    /// Handles a contact's timer.
    pub(in crate::mail) fn look_after(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        if !person.alarm.fire(now) {
            return;
        }
        self.time_out_batches(who, cx);
        self.probe_flights(who, cx);
        self.hedge(who, cx);
        let lost = self.lost_flights(who, now);
        if !lost.is_empty() && !self.fall_silent(who, cx) {
            for id in lost {
                if self.may_repeat(who, id, None, cx) {
                    self.try_again(who, id, cx);
                }
            }
        }
        self.pump(who, cx);
    }

    /// Returns whether a flight may be retransmitted on `path`, or by default on its lane's path.
    /// If not, suspends it until the window admits it. A late acknowledgement still counts.
    fn may_repeat(&mut self, who: Public, id: Id, path: Option<Path>, cx: &Cx<'_, Self>) -> bool {
        let flight = self.people.get(who).and_then(|it| it.flights.get(&id));
        let is_admitted =
            |it: &Flight| it.what == What::Live || self.admits(who, it.lane(), path, cx);
        let may_repeat = flight.is_some_and(is_admitted);
        if !may_repeat && let Some(person) = self.people.get_mut(who) {
            person.flights.entry(id).and_modify(Flight::rest);
        }
        may_repeat
    }

    /// Probes the parcels that have partly arrived, and whose last round has had no answer.
    fn probe_flights(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let is_over = |it: &Flight| !it.is_queued() && it.again.is_some_and(|again| again <= now);
        let over = person
            .flights
            .iter_mut()
            .filter(|(_, flight)| is_over(flight));
        let over = over.filter_map(|(id, flight)| {
            flight.prepare_probe();
            Some((*id, flight.path?))
        });
        for (id, path) in over.collect::<Vec<_>>() {
            self.send_round(who, id, path, true, cx);
        }
    }

    /// Sends a copy on a second path for each flight that is slow on its first.
    fn hedge(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let mut late = Vec::new();
        for (id, flight) in &mut person.flights {
            let is_awaited = flight.due > now || flight.is_queued();
            if flight.hedge.is_some_and(|hedge| hedge <= now) && is_awaited {
                flight.hedge = None;
                late.push((
                    flight.what,
                    *id,
                    flight.paths.first().copied(),
                    flight.is_private,
                    flight.len(),
                ));
            }
        }
        late.sort_unstable();
        for (_, id, except, is_private, bytes) in late {
            let wish = Wish {
                bytes,
                is_private,
                except,
                barred: self.barred_flight(who, id),
            };
            if let Some(path) = self.path_to(who, wish, cx)
                && self.may_repeat(who, id, Some(path), cx)
            {
                self.launch(who, id, path, cx);
            }
        }
    }

    /// Suspends the flights that have timed out, and returns them, oldest first. Each path counts
    /// one failure for all of them.
    fn lost_flights(&mut self, who: Public, now: Time) -> Vec<Id> {
        let Some(person) = self.people.get_mut(who) else {
            return Vec::new();
        };
        let (mut lost, mut failed) = (Vec::new(), Vec::new());
        for (id, flight) in &mut person.flights {
            if flight.due <= now && !flight.is_queued() {
                failed.append(&mut flight.paths);
                flight.rest();
                lost.push((flight.what, *id));
            }
        }
        failed.sort_unstable();
        failed.dedup();
        failed
            .into_iter()
            .for_each(|path| person.paths.failed(path, now));
        lost.sort_unstable();
        lost.into_iter().map(|(_, id)| id).collect()
    }

    /// Retransmits a flight. If there is no path, suspends it and returns false.
    pub(super) fn try_again(&mut self, who: Public, id: Id, cx: &mut Cx<'_, Self>) -> bool {
        let person = self.people.get(who);
        let flight = person.and_then(|person| person.flights.get(&id));
        let Some((what, bytes, is_private)) = flight.map(|it| (it.what, it.len(), it.is_private))
        else {
            return false;
        };
        // To start again would waste what has arrived, and a large body might never get through.
        let is_resumed = flight.is_some_and(Flight::is_partly_received);
        if what == What::Live && !(is_resumed && self.requests.is_open(id, cx.now())) {
            // A request states its age, so it is encrypted again, unless no caller waits for it.
            if let Some(person) = self.people.get_mut(who) {
                person.remove_flight(id);
                person.live.push_back(id);
            }
            return true;
        }
        let wish = Wish {
            bytes,
            is_private,
            except: None,
            barred: self.barred_flight(who, id),
        };
        let path = self.path_to(who, wish, cx);
        if let Some(path) = path {
            self.launch(who, id, path, cx);
        } else if let Some(person) = self.people.get_mut(who) {
            if wish.barred != 0 {
                // As a suspended flight, it would block those that the routes do carry.
                person.remove_flight(id);
                self.put_back(who, id, what);
                return true;
            }
            person.flights.entry(id).and_modify(Flight::rest);
        }
        path.is_some()
    }

    /// Marks a contact as silent if it has not answered for too long, and returns whether it did.
    fn fall_silent(&mut self, who: Public, cx: &mut Cx<'_, Self>) -> bool {
        let (now, config) = (cx.now(), cx.config());
        let Some(person) = self.people.get_mut(who) else {
            return false;
        };
        let patience = person.paths.iter().filter(|path| path.heard.is_some());
        let patience = patience
            .map(|it| {
                person.paths.patience(it.path, config) + self.pacer.limits(it.path, config).slack
            })
            .max();
        let patience = patience.unwrap_or_default() * SILENCE;
        if person.unanswered.is_none_or(|since| now < since + patience) {
            return false;
        }
        if person.flights.values().any(|flight| !flight.is_private) {
            self.upcalls.unanswered(who);
        }
        person.flights.values_mut().for_each(Flight::rest);
        (person.unanswered, person.is_away) = (None, true);
        person.pause = (person.pause * 2).clamp(SHORTEST_SILENCE, LONGEST_PAUSE);
        person.pace = Pace::Silent {
            delay: person.pause,
            next: now + person.pause,
        };
        let waiting = person.open.len();
        cx.step(operation(), |step| {
            let step = step.named("silent").with("who", who.short());
            step.with("waiting", waiting)
        });
        true
    }

    /// Moves what is in flight to other paths when a carrier reports addresses as unreachable.
    pub(in crate::mail) fn lose(&mut self, is_lost: impl Fn(Path) -> bool, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let mut affected = Vec::new();
        for (who, person) in &mut self.people.known {
            let paths = person.paths.iter().map(|known| known.path);
            let lost: Vec<Path> = paths.filter(|path| is_lost(*path)).collect();
            for path in &lost {
                person.paths.lost(*path, now);
            }
            for flight in person.flights.values_mut() {
                if !flight.rests() && flight.paths.iter().any(|path| lost.contains(path)) {
                    flight.hedge = Some(now);
                    affected.push(*who);
                }
            }
        }
        affected.dedup();
        for who in affected {
            self.set_alarm(who, cx);
        }
    }

    /// Sets a contact's timer to its next deadline.
    pub(in crate::mail) fn set_alarm(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let next = match person.pace {
            Pace::Silent { next, .. } => person.is_wanted().then_some(next),
            _ => {
                let flights = person.flights.values().map(Flight::next);
                let pause = person.credit.and_then(|it| it.pause);
                flights
                    .chain(person.private_search.next())
                    .chain(pause)
                    .min()
            }
        };
        let pipes = person
            .pipes
            .values()
            .flat_map(|pipe| [pipe.deadline, pipe.resumes])
            .flatten();
        let switches = person.queues.iter().filter_map(|it| Some(it.switch?.due));
        let next = pipes.chain(switches).chain(next).min();
        if let Some(next) = next.filter(|next| *next < Time::MAX) {
            person.alarm.set(next, Timer::Person(who), cx);
        }
    }
}
