//! SKELETON.

pub(crate) fn payload(_: &[u8]) {}
