//! [`Outbox`]: private messages that await a receipt.
//!
//! A message is saved, then retransmitted with exponential backoff until it is acknowledged or
//! expires. A new session, or the recipient becoming present again, restarts the backoff.
//!
//! Some clients send no receipts and would show every copy. A *basic* client, which states no
//! capabilities, may be one of them. A basic client that has never sent a receipt therefore gets a
//! message again only in those two cases.

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::internal::backoff;
use peerglass_core::{Cx, Saved, Time};

use crate::clock::millis;
use crate::couriers::Deposit;
use crate::peers::KnownPeer;
use crate::seen::first_u64;
use crate::wire::Plaintext;
use crate::{Event, MAX_PRIVATE_TEXT, Mesh, PeerId, SendError, stored};

const FIRST_RETRY: Duration = Duration::from_secs(2);
const LONGEST_RETRY: Duration = Duration::from_secs(8);
const LONGEST_RETRY_IF_ABSENT: Duration = Duration::from_secs(60);

/// The number of attempts in which an absent recipient is treated as present. Announces do not
/// travel as far as messages in a dense mesh, so the recipient may be in range.
const EAGER_ATTEMPTS: u32 = 60;

/// The receipt timeout, after which a message counts as unconfirmed or is given to couriers.
pub(crate) const RECEIPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Messages by sequence number.
#[derive(Default)]
pub(crate) struct Outbox(BTreeMap<u64, Pending>);

pub(crate) struct Pending {
    /// Makes the message's id unique, whatever numbers the caller uses.
    nonce: u64,
    /// The caller's id for the message.
    id: u64,
    pub(crate) to: PeerId,
    /// The expiry, as Unix time in milliseconds.
    pub(crate) expires: u64,
    text: String,
    pub(crate) queued: Time,
    /// The message's envelope for couriers, once one was needed.
    pub(crate) deposit: Option<Deposit>,
    /// The time of the next attempt.
    due: Time,
    /// The number of attempts since the backoff restarted.
    attempts: u32,
    /// Whether the message has been sent since the backoff restarted. An attempt without a session
    /// only starts a handshake.
    is_in_flight: bool,
    has_reported_sent: bool,
}

impl Outbox {
    pub(crate) fn load(saved: &Saved, now: Time) -> Self {
        let mut outbox = Self::default();
        for (number, record) in stored::load(stored::OUTBOX, saved) {
            if let Some(pending) = Pending::decode(record, now) {
                outbox.0.insert(number, pending);
            }
        }
        outbox
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Pending> {
        self.0.values_mut()
    }

    /// Returns the sequence numbers of the messages that match `is_chosen`.
    fn numbers(&self, is_chosen: &dyn Fn(&Pending) -> bool) -> Vec<u64> {
        let chosen = self.0.iter().filter(|(_, pending)| is_chosen(pending));
        chosen.map(|(&number, _)| number).collect()
    }

    /// Removes a message and reports its outcome.
    fn finish(&mut self, number: u64, outcome: fn(u64, PeerId) -> Event, cx: &mut Cx<'_, Mesh>) {
        if let Some(pending) = self.0.remove(&number) {
            cx.unsave((stored::OUTBOX, number));
            cx.emit(outcome(pending.id, pending.to));
        }
    }
}

impl Pending {
    fn new(nonce: u64, id: u64, to: PeerId, expires: u64, text: String, now: Time) -> Self {
        Self {
            nonce,
            id,
            to,
            expires,
            text,
            queued: now,
            deposit: None,
            due: now,
            attempts: 0,
            is_in_flight: false,
            has_reported_sent: false,
        }
    }

    fn decode(mut record: &[u8], now: Time) -> Option<Self> {
        let nonce = u64::from_be_bytes(stored::take(&mut record)?);
        let id = u64::from_be_bytes(stored::take(&mut record)?);
        let to = PeerId::from_bytes(stored::take(&mut record)?);
        let expires = u64::from_be_bytes(stored::take(&mut record)?);
        let text = String::from_utf8(record.to_vec()).ok()?;
        Some(Self::new(nonce, id, to, expires, text, now))
    }

    fn save(&self, number: u64, cx: &mut Cx<'_, Mesh>) {
        let [nonce, id, expires] = [self.nonce, self.id, self.expires].map(u64::to_be_bytes);
        let fields = [
            &nonce,
            &id,
            &self.to.to_bytes(),
            &expires,
            self.text.as_bytes(),
        ];
        stored::save(stored::OUTBOX, number, &fields, cx);
    }

    /// Returns the id on the wire. It contains the caller's id, so that a read receipt can be
    /// reported long after the message has left the outbox.
    fn wire_id(&self) -> String {
        format!("{:016x}{:016x}", self.nonce, self.id)
    }

    pub(crate) fn plaintext(&self) -> Plaintext {
        Plaintext::Message {
            id: self.wire_id(),
            text: self.text.clone(),
        }
    }
}

impl Mesh {
    pub(crate) fn send_private(
        &mut self,
        id: u64,
        to: PeerId,
        text: String,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let config = cx.config();
        let is_full = self.outbox.len() >= config.max_outbox
            || self.outbox.numbers(&|pending| pending.to == to).len() >= config.max_outbox_per_peer;
        let refusal = self.check_recipient(to, text.len(), MAX_PRIVATE_TEXT).err();
        if let Some(error) = refusal.or(is_full.then_some(SendError::OutboxFull)) {
            return cx.emit(Event::Failed { id, to, error });
        }
        let expires = self.clock.read(now) + millis(config.lifetime);
        let pending = Pending::new(first_u64(&self.entropy.seed()), id, to, expires, text, now);
        let last = self.outbox.0.keys().next_back();
        let number = last.map_or(0, |last| last.saturating_add(1));
        pending.save(number, cx);
        self.outbox.0.insert(number, pending);
        self.attempt(number, cx);
    }

    pub(crate) fn tick_outbox(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let unix = self.clock.read(cx.now());
        for number in self.outbox.numbers(&|pending| pending.expires <= unix) {
            let expired = |id, to| Event::Failed {
                id,
                to,
                error: SendError::Expired,
            };
            self.outbox.finish(number, expired, cx);
        }
        for number in self.outbox.numbers(&|pending| pending.due <= now) {
            self.attempt(number, cx);
        }
    }

    /// Sends everything that waits for `to`, and restarts its backoff.
    pub(crate) fn resend_to(&mut self, to: PeerId, cx: &mut Cx<'_, Self>) {
        for pending in self.outbox.iter_mut().filter(|pending| pending.to == to) {
            (pending.attempts, pending.is_in_flight) = (0, false);
        }
        for number in self.outbox.numbers(&|pending| pending.to == to) {
            self.attempt(number, cx);
        }
    }

    fn attempt(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        let Some(pending) = self.outbox.0.get(&number) else {
            return;
        };
        let id = pending.id;
        let to = pending.to;
        let is_present = self.peers.is_present(pending.to);
        self.peers.persist_recipient(to, cx);
        let is_basic = self.peers.get(to).is_some_and(KnownPeer::is_basic);
        let may_repeat = !is_basic || self.sessions.has_sent_receipt(to);
        if pending.is_in_flight && !may_repeat {
            if is_present {
                (self.outbox).finish(number, |id, to| Event::Unconfirmed { id, to }, cx);
            }
            return;
        }
        // Every attempt is a flood, so only the oldest message probes for an absent peer.
        let has_earlier = || (self.outbox.0.range(..number)).any(|(_, earlier)| earlier.to == to);
        let is_deferred =
            self.links.degree() == 0 || !is_present && pending.attempts > 0 && has_earlier();
        let is_sent = !is_deferred && self.send_encrypted(to, &pending.plaintext(), cx);
        let Some(pending) = self.outbox.0.get_mut(&number) else {
            return;
        };
        let is_eager = is_present || pending.attempts < EAGER_ATTEMPTS;
        let delay = match (is_sent && !may_repeat, is_eager) {
            (true, _) => RECEIPT_TIMEOUT,
            (false, true) => backoff::delay(FIRST_RETRY, pending.attempts, LONGEST_RETRY),
            (false, false) => {
                backoff::delay(FIRST_RETRY, pending.attempts, LONGEST_RETRY_IF_ABSENT)
            }
        };
        pending.due = cx.now() + delay;
        pending.attempts = pending.attempts.saturating_add(1);
        pending.is_in_flight |= is_sent;
        if is_sent && !pending.has_reported_sent {
            pending.has_reported_sent = true;
            cx.emit(Event::Sent { id, to });
        }
    }

    pub(crate) fn on_delivered(&mut self, from: PeerId, wire_id: &str, cx: &mut Cx<'_, Self>) {
        let is_match = |pending: &Pending| pending.to == from && pending.wire_id() == wire_id;
        for number in self.outbox.numbers(&is_match) {
            (self.outbox).finish(number, |id, to| Event::Delivered { id, to }, cx);
        }
    }

    pub(crate) fn on_read(&mut self, from: PeerId, wire_id: &str, cx: &mut Cx<'_, Self>) {
        self.on_delivered(from, wire_id, cx);
        let digits = wire_id.get(16..).filter(|digits| digits.len() == 16);
        if let Some(id) = digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()) {
            cx.emit(Event::Read { id, to: from });
        }
    }
}
