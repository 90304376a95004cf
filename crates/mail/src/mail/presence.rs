//! Presence: announcing this peer, and looking for contacts.
//!
//! | `HERE` goes to | when |
//! |---|---|
//! | every target of every transport: broadcast addresses, open links | each announcement |
//! | the addresses that discovery has reported | when reported, and each announcement |
//! | the addresses of contacts that no target covers, which dials them | each announcement |
//! | all addresses of a silent contact for whom something waits | after 1 s, 2 s … 5 min |
//!
//! A *target* is a destination for announcements. A search for private traffic skips the plain
//! transports.
//!
//! Contacts are dialled even if this peer has nothing to send. A peer that cannot accept
//! connections has no other way to receive the messages that its contacts have queued for it.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Cx, Peer, Time};

use super::Mail;
use super::contacts::{ContactState, Liveness};
use super::sending::send;
use crate::card::{Card, Hint};
use crate::config::Config;
use crate::frame::Frame;
use crate::interface::Timer;
use crate::keys::PublicKey;
use crate::paths::{Path, is_route};

/// Intervals between the first announcements, which may be lost.
const FIRST_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// Minimum interval between searches that new messages cause.
const MIN_SEARCH_SPACING: Duration = Duration::from_secs(5);
/// Bounds of the interval between searches for a silent contact.
pub(super) const MIN_SEARCH_INTERVAL: Duration = Duration::from_secs(1);
const MAX_SEARCH_INTERVAL: Duration = Duration::from_secs(300);
/// A request times out, so a few lost searches must not use up its time.
const MAX_SEARCH_INTERVAL_FOR_REQUESTS: Duration = Duration::from_secs(30);
/// The most announcements between two dials of an absent member of a group.
const LONGEST_REDIAL: usize = 64;
/// Maximum number of discovered addresses.
const MAX_DISCOVERED: usize = 256;
/// The minimum interval between card replies on one path.
const CARD_REPLY_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of paths that get a card reply within that interval.
const MAX_CARD_REPLIES: usize = 256;

/// The destinations and the schedule of announcements, and the limit on peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presence {
    /// Unknown peers are added automatically only while there are fewer contacts than this.
    pub(crate) max_peers: Option<usize>,
    /// The time offline after which a visitor is removed.
    pub(crate) forget_visitors: Option<Duration>,
    /// The discovered addresses, oldest first.
    discovered: VecDeque<Path>,
    /// While a contact is being added: the transport by which it is connected already.
    connected_by: Option<u8>,
    /// The recent card replies: path and time.
    card_replies: VecDeque<(Path, Time)>,
    /// The destinations of announcements, by transport.
    targets: BTreeMap<u8, Vec<Peer>>,
    /// The number of periodic announcements so far.
    announcements: usize,
    /// The earliest time of the next broadcast that searches for a contact.
    next_broadcast: Time,
}

impl Presence {
    /// Sets a transport's destinations for announcements, and returns the previous ones.
    pub(super) fn replace_targets(&mut self, transport: u8, at: Vec<Peer>) -> Vec<Peer> {
        self.targets.insert(transport, at).unwrap_or_default()
    }

    /// Returns whether the first announcements are over, so that the peers nearby have answered.
    pub(crate) const fn has_sent_first_announcements(&self) -> bool {
        self.announcements > FIRST_INTERVALS.len()
    }

    /// Returns the destinations of announcements on all transports.
    pub(super) fn targets(&self) -> impl Iterator<Item = Peer> {
        self.targets.values().flatten().copied()
    }

    /// Stops announcing at discovered addresses.
    pub(crate) fn forget(&mut self, hints: &[Hint], config: &Config) {
        for path in hints.iter().filter_map(|hint| config.places.find(hint)) {
            self.discovered.retain(|other| *other != path);
        }
    }

    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.discovered.iter().for_each(|path| visit(path.peer));
    }
}

impl Mail {
    /// Announces this peer at all targets and to all contacts, and sets the timer again.
    pub(super) fn announce(&mut self, cx: &mut Cx<'_, Self>) {
        let next = FIRST_INTERVALS.get(self.presence.announcements).copied();
        cx.wake_in(next.unwrap_or(cx.config().announce), Timer::Announce);
        let asks = self.presence.announcements <= FIRST_INTERVALS.len();
        self.presence.announcements += 1;
        self.announce_on(false, asks, cx);
        let is_alone = self.online_contacts(cx.now(), cx.config()).is_empty();
        for (peer, contact) in self.contacts.iter() {
            let interval = self.redial_interval(contact, is_alone, cx);
            if asks || self.presence.announcements.is_multiple_of(interval) {
                self.announce_to(peer, asks, cx);
            }
        }
    }

    /// Returns the number of announcements between two dials of a contact. A member that returns
    /// dials the others itself, so this peer only has to heal partitions, unless it is alone.
    fn redial_interval(&self, contact: &ContactState, is_alone: bool, cx: &Cx<'_, Self>) -> usize {
        if !self.is_in_group()
            || !contact.is_visitor()
            || is_alone && !contact.is_dormant_visitor(cx)
        {
            return 1;
        }
        let missed = contact
            .last_seen
            .absence
            .div_duration_f64(cx.config().announce) as usize;
        (missed / 16).min(LONGEST_REDIAL).next_power_of_two()
    }

    /// Announces this peer at the targets of all transports, or only of the private ones.
    pub(crate) fn announce_on(&self, is_private: bool, asks: bool, cx: &mut Cx<'_, Self>) {
        let targets = self
            .presence
            .targets
            .iter()
            .flat_map(|(&transport, targets)| {
                targets.iter().map(move |&peer| {
                    (
                        Path {
                            carrier: transport,
                            peer,
                        },
                        asks,
                    )
                })
            });
        // A discovered peer does not know this one, so it announces itself only when asked.
        let discovered = self.presence.discovered.iter().map(|path| (*path, true));
        for (path, asks) in targets.chain(discovered) {
            if !is_private || cx.config().is_private(path) {
                self.send_announcement(path, asks, cx);
            }
        }
    }

    /// Sends a `HERE` with the plain or private card, whichever matches `path`.
    pub(crate) fn send_announcement(&self, path: Path, asks: bool, cx: &mut Cx<'_, Self>) {
        let card = self.identity.card(cx.config().is_private(path));
        send(path, announcement(card, asks), cx);
    }

    /// Replies with this peer's card, subject to a rate limit.
    pub(super) fn reply_with_card(
        &mut self,
        path: Path,
        unknown: Option<[u8; 4]>,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let card_replies = &mut self.presence.card_replies;
        while card_replies
            .front()
            .is_some_and(|(_, at)| now >= *at + CARD_REPLY_INTERVAL)
        {
            card_replies.pop_front();
        }
        let is_new = card_replies.iter().all(|(other, _)| *other != path);
        if is_new && card_replies.len() < MAX_CARD_REPLIES {
            card_replies.push_back((path, now));
            let announcement = Frame::Here {
                card: Box::new(self.identity.card(cx.config().is_private(path)).clone()),
                asks: false,
                unknown,
            };
            send(path, announcement, cx);
        }
    }

    /// Announces this peer at discovered addresses, now and with every later announcement.
    pub(crate) fn discover(&mut self, hints: &[Hint], cx: &mut Cx<'_, Self>) {
        let resolver = &cx.config().places;
        for path in hints.iter().filter_map(|hint| resolver.find(hint)) {
            let discovered = &mut self.presence.discovered;
            if discovered.contains(&path) {
                continue;
            }
            if discovered.len() >= MAX_DISCOVERED {
                discovered.pop_front();
            }
            discovered.push_back(path);
            self.send_announcement(path, true, cx);
        }
    }

    /// Adds a contact that the application has chosen, and that has just authenticated itself on
    /// `path`. Its other addresses on that transport are not dialled, which would waste its
    /// connections.
    pub(crate) fn add_chosen_contact(
        &mut self,
        card: Card,
        path: Option<Path>,
        cx: &mut Cx<'_, Self>,
    ) {
        let peer = card.key;
        let is_friend = self.contacts.is_friend(peer);
        self.presence.connected_by = path.map(|path| path.carrier);
        self.add_contact_via(path, card, Some(is_friend), cx);
        self.presence.connected_by = None;
        self.mark_alive(peer, path, true, cx);
    }

    /// Announces this peer at those addresses of a contact that no target covers.
    pub(crate) fn announce_to(&self, peer: PublicKey, asks: bool, cx: &mut Cx<'_, Self>) {
        self.announce_to_via(peer, false, asks, cx);
    }

    /// Like `announce_to`, but only on private transports if `is_private` is set.
    pub(crate) fn announce_to_via(
        &self,
        peer: PublicKey,
        is_private: bool,
        asks: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(contact) = self.contacts.get(peer) else {
            return;
        };
        if contact.is_dormant_visitor(cx) && !self.is_in_group() {
            return;
        }
        let recent_since = cx.now() - cx.config().announce * 2;
        for path in contact.addresses(is_private, cx.config()) {
            // A gateway advertises its clients, which is cheaper than their announcements.
            if is_route(path.carrier) {
                continue;
            }
            let targets = self.presence.targets.get(&path.carrier);
            let targets = targets.map_or(&[][..], Vec::as_slice);
            let is_heard = contact.is_heard_since(path.carrier, recent_since)
                || self.presence.connected_by == Some(path.carrier);
            if targets.is_empty() || !is_heard && !targets.contains(&path.peer) {
                self.send_announcement(path, asks || !is_heard, cx);
            }
        }
    }

    /// Replaces the targets of a transport. New ones get an announcement at once.
    pub(super) fn set_announce_targets(
        &mut self,
        transport: u8,
        at: Vec<Peer>,
        cx: &mut Cx<'_, Self>,
    ) {
        let before = self.presence.replace_targets(transport, at.clone());
        // The links to the targets that are gone have closed.
        let closed: Vec<_> = before.iter().filter(|peer| !at.contains(peer)).collect();
        if !closed.is_empty() {
            self.on_paths_lost(
                |it| it.carrier == transport && closed.contains(&&it.peer),
                cx,
            );
        }
        for peer in at.into_iter().filter(|peer| !before.contains(peer)) {
            self.send_announcement(
                Path {
                    carrier: transport,
                    peer,
                },
                true,
                cx,
            );
        }
    }

    /// Looks for a silent contact at all known addresses, if traffic for it is pending and the
    /// backoff has elapsed.
    pub(super) fn search_if_due(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(contact) = self.contacts.get_mut(peer) else {
            return;
        };
        let Liveness::Silent { delay, next } = contact.liveness else {
            return;
        };
        if next > now || !contact.has_pending() {
            return;
        }
        // The previous search was not answered.
        contact.is_unreachable |= !delay.is_zero();
        let is_private = !self.has_plain_work(peer);
        let longest = match self.requests.awaits(peer, is_private) {
            true => MAX_SEARCH_INTERVAL_FOR_REQUESTS,
            false => MAX_SEARCH_INTERVAL,
        };
        let delay = (delay * 2).clamp(MIN_SEARCH_INTERVAL, longest);
        // Jitter keeps the retries of different peers apart.
        let jitter = cx.rng().duration(Duration::ZERO, delay * 2 / 5);
        let next = now + delay * 4 / 5 + jitter;
        if let Some(contact) = self.contacts.get_mut(peer) {
            contact.liveness = Liveness::Silent { delay, next };
        }
        self.search_for(peer, is_private, cx);
    }

    /// Asks a contact for a sign of life, on all transports or only on the private ones.
    pub(super) fn search_for(&mut self, peer: PublicKey, is_private: bool, cx: &mut Cx<'_, Self>) {
        let (now, Some(contact)) = (cx.now(), self.contacts.get(peer)) else {
            return;
        };
        let addresses = contact.addresses(is_private, cx.config());
        // A contact on the LAN has no address until a frame from it arrives. One broadcast serves
        // all searches.
        if addresses.is_empty() && now >= self.presence.next_broadcast {
            self.presence.next_broadcast = now + MIN_SEARCH_INTERVAL;
            self.announce_on(is_private, true, cx);
        }
        for path in addresses {
            self.send_announcement(path, true, cx);
        }
    }

    /// Like [`Self::expedite_search`], but private traffic never triggers an earlier search on
    /// plain transports.
    pub(super) fn expedite_search_for(
        &mut self,
        peer: PublicKey,
        is_private: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        if let Some(contact) = self.contacts.get_mut(peer).filter(|_| is_private) {
            contact.private_search.expedite_search();
        }
        if !is_private || !self.has_plain_work(peer) {
            self.expedite_search(peer, cx);
        }
    }

    /// Brings the next search for a contact forward, because there is something new to send.
    pub(super) fn expedite_search(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        if let Some(contact) = self.contacts.get_mut(peer)
            && let Liveness::Silent { delay, next } = &mut contact.liveness
            && (delay.is_zero() || now + *delay >= *next + MIN_SEARCH_SPACING)
        {
            *next = now;
        }
    }
}

/// Returns a `HERE` frame with this card.
pub(crate) fn announcement(card: &Card, asks: bool) -> Frame {
    Frame::Here {
        card: Box::new(card.clone()),
        asks,
        unknown: None,
    }
}

impl ContactState {
    /// Returns the known paths and those on the cards, which the bounded table may have evicted:
    /// all, or only the private ones.
    fn addresses(&self, is_private: bool, config: &Config) -> Vec<Path> {
        let mut paths: Vec<Path> = self.paths.iter().map(|known| known.path).collect();
        for path in self.listed_paths(config) {
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
        paths.retain(|path| !is_private || config.is_private(*path));
        paths
    }

    fn is_heard_since(&self, transport: u8, since: Time) -> bool {
        let mut paths = self.paths.iter();
        paths.any(|known| known.path.carrier == transport && known.heard >= Some(since))
    }
}
