//! Gossip sync: anti-entropy between neighbours.
//!
//! A peer sends each neighbour a Golomb-coded set of the packet ids that it has, at about 9 bits
//! each. The neighbour replies with the packets that the set lacks. Requests and replies have ttl
//! 0, so a message advances one hop in each round.
//!
//! The set has 1 % false positives, and the same ids would give the same ones in every round. A few
//! random ids are therefore added: they change the set's modulus, and with it the collisions.

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Peer, Time};

use crate::peers::KnownPeer;
use crate::presence::jittered;
use crate::wire::{Filter, Packet, PacketId, RequestSync, kind};
use crate::{Mesh, PeerId};

/// The largest filter that the apps accept, in bytes.
const FILTER_BYTES: usize = 1024;

const MAX_RANDOM_IDS: usize = 16;

/// The maximum number of messages, and of announces, in one reply.
const MAX_REPLY: usize = 128;

/// The maximum number of one author's messages in a reply to the iOS app. It shows 5 at once and
/// never asks for the others again. One of the 5 is left free for a new message.
const MAX_IOS_REPLY: usize = 4;

/// The time for which the apps offer an announce, in milliseconds.
const ANNOUNCE_LIFETIME: u64 = 15 * 60 * 1000;

const FIRST_REQUEST: Duration = Duration::from_secs(2);
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
const MIN_REPLY_INTERVAL: Duration = Duration::from_secs(3);

/// The progress of sync on one link.
#[derive(Default)]
pub(crate) struct SyncState {
    next_request: Time,
    /// The earliest time at which another request is answered.
    next_reply: Time,
    /// The deadline for messages in reply to this peer's last request.
    messages_until: Time,
    /// The deadline for announces in reply to the last request that asked for them.
    announces_until: Time,
    /// Whether this peer had no links before this one, and so has missed announces.
    needs_announces: bool,
}

impl SyncState {
    pub(crate) fn new(needs_announces: bool) -> Self {
        Self {
            needs_announces,
            ..Self::default()
        }
    }

    pub(crate) fn start(&mut self, cx: &mut Cx<'_, Mesh>) {
        self.next_request = cx.now() + jittered(FIRST_REQUEST, cx);
    }

    pub(crate) fn awaits_reply(&self, now: Time) -> bool {
        now < self.messages_until
    }

    pub(crate) fn awaits_announces(&self, now: Time) -> bool {
        now < self.announces_until
    }
}

impl Mesh {
    pub(crate) fn tick_sync(&mut self, cx: &mut Cx<'_, Self>) {
        let (Some(interval), now) = (cx.config().sync_interval, cx.now()) else {
            return;
        };
        let mut due = Vec::new();
        for link in self.links.iter_mut() {
            let (sync, Some(neighbour)) = (&mut link.sync, link.neighbour) else {
                continue;
            };
            if now < sync.next_request {
                continue;
            }
            // Syncing announces in every round would carry each across the whole mesh. A Peerglass
            // neighbour sends an author's announce with the message, so there is no need to.
            let with_announces = sync.needs_announces || self.peers.is_foreign(neighbour);
            sync.needs_announces = false;
            sync.next_request = now + jittered(interval, cx);
            sync.messages_until = now + REPLY_TIMEOUT;
            if with_announces {
                sync.announces_until = now + REPLY_TIMEOUT;
            }
            due.push((link.handle, neighbour, with_announces));
        }
        for (link, neighbour, with_announces) in due {
            let request = self.sync_request(with_announces, cx).encode();
            let mut packet = self.packet(kind::REQUEST_SYNC, request, cx).to(neighbour);
            packet.ttl = 0;
            self.links.send_on(link, &packet.signed(&self.identity), cx);
        }
    }

    fn sync_request(&self, with_announces: bool, cx: &mut Cx<'_, Self>) -> RequestSync {
        let random = cx.rng().index(MAX_RANDOM_IDS);
        let mut ids = vec![PacketId::default(); random];
        cx.rng().fill(ids.as_flattened_mut());
        ids.extend(self.history.newest_first().map(|(id, _)| *id));
        let mut kinds = vec![kind::MESSAGE];
        if with_announces {
            kinds.push(kind::ANNOUNCE);
            let oldest = self.clock.read(cx.now()).saturating_sub(ANNOUNCE_LIFETIME);
            let announces = self.peers.iter().map(|known| &known.packet);
            let recent = announces.filter(|packet| packet.timestamp >= oldest);
            ids.extend(recent.map(Packet::id));
        }
        let (filter, covered) = Filter::new(&ids, FILTER_BYTES);
        let mut request = RequestSync::new(filter, &kinds);
        let uncovered = (self.history.newest_first()).nth(covered.saturating_sub(random));
        request.since = match uncovered {
            Some((_, packet)) => Some(packet.timestamp + 1),
            // A full history would reject messages older than its oldest.
            None => self.history.floor(cx.config()),
        };
        request
    }

    pub(crate) fn on_request_sync(&mut self, handle: Peer, packet: &Packet, cx: &mut Cx<'_, Self>) {
        let is_for_me = packet.addressee().is_none_or(|to| to == self.id());
        let Some(link) = self.links.get(handle).filter(|_| is_for_me) else {
            return;
        };
        if link.neighbour == Some(packet.sender)
            && cx.now() >= link.sync.next_reply
            && self.peers.verify(packet, cx.config())
            && let Some(request) = RequestSync::decode(packet.payload())
        {
            link.sync.next_reply = cx.now() + MIN_REPLY_INTERVAL;
            for mut reply in self.missing(packet.sender, &request, cx) {
                (reply.ttl, reply.is_sync_reply) = (0, true);
                if self.peers.is_foreign(packet.sender) {
                    self.links.send_with_new_fragment_id(handle, &reply, cx);
                } else {
                    self.links.send_on(handle, &reply, cx);
                }
            }
        }
    }

    /// Returns the packets that `requester` lacks: announces, then messages from old to new.
    fn missing(
        &self,
        requester: PeerId,
        request: &RequestSync,
        cx: &mut Cx<'_, Self>,
    ) -> Vec<Packet> {
        let mut messages: Vec<&Packet> = (self.history.newest_first())
            .take_while(|(_, packet)| request.since <= Some(packet.timestamp))
            .filter(|(id, _)| request.wants(kind::MESSAGE) && !request.filter.contains(id))
            .map(|(_, packet)| packet)
            .collect();
        // Choose at random, so that messages which the requester refuses cannot block the others.
        if self.peers.get(requester).is_some_and(KnownPeer::is_ios) {
            limit_for_ios(&mut messages, cx);
        }
        while messages.len() > MAX_REPLY {
            messages.remove(cx.rng().index(messages.len()));
        }
        let is_author = |id| messages.iter().any(|packet| packet.sender == id);
        let is_missing = |packet: &&Packet| !request.filter.contains(&packet.id());
        let mut announces = Vec::new();
        if is_author(self.id()) {
            announces.extend(&self.announcer.current);
        }
        let wants_announces = request.wants(kind::ANNOUNCE);
        if wants_announces || !messages.is_empty() {
            let others = || self.peers.iter().filter(|known| known.id() != requester);
            let authors = others().filter(|known| is_author(known.id()));
            announces.extend(authors.map(|known| &known.packet).filter(is_missing));
            let present = others()
                .filter(|known| wants_announces && known.is_present() && !is_author(known.id()))
                .map(|known| &known.packet);
            announces.extend(present.filter(is_missing).take(MAX_REPLY));
        }
        let packets = announces.into_iter().chain(messages.iter().rev().copied());
        packets.cloned().collect()
    }
}

/// Keeps a few random messages of each author, newest first.
fn limit_for_ios(messages: &mut Vec<&Packet>, cx: &mut Cx<'_, Mesh>) {
    let mut counts = BTreeMap::new();
    cx.rng().shuffle(messages);
    messages.retain(|packet| {
        let count = counts.entry(packet.sender).or_insert(0);
        *count += 1;
        *count <= MAX_IOS_REPLY
    });
    messages.sort_by_cached_key(|packet| Reverse(packet.timestamp));
}
