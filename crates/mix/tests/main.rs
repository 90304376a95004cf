//! The integration tests of this crate, in one program so that it is linked once.

mod attacks;
mod delivery;
mod directory;
mod sphinx;
mod support;
