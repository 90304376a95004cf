//! Gives `cargo run` the features of the test build, so that the tests reuse what it compiled.
//!
//! Cargo unifies features among the selected packages. One feature more in Tokio would compile
//! everything above Tokio again. This crate is a default member of the workspace, and its manifest
//! enables what only tests and other members need. `cargo xtask check features` keeps it complete.
//!
//! No crate depends on it, so it affects neither wheels, `cargo install` nor users of the libraries.
