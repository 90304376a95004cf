//! [`Peers`]: the keys and nicknames of other peers.
//!
//! A peer's id is the hash of its Noise key, but nothing in an announce proves that its signing key
//! belongs to that id. The first signing key seen is therefore pinned (trust on first use), until a
//! Noise session shows otherwise.
//!
//! Only two kinds of peer are saved: authors of stored public messages, whose keys let other peers
//! verify them, and contacts, to which this peer has sent a private message. Other peers leave no
//! trace on disk.

use std::collections::BTreeMap;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_core::{Cx, Saved, Time};
use sha2::{Digest, Sha256};

use crate::seen::first_u64;
use crate::wire::{Announce, Packet};
use crate::{Config, Event, Mesh, PeerId, Profile, signatures, stored};

/// The capability of publishing one-time keys for envelopes.
const PREKEYS: u64 = 1;

/// A peer whose announce has been verified.
pub(crate) struct KnownPeer {
    /// The packet of the latest announce, kept for sync and for new neighbours.
    pub(crate) packet: Packet,
    pub(crate) announce: Announce,
    /// The time of the last packet that showed the peer to be in range.
    pub(crate) last_seen: Option<Time>,
    /// The timestamp of the peer's last `LEAVE` packet. Earlier packets do not make it present
    /// again.
    pub(crate) left: u64,
    /// The presence last reported to the application.
    pub(crate) presence: Presence,
    is_saved: bool,
    is_contact: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Absent,
    Relayed,
    Neighbour,
}

#[derive(Default)]
pub(crate) struct Peers(BTreeMap<PeerId, KnownPeer>);

impl Peers {
    pub(crate) fn load(saved: &Saved) -> Self {
        let mut peers = Self::default();
        for (_, record) in stored::load(stored::PEER, saved) {
            if let Some(known) = KnownPeer::load(record) {
                peers.0.insert(known.id(), known);
            }
        }
        peers
    }

    pub(crate) fn get(&self, id: PeerId) -> Option<&KnownPeer> {
        self.0.get(&id)
    }

    pub(crate) fn get_mut(&mut self, id: PeerId) -> Option<&mut KnownPeer> {
        self.0.get_mut(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &KnownPeer> {
        self.0.values()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut KnownPeer> {
        self.0.values_mut()
    }

    pub(crate) fn is_present(&self, id: PeerId) -> bool {
        self.get(id).is_some_and(KnownPeer::is_present)
    }

    pub(crate) fn is_peerglass(&self, id: PeerId) -> bool {
        self.get(id).is_some_and(KnownPeer::is_peerglass)
    }

    /// Returns whether the peer is known to run another BitChat client.
    pub(crate) fn is_foreign(&self, id: PeerId) -> bool {
        self.get(id).is_some_and(|known| !known.is_peerglass())
    }

    /// Returns the profile of the owner of a Noise key, even if no announce has been received.
    pub(crate) fn owner(&self, key: [u8; 32]) -> Profile {
        let known = self.get(PeerId::of(&key)).map(KnownPeer::profile);
        (known.filter(|known| known.noise_key == key)).unwrap_or_else(|| Profile::of(key))
    }

    /// Returns whether `packet` is signed with the pinned key of its sender.
    pub(crate) fn verify(&self, packet: &Packet, config: &Config) -> bool {
        self.get(packet.sender)
            .is_some_and(|known| signatures::verify(packet, &known.announce.signing_key, config))
    }

    /// Records a verified announce that is newer than the known one.
    pub(crate) fn update(&mut self, packet: Packet, announce: Announce, cx: &mut Cx<'_, Mesh>) {
        let Some(known) = self.0.get_mut(&packet.sender) else {
            self.make_room(cx);
            self.0
                .insert(packet.sender, KnownPeer::new(packet, announce));
            return;
        };
        let has_changed = known.announce.nickname != announce.nickname
            || known.is_peerglass() != announce.extension.is_some();
        (known.packet, known.announce) = (packet, announce);
        if has_changed && known.is_saved {
            known.save(cx);
        }
        if has_changed && known.is_present() {
            cx.emit(Event::PeerUp(known.profile()));
        }
    }

    /// Keeps the author of a stored message across restarts.
    pub(crate) fn keep_author(&mut self, id: PeerId, cx: &mut Cx<'_, Mesh>) {
        if let Some(known) = self.get_mut(id).filter(|known| !known.is_saved) {
            known.save(cx);
        }
    }

    /// Keeps a recipient across restarts, and protects it from eviction by unknown peers.
    pub(crate) fn persist_recipient(&mut self, id: PeerId, cx: &mut Cx<'_, Mesh>) {
        if let Some(known) = self.get_mut(id).filter(|known| !known.is_contact) {
            known.is_contact = true;
            known.save(cx);
        }
    }

    pub(crate) fn remove(&mut self, id: PeerId, cx: &mut Cx<'_, Mesh>) {
        let Some(known) = self.0.remove(&id) else {
            return;
        };
        if known.is_saved {
            cx.unsave((stored::PEER, first_u64(&id.to_bytes())));
        }
        if known.is_present() {
            cx.emit(Event::PeerDown(id));
        }
    }

    /// Evicts the least recently seen peer if the table is full. Contacts, and then neighbours, are
    /// evicted last.
    fn make_room(&mut self, cx: &mut Cx<'_, Mesh>) {
        if self.0.len() < cx.config().max_peers {
            return;
        }
        let priority = |known: &&KnownPeer| {
            let is_neighbour = known.presence == Presence::Neighbour;
            (is_neighbour, known.is_contact, known.last_seen)
        };
        if let Some(id) = self.iter().min_by_key(priority).map(KnownPeer::id) {
            self.remove(id, cx);
        }
    }
}

impl KnownPeer {
    fn new(packet: Packet, announce: Announce) -> Self {
        Self {
            packet,
            announce,
            last_seen: None,
            left: 0,
            presence: Presence::Absent,
            is_saved: false,
            is_contact: false,
        }
    }

    fn load(mut record: &[u8]) -> Option<Self> {
        let [is_contact] = stored::take(&mut record)?;
        let packet = Packet::decode(&Bytes::copy_from_slice(record))?;
        let announce = Announce::decode(packet.payload())?;
        Some(Self {
            is_saved: true,
            is_contact: is_contact != 0,
            ..Self::new(packet, announce)
        })
    }

    fn save(&mut self, cx: &mut Cx<'_, Mesh>) {
        self.is_saved = true;
        let fields: [&[u8]; 2] = [&[self.is_contact.into()], &self.packet.encode()];
        stored::save(stored::PEER, first_u64(&self.id().to_bytes()), &fields, cx);
    }

    pub(crate) fn id(&self) -> PeerId {
        self.packet.sender
    }

    pub(crate) fn is_present(&self) -> bool {
        self.presence != Presence::Absent
    }

    pub(crate) fn is_peerglass(&self) -> bool {
        self.announce.extension.is_some()
    }

    /// Returns whether the peer runs a client that may send no receipts. Clients that state their
    /// capabilities send them.
    pub(crate) fn is_basic(&self) -> bool {
        !self.is_peerglass() && self.announce.capabilities.is_none()
    }

    /// Returns whether the peer runs the iOS app, the only client that has prekeys.
    pub(crate) fn is_ios(&self) -> bool {
        (self.announce.capabilities).is_some_and(|bits| bits & PREKEYS != 0)
    }

    /// Returns whether the peer carries and decrypts envelopes. The Android app drops them.
    pub(crate) fn takes_envelopes(&self) -> bool {
        self.is_peerglass() || self.is_ios()
    }

    pub(crate) fn profile(&self) -> Profile {
        Profile {
            nickname: self.announce.nickname.clone(),
            is_peerglass: self.is_peerglass(),
            is_neighbour: self.presence == Presence::Neighbour,
            is_basic: self.is_basic(),
            ..Profile::of(self.announce.noise_key)
        }
    }

    /// Derives the presence from the links and the last packet, and reports a change.
    pub(crate) fn refresh(&mut self, is_neighbour: bool, cx: &mut Cx<'_, Mesh>) {
        let timeout = cx.config().announce_interval.saturating_mul(4);
        let presence = match self.last_seen {
            // Some clients announce only once, so a link counts for as long as it is up.
            _ if is_neighbour => Presence::Neighbour,
            Some(last_seen) if cx.now().since(last_seen) < timeout => Presence::Relayed,
            _ => Presence::Absent,
        };
        if presence != self.presence {
            self.presence = presence;
            cx.emit(match presence {
                Presence::Absent => Event::PeerDown(self.id()),
                _ => Event::PeerUp(self.profile()),
            });
        }
    }
}

impl Profile {
    /// Returns the profile of a peer of which only the key is known.
    pub(crate) fn of(noise_key: [u8; 32]) -> Self {
        Self {
            id: PeerId::of(&noise_key),
            nickname: String::new(),
            noise_key,
            fingerprint: HEXLOWER.encode(&Sha256::digest(noise_key)),
            is_peerglass: false,
            is_neighbour: false,
            is_basic: false,
        }
    }
}
