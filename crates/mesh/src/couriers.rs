//! Couriers: store-and-forward by binary spray and wait.
//!
//! A message that cannot be delivered is encrypted to the recipient's static key (Noise X) and
//! deposited with a few neighbours. Each deposit has a budget of four copies. A courier gives half
//! of its copies to each courier that becomes its neighbour (spray), and keeps the last until the
//! recipient becomes its neighbour (wait). See Spyropoulos, Psounis and Raghavendra, *Spray and
//! Wait*, WDTN 2005.
//!
//! An envelope names its recipient by a tag that changes daily. Nothing acknowledges an envelope,
//! so deposits and deliveries to the recipient are repeated a few times.

use core::time::Duration;
use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::{Cx, Saved, Time};
use sha2::{Digest, Sha256};

use crate::clock::millis;
use crate::outbox::RECEIPT_TIMEOUT;
use crate::seen::first_u64;
use crate::wire::{Envelope, Packet, Plaintext, kind};
use crate::{Mesh, PeerId, stored};

/// The copy budget of one deposit.
const COPIES: u8 = 4;

/// The number of times that an envelope is sent to a chosen courier, or to its recipient.
const REPEATS: u8 = 3;

/// The minimum interval between copies for a recipient that is present but not a neighbour.
const FORWARD_INTERVAL: Duration = Duration::from_secs(120);

/// The time by which the expiry of an accepted envelope may exceed `Config::lifetime`, in
/// milliseconds.
const EXPIRY_TOLERANCE: u64 = 3600 * 1000;

/// The envelope of one of this peer's messages, and how often each courier has been sent it.
pub(crate) struct Deposit {
    envelope: Envelope,
    /// The chosen couriers, and how many times the envelope was sent to each.
    couriers: Vec<(PeerId, u8)>,
}

/// Envelopes carried for other peers, by the hash of their ciphertext.
#[derive(Default)]
pub(crate) struct Envelopes(BTreeMap<u64, Carried>);

struct Carried {
    envelope: Envelope,
    /// The peer from which this courier received the envelope.
    depositor: PeerId,
    /// The couriers that have had a share of the copies.
    sprayed: Vec<PeerId>,
    /// The number of times that the envelope was sent to its recipient as a neighbour.
    deliveries: u8,
    /// The earliest time for the next copy to a recipient that is reachable only through relays.
    next_forward: Time,
}

impl Envelopes {
    pub(crate) fn load(saved: &Saved) -> Self {
        let mut envelopes = Self::default();
        for (key, mut record) in stored::load(stored::ENVELOPE, saved) {
            if let Some(depositor) = stored::take(&mut record).map(PeerId::from_bytes)
                && let Some(envelope) = Envelope::decode(&Bytes::copy_from_slice(record))
            {
                envelopes.0.insert(key, Carried::new(envelope, depositor));
            }
        }
        envelopes
    }

    /// Stores an envelope within its depositor's quota. A full store evicts the earliest to expire.
    fn insert(&mut self, envelope: Envelope, depositor: PeerId, cx: &mut Cx<'_, Mesh>) {
        let key = first_u64(&Sha256::digest(&envelope.ciphertext));
        let own = (self.0.values()).filter(|carried| carried.depositor == depositor);
        if self.0.contains_key(&key) || own.count() >= cx.config().max_envelopes_per_peer {
            return;
        }
        let carried = Carried::new(envelope, depositor);
        carried.save(key, cx);
        self.0.insert(key, carried);
        if self.0.len() > cx.config().max_envelopes
            && let Some((&first, _)) =
                (self.0.iter()).min_by_key(|(_, carried)| carried.envelope.expires)
        {
            self.0.remove(&first);
            cx.unsave((stored::ENVELOPE, first));
        }
    }
}

impl Carried {
    fn new(envelope: Envelope, depositor: PeerId) -> Self {
        Self {
            envelope,
            depositor,
            sprayed: Vec::new(),
            deliveries: 0,
            next_forward: Time::ZERO,
        }
    }

    fn save(&self, key: u64, cx: &mut Cx<'_, Mesh>) {
        let fields: [&[u8]; 2] = [&self.depositor.to_bytes(), &self.envelope.encode()];
        stored::save(stored::ENVELOPE, key, &fields, cx);
    }

    fn with_copies(&self, copies: u8) -> Envelope {
        let mut envelope = self.envelope.clone();
        envelope.copies = copies;
        envelope
    }

    /// Takes half of the copies for `courier`, unless it has some or there is only one.
    fn spray(&mut self, courier: PeerId) -> Option<Envelope> {
        let half = self.envelope.copies / 2;
        if half == 0 || courier == self.depositor || self.sprayed.contains(&courier) {
            return None;
        }
        self.sprayed.push(courier);
        self.envelope.copies -= half;
        Some(self.with_copies(half))
    }
}

impl Mesh {
    /// Deposits, delivers and sprays envelopes among the current neighbours.
    pub(crate) fn exchange_envelopes(&mut self, cx: &mut Cx<'_, Self>) {
        let now = self.clock.read(cx.now());
        let mut couriers = self.couriers();
        // In a fixed order, couriers with the same neighbours would all spray the same few peers.
        cx.rng().shuffle(&mut couriers);
        let mut due = self.deposits(&couriers, cx);
        self.envelopes.0.retain(|&key, carried| {
            let mut neighbours = self.links.neighbours().filter_map(|id| self.peers.get(id));
            let recipient =
                neighbours.find(|known| carried.envelope.is_for(&known.announce.noise_key, now));
            if let Some(recipient) = recipient {
                carried.deliveries += 1;
                due.push((recipient.id(), carried.with_copies(1)));
            } else {
                for &courier in &couriers {
                    if let Some(share) = carried.spray(courier) {
                        carried.save(key, cx);
                        due.push((courier, share));
                    }
                }
            }
            let is_kept = carried.deliveries < REPEATS && now < carried.envelope.expires;
            if !is_kept {
                cx.unsave((stored::ENVELOPE, key));
            }
            is_kept
        });
        self.send_envelopes(due, cx);
    }

    /// Returns the neighbours that are expected to carry envelopes.
    fn couriers(&self) -> Vec<PeerId> {
        let neighbours = self.links.neighbours().filter_map(|id| self.peers.get(id));
        let capable = neighbours.filter(|known| known.takes_envelopes());
        capable.map(|known| known.id()).collect()
    }

    /// Returns the deposits that are due for this peer's own messages.
    fn deposits(&mut self, couriers: &[PeerId], cx: &Cx<'_, Self>) -> Vec<(PeerId, Envelope)> {
        let now = self.clock.read(cx.now());
        let mut due = Vec::new();
        for pending in self.outbox.iter_mut() {
            let is_late = cx.now().since(pending.queued) > RECEIPT_TIMEOUT;
            let recipient = (self.peers.get(pending.to)).filter(|known| known.takes_envelopes());
            let Some(recipient) = recipient.filter(|known| is_late || !known.is_present()) else {
                continue;
            };
            if pending.deposit.is_none() {
                pending.deposit = pending.plaintext().encode().and_then(|plaintext| {
                    let key = &recipient.announce.noise_key;
                    let seed = self.entropy.seed();
                    let mut envelope = Envelope::seal(
                        &self.identity,
                        key,
                        &plaintext,
                        now,
                        pending.expires,
                        seed,
                    )?;
                    envelope.copies = COPIES;
                    let couriers = Vec::new();
                    Some(Deposit { envelope, couriers })
                });
            }
            let Some(deposit) = &mut pending.deposit else {
                continue;
            };
            for &courier in couriers.iter().filter(|&&id| id != pending.to) {
                if deposit.offer(courier, cx.config().couriers) {
                    due.push((courier, deposit.envelope.clone()));
                }
            }
        }
        due
    }

    /// Sends copies across the mesh to a peer whose announce has been relayed.
    pub(crate) fn forward_envelopes(&mut self, id: PeerId, cx: &mut Cx<'_, Self>) {
        let Some(known) = self.peers.get(id).filter(|_| !self.links.is_neighbour(id)) else {
            return;
        };
        let now = self.clock.read(cx.now());
        let mut due = Vec::new();
        for carried in self.envelopes.0.values_mut() {
            if cx.now() >= carried.next_forward
                && carried.envelope.is_for(&known.announce.noise_key, now)
            {
                carried.next_forward = cx.now() + FORWARD_INTERVAL;
                due.push((id, carried.with_copies(1)));
            }
        }
        self.send_envelopes(due, cx);
    }

    fn send_envelopes(&mut self, due: Vec<(PeerId, Envelope)>, cx: &mut Cx<'_, Self>) {
        for (to, envelope) in due {
            let packet = self.packet(kind::COURIER, envelope.encode(), cx).to(to);
            self.route(&packet.signed(&self.identity), None, cx);
        }
    }

    pub(crate) fn on_envelope(&mut self, packet: &Packet, cx: &mut Cx<'_, Self>) {
        let now = self.clock.read(cx.now());
        let latest = now + millis(cx.config().lifetime) + EXPIRY_TOLERANCE;
        let envelope = Envelope::decode(packet.payload());
        let Some(envelope) = envelope.filter(|envelope| (now..=latest).contains(&envelope.expires))
        else {
            return;
        };
        if !envelope.is_for(&self.identity.noise_key(), now) {
            if self.peers.verify(packet, cx.config()) {
                self.envelopes.insert(envelope, packet.sender, cx);
            }
        } else if let Some((key, plaintext)) = envelope.open(&self.identity)
            && let Some(Plaintext::Message { id, text }) = Plaintext::decode(&plaintext)
        {
            self.deliver(key, &id, text, cx);
            // An absent author gets its receipt when it retransmits.
            let author = PeerId::of(&key);
            if self.peers.is_present(author) {
                self.encrypt_or_queue(author, Plaintext::Delivered(id), cx);
            }
        }
    }
}

impl Deposit {
    /// Returns whether to send the envelope to `courier` now.
    fn offer(&mut self, courier: PeerId, max_couriers: usize) -> bool {
        let has_room = self.couriers.len() < max_couriers;
        match self.couriers.iter_mut().find(|(id, _)| *id == courier) {
            Some((_, sent)) if *sent < REPEATS => *sent += 1,
            None if has_room => self.couriers.push((courier, 1)),
            _ => return false,
        }
        true
    }
}
