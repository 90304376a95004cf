//! Reads the end of a file without decoding its contents.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};

/// The magic number at both ends of a Parquet file.
pub(crate) const PARQUET: [u8; 4] = *b"PAR1";

/// Reads the footer of a file that ends like Parquet: with the footer, its length, and `magic`.
pub(crate) fn footer(path: &Path, magic: [u8; 4]) -> Option<Vec<u8>> {
    let mut file = File::open(path).ok()?;
    let mut end = [[0; 4]; 2];
    let size = file.seek(SeekFrom::End(-8)).ok()?;
    file.read_exact(end.as_flattened_mut()).ok()?;
    let length = (end[1] == magic).then_some(u32::from_le_bytes(end[0]))?;
    file.seek(SeekFrom::Start(size.checked_sub(length.into())?))
        .ok()?;
    let mut footer = vec![0; length as usize];
    file.read_exact(&mut footer).ok()?;
    Some(footer)
}

/// Returns the value of `key` in the metadata of a Parquet file.
pub(crate) fn metadata(table: &Path, key: &str) -> Option<String> {
    let metadata = decoded(table)?;
    let mut pairs = metadata.file_metadata().key_value_metadata()?.iter();
    pairs.find(|pair| pair.key == key)?.value.clone()
}

/// Returns the number of rows in a Parquet file.
pub(crate) fn rows(table: &Path) -> Option<u64> {
    decoded(table)?.file_metadata().num_rows().try_into().ok()
}

fn decoded(table: &Path) -> Option<ParquetMetaData> {
    ParquetMetaDataReader::decode_metadata(&footer(table, PARQUET)?).ok()
}
