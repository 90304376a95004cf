//! The integration tests of this crate, in one program so that it is linked once.
//!
//! With `PEERGLASS_LONG=1`, the labs run in full and comparisons with theory use more and
//! longer runs.

mod can;
mod choking;
mod duplicates;
mod epidemic;
mod mesh;
mod mix;
mod pow;
mod radio;
mod rows;
mod seeds;
mod support;
