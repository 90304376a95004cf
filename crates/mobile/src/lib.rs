//! The mobile bridge.

uniffi::setup_scaffolding!();
