//! Presence: announces, greetings and leaves.
//!
//! Every peer floods a signed announce at intervals. An announce that arrives with the full ttl has
//! not been relayed, so it identifies the neighbour on that link.
//!
//! A *greeting* is the announce sent on a new link. It is the current announce, not a new one.
//! Peers that have seen it drop it as a duplicate, so a moving peer does not start a flood with
//! every new link. An *introduction* is a neighbour's announce, passed to a new link with ttl 1.

use core::time::Duration;

use peerglass_core::{Cx, Peer, Time};

use crate::clock::WINDOW;
use crate::peers::Presence;
use crate::radio::Role;
use crate::relay::DENSE;
use crate::wire::{Announce, MAX_TTL, Packet, kind};
use crate::{ClockSkew, Event, Mesh, PeerId, signatures};

/// The value of the announce field by which Peerglass peers recognise each other: a version.
const EXTENSION: [u8; 1] = [1];

/// The largest announce that is stored, in bytes.
const MAX_ANNOUNCE: usize = 1024;

const GREETING_INTERVAL: Duration = Duration::from_secs(2);
const MAX_GREETINGS: u8 = 6;

/// This peer's current announce, and when the next is due.
#[derive(Default)]
pub(crate) struct Announcer {
    pub(crate) current: Option<Packet>,
    due: Time,
}

/// The exchange of announces on a new link.
#[derive(Default)]
pub(crate) struct Greeting {
    count: u8,
    /// The earliest time for the next greeting.
    next: Time,
    /// Whether `Event::WrongClock` has been emitted for this link.
    has_reported_clock: bool,
}

impl Mesh {
    pub(crate) fn link_up(&mut self, link: Peer, role: Role, limit: usize, cx: &mut Cx<'_, Self>) {
        self.link_down(link, cx);
        if let Err(error) = self.links.add(link, role, limit, cx.config()) {
            return cx.emit(Event::LinkRefused { link, error });
        }
        self.greet(link, cx);
        // A client that announces only once would stay unknown to peers that connect later.
        for known in self.peers.iter() {
            if known.presence == Presence::Neighbour && !known.is_peerglass() {
                let mut introduction = known.packet.clone();
                introduction.ttl = 1;
                self.links.send_on(link, &introduction, cx);
            }
        }
    }

    pub(crate) fn link_down(&mut self, link: Peer, cx: &mut Cx<'_, Self>) {
        if self.links.remove(link).is_none() {
            return;
        }
        if self.links.degree() == 0 {
            self.peers
                .iter_mut()
                .for_each(|known| known.last_seen = None);
        }
        self.expire_presence(cx);
    }

    pub(crate) fn expire_presence(&mut self, cx: &mut Cx<'_, Self>) {
        for known in self.peers.iter_mut().filter(|known| known.is_present()) {
            let was_neighbour = known.presence == Presence::Neighbour;
            known.refresh(was_neighbour && self.links.is_neighbour(known.id()), cx);
        }
    }

    pub(crate) fn tick_announces(&mut self, cx: &mut Cx<'_, Self>) {
        if self.links.degree() > 0 && cx.now() >= self.announcer.due {
            self.announce(cx);
        }
        let silent = self.links.iter().filter(|link| link.neighbour.is_none());
        for link in silent.map(|link| link.handle).collect::<Vec<_>>() {
            self.greet(link, cx);
        }
    }

    /// Floods a new announce.
    pub(crate) fn announce(&mut self, cx: &mut Cx<'_, Self>) {
        let mut announce = Announce::new(&self.identity, &self.nickname);
        announce.extension = Some(EXTENSION.to_vec());
        let mut packet = self.packet(kind::ANNOUNCE, announce.encode(), cx);
        packet.ttl = MAX_TTL;
        let packet = packet.signed(&self.identity);
        self.flood(&packet, Vec::new(), cx);
        let divisor = if self.links.degree() < DENSE { 2 } else { 1 };
        let mean = cx.config().announce_interval / divisor;
        self.announcer = Announcer {
            current: Some(packet),
            due: cx.now() + jittered(mean, cx),
        };
    }

    /// Sends the current announce on one link (a *greeting*), unless the previous greeting is too
    /// recent or the link has had the maximum number.
    fn greet(&mut self, handle: Peer, cx: &mut Cx<'_, Self>) {
        let Some(link) = self.links.get(handle) else {
            return;
        };
        if link.greeting.count >= MAX_GREETINGS || cx.now() < link.greeting.next {
            return;
        }
        link.greeting.count += 1;
        link.greeting.next = cx.now() + GREETING_INTERVAL;
        let now = self.clock.read(cx.now());
        match &self.announcer.current {
            Some(packet) if packet.timestamp.abs_diff(now) < WINDOW / 2 => {
                self.links.send_on(handle, packet, cx);
            }
            _ => self.announce(cx),
        }
    }

    /// Handles an announce that is not a duplicate. Returns whether to relay it.
    pub(crate) fn on_announce(
        &mut self,
        link: Peer,
        packet: &Packet,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let id = packet.sender;
        let now = cx.now();
        let is_current = self.clock.is_current(packet.timestamp, now);
        if !is_current && packet.ttl == MAX_TTL {
            self.report_clock(link, packet, cx);
        }
        // An old announce from sync or an introduction gives the keys, but does not prove liveness.
        let is_old_copy = packet.ttl <= 1 && packet.timestamp < self.clock.read(now);
        let is_requested =
            (self.links.get(link)).is_some_and(|link| link.sync.awaits_announces(now));
        let is_live = is_current && (packet.ttl > 0 || is_requested);
        let latest = self.peers.get(id).map(|known| known.packet.timestamp);
        let is_newer = latest < Some(packet.timestamp);
        if !(is_live || is_newer && (is_current || is_old_copy)) {
            return false;
        }
        let Some(announce) = self.verify_announce(packet, cx) else {
            return false;
        };
        if is_newer {
            self.peers.update(packet.clone(), announce, cx);
        }
        if is_live {
            let was_present = self.peers.is_present(id);
            self.identify(link, packet, cx);
            self.mark_seen(id, packet.timestamp, cx);
            if !was_present && !self.links.is_neighbour(id) && self.peers.is_present(id) {
                self.resend_to(id, cx);
            }
            self.forward_envelopes(id, cx);
        }
        is_live
    }

    fn verify_announce(&self, packet: &Packet, cx: &Cx<'_, Self>) -> Option<Announce> {
        let announce = Announce::decode(packet.payload())?;
        let known = self.peers.get(packet.sender);
        let pinned = (self.sessions.signing_key(packet.sender))
            .or(known.map(|known| known.announce.signing_key));
        let is_valid = packet.size() <= MAX_ANNOUNCE
            && known.is_none_or(|known| known.announce.noise_key == announce.noise_key)
            && PeerId::of(&announce.noise_key) == packet.sender
            && pinned.is_none_or(|key| key == announce.signing_key)
            && signatures::verify(packet, &announce.signing_key, cx.config());
        is_valid.then_some(announce)
    }

    fn report_clock(&mut self, link: Peer, packet: &Packet, cx: &mut Cx<'_, Self>) {
        if self.verify_announce(packet, cx).is_some()
            && let Some(link) = self.links.get(link)
            && !link.greeting.has_reported_clock
        {
            link.greeting.has_reported_clock = true;
            let now = self.clock.read(cx.now());
            cx.emit(Event::WrongClock(ClockSkew {
                peer: packet.sender,
                by: Duration::from_millis(packet.timestamp.abs_diff(now)),
                is_ahead: packet.timestamp > now,
            }));
        }
    }

    /// Handles a copy of a verified announce, which may be a greeting.
    pub(crate) fn on_repeated_announce(
        &mut self,
        link: Peer,
        packet: &Packet,
        cx: &mut Cx<'_, Self>,
    ) {
        if packet.ttl == MAX_TTL && self.clock.is_current(packet.timestamp, cx.now()) {
            self.identify(link, packet, cx);
            // A neighbour repeats its greeting until it has received one.
            self.greet(link, cx);
        }
    }

    /// Identifies the neighbour on a link, if the verified announce has not been relayed.
    fn identify(&mut self, handle: Peer, packet: &Packet, cx: &mut Cx<'_, Self>) {
        let id = packet.sender;
        if packet.ttl < MAX_TTL {
            return;
        }
        let (Some(known), Some(link)) = (self.peers.get_mut(id), self.links.get(handle)) else {
            return;
        };
        if link.neighbour.is_some() || packet.timestamp < known.left {
            return;
        }
        link.neighbour = Some(id);
        link.sync.start(cx);
        let is_new = known.presence != Presence::Neighbour;
        known.last_seen = Some(cx.now());
        known.refresh(true, cx);
        if !known.is_peerglass() {
            // Other clients may drop a repeated announce without identifying the link.
            self.announce(cx);
        }
        self.flush_spool(handle, id, cx);
        if is_new {
            self.resend_to(id, cx);
            self.exchange_envelopes(cx);
        }
    }

    /// Records an authenticated packet as proof that its sender is present.
    pub(crate) fn mark_seen(&mut self, id: PeerId, timestamp: u64, cx: &mut Cx<'_, Self>) {
        if let Some(known) = self.peers.get_mut(id)
            && timestamp >= known.left
        {
            known.last_seen = Some(cx.now());
            known.refresh(self.links.is_neighbour(id), cx);
        }
    }

    pub(crate) fn leave(&mut self, cx: &mut Cx<'_, Self>) {
        let packet = self.packet(kind::LEAVE, Vec::new(), cx);
        self.flood(&packet.signed(&self.identity), Vec::new(), cx);
    }

    /// Handles a leave. Returns whether to relay it.
    pub(crate) fn on_leave(&mut self, packet: &Packet, cx: &mut Cx<'_, Self>) -> bool {
        let id = packet.sender;
        if !self.peers.verify(packet, cx.config()) {
            return false;
        }
        if let Some(known) = self.peers.get_mut(id)
            && packet.timestamp > known.packet.timestamp
        {
            (known.left, known.last_seen) = (packet.timestamp, None);
            known.refresh(false, cx);
            self.links.unbind(id);
            self.sessions.remove(id);
        }
        true
    }
}

/// Returns a random duration within 25 % of `mean`, so that peers do not synchronise.
pub(crate) fn jittered(mean: Duration, cx: &mut Cx<'_, Mesh>) -> Duration {
    let spread = mean / 4;
    cx.rng()
        .duration(mean - spread, mean.saturating_add(spread))
}
