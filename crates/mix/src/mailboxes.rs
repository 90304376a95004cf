//! [`Mailboxes`]: a provider's clients, and the packets that wait for those that are offline.
//!
//! A mailbox exists once its owner has attached, so a sender cannot create any. At the limit on
//! mailboxes, the one whose owner has been offline for longest is deleted.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};
use subtle::ConstantTimeEq;

use crate::config::Config;
use crate::event::Reason;
use crate::loopix::Context;
use crate::rng::hash;
use crate::sphinx::{Packet, SecretKey};
use crate::wire::Message;

#[derive(Default)]
pub(crate) struct Mailboxes {
    by_key: BTreeMap<[u8; 32], Mailbox>,
    /// The mailbox of each client that is online.
    attached: BTreeMap<Peer, [u8; 32]>,
}

#[derive(Default)]
struct Mailbox {
    /// The attached client. `None`: it is offline.
    owner: Option<Peer>,
    /// The time of the owner's latest `ATTACH`.
    last_seen: Time,
    packets: Vec<Packet>,
}

impl Mailboxes {
    /// Connects `client` to a mailbox. Returns its packets, or `None` for a mere keep-alive.
    pub(crate) fn attach(
        &mut self,
        client: Peer,
        key: [u8; 32],
        cx: &Context<'_>,
    ) -> Result<Option<Vec<Packet>>, Reason> {
        // One link must not evict the mailboxes of other clients.
        if self.attached.get(&client).is_some_and(|own| *own != key) {
            return Err(Reason::Invalid);
        }
        if !self.by_key.contains_key(&key) && self.by_key.len() >= cx.config().mailboxes {
            let offline = self
                .by_key
                .iter()
                .filter(|(_, mailbox)| mailbox.owner.is_none());
            let (&oldest, _) = offline
                .min_by_key(|(_, mailbox)| mailbox.last_seen)
                .ok_or(Reason::Full)?;
            self.by_key.remove(&oldest);
        }
        let mailbox = self.by_key.entry(key).or_default();
        mailbox.last_seen = cx.now();
        let before = mailbox.owner.replace(client);
        if let Some(before) = before {
            self.attached.remove(&before);
        }
        self.attached.insert(client, key);
        Ok((before != Some(client)).then(|| core::mem::take(&mut mailbox.packets)))
    }

    pub(crate) fn detach(&mut self, client: Peer) {
        let key = self.attached.remove(&client);
        if let Some(mailbox) = key.and_then(|key| self.by_key.get_mut(&key)) {
            mailbox.owner = None;
        }
    }

    /// Detaches the clients that have been silent for too long.
    pub(crate) fn expire(&mut self, now: Time, config: &Config) {
        let mailboxes = self.by_key.values_mut();
        let silent = mailboxes.filter(|mailbox| now.since(mailbox.last_seen) > config.timeout());
        for client in silent.filter_map(|mailbox| mailbox.owner.take()) {
            self.attached.remove(&client);
        }
    }

    /// Sends a packet to the owner of a mailbox, or keeps it until the owner attaches.
    pub(crate) fn deliver(
        &mut self,
        key: &[u8; 32],
        packet: Packet,
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        let mailbox = self.by_key.get_mut(key).ok_or(Reason::NoRoute)?;
        match mailbox.owner {
            Some(owner) => cx.send(owner, Message::Packet(packet)),
            None if mailbox.packets.len() < cx.config().mailbox => mailbox.packets.push(packet),
            None => return Err(Reason::Full),
        }
        Ok(())
    }

    pub(crate) fn is_attached(&self, client: Peer) -> bool {
        self.attached.contains_key(&client)
    }

    pub(crate) fn clients(&self) -> impl Iterator<Item = Peer> {
        self.attached.keys().copied()
    }
}

/// Returns the proof that a client owns `mailbox`. The client passes its own secret and the
/// provider's public key, and the provider the reverse.
pub(crate) fn proof(secret: &SecretKey, public: [u8; 32], mailbox: [u8; 32]) -> [u8; 32] {
    hash("attach", &[&secret.agree(public), &mailbox])
}

pub(crate) fn verify(
    provider: &SecretKey,
    mailbox: [u8; 32],
    claimed: &[u8],
) -> Result<(), Reason> {
    let is_valid = bool::from(proof(provider, mailbox, mailbox).ct_eq(claimed));
    is_valid.then_some(()).ok_or(Reason::Invalid)
}
