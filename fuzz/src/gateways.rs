//! SKELETON.

pub(crate) fn route(_: &[u8]) {}
