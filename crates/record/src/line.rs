//! A record as a human-readable line: `{row}`.
//!
//! ```text
//! #17     2.500000 s  p5 → p8      sent      FIND_NODE   71 B  id=3 target=3f3f3f3f…  (#16)
//! #18     2.561204 s  p8 ← p5      received  FIND_NODE   71 B  (#17)
//! #19     2.561204 s  p8           step      kad#0 admit  peer=p5 bucket=0 contacts=12  (#18)
//! ```
//!
//! The columns are the sequence number, time, peers, kind, contents and, in parentheses, the cause.
//! Contents are abbreviated; every other format has them in full.

use core::fmt;

use data_encoding::HEXLOWER;
use peerglass_core::Value;

use crate::Row;

/// The maximum number of list elements or bytes shown.
const MAX_ELEMENTS: usize = 24;
/// The maximum number of characters shown of a string.
const MAX_CHARS: usize = 80;

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.time.as_nanos();
        write!(
            f,
            "#{:<8} {:>4}.{:06} s  ",
            self.seq,
            time / 1_000_000_000,
            time % 1_000_000_000 / 1000
        )?;
        let arrow = match &*self.kind {
            "received" => "←",
            "sent" | "dropped" => "→",
            _ => "-",
        };
        let ends = self.other.map_or_else(
            || self.peer.to_string(),
            |other| format!("{} {arrow} {other}", self.peer),
        );
        write!(f, "{ends:<18} {:<9}", Shortened(&self.kind).to_string())?;
        if let Some(operation) = &self.operation {
            write!(f, " {}", Shortened(operation))?;
        }
        if let Some(name) = &self.name {
            write!(f, " {}", Shortened(name))?;
        }
        if let Some(bytes) = self.bytes {
            write!(f, "  {bytes} B")?;
        }
        if let Some(why) = self.why.as_deref().filter(|why| !why.is_empty()) {
            write!(f, "  {}", Shortened(why))?;
        }
        if !self.fields.is_empty() {
            f.write_str(" ")?;
        }
        put_fields(f, &self.fields, &[])?;
        self.cause.map_or(Ok(()), |cause| write!(f, "  (#{cause})"))
    }
}

impl Row {
    /// Formats the record's name and fields, except the fields named in `except`.
    #[must_use]
    pub fn words<'a>(&'a self, except: &'a [&'a str]) -> impl fmt::Display + 'a {
        NameAndFields { row: self, except }
    }
}

/// Displays a record's name and fields, without the fields named in `except`.
struct NameAndFields<'a> {
    row: &'a Row,
    except: &'a [&'a str],
}

impl fmt::Display for NameAndFields<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}",
            Shortened(self.row.name.as_deref().unwrap_or(&self.row.kind))
        )?;
        put_fields(f, &self.row.fields, self.except)
    }
}

fn put_fields(
    f: &mut fmt::Formatter<'_>,
    fields: &[(String, Value)],
    except: &[&str],
) -> fmt::Result {
    for (name, value) in fields
        .iter()
        .filter(|(name, _)| !except.contains(&name.as_str()))
    {
        write!(f, " {}=", Shortened(name))?;
        put_abbreviated(f, value)?;
    }
    Ok(())
}

/// Displays text on one line of bounded length, with terminal control characters escaped. Names and
/// reasons may come from hostile peers.
pub struct Shortened<'a>(pub &'a str);

impl fmt::Display for Shortened<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for c in self.0.chars().take(MAX_CHARS) {
            if c.is_control() || is_invisible(c) {
                write!(f, "{}", c.escape_default())
            } else {
                write!(f, "{c}")
            }?;
        }
        if self.0.chars().nth(MAX_CHARS).is_some() {
            f.write_str("…")
        } else {
            Ok(())
        }
    }
}

/// Returns true for invisible characters, such as bidirectional overrides and zero-width spaces.
fn is_invisible(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

fn put_abbreviated(f: &mut fmt::Formatter<'_>, value: &Value) -> fmt::Result {
    match value {
        Value::Key(key) => write!(f, "{:.8}…", key.to_string()),
        Value::Text(text) => write!(f, "{}", Shortened(text)),
        Value::Bytes(bytes) => {
            HEXLOWER.encode_write(&bytes[..bytes.len().min(MAX_ELEMENTS)], f)?;
            if bytes.len() > MAX_ELEMENTS {
                write!(f, "… ({} bytes)", bytes.len())
            } else {
                Ok(())
            }
        }
        Value::List(list) => {
            f.write_str("[")?;
            for (i, value) in list.iter().take(MAX_ELEMENTS).enumerate() {
                f.write_str(if i > 0 { " " } else { "" })?;
                put_abbreviated(f, value)?;
            }
            if list.len() > MAX_ELEMENTS {
                write!(f, " … {} in all]", list.len())
            } else {
                f.write_str("]")
            }
        }
        other => write!(f, "{other}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_core::{Key, Peer, Time};

    fn row() -> Row {
        Row {
            seq: 17,
            time: Time::from_nanos(2_500_000_999),
            peer: Peer(5),
            cause: Some(16),
            kind: "sent".to_owned(),
            other: Some(Peer(8)),
            protocol: Some("kad".to_owned()),
            name: Some("FIND_NODE".to_owned()),
            bytes: Some(71),
            fields: vec![
                ("id".to_owned(), 3u64.into()),
                ("target".to_owned(), Key::from_bytes([0x3f; 32]).into()),
            ],
            ..Row::default()
        }
    }

    #[test]
    fn a_record_is_one_line_with_its_peer_event_and_cause() {
        assert_eq!(
            row().to_string(),
            "#17          2.500000 s  p5 → p8            sent      FIND_NODE  71 B  id=3 \
             target=3f3f3f3f…  (#16)"
        );
        let step = Row {
            kind: "step".to_owned(),
            other: None,
            bytes: None,
            operation: Some("kad#7".to_owned()),
            name: Some("done".to_owned()),
            cause: None,
            fields: vec![(
                "peers".to_owned(),
                Value::List((0..30).map(|n| Peer(n).into()).collect()),
            )],
            ..row()
        };
        assert!(step.to_string().ends_with(
            "step      kad#7 done  peers=[p0 p1 p2 p3 p4 p5 p6 p7 p8 p9 p10 p11 p12 p13 p14 p15 \
             p16 p17 p18 p19 p20 p21 p22 p23 … 30 in all]"
        ));
    }

    #[test]
    fn line_breaks_and_control_characters_are_escaped() {
        let row = Row {
            why: Some("\u{1b}[2J\n\u{202e}evil".to_owned() + &"x".repeat(1000)),
            name: Some("\r".to_owned()),
            kind: "\u{1b}c".to_owned(),
            operation: Some("kad\n#1".to_owned()),
            ..row()
        };
        let line = row.to_string();
        assert!(
            line.chars().all(|c| !c.is_control() && !is_invisible(c)),
            "{line:?}"
        );
        assert!(line.len() < 400);
    }
}
