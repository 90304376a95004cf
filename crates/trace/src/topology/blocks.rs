//! Distinguishes data blocks from index blocks. The root and index blocks of a file only list other
//! blocks; every downloader gets them, so they would show the publisher as serving all peers alike.

use peerglass_core::Value;

use crate::filter::Look;

/// Returns whether `step`, which is named `block`, is about a non-leaf block of a file's Merkle
/// DAG. It needs the step's contents.
#[doc(hidden)]
pub fn is_index_block<L: Look + ?Sized>(step: &L) -> bool {
    matches!(step.field("cid").as_deref(), Some(Value::Text(cid)) if is_index(cid))
}

/// Returns whether the text of a CID is that of version 1 with the codec `dag-pb`. A version 0 CID
/// cannot be classified, because its leaves have that codec too.
pub(crate) fn is_index(cid: &str) -> bool {
    cid.starts_with("bafy")
}
