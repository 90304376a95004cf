//! Holes in sparse files: parts that were never written, use no disk space, and read as zeroes.
//!
//! A virtual disk image may span a terabyte but hold only a few gigabytes. The file system reports
//! where the data is, so the rest need not be read or hashed.

use std::fs::{File, Metadata};
use std::ops::Range;

/// Maximum number of data ranges. The rest of the file is treated as one range of data.
#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
const MAX_RANGES: usize = 1 << 20;

/// The ranges of a file that hold data.
#[derive(Debug)]
pub(super) struct DataRanges {
    /// Sorted and disjoint.
    ranges: Vec<Range<u64>>,
}

impl DataRanges {
    /// Queries the file system if the file is sparse; otherwise the whole file is data.
    pub(super) fn of(file: &File, stat: &Metadata) -> Self {
        let everything = 0..stat.len();
        let ranges = if is_sparse(stat) {
            ranges(file, stat.len())
        } else {
            None
        };
        Self {
            ranges: ranges.unwrap_or_else(|| vec![everything]),
        }
    }

    /// Returns whether `part` lies entirely in a hole.
    pub(super) fn is_hole(&self, part: &Range<u64>) -> bool {
        let next = self.ranges.partition_point(|range| range.end <= part.start);
        !part.is_empty()
            && self
                .ranges
                .get(next)
                .is_none_or(|range| range.start >= part.end)
    }
}

fn is_sparse(stat: &Metadata) -> bool {
    #[cfg(unix)]
    return std::os::unix::fs::MetadataExt::blocks(stat).saturating_mul(512) < stat.len();
    #[cfg(not(unix))]
    {
        let _ = stat;
        false
    }
}

/// Returns the data ranges, or `None` if the file system cannot report them.
#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
fn ranges(file: &File, size: u64) -> Option<Vec<Range<u64>>> {
    use rustix::fs::{SeekFrom, seek};
    use rustix::io::Errno;
    let mut ranges = Vec::new();
    let mut at = 0;
    while at < size {
        let start = match seek(file, SeekFrom::Data(at)) {
            Ok(start) => start,
            // There is no more data.
            Err(Errno::NXIO) => break,
            Err(_) => return None,
        };
        at = if ranges.len() == MAX_RANGES {
            size
        } else {
            seek(file, SeekFrom::Hole(start)).ok()?
        };
        ranges.push(start..at);
    }
    Some(ranges)
}

#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
fn ranges(_: &File, _: u64) -> Option<Vec<Range<u64>>> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_a_hole_when_no_data_touches_it() {
        let data = DataRanges {
            ranges: vec![10..20, 30..40],
        };
        for (part, hole) in [
            (0..10, true),
            (0..11, false),
            (12..13, false),
            (19..30, false),
            (20..30, true),
            (25..31, false),
            (40..50, true),
            (5..5, false),
        ] {
            assert_eq!(data.is_hole(&part), hole, "{part:?}");
        }
    }
}
