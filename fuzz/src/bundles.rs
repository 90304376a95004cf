//! SKELETON.

pub(crate) fn bundle(_: &[u8]) {}

pub(crate) fn detached(_: &[u8]) {}
