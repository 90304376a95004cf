//! The integration tests of this crate, in one program so that it is linked once.
//!
//! With `PEERGLASS_LONG=1`, they generate many more scenarios.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail by panicking")]

mod frames;
mod index;
mod memory;
mod repeat;
mod scenarios;
mod views;
mod window;
