//! Short transfer codes (SPAKE2) and share listings.
//!
//! A *share* is a set of files that a peer offers. Its *ticket* holds everything needed to fetch
//! it, but is too long to read aloud. This crate provides two ways to obtain one:
//!
//! ```text
//!   "417 ocean violin"        a code: any peer that knows it receives the ticket
//!   "what is there?"          a query to nearby peers, which answer with their listed shares
//! ```
//!
//! | module | contents |
//! |---|---|
//! | [`code`] | generation, formatting and lenient parsing of codes |
//! | [`handover`] | the protocol that exchanges a code for a ticket, and limits guessing |
//! | [`listing`] | the protocol that lists the shares of nearby peers |
//! | [`parcel`] | the payload of both: names, sizes and tickets |
//!
//! The *giver* creates a code, and the *taker* redeems it. A peer's *neighbours* are the other
//! peers that it knows to run the same protocol. These protocols treat a ticket as opaque text.

pub mod code;
pub mod handover;
#[doc(hidden)]
pub mod internal;
pub mod listing;
pub mod parcel;

mod neighbours;
mod proof;

pub use code::{Code, CodeError};
pub use handover::Handover;
pub use listing::Listing;
pub use parcel::{Item, Parcel};
