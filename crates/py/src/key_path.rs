//! The key that an error in a scenario is about.
//!
//! The released error types hold a line number in the scenario's TOML. A user who built the
//! scenario from Python arguments has never seen that text, so `peerglass/_scenario/key_errors.py`
//! gets the key's path instead.

use peerglass_lab::memory::MemoryError;
use peerglass_lab::scenario::ScenarioError;
use pyo3::prelude::*;
use toml::de::{DeTable, DeValue};

/// One component of a path.
#[derive(IntoPyObject)]
enum Part {
    Key(String),
    Index(usize),
}

/// Attaches the path and the message of `why`, an error in `text`, to its exception.
pub(crate) fn of_scenario(exception: PyErr, why: &ScenarioError, text: &str) -> PyErr {
    // Line 1 is also reported for a missing key. Serde reports that case only as text.
    let (line, message, may_be_absent) = match why {
        ScenarioError::Read { .. } => return exception,
        ScenarioError::Meaning { line, message, .. } => (*line, message, true),
        ScenarioError::Syntax { line, message, .. } => {
            (*line, message, message.starts_with("missing field"))
        }
    };
    let path = match line == 1 && may_be_absent {
        true => Vec::new(),
        false => path_at(text, line).unwrap_or_default(),
    };
    attach(exception, "use the scenario", path, message)
}

/// Attaches the path and the message of `why` to its exception.
pub(crate) fn of_memory(exception: PyErr, why: &MemoryError) -> PyErr {
    let message = format!(
        "{} peers would need about {} of memory, and {} are free: use fewer with peers=…, or \
         start anyway with force=True",
        why.peers, why.needed, why.available
    );
    let path = vec![Part::Key("peers".to_owned())];
    attach(exception, "start the simulation", path, &message)
}

fn attach(exception: PyErr, action: &str, path: Vec<Part>, message: &str) -> PyErr {
    let details = (action, path, message);
    let attached = Python::attach(|py| exception.value(py).setattr("_key_error", details));
    attached.err().unwrap_or(exception)
}

/// Returns the path of the key or table on line `number` of `text`, counted from 1.
fn path_at(text: &str, number: usize) -> Option<Vec<Part>> {
    let mut lines = text.split_inclusive('\n');
    let start: usize = lines.by_ref().take(number - 1).map(str::len).sum();
    let line = lines.next()?;
    let top = DeValue::Table(DeTable::parse(text).ok()?.into_inner());
    find(&top, &(start..start + line.len()), line.starts_with('['))
}

/// Finds the entry that starts within `line`: the innermost one if the line is a table's header, or
/// else the outermost.
fn find(value: &DeValue<'_>, line: &std::ops::Range<usize>, is_header: bool) -> Option<Vec<Part>> {
    let visit = |part: Part, start: usize, inner: &DeValue<'_>| {
        let mut path = match line.contains(&start) {
            true if is_header => find(inner, line, is_header).unwrap_or_default(),
            true => Vec::new(),
            false => find(inner, line, is_header)?,
        };
        path.insert(0, part);
        Some(path)
    };
    match value {
        DeValue::Table(table) => table.iter().find_map(|(key, inner)| {
            let part = Part::Key(key.get_ref().to_string());
            visit(part, key.span().start, inner.get_ref())
        }),
        DeValue::Array(items) => (0..).zip(items.iter()).find_map(|(index, inner)| {
            visit(Part::Index(index), inner.span().start, inner.get_ref())
        }),
        _ => None,
    }
}
