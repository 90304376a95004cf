//! Parses numeric CSV tables as spreadsheets export them, for traces and latency matrices.
//!
//! | aspect | handling |
//! |---|---|
//! | the separator | tabs; else semicolons; else commas |
//! | decimals | points; also commas, if the separator is not a comma or a header gives the number of columns |
//! | quotes | `"12.5"` is 12.5, and `"12,5"` too |
//! | labels | a first row or first column without numbers holds labels and is dropped; so are labels numbered from 0 or 1, if only the corner cell is empty |
//! | `sep=;` | Excel's first line, which names the separator |
//! | comments | empty lines and lines that begin with `#` are skipped, except for spreadsheet errors such as `#N/A` |
//! | empty cells | empty rows and empty trailing columns are dropped |
//!
//! In a table without semicolons, `1,9` can mean 1.9 or two columns. If nothing settles that, the
//! table is reported as ambiguous ([`Table::ambiguity`]).

mod names;

use std::io;
use std::path::Path;

use peerglass_core::text;

pub(crate) use names::is_title;

/// A parsed table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Table {
    /// The data rows, without labels.
    pub(crate) rows: Vec<Row>,
    /// The header row, if there is one.
    titles: Option<Row>,
    /// The first column, if it holds row labels.
    names: Vec<String>,
    separator: char,
}

/// A row of a table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    /// The row's line in the file, from 1.
    pub(crate) line: usize,
    /// The cells, trimmed and unquoted.
    pub(crate) cells: Vec<String>,
}

/// The ZIP signature, with which Excel and LibreOffice workbooks begin.
const WORKBOOK: &str = "PK\u{3}\u{4}";

impl Table {
    /// Reads and parses `file`.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is a workbook instead of CSV.
    pub(crate) fn read(file: &Path) -> io::Result<Self> {
        let text = text::decode_numbers(&std::fs::read(file)?);
        if text.starts_with(WORKBOOK) {
            let why = "it is a workbook of a spreadsheet: save the sheet as CSV";
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        Ok(Self::parse(&text))
    }

    pub(crate) fn parse(text: &str) -> Self {
        let is_data = |(_, line): &(usize, &str)| {
            let line = line.trim();
            !line.is_empty() && (names::is_failed_formula(line) || !line.starts_with('#'))
        };
        let mut lines: Vec<(usize, &str)> = (1..).zip(text.lines()).filter(is_data).collect();
        let first = lines.first().map(|(_, line)| line.trim());
        let named = first.and_then(|line| line.strip_prefix("sep=")?.chars().next());
        if named.is_some() {
            lines.remove(0);
        }
        let with = |separator| {
            lines
                .iter()
                .any(|(_, line)| split(line, separator).len() > 1)
        };
        let separator = named.or_else(|| ['\t', ';'].into_iter().find(|s| with(*s)));
        let separator = separator.unwrap_or(',');
        let row = |(line, text): &(usize, &str)| Row {
            line: *line,
            cells: split(text, separator),
        };
        let mut table = Self {
            rows: lines.iter().map(row).collect(),
            titles: None,
            names: Vec::new(),
            separator,
        };
        table.drop_empty_cells();
        table.drop_labels();
        let has = |cells| table.rows.iter().any(|row| row.cells.len() == cells);
        if table.titles.is_none() && has(1) && has(2) {
            // Lines such as `12` and `5,5` together imply one column with decimal commas.
            table.join_decimals(1);
        }
        table
    }

    /// Drops empty rows and empty trailing columns, which spreadsheets export for cells that were
    /// once used.
    fn drop_empty_cells(&mut self) {
        let is_used = |row: &Row| row.cells.iter().any(|cell| !cell.is_empty());
        self.rows.retain(is_used);
        let used = |row: &Row| row.cells.iter().rposition(|cell| !cell.is_empty());
        let columns = self.rows.iter().filter_map(used).max().unwrap_or(0) + 1;
        self.rows
            .iter_mut()
            .for_each(|row| row.cells.truncate(columns));
    }

    /// Rejoins numbers that were split at a decimal comma, such as `12` and `5`. Applies only if
    /// every row has twice the expected number of `columns`, or is a lone integer in a one-column
    /// table.
    fn join_decimals(&mut self, columns: usize) {
        let is_integer =
            |cell: &String| !cell.is_empty() && cell.bytes().all(|b| b.is_ascii_digit());
        let is_split = |row: &Row| {
            row.cells.iter().all(is_integer)
                && (row.cells.len() == 2 * columns || (columns, row.cells.len()) == (1, 1))
        };
        if self.separator != ',' || !self.rows.iter().all(is_split) {
            return;
        }
        for row in &mut self.rows {
            row.cells = row.cells.chunks(2).map(|pair| pair.join(",")).collect();
        }
    }

    fn drop_labels(&mut self) {
        let is_name = |cell: &String| number(cell).is_none() && !has_thousands(cell);
        if self.has_empty_corner() && names::are_labels(&self.rows[0].cells[1..]) {
            self.titles = Some(self.rows.remove(0));
            self.rows
                .iter_mut()
                .for_each(|row| drop(row.cells.remove(0)));
            return;
        }
        let has_number = |row: &Row| !row.cells.iter().all(is_name);
        // A time of day is neither a number nor a label.
        let has_digit = |row: &Row| {
            let mut cells = row.cells.iter();
            cells.any(|cell| cell.starts_with(|c: char| c.is_ascii_digit()))
        };
        let has_titles = match &self.rows[..] {
            [first] => !has_number(first),
            [first, rest @ ..] => {
                !has_number(first) && rest.iter().any(|row| has_number(row) || has_digit(row))
            }
            [] => false,
        };
        if has_titles {
            let titles = self.rows.remove(0);
            self.join_decimals(titles.cells.len());
            self.titles = Some(titles);
        }
        let named = |row: &Row| row.cells.len() > 1 && is_name(&row.cells[0]);
        if !self.rows.is_empty() && self.rows.iter().all(named) {
            let names = self.rows.iter_mut().map(|row| row.cells.remove(0));
            self.names = names.collect();
        }
    }

    /// Returns whether the top left cell is the only empty one, as in the output of programs that
    /// number their rows.
    fn has_empty_corner(&self) -> bool {
        let mut cells = self.rows.iter().flat_map(|row| &row.cells);
        let is_table = self.rows.len() > 1 && self.rows.iter().all(|row| row.cells.len() > 1);
        is_table && cells.next().is_some_and(String::is_empty) && !cells.any(String::is_empty)
    }

    /// Returns the column whose title contains one of `words`, if there is exactly one.
    pub(crate) fn column(&self, words: &[&str]) -> Option<usize> {
        let is_wanted = |at: &usize| {
            let title = self.words_of(*at);
            title.iter().any(|word| words.contains(&&word[..]))
        };
        let mut matching = (0..self.rows.first()?.cells.len()).filter(is_wanted);
        matching.next().filter(|_| matching.next().is_none())
    }

    /// Returns the line of the header and the title of a column, if the table has a header.
    pub(crate) fn title(&self, column: usize) -> Option<(usize, &str)> {
        let titles = self.titles.as_ref()?;
        // The title of a dropped label column precedes the others.
        let columns = self.rows.first().map_or(0, |row| row.cells.len());
        let at = titles.cells.len().saturating_sub(columns) + column;
        Some((titles.line, titles.cells.get(at)?))
    }

    /// Returns the words in the title of a column, in lower case.
    pub(crate) fn words_of(&self, column: usize) -> Vec<String> {
        words(self.title(column).map_or("", |(_, title)| title))
    }

    /// Returns the first cell of the column that was dropped as labels, if its title has one of the
    /// `wanted` words and the cell begins with a digit.
    pub(crate) fn damaged_column(&self, wanted: &[&str]) -> Option<&str> {
        let title = words(self.titles.as_ref()?.cells.first()?);
        let is_wanted = title.iter().any(|word| wanted.contains(&&word[..]));
        let cell = self.names.first()?;
        (is_wanted && cell.starts_with(|c: char| c.is_ascii_digit())).then_some(cell)
    }

    /// Returns an error if the table can be read in more than one way. For example, rows of
    /// `columns` comma-separated integers may be half as many numbers with decimal commas.
    pub(crate) fn ambiguity(&self, columns: usize) -> Option<io::Error> {
        self.ambiguous_row()
            .or_else(|| self.ambiguous_number())
            .or_else(|| self.ambiguous_commas(columns))
    }

    /// Finds a first or last row that may not be a measurement.
    fn ambiguous_row(&self) -> Option<io::Error> {
        if let Some((name, row)) = self.names.last().zip(self.rows.last())
            && names::is_aggregate(name)
        {
            return Some(ambiguous(format!(
                "line {}, `{name}`, sums up other rows and is not a measurement: delete it",
                row.line
            )));
        }
        if self.titles.is_none() && self.has_empty_corner() {
            return Some(ambiguous(format!(
                "line {} begins with an empty cell: fill in the number or, if this is a header, \
                 name the columns with letters or number them from 0",
                self.rows[0].line
            )));
        }
        None
    }

    /// Finds a number whose separators can be read in two ways.
    fn ambiguous_number(&self) -> Option<io::Error> {
        for row in &self.rows {
            if let Some(cell) = row.cells.iter().find(|cell| has_thousands(cell)) {
                return Some(ambiguous(format!(
                    "line {}, `{cell}`, has a separator of thousands: write 1234.5",
                    row.line
                )));
            }
        }
        let grouped = self.grouped();
        if let Some((line, cell)) = grouped {
            return Some(ambiguous(format!(
                "line {line}, `{cell}`, may be {} or {}: write decimal points, and no separator of thousands",
                cell.replace(',', ""),
                cell.replacen(',', ".", 1)
            )));
        }
        if let Some(titles) = &self.titles
            && let Some(row) = self
                .rows
                .iter()
                .find(|row| row.cells.len() > titles.cells.len())
        {
            return Some(ambiguous(format!(
                "line {}, `{}`, has more columns than the first line names: write decimal points, or \
                 separate columns by semicolons",
                row.line,
                row.cells.join(",")
            )));
        }
        // In a table with decimal commas 1.234 is more likely 1234.
        let cells = || {
            self.rows
                .iter()
                .flat_map(|row| row.cells.iter().map(|cell| (row.line, cell)))
        };
        if cells().any(|(_, cell)| cell.contains(',') && number(cell).is_some())
            && let Some((line, cell)) =
                cells().find(|(_, cell)| cell.contains('.') && number(cell).is_some())
        {
            return Some(ambiguous(format!(
                "line {line}, `{cell}`, has a point, and other numbers have decimal commas: write all of \
                 them in one way, and none with a separator of thousands"
            )));
        }
        None
    }

    /// Finds a row whose commas may separate either columns or decimals.
    fn ambiguous_commas(&self, columns: usize) -> Option<io::Error> {
        let is_integer = |cell: &str| !cell.is_empty() && cell.bytes().all(|b| b.is_ascii_digit());
        // In some locales 1.234,5 means 1234.5.
        let is_grouped = |cell: &str| {
            let mut groups = cell.split('.');
            groups.next().is_some_and(is_integer) && groups.all(|g| g.len() == 3 && is_integer(g))
        };
        let both = |row: &Row| {
            let (pairs, _) = row.cells.as_chunks();
            let is_one = |[whole, rest]: &[String; 2]| is_grouped(whole) && is_integer(rest);
            row.cells.len() == columns && pairs.iter().all(is_one)
        };
        let is_plain = self.separator == ',' && self.titles.is_none();
        let first = self.rows.first()?;
        let mut others = self.rows.iter();
        let is_longer = |row: &&Row| row.cells.len() > first.cells.len();
        let has_only_integers = |row: &Row| row.cells.iter().all(|cell| is_grouped(cell));
        if is_plain
            && self.rows.iter().all(has_only_integers)
            && let Some(uneven) = others.find(|row| row.cells.len() != first.cells.len())
        {
            // Reports the longer of the two rows, which has the extra commas.
            let row = Some(uneven).filter(is_longer).unwrap_or(first);
            return Some(ambiguous(format!(
                "line {}, `{}`, has more columns than others: if its numbers have decimal commas, write \
                 decimal points, or separate columns by semicolons",
                row.line,
                row.cells.join(",")
            )));
        }
        let is_ambiguous = is_plain && self.rows.iter().all(both);
        let has_point = |row: &&Row| row.cells.iter().any(|cell| cell.contains('.'));
        let first = self.rows.iter().find(has_point).unwrap_or(first);
        is_ambiguous.then(|| {
            ambiguous(format!(
                "line {}, `{}`, may hold numbers with decimal commas, or twice as many: write \
                 decimal points, or separate columns by semicolons",
                first.line,
                first.cells.join(",")
            ))
        })
    }

    /// Returns the first number with a comma, and its line, if its comma may be a thousands
    /// separator. That is the case if commas also separate columns, and every number with a comma
    /// has three digits after it.
    fn grouped(&self) -> Option<(usize, &str)> {
        let cells = self.rows.iter().flat_map(|row| {
            let cells = row.cells.iter();
            cells.map(|cell| (row.line, cell.as_str()))
        });
        let mut with_comma = cells.filter(|(_, cell)| cell.contains(',') && number(cell).is_some());
        let is_group = |cell: &str| cell.rsplit(',').next().is_some_and(|rest| rest.len() == 3);
        let first = with_comma.next()?;
        let is_grouped = self.separator == ','
            && is_group(first.1)
            && with_comma.all(|(_, cell)| is_group(cell));
        is_grouped.then_some(first)
    }

    /// Formats the data as plain CSV. Each row keeps its original line number, and non-numeric
    /// cells keep their text.
    pub(crate) fn to_csv(&self) -> String {
        let mut csv = String::new();
        let mut line = 1;
        for row in &self.rows {
            (line..row.line).for_each(|_| csv.push('\n'));
            line = row.line;
            let cell = |cell: &String| match number(cell) {
                Some(number) => number.to_string(),
                // Unquoted, it would turn its row into a comment.
                None if cell.starts_with('#') => format!("\"{cell}\""),
                None => cell.clone(),
            };
            csv.push_str(&row.cells.iter().map(cell).collect::<Vec<_>>().join(","));
        }
        csv
    }
}

fn ambiguous(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Returns the words of a title, in lower case.
fn words(title: &str) -> Vec<String> {
    let words = title.split(|c: char| !c.is_alphabetic());
    let words = words.filter(|word| !word.is_empty());
    words.map(str::to_lowercase).collect()
}

/// Parses a finite number with a decimal point or a decimal comma.
pub(crate) fn number(cell: &str) -> Option<f64> {
    let plain = |cell: &str| cell.parse().ok().filter(|number: &f64| number.is_finite());
    match cell.matches([',', '.']).count() {
        1 => plain(&cell.replace(',', ".")),
        _ => plain(cell),
    }
}

/// Returns whether a cell is a number like 1.234,5 or 1,234.5.
fn has_thousands(cell: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    cell.contains(',')
        && cell.contains('.')
        && cell.chars().all(|c| is_digit(c) || ",.".contains(c))
}

/// Splits a line into trimmed, unquoted cells. Inside quotes, a separator is literal and two quotes
/// stand for one.
fn split(line: &str, separator: char) -> Vec<String> {
    let mut cells = Vec::new();
    let mut cell = String::new();
    let mut quoted = false;
    let mut chars = line.chars().peekable();
    while let Some(character) = chars.next() {
        match character {
            '"' if quoted && chars.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' => quoted = !quoted,
            _ if character == separator && !quoted => cells.push(std::mem::take(&mut cell)),
            _ => cell.push(character),
        }
    }
    cells.push(cell);
    cells.iter().map(|cell| cell.trim().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(text: &str) -> Vec<Vec<Option<f64>>> {
        let rows = Table::parse(text).rows.into_iter();
        rows.map(|row| row.cells.iter().map(|cell| number(cell)).collect())
            .collect()
    }

    #[test]
    fn a_table_is_the_same_however_a_spreadsheet_saves_it() {
        let plain = numbers("0.5,23.1\n118.4,0\n");
        assert_eq!(plain, [[Some(0.5), Some(23.1)], [Some(118.4), Some(0.0)]]);
        for text in [
            "0,5;23,1\n118,4;0\n",
            "0.5;23.1\r\n118.4;0\r\n",
            "0.5\t23.1\n118.4\t0",
            "0,5\t23,1\n118,4\t0",
            "\"0.5\",\"23.1\"\n\"118.4\",\"0\"\n",
            "\"0,5\",\"23,1\"\n\"118,4\",\"0\"\n",
            "Berlin, \"Rio, south\"\n0.5,23.1\n118.4,0\n",
            ";Berlin;Lima\nBerlin;0,5;23,1\nLima;118,4;0\n",
            "# ms\n\n 0.5 , 23.1 \n118.4,0\n",
            "sep=;\r\n0,5;23,1\r\n118,4;0\r\n",
            ",0,1\n0,0.5,23.1\n1,118.4,0\n",
            ",a,b\n0,0.5,23.1\n1,118.4,0\n",
            "a,b\n0,5,23,1\n118,4,0,0\n",
            "0,5;23,1;;\r\n118,4;0;;\r\n;;;\r\n",
        ] {
            assert_eq!(numbers(text), plain, "{text}");
        }
    }

    #[test]
    fn a_column_with_a_name_is_one_column_with_decimal_commas_too() {
        for text in ["seconds\r\n12,5\r\n30\r\n", "seconds\n\"12,5\"\n30\n"] {
            assert_eq!(numbers(text), [[Some(12.5)], [Some(30.0)]], "{text}");
            assert_eq!(
                Table::parse(text).ambiguity(2).map(|why| why.to_string()),
                None
            );
        }
    }

    #[test]
    fn a_lone_whole_number_says_that_the_others_have_decimal_commas() {
        let plain = [[Some(12.0)], [Some(5.5)], [Some(7.25)]];
        assert_eq!(numbers("12\n5,5\n7,25\n"), plain);
    }

    #[test]
    fn ambiguous_tables_are_detected() {
        let ambiguous = |text| Table::parse(text).ambiguity(2).map(|why| why.to_string());
        let why = ambiguous("# s\n1,9\n2,9\n").unwrap();
        assert!(
            why.contains("line 2, `1,9`") && why.contains("decimal commas"),
            "{why}"
        );
        assert!(ambiguous("3,9\n1.234,5\n").unwrap().contains("line 2"));
        let why = ambiguous("0,12,5,30\n12,5,0,8\n30,8,0\n").unwrap();
        assert!(why.contains("line 1") && why.contains("decimal"), "{why}");
        for text in ["1.234,5;x\n", "\"1,234.5\",x\n"] {
            let why = ambiguous(text).unwrap();
            assert!(why.contains("separator of thousands"), "{why}");
        }
        for text in [
            "\"1,000\",\"950\"\n\"950\",\"1,000\"\n",
            "seconds\n\"1,200\"\n",
        ] {
            let why = ambiguous(text).unwrap();
            assert!(
                why.contains("may be 1") && why.contains("thousands"),
                "{why}"
            );
        }
        for text in ["seconds\n12.5,3\n", "1.234;30,5\n"] {
            let why = ambiguous(text).unwrap();
            assert!(why.contains("line ") && why.contains("decimal"), "{why}");
        }
        for clear in [
            "1.9\n2.9\n",
            "1.25,9\n",
            "1,9;x\n",
            "seconds,peer\n10,3\n20,5\n",
            "10,a\n",
            "1,2,3\n",
        ] {
            assert_eq!(ambiguous(clear), None, "{clear}");
        }
    }

    #[test]
    fn a_matrix_whose_first_cell_is_missing_does_not_lose_a_row_and_a_column() {
        let table = Table::parse("# ms\n,23.5,5\n23.5,0,7\n5,7,0\n");
        let why = table.ambiguity(6).unwrap().to_string();
        assert!(why.contains("line 2 begins with an empty cell"), "{why}");
        assert_eq!(Table::parse("#REF!,5\n5,0").to_csv(), "\"#REF!\",5\n5,0");
        let numbered = Table::parse(",1,2\n1,0,7.5\n2,7.5,0\n");
        assert_eq!(numbered.to_csv(), "\n0,7.5\n7.5,0");
    }

    #[test]
    fn numeric_cells_are_not_labels_and_empty_input_has_no_rows() {
        assert_eq!(numbers("1,2\n3,4\n").len(), 2);
        // The whole diagonal is empty, so the first cell is not a corner between labels.
        assert_eq!(numbers(",2\n3,\n").len(), 2);
        assert!(
            numbers("").is_empty() && numbers("\n#\n").is_empty() && numbers("ms\n").is_empty()
        );
        assert_eq!(Table::parse("a;b\n1,5;x\n\n2;3").to_csv(), "\n1.5,x\n\n2,3");
    }
}
