//! Serverless chat on a LAN.
//!
//! The wire format is LSNP, the Local Social Networking Protocol: one short text message per UDP
//! datagram, broadcast for discovery and unicast for conversations. In this crate, "the RFC" is the
//! specification of LSNP.
//!
//! ```text
//!   alice ──PROFILE──▶ broadcast              "alice is here"
//!   bob   ──PROFILE──▶ alice                  "and so is bob"
//!   alice ──DM───────▶ bob    ⟶ on bob's disk
//!   alice ◀──ACK────── bob                    "delivered"
//! ```
//!
//! [`Chat`] is one user's messenger. It tracks presence, retransmits messages until they are
//! acknowledged, stores the history, and reports each message's delivery state. It is a sans-IO
//! state machine, so the same code runs on a real LAN and in the simulator, where it is tested with
//! 40 % packet loss.
//!
//! Other programs implement dialects of LSNP, which are parsed on a best-effort basis. None of them
//! authenticates the sender. Between two peers of this crate, messages are signed, and all except
//! announcements are encrypted (*sealed*; see [`keys`]). A peer *that signs* therefore runs this
//! crate ([`Who::is_ours`]), and *other programs* are all other implementations. A peer is
//! *present* (online) from its first message until it leaves or reaches the idle timeout.
//!
//! | term | meaning |
//! |---|---|
//! | driver | the code that runs `Chat` and performs its I/O |
//! | user id, label | `name@host`; the shortest unambiguous name of a peer |
//! | line | one `KEY: VALUE` pair of a message, written with that space (*spaced*) or without (*tight*) |
//! | token | an LSNP line with a user id, an expiry time and a scope |
//! | entry | a numbered item of the history: a message, or an action (`What::Deed`) |
//! | draft | an outgoing message whose sender, recipient and token are not filled in yet |
//! | decline | to answer with a negative acknowledgement, which stops retransmission |
//! | share | a file offer whose content the drivers transfer outside this protocol |
//! | remote contact, mail service | a user outside the LAN; the driver's reliable messaging, which reaches such users |
//! | older dialect, legacy | that of one program, which has its own discovery and no acknowledgements |
//! | `Config::patience` | the maximum time that a message stays in the outbox |
//! | `Key::of(bytes).high()` | a 64-bit hash, truncated from SHA-256 |
//!
//! | module | contents |
//! |---|---|
//! | [`lines`], [`message`] | the text of a datagram, and the message that it encodes |
//! | [`user`] | user ids and tokens |
//! | [`keys`] | signatures and encryption |
//! | [`hosts`] | the driver's mapping from peer handles to IP addresses |
//! | `people`, `roster` | identities; presence, group membership and the path to each peer |
//! | `trust` | key changes of a known contact |
//! | `blocking` | blocked peers |
//! | `legacy` | discovery in an older dialect |
//! | `inbox`, `outbox` | incoming messages; outgoing messages until they are acknowledged |
//! | `posts`, `groups`, `files`, `games`, [`board`] | features beyond direct messages |
//! | `held` | group messages that wait for an invitation |
//! | `remote` | contacts outside the LAN, whose messages go through a mail service |
//! | [`history`] | the message history on disk |
//! | `account` | contacts and history of a chat that runs on another protocol |
//! | `interface` | configuration, commands, events |

// For the mesh chat of `peerglass-net`; not part of the stable API.
#[doc(hidden)]
pub mod account;
mod blocking;
pub mod board;
mod chat;
mod files;
mod games;
mod groups;
mod held;
pub mod history;
pub mod hosts;
mod inbox;
mod interface;
#[doc(hidden)]
pub mod internal;
pub mod keys;
mod legacy;
pub mod lines;
pub mod message;
mod outbox;
mod people;
mod posts;
#[doc(hidden)]
pub mod remote;
mod roster;
mod trust;
pub mod user;

pub use chat::Chat;
pub use files::{Arrived, File, Offer, Progress, Share, Stage};
pub use games::View;
pub use history::{Delivery, Entry, What};
pub use hosts::Hosts;
pub use interface::{Command, Config, Event, Picture, Timer};
pub use message::{Kind, Message, Wire};
pub use people::{Contact, Details, Who};
pub use posts::Posts;
