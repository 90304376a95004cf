//! Reading a record's fields.
//!
//! A stored record holds its fields as JSON text, and parsing all of it into values would be most of
//! a replay's cost. So the common forms are read in place, and only the others are parsed.

use std::borrow::Cow;

use peerglass_core::{Key, Peer, Value};
use peerglass_record::line::Shortened;

use crate::Row;
use crate::filter::Look;
use crate::read::fields_from_json;

/// Texts and lists up to these lengths are not abbreviated in a line.
const SHORT_TEXT: usize = 80;
const SHORT_LIST: usize = 24;

pub(super) fn value<'a>(record: &'a dyn Look, name: &str) -> Option<Cow<'a, Value>> {
    match find(record, name)? {
        Raw::Number(digits) => Some(Cow::Owned(Value::Number(digits.parse().ok()?))),
        Raw::Peer(digits) => Some(Cow::Owned(Value::Peer(Peer(digits.parse().ok()?)))),
        Raw::Key(hex) => {
            let bytes = data_encoding::HEXLOWER.decode(hex.as_bytes()).ok();
            let key = bytes
                .and_then(|bytes| bytes.try_into().ok())
                .map(Key::from_bytes);
            key.map_or_else(
                || record.field(name),
                |key| Some(Cow::Owned(Value::Key(key))),
            )
        }
        _ => record.field(name),
    }
}

/// Returns any field as text.
pub(super) fn text(record: &dyn Look, name: &str) -> Option<String> {
    match find(record, name)? {
        Raw::Text(text) => Some(text.to_owned()),
        _ => record.field(name).map(|value| plain(&value)),
    }
}

pub(super) fn number(record: &dyn Look, name: &str) -> Option<u64> {
    match *value(record, name)? {
        Value::Number(number) => Some(number),
        _ => None,
    }
}

pub(super) fn peers(record: &dyn Look, name: &str) -> Vec<u32> {
    match find(record, name) {
        Some(Raw::Peers(numbers)) => {
            let mut peers = Vec::with_capacity(numbers.len() / 4 + 1);
            peers.extend(items(numbers).map(|digits| {
                let add =
                    |sum: u32, digit: &u8| sum.wrapping_mul(10).wrapping_add((digit & 15).into());
                digits.iter().fold(0, add)
            }));
            peers
        }
        _ => list(record, name, |item| match item {
            Value::Peer(peer) => Some(peer.0),
            _ => None,
        }),
    }
}

pub(super) fn list<T>(record: &dyn Look, name: &str, item: impl Fn(&Value) -> Option<T>) -> Vec<T> {
    match value(record, name).as_deref() {
        Some(Value::List(items)) => items.iter().filter_map(item).collect(),
        _ => Vec::new(),
    }
}

/// Formats a value, leaving a text as it is.
pub(super) fn plain(value: &Value) -> String {
    match value {
        Value::Text(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Returns all fields as one line, as [`Row::words`] writes them.
pub(super) fn line(record: &dyn Look) -> String {
    let in_place = record.fields_json().and_then(line_in_place);
    in_place.unwrap_or_else(|| line_except(&record.as_row(), &[]))
}

/// Returns the fields as one line, without those named in `except`.
pub(super) fn line_except(record: &Row, except: &[&str]) -> String {
    let name = Shortened(record.name.as_deref().unwrap_or(&record.kind)).to_string();
    let mut line = record.words(except).to_string();
    line.drain(..line.len().min(name.len() + 1));
    line
}

/// A copy of a record that is parsed only if it turns out to be needed.
#[derive(Debug)]
pub(super) struct Unparsed(Row, Option<String>);

impl Unparsed {
    pub(super) fn new(record: &dyn Look) -> Self {
        match record.fields_json() {
            Some(json) => Self(record.bare_row(), Some(json.to_owned())),
            None => Self(record.as_row().into_owned(), None),
        }
    }

    pub(super) fn parse(self) -> Row {
        let Self(row, json) = self;
        let fields = json.as_deref().and_then(fields_from_json);
        Row {
            fields: fields.unwrap_or(row.fields),
            ..row
        }
    }
}

/// A value as it appears in the JSON text.
enum Raw<'a> {
    Number(&'a str),
    Text(&'a str),
    Peer(&'a str),
    /// Numbers with commas between them.
    Peers(&'a str),
    Key(&'a str),
    /// A full parse is needed to determine the value, or whether the field exists.
    Other,
}

fn find<'a>(record: &'a dyn Look, wanted: &str) -> Option<Raw<'a>> {
    let Some(mut json) = record.fields_json() else {
        return Some(Raw::Other);
    };
    while !is_object_end(json) {
        match take_field(&mut json) {
            Some((name, raw)) if name == wanted => return Some(raw),
            Some(_) => {}
            None => return Some(Raw::Other),
        }
    }
    None
}

fn line_in_place(mut json: &str) -> Option<String> {
    let mut line = Vec::with_capacity(json.len() + SHORT_LIST);
    while !is_object_end(json) {
        let (name, raw) = take_field(&mut json)?;
        let mut put = |text: &str| line.extend_from_slice(text.as_bytes());
        [name, "="].into_iter().for_each(&mut put);
        match raw {
            Raw::Number(text) | Raw::Text(text) => put(text),
            Raw::Peer(number) => ["p", number].into_iter().for_each(put),
            Raw::Key(hex) => [hex.get(..8)?, "…"].into_iter().for_each(put),
            Raw::Peers(numbers) => put_peers(&mut line, numbers)?,
            Raw::Other => return None,
        }
        line.push(b' ');
    }
    line.pop();
    String::from_utf8(line).ok()
}

fn put_peers(line: &mut Vec<u8>, numbers: &str) -> Option<()> {
    line.push(b'[');
    for (index, digits) in items(numbers).enumerate() {
        match index {
            0 => line.push(b'p'),
            SHORT_LIST => return None,
            _ => line.extend_from_slice(b" p"),
        }
        digits.iter().for_each(|digit| line.push(*digit));
    }
    line.push(b']');
    Some(())
}

fn items(numbers: &str) -> impl Iterator<Item = &[u8]> {
    let items = numbers.as_bytes().split(|byte| *byte == b',');
    items.filter(|digits| !digits.is_empty())
}

fn is_object_end(json: &str) -> bool {
    matches!(json, "}" | "{}")
}

/// Takes the next field with the brace or comma before it. `None` if its form is not a common one.
fn take_field<'a>(json: &mut &'a str) -> Option<(&'a str, Raw<'a>)> {
    *json = json.get(1..)?;
    let name = take_text(json)?;
    skip(json, b':')?;
    let raw = if let [b'"', ..] = json.as_bytes() {
        Raw::Text(take_text(json)?)
    } else if skip(json, b'[').is_some() {
        skip(json, b']')?;
        Raw::Peers("")
    } else if skip(json, b'{').is_some() {
        let raw = take_tagged(json)?;
        skip(json, b'}')?;
        raw
    } else {
        Raw::Number(take_while(json, DIGIT))
    };
    // Anything else that follows, such as a decimal point, belongs to another form.
    matches!(json.as_bytes(), [b',' | b'}', ..]).then_some((name, raw))
}

fn take_tagged<'a>(json: &mut &'a str) -> Option<Raw<'a>> {
    let tag = take_text(json)?;
    skip(json, b':')?;
    Some(match tag {
        "peer" => Raw::Peer(take_while(json, DIGIT)),
        "peers" => {
            skip(json, b'[')?;
            let numbers = take_while(json, LIST);
            skip(json, b']')?;
            Raw::Peers(numbers)
        }
        "key" => Raw::Key(take_text(json)?),
        _ => take_text(json).map(|_| Raw::Other)?,
    })
}

/// Takes a short string of printable ASCII without escapes.
fn take_text<'a>(json: &mut &'a str) -> Option<&'a str> {
    skip(json, b'"')?;
    let text = take_while(json, TEXT);
    skip(json, b'"')?;
    (text.len() <= SHORT_TEXT).then_some(text)
}

// Classes of ASCII characters. Each includes the next.
const TEXT: u8 = 1;
const LIST: u8 = 2;
const DIGIT: u8 = 3;

/// The narrowest class of each byte.
static CLASSES: [u8; 256] = {
    let mut classes = [0; 256];
    let mut byte = b' ';
    while byte <= b'~' {
        classes[byte as usize] = match byte {
            b'"' | b'\\' => 0,
            b'0'..=b'9' => DIGIT,
            b',' => LIST,
            _ => TEXT,
        };
        byte += 1;
    }
    classes
};

fn take_while<'a>(json: &mut &'a str, class: u8) -> &'a str {
    let bytes = json.as_bytes();
    let mut end = 0;
    while end < bytes.len() && CLASSES[usize::from(bytes[end])] >= class {
        end += 1;
    }
    let taken;
    (taken, *json) = json.split_at(end);
    taken
}

#[inline]
fn skip(json: &mut &str, byte: u8) -> Option<()> {
    *json = json.get(1..).filter(|_| json.as_bytes()[0] == byte)?;
    Some(())
}

#[cfg(test)]
mod tests {
    use peerglass_core::Fields;
    use proptest::prelude::*;

    use super::*;

    fn any_value() -> impl Strategy<Value = Value> {
        let peer = || any::<u32>().prop_map(|number| Value::Peer(Peer(number)));
        prop_oneof![
            any::<u64>().prop_map(|number| Value::Number(number >> (number % 64))),
            "[ -~]{0,3}|[a-z]{78,82}|.{0,3}".prop_map(Value::Text),
            (0.0..9.0).prop_map(Value::Real),
            any::<[u8; 32]>().prop_map(|bytes| Value::Key(Key::from_bytes(bytes))),
            any::<Vec<u8>>().prop_map(Value::Bytes),
            peer(),
            prop::collection::vec(peer(), 0..27).prop_map(Value::List),
        ]
    }

    proptest! {
        #[test]
        fn a_line_made_in_place_is_that_of_the_parsed_fields(
            values in prop::collection::vec(any_value(), 0..3),
        ) {
            let mut fields = Fields::new();
            let mut json = Vec::new();
            for (name, value) in ["a", "b"].into_iter().zip(&values) {
                fields.add(name, value);
            }
            crate::json::put_fields(&mut json, &fields);
            let json = String::from_utf8(json).unwrap();
            let row = Row {
                fields: fields_from_json(&json).unwrap(),
                ..Row::default()
            };
            let is_common = values.iter().all(|value| matches!(value, Value::Peer(_) | Value::Key(_)));
            match line_in_place(&json) {
                Some(line) => prop_assert_eq!(line, line_except(&row, &[])),
                None => prop_assert!(!is_common),
            }
        }
    }
}
