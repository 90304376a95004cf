//! [`Inbox`]: the ids of received private messages.
//!
//! A sender retransmits until it has a receipt, and couriers deliver further copies. The id of each
//! message is saved before the application or the sender learns of its arrival, so a copy is
//! recognised after a crash too.

use peerglass_core::{Cx, Saved};
use sha2::{Digest, Sha256};

use crate::seen::Seen;
use crate::wire::Plaintext;
use crate::{Event, MAX_PRIVATE_TEXT, Mesh, PeerId, stored};

#[derive(Default)]
pub(crate) struct Inbox {
    received: Seen,
    /// The row number under which the next key in `received` is saved.
    next: u64,
}

impl Inbox {
    pub(crate) fn load(saved: &Saved, cx: &Cx<'_, Mesh>) -> Self {
        let mut inbox = Self::default();
        for (number, mut record) in stored::load(stored::RECEIVED, saved) {
            if let Some(key) = stored::take(&mut record).map(u128::from_be_bytes) {
                inbox.received.insert(key, cx.config().max_received);
                inbox.next = number.saturating_add(1);
            }
        }
        inbox
    }

    /// Records a message. Returns whether it is new.
    fn insert(&mut self, from: PeerId, id: &str, cx: &mut Cx<'_, Mesh>) -> bool {
        let hash = Sha256::new().chain_update(from.to_bytes()).chain_update(id);
        let mut key = [0; 16];
        key.copy_from_slice(&hash.finalize()[..16]);
        if self.received.contains(u128::from_be_bytes(key)) {
            return false;
        }
        let capacity = cx.config().max_received;
        self.received.insert(u128::from_be_bytes(key), capacity);
        stored::save(stored::RECEIVED, self.next, &[&key], cx);
        if let Some(oldest) = self.next.checked_sub(capacity as u64) {
            cx.unsave((stored::RECEIVED, oldest));
        }
        self.next = self.next.saturating_add(1);
        true
    }
}

impl Mesh {
    /// Delivers a message from the owner of the Noise key `key`, unless it is a duplicate.
    pub(crate) fn deliver(&mut self, key: [u8; 32], id: &str, text: String, cx: &mut Cx<'_, Self>) {
        let from = PeerId::of(&key);
        if self.inbox.insert(from, id, cx) {
            cx.emit(Event::Private {
                from,
                author: self.peers.owner(key),
                id: id.to_owned(),
                text,
            });
        }
    }

    pub(crate) fn mark_read(&mut self, to: PeerId, id: String, cx: &mut Cx<'_, Self>) {
        match self.check_recipient(to, id.len(), MAX_PRIVATE_TEXT) {
            Ok(()) => self.encrypt_or_queue(to, Plaintext::Read(id), cx),
            Err(error) => cx.emit(Event::Refused(error)),
        }
    }
}
