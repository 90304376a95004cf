//! Expands a scenario into variants: each `[compare]` entry for each combination of `[sweep]`
//! values.

use std::collections::BTreeSet;
use std::path::Path;

use toml::{Table, Value};

use super::{ExperimentError, TABLES};
use crate::runner::AnyProtocol;
use crate::scenario::Scenario;

/// One variant of an experiment's scenario.
#[derive(Clone, Debug)]
pub struct Variant {
    /// The variant's name under `[compare]`. Without that table, all variants have the same name.
    pub name: String,
    /// The keys and values that `[sweep]` sets for this variant.
    pub setting: Vec<(String, String)>,
    /// The scenario with the variant's changes applied.
    pub scenario: Scenario,
}

/// Returns all variants of the scenario in `keys`.
pub(super) fn all(
    mut keys: Table,
    file: &Path,
    protocols: &[&'static dyn AnyProtocol],
) -> Result<Vec<Variant>, ExperimentError> {
    let invalid = |why: String| ExperimentError::Meaning {
        file: file.to_owned(),
        why,
    };
    let mut table = |name: &str| match keys.remove(name) {
        None => Ok(Table::new()),
        Some(Value::Table(table)) => Ok(table),
        Some(_) => Err(invalid(format!("`{name}` must be a table: [{name}]"))),
    };
    let compared = table("compare")?;
    let swept = table("sweep")?;
    let settings = combinations(swept).map_err(|why| invalid(format!("[sweep] {why}")))?;
    let mut alternatives: Vec<(String, Table)> = Vec::new();
    for (name, changes) in compared {
        match changes {
            Value::Table(changes) => alternatives.push((name, changes)),
            _ => {
                return Err(invalid(format!(
                    "[compare] `{name}` must say what is different: \"{name}\" = {{ kademlia.k = 8 }}"
                )));
            }
        }
    }
    if alternatives.is_empty() {
        alternatives.push(("as it is".to_owned(), Table::new()));
    }
    let mut variants = Vec::new();
    let mut selected = BTreeSet::new();
    for setting in settings {
        for (name, changes) in &alternatives {
            let mut changed = keys.clone();
            for (key, value) in &setting {
                put(&mut changed, key, value.clone())
                    .map_err(|why| invalid(format!("[sweep] {why}")))?;
            }
            merge(&mut changed, changes)
                .map_err(|why| invalid(format!("[compare] `{name}`: {why}")))?;
            if let Some((key, _)) = setting
                .iter()
                .find(|(key, value)| at(&changed, key) != Some(value))
            {
                return Err(invalid(format!(
                    "[compare] `{name}` sets `{key}` itself, and [sweep] varies it: take it out \
                     of one of them"
                )));
            }
            let protocol = protocol_of(&changed, protocols);
            selected.insert(protocol);
            if let Some(why) = without_effect(changes, protocol, protocols) {
                return Err(invalid(format!("[compare] `{name}` sets {why}")));
            }
            remove_other_protocols(&mut changed, protocols);
            let text = toml::to_string(&changed).map_err(|error| invalid(error.to_string()))?;
            let shown = setting
                .iter()
                .map(|(key, value)| (key.clone(), show(value)));
            let shown: Vec<(String, String)> = shown.collect();
            let scenario = Scenario::parse_about(&text, file, protocols).map_err(|error| {
                let with = shown
                    .iter()
                    .map(|(key, value)| format!(" with {key} = {value}"));
                let with: String = with.collect();
                invalid(format!("the variant `{name}`{with}: {}", error.message()))
            })?;
            variants.push(Variant {
                name: name.clone(),
                setting: shown,
                scenario,
            });
        }
    }
    for (key, _) in variants.iter().flat_map(|variant| &variant.setting) {
        let others = selected
            .iter()
            .map(|selected| other_protocol(key, *selected, protocols));
        if let Some(other) = others.min().flatten() {
            return Err(invalid(format!(
                "[sweep] varies `{key}`, and no variant is about `{other}`: add protocol = \"{other}\""
            )));
        }
    }
    Ok(variants)
}

/// Returns the Cartesian product of the swept values.
fn combinations(swept: Table) -> Result<Vec<Vec<(String, Value)>>, String> {
    let mut settings = vec![Vec::new()];
    for (key, values) in swept {
        if key == "seed" {
            let why = "`seed`: each run has a seed of its own, and [experiment] says how many there \
                       are: runs = 10";
            return Err(why.to_owned());
        }
        if is_experiment_key(&key) {
            return Err(format!("varies `{key}`, {SAME_FOR_ALL}"));
        }
        let Value::Array(values) = values else {
            return Err(format!(
                "`{key}` must be a list of values: \"{key}\" = [1, 2, 3]"
            ));
        };
        if values.is_empty() {
            return Err(format!("`{key}` has no values: \"{key}\" = [1, 2, 3]"));
        }
        settings = settings
            .iter()
            .flat_map(|setting: &Vec<(String, Value)>| {
                values.iter().map(|value| {
                    let mut setting = setting.clone();
                    setting.push((key.clone(), value.clone()));
                    setting
                })
            })
            .collect();
    }
    Ok(settings)
}

/// Returns the scenario's protocol, unless it is a file-sharing one.
fn protocol_of(keys: &Table, protocols: &[&dyn AnyProtocol]) -> Option<&'static str> {
    let name = keys.get("protocol")?.as_str()?;
    let mut others = protocols.iter();
    let other = others.find(|other| other.name() == name && !other.shares_files());
    other.map(|other| other.name())
}

/// Returns an error message with a remedy if one of a variant's changes would have no effect.
fn without_effect(
    changes: &Table,
    selected: Option<&str>,
    protocols: &[&dyn AnyProtocol],
) -> Option<String> {
    changes.keys().find_map(|key| {
        if key == "seed" {
            return Some("`seed`, but each run has a seed of its own: leave it out".to_owned());
        }
        if is_experiment_key(key) {
            return Some(format!("`{key}`, {SAME_FOR_ALL}"));
        }
        let other = other_protocol(key, selected, protocols)?;
        Some(format!(
            "`{key}`, but is not about `{other}`: add protocol = \"{other}\" to it"
        ))
    })
}

const SAME_FOR_ALL: &str = "which is the same for all variants: say it once, in its own table";

/// Returns whether a key describes the experiment rather than a run.
fn is_experiment_key(key: &str) -> bool {
    key.split('.')
        .next()
        .is_some_and(|table| TABLES.contains(&table))
}

/// Returns the protocol that `key` configures, if it differs from the `selected` one.
fn other_protocol(
    key: &str,
    selected: Option<&str>,
    protocols: &[&dyn AnyProtocol],
) -> Option<&'static str> {
    let selected = selected?;
    let table = key.split('.').next().unwrap_or(key);
    let mut names = protocols.iter().map(|other| other.name());
    names.find(|name| *name == table && table != selected)
}

/// Returns the value at a dotted path.
fn at<'a>(table: &'a Table, path: &str) -> Option<&'a Value> {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    let inner = |value: &'a Value, part: &str| match value {
        Value::Table(table) => table.get(part),
        Value::Array(list) => list.get(part.parse::<usize>().ok()?),
        _ => None,
    };
    let parts = rest.split('.').filter(|part| !part.is_empty());
    parts.fold(table.get(first), |value, part| inner(value?, part))
}

/// Sets the value at a dotted path, such as `network.loss` or `churn.0.session.mean`.
fn put(table: &mut Table, path: &str, value: Value) -> Result<(), String> {
    let Some((first, rest)) = path.split_once('.') else {
        table.insert(path.to_owned(), value);
        return Ok(());
    };
    let inner = table
        .entry(first)
        .or_insert_with(|| Value::Table(Table::new()));
    put_into(inner, rest, value)
        .map_err(|()| format!("`{path}` is an invalid path: there is no such key in the scenario"))
}

fn put_into(place: &mut Value, path: &str, value: Value) -> Result<(), ()> {
    let (first, rest) = match path.split_once('.') {
        Some((first, rest)) => (first, Some(rest)),
        None => (path, None),
    };
    let inner = match place {
        Value::Table(table) => table
            .entry(first)
            .or_insert_with(|| Value::Table(Table::new())),
        Value::Array(list) => first
            .parse()
            .ok()
            .and_then(|at: usize| list.get_mut(at))
            .ok_or(())?,
        _ => return Err(()),
    };
    match rest {
        Some(rest) => put_into(inner, rest, value),
        None => {
            *inner = value;
            Ok(())
        }
    }
}

/// Merges `changes` into `table` recursively. A key with dots is a path, as in a sweep.
fn merge(table: &mut Table, changes: &Table) -> Result<(), String> {
    for (key, change) in changes {
        match (table.get_mut(key), change) {
            (Some(Value::Table(inner)), Value::Table(changes)) => merge(inner, changes)?,
            _ => put(table, key, change.clone())?,
        }
    }
    Ok(())
}

/// Removes the tables of protocols other than the variant's own. Variants may use different
/// protocols, so the file and the sweep can configure several.
fn remove_other_protocols(table: &mut Table, protocols: &[&dyn AnyProtocol]) {
    let selected = table.get("protocol").and_then(Value::as_str);
    let Some(selected) = selected.map(str::to_owned) else {
        return;
    };
    for other in protocols {
        if other.name() != selected {
            table.remove(other.name());
        }
    }
}

fn show(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
