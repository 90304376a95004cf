//! Presence: announcing this peer, and looking for contacts.
//!
//! | `HERE` goes to | when |
//! |---|---|
//! | every place of every carrier: broadcast addresses, open links | each announcement |
//! | the addresses that discovery has reported | when reported, and each announcement |
//! | the addresses of contacts that no place covers, which dials them | each announcement |
//! | all addresses of a silent contact for whom something waits | after 1 s, 2 s … 5 min |
//!
//! A *place* is a destination for announcements. A search for private traffic skips the plain
//! carriers.
//!
//! Contacts are dialled even if nothing waits for them here. A peer that cannot accept connections
//! has no other way to receive what waits for it there.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::{Cx, Peer, Time};

use super::Mail;
use super::people::{Pace, Person};
use super::sending::send;
use crate::card::{Card, Hint};
use crate::frame::Frame;
use crate::keys::Public;
use crate::paths::{Path, is_route};
use crate::talk::{Config, Timer};

/// Intervals between the first announcements, which may be lost.
const EARLY: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// Minimum interval between searches that new messages cause.
const NOT_AGAIN: Duration = Duration::from_secs(5);
/// Bounds of the interval between searches for a silent contact.
pub(super) const SHORTEST_SILENCE: Duration = Duration::from_secs(1);
const LONGEST_SILENCE: Duration = Duration::from_secs(300);
/// Maximum number of discovered addresses.
const DISCOVERED: usize = 256;
/// The minimum interval between card replies on one path.
const SHOWN: Duration = Duration::from_secs(1);
/// The maximum number of paths that get a card reply within that interval.
const PLACES: usize = 256;

/// Where and when this peer announces itself, and the limit on peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presence {
    /// Strangers are added automatically only while there are fewer contacts than this.
    pub(crate) max_peers: Option<usize>,
    /// The absence after which a visitor is removed.
    pub(crate) forget_visitors: Option<Duration>,
    /// The discovered addresses, oldest first.
    discovered: VecDeque<Path>,
    /// While a contact is being added: the carrier by which it is connected already.
    connected_by: Option<u8>,
    /// The recent card replies: path and time.
    shown: VecDeque<(Path, Time)>,
    /// The destinations of announcements, by carrier.
    places: BTreeMap<u8, Vec<Peer>>,
    announced: usize,
    /// The earliest time of the next broadcast that searches for a contact.
    next_broadcast: Time,
}

impl Presence {
    /// Sets the places of a carrier, and returns the previous ones.
    pub(super) fn replace_places(&mut self, carrier: u8, at: Vec<Peer>) -> Vec<Peer> {
        self.places.insert(carrier, at).unwrap_or_default()
    }

    /// Returns whether the first announcements are over, so that the peers nearby have answered.
    pub(crate) const fn has_settled(&self) -> bool {
        self.announced > EARLY.len()
    }

    pub(super) fn places(&self) -> impl Iterator<Item = Peer> {
        self.places.values().flatten().copied()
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
    /// Announces this peer at all places and to all contacts, and sets the timer again.
    pub(super) fn announce(&mut self, cx: &mut Cx<'_, Self>) {
        let next = EARLY.get(self.presence.announced).copied();
        cx.wake_in(next.unwrap_or(cx.config().announce), Timer::Announce);
        let asks = self.presence.announced <= EARLY.len();
        self.presence.announced += 1;
        self.announce_on(false, asks, cx);
        for who in self.people.known.keys() {
            self.call_on(*who, asks, cx);
        }
    }

    /// Announces this peer at the places of all carriers, or only of the private ones.
    pub(crate) fn announce_on(&self, is_private: bool, asks: bool, cx: &mut Cx<'_, Self>) {
        let places = self.presence.places.iter().flat_map(|(&carrier, places)| {
            places
                .iter()
                .map(move |&peer| (Path { carrier, peer }, asks))
        });
        // A discovered peer does not know this one, so it announces itself only when asked.
        let discovered = self.presence.discovered.iter().map(|path| (*path, true));
        for (path, asks) in places.chain(discovered) {
            if !is_private || cx.config().is_private(path) {
                self.say_here(path, asks, cx);
            }
        }
    }

    /// Sends a `HERE` with the plain or private card, whichever matches `path`.
    pub(crate) fn say_here(&self, path: Path, asks: bool, cx: &mut Cx<'_, Self>) {
        let card = self.identity.card(cx.config().is_private(path));
        send(path, here(card, asks), cx);
    }

    /// Replies with this peer's card, subject to a rate limit.
    pub(super) fn show_card(
        &mut self,
        path: Path,
        unknown: Option<[u8; 4]>,
        cx: &mut Cx<'_, Self>,
    ) {
        let (now, shown) = (cx.now(), &mut self.presence.shown);
        while shown.front().is_some_and(|(_, at)| now >= *at + SHOWN) {
            shown.pop_front();
        }
        let is_new = shown.iter().all(|(place, _)| *place != path);
        if is_new && shown.len() < PLACES {
            shown.push_back((path, now));
            let here = Frame::Here {
                card: Box::new(self.identity.card(cx.config().is_private(path)).clone()),
                asks: false,
                unknown,
            };
            send(path, here, cx);
        }
    }

    /// Announces this peer at discovered addresses, now and with every later announcement.
    pub(crate) fn discover(&mut self, hints: &[Hint], cx: &mut Cx<'_, Self>) {
        let places = &cx.config().places;
        for path in hints.iter().filter_map(|hint| places.find(hint)) {
            let discovered = &mut self.presence.discovered;
            if discovered.contains(&path) {
                continue;
            }
            if discovered.len() >= DISCOVERED {
                discovered.pop_front();
            }
            discovered.push_back(path);
            self.say_here(path, true, cx);
        }
    }

    /// Adds a contact that the application has chosen, and that has just proved itself by `path`.
    /// Its other addresses on that carrier are not dialled, which would waste its connections.
    pub(crate) fn adopt(&mut self, card: Card, path: Option<Path>, cx: &mut Cx<'_, Self>) {
        let who = card.key;
        let is_friend = self.people.get(who).is_some_and(|person| person.is_friend);
        self.presence.connected_by = path.map(|path| path.carrier);
        self.add_person_by(path, card, Some(is_friend), cx);
        self.presence.connected_by = None;
        self.alive(who, path, true, cx);
    }

    /// Announces this peer at those addresses of a contact that no place covers.
    pub(crate) fn call_on(&self, who: Public, asks: bool, cx: &mut Cx<'_, Self>) {
        self.call_on_by(who, false, asks, cx);
    }

    /// Like `call_on`, but only on private carriers if `is_private` is set.
    pub(crate) fn call_on_by(
        &self,
        who: Public,
        is_private: bool,
        asks: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(person) = self.people.get(who) else {
            return;
        };
        if person.is_long_gone(cx) {
            return;
        }
        let lately = cx.now() - cx.config().announce * 2;
        for path in person.addresses(is_private, cx.config()) {
            // A gateway advertises its clients, which is cheaper than their announcements.
            if is_route(path.carrier) {
                continue;
            }
            let places = self.presence.places.get(&path.carrier);
            let places = places.map_or(&[][..], Vec::as_slice);
            let is_heard = person.is_heard_since(path.carrier, lately)
                || self.presence.connected_by == Some(path.carrier);
            if places.is_empty() || !is_heard && !places.contains(&path.peer) {
                self.say_here(path, asks || !is_heard, cx);
            }
        }
    }

    /// Replaces the places of a carrier. New ones get an announcement at once.
    pub(super) fn set_places(&mut self, carrier: u8, at: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let before = self.presence.replace_places(carrier, at.clone());
        // The links to the places that are gone have closed.
        let closed: Vec<_> = before.iter().filter(|peer| !at.contains(peer)).collect();
        if !closed.is_empty() {
            self.lose(|it| it.carrier == carrier && closed.contains(&&it.peer), cx);
        }
        for peer in at.into_iter().filter(|peer| !before.contains(peer)) {
            self.say_here(Path { carrier, peer }, true, cx);
        }
    }

    /// Looks for a silent contact at all known addresses, if something waits and the time has come.
    pub(super) fn seek(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(person) = self.people.get_mut(who) else {
            return;
        };
        let Pace::Silent { delay, next } = person.pace else {
            return;
        };
        if next > now || !person.is_wanted() {
            return;
        }
        // The previous search was not answered.
        person.is_away |= !delay.is_zero();
        let delay = (delay * 2).clamp(SHORTEST_SILENCE, LONGEST_SILENCE);
        // Jitter keeps the retries of different peers apart.
        let jitter = cx.rng().duration(Duration::ZERO, delay * 2 / 5);
        person.pace = Pace::Silent {
            delay,
            next: now + delay * 4 / 5 + jitter,
        };
        self.search_for(who, !self.has_plain_work(who), cx);
    }

    /// Asks a contact for a sign of life, on all carriers or only on the private ones.
    pub(super) fn search_for(&mut self, who: Public, is_private: bool, cx: &mut Cx<'_, Self>) {
        let (now, Some(person)) = (cx.now(), self.people.get(who)) else {
            return;
        };
        let addresses = person.addresses(is_private, cx.config());
        // A contact on the LAN has no address until it is heard. One broadcast serves all searches.
        if addresses.is_empty() && now >= self.presence.next_broadcast {
            self.presence.next_broadcast = now + SHORTEST_SILENCE;
            self.announce_on(is_private, true, cx);
        }
        for path in addresses {
            self.say_here(path, true, cx);
        }
    }

    /// Like [`Self::hurry`], but private work brings no search on plain carriers forward.
    pub(super) fn hurry_for(&mut self, who: Public, is_private: bool, cx: &mut Cx<'_, Self>) {
        if let Some(person) = self.people.get_mut(who).filter(|_| is_private) {
            person.private_search.hurry();
        }
        if !is_private || !self.has_plain_work(who) {
            self.hurry(who, cx);
        }
    }

    /// Brings the next search for a contact forward, because there is something new to send.
    pub(super) fn hurry(&mut self, who: Public, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        if let Some(person) = self.people.get_mut(who)
            && let Pace::Silent { delay, next } = &mut person.pace
            && (delay.is_zero() || now + *delay >= *next + NOT_AGAIN)
        {
            *next = now;
        }
    }
}

/// Returns a `HERE` frame with this card.
pub(crate) fn here(card: &Card, asks: bool) -> Frame {
    Frame::Here {
        card: Box::new(card.clone()),
        asks,
        unknown: None,
    }
}

impl Person {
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

    fn is_heard_since(&self, carrier: u8, since: Time) -> bool {
        let mut paths = self.paths.iter();
        paths.any(|known| known.path.carrier == carrier && known.heard >= Some(since))
    }
}
