//! The giver: the side that created a code.
//!
//! ```text
//!           OPEN                PROOF, right            parcel ready
//!   free ──────────▶ visitor ───────────────▶ guest ─────────────────▶ PARCEL ── RECEIVED ──▶ served
//!    ▲                  │                       │
//!    ├── a pause ───────┤ wrong                 └── gone: the slot is released
//!    └──────────────────┘ gone, or silent
//! ```
//!
//! A *visitor* is a taker that is not yet authenticated, and a *guest* is one that is. A code has
//! one visitor at a time, and other takers get BUSY meanwhile. A visitor that leaves without
//! sending a proof has seen no proof either, so it has learned nothing and uses up no guess.
//!
//! A taker that was already served may repeat the exchange, for example if its process ended before
//! it saved the parcel. This does not count against the number of takers.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Peer, Time};

use super::{Event, Handover, Message, Seed, Timer};
use crate::proof::{Exchange, Proofs, Side, secret_of};
use crate::{Code, Parcel};

/// The minimum retry delay while another exchange is in progress.
const SOON: Duration = Duration::from_millis(20);

/// The giver's state for one code.
#[derive(Clone, Debug)]
pub(super) struct Offer {
    words: String,
    seed: Seed,
    /// The number of wrong guesses left.
    tries: u32,
    /// The number of further takers that may receive the parcel.
    times: u32,
    /// The number of exchanges so far. Each has its own secret.
    exchanges: u32,
    /// The end of the lockout after a wrong guess.
    free: Time,
    visitor: Option<Visitor>,
    /// Authenticated takers that have not acknowledged the parcel, with their exchange numbers.
    guests: BTreeMap<Peer, u32>,
    /// Takers that have acknowledged the parcel.
    served: BTreeSet<Peer>,
    content: Content,
}

/// A taker that is not yet authenticated.
#[derive(Clone, Debug)]
struct Visitor {
    peer: Peer,
    since: Time,
    exchange: u32,
    proofs: Proofs,
}

/// The parcel of a code, or the bytes read and the total while it is being prepared.
#[derive(Clone, Debug)]
enum Content {
    Reading([u64; 2]),
    Ready(Parcel),
}

impl Offer {
    pub(super) fn new(code: &Code, seed: Seed, tries: u32, times: u32) -> Self {
        Self {
            words: code.secret(),
            seed,
            tries,
            times,
            exchanges: 0,
            free: Time::ZERO,
            visitor: None,
            guests: BTreeMap::new(),
            served: BTreeSet::new(),
            content: Content::Reading([0, 0]),
        }
    }

    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.guests.keys().for_each(|peer| visit(*peer));
        self.visitor.iter().for_each(|visitor| visit(visitor.peer));
    }

    /// Sends a guest the parcel, or the progress in preparing it.
    fn tell(&self, number: u32, guest: Peer, cx: &mut Cx<'_, Handover>) {
        match &self.content {
            Content::Reading([done, total]) => cx.send(
                guest,
                Message::Reading {
                    number,
                    done: *done,
                    total: *total,
                },
            ),
            Content::Ready(parcel) => {
                let parcel = parcel.clone();
                cx.send(guest, Message::Parcel { number, parcel });
                if let Some(exchange) = self.guests.get(&guest).copied() {
                    let silence = cx.config().silence;
                    cx.wake_in(silence, Timer::Silent { number, exchange });
                }
            }
        }
    }

    fn tell_all(&self, number: u32, cx: &mut Cx<'_, Handover>) {
        self.guests
            .keys()
            .for_each(|guest| self.tell(number, *guest, cx));
    }

    /// Returns whether `peer` may start an exchange.
    fn is_open_to(&self, peer: Peer) -> bool {
        self.tries > 0 && (self.times > 0 || self.served.contains(&peer))
    }

    /// Returns whether the code has no guests and accepts no new takers.
    pub(super) fn is_spent(&self) -> bool {
        self.guests.is_empty() && (self.tries == 0 || self.times == 0)
    }

    /// Returns whether the code can be removed: not even a served taker can use it again.
    fn is_dead(&self) -> bool {
        self.guests.is_empty() && self.tries == 0
    }
}

impl Handover {
    /// Handles OPEN, which starts an exchange.
    pub(super) fn opened(
        &mut self,
        from: Peer,
        number: u32,
        element: &[u8],
        cx: &mut Cx<'_, Self>,
    ) {
        let (now, config) = (cx.now(), cx.config());
        let offer = self.offers.get_mut(&number);
        let Some(offer) = offer.filter(|offer| offer.is_open_to(from)) else {
            return cx.send(from, Message::Absent { number });
        };
        // A guest that starts over has lost its state, so its slot is released.
        offer.guests.remove(&from);
        let places = offer.times.max(1).min(config.guests) as usize;
        if offer.guests.len() >= places || now < offer.free {
            let wait = offer.free.since(now).max(config.pause);
            return cx.send(from, Message::Busy { number, wait });
        }
        if let Some(visitor) = &offer.visitor {
            // An exchange takes one round trip, and a whole classroom of takers may be waiting.
            let wait = now.since(visitor.since).max(SOON).min(config.pause);
            return cx.send(from, Message::Busy { number, wait });
        }
        offer.exchanges += 1;
        let exchange = Exchange {
            side: Side::Giver,
            words: &offer.words,
            taker: cx.key(from),
            giver: cx.key(cx.me()),
            secret: secret_of(&offer.seed.0, offer.exchanges),
        };
        // An invalid curve point counts as a guess too, or it could be sent without limit.
        let Some(proofs) = exchange.proofs(element) else {
            return self.guessed(number, from, cx);
        };
        let element = exchange.element();
        cx.send(from, Message::Answer { number, element });
        let exchange = offer.exchanges;
        offer.visitor = Some(Visitor {
            peer: from,
            since: now,
            exchange,
            proofs,
        });
        cx.wake_in(config.silence, Timer::Silent { number, exchange });
    }

    /// Handles PROOF from the current visitor.
    pub(super) fn proved(&mut self, from: Peer, number: u32, proof: &[u8], cx: &mut Cx<'_, Self>) {
        let Some(offer) = self.offers.get_mut(&number) else {
            return;
        };
        let Some(visitor) = offer.visitor.take_if(|visitor| visitor.peer == from) else {
            return;
        };
        if !visitor.proofs.is(Side::Taker, proof) {
            return self.guessed(number, from, cx);
        }
        let proof = visitor.proofs.of(Side::Giver);
        cx.send(from, Message::Proven { number, proof });
        offer.guests.insert(from, visitor.exchange);
        offer.tell(number, from, cx);
    }

    /// Counts a wrong guess and starts the lockout.
    fn guessed(&mut self, number: u32, by: Peer, cx: &mut Cx<'_, Self>) {
        let Some(offer) = self.offers.get_mut(&number) else {
            return;
        };
        offer.tries = offer.tries.saturating_sub(1);
        offer.free = cx.now() + cx.config().pause;
        let left = offer.tries;
        cx.send(by, Message::Wrong { number, left });
        cx.emit(Event::Guessed { number, left });
        self.remove_if_dead(number);
    }

    /// Handles the timeout of a visitor's proof, or of a guest's acknowledgement.
    pub(super) fn silent(&mut self, number: u32, exchange: u32) {
        let Some(offer) = self.offers.get_mut(&number) else {
            return;
        };
        let visitor = offer
            .visitor
            .take_if(|visitor| visitor.exchange == exchange);
        if visitor.is_none() && matches!(offer.content, Content::Ready(_)) {
            offer.guests.retain(|_, by| *by != exchange);
            self.remove_if_dead(number);
        }
    }

    /// Handles RECEIVED, a guest's acknowledgement of the parcel.
    pub(super) fn received(&mut self, from: Peer, number: u32, cx: &mut Cx<'_, Self>) {
        let Some(offer) = self.offers.get_mut(&number) else {
            return;
        };
        let is_ready = matches!(offer.content, Content::Ready(_));
        if is_ready && offer.guests.remove(&from).is_some() {
            // ABSENT confirms the acknowledgement.
            cx.send(from, Message::Absent { number });
            if offer.served.insert(from) {
                offer.times = offer.times.saturating_sub(1);
                let (to, left) = (from, offer.times);
                cx.emit(Event::Given { number, to, left });
            }
            self.remove_if_dead(number);
        }
    }

    /// Updates the reading progress and sends it to all guests.
    pub(super) fn reading(&mut self, number: u32, read: [u64; 2], cx: &mut Cx<'_, Self>) {
        let offer = self.offers.get_mut(&number);
        if let Some(offer) = offer.filter(|offer| !matches!(offer.content, Content::Ready(_))) {
            offer.content = Content::Reading(read);
            offer.tell_all(number, cx);
        }
    }

    /// Sets the parcel and sends it to all guests.
    pub(super) fn fill(&mut self, number: u32, parcel: Parcel, cx: &mut Cx<'_, Self>) {
        if let Some(offer) = self.offers.get_mut(&number) {
            offer.content = Content::Ready(parcel);
            offer.tell_all(number, cx);
        }
    }

    /// Removes a code and notifies its guests.
    pub(super) fn close(&mut self, number: u32, cx: &mut Cx<'_, Self>) {
        let gone = self.offers.remove(&number);
        for guest in gone.iter().flat_map(|offer| offer.guests.keys()) {
            cx.send(*guest, Message::Absent { number });
        }
    }

    /// Releases the slots of an unreachable peer.
    pub(super) fn guest_is_gone(&mut self, peer: Peer) {
        for offer in self.offers.values_mut() {
            offer.guests.remove(&peer);
            offer.visitor.take_if(|visitor| visitor.peer == peer);
        }
        self.offers.retain(|_, offer| !offer.is_dead());
    }

    fn remove_if_dead(&mut self, number: u32) {
        if self.offers.get(&number).is_some_and(Offer::is_dead) {
            self.offers.remove(&number);
        }
    }
}
