//! Turns the dead end of a failed search into an explanation.
//!
//! The *dead end* is the furthest point that the search reached: a valid order of some operations,
//! and the *stuck* operations that the model rejects after it. `Impossible` marks those with `✕`.

use std::collections::BTreeSet;

use peerglass_core::internal::stored_text::Impossible;
use serde_json::Value;

use crate::history::shown;
use crate::search::{DeadEnd, Entry, MAX_REJECTED, Order};
use crate::verdict::{Anomaly, NOT_LINEARIZABLE};

/// An order of at most this many operations is listed in full.
const SHORT: usize = 6;

pub(super) fn anomaly(entries: &[Entry<'_>], order: Order, end: &DeadEnd) -> Anomaly {
    let placed: Vec<_> = end.order.iter().map(|entry| entries[*entry]).collect();
    let mut stuck: Vec<_> = end
        .rejected
        .iter()
        .map(|(entry, _)| entries[*entry])
        .collect();
    stuck.dedup_by_key(|entry| entry.index);
    let context = context(&placed, &stuck, order);
    let (name, mut lines) = match order {
        Order::RealTime => (
            NOT_LINEARIZABLE.0,
            in_real_time(&placed, &context, &stuck, end),
        ),
        Order::Program => (
            "not-sequential",
            in_program_order(&placed, &context, &stuck, end),
        ),
    };
    lines.retain(|line| !line.is_empty());
    let impossible: Vec<_> = stuck.iter().map(|entry| entry.index).collect();
    let before = context.iter().map(|at| placed[*at].index);
    let is_one_key = entries.iter().all(|entry| entry.object == 0);
    let key = entries.first().filter(|_| is_one_key);
    Anomaly {
        name: name.to_owned(),
        key: key.map_or(Value::Null, |entry| entry.operation.key.clone()),
        operations: before.chain(impossible.iter().copied()).collect(),
        impossible,
        explanation: lines.join("\n"),
    }
}

/// Returns the positions in the order that matter to the stuck operations: the last update of their
/// objects, and the last operation that they have to follow.
fn context(placed: &[Entry<'_>], stuck: &[Entry<'_>], order: Order) -> BTreeSet<usize> {
    let mut context = BTreeSet::new();
    for next in stuck {
        let updates = |it: &Entry<'_>| !it.is_read && it.object == next.object;
        context.extend(placed.iter().rposition(updates));
        context.extend(placed.iter().rposition(|it| must_precede(it, next, order)));
    }
    if order == Order::Program {
        context.extend(placed.len().saturating_sub(3)..placed.len());
    }
    context
}

fn must_precede(first: &Entry<'_>, second: &Entry<'_>, order: Order) -> bool {
    let (first, second) = (first.operation, second.operation);
    first.precedes(second) && (order == Order::RealTime || first.process == second.process)
}

fn in_real_time(
    placed: &[Entry<'_>],
    context: &BTreeSet<usize>,
    stuck: &[Entry<'_>],
    end: &DeadEnd,
) -> Vec<String> {
    let Some(next) = stuck.first() else {
        return vec!["Not linearizable.".to_owned()];
    };
    let label = &next.operation.label;
    let results = end
        .rejected
        .iter()
        .filter_map(|(_, result)| result.as_ref());
    let mut results: Vec<_> = results.map(shown).collect();
    results.extend((results.len() == MAX_REJECTED).then(|| "…".to_owned()));
    let is_long = results.iter().map(String::len).sum::<usize>() > 60;
    let results = results.join(if is_long { "\n  or " } else { " or " });
    let mut earlier = placed.iter().rev();
    let earlier = earlier.find(|it| must_precede(it, next, Order::RealTime));
    vec![
        NOT_LINEARIZABLE.1.to_owned(),
        Impossible(next.operation).to_string(),
        match results.is_empty() {
            true => "It cannot take effect at any moment between its start and its end.".to_owned(),
            false => format!("It could only have returned {results}."),
        },
        listing("A valid order of what came before it:", placed, context),
        earlier.map_or(String::new(), |earlier| {
            let earlier = &earlier.operation.label;
            format!("It cannot be moved before {earlier}, which ended before {label} began.")
        }),
    ]
}

fn in_program_order(
    placed: &[Entry<'_>],
    context: &BTreeSet<usize>,
    stuck: &[Entry<'_>],
    end: &DeadEnd,
) -> Vec<String> {
    let mut lines = vec![
        "Not sequentially consistent: no order of the operations keeps the order of each process \
         and explains all results."
            .to_owned(),
        listing("A longest valid order:", placed, context),
        "No process can continue:".to_owned(),
    ];
    for (next, (_, result)) in stuck.iter().zip(&end.rejected) {
        let next = Impossible(next.operation);
        lines.push(match result {
            Some(result) => format!("{next}, but would return {} here", shown(result)),
            None => format!("{next}, but cannot take effect here"),
        });
    }
    lines
}

/// Lists the order, or only the positions in `context` if it is long.
fn listing(heading: &str, placed: &[Entry<'_>], context: &BTreeSet<usize>) -> String {
    if placed.is_empty() {
        return String::new();
    }
    let is_listed = |at: usize| placed.len() <= SHORT || context.contains(&at);
    let mut lines = vec![heading.to_owned()];
    for (at, entry) in placed.iter().enumerate() {
        if is_listed(at) {
            lines.push(format!("  {}", entry.operation));
        } else if at == 0 || is_listed(at - 1) {
            lines.push("  …".to_owned());
        }
    }
    lines.join("\n")
}
