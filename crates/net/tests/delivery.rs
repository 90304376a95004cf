//! Priorities, pacing, back-pressure, redelivery, and the recipients of broadcasts.

mod back_pressure;
mod broadcasts;
mod priorities;
mod redelivery;
mod strangers;
mod waiting;
