//! Noise XX handshakes over a network that loses, repeats and forges packets.
//!
//! ```text
//!   initiator                    responder
//!       │ ── 1: e ──────────────────▶ │   repeated while there is something to send
//!       │ ◀───────── 2: e, ee, s, es ─│   repeated for each copy of 1
//!       │ ── 3: s, se ──────────────▶ │   repeated ahead of ciphertexts, until one comes back
//! ```
//!
//! If both sides initiate, the smaller id stays initiator. Handshake packets are not signed, so an
//! existing session stays in use until a new handshake is complete.

use core::mem::take;
use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Time};

use crate::wire::{Handshake, Plaintext, Session, kind};
use crate::{Mesh, PeerId};

/// The shortest interval between two copies of a handshake message.
const REPEAT: Duration = Duration::from_millis(1500);

/// The response timeout for other clients, which treat a copy of message 1 as a new handshake.
const FOREIGN_TIMEOUT: Duration = Duration::from_secs(10);

/// A handshake message that may have to be repeated.
pub(super) struct SentMessage<T> {
    state: T,
    message: Vec<u8>,
    sent: Time,
}

impl<T> SentMessage<T> {
    fn new(state: T, message: &[u8], sent: Time) -> Self {
        let message = message.to_vec();
        Self {
            state,
            message,
            sent,
        }
    }

    /// Returns the message if a retransmission is due, and counts it as sent now.
    pub(super) fn repeat(&mut self, now: Time) -> Option<Vec<u8>> {
        (now.since(self.sent) >= REPEAT).then(|| {
            self.sent = now;
            self.message.clone()
        })
    }
}

impl Mesh {
    /// Sends message 1, unless one has just been sent.
    pub(super) fn initiate(&mut self, to: PeerId, cx: &mut Cx<'_, Self>) {
        if self.links.degree() == 0 {
            return;
        }
        let now = cx.now();
        let is_foreign = self.peers.is_foreign(to);
        let channel = self.sessions.channel(to, cx);
        let message = match &mut channel.initiating {
            Some(outgoing) if !is_foreign => outgoing.repeat(now),
            Some(outgoing) if now.since(outgoing.sent) < FOREIGN_TIMEOUT => None,
            _ => Handshake::initiate(&self.identity, self.entropy.seed()).map(|(state, first)| {
                channel.initiating = Some(SentMessage::new(state, &first, now));
                first
            }),
        };
        if let Some(message) = message {
            self.send_to(to, kind::HANDSHAKE, message, cx);
        }
    }

    pub(crate) fn on_handshake(&mut self, from: PeerId, message: &Bytes, cx: &mut Cx<'_, Self>) {
        if Handshake::is_initiation(message) {
            return self.respond(from, message, cx);
        }
        let Some(channel) = self.sessions.channels.get_mut(&from) else {
            return;
        };
        let initiator = channel
            .initiating
            .as_mut()
            .map(|outgoing| &mut outgoing.state);
        let responder = (channel.responding.as_mut()).map(|outgoing| &mut outgoing.state.0);
        let mut handshakes = initiator.into_iter().chain(responder);
        if let Some((session, last)) =
            handshakes.find_map(|handshake| handshake.finish(&self.identity, from, message))
        {
            self.establish(from, session, last, cx);
        }
    }

    fn respond(&mut self, from: PeerId, first: &Bytes, cx: &mut Cx<'_, Self>) {
        if !self.sessions.may_cause_handshake(cx.config()) {
            return;
        }
        let has_priority = self.id() < from;
        let channel = self.sessions.channel(from, cx);
        if has_priority && channel.initiating.is_some() {
            return self.initiate(from, cx);
        }
        channel.last_handshake = Some(cx.now());
        let second = match &channel.responding {
            Some(outgoing) if outgoing.state.1 == first => outgoing.message.clone(),
            _ => {
                let seed = self.entropy.seed();
                let Some((state, second)) = Handshake::respond(&self.identity, seed, first) else {
                    return;
                };
                channel.responding =
                    Some(SentMessage::new((state, first.clone()), &second, cx.now()));
                second
            }
        };
        self.send_to(from, kind::HANDSHAKE, second, cx);
    }

    /// Starts to use a new session. `last` is message 3 if this peer initiated it.
    fn establish(
        &mut self,
        id: PeerId,
        session: Session,
        last: Option<Vec<u8>>,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let is_foreign = self.peers.is_foreign(id);
        let channel = self.sessions.channel(id, cx);
        channel.previous = channel.current.replace(session);
        (channel.initiating, channel.responding) = (None, None);
        channel.last_handshake = Some(now);
        let repeatable = last.as_ref().filter(|_| !is_foreign);
        channel.unconfirmed = repeatable.map(|last| SentMessage::new((), last, now));
        let waiting = take(&mut channel.waiting);
        let early = take(&mut channel.early);
        if let Some(last) = last {
            self.send_to(id, kind::HANDSHAKE, last, cx);
        }
        self.mark_seen(id, self.clock.read(now), cx);
        let state = Plaintext::PeerState {
            capabilities: 0,
            signing_key: self.identity.signing_key(),
        };
        self.send_encrypted(id, &state, cx);
        for ciphertext in early {
            self.on_encrypted(id, &ciphertext, cx);
        }
        for (_, plaintext) in waiting {
            self.send_encrypted(id, &plaintext, cx);
        }
        self.resend_to(id, cx);
    }
}
