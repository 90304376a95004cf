//! Priorities, pacing, back-pressure and redelivery, and whom a broadcast reaches.

mod back_pressure;
mod broadcasts;
mod priorities;
mod redelivery;
mod waiting;
