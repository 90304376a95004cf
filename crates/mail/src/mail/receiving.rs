//! The receive path: announcements, fragments and envelopes.
//!
//! | input | acknowledged | remembered |
//! |---|---|---|
//! | a message that is saved now, or was before | yes | yes |
//! | a message for which there is no room | no: see `room` | no |
//! | a message that is too long | as refused: a retry cannot help | no |
//! | a corrupt or forged envelope | no | no |
//! | an envelope for a deleted key | no; the newest card is sent | no |
//! | an envelope that an unknown peer forwards | see `couriers` | the message in it |
//! | anything else from an unknown peer | no: that would reveal this peer | that it sent data |

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::Mail;
use super::control::Control;
use super::inbox::{Ordinal, Stored};
use super::pacer::TrafficClass;
use super::presence::announcement;
use super::routed::with_peer;
use super::sending::{operation, send};
use crate::card::Card;
use crate::config::{Config, Strangers};
use crate::envelope::{Envelope, Id, Item, Kind, Refusal};
use crate::flight::{Content, Flight};
use crate::frame::{Frame, UNIT};
use crate::headers::Priority;
use crate::interface::{Event, Timer};
use crate::keys::PublicKey;
use crate::paths::{Constraints, Path};
use crate::reassembly::{Acks, Assembled};
use crate::seal::OpenError;

/// The maximum number of acknowledgements in an envelope, so that it fits into one frame.
const MAX_ACKS: usize = 20;
/// The time for which the acknowledgement of a request or an answer is delayed, so that it can
/// piggyback on a request or answer in the other direction. No caller waits for such an
/// acknowledgement.
const ACK_DELAY: Duration = Duration::from_millis(2);
/// The maximum number of acknowledgements that piggyback on one request or response.
const MAX_PIGGYBACK_ACKS: usize = 4;
/// The maximum size in bytes of a request or response on which acknowledgements piggyback.
const MAX_PIGGYBACK_BODY: usize = 512;
/// A row that never exists. Deleting it forces a flush: see [`Mail::concerns_only_messages`].
const BARRIER: &str = "barrier";

/// The sender of an envelope, and how the envelope arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    pub(crate) peer: PublicKey,
    /// The path it arrived on, or `None` if a friend forwarded it.
    pub(crate) path: Option<Path>,
    /// Whether it was encrypted for the current key.
    pub(crate) uses_current_key: bool,
    /// Whether it is known not to be a replay.
    pub(crate) is_fresh: bool,
}

/// The acknowledgements that have yet to be sent to a contact.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingAcks {
    /// The acknowledgements, and the path to send them on.
    acks: Acks,
    pub(super) path: Option<Path>,
    /// The shortest delay of a timer that is set for them.
    delay: Option<Duration>,
    /// Whether a duplicate arrived, which suggests that an earlier acknowledgement was lost.
    has_duplicate: bool,
}

impl Mail {
    pub(super) fn receive(&mut self, path: Path, frame: Frame, cx: &mut Cx<'_, Self>) {
        match frame {
            Frame::Here {
                card,
                asks,
                unknown,
            } => self.on_announcement(path, *card, asks, unknown, cx),
            Frame::Part {
                parcel: envelope_id,
                whole,
                unit,
                bytes,
                asks,
            } => {
                if let Some((peer, acks)) = self.reassembly.finished(path, envelope_id).cloned() {
                    return self.acknowledge(peer, &acks, (true, Duration::ZERO), Some(path), cx);
                }
                match self.reassembly.add(path, envelope_id, whole, unit, bytes) {
                    Assembled::Whole(sealed) => self.open(path, (envelope_id, asks), &sealed, cx),
                    Assembled::Units(units) if asks => send(
                        path,
                        Frame::Got {
                            parcel: envelope_id,
                            units,
                        },
                        cx,
                    ),
                    Assembled::Units(_) => {}
                    // The fragment is invalid.
                    Assembled::Invalid => record_drop(path, "it is no part of a parcel", cx),
                }
                for _ in 0..core::mem::take(&mut self.reassembly.evicted) {
                    self.note_overflow("reassembly", cx);
                }
            }
            Frame::Got {
                parcel: envelope_id,
                units,
            } => self.on_got(path, envelope_id, &units, cx),
        }
    }

    /// Handles a `HERE` announcement.
    fn on_announcement(
        &mut self,
        path: Path,
        card: Card,
        asks: bool,
        unknown: Option<[u8; 4]>,
        cx: &mut Cx<'_, Self>,
    ) {
        let peer = card.key;
        if peer == self.identity.key() {
            return self.on_own_card(&card, path, cx);
        }
        let strangers = (!self.contacts.has(peer)).then(|| self.strangers(cx));
        if asks && strangers != Some(Strangers::Ignore) {
            self.reply_with_card(path, None, cx);
        }
        match strangers {
            None | Some(Strangers::Welcome) => {}
            Some(Strangers::Ask) => return self.report_stranger(card, Some(path), false, cx),
            Some(Strangers::Ignore) => return,
        }
        let is_private = cx.config().is_private(path);
        if let Some(known) = self
            .contacts
            .get(peer)
            .and_then(|contact| contact.card_of_kind(is_private))
            && (card.is_private == is_private && (asks || unknown.is_some()))
            && known.supersedes(&card)
        {
            // Its owner may have been restored from a backup: see `on_own_card`.
            send(path, announcement(known, false), cx);
        }
        self.add_contact_via(Some(path), card, None, cx);
        self.mark_maybe_alive(peer, path, cx);
        if asks {
            // A receiver that has restarted has forgotten who waits for room.
            self.end_credit_pause(peer);
        }
        self.share_private_card(peer, path, cx);
        self.send_pending(peer, cx);
    }

    /// Handles a card of this peer: usually the echo of a broadcast. But a peer that was restored
    /// from a backup may have signed later cards than it remembers, and contacts reject its current
    /// one as older. They return the card that they have, and the peer issues a higher number.
    fn on_own_card(&mut self, card: &Card, path: Path, cx: &mut Cx<'_, Self>) {
        if card.supersedes(self.identity.card(card.is_private)) {
            self.identity.supersede(card, cx);
            self.reply_with_card(path, None, cx);
        }
    }

    /// Decrypts and handles a complete envelope. `asks` is set if its last frame requests a `GOT`.
    fn open(
        &mut self,
        path: Path,
        (envelope_id, asks): (u64, bool),
        sealed: &[u8],
        cx: &mut Cx<'_, Self>,
    ) {
        let is_known = |peer| self.contacts.has(peer);
        let opened = match self.identity.open(sealed, is_known) {
            Ok(opened) => opened,
            Err(OpenError::Key(hint)) => {
                // This peer lacks the decryption key.
                record_drop(path, "it is for a key that this peer has not", cx);
                return self.reply_with_card(path, Some(hint), cx);
            }
            Err(OpenError::Invalid) => return record_drop(path, "it is damaged or forged", cx),
        };
        let Ok(envelope) = Envelope::decode(opened.text) else {
            // The decrypted envelope is malformed.
            return record_drop(path, "what is in it makes no sense", cx);
        };
        if !self.routed.admits(path, opened.from, &envelope) {
            return record_drop(
                path,
                "its sender or topic is not what the gateway was told",
                cx,
            );
        }
        let origin = Origin {
            peer: opened.from,
            path: Some(path),
            uses_current_key: opened.uses_current_key,
            is_fresh: opened.is_fresh,
        };
        let Some(acks) = self.on_envelope(origin, envelope, cx) else {
            return;
        };
        if asks && acks.is_empty() {
            // No item is acknowledged, so the sender's congestion control needs a `GOT` to learn
            // that the envelope has arrived.
            let units = vec![u8::MAX; sealed.len().div_ceil(8 * UNIT)];
            send(
                path,
                Frame::Got {
                    parcel: envelope_id,
                    units,
                },
                cx,
            );
        }
        if sealed.len() > UNIT {
            self.reassembly.finish(path, envelope_id, opened.from, acks);
        }
    }

    /// Handles the items of an envelope, and returns their acknowledgements. Returns `None` if an
    /// item must be retransmitted.
    pub(crate) fn on_envelope(
        &mut self,
        origin: Origin,
        envelope: Envelope,
        cx: &mut Cx<'_, Self>,
    ) -> Option<Acks> {
        let Origin { peer, path, .. } = origin;
        let card = envelope.card.filter(|card| card.key == peer);
        let is_contact = self.contacts.has(peer);
        match card {
            Some(card) if is_contact || self.strangers(cx) == Strangers::Welcome => {
                self.add_contact_via(path, card, None, cx);
            }
            None if is_contact => {}
            card => {
                self.on_stranger_envelope((peer, card), path, envelope.items, cx);
                return None;
            }
        }
        self.contacts.get_mut(peer)?.has_our_card |= origin.uses_current_key;
        self.mark_alive(peer, path, origin.is_fresh, cx);
        let mut acks = Vec::new();
        let mut is_handled = true;
        let mut has_duplicate = false;
        let mut delay = ACK_DELAY;
        for item in envelope.items {
            if matches!(item, Item::Message { .. }) {
                delay = Duration::ZERO;
            }
            has_duplicate |= matches!(item, Item::Message { id, .. } if self.inbox.has(peer, id));
            match self.on_item(origin, item, cx) {
                Outcome::Ack(id, refused) => acks.push((id, refused)),
                Outcome::Nothing => {}
                Outcome::NotYet => is_handled = false,
            }
        }
        self.acknowledge(peer, &acks, (has_duplicate, delay), path, cx);
        if let Some(path) = path {
            self.share_private_card(peer, path, cx);
        }
        self.send_pending(peer, cx);
        is_handled.then_some(acks)
    }

    fn on_item(&mut self, origin: Origin, item: Item, cx: &mut Cx<'_, Self>) -> Outcome {
        let peer = origin.peer;
        match item {
            Item::Message { .. } => self.on_message_item(origin, item, cx),
            Item::Deferred { id } => {
                self.defer(peer, id);
                Outcome::Nothing
            }
            Item::Gap { id, lane, position } => {
                self.on_gap(origin, id, (lane, position), cx);
                Outcome::Nothing
            }
            Item::Skip { id } => {
                self.skip_gap(peer, id, cx);
                Outcome::Nothing
            }
            Item::Full { id } => {
                self.on_inbox_full(peer, id);
                Outcome::Nothing
            }
            Item::Want { length } => {
                self.on_want(origin, length, cx);
                Outcome::Nothing
            }
            Item::Room { bytes } => {
                self.on_room(peer, bytes);
                Outcome::Nothing
            }
            Item::Control { channel, body } => {
                self.upcalls.control(Control {
                    from: peer,
                    path: origin.path,
                    channel,
                    body,
                });
                Outcome::Nothing
            }
            Item::Goodbye { edition } => {
                // A replay from before the sender's last start changes nothing.
                let contact = self.contacts.get_mut(peer);
                if let Some(contact) = contact.filter(|it| it.card.number <= edition) {
                    contact.paths.close();
                }
                Outcome::Nothing
            }
            Item::NoContact => {
                if let Some(contact) = self.contacts.get_mut(peer) {
                    contact.has_our_card = false;
                }
                Outcome::Nothing
            }
            Item::Card(card) => {
                if self.contacts.has(card.key) {
                    self.add_contact(card, None, cx);
                }
                Outcome::Nothing
            }
            Item::Ack { id, refused } => {
                self.requests.acknowledged(peer, id, cx.now());
                self.acknowledged(peer, id, refused, origin.path, cx);
                Outcome::Nothing
            }
            Item::Request { id, .. } => match self.on_request(origin, item, cx) {
                true => Outcome::Ack(id, None),
                false => Outcome::NotYet,
            },
            Item::Response {
                id,
                to,
                answer,
                headers,
            } => {
                self.answered(peer, to, answer, headers, cx);
                Outcome::Ack(id, None)
            }
            Item::Broadcast {
                id,
                topic,
                body,
                headers,
            } => {
                // Every receiver learns the id, and could send its own broadcast under it first.
                if self
                    .inbox
                    .note_broadcast(Id::of(&[&peer.to_bytes(), &id.0]))
                {
                    let from = peer;
                    let event = Event::Heard { from, topic, body };
                    self.upcalls.emit(event, id, headers, cx);
                }
                Outcome::Nothing
            }
        }
    }

    /// Handles an [`Item::Message`].
    fn on_message_item(&mut self, origin: Origin, item: Item, cx: &mut Cx<'_, Self>) -> Outcome {
        let Item::Message {
            id,
            kind,
            left,
            after,
            order,
            to,
            topic,
            body,
            headers,
        } = item
        else {
            return Outcome::Nothing;
        };
        let peer = origin.peer;
        let length = body.len();
        let outcome = match kind {
            Kind::Own if self.inbox.has(peer, id) => Ok(true),
            Kind::Own if is_too_long(length, cx.config()) => Err(Refusal::TooLong),
            Kind::Own => {
                let date = self.date(cx);
                let config = cx.config();
                let ordinal = order.as_ref().map(|order| Ordinal {
                    position: order.position,
                    deadline: date + order.wait.min(config.longest_life).max(config.patience),
                    is_private: origin.path.is_some_and(|path| config.is_private(path)),
                });
                let mut fallbacks = order.map(|it| it.fallbacks).unwrap_or_default();
                // A predecessor that has expired on the way is not waited for at all.
                let due = fallbacks.extract_if(.., |it| it.from.is_zero()).last();
                let after = due.map(|it| it.id).or(after);
                for fallback in &mut fallbacks {
                    fallback.from = (date + fallback.from).since(Time::ZERO);
                }
                let message = Stored {
                    from: peer,
                    id,
                    // Its sender may encrypt it again for any later key, until the message expires.
                    until: date + left,
                    after,
                    ordinal,
                    fallbacks,
                    topic,
                    body: body.into(),
                    headers,
                };
                Ok(self.inbox.admit(message, &mut self.upcalls, cx))
            }
            Kind::Hold => self
                .hold(peer, (id, to), left, (body, headers.priority), cx)
                .map(|()| true),
            Kind::Forward => self.open_held(peer, (id, left, &body), cx),
        };
        match outcome {
            Ok(false) if kind == Kind::Own => {
                self.note_overflow("inbox", cx);
                self.report_inbox_full(origin, (id, length), cx);
            }
            Err(Refusal::Full) => self.note_overflow("held", cx),
            Err(Refusal::TooLong) => self.note_overflow("size", cx),
            _ => {}
        }
        if outcome == Ok(false)
            && let (Kind::Forward, Some(path)) = (kind, origin.path)
        {
            self.send_unreliable(peer, vec![Item::Deferred { id }], path, cx);
        }
        match outcome {
            Ok(true) => Outcome::Ack(id, None),
            Ok(false) => Outcome::NotYet,
            Err(why) => Outcome::Ack(id, Some(why)),
        }
    }

    /// Saves the id of something that is not delivered from the inbox: a request or a charge.
    pub(super) fn remember_id(
        &mut self,
        from: PublicKey,
        id: Id,
        left: Duration,
        cx: &mut Cx<'_, Self>,
    ) {
        if !self.inbox.has(from, id) {
            let until = self.date(cx) + left.min(cx.config().longest_life);
            self.inbox.note(from, id, until, cx);
            // The id shares the rows of messages, but its loss could repeat a request or a charge.
            cx.unsave(BARRIER);
        }
    }

    /// Queues acknowledgements, so that those of simultaneous arrivals share an envelope.
    fn acknowledge(
        &mut self,
        peer: PublicKey,
        acks: &[(Id, Option<Refusal>)],
        (has_duplicate, delay): (bool, Duration),
        path: Option<Path>,
        cx: &mut Cx<'_, Self>,
    ) {
        if acks.is_empty() {
            return;
        }
        // Acknowledgements for a private path share no envelope with others.
        let is_private = |path: Option<Path>| path.is_some_and(|it| cx.config().is_private(it));
        let pending = self.contacts.get(peer).map(|contact| contact.pending.path);
        if pending.is_some_and(|pending| is_private(pending) != is_private(path)) {
            self.send_acks(peer, cx);
        }
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        if contact.pending.delay.is_none_or(|set| delay < set) {
            contact.pending.delay = Some(delay);
            cx.wake_in(delay, Timer::Acks(peer));
        }
        contact.pending.path = path.or(contact.pending.path);
        contact.pending.has_duplicate |= has_duplicate;
        contact.pending.acks.extend(acks);
    }

    /// Returns the items of an envelope for `path`. Pending acknowledgements piggyback on a short
    /// request or response, so that each call in a series needs two frames.
    pub(super) fn with_acks(&mut self, peer: PublicKey, item: Item, path: Path) -> Vec<Item> {
        let length = match &item {
            Item::Request { topic, body, .. } => topic.len() + body.len(),
            Item::Response {
                answer: Ok(body), ..
            } => body.len(),
            _ => usize::MAX,
        };
        let mut items = Vec::new();
        // In a queue, acknowledgements must not wait with the body.
        if length <= MAX_PIGGYBACK_BODY
            && !self.pacer.has_queue(path)
            && let Some(pending) = self.contacts.get_mut(peer).map(|it| &mut it.pending)
            && (pending.path == Some(path)
                && !pending.has_duplicate
                && pending.acks.len() <= MAX_PIGGYBACK_ACKS)
        {
            items.extend(pending.acks.drain(..).map(Item::ack));
        }
        items.push(item);
        items
    }

    /// Sends the pending acknowledgements on the path that the items arrived on. Also uses the best
    /// path if the items were duplicates or a friend forwarded them. Items from a private path may
    /// be private, so the second path must then be private too.
    pub(super) fn send_acks(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let pending = core::mem::take(&mut contact.pending);
        let acks = pending.acks;
        let path = pending.path;
        let has_duplicate = pending.has_duplicate;
        let is_live = contact.is_live();
        for acks in acks.chunks(MAX_ACKS) {
            let items: Vec<Item> = acks.iter().copied().map(Item::ack).collect();
            let best = if has_duplicate && path.is_some() || path.is_none() && is_live {
                let constraints = Constraints {
                    is_private: path.is_some_and(|path| cx.config().is_private(path)),
                    ..Constraints::default()
                };
                self.path_to(peer, constraints, cx)
            } else {
                None
            };
            let paths = [path, best.filter(|best| Some(*best) != path)];
            for path in paths.into_iter().flatten() {
                self.send_unreliable(peer, items.clone(), path, cx);
            }
        }
    }

    /// Sends acknowledgements or other short notices once, ahead of all messages.
    pub(super) fn send_unreliable(
        &mut self,
        peer: PublicKey,
        items: Vec<Item>,
        path: Path,
        cx: &mut Cx<'_, Self>,
    ) {
        self.send_unreliable_as(peer, items, path, None, cx);
    }

    /// Sends an item once, by the best path that may carry it.
    pub(super) fn send_once(
        &mut self,
        to: PublicKey,
        item: Item,
        traffic_class: impl Into<TrafficClass>,
        is_private: bool,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let constraints = Constraints {
            is_private,
            excluded: self.excluded_paths(to, &item),
            ..Constraints::default()
        };
        let path = self.path_to(to, constraints, cx);
        path.is_some_and(|path| {
            self.send_unreliable_as(to, vec![item], path, Some(traffic_class.into()), cx)
        })
    }

    /// Sends an envelope once. With a `traffic_class`, it queues in the pacer like a message.
    /// Returns false if the queue of a slow transport has no room.
    pub(super) fn send_unreliable_as(
        &mut self,
        peer: PublicKey,
        items: Vec<Item>,
        path: Path,
        traffic_class: Option<TrafficClass>,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        if traffic_class.is_some_and(|traffic_class| !self.pacer.has_room(path, traffic_class)) {
            self.note_overflow("frame", cx);
            return false;
        }
        let label = self.routed.label(path, &items);
        let Some(sealed) = self.seal(peer, items, Some(path), cx) else {
            return false;
        };
        let envelope_id = self.transmit(sealed, path, cx);
        let metadata = (
            label,
            traffic_class.unwrap_or_else(|| Priority::Urgent.into()),
        );
        self.routed.record_metadata(path, envelope_id, metadata);
        if let Some(traffic_class) = traffic_class {
            self.pacer.set_class(path, envelope_id, traffic_class);
        }
        true
    }

    /// Sends an envelope once to the owner of a card, who need not be a contact.
    pub(crate) fn send_to_stranger(
        &mut self,
        to: &Card,
        envelope: &Envelope,
        path: Path,
        cx: &mut Cx<'_, Self>,
    ) {
        let sealer = self.identity.sealer(to.sealing, cx.rng());
        if let Some(sealed) = sealer.and_then(|mut sealer| sealer.seal(&envelope.encode())) {
            self.transmit(sealed, path, cx);
        }
    }

    /// Sends all frames of an envelope once, and returns its number.
    fn transmit(&self, sealed: Vec<u8>, path: Path, cx: &mut Cx<'_, Self>) -> u64 {
        let mut flight = Flight::new(Content::Call, sealed, cx.rng().bits());
        let limits = self.pacer.limits(path, cx.config());
        for frame in flight.round(usize::MAX, limits, cx.now()).frames {
            send(path, frame, cx);
        }
        flight.envelope_id
    }
}

/// The result of handling an item.
enum Outcome {
    Ack(Id, Option<Refusal>),
    /// The item needs no acknowledgement.
    Nothing,
    /// The item cannot be accepted now, and is not acknowledged.
    NotYet,
}

/// Returns whether even an empty inbox would not take a body. Retrying it would block the messages
/// behind it until it expires. A `room` of zero is no size limit: it defers all messages alike.
const fn is_too_long(length: usize, config: &Config) -> bool {
    length > config.longest || config.room > 0 && length > config.room
}

/// Records a dropped frame or envelope in the trace.
fn record_drop(path: Path, why: &'static str, cx: &mut Cx<'_, Mail>) {
    cx.step(operation(), |step| {
        let step = with_peer(step.named("drop"), path);
        step.with("carrier", path.carrier).with("why", why)
    });
}
