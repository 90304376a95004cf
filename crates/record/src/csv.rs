//! [`Csv`]: the records as one table, quoted as RFC 4180 specifies.
//!
//! ```text
//! seq,t_ns,peer,cause,kind,other,protocol,name,bytes,why,operation,fields,wire
//! 8,1500000,1,7,sent,2,kad,FIND_NODE,71,,,"{""target"":{""key"":""e43d…""}}",
//! ```
//!
//! Lines end with a bare line feed, which all readers accept and which keeps files identical across
//! platforms. `fields` is JSON as in [`crate::json`], and `wire` is hexadecimal.
//!
//! Text that a spreadsheet would run as a formula gets a leading apostrophe, which [`unguard`]
//! removes. The run's header goes to a separate file: see
//! [`RunHeader::write_to`](crate::RunHeader::write_to).

pub(crate) mod writer;

use std::io::{self, Write};

use self::writer::{Cell, Dialect, needs_guard};
use crate::columns::Columns;
use crate::json::{Buffered, put_contents};
use crate::{Capture, Record, Recorder};

/// The columns, in order.
pub const COLUMNS: [&str; 13] = [
    "seq",
    "t_ns",
    "peer",
    "cause",
    "kind",
    "other",
    "protocol",
    "name",
    "bytes",
    "why",
    "operation",
    "fields",
    "wire",
];

/// Writes records as a CSV table.
#[derive(Debug)]
pub struct Csv<W: Write> {
    out: Buffered<W>,
    scratch: Vec<u8>,
    capture: Capture,
}

impl<W: Write> Csv<W> {
    /// Starts a table with its line of column names.
    pub fn new(out: W) -> Self {
        let mut out = Buffered::new(out);
        put_names(&mut out.bytes);
        Self {
            out,
            scratch: Vec::new(),
            capture: Capture::Full,
        }
    }

    /// Sets the capture level.
    #[must_use]
    pub fn capturing(mut self, capture: Capture) -> Self {
        self.capture = capture;
        self
    }

    /// Flushes the output and returns the writer.
    pub fn into_inner(self) -> io::Result<W> {
        self.out.into_writer()
    }
}

/// Appends the line of column names.
pub fn put_names(out: &mut Vec<u8>) {
    Dialect::UNIX.put_row(out, COLUMNS.map(Cell::Text));
}

/// Appends one row. `scratch` is a reusable buffer.
pub fn put_line(out: &mut Vec<u8>, scratch: &mut Vec<u8>, line: &Columns<'_>) {
    scratch.clear();
    if !line.contents.is_empty() {
        put_contents(scratch, line.contents);
    }
    let fields = String::from_utf8_lossy(scratch);
    let count = |count: Option<u64>| count.map_or(Cell::Empty, Cell::Count);
    let cells = [
        Cell::Count(line.seq),
        Cell::Count(line.time.as_nanos()),
        Cell::Count(line.peer.0.into()),
        count(line.cause),
        Cell::Text(line.kind),
        count(line.other.map(|peer| peer.0.into())),
        line.protocol.map_or(Cell::Empty, Cell::Text),
        line.name.map_or(Cell::Empty, Cell::Text),
        count(line.bytes),
        line.why.map_or(Cell::Empty, Cell::Text),
        line.operation.as_deref().map_or(Cell::Empty, Cell::Text),
        Cell::Text(&fields),
        line.wire.map_or(Cell::Empty, Cell::Bytes),
    ];
    Dialect::UNIX.put_row(out, cells);
}

impl<W: Write> Recorder for Csv<W> {
    fn wants(&self) -> Capture {
        self.capture
    }

    fn record(&mut self, record: &Record) {
        put_line(
            &mut self.out.bytes,
            &mut self.scratch,
            &Columns::from(&record.view()),
        );
        self.out.spill();
    }

    fn error(&self) -> Option<&io::Error> {
        self.out.error.as_ref()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.out.finish()
    }
}

/// Removes the apostrophe that guards a text cell against formula injection.
#[must_use]
pub fn unguard(cell: &str) -> &str {
    cell.strip_prefix('\'')
        .filter(|rest| needs_guard(rest))
        .unwrap_or(cell)
}
