//! The integration tests of this crate, in one program so that it is linked once.

mod invocation;
mod model;
mod ping;
