//! SKELETON.

pub(crate) fn frame(_: &[u8]) {}

pub(crate) fn parcel(_: &[u8]) {}
