//! Contacts: their cards, paths, queues and messages in flight.

mod lifecycle;
mod sightings;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::internal::Alarm;
use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Saved, Time};

use super::Mail;
use super::holding::Backoff;
use super::privacy::PrivateSearch;
use super::receiving::PendingAcks;
use super::room::{Credit, Refused};
use crate::card::Card;
use crate::config::Config;
use crate::envelope::{Id, Sequence};
use crate::flight::Flight;
use crate::headers::Lane;
use crate::keys::PublicKey;
use crate::member::LastSeen;
use crate::outbox::QueueKey;
use crate::paths::{Path, Paths, is_route};
use crate::seal::Sealer;
use crate::send_window::{BatchQueue, SendWindow};

/// The maximum number of unknown peers that are remembered, so that each is reported once.
const MAX_STRANGERS: usize = 1_024;

/// A contact's liveness, which determines how much is sent to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    /// The contact is unresponsive, and is searched for with exponential backoff.
    Silent { delay: Duration, next: Time },
    /// The contact may be back. One message is sent as a probe.
    Probing,
    /// The contact responds.
    Live,
}

/// The origin of a contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provenance {
    /// Added by the application.
    Explicit,
    /// Added automatically under [`Strangers::Welcome`](crate::Strangers::Welcome).
    AutoAdded,
    /// Introduced by a gateway, which alone vouches for it.
    Introduced,
    /// A member of the group. It is trusted, but is evicted like a visitor.
    Member,
}

/// A contact.
#[derive(Clone, Debug)]
pub(crate) struct ContactState {
    row: u64,
    /// Whether the contact is in [`Contacts::active`].
    is_active: bool,
    /// The card of the highest precedence, and the latest of the other kind, plain or private.
    pub(crate) card: Card,
    pub(super) other_card: Option<Card>,
    /// Whether the contact was seen on a private transport, and never on a plain one.
    pub(super) is_private: bool,
    pub(super) private_search: PrivateSearch,
    /// Whether the contact and this peer store and forward messages for each other.
    pub(super) is_friend: bool,
    pub(super) provenance: Provenance,
    /// Whether the contact has yet to show that it has this peer's current group secret.
    pub(crate) is_former_member: bool,
    /// The last sighting, and the one on disk. Only those of a group's members are saved.
    pub(crate) last_seen: LastSeen,
    saved_last_seen: Option<LastSeen>,
    /// Whether it is a member that has been absent for the life of a message.
    pub(crate) is_expired: bool,
    /// Whether it is a member with a durable subscription.
    pub(crate) is_subscriber: bool,
    /// Whether the contact has encrypted for this peer's current key, and so needs no card.
    pub(super) has_our_card: bool,
    pub(super) sealer: Option<Sealer>,
    pub(crate) paths: Paths,
    pub(super) liveness: Liveness,
    /// Whether an attempt to reach the contact has failed since it last responded. If so, friends
    /// are asked to store and forward.
    pub(super) is_unreachable: bool,
    /// The backoff between repetitions of those requests.
    pub(super) backoff: Backoff,
    /// The last backoff before a search, while the contact announces itself but acknowledges
    /// nothing.
    pub(super) search_backoff: Duration,
    /// The start of the current wait for a response.
    pub(super) unanswered: Option<Time>,
    /// The ids of messages, and of the requests that their receiver saves.
    pub(super) message_ids: Sequence,
    pub(super) request_ids: Sequence,
    /// The sequence number of the latest message to the contact. It may jump at a restart.
    pub(super) position: u64,
    /// The messages that have not reached a final state.
    pub(crate) open: BTreeSet<QueueKey>,
    /// The open messages that are not in flight.
    pub(super) due: BTreeSet<QueueKey>,
    /// Forwarded messages that the contact cannot accept yet, by id and number.
    pub(super) deferred: VecDeque<(Id, u64)>,
    /// The path of the latest message of each lane, whose window the next one waits for.
    pub(super) sending: BTreeMap<Lane, Path>,
    /// `None`: the contact's inbox is not known to be full.
    pub(super) credit: Option<Credit>,
    /// The flow-control state for the contact's messages that found this peer's inbox full.
    pub(super) refused: Refused,
    /// The requests and responses that wait to be sent.
    pub(super) calls: VecDeque<Id>,
    pub(super) flights: BTreeMap<Id, Flight>,
    pub(super) windows: BTreeMap<Path, SendWindow>,
    /// The unsent transient publications: plain, then private.
    pub(super) queues: [BatchQueue; 2],
    pub(super) pending: PendingAcks,
    pub(super) alarm: Alarm,
}

impl ContactState {
    fn new(row: u64, card: Card, is_friend: bool) -> Self {
        Self {
            row,
            is_active: false,
            card,
            other_card: None,
            is_private: false,
            private_search: PrivateSearch::default(),
            is_friend,
            provenance: Provenance::Explicit,
            is_former_member: false,
            last_seen: LastSeen::default(),
            saved_last_seen: None,
            is_expired: false,
            is_subscriber: false,
            has_our_card: false,
            sealer: None,
            paths: Paths::default(),
            liveness: Liveness::Silent {
                delay: Duration::ZERO,
                next: Time::ZERO,
            },
            is_unreachable: false,
            backoff: Backoff::default(),
            search_backoff: Duration::ZERO,
            unanswered: None,
            message_ids: Sequence::default(),
            request_ids: Sequence::default(),
            position: 0,
            open: BTreeSet::new(),
            due: BTreeSet::new(),
            deferred: VecDeque::new(),
            sending: BTreeMap::new(),
            credit: None,
            refused: Refused::default(),
            calls: VecDeque::new(),
            flights: BTreeMap::new(),
            windows: BTreeMap::new(),
            queues: Default::default(),
            pending: PendingAcks::default(),
            alarm: Alarm::default(),
        }
    }

    fn save(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, self.card.bytes());
        put_varint_field(&mut out, 2, self.is_friend.into());
        put_varint_field(&mut out, 3, self.is_untrusted().into());
        put_varint_field(&mut out, 4, self.is_introduced().into());
        if let Some(card) = &self.other_card {
            put_bytes_field(&mut out, 5, card.bytes());
        }
        if self.is_private {
            put_varint_field(&mut out, 6, 1);
        }
        if self.provenance == Provenance::Member {
            put_varint_field(&mut out, 7, 1);
        }
        if self.is_former_member {
            put_varint_field(&mut out, 8, 1);
        }
        if let Some(seen) = self.saved_last_seen {
            put_varint_field(&mut out, 9, seen.date.as_nanos());
            put_varint_field(&mut out, 10, seen.absence.as_millis() as u64);
        }
        out
    }

    fn restore(row: u64, bytes: &[u8]) -> Option<Self> {
        let mut card = None;
        let mut is_friend = false;
        let mut fields = FieldReader::new(bytes);
        let mut is_untrusted = false;
        let mut is_introduced = false;
        let mut is_former_member = false;
        let mut other_card = None;
        let mut is_private = false;
        let mut is_member = false;
        let (mut seen, mut absence) = (None, Duration::ZERO);
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                1 => card = Card::read(value.bytes().ok()?).ok(),
                2 => is_friend = value.varint().ok()? != 0,
                3 => is_untrusted = value.varint().ok()? != 0,
                4 => is_introduced = value.varint().ok()? != 0,
                5 => other_card = Card::read(value.bytes().ok()?).ok(),
                6 => is_private = value.varint().ok()? != 0,
                7 => is_member = value.varint().ok()? != 0,
                8 => is_former_member = value.varint().ok()? != 0,
                9 => seen = Some(Time::from_nanos(value.varint().ok()?)),
                10 => absence = Duration::from_millis(value.varint().ok()?),
                _ => {}
            }
        }
        let provenance = match (is_introduced, is_untrusted, is_member) {
            (true, ..) => Provenance::Introduced,
            (_, true, _) => Provenance::AutoAdded,
            (.., true) => Provenance::Member,
            _ => Provenance::Explicit,
        };
        Some(Self {
            other_card,
            is_private,
            provenance,
            is_former_member,
            saved_last_seen: seen.map(|date| LastSeen { date, absence }),
            ..Self::new(row, card?, is_friend)
        })
    }

    /// Returns whether neither the application nor a group vouches for the contact.
    pub(crate) const fn is_untrusted(&self) -> bool {
        matches!(
            self.provenance,
            Provenance::AutoAdded | Provenance::Introduced
        )
    }

    /// Returns whether only a gateway vouches for this contact.
    pub(crate) const fn is_introduced(&self) -> bool {
        matches!(self.provenance, Provenance::Introduced)
    }

    /// Returns whether the contact responds.
    pub(super) fn is_live(&self) -> bool {
        self.liveness == Liveness::Live
    }

    pub(crate) fn is_silent(&self) -> bool {
        matches!(self.liveness, Liveness::Silent { .. })
    }

    /// Returns whether the contact is not silent, and was seen recently on an open path.
    pub(super) fn is_online(&self, now: Time, announce: Duration) -> bool {
        !self.is_silent() && self.open_paths(now, announce).next().is_some()
    }

    /// Returns whether the contact was seen recently on an open path, even if it is silent now.
    /// With `is_private`, only private paths count.
    pub(crate) fn was_online(&self, is_private: bool, now: Time, config: &Config) -> bool {
        let mut paths = self.open_paths(now, config.announce);
        paths.any(|path| !is_private || config.is_private(path))
    }

    /// Returns whether the contact was seen recently on an open path that is not a route.
    pub(crate) fn is_heard_directly(&self, now: Time, announce: Duration) -> bool {
        let mut paths = self.open_paths(now, announce);
        paths.any(|path| !is_route(path.carrier))
    }

    fn open_paths(&self, now: Time, announce: Duration) -> impl Iterator<Item = Path> {
        let is_recent = move |heard| is_recent(heard, now, announce);
        let open = self.paths.iter().filter(|known| !known.is_closed);
        open.filter_map(move |it| it.heard.is_some_and(is_recent).then_some(it.path))
    }
}

fn is_recent(heard: Time, now: Time, announce: Duration) -> bool {
    now <= heard + announce * 3
}

/// The state kept about a peer that is not a contact.
#[derive(Clone, Copy, Debug)]
struct Stranger {
    /// Whether it has sent more than its card.
    has_sent_message: bool,
    /// Whether it was only seen on private transports.
    is_private: bool,
    /// Whether it has sent a plain card on a private transport. Dialling that card's addresses
    /// could reveal this peer's own.
    is_suspect: bool,
}

/// All contacts, and the recently seen unknown peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contacts {
    pub(super) known: BTreeMap<PublicKey, ContactState>,
    /// The friends, and at least the contacts that are online or have work pending. Per-message
    /// scans cover only these, so that contacts which have left cost no time.
    active: BTreeSet<PublicKey>,
    /// The row number of the next new contact.
    next: u64,
    /// The number of times that any contact's card was replaced.
    pub(crate) changed_cards: u64,
    /// The time up to which absences are counted, and how much was counted since the start.
    counted_until: Time,
    uptime: Duration,
    /// The unknown peers that were reported to the application.
    strangers: BTreeMap<PublicKey, Stranger>,
    /// The keys of `strangers`, in eviction order.
    order: VecDeque<PublicKey>,
}

impl Contacts {
    const ROW: &'static str = "person";

    pub(super) fn restore(saved: &Saved) -> Self {
        let mut contacts = Self::default();
        for (row, bytes) in saved.row(Self::ROW) {
            contacts.next = row + 1;
            if let Some(contact) = ContactState::restore(row, bytes) {
                contacts.known.insert(contact.card.key, contact);
            }
        }
        contacts
    }

    pub(crate) fn get(&self, peer: PublicKey) -> Option<&ContactState> {
        self.known.get(&peer)
    }

    pub(crate) fn has(&self, peer: PublicKey) -> bool {
        self.known.contains_key(&peer)
    }

    /// Returns whether a peer is a contact, and in a group neither a former nor an expired member.
    pub(crate) fn is_current(&self, peer: PublicKey) -> bool {
        self.get(peer)
            .is_some_and(|contact| !contact.is_former_member && !contact.is_expired)
    }

    /// Returns a contact's name for a warning, with the key that `remove` takes.
    pub(crate) fn describe(&self, peer: PublicKey) -> String {
        match self.get(peer).map_or("", |contact| &contact.card.name) {
            "" => peer.to_string(),
            name => format!("{name:?} ({peer})"),
        }
    }

    pub(crate) fn is_expired(&self, peer: PublicKey) -> bool {
        self.get(peer).is_some_and(|contact| contact.is_expired)
    }

    pub(crate) fn is_friend(&self, peer: PublicKey) -> bool {
        self.get(peer).is_some_and(|contact| contact.is_friend)
    }

    pub(crate) fn set_subscriber(&mut self, peer: PublicKey, is_subscriber: bool) {
        (self.known.entry(peer)).and_modify(|contact| contact.is_subscriber = is_subscriber);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (PublicKey, &ContactState)> {
        self.known.iter().map(|(peer, contact)| (*peer, contact))
    }

    pub(super) fn set_former(&mut self, peer: PublicKey, is_former: bool, cx: &mut Cx<'_, Mail>) {
        if let Some(contact) = self.known.get_mut(&peer)
            && core::mem::replace(&mut contact.is_former_member, is_former) != is_former
        {
            cx.save((Self::ROW, contact.row), contact.save());
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    /// Returns a value that changes whenever a contact is added or removed.
    pub(crate) fn revision(&self) -> (u64, usize) {
        (self.next, self.len())
    }

    /// Returns the keys of the contacts that pass a test, in order.
    pub(crate) fn select(&self, test: impl Fn(&ContactState) -> bool) -> Vec<PublicKey> {
        let selected = self.known.iter().filter(|(_, contact)| test(contact));
        selected.map(|(peer, _)| *peer).collect()
    }

    /// Returns an unknown peer that has sent more than its card.
    pub(crate) fn unknown_sender(&self) -> Option<PublicKey> {
        let mut strangers = self.strangers.iter();
        strangers.find_map(|(peer, it)| it.has_sent_message.then_some(*peer))
    }

    pub(crate) fn paths_mut(&mut self, peer: PublicKey) -> Option<&mut Paths> {
        Some(&mut self.get_mut(peer)?.paths)
    }

    #[cfg(test)]
    pub(crate) fn set_untrusted(&mut self, peer: PublicKey, is_untrusted: bool) {
        self.get_mut(peer).unwrap().provenance = match is_untrusted {
            true => Provenance::AutoAdded,
            false => Provenance::Explicit,
        };
    }

    pub(super) fn get_mut(&mut self, peer: PublicKey) -> Option<&mut ContactState> {
        let contact = self.known.get_mut(&peer)?;
        if !core::mem::replace(&mut contact.is_active, true) {
            self.active.insert(peer);
        }
        Some(contact)
    }

    fn active(&self) -> impl Iterator<Item = (PublicKey, &ContactState)> {
        self.active
            .iter()
            .filter_map(|peer| Some((*peer, self.get(*peer)?)))
    }

    /// Like [`Self::select`], for a test that only active contacts can pass.
    pub(super) fn select_active(&self, test: impl Fn(&ContactState) -> bool) -> Vec<PublicKey> {
        let selected = self.active().filter(|(_, contact)| test(contact));
        selected.map(|(peer, _)| peer).collect()
    }

    /// Returns the receiver and the id of the flight with this envelope number.
    pub(super) fn find_flight(&self, envelope_id: u64) -> Option<(PublicKey, Id)> {
        self.active().find_map(|(peer, contact)| {
            let (id, _) = contact
                .flights
                .iter()
                .find(|(_, it)| it.envelope_id == envelope_id)?;
            Some((peer, *id))
        })
    }

    /// Counts the direct paths with no recent incoming frame as closed, so that routes are
    /// preferred.
    pub(crate) fn close_silent_paths(&mut self, now: Time, announce: Duration) {
        for contact in self.known.values_mut() {
            contact
                .paths
                .close_direct(|heard| !is_recent(heard, now, announce));
        }
    }

    /// Removes idle contacts from the active set, until they are next modified.
    pub(super) fn deactivate_idle(&mut self, now: Time, announce: Duration) {
        self.active.retain(|peer| {
            self.known.get_mut(peer).is_some_and(|contact| {
                let has_work =
                    contact.has_pending() || !contact.open.is_empty() || contact.alarm.is_set();
                contact.is_active =
                    has_work || contact.is_friend || contact.is_online(now, announce);
                contact.is_active
            })
        });
    }

    /// Records an unknown peer. Returns true if it is new, or has sent its first message.
    fn record_stranger(&mut self, peer: PublicKey, now: Stranger) -> bool {
        let before = self.strangers.get(&peer).copied();
        let merged = before.map_or(now, |before| Stranger {
            has_sent_message: before.has_sent_message || now.has_sent_message,
            is_private: before.is_private && now.is_private,
            is_suspect: before.is_suspect || now.is_suspect,
        });
        self.strangers.insert(peer, merged);
        if before.is_none() {
            self.order.push_back(peer);
        }
        if self.order.len() > MAX_STRANGERS
            && let Some(oldest) = self.order.pop_front()
        {
            self.strangers.remove(&oldest);
        }
        before.is_none_or(|before| now.has_sent_message && !before.has_sent_message)
    }

    /// Learns the paths on a contact's card.
    pub(super) fn learn_card_paths(&mut self, peer: PublicKey, cx: &mut Cx<'_, Mail>) {
        if let Some(contact) = self.known.get_mut(&peer) {
            let found = contact.listed_paths(cx.config());
            found.into_iter().for_each(|path| contact.paths.learn(path));
        }
    }

    /// Notes that a contact has authenticated itself on `path`. If the path is plain, the contact
    /// knows this peer's plain address already.
    pub(super) fn note_authenticated_path(
        &mut self,
        peer: PublicKey,
        path: Path,
        cx: &mut Cx<'_, Mail>,
    ) {
        if let Some(contact) = self.get_mut(peer)
            && (contact.is_private && !cx.config().is_private(path) && !is_route(path.carrier))
        {
            contact.is_private = false;
            cx.save((Self::ROW, contact.row), contact.save());
            self.learn_card_paths(peer, cx);
        }
    }

    pub(super) fn flight_by_envelope(
        &mut self,
        envelope_id: u64,
    ) -> Option<(PublicKey, Id, &mut Flight)> {
        let (peer, id) = self.find_flight(envelope_id)?;
        Some((peer, id, self.get_mut(peer)?.flights.get_mut(&id)?))
    }
}
