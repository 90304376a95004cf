//! Reads traces: CSV files of measured durations.

use std::path::Path;

use crate::distribution::Trace;
use crate::interface::TraceError;
use crate::table::{Table, is_title, number};

/// Headers that identify the column of durations when no header names a unit.
const DURATION_HEADERS: [&str; 8] = [
    "session",
    "sessions",
    "length",
    "lengths",
    "duration",
    "durations",
    "uptime",
    "lifetime",
];

/// The units that a header can name, each with its length in seconds.
const UNITS: [(&[&str], f64); 8] = [
    (
        &[
            "seconds", "second", "secs", "sec", "s", "sekunden", "secondes", "segundos",
        ],
        1.0,
    ),
    (&["ns", "nanoseconds", "nanos"], 1e-9),
    (&["us", "µs", "μs", "microseconds", "micros", "usec"], 1e-6),
    (&["ms", "milliseconds", "millis", "msec"], 0.001),
    (&["minutes", "minute", "mins", "minuten", "minutos"], 60.0),
    (
        &["hours", "hour", "hrs", "stunden", "heures", "horas"],
        3600.0,
    ),
    (&["days", "day", "tage", "jours", "días"], 86_400.0),
    (
        &["weeks", "week", "wochen", "semaines", "semanas"],
        604_800.0,
    ),
];
/// Ambiguous units, recognized only once the column is chosen: `min` can also mean minimum.
const SHORT_UNITS: [(&[&str], f64); 3] = [(&["min"], 60.0), (&["h"], 3600.0), (&["d"], 86_400.0)];

/// Reads one duration per row, in the unit that the header names or else in seconds. Uses the first
/// column unless a header identifies another.
pub(super) fn read(file: &Path) -> Result<Trace, TraceError> {
    let table = Table::read(file).map_err(|source| TraceError::Read {
        file: file.to_owned(),
        source,
    })?;
    let refuse = |line: usize, text: &str| TraceError::Line {
        file: file.to_owned(),
        line,
        text: text.to_owned(),
    };
    if let Some(source) = table.ambiguity(2) {
        return Err(TraceError::Read {
            file: file.to_owned(),
            source,
        });
    }
    let units: Vec<&str> = UNITS
        .iter()
        .flat_map(|(names, _)| *names)
        .copied()
        .collect();
    let column = table
        .column(&units)
        .or_else(|| table.column(&DURATION_HEADERS));
    if column.is_none()
        && let Some(cell) = table.damaged_column(&[&units[..], &DURATION_HEADERS].concat())
    {
        return Err(refuse(table.rows[0].line, cell));
    }
    let column = column.unwrap_or(0);
    let words = table.words_of(column);
    if let Some((line, title)) = table.title(column) {
        // `about 12` is a malformed value, but `sessions 2024` is a header.
        let has_value = title.split(' ').any(|word| number(word).is_some())
            && !words
                .iter()
                .any(|word| DURATION_HEADERS.contains(&&word[..]));
        let is_index = number(title).is_some();
        if !is_index && (has_value || !is_title(title)) {
            return Err(refuse(line, title));
        }
    }
    let is_named =
        |(names, _): &&(&[&str], f64)| words.iter().any(|word| names.contains(&&word[..]));
    let unit = UNITS.iter().chain(&SHORT_UNITS).find(is_named);
    let unit = unit.map_or(1.0, |(_, seconds)| *seconds);
    let mut lengths = Vec::new();
    for row in &table.rows {
        match row.cells.get(column) {
            Some(cell) => match number(cell).filter(|length| *length > 0.0) {
                Some(length) => lengths.push(length * unit),
                None => return Err(refuse(row.line, cell)),
            },
            None => return Err(refuse(row.line, "")),
        }
    }
    Trace::new(lengths).ok_or_else(|| TraceError::Empty {
        file: file.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distribution::Distribution;

    fn read_text(text: &str) -> Result<Trace, TraceError> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sessions.csv");
        std::fs::write(&file, text).unwrap();
        read(&file)
    }

    #[test]
    fn a_trace_is_its_first_column() {
        let trace = read_text("seconds,peer\n10,a\n# a remark\n\n20.5,b\n").unwrap();
        assert!((Distribution::Trace(trace).mean() - 15.25).abs() < 1e-12);
    }

    #[test]
    fn the_column_is_found_by_its_title() {
        for text in [
            "peer;session\n1;10,5\n2;20,5\n",
            "peer,Session length [s],x\n1,10.5,0\n2,20.5,0\n",
            "name;from;seconds\nalice;1;10,5\nbob;2;20,5\n",
            "peer\tuptime\r1\t10.5\r2\t20.5\r",
            "session;seconds\n1;10,5\n2;20,5\n",
            "start_s,end_s,duration_s\n0,9,10.5\n0,9,20.5\n",
            "duration_ms\n10500\n20500\n",
            "duration (min)\n0.175\n0.341666666666666666\n",
            "Dauer (Minuten)\n0.175\n0.341666666666666666\n",
            "duration_us\n10500000\n20500000\n",
            "peer,session (days)\n1,0.000121527777777778\n2,0.000237268518518519\n",
            ",0\n0,10.5\n1,20.5\n",
            "peer,session_length\n1,10.5\n2,20.5\n",
            "peer,Session Length (s)\n1,11\n2,20\n",
        ] {
            let trace = read_text(text).unwrap();
            assert!(
                (Distribution::Trace(trace).mean() - 15.5).abs() < 1e-12,
                "{text}"
            );
        }
    }

    #[test]
    fn a_damaged_first_value_is_not_taken_for_a_header() {
        for first in [
            "12.5s",
            "1O.5",
            "O.5",
            "l2",
            "12..5",
            "1 200",
            "'12",
            "NaN",
            "n/a",
            "-inf",
            "#N/A",
            "#NV",
            "about 1.5",
            "?",
            "-",
        ] {
            for text in [
                format!("# lengths\n{first}\n20\n30\n"),
                format!("# lengths\n{first};a\n20;b\n"),
                format!("# lengths\na;{first}\nb;20\n"),
            ] {
                let error = read_text(&text).unwrap_err().to_string();
                assert!(error.contains(&format!(":2: `{first}`")), "{error}");
            }
        }
        for title in ["x", "V1", "länge", "(s)", "sessions 2024"] {
            let trace = read_text(&format!("{title}\n20\n")).unwrap();
            assert_eq!(Distribution::Trace(trace).mean(), 20.0, "{title}");
        }
    }

    #[test]
    fn an_invalid_duration_is_reported_with_its_line() {
        for (text, expected) in [
            ("10\n-3\n", "sessions.csv:2: `-3`"),
            ("10\nx\n", ":2: `x`"),
            ("seconds\n00:00:05\n", ":2: `00:00:05`"),
            ("seconds;peer\n12s;3\n15s;4\n", ":2: `12s`"),
            ("peer,seconds\na,n/a\nb,3\n", ":2: `n/a`"),
            ("peer,seconds\na,2\nb,3\nTotal,5\n", "line 4, `Total`"),
            ("10\n#N/A\n7\n", ":2: `#N/A`"),
            ("PK\u{3}\u{4}", "workbook"),
            ("0\n", ":1: `0`"),
            ("seconds\n", "is empty"),
            ("", "is empty"),
        ] {
            let error = read_text(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(
            read("no/such.csv".as_ref())
                .unwrap_err()
                .to_string()
                .contains("cannot read the trace no/such.csv")
        );
    }
}
