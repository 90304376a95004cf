//! The integration tests of this crate, in one program so that it is linked once.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod discovery;
mod swim;
