//! SKELETON.

pub(crate) fn address(_: &[u8]) {}
