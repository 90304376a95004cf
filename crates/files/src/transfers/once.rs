//! Records which shares end with their code (*temporary* shares, as opposed to *permanent* ones).
//! `share::once` ends them.

use std::path::PathBuf;

use peerglass_node::codes::Code;
use peerglass_store::Cid;

use super::table::Table;

impl Table {
    /// Records that a share was made for `code`, and whether it `is_permanent` nevertheless.
    pub(crate) fn shared_once(&mut self, code: &Code, share: (PathBuf, Cid), is_permanent: bool) {
        match self.issued(code) {
            Some(issued) if is_permanent => issued.has_permanent = true,
            Some(issued) => issued.temporary.push(share),
            None => {}
        }
    }

    /// Notes that the node will stop when the receivers of `code` have received or declined its
    /// shares.
    pub(crate) fn stops_after(&mut self, code: &Code) {
        if let Some(issued) = self.issued(code) {
            issued.ends_node = true;
        }
    }

    /// Records a permanent share, which no code may end.
    pub(crate) fn shared(&mut self, share: &(PathBuf, Cid)) {
        for issued in &mut self.codes {
            issued.has_permanent |= issued.temporary.contains(share);
            issued.temporary.retain(|temporary| temporary != share);
        }
    }

    /// Returns the temporary shares of the codes that `picked` accepts. Its argument is whether the
    /// code has ended.
    pub(crate) fn temporary(&self, picked: fn(bool) -> bool) -> Vec<(PathBuf, Cid)> {
        let codes = self.codes.iter().filter(|it| !it.temporary.is_empty());
        let codes = codes.filter(|it| picked(it.ending().is_some()));
        codes.flat_map(|it| it.temporary.clone()).collect()
    }
}
