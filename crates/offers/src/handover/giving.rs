//! The side that made a code.
//!
//! ```text
//!           OPEN                PROOF, right            parcel there
//!   free ──────────▶ visitor ───────────────▶ guest ─────────────────▶ PARCEL ── RECEIVED ──▶ served
//!    ▲                  │                       │
//!    ├── a pause ───────┤ wrong                 └── gone: the place is free again
//!    └──────────────────┘ gone, or silent
//! ```
//!
//! One visitor at a time: whoever comes meanwhile is told to come back. Who goes without a proof has
//! learnt nothing, for nothing was proved to it; so that is no try.
//!
//! Who was served once may come again, as somebody does whose program was ended before it noted what it
//! was told. That uses no place up.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Peer, Time};

use super::{Event, Handover, Message, Seed, Timer};
use crate::proof::{Exchange, Proofs, Side, secret_of};
use crate::{Code, Parcel};

/// The shortest wait for another visitor.
const SOON: Duration = Duration::from_millis(20);

/// A code that is open here.
#[derive(Clone, Debug)]
pub(super) struct Offer {
    words: String,
    seed: Seed,
    /// Wrong tries that it still bears.
    tries: u32,
    /// So many may still have what it is for.
    times: u32,
    /// How many exchanges there were: each has a secret of its own.
    exchanges: u32,
    /// Nobody may try it before.
    free: Time,
    visitor: Option<Visitor>,
    /// Who knows the code and has not told yet that the parcel came, and by which exchange.
    guests: BTreeMap<Peer, u32>,
    /// Who has it.
    served: BTreeSet<Peer>,
    content: Content,
}

/// Somebody who may be guessing.
#[derive(Clone, Debug)]
struct Visitor {
    peer: Peer,
    since: Time,
    exchange: u32,
    proofs: Proofs,
}

/// What a code is for.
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

    /// Tells a guest what there is to be had, or how far that is.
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

    /// Whether this peer may try.
    fn is_open_to(&self, peer: Peer) -> bool {
        self.tries > 0 && (self.times > 0 || self.served.contains(&peer))
    }

    /// Whether nobody new can have anything of it any more.
    pub(super) fn is_spent(&self) -> bool {
        self.guests.is_empty() && (self.tries == 0 || self.times == 0)
    }

    /// Whether it may be forgotten: nobody can have anything of it, also not once more.
    fn is_dead(&self) -> bool {
        self.guests.is_empty() && self.tries == 0
    }
}

impl Handover {
    /// Somebody wants to try a code of ours.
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
        // A guest that begins again has lost the thread, and its place with it.
        offer.guests.remove(&from);
        let places = offer.times.max(1).min(config.guests) as usize;
        if offer.guests.len() >= places || now < offer.free {
            let wait = offer.free.since(now).max(config.pause);
            return cx.send(from, Message::Busy { number, wait });
        }
        if let Some(visitor) = &offer.visitor {
            // An exchange takes one round trip, and a whole class may be waiting.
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
        // What is no point of the curve costs a try too, or it could be sent without end.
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

    /// The visitor says that it knows the words.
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

    /// A try was in vain.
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

    /// A visitor has not gone on, or a guest has not told that the parcel came.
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

    /// A guest has the parcel.
    pub(super) fn received(&mut self, from: Peer, number: u32, cx: &mut Cx<'_, Self>) {
        let Some(offer) = self.offers.get_mut(&number) else {
            return;
        };
        let is_ready = matches!(offer.content, Content::Ready(_));
        if is_ready && offer.guests.remove(&from).is_some() {
            // Noted: there is nothing more for this guest.
            cx.send(from, Message::Absent { number });
            if offer.served.insert(from) {
                offer.times = offer.times.saturating_sub(1);
                let (to, left) = (from, offer.times);
                cx.emit(Event::Given { number, to, left });
            }
            self.remove_if_dead(number);
        }
    }

    /// Tells who waits how far the reading is.
    pub(super) fn reading(&mut self, number: u32, read: [u64; 2], cx: &mut Cx<'_, Self>) {
        let offer = self.offers.get_mut(&number);
        if let Some(offer) = offer.filter(|offer| !matches!(offer.content, Content::Ready(_))) {
            offer.content = Content::Reading(read);
            offer.tell_all(number, cx);
        }
    }

    /// What the code is for is there.
    pub(super) fn fill(&mut self, number: u32, parcel: Parcel, cx: &mut Cx<'_, Self>) {
        if let Some(offer) = self.offers.get_mut(&number) {
            offer.content = Content::Ready(parcel);
            offer.tell_all(number, cx);
        }
    }

    /// Nobody can have it any more.
    pub(super) fn close(&mut self, number: u32, cx: &mut Cx<'_, Self>) {
        let gone = self.offers.remove(&number);
        for guest in gone.iter().flat_map(|offer| offer.guests.keys()) {
            cx.send(*guest, Message::Absent { number });
        }
    }

    /// The places of somebody who cannot be reached are free again.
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
