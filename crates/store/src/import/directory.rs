//! Imports directory trees: children first, entries sorted by name.

use std::collections::BTreeSet;
use std::fs::{self, FileType, Metadata as Stat};
use std::io;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use super::left_out::{OrLeaveOut, Stop};
use super::{Import, ImportError, ImportOptions, LeftOut, Why};
use crate::dag_pb::{PbLink, PbNode};
use crate::hamt::{self, SHARD_ABOVE, write_node};
use crate::hash::cid_of;
use crate::notes::put_unread;
use crate::parity::backup::original_name;
use crate::platform::name_bytes;
use crate::unixfs::{Entry, Kind, NodeData, safe_name, symlink_block};
use crate::{BlockSink, HashKind, Link, NodeBlock, own};

/// Deeper trees are refused, so that neither making nor reading them can exhaust the stack.
pub(crate) const MAX_DEPTH: usize = 256;

impl Import<'_> {
    /// Imports the path that the user named. This is the only place where a link is followed.
    pub(super) fn root(&mut self, path: &Path) -> Result<Link, ImportError> {
        if own::belongs_to_a_node(path) {
            return Err(ImportError::Own(path.to_owned()));
        }
        let result = match fs::metadata(path).or_leave_out() {
            Ok(stat) => self.entry(path, stat.file_type(), 0),
            Err(stop) => Err(stop),
        };
        result.map_err(|stop| match stop {
            Stop::Skip(Why::Special) => ImportError::NotAFile(path.to_owned()),
            Stop::Skip(why) => why.into_error(path),
            Stop::Abort(error) => error,
        })
    }

    fn entry(&mut self, path: &Path, kind: FileType, depth: usize) -> Result<Link, Stop> {
        if kind.is_dir() {
            self.directory(path, depth)
        } else if kind.is_symlink() {
            self.symlink(path)
        } else if kind.is_file() {
            self.file(path)
        } else {
            Err(Stop::Skip(Why::Special))
        }
    }

    fn directory(&mut self, path: &Path, depth: usize) -> Result<Link, Stop> {
        if own::is_data_directory(path) {
            return Err(Stop::Skip(Why::Own));
        }
        let stat = fs::metadata(path).or_leave_out()?;
        self.check_allowed(path, &stat)?;
        let children = children(path).or_leave_out()?;
        if depth >= MAX_DEPTH {
            return Err(Stop::Skip(Why::TooDeep));
        }
        let backups = backups(&children);
        let mut entries = Vec::new();
        let mut unread = Vec::new();
        for Child { name, path, kind } in children {
            if (self.sink).excludes(&path, kind.is_ok_and(|kind| kind.is_dir())) {
                continue;
            }
            let result = match kind {
                _ if backups.contains(&name) => Err(Stop::Skip(Why::Kept)),
                _ if !self.options.hidden && is_hidden(&name) => Err(Stop::Skip(Why::Hidden)),
                _ if !safe_name(&name) => Err(Stop::Skip(Why::Name)),
                Ok(kind) => self.entry(&path, kind, depth + 1),
                Err(why) => Err(Stop::Skip(why)),
            };
            match result {
                Ok(Link { cid, size }) => {
                    self.imported.hidden += u64::from(is_hidden(&name));
                    entries.push(Entry { name, cid, size });
                }
                Err(Stop::Skip(why)) => {
                    unread.extend(matches!(why, Why::Unreadable(_) | Why::Changed).then_some(name));
                    self.imported.left_out.push(LeftOut { path, why });
                }
                Err(stop) => return Err(stop),
            }
        }
        self.imported.entries += 1;
        self.sink.directory(path);
        let mut metadata = Vec::new();
        self.options.metadata_of(&stat).put(&mut metadata);
        put_unread(&unread, &mut metadata);
        let link = write_directory(entries, &metadata, self.options.hash, &mut self.sink)?;
        Ok(link)
    }

    fn symlink(&mut self, path: &Path) -> Result<Link, Stop> {
        let target = fs::read_link(path).or_leave_out()?;
        let target = name_bytes(target.as_os_str()).ok_or(Stop::Skip(Why::Name))?;
        let portable = |byte| {
            if byte == MAIN_SEPARATOR as u8 {
                b'/'
            } else {
                byte
            }
        };
        let target: Vec<u8> = target.into_iter().map(portable).collect();
        let bytes = symlink_block(&target);
        let link = Link {
            cid: cid_of(crate::cid::DAG_PB, self.options.hash, &bytes),
            size: bytes.len() as u64,
        };
        self.sink.node(NodeBlock {
            cid: link.cid,
            bytes: bytes.into(),
            links: &[],
        })?;
        self.imported.entries += 1;
        Ok(link)
    }

    /// Asks the sink whether the entry must not be shared: see [`BlockSink::refuses`].
    pub(super) fn check_allowed(&self, path: &Path, stat: &Stat) -> Result<(), Stop> {
        match self.sink.refuses(path, stat) {
            Some(why) => Err(Stop::Skip(why)),
            None => Ok(()),
        }
    }
}

/// Writes a directory of `entries` that are sorted by name. `metadata` is encoded.
pub(crate) fn write_directory(
    entries: Vec<Entry>,
    metadata: &[u8],
    hash: HashKind,
    sink: &mut dyn BlockSink,
) -> Result<Link, ImportError> {
    let mut message = NodeData::new(Kind::Directory).encode();
    message.extend(metadata);
    let links = entries.iter().map(|entry| {
        PbLink::named(
            entry.name.clone(),
            Link {
                cid: entry.cid,
                size: entry.size,
            },
        )
    });
    let node = PbNode {
        links: links.collect(),
        data: Some(message),
    };
    if node.encoded_len() > SHARD_ABOVE {
        hamt::build(entries, metadata, hash, sink)
    } else {
        Ok(write_node(&node, hash, sink)?)
    }
}

/// An entry of a directory on disk.
struct Child {
    /// Empty if the name has no portable encoding.
    name: Vec<u8>,
    path: PathBuf,
    kind: Result<FileType, Why>,
}

/// Lists a directory without bins, sorted by name: the file system's own order is not reproducible.
fn children(path: &Path) -> io::Result<Vec<Child>> {
    let mut children = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        children.push(Child {
            name: name_bytes(&entry.file_name()).unwrap_or_default(),
            path: entry.path(),
            kind: entry.file_type().map_err(|error| Why::of(&error)),
        });
    }
    children.retain(|child| !own::is_reserved(&child.name));
    children.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    Ok(children)
}

/// Returns the names of the backups that a repair left next to repaired files.
fn backups(children: &[Child]) -> BTreeSet<Vec<u8>> {
    let exists = |name: &[u8]| {
        let found = children.binary_search_by(|child| child.name.as_slice().cmp(name));
        found.is_ok()
    };
    let backups = children.iter().filter(|child| {
        let is_file = child.kind.is_ok_and(|kind| kind.is_file());
        is_file && original_name(&child.name).is_some_and(exists)
    });
    backups.map(|child| child.name.clone()).collect()
}

fn is_hidden(name: &[u8]) -> bool {
    name.starts_with(b".")
}

/// A predicate that excludes an entry, given its path and whether it is a directory.
pub(crate) type Excludes<'a> = &'a (dyn Fn(&Path, bool) -> bool + Sync);

/// Returns the total size of the files that an import would read, without those that are
/// excluded. Unreadable entries count as zero; the import reports them.
pub fn measure_except(
    path: &Path,
    options: &ImportOptions,
    excludes: Excludes<'_>,
) -> Result<u64, ImportError> {
    if own::belongs_to_a_node(path) {
        return Err(ImportError::Own(path.to_owned()));
    }
    let stat = fs::metadata(path).map_err(|error| Why::of(&error).into_error(path))?;
    if stat.is_dir() {
        children(path).map_err(|error| Why::of(&error).into_error(path))?;
        measure_directory(path, options, excludes, 0)
    } else if stat.is_file() {
        Ok(stat.len())
    } else {
        Err(ImportError::NotAFile(path.to_owned()))
    }
}

fn measure_directory(
    path: &Path,
    options: &ImportOptions,
    excludes: Excludes<'_>,
    depth: usize,
) -> Result<u64, ImportError> {
    if own::is_data_directory(path) || depth >= MAX_DEPTH {
        return Ok(0);
    }
    let mut bytes = 0;
    for Child { name, path, kind } in children(path).unwrap_or_default() {
        let is_directory = kind.is_ok_and(|kind| kind.is_dir());
        if !options.hidden && is_hidden(&name) || excludes(&path, is_directory) {
            continue;
        }
        bytes += match kind {
            _ if is_directory => measure_directory(&path, options, excludes, depth + 1)?,
            Ok(kind) if kind.is_file() => path.symlink_metadata().map_or(0, |stat| stat.len()),
            _ => 0,
        };
    }
    Ok(bytes)
}
