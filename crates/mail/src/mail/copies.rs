//! The delivery layer's interface for subscriptions. A *copy* is a message for a subscription.

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::{Cx, Rng, Time};

use super::Mail;
use super::inbox::Stored;
use crate::config::Config;
use crate::envelope::Id;
use crate::flight::Content;
use crate::headers::Headers;
use crate::interface::{Draft, Letter, State};
use crate::keys::PublicKey;
use crate::outbox::Bodies;
use crate::paging::{Body, BodyLocation};

/// Bounds of the time for which a call to publish or subscribe waits for a contact.
const MIN_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);

/// The allowed backlog of a reader of transient publications: its size in frames, its cap in bytes,
/// and its size in bytes on a rate-limited link.
const READER_FRAMES: usize = 24;
const MAX_READER_WINDOW: usize = 768 << 10;
const SLOW_READER_WINDOW: usize = 8 << 10;

/// The copies of one publication for which queue capacity has been reserved so far.
#[derive(Debug, Default)]
pub(crate) struct Reserved {
    /// The number of copies for each receiver.
    each: BTreeMap<PublicKey, usize>,
    /// The number of copies that go to contacts.
    outgoing: usize,
}

impl Mail {
    /// Reserves capacity for a copy of `length` bytes to a contact or to this peer. Returns false
    /// if the copy does not fit.
    pub(crate) fn reserve(
        &self,
        to: PublicKey,
        length: usize,
        reserved: &mut Reserved,
        config: &Config,
    ) -> bool {
        let each = reserved.each.entry(to).or_default();
        let all = reserved.outgoing + 1;
        let contact = self.contacts.get(to);
        let fits = match contact {
            Some(_) => {
                let count = *each + 1;
                let bytes = (*each + 1) * length;
                let has_room = self.has_room_for_all(all, length, config);
                self.has_room_in_queue(to, count, config)
                    && (has_room || self.is_within_share(to, count, bytes, config))
                    && self.may_bypass_waiting(to, count, bytes, config)
            }
            None => self.inbox.has_room_for(*each + 1, length, config.room),
        };
        *each += usize::from(fits);
        reserved.outgoing += usize::from(fits && contact.is_some());
        fits
    }

    /// Returns whether a contact's own limit allows `count` more messages. What this peer holds for
    /// it as a friend does not count, or others could make this peer's publications fail.
    pub(crate) fn has_room_in_queue(&self, to: PublicKey, count: usize, config: &Config) -> bool {
        self.contacts.get(to).is_none_or(|contact| {
            let excess = (contact.open.len() + count).saturating_sub(config.each);
            let held = contact
                .open
                .iter()
                .filter(|it| self.is_forward(Content::Draft(it.1)));
            excess == 0 || self.outbox.held() > 0 && held.take(excess).count() == excess
        })
    }

    /// Returns whether the limits that all contacts share allow `count` more copies.
    pub(crate) fn has_room_for_all(&self, count: usize, length: usize, config: &Config) -> bool {
        self.outbox.open() + count <= config.all
            && self.outbox.bytes() + count * length <= config.room
    }

    /// Returns whether there is room for one copy.
    pub(crate) fn has_room(&self, to: PublicKey, length: usize, config: &Config) -> bool {
        self.reserve(to, length, &mut Reserved::default(), config)
    }

    /// Saves a body for several copies, and returns its row.
    pub(crate) fn share_body(&mut self, body: &Bytes, cx: &mut Cx<'_, Self>) -> u64 {
        let row = self.outbox.bodies.add();
        cx.save((Bodies::ROW, row), body.to_vec());
        row
    }

    /// Makes [`Self::state_of_copy`] report an id as delivered.
    pub(crate) fn remember_key(&mut self, id: Id, until: Time, cx: &mut Cx<'_, Self>) {
        self.inbox.note(self.identity.key(), id, until, cx);
    }

    /// Returns the id for a copy without an idempotency key.
    pub(crate) fn next_copy_id(&mut self, to: PublicKey, is_private: bool, rng: &mut Rng) -> Id {
        let ids = self.contacts.get_mut(to).map(|it| &mut it.message_ids);
        ids.unwrap_or(&mut self.local_ids).next(is_private, rng)
    }

    /// Returns the state of the copy with this id, if one was made for any peer.
    pub(crate) fn state_of_copy(&self, id: Id) -> Option<State> {
        if self.inbox.has(self.identity.key(), id) {
            return Some(State::Delivered);
        }
        self.outbox.find_for_any_receiver(id).map(|it| it.state)
    }

    /// Returns the bodies of the outbox and the inbox, each with its disk location.
    pub(crate) fn bodies(&self) -> impl Iterator<Item = (&Body, BodyLocation)> {
        self.outbox.bodies().chain(self.inbox.bodies())
    }

    /// Returns the body of a message in the inbox.
    pub(crate) fn received_body(&self, number: u64) -> Option<Body> {
        self.inbox.body(number).cloned()
    }

    /// Returns the number of a message, if it is in the inbox.
    pub(crate) fn find_unaccepted(&self, from: PublicKey, id: Id) -> Option<u64> {
        self.inbox.find(from, id)
    }

    /// Returns whether an undelivered copy for a contact may take a plain transport.
    pub(crate) fn has_plain_copies(&self, to: PublicKey) -> bool {
        let mut copies = self.waiting_copies(to);
        copies.any(|(number, _)| self.outbox.get(number).is_some_and(|it| !it.is_private))
    }

    /// Puts a copy for which there is room into the outbox, or into this peer's own inbox. If
    /// `draft` has an id, `id` must equal it.
    pub(crate) fn send_copy(
        &mut self,
        to: PublicKey,
        id: Id,
        draft: Draft,
        headers: Headers,
        cx: &mut Cx<'_, Self>,
    ) {
        if to != self.identity.key() {
            // No caller has this tag, so the events of the copy are only logged.
            return self.queue_message_with_id(
                draft.id.is_none().then_some(id),
                0,
                to,
                draft,
                headers,
                cx,
            );
        }
        let copy = Stored {
            from: self.identity.key(),
            id,
            until: self.date(cx) + cx.config().life_of(draft.life),
            after: None,
            ordinal: None,
            fallbacks: Vec::new(),
            topic: draft.topic,
            body: draft.body.into(),
            headers,
        };
        let is_admitted = self.inbox.admit(copy, &mut self.upcalls, cx);
        debug_assert!(is_admitted, "`reserve` disagrees with the inbox");
    }

    /// Returns the number and the subscription of each undelivered copy for a contact, except jobs.
    pub(crate) fn waiting_copies(&self, to: PublicKey) -> impl Iterator<Item = (u64, u64)> {
        let open = self.contacts.get(to).into_iter().flat_map(|it| &it.open);
        open.filter_map(|&(_, number)| {
            let headers = &self.outbox.get(number)?.headers;
            Some((number, headers.subscription_unless_job()?))
        })
    }

    /// Returns the number of this peer's undelivered messages, if all are copies for expired
    /// members.
    pub(crate) fn only_expired_copies(&self) -> Option<usize> {
        let own = self.outbox.own();
        let members = self.contacts.iter().take_while(|_| self.is_in_group());
        let expired = Vec::from_iter(members.filter(|it| it.1.is_expired));
        // The first sum saves most inputs a scan of the copies.
        let most: usize = expired.iter().map(|it| it.1.open.len()).sum();
        let copies = expired.iter().flat_map(|it| self.waiting_copies(it.0));
        (own <= most && own == copies.count()).then_some(own)
    }

    /// Returns the copies for a subscription that are not accepted, in each sender's order.
    pub(crate) fn received_copies(
        &self,
        subscription: u64,
        is_again: bool,
    ) -> Vec<(Letter, Headers)> {
        let is_copy = |(_, it): &(u64, &Stored)| it.headers.subscription == Some(subscription);
        let mut copies = Vec::from_iter(self.inbox.delivered().filter(is_copy));
        copies.sort_by_key(|(_, it)| it.ordinal.map(|ordinal| ordinal.position));
        let parts = |(number, copy): (u64, &Stored)| {
            let mut headers = copy.headers.clone();
            headers.id = Some(copy.id);
            let body = copy.body.resident().unwrap_or_default();
            (copy.letter(number, body, is_again), headers)
        };
        copies.into_iter().map(parts).collect()
    }

    /// Returns the time for dialling a contact and exchanging lists of subscriptions.
    pub(crate) fn exchange_timeout(&self, peer: PublicKey, config: &Config) -> Duration {
        self.round_trips(peer, config).max(MIN_TIMEOUT)
    }

    /// Returns the time of four round trips on the slowest path to a contact, within a limit.
    pub(crate) fn round_trips(&self, peer: PublicKey, config: &Config) -> Duration {
        let paths = self
            .contacts
            .get(peer)
            .into_iter()
            .flat_map(|contact| contact.paths.iter());
        let rtts =
            paths.filter_map(|it| it.rtt.max(Some(config.carrier(it.path.carrier)?.typical)));
        let slowest = rtts.max().unwrap_or_default();
        slowest.saturating_mul(4).min(MAX_TIMEOUT)
    }

    /// Returns the time in which a contact that is online answers on any of its open paths.
    pub(crate) fn answer_time(&self, peer: PublicKey, config: &Config) -> Duration {
        let Some(paths) = self.contacts.get(peer).map(|it| &it.paths) else {
            return Duration::ZERO;
        };
        let heard = paths
            .iter()
            .filter(|known| known.heard.is_some() && !known.is_closed);
        let times = heard.filter_map(|known| {
            let rtt = known
                .rtt
                .or(Some(config.carrier(known.path.carrier)?.typical))?;
            Some(rtt.saturating_mul(4) + self.pacer.limits(known.path, config).slack)
        });
        times.max().unwrap_or_default().min(MAX_TIMEOUT)
    }

    /// Returns the subscription of each received copy that is not accepted.
    pub(crate) fn unaccepted_copies(&self) -> impl Iterator<Item = u64> {
        self.inbox.subscriptions()
    }

    /// Returns the unread bytes of transient publications at which a contact's reader is behind.
    pub(crate) fn reader_window(&self, peer: PublicKey, config: &Config) -> usize {
        let Some(contact) = self.contacts.get(peer) else {
            return MAX_READER_WINDOW;
        };
        let path = contact
            .paths
            .chosen()
            .or(contact.paths.iter().next().map(|known| known.path));
        match path {
            Some(path) if self.pacer.limits(path, config).slack.is_zero() => {
                (READER_FRAMES * self.pacer.frame_size(path, config)).min(MAX_READER_WINDOW)
            }
            _ => SLOW_READER_WINDOW,
        }
    }

    /// Looks for another path to a contact that does not answer control items.
    pub(crate) fn fail_over_path(
        &mut self,
        peer: PublicKey,
        is_private: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(contact) = self.contacts.get_mut(peer).filter(|_| !is_private)
            && let Some(path) = contact.paths.chosen()
        {
            contact.paths.failed(path, cx.now());
            self.upcalls.unanswered(peer);
        }
        self.search_for(peer, is_private, cx);
    }

    pub(crate) fn search_if_silent(
        &mut self,
        peer: PublicKey,
        is_private: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        if self.is_silent(peer) {
            self.search_for(peer, is_private, cx);
        }
    }

    pub(crate) fn is_silent(&self, peer: PublicKey) -> bool {
        self.contacts.get(peer).is_some_and(|it| it.is_silent())
    }
}
