//! Which stores of a data directory `verify` and `repair` have to visit.

use std::path::Path;

use peerglass_store::parse_cid;

use super::everywhere::Stores;
use super::others::{overlap, resolved};
use super::{COPIED, Opened, Shown, UNFINISHED, meant};
use crate::background::Name;
use crate::failure::Failure;

/// A store, and the names to look up in it. Without names, all that it holds is meant.
pub(crate) type Holder<'a> = (&'a Opened, Vec<Name>);

impl Stores {
    /// Assigns each of `what` to the stores that hold it. Without names, returns all stores.
    ///
    /// A CID or a path in any store takes precedence over a mere file name in another. What no
    /// store holds goes to the data directory's own, which reports that.
    pub(crate) fn holders(&self, what: &[impl AsRef<Path>]) -> Result<Vec<Holder<'_>>, Failure> {
        let mut holders: Vec<Holder<'_>> = self.0.iter().map(|it| (it, Vec::new())).collect();
        if what.is_empty() {
            return Ok(holders);
        }
        let lists = self.lists()?;
        for typed in what {
            let path = meant(typed.as_ref()).path();
            let mut found = [is_at, is_called].into_iter().map(|is_meant| {
                let holds = |at: &usize| lists[*at].iter().any(|shown| is_meant(shown, &path));
                (0..lists.len()).filter(holds).collect::<Vec<_>>()
            });
            for at in found.find(|some| !some.is_empty()).unwrap_or(vec![0]) {
                holders[at].1.push(Name::of(&path));
            }
        }
        holders.retain(|(_, names)| !names.is_empty());
        Ok(holders)
    }

    /// Returns the CIDs of shares whose files another store holds under another CID.
    pub(crate) fn contested(&self) -> Result<Vec<Holder<'_>>, Failure> {
        let mut lists = self.lists()?;
        for list in &mut lists {
            list.retain(|shown| shown.kind != COPIED);
        }
        let mut holders = Vec::new();
        for (at, list) in lists.iter().enumerate() {
            let is_contested = |ours: &&Shown| {
                let others = lists.iter().enumerate().filter(|(other, _)| *other != at);
                others.flat_map(|(_, list)| list).any(|theirs| {
                    theirs.cid != ours.cid && overlap(theirs.path.as_ref(), ours.path.as_ref())
                })
            };
            let cids = list.iter().filter(is_contested);
            let names: Vec<_> = cids.map(|shown| Name::of(shown.cid.as_ref())).collect();
            holders.extend((!names.is_empty()).then_some((&self.0[at], names)));
        }
        Ok(holders)
    }

    /// Returns what is complete in each store, or nothing if there is only one store.
    fn lists(&self) -> Result<Vec<Vec<Shown>>, Failure> {
        if self.0.len() == 1 {
            return Ok(Vec::new());
        }
        let list = |store: &Opened| {
            let mut list = store.list()?;
            list.retain(|shown| shown.kind != UNFINISHED);
            Ok(list)
        };
        self.0.iter().map(list).collect()
    }
}

fn is_at(shown: &Shown, what: &Path) -> bool {
    let cid = what.to_str().and_then(|text| parse_cid(text).ok());
    let place = Path::new(&shown.path);
    let is_inside = what.starts_with(place) || resolved(what).starts_with(resolved(place));
    cid.is_some_and(|cid| cid.to_string() == shown.cid) || shown.kind != COPIED && is_inside
}

fn is_called(shown: &Shown, what: &Path) -> bool {
    Path::new(&shown.path).file_name() == what.file_name()
}
