//! The index's records of files and roots, and their encoding.
//!
//! Records are protobuf messages, so that later versions can add fields and still read these.

use std::path::PathBuf;

use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use crate::access::Access;
use crate::cid::cid_from_bytes;
use crate::fields::{path_bytes, path_from};
use crate::paths::is_mount_point;
use crate::{Cid, Stamp};

/// The sentinel size and modification time that identify a directory's record.
const NO_STAMP: Stamp = Stamp {
    size: 0,
    modified: i128::MIN,
};

/// A file that contains blocks, or a directory above one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileRecord {
    pub(crate) path: PathBuf,
    pub(crate) stamp: Stamp,
    /// Whether a download is still writing the file; if so, its stamp is not valid yet.
    pub(crate) growing: bool,
    /// Its owner and mode when it was shared. The first releases did not record them.
    pub(crate) access: Option<Access>,
    /// The result of hashing it: see `memo`.
    pub(crate) memo: Option<Vec<u8>>,
    /// Whether it is a directory on which a disk was mounted.
    pub(crate) is_mount_point: bool,
}

impl FileRecord {
    /// Returns the record of a complete file.
    pub(crate) fn complete(path: PathBuf, stamp: Stamp, access: Option<Access>) -> Self {
        Self {
            path,
            stamp,
            growing: false,
            access,
            memo: None,
            is_mount_point: false,
        }
    }

    /// As [`FileRecord::complete`], with the owner and mode that the file has on disk.
    pub(crate) fn of_file(path: PathBuf, stamp: Stamp) -> Self {
        let access = Access::at(&path);
        Self::complete(path, stamp, access)
    }

    /// Returns the record of a file that a download is writing.
    pub(crate) fn growing(path: PathBuf, size: u64) -> Self {
        Self {
            growing: true,
            ..Self::complete(path, Stamp { size, modified: 0 }, None)
        }
    }

    /// Returns the record of a directory, which has no stamp.
    pub(crate) fn of_directory(path: PathBuf) -> Self {
        Self {
            is_mount_point: is_mount_point(&path),
            ..Self::of_file(path, NO_STAMP)
        }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.stamp == NO_STAMP && !self.growing
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &path_bytes(&self.path));
        put_varint_field(&mut out, 2, self.stamp.size);
        put_bytes_field(&mut out, 3, &self.stamp.modified.to_le_bytes());
        put_varint_field(&mut out, 4, self.growing.into());
        if let Some(access) = self.access {
            put_varint_field(&mut out, 5, access.owner.into());
            put_varint_field(&mut out, 6, access.group.into());
            put_varint_field(&mut out, 7, access.mode.into());
        }
        if let Some(memo) = &self.memo {
            put_bytes_field(&mut out, 8, memo);
        }
        if self.is_mount_point {
            put_varint_field(&mut out, 9, 1);
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut record = Self::complete(PathBuf::new(), NO_STAMP, None);
        let mut fields = FieldReader::new(bytes);
        while let Some((number, value)) = fields.next().ok()? {
            match number {
                1 => record.path = path_from(value.bytes().ok()?),
                2 => record.stamp.size = value.varint().ok()?,
                3 => {
                    record.stamp.modified =
                        i128::from_le_bytes(value.bytes().ok()?.try_into().ok()?)
                }
                4 => record.growing = value.varint().ok()? != 0,
                5 => record.access.get_or_insert_default().owner = value.varint().ok()? as u32,
                6 => record.access.get_or_insert_default().group = value.varint().ok()? as u32,
                7 => record.access.get_or_insert_default().mode = value.varint().ok()? as u32,
                8 => record.memo = Some(value.bytes().ok()?.to_vec()),
                9 => record.is_mount_point = value.varint().ok()? != 0,
                _ => {}
            }
        }
        Some(record)
    }
}

/// The reason why content is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum RootKind {
    /// The user's files, served in place.
    Shared,
    /// A download that is not complete.
    Downloading,
    /// A complete download, served in place.
    Downloaded,
    /// Copied into the store.
    Pinned,
}

impl RootKind {
    const ALL: [RootKind; 4] = [
        RootKind::Shared,
        RootKind::Downloading,
        RootKind::Downloaded,
        RootKind::Pinned,
    ];

    /// Returns whether the content is complete and stored in the user's files.
    pub(crate) fn is_in_place(self) -> bool {
        matches!(self, RootKind::Shared | RootKind::Downloaded)
    }
}

/// The peers to which content may be served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Audience {
    /// Any peer that knows the CID.
    #[default]
    Everybody,
    /// The members of a closed group, identified by a fingerprint of their invitation.
    Group([u8; 16]),
    /// No peer: the content is private to the owner of the store.
    Nobody,
}

impl Audience {
    /// Returns whether a node in the group `ours` (`None` for no group) may serve the content.
    #[must_use]
    pub fn admits(self, ours: Option<[u8; 16]>) -> bool {
        match self {
            Audience::Everybody => true,
            Audience::Group(group) => ours == Some(group),
            Audience::Nobody => false,
        }
    }

    /// Encodes the audience. `Everybody` is an absent field, as in stores of the first release.
    fn bytes(&self) -> Option<&[u8]> {
        match self {
            Audience::Everybody => None,
            Audience::Group(group) => Some(group),
            Audience::Nobody => Some(b"-"),
        }
    }

    /// Decodes an audience. An unknown value is treated as private.
    fn read(bytes: &[u8]) -> Self {
        bytes.try_into().map_or(Audience::Nobody, Audience::Group)
    }
}

/// Content that is kept, with all that its DAG reaches, until it is unshared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Root {
    /// The content's root CID.
    pub cid: Cid,
    /// The location of the files. Empty for content copied from a stream.
    pub path: PathBuf,
    /// The display name, usually the last component of the path.
    pub name: String,
    /// The reason why the content is kept.
    pub kind: RootKind,
    /// The time it was added, in seconds since the Unix epoch, as supplied by the caller.
    pub when: u64,
    /// Total size of the files in bytes, or 0 while unknown.
    pub size: u64,
    /// The peers to which the content may be served.
    pub audience: Audience,
}

impl Root {
    /// Creates a root named after the last component of its path.
    #[must_use]
    pub fn new(cid: Cid, path: PathBuf, kind: RootKind, when: u64) -> Self {
        let name = path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
        Self {
            cid,
            path,
            name,
            kind,
            when,
            size: 0,
            audience: Audience::Everybody,
        }
    }

    /// Returns the index key: the CID followed by the path, or by the name if the path is empty.
    pub(super) fn key(&self) -> Vec<u8> {
        let cid = self.cid.to_bytes();
        match self.path.as_os_str().is_empty() {
            // No path begins with NUL.
            true => [&cid[..], b"\0", self.name.as_bytes()].concat(),
            false => [&cid[..], &path_bytes(&self.path)].concat(),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &self.cid.to_bytes());
        put_bytes_field(&mut out, 2, &path_bytes(&self.path));
        put_bytes_field(&mut out, 3, self.name.as_bytes());
        put_varint_field(&mut out, 4, self.kind as u64);
        put_varint_field(&mut out, 5, self.when);
        put_varint_field(&mut out, 6, self.size);
        if let Some(audience) = self.audience.bytes() {
            put_bytes_field(&mut out, 7, audience);
        }
        out
    }

    /// Encodes a root that is removed when the store is next opened.
    pub(super) fn encode_temporary(&self) -> Vec<u8> {
        let mut out = self.encode();
        put_varint_field(&mut out, 8, 1);
        out
    }

    /// Returns whether `bytes` are from [`Root::encode_temporary`].
    pub(super) fn is_temporary(bytes: &[u8]) -> bool {
        let mut fields = FieldReader::new(bytes);
        std::iter::from_fn(|| fields.next().ok()?).any(|(number, _)| number == 8)
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        Self::read(bytes)
            .ok()
            .filter(|root| root.cid != Cid::default())
    }

    fn read(bytes: &[u8]) -> Result<Self, WireError> {
        let mut root = Self::new(Cid::default(), PathBuf::new(), RootKind::Shared, 0);
        let mut fields = FieldReader::new(bytes);
        while let Some((number, value)) = fields.next()? {
            match number {
                1 => root.cid = cid_from_bytes(value.bytes()?).unwrap_or_default(),
                2 => root.path = path_from(value.bytes()?),
                3 => root.name = String::from_utf8_lossy(value.bytes()?).into_owned(),
                4 => {
                    root.kind = RootKind::ALL
                        .get(value.varint()? as usize)
                        .copied()
                        .unwrap_or(RootKind::Shared)
                }
                5 => root.when = value.varint()?,
                6 => root.size = value.varint()?,
                7 => root.audience = Audience::read(value.bytes()?),
                _ => {}
            }
        }
        Ok(root)
    }
}

/// A file that was shared again with other content but an unchanged modification time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Suspect {
    /// The absolute path of the file.
    pub path: PathBuf,
    /// The root of the earlier share, which has the file's original content.
    pub earlier: Cid,
}

/// Encodes the suspect files of a root: for each, its path (field 1) and then the earlier root (2).
pub(super) fn encode_suspects(suspects: &[Suspect]) -> Vec<u8> {
    let mut out = Vec::new();
    for suspect in suspects {
        put_bytes_field(&mut out, 1, &path_bytes(&suspect.path));
        put_bytes_field(&mut out, 2, &suspect.earlier.to_bytes());
    }
    out
}

pub(super) fn decode_suspects(bytes: &[u8]) -> Option<Vec<Suspect>> {
    let mut suspects = Vec::new();
    let mut path = None;
    let mut fields = FieldReader::new(bytes);
    while let Some((number, value)) = fields.next().ok()? {
        match number {
            1 => path = Some(path_from(value.bytes().ok()?)),
            2 => suspects.push(Suspect {
                path: path.take()?,
                earlier: cid_from_bytes(value.bytes().ok()?).ok()?,
            }),
            _ => {}
        }
    }
    Some(suspects)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn records_round_trip(path: String, size: u64, modified: i128, growing: bool, when: u64, kind in 0usize..4, group: [u8; 16], ids: Option<[u32; 3]>, memo: Option<Vec<u8>>, is_mount_point: bool) {
            let access = ids.map(|[owner, group, mode]| Access { owner, group, mode });
            let file = FileRecord { path: path.clone().into(), stamp: Stamp { size, modified }, growing, access, memo, is_mount_point };
            prop_assert_eq!(FileRecord::decode(&file.encode()), Some(file));
            let cid = crate::cid_of(0x55, crate::HashKind::Blake3, path.as_bytes());
            for audience in [Audience::Everybody, Audience::Group(group), Audience::Nobody] {
                let path = path.clone().into();
                let root = Root { size, audience, ..Root::new(cid, path, RootKind::ALL[kind], when) };
                prop_assert_eq!(Root::decode(&root.encode()), Some(root));
            }
        }

        #[test]
        fn a_damaged_record_never_panics(bytes: Vec<u8>) {
            let _ = (FileRecord::decode(&bytes), Root::decode(&bytes), decode_suspects(&bytes));
        }
    }
}
