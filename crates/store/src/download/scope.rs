//! [`Scope`]: what an update or a command adds to a plain download.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use super::plan::Selection;
use crate::BlockSource;
use crate::displace::Bin;

/// Options that select the entries of a download and add a source of blocks.
#[derive(Clone, Default)]
pub struct Scope {
    /// The entries to write. Default: all.
    pub only: Option<Arc<Selection>>,
    /// An extra local source of verified blocks, which then need not be fetched.
    pub spare: Option<Arc<dyn BlockSource + RefUnwindSafe>>,
    /// Whether a directory at the output may get more entries, whatever it holds.
    pub may_add: bool,
    /// Whether overwriting applies only to the `.part` of another download.
    pub keeps_output: bool,
    /// The bin of a copy that the output is in. Default: the output's own.
    pub bin: Option<Bin>,
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").finish_non_exhaustive()
    }
}
