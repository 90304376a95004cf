//! Integration tests of `peerglass-core`.

// Stands in for the `peerglass` crate, which the facade macros name.
extern crate self as peerglass;
use peerglass_core as protocol;

mod derive;
mod traits;
