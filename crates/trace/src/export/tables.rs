//! `jsonl`, `json`, `csv`: every record that passes the filter, with all its columns.
//!
//! The lines are those of [`crate::json`] and [`crate::csv`]. JSON Lines begin with the header, to
//! which the filter is added; they can be read by [`Reader`](crate::Reader) and exported again. The
//! JSON document is for programs that take one value:
//!
//! ```text
//! {"header":{"format":"peerglass-records","schema":1,…,"filter":"kind == sent"},
//! "records":[
//! {"seq":8,…},
//! {"seq":13,…}
//! ]}
//! ```

use std::io::Write;

use peerglass_record::columns::Columns;

use super::ExportError;
use super::provenance::Provenance;
use super::select::Rows;
use crate::csv;
use crate::json::{BUFFER, put_row};

pub(crate) fn json_lines(
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut bytes = provenance.to_json().into_bytes();
    bytes.push(b'\n');
    for marked in rows {
        put_row(&mut bytes, &marked?.row);
        bytes.push(b'\n');
        spill(&mut bytes, out)?;
    }
    out.write_all(&bytes).map_err(ExportError::Write)
}

pub(crate) fn json(
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut bytes = format!("{{\"header\":{},\n\"records\":[", provenance.to_json()).into_bytes();
    for (i, marked) in rows.enumerate() {
        bytes.extend_from_slice(if i > 0 { b",\n" } else { b"\n" });
        put_row(&mut bytes, &marked?.row);
        spill(&mut bytes, out)?;
    }
    bytes.extend_from_slice(b"\n]}\n");
    out.write_all(&bytes).map_err(ExportError::Write)
}

pub(crate) fn csv(rows: Rows<'_>, out: &mut dyn Write) -> Result<(), ExportError> {
    let mut bytes = Vec::new();
    let mut scratch = Vec::new();
    csv::put_names(&mut bytes);
    for marked in rows {
        csv::put_line(&mut bytes, &mut scratch, &Columns::from(&marked?.row));
        spill(&mut bytes, out)?;
    }
    out.write_all(&bytes).map_err(ExportError::Write)
}

/// Writes out `bytes` once the buffer is full.
pub(crate) fn spill(bytes: &mut Vec<u8>, out: &mut dyn Write) -> Result<(), ExportError> {
    if bytes.len() >= BUFFER {
        out.write_all(bytes).map_err(ExportError::Write)?;
        bytes.clear();
    }
    Ok(())
}
