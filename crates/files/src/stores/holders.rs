//! Selects the stores of a data directory that `verify` and `repair` have to visit.

use std::path::Path;

use peerglass_store::parse_cid;

use super::entry::{Entry, EntryKind};
use super::{Store, Stores, locate, overlap, resolved};
use crate::error::Error;
use crate::raw_path::RawPath;

/// A store, and the names to look up in it. No names means all of its content.
pub(crate) type Holder = (Store, Vec<RawPath>);

impl Stores {
    /// Assigns each of `what` to the stores that hold it. Without names, returns all stores.
    ///
    /// A CID or a path in any store takes precedence over a mere file name in another. A name that
    /// no store holds goes to the data directory's own store, which reports it as missing.
    pub(crate) fn holders(&self, what: &[impl AsRef<Path>]) -> Result<Vec<Holder>, Error> {
        let mut holders: Vec<Holder> = self.0.iter().map(|it| (it.clone(), Vec::new())).collect();
        if what.is_empty() {
            return Ok(holders);
        }
        let lists = self.lists()?;
        for argument in what {
            // Make a path absolute, and leave a CID as it is.
            let path = locate(argument.as_ref()).path();
            let mut found = [is_at, has_file_name].into_iter().map(|matches| {
                let holds = |index: &usize| lists[*index].iter().any(|entry| matches(entry, &path));
                (0..lists.len()).filter(holds).collect::<Vec<_>>()
            });
            for index in found.find(|some| !some.is_empty()).unwrap_or(vec![0]) {
                holders[index].1.push(RawPath::of(&path));
            }
        }
        holders.retain(|(_, names)| !names.is_empty());
        Ok(holders)
    }

    /// Returns the CIDs of shares whose files another store holds under another CID.
    pub(crate) fn conflicting(&self) -> Result<Vec<Holder>, Error> {
        let mut lists = self.lists()?;
        for list in &mut lists {
            list.retain(|entry| entry.kind != EntryKind::Copied);
        }
        let mut holders = Vec::new();
        for (index, list) in lists.iter().enumerate() {
            let is_conflicting = |ours: &&Entry| {
                let others = lists
                    .iter()
                    .enumerate()
                    .filter(|(other, _)| *other != index);
                others.flat_map(|(_, list)| list).any(|theirs| {
                    theirs.cid != ours.cid && overlap(theirs.path.as_ref(), ours.path.as_ref())
                })
            };
            let cids = list.iter().filter(is_conflicting);
            let names: Vec<_> = cids.map(|entry| RawPath::of(entry.cid.as_ref())).collect();
            holders.extend((!names.is_empty()).then_some((self.0[index].clone(), names)));
        }
        Ok(holders)
    }

    /// Returns the complete entries of each store, or nothing if there is only one store.
    fn lists(&self) -> Result<Vec<Vec<Entry>>, Error> {
        if self.0.len() == 1 {
            return Ok(Vec::new());
        }
        let list = |store: &Store| {
            let mut list = store.list()?;
            list.retain(|entry| entry.kind != EntryKind::Unfinished);
            Ok(list)
        };
        self.0.iter().map(list).collect()
    }
}

/// Returns whether `what` is the entry's CID, or a path at or below a share or download.
fn is_at(entry: &Entry, what: &Path) -> bool {
    let cid = what.to_str().and_then(|text| parse_cid(text).ok());
    let location = Path::new(&entry.path);
    let is_inside = what.starts_with(location) || resolved(what).starts_with(resolved(location));
    cid.is_some_and(|cid| cid.to_string() == entry.cid)
        || entry.kind != EntryKind::Copied && is_inside
}

/// Returns whether `what` has the entry's file name.
fn has_file_name(entry: &Entry, what: &Path) -> bool {
    Path::new(&entry.path).file_name() == what.file_name()
}
