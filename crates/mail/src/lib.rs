//! Reliable, end-to-end encrypted messaging over any transport.
//!
//! ```text
//!   alice                                                            bob
//!   send ─▶ disk ──▶ sealed ──▶ LAN, libp2p, WebSocket, a friend ──▶ disk ──▶ application
//!                                                                     │
//!   delivered ◀──────────── sealed: "it is on my disk" ◀──────────────┘
//! ```
//!
//! [`Mail`] is one user's messaging endpoint. It stores outgoing messages until they are
//! acknowledged, selects a transport, stores incoming messages until the application accepts them,
//! and reports each message's delivery state. It is a sans-IO state machine, so the same code runs
//! on real transports and in the simulator, under packet loss, transport failures and crashes.
//!
//! # Terms
//!
//! | term | meaning |
//! |---|---|
//! | private transport | one that hides who talks to whom; any other is *plain* |
//! | card | a signed contact record; its *edition* is its version, and its *hints* are addresses |
//! | sealing key | the rotating public key on a card, for which senders encrypt |
//! | announcement | a periodic `HERE` frame with the sender's card, which may *ask* for a reply |
//! | letter, draft | a message; an outgoing message |
//! | sealed | encrypted and authenticated |
//! | envelope, parcel | the unit of encryption, which is fragmented into frames |
//! | item | an entry of an envelope, such as a message, request or acknowledgement |
//! | contact, stranger | a peer whose card was added; any other (*unknown*) peer |
//! | visitor | a contact that was added automatically (*welcomed*), and may be evicted |
//! | friend | a contact that acts as a store-and-forward relay: it *holds* messages |
//! | group | a closed network with a shared secret, which a *former* member may no longer have |
//! | gateway | a peer that forwards frames, and may *introduce* service providers as contacts |
//! | path, route | a transport and an address on it; a path through gateways |
//! | lane | a contact's messages of one priority and size class, which stay in order |
//! | row | an entry of the saved state, keyed by a label and a number |
//! | date | a time that never goes back, even across restarts |
//! | life, patience, room | a time to live; a timeout; capacity in a queue |
//!
//! The source also uses these:
//!
//! | term | meaning |
//! |---|---|
//! | delivery, layer | [`Mail`] itself; a feature that builds on it |
//! | control item | an item between the same layer of two peers, neither stored nor acknowledged |
//! | tag | the number that matches replies to a command of the application |
//! | open, due | an outgoing message not yet in a final state; an open one that is not in flight |
//! | `QueueKey` | a message's key in its contact's send queue: its lane and its outbox number |
//! | flight | an envelope that is being transmitted, with its retransmission state |
//! | unit, round | 1,024 bytes of an envelope; a burst of frames |
//! | `GOT` | the frame that selectively acknowledges units |
//! | send window | the congestion window and timers of one path to one contact |
//! | pacer, `TrafficClass` | the frame queues of slow transports; a frame's class there |
//! | slack | the extra time that an acknowledgement may take on a rate-limited link |
//! | label | the topic that a frame declares to gateways, whose allow lists may exclude it |
//! | `heard`, silent | the time of the last sign of life; unresponsive |
//! | search | announcing this peer at a silent contact's addresses, to get a reply |
//! | copy | the message that takes a publication to one subscription |
//! | transient | of a publication: sent in a *batch*, and neither stored nor retransmitted |
//! | job | a publication that its publisher keeps until one worker has finished it |
//! | page out | to free a saved body from memory, and read it from disk when it is needed |
//!
//! # Guarantees
//!
//! 1. **No duplicates.** A message enters the inbox once. The application gets it again, marked as
//!    a redelivery, only if it rejects the message or restarts before accepting it.
//! 2. **Durability.** A message that is reported as delivered is on the receiver's disk.
//! 3. **Eventual delivery.** A message on the sender's disk arrives before it expires, provided
//!    that a path exists for long enough, directly or through one store-and-forward relay.
//! 4. **At-most-once requests.** A request never runs twice, unless it is marked as repeatable.
//!
//! `tests/mail` checks these on transports with 40 % packet loss and with crashes at any moment.
//!
//! # What acknowledgements prove
//!
//! | signal | proves |
//! |---|---|
//! | a transport accepted the bytes | nothing |
//! | a relay holds the message | that a third party has it, and may lose it |
//! | the receiver's process got it | that it is in memory, where a crash would lose it |
//! | **the receiver's disk has it** | that it has arrived |
//!
//! Only the last counts as delivered. That acknowledgement is sealed, so no other peer can forge
//! it.
//!
//! # Modules
//!
//! Each level imports only those below it, and no layer imports another.
//!
//! | level | module | contents |
//! |---|---|---|
//! | endpoint | `endpoint` | [`Mail`] with the layers, and the calls between them |
//! | layers | `dialling`, `services`, `subscriptions`, `gateways`, `credits`, `pacing`, `flow`, `bundles`, `detached` | the layers that `peerglass-net` documents |
//! | | `layer` | how a layer borrows delivery |
//! | delivery, in `mail` | `identity`, `contacts`, `visitors` | this peer's keys and cards; its contacts; those that were added automatically |
//! | | `sending`, `pacer` | send scheduling, rounds and retransmission; the queue of a slow transport |
//! | | `admission`, `room` | sends that wait for room in the outbox, and in the receiver's inbox |
//! | | `receiving`, `inbox`, `requests` | the receive path; incoming messages; requests and responses |
//! | | `order`, `seen` | when a gap between messages is skipped; the ids that reject duplicates |
//! | | `finished` | how many finished messages and idempotency keys are remembered |
//! | | `presence`, `privacy` | announcements and discovery; the separation of plain and private transports |
//! | | `holding`, `forwarding`, `couriers`, `charging` | store-and-forward, and who pays for it |
//! | | `control`, `copies`, `routed`, `upcalls` | the traffic, routes and notifications of the layers |
//! | data | `config`, `interface`, `sample` | configuration; commands, events and timers; metrics |
//! | | [`card`], `keys`, `seal`, `group`, `member` | identities and encryption; the secret of a group; the states of its members |
//! | | [`frame`], `envelope`, `headers`, `labels` | the wire format, the encrypted envelope inside it, and metadata |
//! | | `outbox`, `paging`, `flight`, `reassembly` | outgoing messages; bodies that wait on disk; fragmentation and reassembly |
//! | | `paths`, `congestion`, `send_window` | path selection; the window of a path, and what waits for it |
//! | | `ledger`, `calendar` | token buckets; timestamps that survive clock corrections |

mod bundles;
mod calendar;
pub mod card;
mod config;
mod congestion;
mod credits;
mod detached;
mod dialling;
#[doc(hidden)]
pub mod endpoint;
mod envelope;
mod flight;
mod flow;
pub mod frame;
mod gateways;
mod group;
mod headers;
mod interface;
#[doc(hidden)]
pub mod internal;
mod keys;
mod labels;
mod layer;
mod ledger;
mod mail;
mod member;
mod outbox;
#[doc(hidden)]
pub mod pacing;
mod paging;
mod paths;
mod reassembly;
mod released;
mod sample;
mod seal;
mod send_window;
#[doc(hidden)]
pub mod services;
mod subscriptions;

pub use card::{Card, CardError, Hint};
pub use config::{Config, Places, Strangers, Tier, TransportInfo};
pub use envelope::{Id, Refusal};
pub use frame::{Frame, Message, Wire};
pub use interface::{Command, Contact, Draft, Event, Letter, State, Timer, Unanswered, Unsent};
pub use keys::PublicKey;
pub use mail::Mail;
pub use paths::{Measured, Path};
pub use released::{Carrier, Public};
