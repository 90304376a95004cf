//! Converts the *asks* of a run, the application's commands with their results, into a history.
//!
//! An ask begins with a command record that has a field `ask`, and ends with the first event `done`
//! of the same number. Its command is the field `command`, or else the record's name and fields.

use std::collections::BTreeMap;

use peerglass_archive::Recorded;
use peerglass_core::Value as Field;
use peerglass_history::{Datatype, History, Value};
use peerglass_trace::{Kind, Row};
use serde::{Deserialize, Serialize};

use super::{BoxError, literal};

/// A command of the application, with its result.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ask {
    /// The number that pairs the command with its result.
    ask: u64,
    peer: u64,
    call: Value,
    result: Value,
    /// The logical time of the invocation. Only the order of all starts and ends matters.
    start: u64,
    end: Option<u64>,
}

/// Returns the asks of a run, in the order of their starts.
///
/// # Errors
///
/// If the records cannot be read, have no ask, or hold only a part of a command.
pub fn recorded_asks(run: &Recorded) -> Result<Vec<Ask>, BoxError> {
    if run.partial().is_some() {
        return Err(PARTIAL.into());
    }
    let filter = "kind == command || (kind == event && type == done)".parse()?;
    // `open` indexes the unfinished asks by number and then by peer, because each real node numbers
    // its asks independently.
    let mut asks = Vec::new();
    let mut open = BTreeMap::<u64, BTreeMap<u64, usize>>::new();
    for row in run.rows(Some(&filter))? {
        let row = row?;
        let (Some(&Field::Number(ask)), peer) = (row.field("ask"), u64::from(row.peer.0)) else {
            continue;
        };
        let waiting = open.entry(ask).or_default();
        if row.is(Kind::Command) {
            waiting.insert(peer, asks.len());
            asks.push(Ask {
                ask,
                peer,
                call: command(&row).ok_or_else(|| too_long(ask))?,
                result: Value::Null,
                start: row.seq,
                end: None,
            });
        } else if let Some(result) = row.field("result")
            && let Some(index) = (waiting.remove(&peer)).or_else(|| Some(waiting.pop_last()?.1))
        {
            (asks[index].result, asks[index].end) = (value(result), Some(row.seq));
        }
    }
    if asks.is_empty() {
        return Err(NO_ASKS.into());
    }
    Ok(asks)
}

const PARTIAL: &str = "the run is partial, and a verdict needs every operation: record it without \
    --start, --end and --filter";

const NO_ASKS: &str = "no ask of this run was recorded: a history needs a protocol that ends its \
    asks with a result, and a recording with their contents (capture level `full`)";

fn too_long(ask: u64) -> String {
    format!(
        "the record of ask {ask} holds only a part of its command: use shorter commands, or check \
         the `Run` that `simulate` returns in Python"
    )
}

/// Returns the history whose operations are these asks.
#[must_use]
pub fn history_of(asks: &[Ask], datatype: Datatype) -> History {
    // An ask that ends at the moment when another starts is concurrent with it.
    let mut events = Vec::new();
    for (index, ask) in asks.iter().enumerate() {
        events.push((ask.start, false, index));
        events.extend(ask.end.map(|end| (end.max(ask.start), true, index)));
    }
    events.sort_unstable();
    let mut history = History::new();
    let mut operations = vec![0; asks.len()];
    for (_, is_end, index) in events {
        let ask = &asks[index];
        if is_end {
            history.complete_command(operations[index], datatype, ask.result.clone());
        } else {
            operations[index] = history.invoke_command(ask.peer, datatype, &ask.call);
            history.set_label(operations[index], format!("ask {}", ask.ask));
        }
    }
    history
}

fn command(row: &Row) -> Option<Value> {
    match row.field("command") {
        Some(Field::Text(text)) if text.contains('…') => None,
        Some(command) => Some(value(command)),
        None => {
            let fields = row.fields.iter().filter(|(name, _)| name != "ask");
            let name = Value::from(row.name.clone());
            let parts = [name].into_iter().chain(fields.map(|it| value(&it.1)));
            Some(parts.collect())
        }
    }
}

fn value(field: &Field) -> Value {
    match field {
        Field::Bool(value) => (*value).into(),
        Field::Number(number) => (*number).into(),
        Field::Real(real) => (*real).into(),
        Field::List(items) => items.iter().map(value).collect(),
        Field::Text(text) => literal::decode(text),
        other => other.to_string().into(),
    }
}
