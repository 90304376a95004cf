//! [`Matrix`]: measured latencies, from an `n` by `n` table.
//!
//! ```text
//!   # milliseconds, one way          to 0   to 1   to 2
//!   0,    12.5, 80                   from 0
//!   12.5, 0,    71.25                from 1
//!   82,   70,   0                    from 2
//! ```
//!
//! The text is CSV without a header: a row for each sender, numbers of milliseconds. Empty lines
//! and lines that start with `#` are skipped. Published measurements of the Internet come in this
//! shape (King, Meridian, PlanetLab, WonderNetwork), often as round trips: halve those.
//!
//! There are usually more peers than rows. Peer `i` is assigned to row `i` modulo `n`, or to a
//! random row. The diagonal gives the latency between two peers of one row. Published tables have
//! zeros there, which are replaced by the latency to the nearest other row: a zero would put the
//! peers on one machine, and would remove the engine's lookahead.

use std::collections::BTreeMap;
use std::sync::Arc;

use core::time::Duration;

use peerglass_core::{Peer, Rng};
use thiserror::Error;

use super::{Latency, nanos};
use crate::SetupError;
use crate::network::check::delay;

/// A table of latencies. Clones share it.
#[derive(Clone, Debug, PartialEq)]
pub struct Matrix {
    /// Row by row, in nanoseconds.
    cells: Arc<[u64]>,
    rows: usize,
    /// The minimum latency, in nanoseconds.
    min: u64,
    rule: Rows,
    sparse: Option<Arc<Sparse>>,
}

/// The latencies of some links, by sender and receiver, and the model of all others.
#[derive(Debug, PartialEq)]
struct Sparse {
    links: BTreeMap<(Peer, Peer), Duration>,
    /// The latency of the pairs that are not in `links`.
    others: Latency,
}

/// The rule that assigns peers to the rows of a [`Matrix`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rows {
    /// Peer `i` is assigned to row `i` modulo `n`.
    #[default]
    InTurn,
    /// Each peer is assigned to a random row, derived from (seed, peer).
    ByDice,
}

/// An error in the text of a latency matrix. Lines and columns count from 1.
#[derive(Clone, Debug, PartialEq, Error)]
pub enum MatrixError {
    /// A cell is not a number.
    #[error(
        "line {line}, column {column}: `{found}` is not a number: give milliseconds from 0 to \
         {MOST_MS}, such as 12.5, separated by commas"
    )]
    NoNumber {
        /// The line number.
        line: usize,
        /// The column number.
        column: usize,
        /// The cell's text, truncated to 20 characters.
        found: String,
    },
    /// A cell is outside the range of valid latencies.
    #[error(
        "line {line}, column {column}: {value} ms is not a valid latency: give milliseconds from \
         0 to {MOST_MS}"
    )]
    NoLatency {
        /// The line number.
        line: usize,
        /// The column number.
        column: usize,
        /// The cell's value, in milliseconds.
        value: f64,
    },
    /// A row differs in length from the first.
    #[error(
        "line {line} has {found} columns, the first row has {expected}: give every row as many \
         numbers as there are rows"
    )]
    Ragged {
        /// The line number.
        line: usize,
        /// The number of columns in this row.
        found: usize,
        /// The number of columns in the first row.
        expected: usize,
    },
    /// The numbers of rows and columns differ.
    #[error("there are {rows} rows of {columns} columns: give as many rows as columns")]
    NotSquare {
        /// The number of rows.
        rows: usize,
        /// The number of columns.
        columns: usize,
    },
    /// A row has more than `MOST_ROWS` columns.
    #[error("line {line}, column {MOST_ROWS}: more columns follow: give at most {MOST_ROWS}")]
    TooLarge {
        /// The line number.
        line: usize,
    },
    /// The text has no rows.
    #[error("there is no row: give at least one line of milliseconds, separated by commas")]
    Empty,
}

/// The maximum latency in a matrix, in milliseconds: one hour.
pub const MOST_MS: f64 = 3_600_000.0;

/// The maximum number of rows. A matrix of this size takes half a gigabyte.
pub const MOST_ROWS: usize = 8_192;

/// Separates the RNG that assigns rows from the others.
const ROWS: u64 = 0x726f_7773_2121_2121;

impl Matrix {
    /// Parses a table. Peers are assigned to its rows round-robin.
    ///
    /// # Errors
    ///
    /// Returns a [`MatrixError`] with the position of the error and the expected input.
    pub fn parse(text: &str) -> Result<Self, MatrixError> {
        let mut cells = Vec::new();
        let mut rows = 0;
        let mut columns = 0;
        for (line, text) in (1..).zip(text.lines()) {
            if text.trim().is_empty() || text.trim_start().starts_with('#') {
                continue;
            }
            let before = cells.len();
            read_row(line, text, &mut cells)?;
            let found = cells.len() - before;
            if rows == 0 {
                columns = found;
            } else if found != columns {
                return Err(MatrixError::Ragged {
                    line,
                    found,
                    expected: columns,
                });
            }
            rows += 1;
        }
        if rows == 0 {
            return Err(MatrixError::Empty);
        }
        if rows != columns {
            return Err(MatrixError::NotSquare { rows, columns });
        }
        fill_diagonal(&mut cells, rows);
        let min = cells.iter().copied().min().unwrap_or(0);
        Ok(Self {
            cells: cells.into(),
            rows,
            min,
            rule: Rows::InTurn,
            sparse: None,
        })
    }

    /// Returns a table of some `links`, whose size does not depend on the number of peers. All
    /// other links follow the model `others`, whose median is the table's only cell.
    ///
    /// # Errors
    ///
    /// Fails if a latency is too long, or `others` is invalid.
    pub(crate) fn sparse(
        links: BTreeMap<(Peer, Peer), Duration>,
        others: Latency,
    ) -> Result<Self, SetupError> {
        others.check()?;
        (links.values()).try_for_each(|latency| delay("latency of an edge", *latency))?;
        let min = links.values().copied().fold(others.min(), Duration::min);
        Ok(Self {
            cells: [others.typical().as_nanos() as u64].into(),
            rows: 1,
            min: min.as_nanos() as u64,
            rule: Rows::InTurn,
            sparse: Some(Arc::new(Sparse { links, others })),
        })
    }

    /// Sets the rule that assigns peers to rows.
    #[must_use]
    pub fn with_rows(self, rule: Rows) -> Self {
        Self { rule, ..self }
    }

    /// Returns the number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Returns the row of `peer` in the run with this `seed`.
    #[must_use]
    pub fn row(&self, seed: u64, peer: Peer) -> usize {
        match self.rule {
            Rows::InTurn => peer.index() % self.rows,
            Rows::ByDice => Rng::for_step(seed ^ ROWS, peer, 0).index(self.rows),
        }
    }

    /// Returns the latency from `from` to `to`. The reverse direction may differ.
    #[must_use]
    pub fn between(&self, seed: u64, from: Peer, to: Peer) -> Duration {
        Duration::from_nanos(self.cells[self.row(seed, from) * self.rows + self.row(seed, to)])
    }

    /// Returns the latency of one packet.
    pub(super) fn draw(&self, seed: u64, from: Peer, to: Peer, rng: &mut Rng) -> Duration {
        let Some(sparse) = &self.sparse else {
            return self.between(seed, from, to);
        };
        let own = sparse.links.get(&(from, to)).copied();
        own.unwrap_or_else(|| sparse.others.draw(seed, from, to, rng))
    }

    /// Returns the minimum latency.
    pub(super) fn min(&self) -> Duration {
        Duration::from_nanos(self.min)
    }
}

/// Appends the cells of one line.
fn read_row(line: usize, text: &str, cells: &mut Vec<u64>) -> Result<(), MatrixError> {
    for (column, cell) in (1..).zip(text.split(',')) {
        if column > MOST_ROWS {
            return Err(MatrixError::TooLarge { line });
        }
        let cell = cell.trim();
        let Ok(value) = cell.parse::<f64>() else {
            return Err(MatrixError::NoNumber {
                line,
                column,
                found: cell.chars().take(20).collect(),
            });
        };
        if !(0.0..=MOST_MS).contains(&value) {
            return Err(MatrixError::NoLatency {
                line,
                column,
                value,
            });
        }
        cells.push(nanos(value * 1e6).as_nanos() as u64);
    }
    Ok(())
}

/// Replaces each zero on the diagonal with the latency to the nearest other row.
fn fill_diagonal(cells: &mut [u64], rows: usize) {
    for (i, row) in cells.chunks_mut(rows).enumerate() {
        if row[i] == 0 {
            row[i] = row
                .iter()
                .enumerate()
                .filter(|(j, _)| *j != i)
                .map(|(_, cell)| *cell)
                .min()
                .unwrap_or(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "# from a file\n0, 12.5, 80\n\n12.5,0,71.25\r\n 82 ,70, 3 \n";

    fn ms(ms: f64) -> Duration {
        Duration::from_secs_f64(ms / 1e3)
    }

    #[test]
    fn cells_are_read_by_sender_and_receiver() {
        let matrix = Matrix::parse(TABLE).unwrap();
        assert_eq!(matrix.rows(), 3);
        assert_eq!(matrix.between(0, Peer(0), Peer(2)), ms(80.0));
        assert_eq!(matrix.between(0, Peer(2), Peer(0)), ms(82.0));
        assert_eq!(matrix.between(0, Peer(4), Peer(5)), ms(71.25));
        // Peers of one row: the nearest other row where the diagonal is zero, and the diagonal
        // where it is not.
        assert_eq!(matrix.between(0, Peer(0), Peer(3)), ms(12.5));
        assert_eq!(matrix.between(0, Peer(2), Peer(5)), ms(3.0));
        assert_eq!(matrix.min(), ms(3.0));
    }

    #[test]
    fn random_assignment_covers_all_rows_and_is_stable() {
        let matrix = Matrix::parse(TABLE).unwrap().with_rows(Rows::ByDice);
        let mut counts = [0u32; 3];
        (0..30_000).for_each(|peer| counts[matrix.row(9, Peer(peer))] += 1);
        // Four standard errors.
        assert!(
            counts
                .iter()
                .all(|n| (f64::from(*n) - 10_000.0).abs() < 4.0 * (30_000.0 * 2.0 / 9.0f64).sqrt()),
            "{counts:?}"
        );
        assert!((0..100).all(|peer| matrix.row(9, Peer(peer)) == matrix.row(9, Peer(peer))));
    }

    #[test]
    fn errors_name_the_place_and_what_is_allowed() {
        let refused = |text: &str| Matrix::parse(text).unwrap_err().to_string();
        assert_eq!(
            refused("0,1\n1,x"),
            "line 2, column 2: `x` is not a number: give milliseconds from 0 to 3600000, such as \
             12.5, separated by commas"
        );
        assert!(refused("0,,1").starts_with("line 1, column 2: `` is not a number"));
        assert_eq!(
            refused("# c\n0,-1"),
            "line 2, column 2: -1 ms is not a valid latency: give milliseconds from 0 to 3600000"
        );
        assert!(refused("nan").contains("NaN ms is not a valid latency"));
        assert!(refused("inf").contains("inf ms is not a valid latency"));
        assert_eq!(
            refused("0,1\n1,0,2"),
            "line 2 has 3 columns, the first row has 2: give every row as many numbers as there \
             are rows"
        );
        assert_eq!(
            refused("0,1\n1,0\n2,3"),
            "there are 3 rows of 2 columns: give as many rows as columns"
        );
        assert!(refused("\n# nothing\n").contains("there is no row"));
        assert!(refused(&"1,".repeat(MOST_ROWS)).contains("give at most 8192"));
        assert_eq!(
            Matrix::parse(&"9".repeat(40)).unwrap_err(),
            MatrixError::NoLatency {
                line: 1,
                column: 1,
                value: 1e40
            }
        );
    }
}
