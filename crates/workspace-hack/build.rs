//! Cargo warns of a dependency that the code does not name.

use {memchr as _, serde_core as _, syn as _};

fn main() {}
