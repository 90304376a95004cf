//! The integration tests of this crate, in one program so that it is linked once.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod addresses;
mod anonymous;
mod bluetooth;
mod covert;
mod credits;
mod delivery;
mod failures;
mod flushing;
mod gateways;
mod groups;
mod killed;
mod kit;
mod mesh;
mod mix;
mod paging;
mod payloads;
mod services;
mod subscriptions;
mod support;
mod together;
mod tor;
mod transports;
