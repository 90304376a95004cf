//! Derived tables that every renderer would otherwise compute itself: positions and captions.
//!
//! These tables follow from the others. They are computed when the document or a picture needs
//! them, so they are right after a drawing or a caption has been added.
//!
//! A *drawing* is a shape that a protocol or an author has declared. A *cursor* is a time with a
//! record number, and a *turn* is an angle or a key's position on the ring, from 0 to 1. Each step
//! of a lookup (a row of `progress`) gives every peer on its shortlist a state: `h` (unasked),
//! `w` (asked), `s` (slow), `a` (answered) or `f` (failed).

pub(super) mod lookups;
pub(super) mod places;
pub(super) mod story;
pub(super) mod xor_tree;

use super::tables::{Cursor, Row};

/// Converts snapshots, each a list that is valid from its cursor on, into rows. A row lasts while
/// its position in the list keeps its value.
fn intervals<T: PartialEq>(lists: impl Iterator<Item = (Cursor, Vec<T>)>) -> Vec<Row<T>> {
    let mut rows = Vec::<Row<T>>::new();
    let mut open = Vec::<usize>::new();
    for (cursor, list) in lists {
        for ended in open.split_off(list.len().min(open.len())) {
            rows[ended].close(cursor);
        }
        for (position, value) in list.into_iter().enumerate() {
            match open.get_mut(position) {
                Some(row) if rows[*row].data == value => continue,
                Some(row) => {
                    let ended = std::mem::replace(row, rows.len());
                    rows[ended].close(cursor);
                }
                None => open.push(rows.len()),
            }
            rows.push(Row::open(cursor, value));
        }
    }
    rows
}

/// Sorts `rows` as every table is, and gives them their ids.
fn table<T>(mut rows: Vec<Row<T>>) -> Vec<Row<T>> {
    rows.sort_by_cached_key(|row| (row.start.to_bits(), row.record));
    (0..).zip(&mut rows).for_each(|(id, row)| row.id = id);
    rows
}

/// Returns the cursor before all records at `time`.
fn before(time: f64) -> Cursor {
    Cursor::new(time, Some(0))
}

/// Rounds a coordinate.
fn rounded(value: f64) -> f64 {
    // Adding zero turns -0 into 0.
    super::tables::rounded(value, 1e6) + 0.0
}
