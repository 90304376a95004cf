//! [`Outline`]: a one-line summary of an operation: its kind, target and outcome.
//!
//! ```text
//!   find node of a8e64f21…, 2 hops, found
//!   fetch of bafybeigdyrzt…, 12 blocks
//!   join, 3 hops, 20 contacts
//!   ping of p5, got no answer
//!   find providers of 3f9a0c11…, open
//! ```
//!
//! The summary is protocol-independent and uses three records. The first step gives the kind (its
//! `job` field, or else the step's name) and the target (the first field that names an object). The
//! last step, and the application event that it caused, if any, give the outcome. A first step may
//! name, as its `aim`, the step that means success.

use core::fmt;

use peerglass_core::Value;
use peerglass_record::line::Shortened;

use crate::Row;

/// Steps that end their operation.
pub(crate) const FINAL_STEPS: [&str; 5] = ["done", "found", "not_found", "failed", "cancelled"];

/// The maximum number of characters shown of a text.
const SHOWN: usize = 13;

/// A one-line summary of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outline {
    /// The kind of operation: `find node`, `fetch`.
    pub what: String,
    /// The target, abbreviated: a key, a peer or a name.
    pub of: Option<String>,
    /// The outcome: `2 hops, found`.
    pub end: String,
}

impl Outline {
    /// Returns whether `step` ends its operation.
    #[must_use]
    pub fn ends_with(step: &Row) -> bool {
        step.name
            .as_deref()
            .is_some_and(|name| FINAL_STEPS.contains(&name))
    }

    /// Returns the name of the step that means success, if the `first` step names one.
    #[must_use]
    pub fn aim(first: &Row) -> Option<&str> {
        let is_word = |text: &str| text.chars().all(|c| c.is_ascii_lowercase() || c == '_');
        match first.field("aim") {
            Some(Value::Text(aim)) if is_word(aim) => Some(aim),
            _ => None,
        }
    }

    /// Summarizes the operation whose steps so far run from `first` to `last`. `event` is the
    /// application event that has the same cause as `last`.
    #[must_use]
    pub fn of(first: &Row, last: &Row, event: Option<&Row>) -> Self {
        let is_maintenance = |operation: &str| operation.ends_with("#0");
        if first.operation.as_deref().is_some_and(is_maintenance) {
            return Self {
                what: "upkeep".to_owned(),
                of: None,
                end: "goes on".to_owned(),
            };
        }
        let what = match first.field("job") {
            Some(Value::Text(job)) => job.clone(),
            _ => first.name.clone().unwrap_or_default(),
        };
        // Fields after `aim` explain the step and are not targets.
        let candidates = first.fields.iter().take_while(|(name, _)| name != "aim");
        let candidates = candidates.filter(|(name, _)| name != "job" && name != "why");
        Self {
            what,
            // A join is recorded as a lookup of the peer itself, which is not shown as a target.
            of: candidates
                .map(|(_, value)| (value, target_text(value)))
                .find(|(_, text)| text.is_some())
                .filter(|(value, _)| **value != Value::Peer(first.peer))
                .and_then(|(_, text)| text),
            end: end(first, last, event),
        }
    }
}

impl fmt::Display for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = self.what.replace('_', " ");
        f.write_str(&what)?;
        if let Some(of) = &self.of {
            // Some step names already end in a preposition: `vote_for`.
            let is_joined = [" for", " to"].iter().any(|word| what.ends_with(word));
            write!(f, "{} {of}", if is_joined { "" } else { " of" })?;
        }
        write!(f, ", {}", self.end)
    }
}

/// Returns the abbreviated text of a value that names an object.
fn target_text(value: &Value) -> Option<String> {
    let text = match value {
        Value::Key(_) | Value::Peer(_) | Value::Bytes(_) => value.to_string(),
        Value::Text(text) => text.clone(),
        _ => return None,
    };
    let mut short: String = text
        .chars()
        .take(SHOWN)
        .flat_map(char::escape_debug)
        .collect();
    if text.chars().nth(SHOWN).is_some() {
        short.push('…');
    }
    Some(short)
}

fn end(first: &Row, last: &Row, event: Option<&Row>) -> String {
    let name = last.name.as_deref().unwrap_or_default();
    if let Some(aim) = Outline::aim(first) {
        return format!("got {} {aim}", if name == aim { "the" } else { "no" });
    }
    let outcome = event.and_then(|event| {
        let mut fields = event.fields.iter();
        fields.find_map(|(name, value)| outcome(name, value))
    });
    if !Outline::ends_with(last) {
        // Not every protocol records the end of an operation. The event's result says more than the
        // last step, which may only be a refusal by one peer of twenty.
        return if let Some(outcome) = outcome {
            outcome
        } else if first.seq != last.seq {
            format!("last {}", Shortened(name))
        } else if first.field("job").is_some() {
            "open".to_owned()
        } else {
            "nothing after it".to_owned()
        };
    }
    // The first number of the last step is the protocol's main measure: hops, blocks.
    let count = last.fields.iter().find_map(|(name, value)| match value {
        Value::Number(count) => Some(counted(*count, name)),
        _ => None,
    });
    let why = match last.field("why") {
        Some(Value::Text(why)) => Some(format!("{}: {why}", name.replace('_', " "))),
        _ => None,
    };
    let parts: Vec<String> = count.into_iter().chain(why).chain(outcome).collect();
    if parts.is_empty() {
        name.to_owned()
    } else {
        parts.join(", ")
    }
}

/// Returns the outcome that a field of the event reports.
fn outcome(name: &str, value: &Value) -> Option<String> {
    match (name, value) {
        ("found", Value::Bool(found)) => {
            Some(if *found { "found" } else { "not found" }.to_owned())
        }
        (_, Value::List(found)) if !found.is_empty() => Some("found".to_owned()),
        ("contacts" | "replicas", Value::Number(count)) => Some(counted(*count, name)),
        _ => None,
    }
}

fn counted(count: u64, plural: &str) -> String {
    match plural.strip_suffix('s') {
        Some(noun) if count == 1 => format!("1 {noun}"),
        _ => format!("{count} {}", plural.replace('_', " ")),
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::{Key, Peer};

    use super::*;

    fn row(name: &str, fields: Vec<(&str, Value)>) -> Row {
        Row {
            name: Some(name.to_owned()),
            operation: Some("kad#7".to_owned()),
            fields: fields
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value))
                .collect(),
            ..Row::default()
        }
    }

    fn outline(first: &Row, last: &Row, event: Option<&Row>) -> String {
        Outline::of(first, last, event).to_string()
    }

    #[test]
    fn a_lookup_shows_its_target_hops_and_result() {
        let key = Value::Key(Key::from_bytes([0xa8; 32]));
        let first = row("begin", vec![("job", "find node".into()), ("key", key)]);
        let done = |hops: u64| {
            row(
                "done",
                vec![("job", "find node".into()), ("hops", hops.into())],
            )
        };
        let closest = Value::List(vec![Value::Peer(Peer(4))]);
        let event = row("nodes", vec![("tag", 3u64.into()), ("closest", closest)]);
        assert_eq!(
            outline(&first, &done(2), Some(&event)),
            "find node of a8a8a8a8a8a8a…, 2 hops, found"
        );
        assert_eq!(
            outline(&first, &done(1), None),
            "find node of a8a8a8a8a8a8a…, 1 hop"
        );
        assert_eq!(
            outline(&first, &first, None),
            "find node of a8a8a8a8a8a8a…, open"
        );
    }

    #[test]
    fn an_operation_without_a_job_is_named_after_its_first_step() {
        let first = row("election", vec![("term", 3u64.into())]);
        let later = Row {
            seq: 9,
            ..row("lead", Vec::new())
        };
        assert_eq!(outline(&first, &later, None), "election, last lead");
        let refused = Row {
            seq: 9,
            ..row("not stored", vec![("peer", Value::Peer(Peer(1)))])
        };
        let stored = row("stored", vec![("replicas", 19u64.into())]);
        let put = row("begin", vec![("job", "put value".into())]);
        assert_eq!(
            outline(&put, &refused, Some(&stored)),
            "put value, 19 replicas"
        );
        let vote = row("vote_for", vec![("peer", Value::Peer(Peer(1)))]);
        assert_eq!(outline(&vote, &vote, None), "vote for p1, nothing after it");
        let campaign = row(
            "campaign",
            vec![("aim", "lead".into()), ("why", "silence".into())],
        );
        assert_eq!(outline(&campaign, &later, None), "campaign, got the lead");
        assert_eq!(outline(&campaign, &vote, None), "campaign, got no lead");
        let lost = row("failed", vec![("why", "no quorum".into())]);
        assert_eq!(outline(&first, &lost, None), "election, failed: no quorum");
        assert_eq!(
            outline(&first, &row("cancelled", Vec::new()), None),
            "election, cancelled"
        );
        let upkeep = Row {
            operation: Some("kad#0".to_owned()),
            ..first
        };
        assert_eq!(outline(&upkeep, &upkeep, None), "upkeep, goes on");
    }
}
