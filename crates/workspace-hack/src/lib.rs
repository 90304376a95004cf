//! Gives `cargo run` the features of the test build, so that the tests reuse what it compiled.
//!
//! Cargo unifies features among the selected packages. One feature more in Tokio would compile
//! everything above Tokio again. This crate is a default member of the workspace, and its manifest
//! enables what only tests and other members need. `cargo xtask check features` keeps it complete.
//!
//! No crate depends on it, so it affects neither wheels, `cargo install` nor users of the libraries.

// Cargo warns of a dependency that the code does not name.
#[cfg(target_os = "linux")]
use mimalloc as _;
use {
    clap as _, indexmap as _, libp2p as _, peerglass as _, peerglass_ble as _,
    peerglass_store as _, peerglass_trace as _, regex_syntax as _, semver as _, serde_core as _,
    serde_json as _, siphasher as _, tokio as _, x25519_dalek as _, yasna as _,
};
