//! The folders from which names have been published, so that followers can tell a new version from
//! another folder of the same name.
//!
//! Each is a line of the file `published`: [`PREFIX`], and a protobuf message in hexadecimal
//! (1: name; 2: number; 3: tags of versions; 4: path; 5: identity). Of the lines with one name, the
//! last is the current one.

use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use peerglass_core::wire::put_bytes_field;

use super::record::Root;
use crate::fields::{Fields, path_bytes, path_from};
use crate::notes::{Lineage, MAX_TAGS, TAG_BYTES, tag};
use crate::own;
use crate::paths::with_resolved_parent;
use crate::platform::lasting_identity;
use crate::unixfs::Entry;

/// The format of a line, and its version.
const PREFIX: &str = "source-1 ";
/// The maximum number of versions of a folder whose tickets lead to the current one.
const MAX_VERSIONS: usize = 512;
/// The maximum number of folders that are remembered for one name.
const MAX_FOLDERS: usize = 16;

/// The folders that one data directory has published.
pub struct Sources(Vec<Source>);

struct Source {
    name: Vec<u8>,
    lineage: Lineage,
    path: PathBuf,
    /// What identifies the folder after it was moved.
    identity: Option<Vec<u8>>,
}

impl Sources {
    /// Reads the sources of the data directory `dir`.
    #[must_use]
    pub fn read(dir: &Path) -> Self {
        let text = std::fs::read_to_string(dir.join(own::PUBLISHED)).unwrap_or_default();
        Self(text.lines().filter_map(Source::decode).collect())
    }

    /// Returns the other folder whose `name` would be taken by publishing `path`.
    #[must_use]
    pub fn replaced_by(&self, name: &[u8], path: &Path) -> Option<&Path> {
        let current = self
            .current(name)
            .filter(|it| !it.is_at(&with_resolved_parent(path)));
        current.map(|it| &*it.path)
    }

    /// Returns the name under which the folder at `path` was last published.
    #[must_use]
    pub fn name_of(&self, path: &Path) -> Option<&[u8]> {
        let path = with_resolved_parent(path);
        self.0
            .iter()
            .rfind(|it| it.is_at(&path))
            .map(|it| &*it.name)
    }

    pub(super) fn knows(&self, name: &[u8]) -> bool {
        self.current(name).is_some()
    }

    /// Returns whether `share` is published from `root`, and not merely has the same content. Only
    /// names are compared, because the folder may have moved with the data directory.
    pub(super) fn is_of(&self, share: &Entry, root: &Root) -> bool {
        let has_its_name = |it: &Source| {
            it.name == root.name.as_bytes() || it.path.file_name() == root.path.file_name()
        };
        root.cid == share.cid && self.current(&share.name).is_none_or(has_its_name)
    }

    /// Records that `share` is published from `path`.
    pub(super) fn add(&mut self, share: &Entry, path: &Path) {
        let path = with_resolved_parent(path);
        let mut namesakes = Vec::from_iter(self.0.extract_if(.., |it| it.name == share.name));
        let mut lineage = match namesakes.iter().rposition(|it| it.is_at(&path)) {
            Some(at) => namesakes.remove(at).lineage,
            None => Lineage {
                folder: namesakes
                    .iter()
                    .map(|it| it.lineage.folder + 1)
                    .max()
                    .unwrap_or(0),
                versions: Vec::new(),
            },
        };
        let version = tag(&share.cid.to_bytes());
        if !lineage.versions.ends_with(&version) {
            lineage.versions.extend(version);
            lineage.limit(MAX_VERSIONS);
        }
        namesakes.push(Source {
            name: share.name.clone(),
            lineage,
            identity: lasting_identity(&path),
            path,
        });
        self.0
            .extend(namesakes.drain(namesakes.len().saturating_sub(MAX_FOLDERS)..));
    }

    /// Returns the notes of a published directory with these `shares`.
    pub(super) fn notes(&self, shares: &[Entry]) -> Vec<u8> {
        let mut notes = Vec::new();
        for source in shares.iter().filter_map(|it| self.current(&it.name)) {
            let mut earlier = source.lineage.clone();
            earlier
                .versions
                .truncate(earlier.versions.len().saturating_sub(TAG_BYTES));
            earlier.limit(MAX_TAGS / shares.len());
            earlier.put(&source.name, &mut notes);
        }
        notes
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(Source::encode)
    }

    fn current(&self, name: &[u8]) -> Option<&Source> {
        self.0.iter().rfind(|it| it.name == name)
    }
}

impl Source {
    fn is_at(&self, path: &Path) -> bool {
        self.path == path || self.identity.is_some() && self.identity == lasting_identity(path)
    }

    fn encode(&self) -> String {
        let mut out = self.lineage.encode(&self.name);
        put_bytes_field(&mut out, 4, &path_bytes(&self.path));
        if let Some(identity) = &self.identity {
            put_bytes_field(&mut out, 5, identity);
        }
        format!("{PREFIX}{}", HEXLOWER.encode(&out))
    }

    fn decode(line: &str) -> Option<Self> {
        let bytes = HEXLOWER
            .decode(line.strip_prefix(PREFIX)?.trim().as_bytes())
            .ok()?;
        let fields = Fields::of(&bytes)?;
        Some(Self {
            name: fields.bytes(1)?.to_vec(),
            lineage: Lineage::read(&fields),
            path: path_from(fields.bytes(4)?),
            identity: fields.bytes(5).map(<[u8]>::to_vec),
        })
    }
}
