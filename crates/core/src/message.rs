//! `#[derive(Message)]`: a message's description, field layout and codec from one declaration.
//!
//! ```
//! use peerglass_core::codec::SimulatedPeers;
//! use peerglass_core::{Codec, Describe, Key, Message, Peer};
//!
//! #[derive(Clone, Debug, PartialEq, Message)]
//! #[message(protocol = "lookup")]
//! enum Lookup {
//!     Ping(u64),
//!     FindNode { target: Key },
//!     Nodes { closer: Vec<Peer>, value: Option<Vec<u8>> },
//! }
//!
//! let (codec, mut peers, mut bytes) = (Lookup::codec(), SimulatedPeers::default(), Vec::new());
//! codec.encode(&Lookup::Ping(7), &peers, &mut bytes);
//! assert_eq!(bytes, [0x0a, 2, 0x08, 7]); // variant 1, two bytes: field 1 is 7
//! assert_eq!(codec.decode(&bytes, &mut peers), Ok(Lookup::Ping(7)));
//! assert_eq!(Lookup::Ping(7).name(), "PING");
//! ```
//!
//! Timers, commands and events never cross the network. For them, `#[derive(Describe)]` takes the
//! same declarations and implements only [`Describe`](crate::Describe).
//!
//! # Declarations
//!
//! Both macros take a struct or an enum without generic parameters. A struct or variant has named
//! fields, one unnamed field, or none. In records, `FindNode` is `FIND_NODE` as a message and
//! `find_node` otherwise; an unnamed field is named after its struct or variant.
//!
//! | option on the type | meaning |
//! |---|---|
//! | `#[message(protocol = "name")]` | The protocol's name in records and stream names. A type without it has no codec, but can be a field of another message. |
//! | `#[message(crate = "path")]` | The path of `peerglass::protocol` or `peerglass_core`, if the dependency was renamed. |
//!
//! # Wire format
//!
//! A message is a protobuf message ([`crate::wire`]). The fields of a struct are numbered from 1
//! in declaration order. An enum is a `oneof`: its variants are numbered likewise, and each is an
//! embedded message that holds the variant's fields.
//!
//! | field type | encoding |
//! |---|---|
//! | `bool`, `u8`, `u16`, `u32`, `u64` | varint; a value out of range is an error |
//! | [`Time`](crate::Time), `Duration` | varint of nanoseconds; a `Duration` saturates at 584 years |
//! | `f64` | eight bytes, little-endian |
//! | `String`, `Vec<u8>`, `[u8; N]`, [`Key`](crate::Key) | length and bytes; invalid UTF-8 or a wrong length is an error |
//! | [`Peer`](crate::Peer) | embedded message with the id and addresses ([`put_peer`](crate::codec::put_peer)) |
//! | a type that derives `Message` | embedded message |
//! | `Option<T>` of the above | omitted if `None` |
//! | `Vec<T>` of the above | one field for each element, not packed |
//!
//! Fields other than `Option<T>` and `Vec<T>` are always written, and a decoder requires them. It
//! skips unknown fields, takes the last occurrence of a field or variant that appears twice, and
//! rejects an enum without a known variant. To stay compatible with older peers, append `Option<T>`
//! or `Vec<T>` fields; never reorder or remove fields or variants.
//!
//! A decoder does not panic and does not allocate by a claimed length: its time and memory are
//! linear in the input. A type that contains itself would let the sender choose the depth of
//! recursion, so the compiler rejects it as a cycle:
//!
//! ```compile_fail,E0391
//! #[derive(peerglass_core::Message)]
//! struct Tree {
//!     children: Vec<Tree>,
//! }
//! ```
//!
//! For other field types, or a format that a specification fixes, implement [`Codec`] and
//! `Describe` by hand.
//!
//! ```compile_fail,E0277
//! #[derive(peerglass_core::Message)]
//! struct Offset(i64);
//! ```

mod field;

use core::marker::PhantomData;

use self::field::Body;
use crate::Codec;
use crate::layout::Format;
use crate::wire::{Directory, WireError};

/// A protocol's message type with a derived codec. See the [module documentation](self).
#[diagnostic::on_unimplemented(
    note = "add `#[derive(Message)]` and `#[message(protocol = \"name\")]` to `{Self}`"
)]
pub trait Message: Body + 'static {
    /// The protocol's name.
    const PROTOCOL: &'static str;

    /// Returns the codec, for the simulator's `Frames::of` or a node's `run`.
    #[must_use]
    fn codec() -> impl Codec<Message = Self> + Copy + 'static {
        Derived(PhantomData)
    }
}

struct Derived<M>(PhantomData<fn() -> M>);

impl<M> Clone for Derived<M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M> Copy for Derived<M> {}

impl<M: Message> Codec for Derived<M> {
    type Message = M;

    fn name(&self) -> &'static str {
        M::PROTOCOL
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        const { &[(M::PROTOCOL, M::FORMAT)] }
    }

    fn encode(&self, message: &M, peers: &dyn Directory, out: &mut Vec<u8>) {
        message.put_body(peers, out);
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<M, WireError> {
        M::take_body(body, peers)
    }
}

/// The re-exports of `peerglass::protocol`: the traits, with macros that expand to paths in that
/// module.
#[doc(hidden)]
pub mod facade {
    pub use peerglass_derive::{FacadeDescribe as Describe, FacadeMessage as Message};

    pub use super::Message;
    pub use crate::describe::Describe;
}

/// Items that the macro expansions refer to. Not part of the public API.
#[doc(hidden)]
pub mod __private {
    pub use super::Message;
    pub use super::field::*;
    pub use crate::describe::{Describe, Fields};
    pub use crate::layout::{Format, Holds, Known};
    pub use crate::wire::{Directory, WireError};
}
