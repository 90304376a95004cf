//! File metadata: permission bits and modification time (UnixFS 1.5).
//!
//! Both are stored in the root node of a file or directory, after the fields of [`crate::unixfs`]:
//!
//! ```text
//!   7  mode    permission bits, as chmod takes them
//!   8  mtime   1: seconds from the Unix epoch, signed; 2: nanoseconds, left out if 0
//! ```
//!
//! A raw leaf cannot hold them. A single-leaf file with metadata gets a root with one link; the
//! leaf keeps its CID.
//!
//! Metadata changes the root's CID. [`Metadata::of_file`] therefore records nothing for ordinary
//! files. For others it records only that they are executable, as git does, or readable by their
//! owner alone, because a private key must not arrive world-readable. Most files thus have the same
//! CID regardless of the umask and of when they were copied.
//!
//! Specification: <https://specs.ipfs.tech/unixfs/>, optional metadata.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peerglass_core::wire::{FieldReader, FieldValue, WireError, put_bytes_field, put_varint_field};

use crate::Cid;
use crate::cid::DAG_PB;
use crate::dag_pb::PbNode;

/// The mode recorded for an executable.
#[cfg(unix)]
const EXECUTABLE: u32 = 0o755;
/// The permission bits of group and others.
const OTHERS: u32 = 0o077;
/// The valid bits of a mode.
const MODE: u32 = 0o7777;

/// Permission bits and modification time of a file or directory, if its author recorded them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// Permission bits, as `chmod` takes them: 12 at most. An untrusted mode may have setuid set,
    /// so mask it.
    pub mode: Option<u32>,
    /// The modification time.
    pub modified: Option<Modified>,
}

/// A modification time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Modified {
    /// Whole seconds from the Unix epoch, rounded down.
    pub seconds: i64,
    /// Nanoseconds after that: below 1,000,000,000.
    pub nanoseconds: u32,
}

impl Metadata {
    /// Reads the metadata from the root block of a file, directory or link. The result is empty if
    /// the block is not such a root or is malformed.
    #[must_use]
    pub fn of_block(cid: &Cid, data: &[u8]) -> Self {
        if cid.codec() != DAG_PB {
            return Self::default();
        }
        PbNode::decode(data)
            .ok()
            .and_then(|node| Self::decode(&node.data?).ok())
            .unwrap_or_default()
    }

    /// Returns the metadata to record for a file or directory on disk: with `permissions`, that it
    /// is executable or owner-only; with `times`, its modification time.
    #[must_use]
    pub fn of_file(file: &fs::Metadata, permissions: bool, times: bool) -> Self {
        Self {
            mode: if permissions {
                mode_to_record(file)
            } else {
                None
            },
            modified: times
                .then(|| file.modified().ok().map(Modified::from))
                .flatten(),
        }
    }

    /// Returns whether only the owner has access.
    #[must_use]
    pub const fn is_private(&self) -> bool {
        matches!(self.mode, Some(mode) if mode & OTHERS == 0)
    }

    /// Returns whether neither mode nor time is set.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.mode.is_none() && self.modified.is_none()
    }

    /// Appends the fields to a node's encoded data.
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        if let Some(mode) = self.mode {
            put_varint_field(out, 7, u64::from(mode));
        }
        if let Some(modified) = self.modified {
            put_bytes_field(out, 8, &modified.encode());
        }
    }

    fn decode(message: &[u8]) -> Result<Self, WireError> {
        let mut metadata = Self::default();
        let mut fields = FieldReader::new(message);
        while let Some((number, value)) = fields.next()? {
            match number {
                7 => metadata.mode = Some(value.varint()? as u32 & MODE),
                8 => metadata.modified = Modified::decode(value.bytes()?)?,
                _ => {}
            }
        }
        Ok(metadata)
    }
}

impl Modified {
    fn encode(self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.seconds as u64);
        if self.nanoseconds > 0 {
            // Field 2 of wire type 5: four bytes.
            out.push(2 << 3 | 5);
            out.extend_from_slice(&self.nanoseconds.to_le_bytes());
        }
        out
    }

    /// Returns `None` if the nanoseconds are out of range.
    fn decode(message: &[u8]) -> Result<Option<Self>, WireError> {
        let mut seconds = 0;
        let mut nanoseconds = 0;
        let mut fields = FieldReader::new(message);
        while let Some((number, value)) = fields.next()? {
            match (number, value) {
                (1, value) => seconds = value.varint()? as i64,
                (2, FieldValue::Fixed32(value)) => nanoseconds = value,
                _ => {}
            }
        }
        Ok((nanoseconds < 1_000_000_000).then_some(Self {
            seconds,
            nanoseconds,
        }))
    }
}

impl From<SystemTime> for Modified {
    fn from(time: SystemTime) -> Self {
        let (seconds, nanoseconds) = match time.duration_since(UNIX_EPOCH) {
            Ok(after) => (after.as_secs() as i64, after.subsec_nanos()),
            Err(error) => match error.duration() {
                before if before.subsec_nanos() == 0 => (-(before.as_secs() as i64), 0),
                before => (
                    -(before.as_secs() as i64) - 1,
                    1_000_000_000 - before.subsec_nanos(),
                ),
            },
        };
        Self {
            seconds,
            nanoseconds,
        }
    }
}

impl From<Modified> for SystemTime {
    /// Falls back to the epoch if the system cannot represent the time.
    fn from(time: Modified) -> Self {
        let whole = Duration::from_secs(time.seconds.unsigned_abs());
        let second = if time.seconds < 0 {
            UNIX_EPOCH.checked_sub(whole)
        } else {
            UNIX_EPOCH.checked_add(whole)
        };
        second
            .and_then(|second| second.checked_add(Duration::from_nanos(time.nanoseconds.into())))
            .unwrap_or(UNIX_EPOCH)
    }
}

/// Returns the mode to record, or `None` for an ordinary file or directory.
fn mode_to_record(file: &fs::Metadata) -> Option<u32> {
    #[cfg(unix)]
    return {
        let mode = std::os::unix::fs::MetadataExt::mode(file);
        let is_executable = mode & 0o111 != 0;
        match (mode & OTHERS == 0, file.is_file()) {
            (true, true) if !is_executable => Some(0o600),
            (true, _) => Some(0o700),
            (false, true) if is_executable => Some(EXECUTABLE),
            (false, _) => None,
        }
    };
    #[cfg(not(unix))]
    {
        let _ = file;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::{HashKind, cid_of};
    use crate::unixfs::{Kind, NodeData};
    use proptest::prelude::*;

    fn block(metadata: &Metadata) -> (Cid, Vec<u8>) {
        let mut message = NodeData::new(Kind::Directory).encode();
        metadata.put(&mut message);
        let node = PbNode {
            links: vec![],
            data: Some(message),
        };
        let bytes = node.encode();
        (cid_of(DAG_PB, HashKind::Sha256, &bytes), bytes)
    }

    proptest! {
        #[test]
        fn metadata_round_trips(mode in proptest::option::of(0..=MODE), time in proptest::option::of((any::<i64>(), 0..1_000_000_000u32))) {
            let modified = time.map(|(seconds, nanoseconds)| Modified { seconds, nanoseconds });
            let metadata = Metadata { mode, modified };
            let (cid, bytes) = block(&metadata);
            prop_assert_eq!(Metadata::of_block(&cid, &bytes), metadata);
        }

        #[test]
        fn times_round_trip_through_system_time(
            seconds in -1i64 << 40..1 << 40,
            nanoseconds in 0..1_000_000_000u32
        ) {
            // Windows counts steps of 100 ns, from the year 1601 on.
            #[cfg(windows)]
            let (seconds, nanoseconds) = (seconds >> 7, nanoseconds / 100 * 100);
            let time = Modified { seconds, nanoseconds };
            prop_assert_eq!(Modified::from(SystemTime::from(time)), time);
        }

        #[test]
        fn any_bytes_are_read_without_panic(bytes: Vec<u8>) {
            let cid = cid_of(DAG_PB, HashKind::Sha256, &bytes);
            let _ = (Metadata::of_block(&cid, &bytes), Metadata::decode(&bytes));
        }
    }

    #[test]
    fn the_fields_are_those_of_the_specification() {
        let metadata = Metadata {
            mode: Some(0o755),
            modified: Some(Modified {
                seconds: -1,
                nanoseconds: 5,
            }),
        };
        let mut out = Vec::new();
        metadata.put(&mut out);
        let minus_one = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
        let expected = [
            &[7 << 3, 0xed, 0x03, 8 << 3 | 2, 16, 8][..],
            &minus_one,
            &[2 << 3 | 5, 5, 0, 0, 0],
        ];
        assert_eq!(out, expected.concat());
    }

    #[test]
    fn a_time_with_out_of_range_nanoseconds_is_ignored() {
        let time = Modified {
            seconds: 1,
            nanoseconds: 1_000_000_000,
        };
        assert_eq!(Modified::decode(&time.encode()), Ok(None));
    }
}
