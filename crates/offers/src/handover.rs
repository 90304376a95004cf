//! [`Handover`]: exchanges a code for a ticket, using a password-authenticated key exchange.
//!
//! The sender (*giver*) creates a code and reads it out. The recipient (*taker*) types it and asks
//! nearby peers for a code with that number. Both then prove that they know the words (`proof.rs`).
//! Only after that is the *payload* (a `Parcel`) disclosed: the names, sizes and tickets of the
//! shares.
//!
//! ```text
//!   taker                        giver of 417                  another peer
//!     ── OPEN 417 ─────────────────▶ ·························────▶ OPEN 417
//!     ◀───────────────── ANSWER 417 ──                        ◀──── ABSENT 417
//!     ── PROOF 417 ────────────────▶       wrong: WRONG 417, and one try less
//!     ◀───────────────── PROVEN 417 ──
//!     ◀──────────── READING 417 43 % ──    while files are being read
//!     ◀───────────────── PARCEL 417 ──
//!     ── RECEIVED 417 ─────────────▶       the code is spent
//!     ◀───────────────── ABSENT 417 ──     confirms RECEIVED
//! ```
//!
//! # Resistance to guessing
//!
//! Two words have four million combinations. Each guess costs one exchange, exchanges for one code
//! are serialized, and a fixed number of wrong guesses invalidates the code ([`Command::Give`]).
//! An attacker with ten guesses breaks one code in 400,000. A peer that impersonates the giver also
//! gets one guess, and by default a taker sends at most three proofs ([`Config::givers`]).
//!
//! The cost is that an attacker can exhaust a code. The users notice, and create another, with more
//! words and more tries if necessary.

mod giving;
mod message;
mod taking;

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::{Cx, Describe, Fields, Operation, Peer, Protocol};

use crate::neighbours::Neighbours;
use crate::{Code, Parcel};
use giving::Offer;
pub use message::{Message, Wire};
use taking::Search;

/// The protocol's name in records and streams.
pub const NAME: &str = "code";

/// Protocol parameters, shared by all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The lockout of a code after a wrong guess.
    pub pause: Duration,
    /// The timeout for a peer's next message during an exchange.
    pub silence: Duration,
    /// The retry interval for a peer that did not have the code.
    pub again: Duration,
    /// The time that a refused taker waits for other givers with the same number. A taker also
    /// waits this long for the giver to confirm `Received`.
    pub settle: Duration,
    /// The maximum number of proofs that a taker sends per search. A long code for the public DHT
    /// allows 32 times as many.
    pub givers: u32,
    /// The maximum number of open codes per peer.
    pub codes: u32,
    /// The number of most recently met peers that are remembered.
    pub neighbours: u32,
    /// The maximum number of authenticated takers per code that wait for the payload.
    pub guests: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            pause: Duration::from_secs(2),
            silence: Duration::from_secs(10),
            again: Duration::from_secs(3),
            settle: Duration::from_secs(1),
            givers: 3,
            codes: 64,
            neighbours: 1024,
            guests: 64,
        }
    }
}

/// Secret random bytes from the operating system. The ephemeral secrets of all exchanges are
/// derived from them.
#[derive(Clone, PartialEq, Eq)]
pub struct Seed(pub [u8; 32]);

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed(…)")
    }
}

/// A command from the local application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Reports a peer that also runs this protocol.
    Met {
        /// The discovered peer.
        peer: Peer,
    },
    /// Opens a code, replacing any code with the same number. Ignored at the limit on open codes.
    Give {
        /// The code to open.
        code: Code,
        /// A fresh seed. It must never be reused for another code.
        seed: Seed,
        /// The number of wrong guesses that closes the code.
        tries: u32,
        /// The number of takers that may receive the payload.
        times: u32,
    },
    /// Reports progress in reading the files that a code shares.
    Reading {
        /// The code's number.
        number: u32,
        /// The number of bytes read so far.
        done: u64,
        /// The total number of bytes.
        total: u64,
    },
    /// Sets the payload that a code delivers.
    Fill {
        /// The code's number.
        number: u32,
        /// The payload to deliver.
        parcel: Parcel,
    },
    /// Closes a code.
    Close {
        /// The code's number.
        number: u32,
    },
    /// Starts a search for a code's payload. Any earlier search ends without an event.
    Take {
        /// The code to redeem.
        code: Code,
        /// A fresh seed. It must never be reused for another search.
        seed: Seed,
        /// The timeout of the search.
        patience: Duration,
    },
}

/// An event for the local application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A peer made a wrong guess at one of our codes.
    Guessed {
        /// The code's number.
        number: u32,
        /// The number of wrong guesses left. At zero, the code is closed.
        left: u32,
    },
    /// An authenticated taker has received the payload.
    Given {
        /// The code's number.
        number: u32,
        /// The taker.
        to: Peer,
        /// The number of further takers allowed. At zero, the code is closed to new takers.
        left: u32,
    },
    /// The giver of the searched code is still reading its files.
    Reading {
        /// The number of bytes read so far.
        done: u64,
        /// The total number of bytes.
        total: u64,
    },
    /// The search succeeded.
    Taken {
        /// The giver.
        from: Peer,
        /// The received payload.
        parcel: Parcel,
    },
    /// A giver has a code with this number, but with different words.
    Refused {
        /// The number of wrong guesses left.
        left: u32,
    },
    /// No peer has a code with this number.
    NotFound {
        /// The number of peers that were asked.
        asked: u32,
    },
    /// The search ended while the giver was busy with another taker.
    Busy,
}

/// The timers of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Fires when the taker of an exchange times out.
    Silent {
        /// The code's number.
        number: u32,
        /// The exchange's sequence number within that code.
        exchange: u32,
    },
    /// Fires when a peer that lacked the code, was busy or did not respond can be asked again.
    Again {
        /// The search's id.
        search: u32,
        /// The peer to ask.
        peer: Peer,
        /// The last exchange with the peer. The timer is stale if another has begun since.
        exchange: u32,
    },
    /// Fires after a refusal, once other givers with the same number have had time to respond.
    Settled {
        /// The search's id.
        search: u32,
    },
    /// Fires when a search times out.
    Over {
        /// The search's id.
        search: u32,
    },
}

/// The handover state of one peer, as both giver and taker.
#[derive(Clone, Debug, Default)]
pub struct Handover {
    neighbours: Neighbours,
    /// Our codes, by number.
    offers: BTreeMap<u32, Offer>,
    search: Option<Search>,
    /// The number of searches started.
    searches: u32,
}

impl Protocol for Handover {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    /// Does nothing, because codes do not outlive the process that created them.
    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    /// Discards all codes and any search. Secrets are only held in memory.
    fn restart(&mut self, _: &mut Cx<'_, Self>) {
        *self = Self {
            searches: self.searches,
            ..Self::default()
        };
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Open { number, element } => self.on_open(from, number, &element, cx),
            Message::Proof { number, proof } => self.on_proof(from, number, &proof, cx),
            Message::Received { number } => self.on_received(from, number, cx),
            answer => self.on_response(from, answer, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Silent { number, exchange } => self.on_exchange_timeout(number, exchange),
            Timer::Again {
                search,
                peer,
                exchange,
            } => self.on_retry_timer(search, peer, exchange, cx),
            Timer::Settled { search } => self.on_settled(search, cx),
            Timer::Over { search } => self.on_search_timeout(search, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Met { peer } => {
                self.neighbours.insert(peer, cx.config().neighbours);
                self.on_peer_discovered(peer, cx);
            }
            Command::Give {
                code,
                seed,
                tries,
                times,
            } => {
                if self.offers.len() >= cx.config().codes as usize {
                    // Spent codes are evicted only when the table is full.
                    self.offers.retain(|_, offer| !offer.is_spent());
                }
                if self.offers.len() < cx.config().codes as usize {
                    let offer = Offer::new(&code, seed, tries, times);
                    self.offers.insert(code.number(), offer);
                }
            }
            Command::Reading {
                number,
                done,
                total,
            } => self.set_progress(number, [done, total], cx),
            Command::Fill { number, parcel } => self.fill(number, parcel, cx),
            Command::Close { number } => self.close(number, cx),
            Command::Take {
                code,
                seed,
                patience,
            } => self.take(&code, seed, patience, cx),
        }
    }

    fn on_unreachable(&mut self, peer: Peer, _: &mut Cx<'_, Self>) {
        self.neighbours.remove(peer);
        self.release_slots(peer);
        if let Some(search) = &mut self.search {
            search.forget(peer);
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.neighbours.iter().for_each(&mut *visit);
        self.offers.values().for_each(|offer| offer.peers(visit));
        self.search.iter().for_each(|search| search.peers(visit));
    }
}

impl Handover {
    /// Returns whether this peer has an open code with this number.
    #[must_use]
    pub fn gives(&self, number: u32) -> bool {
        let offer = self.offers.get(&number);
        offer.is_some_and(|offer| !offer.is_spent())
    }
}

/// Returns the operation id under which a search's steps are traced.
fn operation(search: u32) -> Operation {
    Operation {
        protocol: NAME,
        number: search,
    }
}

impl Describe for Command {
    fn name(&self) -> &'static str {
        match self {
            Command::Met { .. } => "met",
            Command::Give { .. } => "give",
            Command::Reading { .. } => "reading",
            Command::Fill { .. } => "fill",
            Command::Close { .. } => "close",
            Command::Take { .. } => "take",
        }
    }

    /// Omits the secret words and seeds, because records may be shared.
    fn fields(&self, fields: &mut Fields) {
        match self {
            Command::Met { peer } => fields.add("peer", *peer),
            Command::Give { code, .. } | Command::Take { code, .. } => {
                fields.add("number", code.number());
            }
            Command::Reading { number, .. }
            | Command::Fill { number, .. }
            | Command::Close { number } => fields.add("number", *number),
        }
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Guessed { .. } => "guessed",
            Event::Given { .. } => "given",
            Event::Reading { .. } => "reading",
            Event::Taken { .. } => "taken",
            Event::Refused { .. } => "refused",
            Event::NotFound { .. } => "not found",
            Event::Busy => "busy",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Event::Guessed { number, left } => {
                fields.add("number", *number);
                fields.add("left", *left);
            }
            Event::Given { number, to, left } => {
                fields.add("number", *number);
                fields.add("peer", *to);
                fields.add("left", *left);
            }
            Event::Reading { done, total } => {
                fields.add("done", *done);
                fields.add("total", *total);
            }
            Event::Taken { from, parcel } => {
                fields.add("peer", *from);
                fields.add("items", parcel.items.len());
            }
            Event::Refused { left } => fields.add("left", *left),
            Event::NotFound { asked } => fields.add("asked", *asked),
            Event::Busy => {}
        }
    }
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Silent { .. } => "silent",
            Timer::Again { .. } => "again",
            Timer::Settled { .. } => "settled",
            Timer::Over { .. } => "over",
        }
    }
}
