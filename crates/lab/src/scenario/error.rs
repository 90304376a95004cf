//! Scenario errors and their positions in the file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use peerglass_sim::{Latency, Transport};
use thiserror::Error;
use toml::de::{DeTable, DeValue};

use crate::distribution::Trace;

/// An error in reading or validating a scenario.
#[derive(Debug, Error)]
pub enum ScenarioError {
    /// The file cannot be read.
    #[error("cannot read the scenario {}: {source}. Give the path of a .toml file; examples are \
             in labs/", file.display())]
    Read {
        /// The path of the scenario file.
        file: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The file is not valid TOML, or has an invalid key or value.
    #[error("{}:{line}:{column}: {message}", file.display())]
    Syntax {
        /// The path of the scenario file.
        file: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
        /// A description of the error and the allowed values.
        message: String,
    },
    /// The file parses, but its settings are inconsistent or impossible.
    #[error("{}:{line}: {message}", file.display())]
    Meaning {
        /// The path of the scenario file.
        file: PathBuf,
        /// The line, from 1.
        line: usize,
        /// A description of the error and the allowed values.
        message: String,
    },
}

impl ScenarioError {
    /// Returns the message without its position, for a scenario that was derived from another.
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Read { .. } => self.to_string(),
            Self::Syntax { message, .. } | Self::Meaning { message, .. } => message.clone(),
        }
    }
}

/// The source of a scenario. Two scenarios that differ only in their file are equal.
#[derive(Clone, Default)]
pub struct Origin {
    /// The scenario file. Paths in the scenario are relative to its directory.
    pub file: PathBuf,
    /// The text of the file.
    pub(crate) text: String,
    /// The `[model]` table, for which [`Scenario`](super::Scenario) has no field.
    pub(crate) model: super::Model,
    /// The `[network] transport` key, which has no field either.
    pub(crate) transport: Transport,
    /// The names of the contents that set `resume`, which has no field either.
    pub(crate) resumed: BTreeSet<String>,
    /// The settings of groups and `[join] bootstrap`, which have no fields either.
    pub(crate) population: super::Population,
    /// The `open_ended` key, if it is written. It affects no record, so the digest omits it.
    pub(crate) open_ended: Option<bool>,
    /// Whether the `seeded_ties` key is `false`.
    pub(crate) breaks_ties_by_number: bool,
    /// The latency model, if it was built in advance. A repeated run must not read files.
    pub(crate) latency: Option<Latency>,
    /// The files of measured durations that were read in advance, by their paths in the scenario.
    pub(crate) traces: Vec<(PathBuf, Trace)>,
    /// Whether the caller steps the run. Such a caller may share content that the scenario does not
    /// list.
    pub(crate) is_stepped: bool,
    /// Whether the run uses all permitted threads, even where fewer would be faster.
    pub(crate) uses_all_threads: bool,
    /// The peers added during a stepped run. They are numbered after `peers` and belong to no
    /// group.
    pub(crate) newcomers: Vec<super::Join>,
}

impl PartialEq for Origin {
    fn eq(&self, other: &Self) -> bool {
        (self.model, self.transport, &self.resumed)
            == (other.model, other.transport, &other.resumed)
            && self.population == other.population
            && self.open_ended == other.open_ended
            && self.breaks_ties_by_number == other.breaks_ties_by_number
    }
}

impl std::fmt::Debug for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Like equality, this ignores the file.
        let mut shown = f.debug_tuple("Origin");
        if self.model != super::Model::default() {
            shown.field(&self.model);
        }
        if self.transport != Transport::default() {
            shown.field(&self.transport);
        }
        if !self.resumed.is_empty() {
            shown.field(&self.resumed);
        }
        if self.population != super::Population::default() {
            shown.field(&self.population);
        }
        shown.finish()
    }
}

impl Origin {
    /// Returns an error that points to the line of `key` in `table`.
    pub(crate) fn error(
        &self,
        table: Table<'_>,
        key: &str,
        message: impl Into<String>,
    ) -> ScenarioError {
        ScenarioError::Meaning {
            file: self.file.clone(),
            line: self.line_of(table, key),
            message: message.into(),
        }
    }

    /// Returns whether the file has `key` in `table`, even if with its default value.
    pub(crate) fn has_key(&self, table: Table<'_>, key: &str) -> bool {
        // A missing key, such as the empty one, has the offset of its table.
        DeTable::parse(&self.text)
            .is_ok_and(|top| offset(top.get_ref(), table, key) != offset(top.get_ref(), table, ""))
    }

    /// Returns the line of `key` in `table`. Falls back to the table's own line, then to line 1.
    pub(crate) fn line_of(&self, table: Table<'_>, key: &str) -> usize {
        let offset = DeTable::parse(&self.text)
            .ok()
            .and_then(|top| offset(top.get_ref(), table, key))
            .unwrap_or(0);
        position(&self.text, offset).0
    }
}

/// Identifies a table in a scenario file by its name and its index among the tables of that name.
/// The top-level table has an empty name.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Table<'a> {
    pub(crate) name: &'a str,
    /// The zero-based index in an array of tables, and otherwise 0.
    pub(crate) nth: usize,
}

impl<'a> Table<'a> {
    /// The top-level table.
    pub(crate) const TOP: Table<'static> = Table { name: "", nth: 0 };

    /// Refers to a table that occurs only once.
    pub(crate) fn only(name: &'a str) -> Self {
        Self { name, nth: 0 }
    }

    pub(crate) fn nth(name: &'a str, nth: usize) -> Self {
        Self { name, nth }
    }
}

fn offset(top: &DeTable<'_>, table: Table<'_>, key: &str) -> Option<usize> {
    let find = |table: &DeTable<'_>, key: &str| {
        table
            .iter()
            .find(|(name, _)| name.get_ref().as_ref() == key)
            .map(|(name, _)| name.span().start)
    };
    if table.name.is_empty() {
        return find(top, key);
    }
    let found = top.get(table.name)?;
    let found = match found.get_ref() {
        DeValue::Array(tables) => tables.get(table.nth)?,
        _ => found,
    };
    found
        .get_ref()
        .as_table()
        .and_then(|inside| find(inside, key))
        .or(Some(found.span().start))
}

/// Converts a byte offset to a line and a column, both counted from 1.
pub(crate) fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = &text.as_bytes()[..offset.min(text.len())];
    let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
    let column = before
        .iter()
        .rev()
        .take_while(|byte| **byte != b'\n')
        .count()
        + 1;
    (line, column)
}
