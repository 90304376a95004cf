//! Keeps the last sighting of each contact, and so its [state](crate::member).

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::{ContactState, Contacts};
use crate::card::Card;
use crate::config::Config;
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::member::{LastSeen, Sighting};
use crate::paths::Path;

impl ContactState {
    pub(crate) fn is_present(&self, now: Time, config: &Config) -> bool {
        !self.is_expired && self.is_online(now, config.announce)
    }

    fn save_sighting(&mut self, cx: &mut Cx<'_, Mail>) {
        self.saved_last_seen = Some(self.last_seen);
        cx.save((Contacts::ROW, self.row), self.save());
    }
}

impl Mail {
    /// Notes a sign of life from a contact, direct or reported by a gateway.
    pub(in crate::mail) fn note_sighting(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let was_current = self.contacts.is_current(peer);
        self.set_sighting(peer, Sighting::default(), cx);
        if !was_current && self.contacts.has(peer) {
            self.contacts.set_former(peer, false, cx);
            self.upcalls.reachable(peer);
        }
    }

    /// Resumes the saved sightings. The absence of a contact without one begins now.
    pub(in crate::mail) fn restore_sightings(&mut self, cx: &mut Cx<'_, Self>) {
        let date = self.date(cx);
        self.contacts.counted_until = cx.now();
        for peer in self.contacts.select(|_| true) {
            let saved = self.contacts.known[&peer].saved_last_seen;
            let sighting = saved.map_or(Sighting::UNKNOWN, |it| it.sighting(date));
            self.set_sighting(peer, sighting, cx);
        }
    }

    /// Adds the time since the last call to the absence of the contacts that were not heard.
    pub(in crate::mail) fn count_absence(&mut self, cx: &mut Cx<'_, Self>) {
        let (now, date) = (cx.now(), self.date(cx));
        let mut elapsed = now.since(core::mem::replace(&mut self.contacts.counted_until, now));
        if self.is_in_group() {
            // If the timer is late, this machine was suspended.
            elapsed = elapsed.min(cx.config().announce);
        }
        self.contacts.uptime += elapsed;
        for peer in self.contacts.select(|_| true) {
            let contact = &self.contacts.known[&peer];
            let last = contact.last_seen.sighting(date);
            // A gateway that repeats an advertisement refreshes only the path.
            let heard = contact.paths.iter().filter_map(|known| known.heard);
            let age = heard.map(|it| now.since(it)).fold(last.age, Duration::min);
            let absence = last.absence.saturating_add(elapsed).min(age);
            self.set_sighting(peer, Sighting { age, absence }, cx);
        }
    }

    /// Saves the exact sightings at shutdown, so that short runs add up.
    pub(in crate::mail) fn save_sightings(&mut self, cx: &mut Cx<'_, Self>) {
        if self.is_in_group() {
            self.count_absence(cx);
            let members = self.contacts.known.values_mut();
            (members.filter(|it| !it.is_expired)).for_each(|it| it.save_sighting(cx));
        }
    }

    /// Learns the card and the last sighting that another member has passed on by `path`.
    /// `proven_edition` is that of the owner's card when it signed for this group's invitation.
    /// Returns false if there is no room for a new member.
    pub(crate) fn learn_sighting(
        &mut self,
        (card, mut sighting): (Card, Sighting),
        proven_edition: Option<u64>,
        path: Path,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let (peer, date) = (card.key, self.date(cx));
        if let Some(contact) = self.contacts.get(peer) {
            sighting = (contact.last_seen.sighting(date)).merge(sighting, cx.config());
            if proven_edition >= Some(contact.card.number) {
                self.contacts.set_former(peer, false, cx);
            }
        } else if sighting.is_expired(cx.config())
            || (self.presence.forget_visitors).is_some_and(|it| it <= sighting.absence)
            || (self.membership).was_removed_since(peer, date - sighting.age - cx.config().announce)
        {
            return true;
        } else if !self.has_spare_contact(cx) {
            self.note_overflow("visitor", cx);
            return false;
        } else {
            // A member that has slept for long must not revive those that the others have
            // forgotten.
            sighting.absence = sighting.absence.max(self.contacts.uptime.min(sighting.age));
        }
        self.add_contact_via(Some(path), card, None, cx);
        self.set_sighting(peer, sighting, cx);
        true
    }

    pub(super) fn set_sighting(&mut self, peer: PublicKey, new: Sighting, cx: &mut Cx<'_, Self>) {
        let (date, is_member) = (self.date(cx), self.is_in_group());
        let Some(contact) = self.contacts.known.get_mut(&peer) else {
            return;
        };
        contact.last_seen = LastSeen::new(new, date);
        let new = contact.last_seen.sighting(date);
        contact.is_expired = is_member && new.is_expired(cx.config());
        let is_stale = |saved: LastSeen| saved.sighting(date).differs(new, cx.config());
        if is_member && contact.saved_last_seen.is_none_or(is_stale) {
            contact.save_sighting(cx);
        }
    }
}
