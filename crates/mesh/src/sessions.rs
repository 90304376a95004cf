//! Noise sessions: encryption and decryption of the traffic between two peers.
//!
//! A session starts on first use and ends with the process. A replaced session still decrypts
//! packets in flight. A ciphertext that overtakes the last handshake message is buffered. A
//! ciphertext that no session decrypts suggests a restart, and triggers a new handshake. A
//! *channel* holds the sessions, handshakes and buffers for one peer.

mod handshake;

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use peerglass_core::{Cx, Time};

use self::handshake::SentMessage;
use crate::wire::{Content, Handshake, Plaintext, Session, kind};
use crate::{Config, Event, MAX_FRAME, Mesh, PeerId, SendError};

/// The time after a handshake message in which undecryptable packets are attributed to reordering.
const GRACE: Duration = Duration::from_secs(3);

/// The maximum time that a frame or read receipt waits for a session.
const WAIT: Duration = Duration::from_secs(10);

/// The maximum number of plaintexts, and of ciphertexts, that wait for one handshake.
const MAX_WAITING: usize = 32;

/// The largest ciphertext that waits for a handshake, in bytes.
const MAX_EARLY: usize = 2048;

#[derive(Default)]
pub(crate) struct Sessions {
    channels: BTreeMap<PeerId, Channel>,
    /// The number of handshakes that other peers have caused since the last tick.
    triggered_handshakes: usize,
}

/// The sessions and handshakes with one peer.
#[derive(Default)]
struct Channel {
    current: Option<Session>,
    /// The session that `current` has replaced. It is still tried for decryption.
    previous: Option<Session>,
    /// The handshake that this peer began. A `SentMessage` keeps a sent message for retransmission.
    initiating: Option<SentMessage<Handshake>>,
    /// The handshake that the remote peer began, with that peer's message 1.
    responding: Option<SentMessage<(Handshake, Bytes)>>,
    /// Message 3 of the current session, until the responder is known to have it.
    unconfirmed: Option<SentMessage<()>>,
    /// The plaintexts that wait for a session, with their deadlines.
    waiting: VecDeque<(Time, Plaintext)>,
    /// Ciphertexts that may have overtaken the last handshake message.
    early: Vec<Bytes>,
    /// The signing key that the peer has stated inside a session.
    signing_key: Option<[u8; 32]>,
    /// Whether the remote peer has sent a delivery receipt.
    has_sent_receipt: bool,
    /// The time of the last handshake step after which undecryptable packets are expected.
    last_handshake: Option<Time>,
    last_used: Time,
}

impl Sessions {
    pub(crate) fn signing_key(&self, id: PeerId) -> Option<[u8; 32]> {
        self.channels.get(&id)?.signing_key
    }

    pub(crate) fn has_sent_receipt(&self, id: PeerId) -> bool {
        (self.channels.get(&id)).is_some_and(|channel| channel.has_sent_receipt)
    }

    pub(crate) fn remove(&mut self, id: PeerId) {
        self.channels.remove(&id);
    }

    /// Returns the channel to `id`. A new one evicts unfinished handshakes before sessions.
    fn channel(&mut self, id: PeerId, cx: &Cx<'_, Mesh>) -> &mut Channel {
        if self.channels.len() >= cx.config().max_sessions && !self.channels.contains_key(&id) {
            let priority =
                |(_, channel): &(_, &Channel)| (channel.current.is_some(), channel.last_used);
            if let Some((&evicted, _)) = self.channels.iter().min_by_key(priority) {
                self.channels.remove(&evicted);
            }
        }
        let channel = self.channels.entry(id).or_default();
        channel.last_used = cx.now();
        channel
    }

    /// Counts a handshake that another peer triggers, and returns whether the rate limit allows it.
    fn may_cause_handshake(&mut self, config: &Config) -> bool {
        self.triggered_handshakes += 1;
        self.triggered_handshakes <= config.handshake_rate
    }
}

impl Mesh {
    pub(crate) fn send_frame(&mut self, to: PeerId, frame: Bytes, cx: &mut Cx<'_, Self>) {
        match self.check_recipient(to, frame.len(), MAX_FRAME) {
            Ok(()) => self.encrypt_or_queue(to, Plaintext::Frame(frame), cx),
            Err(error) => cx.emit(Event::Refused(error)),
        }
    }

    pub(crate) fn check_recipient(
        &self,
        to: PeerId,
        length: usize,
        limit: usize,
    ) -> Result<(), SendError> {
        if to == self.id() {
            return Err(SendError::ToSelf);
        }
        SendError::check_length(length, limit)
    }

    /// Sends `plaintext` now, or when a handshake completes within a few seconds.
    pub(crate) fn encrypt_or_queue(
        &mut self,
        to: PeerId,
        plaintext: Plaintext,
        cx: &mut Cx<'_, Self>,
    ) {
        if !self.send_encrypted(to, &plaintext, cx) {
            let waiting = &mut self.sessions.channel(to, cx).waiting;
            if waiting.len() < MAX_WAITING {
                waiting.push_back((cx.now() + WAIT, plaintext));
            }
        }
    }

    /// Sends `plaintext` in the session with `to`. Without one, it starts a handshake instead and
    /// returns false.
    pub(crate) fn send_encrypted(
        &mut self,
        to: PeerId,
        plaintext: &Plaintext,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let Some(plaintext) = plaintext.encode() else {
            return false;
        };
        let channel = self.sessions.channel(to, cx);
        let session = channel.current.as_mut();
        let Some(ciphertext) = session.and_then(|session| session.encrypt(&plaintext)) else {
            self.initiate(to, cx);
            return false;
        };
        let unconfirmed = channel.unconfirmed.as_mut();
        if let Some(last) = unconfirmed.and_then(|outgoing| outgoing.repeat(cx.now())) {
            self.send_to(to, kind::HANDSHAKE, last, cx);
        }
        self.send_to(to, kind::ENCRYPTED, ciphertext, cx);
        true
    }

    fn send_to(&mut self, to: PeerId, kind: u8, payload: Vec<u8>, cx: &mut Cx<'_, Self>) {
        let packet = self.packet(kind, payload, cx).to(to);
        self.route(&packet, None, cx);
    }

    pub(crate) fn on_encrypted(&mut self, from: PeerId, ciphertext: &Bytes, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        if let Some(channel) = self.sessions.channels.get_mut(&from) {
            if let Some((key, plaintext)) = channel.decrypt(ciphertext) {
                channel.last_used = now;
                self.mark_seen(from, self.clock.read(now), cx);
                return self.on_plaintext(from, key, &plaintext, cx);
            }
            if channel.responding.is_some()
                && channel.early.len() < MAX_WAITING
                && ciphertext.len() <= MAX_EARLY
            {
                channel.early.push(ciphertext.clone());
            }
            if channel
                .last_handshake
                .is_some_and(|at| now.since(at) < GRACE)
            {
                return;
            }
        }
        if self.sessions.may_cause_handshake(cx.config()) {
            self.initiate(from, cx);
        }
    }

    fn on_plaintext(
        &mut self,
        from: PeerId,
        key: [u8; 32],
        plaintext: &Bytes,
        cx: &mut Cx<'_, Self>,
    ) {
        let channel = self.sessions.channel(from, cx);
        match Plaintext::decode(plaintext) {
            Some(Plaintext::Message { id, text }) => {
                self.deliver(key, &id, text, cx);
                self.send_encrypted(from, &Plaintext::Delivered(id), cx);
            }
            Some(Plaintext::Delivered(id)) => {
                channel.has_sent_receipt = true;
                self.on_delivered(from, &id, cx);
            }
            Some(Plaintext::Read(id)) => self.on_read(from, &id, cx),
            Some(Plaintext::Frame(frame)) => cx.emit(Event::Frame { from, frame }),
            Some(Plaintext::PeerState { signing_key, .. }) => {
                channel.signing_key = Some(signing_key);
                // If the pinned key differs, an impostor announced first. Remove that entry, so
                // that the real peer's next announce is accepted.
                let known = self.peers.get(from);
                if known.is_some_and(|known| known.announce.signing_key != signing_key) {
                    self.peers.remove(from, cx);
                    self.links.unbind(from);
                }
            }
            None => {
                if let Some(content) = Content::of_plaintext(plaintext) {
                    self.report_unsupported(self.peers.owner(key), true, &content, cx);
                }
            }
        }
    }

    pub(crate) fn tick_sessions(&mut self, cx: &mut Cx<'_, Self>) {
        self.sessions.triggered_handshakes = 0;
        let mut stalled = Vec::new();
        for (&id, channel) in &mut self.sessions.channels {
            channel.waiting.retain(|(deadline, _)| cx.now() < *deadline);
            if !channel.waiting.is_empty() {
                stalled.push(id);
            }
        }
        for id in stalled {
            self.initiate(id, cx);
        }
    }
}

impl Channel {
    /// Returns the sender's Noise key and the plaintext.
    fn decrypt(&mut self, ciphertext: &[u8]) -> Option<([u8; 32], Bytes)> {
        let open =
            |session: &mut Session| Some((session.remote_key(), session.decrypt(ciphertext)?));
        let opened = self.current.as_mut().and_then(open);
        if opened.is_some() {
            self.unconfirmed = None;
        }
        opened.or_else(|| self.previous.as_mut().and_then(open))
    }
}
