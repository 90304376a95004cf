//! Records as sentences: "p2 becomes leader of term 3 with votes from p3 and p4".
//!
//! A step is worded by its field `says`, or else by its template (`sentence/templates.rs`). Any
//! other step is given by its name and fields, and every step ends with its `why` field if it has
//! one. A sentence is one line of bounded length without control characters.
//!
//! The repository's folder `released/` holds sample runs of earlier releases, whose sentences must
//! not change. New wording must therefore be conditional on a field that those runs lack.
//!
//! The field `ask` numbers an application request, in its command and in its `done` event.

mod templates;
#[cfg(test)]
mod tests;

use peerglass_core::internal::stored_text::{AlteredText, EarlyText, LinkText, PeerText};
use peerglass_core::plain::one_line;
use peerglass_core::{Peer, Value};
use peerglass_record::line::Shortened;

use self::templates::Template;
use crate::filter::Look;
use crate::replay::tables::{COUNTEREXAMPLE, LAW_BROKEN};
use crate::{Kind, Ranges, Row};

/// The maximum number of list items that a sentence names.
const MAX_LISTED: usize = 6;

/// The maximum number of characters of a violation, which is longer than other sentences.
const MAX_VIOLATION: usize = 600;

/// The maximum number of characters of a step's `says` or `why`.
const MAX_REASON: usize = 200;

/// Returns the sentence for a step, event, command, fault, start or stop, and `None` for any other
/// record, including a state record.
#[must_use]
pub fn of_row(row: &Row) -> Option<String> {
    let peer = row.peer;
    match row.which()? {
        Kind::Step if row.is_state() => None,
        Kind::Step => Some(explained(row).unwrap_or_else(|| format!("{peer}: {}", call(row, &[])))),
        Kind::Event => Some(event(row)),
        Kind::Command => Some(command(row)),
        Kind::Fault => Some(fault(row)),
        Kind::Up => Some(format!("{peer} starts")),
        Kind::Down => Some(match row.why.as_deref().unwrap_or_default() {
            "" | "crash" => format!("{peer} crashes"),
            "leave" => format!("{peer} leaves"),
            why => format!("{peer} goes down: {}", Shortened(why)),
        }),
        _ => None,
    }
}

/// Returns the sentence for the `done` event of the request whose command had this `call`.
pub(crate) fn of_result(done: &Row, call: &str) -> String {
    let peer = done.peer;
    let call = Shortened(call);
    match done.field("result").map(short).filter(|it| it != "None") {
        Some(result) => format!("{peer} returns {result} for the request {call}"),
        None => format!("{peer} completes the request {call}"),
    }
}

/// Returns whether `step` is worth stopping at, as opposed to a routine one. A step without
/// a template is a decision if it explains itself with `why`.
pub(crate) fn is_decision(step: &dyn Look) -> bool {
    Template::of(step).map_or_else(|| step.field("why").is_some(), |found| found.is_decision)
}

/// Returns the sentence for a step that has a wording or gives a reason.
pub(crate) fn explained(step: &Row) -> Option<String> {
    let Some(why) = step.field("why") else {
        return worded(step);
    };
    let why = clipped(&why.to_string(), MAX_REASON);
    Some(match worded(step) {
        Some(what) => format!("{what}: {why}"),
        None => {
            // A user's protocol may begin its reason with that word.
            let why = why.strip_prefix("because ").unwrap_or(&why);
            format!("{}: {}, because {why}", step.peer, call(step, &["why"]))
        }
    })
}

/// Returns at most `max` characters of `text` with control characters escaped, and "…" for the
/// rest.
pub(crate) fn clipped(text: &str, max: usize) -> String {
    match text.char_indices().nth(max) {
        Some((end, _)) => format!("{}…", one_line(&text[..end])),
        None => one_line(text).to_string(),
    }
}

/// Returns a step's sentence without its reason: from its field `says`, or else its template.
fn worded(step: &Row) -> Option<String> {
    let Some(says) = step.field("says") else {
        return templated(step);
    };
    let says = clipped(&says.to_string(), MAX_REASON);
    Some(format!("{} {says}", step.peer))
}

/// Fills the template of a step, if it has one and the fields that it needs.
fn templated(row: &Row) -> Option<String> {
    let mut text = row.peer.to_string() + " ";
    // Splitting at brackets puts the optional parts at the odd positions.
    for (position, part) in Template::of(row)?.text.split(['[', ']']).enumerate() {
        match fill(part, row) {
            Some(part) => text += &part,
            None if position % 2 == 1 => {}
            None => return None,
        }
    }
    Some(text)
}

fn fill(template: &str, row: &Row) -> Option<String> {
    let parts = template.split(['{', '}']).enumerate();
    parts
        .map(|(position, part)| match position % 2 {
            0 => Some(part.to_owned()),
            _ => placeholder(part, row),
        })
        .collect()
}

fn placeholder(name: &str, row: &Row) -> Option<String> {
    if name == "#" {
        let (_, number) = row.operation.as_deref()?.split_once('#')?;
        return Some(Shortened(number).to_string());
    }
    let (name, noun) = name.split_once(' ').unwrap_or((name, ""));
    match row.field(name)? {
        Value::Number(1) if !noun.is_empty() => Some(format!("1 {noun}")),
        Value::Number(count) if !noun.is_empty() => Some(format!("{count} {noun}s")),
        Value::List(items) => {
            let others = items.iter().filter(|item| **item != Value::Peer(row.peer));
            let others: Vec<&Value> = others.collect();
            (!others.is_empty()).then(|| enumeration(&others))
        }
        // The last digits tell CIDs apart; the first are the same in all.
        Value::Text(cid) if matches!(name, "cid" | "root") => {
            let tail = cid.get(cid.len().saturating_sub(6)..)?;
            Some(format!("…{}", Shortened(tail)))
        }
        value => Some(short(value)),
    }
}

fn command(row: &Row) -> String {
    let peer = row.peer;
    match ["ask", "command", "call"].map(|name| row.field(name)) {
        [Some(_), _, Some(call)] => format!("{peer} gets the request {}", short(call)),
        [Some(ask), Some(command), _] => {
            format!("{peer} gets ask {}: {}", short(ask), short(command))
        }
        _ => format!("{peer} is asked to {}", call(row, &["ask"])),
    }
}

fn event(row: &Row) -> String {
    let peer = row.peer;
    match (row.name.as_deref(), row.field("ask"), row.field("result")) {
        (Some("done"), Some(ask), Some(result)) => {
            format!("{peer} answers ask {} with {}", short(ask), short(result))
        }
        _ => format!("{peer} reports {}", call(row, &[])),
    }
}

fn fault(row: &Row) -> String {
    let peer = row.peer;
    let name = row.name.as_deref().unwrap_or_default();
    let detail = row.why.as_deref().unwrap_or_default();
    if matches!(name, LAW_BROKEN | COUNTEREXAMPLE) {
        return clipped(detail, MAX_VIOLATION);
    }
    if name == crate::partial::PARTIAL {
        return format!("the recording is limited to {}", Shortened(detail));
    }
    if let Some(sentence) = link_fault(detail).or_else(|| peer_fault(peer, detail)) {
        return sentence;
    }
    let text = match (name, AlteredText::parse(detail)) {
        ("altered", Some((message, how))) => format!("lies: its {message} {how}"),
        (peerglass_record::internal::SYBIL, _) => format!("joins with the chosen key {detail}"),
        ("early", _) => match EarlyText::parse(detail) {
            Some(early) => format!("is made to fire a timer {early} early"),
            None => detail.to_owned(),
        },
        ("intercepted", _) => format!("has a message intercepted: {detail}"),
        ("replaced", _) => format!("has a message replaced by {detail}"),
        ("injected", _) => format!("is made to send {detail}"),
        _ => return format!("{peer}, {} fault: {}", Shortened(name), Shortened(detail)),
    };
    format!("{peer} {}", Shortened(&text))
}

/// Rewrites the simulator's description of a fault of `peer`, if there is a better one.
fn peer_fault(peer: Peer, detail: &str) -> Option<String> {
    Some(match PeerText::parse(detail)? {
        PeerText::Paused(duration) => format!("{peer} is paused for {duration:?}"),
        PeerText::Clock { skew, drift } => {
            let seconds = skew as f64 / 1e9;
            format!("{peer}'s clock jumps by {seconds} s and drifts by {drift} ppm")
        }
        PeerText::Byzantine(name) => format!("{peer} turns Byzantine: {}", Shortened(name)),
        PeerText::Honest => format!("{peer} is honest again"),
        _ => return None,
    })
}

/// Rewrites the simulator's "cut from {p0} to {p1-p4}", which may end in " is over".
fn link_fault(detail: &str) -> Option<String> {
    let rule = LinkText::parse(detail);
    let are_sets = |sides: &[&str; 2]| sides.iter().all(|side| side.parse::<Ranges>().is_ok());
    let [from, to] = rule
        .sides
        .filter(are_sets)?
        .map(|side| Shortened(&side.trim_matches(['{', '}']).replace(' ', ", ")).to_string());
    let what = Shortened(rule.effect);
    Some(match (what.0, rule.is_over) {
        ("cut", false) => format!("the network cuts the links from {from} to {to}"),
        ("cut", true) => format!("the links from {from} to {to} work again"),
        (_, false) => format!("{what} begins on the links from {from} to {to}"),
        (_, true) => format!("{what} ends on the links from {from} to {to}"),
    })
}

/// Returns the record's name, followed by its first fields in parentheses.
fn call(row: &Row, except: &[&str]) -> String {
    let name = Shortened(row.name.as_deref().unwrap_or_default());
    let shortlist = shortlist(row);
    let fields = row.fields.iter();
    let fields: Vec<String> = fields
        .filter(|(name, _)| !except.contains(&name.as_str()))
        .take(MAX_LISTED)
        .filter_map(|(name, value)| match (name.as_str(), &shortlist) {
            ("shortlist", Some(entries)) => Some(format!("shortlist=[{entries}]")),
            ("states", Some(_)) => None,
            _ => Some(format!("{}={}", Shortened(name), short(value))),
        })
        .collect();
    if fields.is_empty() {
        name.to_string()
    } else {
        format!("{name} ({})", fields.join(", "))
    }
}

/// Pairs the peers of a lookup's step with their states: "p1 asked, p2 failed".
fn shortlist(step: &Row) -> Option<String> {
    let (Value::List(peers), Value::Text(states)) =
        (step.field("shortlist")?, step.field("states")?)
    else {
        return None;
    };
    if peers.len() != states.len() || peers.len() > MAX_LISTED {
        return None;
    }
    let entry = |(peer, state)| Some(format!("{} {}", short(peer), candidate_state(state)?));
    let entries: Option<Vec<_>> = peers.iter().zip(states.chars()).map(entry).collect();
    Some(entries?.join(", "))
}

/// Returns the word for the state that has this letter in a lookup's field `states`.
pub(crate) fn candidate_state(letter: char) -> Option<&'static str> {
    Some(match letter {
        'h' => "unasked",
        'w' => "asked",
        's' => "slow",
        'a' => "answered",
        'f' => "failed",
        _ => return None,
    })
}

fn short(value: &Value) -> String {
    match value {
        Value::Key(_) | Value::Bytes(_) => {
            let hex = value.to_string();
            hex.get(..8)
                .filter(|_| hex.len() > 16)
                .map_or_else(|| hex.clone(), |head| format!("{head}…"))
        }
        Value::List(items) => {
            let shown: Vec<String> = items.iter().take(MAX_LISTED).map(short).collect();
            let more = if items.len() > MAX_LISTED { " …" } else { "" };
            Shortened(&format!("[{}{more}]", shown.join(" "))).to_string()
        }
        _ => Shortened(&value.to_string()).to_string(),
    }
}

/// Formats a list as "p1", "p1 and p2", "p1, p2 and p3", or the first few items "and 14 more".
fn enumeration(items: &[&Value]) -> String {
    let mut words: Vec<String> = items
        .iter()
        .take(MAX_LISTED)
        .map(|item| short(item))
        .collect();
    if items.len() > MAX_LISTED {
        words.push(format!("{} more", items.len() - MAX_LISTED));
    }
    joined(&words)
}

/// Returns "a, b and c".
pub(crate) fn joined(words: &[String]) -> String {
    match words.split_last() {
        Some((last, first)) if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => words.concat(),
    }
}
