//! Conversations on one LAN, without a server.
//!
//! The wire format is LSNP, the Local Social Networking Protocol: short texts in UDP datagrams, one
//! message each, broadcast to find each other and sent straight to talk.
//!
//! ```text
//!   alice ──PROFILE──▶ everybody              "alice is here"
//!   bob   ──PROFILE──▶ alice                  "and so is bob"
//!   alice ──DM───────▶ bob    ⟶ on bob's disk
//!   alice ◀──ACK────── bob                    "delivered"
//! ```
//!
//! [`Chat`] is one person's messenger: it knows who is here, sends what is written until it has
//! arrived, keeps what was said, and says truthfully how far each message came. It owns no socket
//! and no clock, so the same code runs in the simulator, where four of ten packets are lost, and on
//! a real LAN.
//!
//! Other programs speak dialects of LSNP; they are understood as far as they can be. None of them
//! proves who somebody is. Between two peers of this crate messages are signed, and all but
//! announcements are sealed ([`keys`]).
//!
//! | module | holds |
//! |---|---|
//! | [`lines`], [`message`] | the text of a datagram, and what it is about |
//! | [`user`] | user ids and tokens |
//! | [`keys`] | signatures and sealed texts |
//! | [`hosts`] | the one thing that a driver tells beyond the contract |
//! | `people`, `pictures`, `presence` | who somebody is, what they look like, who is here |
//! | `trust` | a friend's name with another key |
//! | `clocks` | clock offsets, and clocks that are set back |
//! | `blocking` | peers that are ignored |
//! | `dialects`, `older` | how other programs are written to |
//! | `inbox`, `outbox` | what comes in; what goes out, until it has arrived |
//! | `posts`, `groups`, `files`, `games`, [`board`] | what people do beside talking to one another |
//! | `relay` | members of a group who have no path to each other |
//! | [`history`] | what was said, on disk |
//! | `talk` | parameters, commands, events |

mod blocking;
pub mod board;
mod chat;
mod clocks;
mod dialects;
mod files;
mod games;
mod groups;
pub mod history;
pub mod hosts;
mod inbox;
pub mod keys;
pub mod lines;
pub mod message;
mod older;
mod outbox;
mod people;
mod pictures;
mod posts;
mod presence;
mod relay;
mod talk;
mod trust;
pub mod user;

pub use chat::Chat;
pub use files::{Arrived, File, Offer, Progress, Share, Stage};
pub use games::View;
pub use history::{Delivery, Entry, What};
pub use hosts::Hosts;
pub use message::{Kind, Message, Wire};
pub use people::{Details, Who};
pub use posts::Posts;
pub use talk::{Command, Config, Contact, Event, Picture, Timer};
