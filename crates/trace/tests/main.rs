//! The integration tests of this crate, in one program so that it is linked once.

mod cells;
mod exports;
mod released;
mod replay;
mod round_trip;
