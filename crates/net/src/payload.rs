//! SKELETON.

use bytes::Bytes;

/// A body and its content type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payload {
    pub(crate) body: Bytes,
    pub(crate) content_type: Option<String>,
}
