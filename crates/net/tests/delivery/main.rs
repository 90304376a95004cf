//! Priorities, pacing and back-pressure, and whom a broadcast reaches.
#![allow(clippy::unwrap_used, reason = "a test")]

mod back_pressure;
mod broadcasts;
mod priorities;
