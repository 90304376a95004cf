//! [`Handover`]: exchanges a code for a ticket, using a password-authenticated key exchange.
//!
//! The sender (*giver*) creates a code and reads it out. The recipient (*taker*) types it and asks
//! nearby peers for a code with that number. Both then prove that they know the words (`proof.rs`).
//! Only after that are names, sizes and tickets disclosed.
//!
//! ```text
//!   taker                        giver of 417                  another peer
//!     ── OPEN 417 ─────────────────▶ ·························────▶ OPEN 417
//!     ◀───────────────── ANSWER 417 ──                        ◀──── ABSENT 417
//!     ── PROOF 417 ────────────────▶       wrong: WRONG 417, and one try less
//!     ◀───────────────── PROVEN 417 ──
//!     ◀──────────── READING 417 43 % ──    as long as files are read
//!     ◀───────────────── PARCEL 417 ──
//!     ── RECEIVED 417 ─────────────▶       the code is spent
//!     ◀───────────────── ABSENT 417 ──     and there is nothing more
//! ```
//!
//! # Resistance to guessing
//!
//! Two words have four million combinations. Each guess costs one exchange, exchanges for one code
//! are serialized, and a fixed number of wrong guesses invalidates the code ([`Command::Give`]).
//! An attacker who has ten succeeds for one code in 400,000. A peer that impersonates the giver
//! also gets one guess, and a taker sends a proof to at most three peers ([`Config::givers`]).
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

/// Parameters of all peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// After a wrong try nobody may try the code for so long.
    pub pause: Duration,
    /// Who says nothing for so long in the middle of an exchange has gone.
    pub silence: Duration,
    /// Who had no such code is asked again after this time.
    pub again: Duration,
    /// So long a taker who was refused waits for others with the same number.
    pub settle: Duration,
    /// A taker tells at most so many peers a proof.
    pub givers: u32,
    /// At most so many codes of a peer are open at once.
    pub codes: u32,
    /// The number of most recently met peers that are remembered.
    pub neighbours: u32,
    /// At most so many who know a code wait for what it is for.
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

/// Random bytes that nobody else knows, from the operating system. What is secret in exchanges
/// follows from them.
#[derive(Clone, PartialEq, Eq)]
pub struct Seed(pub [u8; 32]);

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed(…)")
    }
}

/// What the local application asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// This peer runs the protocol too.
    Met {
        /// Who.
        peer: Peer,
    },
    /// Opens a code. Another one with the same number is closed.
    Give {
        /// Which.
        code: Code,
        /// Never the same for two codes.
        seed: Seed,
        /// So many wrong tries close it.
        tries: u32,
        /// So many may have what it is for.
        times: u32,
    },
    /// What a code is for is still being read.
    Reading {
        /// The code's number.
        number: u32,
        /// Bytes that were read.
        done: u64,
        /// Bytes in all.
        total: u64,
    },
    /// This is what a code is for.
    Fill {
        /// The code's number.
        number: u32,
        /// What.
        parcel: Parcel,
    },
    /// Closes a code.
    Close {
        /// The code's number.
        number: u32,
    },
    /// Finds out what a code is for. An earlier search ends without a word.
    Take {
        /// Which.
        code: Code,
        /// Never the same for two searches.
        seed: Seed,
        /// Gives up after this time.
        patience: Duration,
    },
}

/// What the local application is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Somebody tried a code of ours in vain.
    Guessed {
        /// The code's number.
        number: u32,
        /// How many wrong tries it still bears. With none left it is closed.
        left: u32,
    },
    /// Somebody who knows a code has got what it is for.
    Given {
        /// The code's number.
        number: u32,
        /// Who.
        to: Peer,
        /// How many more may have it. With none left it is closed.
        left: u32,
    },
    /// Whoever made the code that we have is still reading the files.
    Reading {
        /// Bytes that were read.
        done: u64,
        /// Bytes in all.
        total: u64,
    },
    /// This is what the code is for.
    Taken {
        /// Who made it.
        from: Peer,
        /// What.
        parcel: Parcel,
    },
    /// There are codes with this number, and their words are others.
    Refused {
        /// How many wrong tries are left.
        left: u32,
    },
    /// Nobody has a code with this number.
    NotFound {
        /// How many were asked.
        asked: u32,
    },
    /// Whoever has a code with this number had no time, because somebody else was trying it.
    Busy,
}

/// What comes back later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Whoever this exchange was with would have gone on by now.
    Silent {
        /// The code's number.
        number: u32,
        /// Which exchange of that code.
        exchange: u32,
    },
    /// A peer that had no such code, or no time, or nothing to say, can be asked again.
    Again {
        /// In which search.
        search: u32,
        /// Who.
        peer: Peer,
        /// The last exchange with it. If there was another one since, this is over.
        exchange: u32,
    },
    /// Others with the same number would have answered by now.
    Settled {
        /// In which search.
        search: u32,
    },
    /// Patience is over.
    Over {
        /// Of which search.
        search: u32,
    },
}

/// One peer.
#[derive(Clone, Debug, Default)]
pub struct Handover {
    neighbours: Neighbours,
    /// Codes of ours, by number.
    offers: BTreeMap<u32, Offer>,
    search: Option<Search>,
    /// How many searches there were.
    searches: u32,
}

impl Protocol for Handover {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    /// A code lives as long as the process that made it: there is nothing to begin with.
    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    /// Codes are as secret as the memory they were in, and that is gone.
    fn restart(&mut self, _: &mut Cx<'_, Self>) {
        *self = Self {
            searches: self.searches,
            ..Self::default()
        };
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        match message {
            Message::Open { number, element } => self.opened(from, number, &element, cx),
            Message::Proof { number, proof } => self.proved(from, number, &proof, cx),
            Message::Received { number } => self.received(from, number, cx),
            answer => self.answered(from, answer, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Silent { number, exchange } => self.silent(number, exchange),
            Timer::Again {
                search,
                peer,
                exchange,
            } => self.ask_again(search, peer, exchange, cx),
            Timer::Settled { search } => self.settled(search, cx),
            Timer::Over { search } => self.over(search, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Met { peer } => {
                self.neighbours.meet(peer, cx.config().neighbours);
                self.ask_newcomer(peer, cx);
            }
            Command::Give {
                code,
                seed,
                tries,
                times,
            } => {
                if self.offers.len() >= cx.config().codes as usize {
                    // Those that are spent are kept as long as there is room.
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
            } => self.reading(number, [done, total], cx),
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
        self.guest_is_gone(peer);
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
    /// Whether a code with this number is open here.
    #[must_use]
    pub fn gives(&self, number: u32) -> bool {
        let offer = self.offers.get(&number);
        offer.is_some_and(|offer| !offer.is_spent())
    }
}

/// The operation of a search: its steps can be followed.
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

    /// Numbers only: records are for others to read.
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
