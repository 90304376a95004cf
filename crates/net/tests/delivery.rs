//! Priorities, pacing and back-pressure, and whom a broadcast reaches.

mod back_pressure;
mod broadcasts;
mod priorities;
