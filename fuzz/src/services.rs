//! SKELETON.

pub(crate) fn service(_: &[u8]) {}
