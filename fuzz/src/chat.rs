//! SKELETON.

pub(crate) fn chat(_: &[u8]) {}
