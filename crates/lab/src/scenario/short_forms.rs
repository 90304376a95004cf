//! Short forms, which are expanded before a scenario is deserialized.
//!
//! | written | stands for |
//! |---|---|
//! | no `title` | `title = "a scenario"` |
//! | `latency = "40 ms"` | `latency = { kind = "constant", mean = "40 ms" }` |
//! | `seed_for = "1 min"` | `seed_for = { kind = "constant", value = "1 min" }` |
//! | a fault without `at` | `at = "0 s"` |
//! | a fault's `until` | `for`, the time from `at` until then |
//!
//! Files, injected faults and the arguments of Python's `Scenario` all pass through here. Expanded
//! values keep the position of what was written, so errors name the right line. The short forms of
//! single values are read by their types: seconds by [`Span`], and a list of peers by
//! [`Scope`](super::Scope).

use std::ops::Range;

use serde::Deserialize;
use serde::de::IntoDeserializer;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Located, ParseError};
use crate::interface::AnyProtocol;
use crate::units::{Seconds, Span};

/// Returns the keys of a scenario, or some of them, with their short forms expanded.
///
/// # Errors
/// Fails if a fault's `until` is invalid. Other errors are left to the scenario parser.
pub fn expand_short_forms(keys: &toml::Table) -> Result<toml::Table, String> {
    let text = toml::to_string(keys).map_err(|why| why.to_string())?;
    let expanded = || -> Result<toml::Table, ParseError> {
        let mut file = DeTable::parse(&text)?;
        expand(file.get_mut())?;
        Ok(toml::Table::deserialize(file.into_deserializer())?)
    };
    expanded().map_err(|error| error.message)
}

/// Returns one `[[fault]]` table with its short forms expanded.
///
/// # Errors
/// Fails if its `until` is invalid.
pub fn expand_fault(fault: toml::Table) -> Result<toml::Value, String> {
    let keys = toml::Table::from_iter([("fault".to_owned(), fault.into())]);
    Ok(expand_short_forms(&keys)?["fault"].clone())
}

/// Expands the short forms of a parsed file.
pub(crate) fn expand(file: &mut DeTable<'_>) -> Result<(), ParseError> {
    default(file, "title", "a scenario", 0..0);
    for (_, network) in tables(file, "network") {
        if let Some(latency) = network.get_mut("latency") {
            expand_constant(latency, "mean");
        }
    }
    for (_, group) in tables(file, "group") {
        if let Some(time) = group.get_mut("seed_for") {
            expand_constant(time, "value");
        }
    }
    for (span, fault) in tables(file, "fault") {
        default(fault, "at", "0 s", span);
        expand_until(fault)?;
    }
    Ok(())
}

/// Expands a duration to a constant distribution that has it under `key`.
fn expand_constant(value: &mut Located<'_>, key: &'static str) {
    let is_duration = match value.get_ref() {
        // Leave a word such as "cities" as it is: its error then shows the table form.
        DeValue::String(text) => !text.starts_with(char::is_alphabetic),
        other => is_number(other),
    };
    if is_duration {
        let mut table = DeTable::new();
        default(&mut table, "kind", "constant", value.span());
        table.insert(Spanned::new(value.span(), key.into()), value.clone());
        *value.get_mut() = DeValue::Table(table);
    }
}

fn expand_until(fault: &mut DeTable<'_>) -> Result<(), ParseError> {
    let Some(until) = fault.remove("until") else {
        return Ok(());
    };
    let kind = fault.get("kind").and_then(|kind| kind.get_ref().as_str());
    let name = kind.map_or_else(|| "a fault".to_owned(), |kind| format!("the {kind} fault"));
    let error = |value: &Located<'_>, message| ParseError {
        span: value.span(),
        message,
    };
    if fault.contains_key("for") {
        let message = format!("{name} has both `until` and `for`: remove one");
        return Err(error(&until, message));
    }
    let time = |key: &str, value: &Located<'_>| {
        Span::deserialize(value.clone().into_deserializer())
            .map_err(|why| error(value, format!("`{key}` of {name}: {}", why.message())))
    };
    let (start, end) = (time("at", &fault["at"])?, time("until", &until)?);
    if end <= start {
        let message = format!("{name} would end at {end}, before it begins: set a later end");
        return Err(error(&until, message));
    }
    let duration = format!("{} ns", end.nanos() - start.nanos());
    default(fault, "for", &duration, until.span());
    Ok(())
}

/// Adds the unit to each number of seconds in a protocol's table, which has been validated. That
/// table is kept as it is written, and is part of the scenario's hash.
pub(super) fn add_units(table: &mut Located<'_>, protocol: &dyn AnyProtocol) {
    for nth in (0..numbers(table).len()).rev() {
        // Only the protocol knows its field types. Probe with a boolean: the error names the
        // expected type.
        let mut probe = table.clone();
        *numbers(&mut probe)[nth].get_mut() = DeValue::Boolean(false);
        let refusal = protocol.read(probe).err();
        if refusal.is_some_and(|why| why.message().contains(Seconds::EXPECTED)) {
            let number = numbers(table).swap_remove(nth);
            if let Ok(text) = Seconds.read(number.clone().into_deserializer()) {
                *number.get_mut() = DeValue::String(text.into());
            }
        }
    }
}

/// Returns the numbers in a table and in its subtables.
fn numbers<'a, 'i>(value: &'a mut Located<'i>) -> Vec<&'a mut Located<'i>> {
    if is_number(value.get_ref()) {
        return vec![value];
    }
    match value.get_mut() {
        DeValue::Table(table) => table.iter_mut().flat_map(|(_, it)| numbers(it)).collect(),
        _ => Vec::new(),
    }
}

fn is_number(value: &DeValue<'_>) -> bool {
    matches!(value, DeValue::Integer(_) | DeValue::Float(_))
}

/// Returns the tables `[name]` or `[[name]]`, each with its position.
pub(super) fn tables<'a, 'i>(
    file: &'a mut DeTable<'i>,
    name: &str,
) -> Vec<(Range<usize>, &'a mut DeTable<'i>)> {
    fn within<'a, 'i>(value: &'a mut Located<'i>) -> Vec<(Range<usize>, &'a mut DeTable<'i>)> {
        let span = value.span();
        match value.get_mut() {
            DeValue::Table(table) => vec![(span, table)],
            DeValue::Array(list) => list.iter_mut().flat_map(within).collect(),
            _ => Vec::new(),
        }
    }
    file.get_mut(name).map(within).unwrap_or_default()
}

/// Sets `key` to `text`, unless the table has it.
fn default(table: &mut DeTable<'_>, key: &'static str, text: &str, span: Range<usize>) {
    if !table.contains_key(key) {
        let value = Spanned::new(span.clone(), DeValue::String(text.to_owned().into()));
        table.insert(Spanned::new(span, key.into()), value);
    }
}
