//! Admission of messages from the outbox to the congestion window.
//!
//! A new message needs space in its path's congestion window, which it shares round robin with the
//! unsent rounds of earlier envelopes. Each lane (priority and size class) also has a small
//! *reserve* that it may use while the window is full, so that an urgent message never waits for
//! bulk traffic, and retransmission goes on when no answer opens the window.

use peerglass_core::Cx;

use crate::envelope::Id;
use crate::flight::{Content, Flight, MIN_COST};
use crate::headers::{Lane, Priority};
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::contacts::Liveness;
use crate::outbox::QueueKey;
use crate::paths::Path;

/// The bytes that a lane may always have in flight.
const RESERVE: usize = 10 << 10;
/// The maximum number of messages that the window admits, because each input scans all flights.
const MAX_FLIGHTS: usize = 256;

impl Mail {
    /// Returns the next message of a priority, if it may be sent.
    pub(in crate::mail) fn next_due(
        &self,
        peer: PublicKey,
        priority: Priority,
        cx: &Cx<'_, Self>,
    ) -> Option<QueueKey> {
        let contact = self.contacts.get(peer)?;
        let queue_key @ (lane, _) = *contact.due.range(((priority, false), 0)..).next()?;
        (lane.0 == priority && self.admits(peer, lane, None, cx)).then_some(queue_key)
    }

    /// Returns the oldest suspended flight of the most urgent lane that can proceed. A flight that
    /// needs a private path waits for one without blocking others.
    pub(super) fn next_suspended(&self, peer: PublicKey, cx: &Cx<'_, Self>) -> Option<Id> {
        let contact = self.contacts.get(peer).filter(|it| !it.is_silent())?;
        let suspended = contact.flights.iter().filter(|(_, it)| it.is_suspended());
        let can_go =
            |it: &Flight| !it.is_private || contact.paths.has_private(cx.now(), cx.config());
        let mut suspended = Vec::from_iter(suspended.filter(|(_, it)| can_go(it)));
        suspended.sort_by_key(|(_, it)| (it.lane(), it.content));
        suspended.dedup_by_key(|(_, it)| (it.lane(), self.is_forward(it.content)));
        let has_room = |flight: &Flight| {
            self.admits(peer, flight.lane(), None, cx)
                || self.is_forward(flight.content) && self.has_spare_slot(contact)
        };
        let (id, _) = suspended.into_iter().find(|(_, it)| has_room(it))?;
        Some(*id)
    }

    /// Returns whether another message of a lane may be sent on `path`. `None` stands for the path
    /// of the lane's latest message.
    pub(super) fn admits(
        &self,
        peer: PublicKey,
        lane: Lane,
        path: Option<Path>,
        cx: &Cx<'_, Self>,
    ) -> bool {
        let Some(contact) = self.contacts.get(peer).filter(|it| !it.is_silent()) else {
            return false;
        };
        let path = path.or_else(|| contact.sending.get(&lane).copied());
        // Requests have limits of their own.
        let flights = contact.flights.values();
        let mut flights = flights.filter(|it| it.content != Content::Call && !it.is_suspended());
        if contact.liveness == Liveness::Probing {
            return flights.all(|it| it.lane() != lane || it.path != path);
        }
        let mut count = 0;
        let mut bytes = 0;
        let mut has_unsent = false;
        for flight in flights {
            count += 1;
            if flight.lane() == lane && flight.path == path {
                bytes += flight.len().max(MIN_COST);
                has_unsent |= flight.has_unsent();
            }
        }
        // Finish sending earlier messages first: on a slow link, interleaving their rounds with
        // those of later messages would delay them by minutes.
        let may_follow = count < MAX_FLIGHTS && !has_unsent;
        bytes < RESERVE
            || may_follow && path.is_some_and(|it| self.may_send_first(peer, lane.0, it, cx))
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Peer;

    use super::*;
    use crate::config::{Tier, TransportInfo};
    use crate::credits::tests::machine::Machine;
    use crate::flight::INITIAL_UNITS;
    use crate::frame::UNIT;
    use crate::{Command, Draft, endpoint};

    const WINDOW: usize = INITIAL_UNITS * UNIT / MIN_COST;

    /// Sends 80 short messages for each priority and privacy, to a contact with a plain and a
    /// private path. Returns how many of each priority are in flight.
    fn in_flight(kinds: &[(Priority, bool)]) -> [usize; 3] {
        let (mut host, other) = Machine::pair();
        host.config.carriers.truncate(1);
        host.config.carriers.push(TransportInfo {
            is_private: true,
            ..TransportInfo::new("tor", Tier::Relayed)
        });
        let to = other.key();
        let peer = Peer(1);
        for path in [1, 0].map(|transport| {
            Some(Path {
                carrier: transport,
                peer,
            })
        }) {
            host.call(|it, cx| it.with_mail(cx, |mail, cx| mail.mark_alive(to, path, true, cx)));
        }
        for (priority, is_private) in kinds.iter().flat_map(|it| [*it; 80]) {
            let draft = Draft {
                is_private,
                ..Draft::default()
            };
            let send = Command::Send { tag: 0, to, draft };
            host.command(endpoint::Command::Mail(send, priority.into()));
        }
        let contacts = host.endpoint.mail.contacts.get(to);
        let flights = || contacts.iter().flat_map(|it| it.flights.values());
        Priority::ALL.map(|priority| flights().filter(|it| it.priority == priority).count())
    }

    #[test]
    fn priorities_share_the_window_and_keep_their_reserves() {
        let kinds = [Priority::Bulk, Priority::Normal, Priority::Urgent].map(|it| (it, false));
        let reserve = RESERVE / MIN_COST;
        assert_eq!(in_flight(&kinds), [reserve, reserve, WINDOW]);
    }

    #[test]
    fn lanes_on_different_paths_each_keep_to_their_window() {
        let kinds = [(Priority::Normal, true), (Priority::Bulk, false)];
        assert_eq!(in_flight(&kinds), [0, WINDOW, WINDOW]);
    }
}
