//! Reads files and directories from a store.
//!
//! Every block is decoded strictly (see [`crate::unixfs`]), and a child must have exactly the size
//! that its parent declares. The size in a file's root is therefore authoritative, and reading
//! stops after that many bytes. A DAG that links to the same block a million times cannot make a
//! reader do more work than the bytes it writes.

use std::io::{self, Write};
use std::ops::Range;

use bytes::Bytes;
use thiserror::Error;
use unicode_normalization::UnicodeNormalization;

use crate::hamt::{Place, Shard};
use crate::unixfs::{Chunk, Entry, Node, NodeError};
use crate::{BlockSource, Cid, ReadError};

/// Maximum depth of a file's DAG. No legitimate file is deeper.
pub(crate) const MAX_LEVELS: usize = 64;
/// Maximum number of entries in a directory listing.
const MAX_ENTRIES: usize = 1 << 22;

/// An error reading content from a store.
#[derive(Debug, Error)]
pub enum ExportError {
    /// A block is missing or cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A block is not a valid UnixFS node.
    #[error("block {cid} cannot be used: {source}")]
    Node {
        /// The block.
        cid: Cid,
        /// The decoding error.
        source: NodeError,
    },
    /// Blocks contradict each other.
    #[error(
        "the content is malformed at block {cid}: {why}. The content itself is invalid, so it \
         cannot be repaired by fetching again"
    )]
    Malformed {
        /// The block.
        cid: Cid,
        /// The reason it was rejected.
        why: &'static str,
    },
    /// A directory or link was given where a file is needed.
    #[error("{0} is not a file")]
    NotAFile(Cid),
    /// A file or link was given where a directory is needed.
    #[error("{0} is not a directory")]
    NotADirectory(Cid),
    /// A path component does not exist.
    #[error("there is no entry {name:?} in the directory {directory}{}", format_names(.names))]
    NoEntry {
        /// The missing name.
        name: String,
        /// The directory that was searched.
        directory: Cid,
        /// The names in the directory. Empty if it is sharded.
        names: Vec<String>,
    },
    /// The output failed.
    #[error("could not write the output: {0}")]
    Output(#[from] io::Error),
}

/// Formats the first few names of a directory for an error message.
fn format_names(names: &[String]) -> String {
    const SHOWN: usize = 10;
    let shown: Vec<_> = names
        .iter()
        .take(SHOWN)
        .map(|name| format!("{name:?}"))
        .collect();
    match names.len().checked_sub(SHOWN) {
        _ if names.is_empty() => String::new(),
        Some(more @ 1..) => format!(", which has {} and {more} more", shown.join(", ")),
        _ => format!(", which has {}", shown.join(", ")),
    }
}

/// The type and size of a root, determined from the root block alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stat {
    /// A file of this many bytes: exact.
    File(u64),
    /// A directory whose entries have about this many bytes (a hint by its author), all DAGs
    /// included.
    Directory(u64),
    /// A symbolic link to this target.
    Symlink(Vec<u8>),
}

impl Stat {
    /// Returns the total size in bytes: exact for files, a hint for directories.
    #[must_use]
    pub fn size(&self) -> u64 {
        match self {
            Stat::File(size) | Stat::Directory(size) => *size,
            Stat::Symlink(target) => target.len() as u64,
        }
    }
}

/// Returns the type and size of `root`.
pub fn stat(source: &dyn BlockSource, root: &Cid) -> Result<Stat, ExportError> {
    Ok(match read_node(source, root)? {
        Node::File { size, .. } => Stat::File(size),
        node @ (Node::Directory(_) | Node::Shard(_)) => Stat::Directory(node.total()),
        Node::Symlink(target) => Stat::Symlink(target),
    })
}

/// Writes the whole file under `root` to `out` and returns its size.
pub fn cat(source: &dyn BlockSource, root: &Cid, out: &mut dyn Write) -> Result<u64, ExportError> {
    cat_range(source, root, 0..u64::MAX, out)
}

/// Writes the part of the file that lies in `range`; fetches only the blocks that touch it.
pub fn cat_range(
    source: &dyn BlockSource,
    root: &Cid,
    range: Range<u64>,
    out: &mut dyn Write,
) -> Result<u64, ExportError> {
    let Node::File {
        data,
        children,
        size,
    } = read_node(source, root)?
    else {
        return Err(ExportError::NotAFile(*root));
    };
    let mut reader = Reader {
        source,
        range: range.start..range.end.min(size),
        at: 0,
        written: 0,
        out,
        stack: Vec::new(),
    };
    reader.enter(&data, children)?;
    while let Some(chunk) = reader.next_chunk() {
        reader.read(chunk)?;
    }
    Ok(reader.written)
}

/// A walk through the nodes of one file, in order.
struct Reader<'a> {
    source: &'a dyn BlockSource,
    range: Range<u64>,
    /// File offset of the next chunk.
    at: u64,
    written: u64,
    out: &'a mut dyn Write,
    /// Children still to come, the innermost node last.
    stack: Vec<std::vec::IntoIter<Chunk>>,
}

impl Reader<'_> {
    fn next_chunk(&mut self) -> Option<Chunk> {
        while let Some(level) = self.stack.last_mut() {
            match level.next() {
                Some(chunk) => return Some(chunk),
                None => self.stack.pop(),
            };
        }
        None
    }

    fn read(&mut self, chunk: Chunk) -> Result<(), ExportError> {
        let end = self.at + chunk.size;
        // Empty chunks hold nothing to read, and there could be any number of them.
        if chunk.size == 0 || end <= self.range.start || self.at >= self.range.end {
            self.at = end;
            return Ok(());
        }
        match read_node(self.source, &chunk.cid)? {
            Node::File {
                data,
                children,
                size,
            } if size == chunk.size => self.enter(&data, children),
            Node::File { .. } => Err(ExportError::Malformed {
                cid: chunk.cid,
                why: "its size is not what its parent declares",
            }),
            _ => Err(ExportError::Malformed {
                cid: chunk.cid,
                why: "a part of a file is not a file",
            }),
        }
        .and_then(|()| {
            if self.stack.len() > MAX_LEVELS {
                Err(ExportError::Malformed {
                    cid: chunk.cid,
                    why: "too many levels",
                })
            } else {
                Ok(())
            }
        })
    }

    fn enter(&mut self, data: &Bytes, children: Vec<Chunk>) -> Result<(), ExportError> {
        let end = self.at + data.len() as u64;
        let from = self.range.start.clamp(self.at, end);
        let to = self.range.end.clamp(self.at, end);
        let wanted = &data[(from - self.at) as usize..(to.max(from) - self.at) as usize];
        self.out.write_all(wanted)?;
        self.written += wanted.len() as u64;
        self.at = end;
        self.stack.push(children.into_iter());
        Ok(())
    }
}

/// Returns the entries of a plain or sharded directory, sorted by name.
pub fn list(source: &dyn BlockSource, directory: &Cid) -> Result<Vec<Entry>, ExportError> {
    let mut entries = match read_node(source, directory)? {
        Node::Directory(entries) => entries,
        Node::Shard(shard) => list_shards(source, directory, shard)?,
        _ => return Err(ExportError::NotADirectory(*directory)),
    };
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    match entries.windows(2).find(|pair| pair[0].name == pair[1].name) {
        Some(_) => Err(ExportError::Malformed {
            cid: *directory,
            why: "a directory has a duplicate name",
        }),
        None => Ok(entries),
    }
}

fn list_shards(
    source: &dyn BlockSource,
    directory: &Cid,
    root: Shard,
) -> Result<Vec<Entry>, ExportError> {
    let fanout = root.fanout;
    let depth = root.max_depth();
    let mut entries = Vec::new();
    let mut stack = vec![(root, 1)];
    let mut shards = 1;
    while let Some((shard, level)) = stack.pop() {
        entries.extend(shard.entries);
        shards += shard.shards.len();
        // Each shard of a well-formed directory leads to at least two entries.
        if entries.len() > MAX_ENTRIES
            || shards > MAX_ENTRIES
            || (level == depth && !shard.shards.is_empty())
        {
            return Err(ExportError::Malformed {
                cid: *directory,
                why: "the directory exceeds the size or depth limit",
            });
        }
        for link in shard.shards {
            match read_node(source, &link.cid)? {
                Node::Shard(shard) if shard.fanout == fanout => stack.push((shard, level + 1)),
                _ => {
                    return Err(ExportError::Malformed {
                        cid: link.cid,
                        why: "a sharded directory links to an invalid shard",
                    });
                }
            }
        }
    }
    Ok(entries)
}

/// Follows `path` (names separated by slashes) from `root` through directories. Reads only the
/// blocks on the way. A name that is not there as given is found in another Unicode normal form.
pub fn resolve(source: &dyn BlockSource, root: &Cid, path: &str) -> Result<Cid, ExportError> {
    path.split('/')
        .filter(|name| !name.is_empty())
        .try_fold(*root, |directory, name| find(source, directory, name))
}

/// The type of the node that a CID identifies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// A file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link, with its target.
    Link(String),
}

/// Returns the type of the node `cid`. Reads one block, unless the codec determines the type.
pub fn look(source: &dyn BlockSource, cid: &Cid) -> Result<Found, ExportError> {
    if cid.codec() == crate::cid::RAW {
        return Ok(Found::File);
    }
    Ok(match read_node(source, cid)? {
        Node::File { .. } => Found::File,
        Node::Directory(_) | Node::Shard(_) => Found::Directory,
        Node::Symlink(target) => Found::Link(text(&target)),
    })
}

fn find(source: &dyn BlockSource, directory: Cid, name: &str) -> Result<Cid, ExportError> {
    let found = find_exactly(source, directory, name);
    let Err(ExportError::NoEntry { names, .. }) = &found else {
        return found;
    };
    // A sharded directory is not listed, so each normal form must be looked up.
    let forms: [String; 2] = [name.nfc().collect(), name.nfd().collect()];
    let listed = names.iter().filter(|other| other.nfc().eq(name.nfc()));
    for form in listed.chain(&forms).filter(|form| *form != name) {
        match find_exactly(source, directory, form) {
            Err(ExportError::NoEntry { .. }) => {}
            found => return found,
        }
    }
    found
}

fn find_exactly(source: &dyn BlockSource, directory: Cid, name: &str) -> Result<Cid, ExportError> {
    let mut names = Vec::new();
    let mut node = read_node(source, &directory)?;
    for depth in 0.. {
        let place = match &node {
            Node::Shard(shard) => shard.find(name.as_bytes(), depth),
            Node::Directory(entries) if depth == 0 => {
                names.extend(entries.iter().map(|entry| text(&entry.name)));
                let entry = entries.iter().find(|entry| entry.name == name.as_bytes());
                entry.map(|entry| Place::Here(entry.cid))
            }
            _ => return Err(ExportError::NotADirectory(directory)),
        };
        match place {
            Some(Place::Here(cid)) => return Ok(cid),
            Some(Place::Below(cid)) => node = read_node(source, &cid)?,
            None => break,
        }
    }
    Err(ExportError::NoEntry {
        name: name.to_owned(),
        directory,
        names,
    })
}

fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(name).into_owned()
}

pub(crate) fn read_node(source: &dyn BlockSource, cid: &Cid) -> Result<Node, ExportError> {
    let data = source.read(cid)?;
    Node::decode(cid, &data).map_err(|error| ExportError::Node {
        cid: *cid,
        source: error,
    })
}
