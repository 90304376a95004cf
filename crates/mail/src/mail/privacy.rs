//! Keeps plain and private transports apart.
//!
//! A *private* transport hides who talks to whom, and every other is *plain*. A peer may have both:
//!
//! * It has two cards, and a transport shows the one with its own kind of address.
//! * Searches, retransmissions and acknowledgements for private traffic use only private paths, so
//!   no plain frame mirrors a private one.
//! * A contact that was first seen on a private transport is not dialled at plain addresses. An
//!   automatically added contact that was first seen on a plain transport is not dialled at private
//!   addresses. An attacker could list such an address on its card to learn this peer's address on
//!   the other kind of transport.
//!
//! Both cards have the same key, so an observer on both kinds of transport can link them. Only a
//! peer without plain transports is anonymous.

use core::time::Duration;

use peerglass_core::{Cx, Time};

use super::Mail;
use super::contacts::ContactState;
use crate::card::Card;
use crate::config::Config;
use crate::envelope::Item;
use crate::keys::PublicKey;
use crate::paths::{Path, is_route};

/// Bounds of the interval between searches for a private path to a contact that is online.
const SHORTEST_SEARCH: Duration = Duration::from_secs(2);
const LONGEST_SEARCH: Duration = Duration::from_secs(300);
/// Bounds of the interval at which a contact is sent the private card.
const SHORTEST_SHARING: Duration = Duration::from_secs(1);
const LONGEST_SHARING: Duration = Duration::from_secs(3600);

/// The schedule of searches for a private path to a contact.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PrivateSearch {
    /// The time of the last search, and the interval after it.
    last: Option<(Time, Duration)>,
    /// Whether private work waits for the path.
    pub(super) is_needed: bool,
    /// The earliest time at which the private card is sent to the contact again.
    next_sharing: Time,
    sharing_interval: Duration,
}

impl PrivateSearch {
    /// Returns when the next search is due, if one is needed.
    pub(super) fn next(&self) -> Option<Time> {
        let (last, interval) = self.last.filter(|_| self.is_needed)?;
        Some(last + interval)
    }

    /// Ends the backoff, because there is new work.
    pub(super) fn expedite_search(&mut self) {
        self.last = self.last.map(|(last, _)| (last, SHORTEST_SEARCH));
    }
}

impl Config {
    pub(crate) fn is_private(&self, path: Path) -> bool {
        self.carrier(path.carrier).is_some_and(|it| it.is_private)
    }

    pub(crate) fn has_private(&self) -> bool {
        self.carriers.iter().any(|transport| transport.is_private)
    }

    pub(crate) fn has_plain(&self) -> bool {
        self.carriers.iter().any(|transport| !transport.is_private)
    }
}

impl Mail {
    /// Returns whether anything that may take a plain transport waits for a contact.
    pub(super) fn has_plain_work(&self, peer: PublicKey) -> bool {
        let is_plain = |number| self.outbox.get(number).is_some_and(|it| !it.is_private);
        self.contacts.get(peer).is_some_and(|contact| {
            contact.flights.values().any(|flight| !flight.is_private)
                || contact.calls.iter().any(|id| self.requests.is_plain(*id))
                || contact.due.iter().any(|(_, number)| is_plain(*number))
        })
    }

    /// Looks for a private path to a contact that is online, unless such a path already works.
    pub(super) fn search_private_path(&mut self, peer: PublicKey, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(contact) = self.contacts.get_mut(peer).filter(|it| !it.is_silent()) else {
            return;
        };
        let search = &mut contact.private_search;
        if contact.paths.has_private(now, cx.config()) {
            search.last = None;
        } else if search
            .last
            .is_none_or(|(last, interval)| last + interval <= now)
        {
            let interval = search.last.map_or(SHORTEST_SEARCH, |(_, it)| it * 2);
            search.last = Some((now, interval.min(LONGEST_SEARCH)));
            self.search_for(peer, true, cx);
        }
    }

    /// Sends the private card, encrypted, to a contact that the application has chosen, for as long
    /// as there is no sign that either of the two knows the other's private address.
    pub(super) fn share_private_card(
        &mut self,
        peer: PublicKey,
        path: Path,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let config = cx.config();
        if let Some(card) = self.identity.private_card()
            && !card.hints.is_empty()
            && (!config.is_private(path) && !is_route(path.carrier))
            && let Some(contact) = self.contacts.get_mut(peer)
            && (!contact.is_untrusted() && contact.private_search.next_sharing <= now)
            && !contact.paths.iter().any(|it| config.is_private(it.path))
        {
            let search = &mut contact.private_search;
            let interval = (search.sharing_interval * 2).clamp(SHORTEST_SHARING, LONGEST_SHARING);
            (search.next_sharing, search.sharing_interval) = (now + interval, interval);
            let items = vec![Item::Card(card.clone())];
            self.send_unreliable(peer, items, path, cx);
        }
    }
}

impl ContactState {
    /// Returns the contact's latest card of each kind.
    fn cards(&self) -> impl Iterator<Item = &Card> {
        [&self.card].into_iter().chain(&self.other_card)
    }

    pub(super) fn card_of_kind(&self, is_private: bool) -> Option<&Card> {
        self.cards().find(|card| card.is_private == is_private)
    }

    /// Returns the card to pass on over a private or a plain path. It has the current sealing key.
    pub(crate) fn card_to_forward(&self, is_private: bool) -> &Card {
        let card = self.card_of_kind(is_private);
        let current = card.filter(|card| card.sealing == self.card.sealing);
        current.unwrap_or(&self.card)
    }

    /// Keeps a card if it is the newest of its kind, and returns whether it is.
    pub(super) fn learn_card(&mut self, card: Card) -> bool {
        let known = self.card_of_kind(card.is_private);
        if known.is_some_and(|known| known.number >= card.number) {
            return false;
        }
        if card.is_private == self.card.is_private {
            self.card = card;
        } else {
            self.other_card = Some(card);
        }
        if let Some(other) = &mut self.other_card
            && other.precedence() > self.card.precedence()
        {
            core::mem::swap(other, &mut self.card);
        }
        true
    }

    /// Returns the addresses on the contact's cards that may be dialled.
    pub(super) fn listed_paths(&self, config: &Config) -> Vec<Path> {
        let may_dial = |path: &Path| match config.is_private(*path) {
            true => self.is_private || !self.is_untrusted() || !config.has_plain(),
            false => !self.is_private,
        };
        let hints = self.cards().flat_map(|card| &card.hints);
        let paths = hints.filter_map(|hint| config.places.find(hint));
        paths.filter(may_dial).collect()
    }
}
