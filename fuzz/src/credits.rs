//! SKELETON.

pub(crate) fn ticket(_: &[u8]) {}
