//! Shows a simulated peer's blocks in replays.
//!
//! A content is a row of at most [`CELLS`] cells, in file order. If it has more blocks than that,
//! each cell covers an equal run of consecutive blocks:
//!
//! | the peer has | label | drawn |
//! |---|---|---|
//! | all of them | `#` | solid |
//! | some | `+` | dashed |
//! | none | empty | a gap |
//!
//! The row ends with the last block of data. The tiny index blocks, which only link others, are
//! numbered after it. Every download fetches them first, so they would look like progress.

use core::ops::Range;

use peerglass_core::Show;
use peerglass_core::internal::ShowExt;
use peerglass_store::Dag;

/// Returns a content by its number.
type Contents<'a> = dyn Fn(usize) -> Option<&'a Dag> + 'a;

/// The maximum number of cells per row. The whole row is recorded when a cell changes, so the cost
/// of recording a download is quadratic in this number.
const CELLS: usize = 64;

/// Shows a row for each content in `have`, which holds one bit for each block.
pub(super) fn show_blocks(
    have: &[(usize, Box<[u64]>)],
    content: &Contents<'_>,
    show: &mut Show<'_>,
) {
    if have.is_empty() {
        return;
    }
    show.when_changed("blocks", have, |show| {
        show.optional_role("role", role(have, content));
        for (number, bits) in have {
            let name = match number {
                0 => "blocks".to_owned(),
                _ => format!("blocks {}", number + 1),
            };
            let blocks = content(*number).map_or(0, end_of_data);
            show.cells(&name, 0, cells(bits, blocks));
        }
    });
}

fn end_of_data(dag: &Dag) -> usize {
    let last = (0..dag.len()).rfind(|block| dag.links(*block as u32).is_empty());
    last.map_or(0, |last| last + 1)
}

/// Returns the role of a peer that has any block. It may be called after every handler.
pub(super) fn role(have: &[(usize, Box<[u64]>)], content: &Contents<'_>) -> Option<&'static str> {
    let is_whole = |(number, bits): &(usize, Box<[u64]>)| {
        let blocks = content(*number).map_or(0, Dag::len);
        bits[..blocks / 64].iter().all(|word| *word == u64::MAX)
            && count(bits, blocks - blocks % 64..blocks) == blocks % 64
    };
    let is_seeder = have.iter().all(is_whole);
    (!have.is_empty()).then_some(if is_seeder { "seeder" } else { "leecher" })
}

fn cells(bits: &[u64], blocks: usize) -> impl Iterator<Item = (String, bool)> {
    let cells = blocks.min(CELLS);
    (0..cells).map(move |cell| {
        let share = cell * blocks / cells..(cell + 1) * blocks / cells;
        match count(bits, share.clone()) {
            0 => (String::new(), false),
            held if held < share.len() => ("+".to_owned(), false),
            _ => ("#".to_owned(), true),
        }
    })
}

/// Counts the bits that are set in `range`, a word at a time.
fn count(bits: &[u64], range: Range<usize>) -> usize {
    let words = range.start / 64..range.end.div_ceil(64);
    let counts = words.map(|at| {
        let skipped = range.start.saturating_sub(at * 64);
        let beyond = ((at + 1) * 64).saturating_sub(range.end);
        (bits[at] & (u64::MAX << skipped) & (u64::MAX >> beyond)).count_ones() as usize
    });
    counts.sum()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_cell_says_whether_none_some_or_all_of_its_blocks_are_held(
            held in prop::collection::vec(any::<bool>(), 1..400),
        ) {
            let mut bits = vec![0; held.len().div_ceil(64)];
            for (block, is_held) in held.iter().enumerate() {
                bits[block / 64] |= u64::from(*is_held) << (block % 64);
            }
            let row: Vec<_> = cells(&bits, held.len()).collect();
            prop_assert_eq!(row.len(), held.len().min(CELLS));
            let bound = |cell: usize| cell * held.len() / row.len();
            for (cell, (label, solid)) in row.iter().enumerate() {
                let share = &held[bound(cell)..bound(cell + 1)];
                prop_assert_eq!(*solid, !share.contains(&false));
                prop_assert_eq!(label.is_empty(), !share.contains(&true));
            }
        }
    }
}
