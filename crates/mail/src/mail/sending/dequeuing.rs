//! When the next message may leave the outbox.
//!
//! The congestion window of its path decides, in turn with the rounds that wait for that. Each lane
//! also has a small *reserve* that it may use while the window is full, so that an urgent message
//! never waits for bulk traffic, and retransmission goes on when no answer opens the window.

use peerglass_core::Cx;

use super::AT_ONCE;
use crate::flight::{Flight, MIN_COST, What};
use crate::headers::{Lane, Priority};
use crate::keys::Public;
use crate::mail::Mail;
use crate::mail::people::Pace;
use crate::outbox::Turn;
use crate::parcel::Id;
use crate::paths::Path;

/// The bytes that a lane may always have in flight.
const RESERVE: usize = AT_ONCE * MIN_COST;
/// The window admits no more messages than this, because each input looks at all in flight.
const MAX_FLIGHTS: usize = 256;

impl Mail {
    /// Returns the next message of a priority, if it may leave.
    pub(in crate::mail) fn next_due(
        &self,
        who: Public,
        priority: Priority,
        cx: &Cx<'_, Self>,
    ) -> Option<Turn> {
        let person = self.people.get(who)?;
        let turn @ (lane, _) = *person.due.range(((priority, false), 0)..).next()?;
        (lane.0 == priority && self.admits(who, lane, person.sending, cx)).then_some(turn)
    }

    /// Returns the oldest flight that rests and can go on. One that needs a private path waits for
    /// that without holding up others.
    pub(super) fn next_resting(&self, who: Public, cx: &Cx<'_, Self>) -> Option<Id> {
        let person = self.people.get(who).filter(|it| !it.is_silent())?;
        let resting = person.flights.iter().filter(|(_, it)| it.rests());
        let can_go =
            |it: &Flight| !it.is_private || person.paths.has_private(cx.now(), cx.config());
        let mut resting = Vec::from_iter(resting.filter(|(_, it)| can_go(it)));
        resting.sort_by_key(|(_, it)| (it.lane(), it.what));
        resting.dedup_by_key(|(_, it)| (it.lane(), self.is_forward(it.what)));
        let has_room = |it: &Flight| {
            self.admits(who, it.lane(), person.sending, cx)
                || self.is_forward(it.what) && self.has_spare_slot(person)
        };
        let (id, _) = resting.into_iter().find(|(_, it)| has_room(it))?;
        Some(*id)
    }

    /// Returns whether another message of a lane may take a path.
    pub(super) fn admits(
        &self,
        who: Public,
        lane: Lane,
        path: Option<Path>,
        cx: &Cx<'_, Self>,
    ) -> bool {
        let Some(person) = self.people.get(who).filter(|it| !it.is_silent()) else {
            return false;
        };
        // Requests have limits of their own.
        let flights = person.flights.values();
        let mut flights = flights.filter(|it| it.what != What::Live && !it.rests());
        if person.pace == Pace::Probing {
            return flights.all(|it| it.lane() != lane || it.path != path);
        }
        let (mut count, mut bytes, mut has_unsent) = (0, 0, false);
        for flight in flights {
            count += 1;
            if flight.lane() == lane && flight.path == path {
                bytes += flight.len().max(MIN_COST);
                has_unsent |= flight.has_unsent();
            }
        }
        // On a slow link, a message that shared its rounds with later ones would be minutes late.
        let may_follow = count < MAX_FLIGHTS && !has_unsent;
        bytes < RESERVE || may_follow && path.is_some_and(|it| self.is_turn_of(who, lane.0, it, cx))
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Peer;

    use super::*;
    use crate::credits::tests::machine::Machine;
    use crate::flight::FIRST;
    use crate::frame::UNIT;
    use crate::{Command, Draft, endpoint};

    #[test]
    fn priorities_share_the_window_and_keep_their_reserves() {
        let (mut host, other) = Machine::pair();
        let (to, carrier, peer) = (other.key(), 0, Peer(1));
        let path = Some(Path { carrier, peer });
        host.call(|it, cx| it.with_mail(cx, |mail, cx| mail.alive(to, path, true, cx)));
        for priority in Priority::ALL.into_iter().rev().flat_map(|it| [it; 80]) {
            let (tag, draft) = (0, Draft::default());
            let send = Command::Send { tag, to, draft };
            host.command(endpoint::Command::Mail(send, priority.into()));
        }
        let flights = &host.endpoint.mail.people.get(to).unwrap().flights;
        let count = |priority| {
            flights
                .values()
                .filter(|it| it.priority == priority)
                .count()
        };
        let window = FIRST * UNIT / MIN_COST;
        assert_eq!(Priority::ALL.map(count), [AT_ONCE, AT_ONCE, window]);
    }
}
