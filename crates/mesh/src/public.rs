//! Public messages, and the [`History`] that delivers each of them once.
//!
//! The history holds the newest messages and is saved. A message is new if the history lacks it and
//! would keep it, so neither a restart nor an overflow delivers a message again.

use std::collections::BTreeMap;

use bytes::Bytes;
use peerglass_core::{Cx, Peer, Saved, Time};

use crate::clock::WINDOW;
use crate::seen::first_u64;
use crate::wire::{Content, Packet, PacketId, kind};
use crate::{Config, Event, MAX_PUBLIC_TEXT, Mesh, SendError, stored};

/// The retention time of a message, in milliseconds.
const LIFETIME: u64 = 6 * 3600 * 1000;

/// The largest message that is delivered, in bytes. Other clients may send more than this one does.
const MAX_ACCEPTED: usize = 4 * MAX_PUBLIC_TEXT;

/// Verified public messages by timestamp and id.
#[derive(Default)]
pub(crate) struct History(BTreeMap<(u64, PacketId), Packet>);

impl History {
    pub(crate) fn load(saved: &Saved) -> Self {
        let mut history = Self::default();
        for (_, record) in stored::load(stored::PUBLIC, saved) {
            if let Some(packet) = Packet::decode(&Bytes::copy_from_slice(record)) {
                history.0.insert((packet.timestamp, packet.id()), packet);
            }
        }
        history
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = (&PacketId, &Packet)> {
        self.0.iter().rev().map(|((_, id), packet)| (id, packet))
    }

    /// Returns the timestamp below which a full history takes no message.
    pub(crate) fn floor(&self, config: &Config) -> Option<u64> {
        self.oldest_if_full(config).map(|(timestamp, _)| *timestamp)
    }

    /// Removes the messages older than `LIFETIME`. `now` is in Unix milliseconds.
    pub(crate) fn expire(&mut self, now: u64, cx: &mut Cx<'_, Mesh>) {
        let limit = now.saturating_sub(LIFETIME);
        while (self.0.keys().next()).is_some_and(|(timestamp, _)| *timestamp < limit) {
            self.remove_oldest(cx);
        }
    }

    fn oldest_if_full(&self, config: &Config) -> Option<&(u64, PacketId)> {
        let oldest = self.0.keys().next();
        oldest.filter(|_| self.0.len() >= config.max_history)
    }

    fn is_new(&self, packet: &Packet, config: &Config) -> bool {
        let key = (packet.timestamp, packet.id());
        !self.0.contains_key(&key) && self.oldest_if_full(config) < Some(&key)
    }

    fn insert(&mut self, packet: &Packet, cx: &mut Cx<'_, Mesh>) {
        let id = packet.id();
        stored::save(stored::PUBLIC, first_u64(&id), &[&packet.encode()], cx);
        self.0.insert((packet.timestamp, id), packet.clone());
        while self.0.len() > cx.config().max_history.max(1) {
            self.remove_oldest(cx);
        }
    }

    fn remove_oldest(&mut self, cx: &mut Cx<'_, Mesh>) {
        if let Some(((_, id), _)) = self.0.pop_first() {
            cx.unsave((stored::PUBLIC, first_u64(&id)));
        }
    }
}

impl Mesh {
    pub(crate) fn send_public(&mut self, text: String, cx: &mut Cx<'_, Self>) {
        if let Err(error) = SendError::check_length(text.len(), MAX_PUBLIC_TEXT) {
            return cx.emit(Event::Refused(error));
        }
        let packet = self.packet(kind::MESSAGE, text.into_bytes(), cx);
        let packet = packet.signed(&self.identity);
        self.history.insert(&packet, cx);
        self.flood(&packet, Vec::new(), cx);
    }

    /// Handles a public message that is not a recent duplicate. Returns whether to relay it.
    pub(crate) fn on_public(&mut self, link: Peer, packet: &Packet, cx: &mut Cx<'_, Self>) -> bool {
        let from = packet.sender;
        let now = self.clock.read(cx.now());
        let is_sync_reply = packet.ttl == 0
            && (self.links.get(link)).is_some_and(|link| link.sync.awaits_reply(cx.now()));
        let max_age = if is_sync_reply { LIFETIME } else { WINDOW };
        if !(now.saturating_sub(max_age)..=now + WINDOW).contains(&packet.timestamp) {
            return false;
        }
        if packet.size() > MAX_ACCEPTED {
            let id = first_u64(&packet.id());
            let length = packet.payload().len();
            return self.report_unsupported_packet(packet, &Content::LongPost { id, length }, cx);
        }
        // A message whose author is unknown is dropped too: sync delivers it again, with the
        // author's announce.
        let is_valid =
            self.history.is_new(packet, cx.config()) && self.peers.verify(packet, cx.config());
        let Some(author) = self.peers.get(from).filter(|_| is_valid) else {
            return false;
        };
        let event = Event::Public {
            from,
            nickname: author.announce.nickname.clone(),
            timestamp: Time::from_millis(packet.timestamp),
            text: String::from_utf8_lossy(packet.payload()).into_owned(),
        };
        self.history.insert(packet, cx);
        self.peers.keep_author(from, cx);
        if !is_sync_reply {
            self.mark_seen(from, packet.timestamp, cx);
        }
        cx.emit(event);
        true
    }
}
