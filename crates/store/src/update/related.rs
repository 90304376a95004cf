//! Copies inside each other: a part of a copy can be fetched by its own path, and then has a record
//! of its own.

use std::path::Path;
use std::sync::Arc;

use super::origin::Origin;
use super::record::{Record, Records};
use crate::paths::{exists, under};
use crate::tree::Entry;

impl Records {
    /// Adds to `record` what the sender of `origin` has delivered to the same files through a copy
    /// above or below. An update would otherwise take those files for the user's edits.
    pub fn add_related(&self, record: &mut Record, origin: &Origin) {
        let here = record.destination.clone();
        for there in self.destinations().filter(|it| *it != here) {
            if let Ok(subpath) = here.strip_prefix(&there) {
                let outer = self.at(&there);
                if is_part(&outer.origin, subpath, origin) {
                    let is_new = record.is_empty();
                    for (path, entry) in &outer.entries {
                        if let Ok(ours) = path.strip_prefix(subpath) {
                            if is_new {
                                record.entries.insert(ours.to_owned(), entry.clone());
                            }
                            record.add_version(ours, entry, outer.originals.contains(path));
                        }
                    }
                }
            } else if let Ok(subpath) = there.strip_prefix(&here) {
                let inner = self.at(&there);
                if is_part(origin, subpath, &inner.origin) {
                    for (path, entry) in &inner.entries {
                        let is_original = inner.originals.contains(path);
                        record.add_version(&under(subpath, path), entry, is_original);
                    }
                }
            }
        }
    }
}

impl Record {
    /// Accepts `entry` as the base of `path` if the file turns out to match it, as with an intent.
    /// A path that this record lacks may be of another share, and must not be removed.
    fn add_version(&mut self, path: &Path, entry: &Arc<Entry>, is_original: bool) {
        let Some(known) = self.entries.get(path) else {
            return;
        };
        if is_original {
            self.originals.insert(path.to_owned());
        }
        if known != entry && exists(&under(&self.destination, path)).unwrap_or(false) {
            let intent = self.intents.entry(path.to_owned());
            intent.or_insert_with(|| Some(entry.clone()));
        }
    }
}

/// Returns whether `inner` is the entry `subpath` of what `outer` is.
fn is_part(outer: &Origin, subpath: &Path, inner: &Origin) -> bool {
    let parts = outer.part.as_ref().zip(inner.part.as_ref());
    outer.sender.is_some()
        && outer.sender == inner.sender
        && parts.is_some_and(|(outer, inner)| Path::new(outer).join(subpath) == Path::new(inner))
}
