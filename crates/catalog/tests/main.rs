//! The integration tests of this crate, in one program so that it is linked once.
//!
//! With `PEERGLASS_LONG=1`, the labs run in full and comparisons with theory use more and
//! longer runs.

mod mesh;
mod mix;
mod radio;
mod support;
