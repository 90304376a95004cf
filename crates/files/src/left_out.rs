//! [`LeftOut`], which the results of sharing and of fetching both contain.

use serde::{Deserialize, Serialize};

/// An entry of a directory that was skipped.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct LeftOut {
    /// The path of the skipped entry.
    pub path: String,
    /// The reason why the entry was skipped.
    pub why: String,
    /// Whether it was skipped because its name begins with a dot. It is set only in the process
    /// that imported the share.
    #[serde(skip)]
    #[doc(hidden)]
    pub is_hidden: bool,
}
