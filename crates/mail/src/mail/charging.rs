//! Charges and rewards for store and forward. A repeated message is charged once.

use core::time::Duration;

use peerglass_core::{Cx, Protocol, Time};

use super::Mail;
use super::holding::hold_id;
use crate::envelope::{Envelope, Id, Item, Kind, Refusal};
use crate::keys::PublicKey;
use crate::ledger::{HELD, Payer};

/// Maximum size of an envelope that only acknowledges a forwarded message: a card, and one id.
const LONGEST_ACK: usize = 2048;
/// The number of powers of two by which an envelope may shrink when it is re-encrypted without a
/// card.
const MAX_SHRINK_LOG2: u32 = 3;
/// The number of further copies of a held message that its first charge covers.
pub(crate) const FREE_COPIES: u8 = 4;

impl Mail {
    /// Returns the payer for a key. A peer that `Strangers::Welcome` has added still counts as
    /// untrusted, because keys cost nothing.
    pub(crate) fn payer(&self, key: PublicKey) -> Payer {
        let is_untrusted = self
            .contacts
            .get(key)
            .is_none_or(|contact| contact.is_untrusted());
        Payer { key, is_untrusted }
    }

    /// Charges `peer` for `amount` of a resource, if its balance covers that.
    ///
    /// The error is the time after which it will, or [`Duration::MAX`] for never. A resource
    /// without an allowance is free.
    pub(crate) fn charge(
        &mut self,
        peer: PublicKey,
        resource: &str,
        amount: u64,
        cx: &mut Cx<'_, impl Protocol>,
    ) -> Result<(), Duration> {
        let payer = self.payer(peer);
        let charged = self.ledger.charge(payer, resource, amount, cx);
        if charged.is_err() {
            self.note_overflow("credit", cx);
        }
        charged.map_err(|wait| wait.unwrap_or(Duration::MAX))
    }

    /// Charges like [`crate::ledger::Ledger::charge`], unless `key` was charged before.
    pub(crate) fn charge_once(
        &mut self,
        peer: PublicKey,
        (resource, amount): (&str, u64),
        key: &[u8],
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), Option<Duration>> {
        let receipt = self.receipt(resource, key);
        if self.ledger.allowance(resource).is_some() && !self.inbox.has(peer, receipt) {
            self.ledger.charge(self.payer(peer), resource, amount, cx)?;
            self.remember_id(peer, receipt, cx.config().longest_life, cx);
        }
        Ok(())
    }

    /// Returns the id under which a charge is remembered, among those of the payer's messages. It
    /// is secret, because a message with this id would make the charge free.
    fn receipt(&self, resource: &str, key: &[u8]) -> Id {
        let secret = self.identity.secret().seed();
        Id::of(&[b"receipt", &secret, resource.as_bytes(), key])
    }

    /// Charges `from` for holding an envelope of `length` bytes for `to`.
    ///
    /// A sender repeats its request until the receiver's acknowledgement returns, each time with a
    /// new ciphertext. A repetition that reaches this function has to be stored and forwarded anew.
    /// Up to `FREE_COPIES` repetitions are free, unless the envelope has grown past a power of two.
    /// The number is limited because this peer cannot distinguish a repetition from a different
    /// message with the same id.
    pub(crate) fn charge_holding(
        &mut self,
        from: PublicKey,
        (id, to): (Id, PublicKey),
        length: usize,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), Refusal> {
        if self.ledger.allowance(HELD).is_none() {
            return Ok(());
        }
        // The sender has paid for the message, and its acknowledgement must get through.
        let request = hold_id(self.identity.key(), to, id);
        let forwarded = self.outbox.by_id(from, request);
        let is_ack = length <= LONGEST_ACK && forwarded.is_some_and(|it| it.kind == Kind::Forward);
        let key = |size: u32| [&id.0[..], &to.to_bytes(), &size.to_be_bytes()].concat();
        let is_paid = |size| self.inbox.has(from, self.receipt(HELD, &key(size)));
        let size = length.max(1).ilog2();
        let charged = if is_ack {
            Ok(())
        } else if (size..=size + MAX_SHRINK_LOG2).any(is_paid) {
            let copy = |number: u8| [&id.0[..], &to.to_bytes(), &[number]].concat();
            let mut copies = (0..FREE_COPIES).map(|number| self.receipt(HELD, &copy(number)));
            if let Some(unused) = copies.find(|receipt| !self.inbox.has(from, *receipt)) {
                self.remember_id(from, unused, cx.config().longest_life, cx);
                return Ok(());
            }
            self.ledger
                .charge(self.payer(from), HELD, length as u64, cx)
        } else {
            self.charge_once(from, (HELD, length as u64), &key(size), cx)
        };
        charged.map_err(|_| Refusal::Full)
    }

    /// Rewards `friend` for the waiting messages that `receiver` acknowledges in an envelope that
    /// the friend has forwarded. Only the receiver can have created the acknowledgements, and each
    /// message is rewarded only once.
    pub(super) fn reward_courier(
        &mut self,
        friend: PublicKey,
        receiver: PublicKey,
        envelope: &Envelope,
        cx: &mut Cx<'_, Self>,
    ) {
        let acknowledged = envelope.items.iter().filter_map(|item| match item {
            Item::Ack { id, refused: None } => self.outbox.by_id(receiver, *id),
            _ => None,
        });
        // A finished message no longer has its body.
        let bytes = acknowledged.map(|draft| draft.body.len() as u64).sum();
        self.reward(friend, HELD, bytes, cx.now());
    }

    /// Rewards `peer` for work that an acknowledgement has proved. Untrusted peers earn nothing, so
    /// that many keys gain no more than one.
    pub(crate) fn reward(&mut self, peer: PublicKey, resource: &str, amount: u64, now: Time) {
        if !self.payer(peer).is_untrusted {
            self.ledger.reward(peer, resource, amount, now);
        }
    }
}
