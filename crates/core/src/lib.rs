//! The sans-IO contract between a protocol and its driver.
//!
//! A peer-to-peer protocol defines how *one* peer reacts to an input: a message arrives, a timer
//! fires, or the local application issues a command. In Peerglass a protocol is written once, as a
//! sans-IO state machine. A driver supplies I/O, time and randomness:
//!
//! ```text
//!                 inputs: start, message, timer, command, unreachable
//!                                      │
//!   ┌──────────────┐          ┌────────▼────────┐          ┌──────────────┐
//!   │  simulator   │ ───or─── │    Protocol     │ ───or─── │  real node   │
//!   │ virtual time │          │  (this crate's  │          │ libp2p, disk │
//!   └──────────────┘          │      trait)     │          └──────────────┘
//!                             └────────┬────────┘
//!                                      │
//!                 effects: save, send, wake, event, step   (pushed into a Sink)
//! ```
//!
//! Both drivers exchange only inputs and effects with the protocol, so the code that runs in the
//! simulator is the code that transfers real files.
//!
//! # The contract
//!
//! [`protocol`] states the eight rules that every protocol and every driver follows.
//!
//! # Terms
//!
//! A protocol names a peer by a *handle*, an index that is local to its driver ([`Peer`]). The peer
//! table ([`PeerKeys`]) maps handles to keys.
//!
//! A driver can write a trace of a run, whose entries are *records*; the *replay viewer* animates
//! it. A *step* is a trace event in which a protocol logs a decision. It belongs to an *operation*:
//! one execution of an algorithm, such as a lookup. [`Told`] is a step with its operation. A
//! *scenario* is a file that describes a simulation.
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`protocol`] | the [`Protocol`] trait and the rules of the contract |
//! | [`context`] | [`Cx`], a handler's context, and composition of protocols |
//! | [`effect`] | [`Effect`] and [`Sink`] |
//! | [`saved`] | [`Saved`], persistent state that survives a crash |
//! | [`describe`] | structured descriptions of messages, commands, events and steps |
//! | [`show`] | [`Show`]: the fields of a peer's state that the replay viewer displays |
//! | [`value`] | the values of the fields in records |
//! | [`key`] | 256-bit keys and the XOR metric |
//! | [`time`] | [`Time`], nanoseconds on the peer's own clock |
//! | [`rng`] | [`Rng`], seeded randomness |
//! | [`codec`] | [`Codec`]: the wire format of a protocol's messages |
//! | [`message`] | `#[derive(Message)]`: description, layout and codec from one declaration |
//! | [`wire`] | varints, frames and protobuf fields for hand-written codecs |
//! | [`layout`] | which bytes of a message are which field |
//! | [`plain`] | escaping of terminal control characters in untrusted text |
//! | [`mod@prefetch`] | cache prefetch hints |

// Hidden modules are shared by the crates of this workspace, and not part of the stable API.
pub mod codec;
pub mod context;
pub mod describe;
pub mod effect;
#[doc(hidden)]
pub mod internal;
pub mod key;
pub mod layout;
pub mod message;
pub mod plain;
pub mod prefetch;
pub mod protocol;
pub mod rng;
pub mod saved;
pub mod show;
pub mod text;
pub mod time;
pub mod value;
pub mod wire;

pub use codec::{Codec, PacketView};
pub use context::{Acquaintances, Compose, Cx, Group, Known, PeerKeys};
pub use describe::{Describe, Field, Fields};
pub use effect::{Effect, Outcome, Sink, Told};
pub use key::{Distance, Key, KeySeed};
pub use message::Message;
pub use peerglass_derive::{Describe, Message};
pub use prefetch::{prefetch, prefetch_lines};
pub use protocol::{Ahead, Operation, Peer, Protocol};
pub use rng::Rng;
pub use saved::{Name, Save, Saved};
pub use show::{Show, Shown};
pub use time::Time;
pub use value::{ToValue, Value, ValueRef};
