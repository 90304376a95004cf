//! An entry of the history as a line of text, with the time when it was written.

use std::fmt::Display;

use chrono::{DateTime, TimeZone};
use peerglass_chat::{Entry, What};
use peerglass_core::plain::one_line;

/// Formats an entry that has just arrived. A delayed one also shows its age.
pub(super) fn format_new<Z: TimeZone<Offset: Display>>(entry: &Entry, now: &DateTime<Z>) -> String {
    let age = now.timestamp().unsigned_abs().saturating_sub(entry.at);
    let age = match age {
        0..60 => String::new(),
        60..3_600 => format!("  (written {} min ago)", age / 60),
        3_600..86_400 => format!("  (written {} h ago)", age / 3_600),
        _ => format!("  (written {} d ago)", age / 86_400),
    };
    format!("{} {}{age}", time_of(entry, now), line_of(entry))
}

/// Formats an entry for `HISTORY`, with its delivery state.
pub(super) fn format_history<Z: TimeZone<Offset: Display>>(
    entry: &Entry,
    now: &DateTime<Z>,
) -> String {
    let mut states: Vec<&str> = entry.to.values().map(|state| state.word()).collect();
    states.dedup();
    let states = if states.is_empty() {
        String::new()
    } else {
        format!("  [{}]", states.join(", "))
    };
    format!("{} {}{states}", time_of(entry, now), line_of(entry))
}

/// Returns the time of day in the zone of `now`, after the date unless that is today.
fn time_of<Z: TimeZone<Offset: Display>>(entry: &Entry, now: &DateTime<Z>) -> String {
    let at = DateTime::from_timestamp(entry.at.cast_signed(), 0).unwrap_or_default();
    let at = at.with_timezone(&now.timezone());
    let is_today = at.date_naive() == now.date_naive();
    let format = if is_today { "%H:%M" } else { "%Y-%m-%d %H:%M" };
    at.format(format).to_string()
}

/// Formats an entry's author and text as one line.
fn line_of(entry: &Entry) -> String {
    let name = one_line(&entry.name);
    let text = one_line(&entry.text);
    let group = entry.group.as_deref().unwrap_or_default();
    // Peers that run Peerglass (`is_ours`) sign their messages.
    let unsigned = match &entry.from {
        Some(who) if !who.is_ours() => " (not signed)",
        _ => "",
    };
    match (entry.what, &entry.from) {
        (What::Dm, Some(_)) => format!("{name}{unsigned}: {text}"),
        (What::Dm, None) => format!("you to {name}: {text}"),
        (What::Post, Some(_)) => format!("{name}{unsigned} posts: {text}  [{}]", entry.number),
        (What::Post, None) => format!("you post: {text}"),
        (What::Group, Some(_)) => format!("{name}{unsigned} in {}: {text}", one_line(group)),
        (What::Group, None) => format!("you in {}: {text}", one_line(group)),
        (What::Deed, Some(_)) => format!("* {name}{unsigned} {text}"),
        (What::Deed, None) if !group.is_empty() => {
            format!("* you {text} (group {})", one_line(group))
        }
        (What::Deed, None) => format!("* you {text}"),
    }
}

#[cfg(test)]
mod tests {
    use peerglass_chat::Who;

    use super::*;

    #[test]
    fn a_message_shows_its_local_time_and_an_old_one_its_date_and_age() {
        let now = DateTime::parse_from_rfc3339("2026-03-05T00:30:20+02:00").unwrap();
        let written = |ago: u64| Entry {
            number: 1,
            at: now.timestamp().unsigned_abs() - ago,
            what: What::Dm,
            from: Some(Who::User("sam@10.0.0.2".to_owned())),
            name: "sam".to_owned(),
            group: None,
            text: "hi".to_owned(),
            id: String::new(),
            stamp: String::new(),
            is_sealed: false,
            to: Default::default(),
        };
        for (ago, time, age) in [
            (5, "00:30", ""),
            (600, "00:20", "  (written 10 min ago)"),
            (3_600, "2026-03-04 23:30", "  (written 1 h ago)"),
            (3 * 86_400, "2026-03-02 00:30", "  (written 3 d ago)"),
        ] {
            let line = format!("{time} sam (not signed): hi");
            assert_eq!(format_new(&written(ago), &now), format!("{line}{age}"));
            assert_eq!(format_history(&written(ago), &now), line);
        }
    }
}
