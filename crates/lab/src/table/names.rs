//! Distinguishes column titles from malformed numbers.
//!
//! A first row without numbers is normally a header. If it is a mistyped or missing value instead,
//! dropping it would change the data without any error.

use super::number;

/// The error values that spreadsheets write for a failed formula.
const FAILED: [&str; 10] = [
    "#N/A", "#DIV/0!", "#REF!", "#VALUE!", "#NAME?", "#NUM!", "#NULL!", "#NV", "#WERT!", "#BEZUG!",
];

/// Common spellings of a missing or infinite value, in lower case.
const MISSING: [&str; 8] = ["na", "n/a", "nan", "null", "none", "nil", "inf", "infinity"];

/// Returns whether `text` begins with a spreadsheet's error value.
pub(super) fn is_failed_formula(text: &str) -> bool {
    FAILED.iter().any(|failed| text.starts_with(failed))
}

/// Returns whether `cell` can be the title of a column: `seconds` and `V1` can, `12.5s`, `1O`,
/// `O.5`, `NaN` and `?` cannot.
pub(crate) fn is_title(cell: &str) -> bool {
    let word = cell.trim_start_matches(|c: char| !c.is_alphanumeric());
    // Letters that are typed or scanned in the place of 0 and 1.
    let is_mistyped = word.contains(|c: char| c.is_ascii_digit())
        && number(&word.replace(['O', 'o'], "0").replace(['I', 'l'], "1")).is_some();
    word.starts_with(char::is_alphabetic)
        && !is_mistyped
        && !is_failed_formula(cell)
        && !MISSING.contains(&&word.to_lowercase()[..])
}

/// Returns whether `name` labels a row that sums up the others.
pub(super) fn is_aggregate(name: &str) -> bool {
    let name = name.trim_end_matches(':').to_lowercase();
    ["total", "grand total", "sum", "summe", "average", "mean"].contains(&&name[..])
}

/// Returns whether `cells` can label columns: they are not all numbers, or count up from 0 or 1.
pub(super) fn are_labels(cells: &[String]) -> bool {
    let numbers: Option<Vec<f64>> = cells.iter().map(|cell| number(cell)).collect();
    numbers.is_none_or(|numbers| {
        let counts_from = |first: u32| numbers.iter().zip(first..).all(|(n, i)| *n == f64::from(i));
        counts_from(0) || counts_from(1)
    })
}
