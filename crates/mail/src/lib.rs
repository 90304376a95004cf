//! Messages that arrive once, over whatever leads to somebody.
//!
//! ```text
//!   alice                                                            bob
//!   say ──▶ disk ──▶ sealed ──▶ LAN, libp2p, WebSocket, a friend ──▶ disk ──▶ handed over
//!                                                                     │
//!   delivered ◀──────────── sealed: "it is on my disk" ◀──────────────┘
//! ```
//!
//! [`Mail`] is one person's messages: it keeps what is said until it has arrived, chooses by which
//! carrier, keeps what comes until it is accepted, and says truthfully how far everything is. It owns
//! no socket, clock or dice. So the same code runs on real carriers and in the simulator, where
//! packets are lost, carriers fail and programs are killed.
//!
//! # What is promised
//!
//! 1. **Once.** A message is handed over once, and again only after a restart that came before it was
//!    accepted; then it says so.
//! 2. **Truth.** What is called delivered is on the receiver's disk.
//! 3. **Arrival.** What is on the sender's disk arrives before its life is over, if there is ever a
//!    way for long enough, directly or through one friend.
//! 4. **At most once.** A request never runs twice, unless it is marked as repeatable.
//!
//! `tests/mail` tries to break them: on carriers that lose four packets of ten, with crashes at any
//! moment.
//!
//! # What acknowledgements prove
//!
//! | signal | proves |
//! |---|---|
//! | a carrier took the bytes | nothing |
//! | a friend holds it | that a third party has it, and may lose it |
//! | the receiver's program got it | that a crash now would lose it |
//! | **the receiver's disk has it** | that it has arrived |
//!
//! Only the last is called delivered. It comes sealed: nobody else can say it.
//!
//! | module | holds |
//! |---|---|
//! | `mail` | [`Mail`] |
//! | `talk` | parameters, commands, events |
//! | [`card`], `keys`, `seal` | who somebody is; what is sealed for them |
//! | [`frame`], `parcel` | what is on the wire; what is inside |
//! | `outbox`, `inbox` | what was said; what came |
//! | `people`, `paths` | contacts; the ways to them, and the choice |
//! | `sending`, `flight` | what leaves when, and what is done about silence |
//! | `receiving`, `arriving` | what comes; parcels in parts |
//! | `presence` | announcements, and the search for contacts |
//! | `holding`, `forwarding` | store and forward through friends |
//! | `calendar` | dates that survive clock corrections |
//! | `requests` | questions and answers |

mod arriving;
mod calendar;
pub mod card;
mod couriers;
mod flight;
mod forwarding;
pub mod frame;
mod holding;
mod inbox;
mod keys;
mod mail;
mod outbox;
mod parcel;
mod paths;
mod people;
mod presence;
mod receiving;
mod requests;
mod seal;
mod sending;
mod talk;

pub use card::{Card, CardError, Hint};
pub use frame::{Frame, Message, Wire};
pub use keys::Public;
pub use mail::Mail;
pub use parcel::{Id, Refusal};
pub use paths::{Measured, Path};
pub use talk::{
    Carrier, Command, Config, Contact, Draft, Event, Letter, Places, State, Strangers, Tier, Timer,
    Unanswered, Unsent,
};
