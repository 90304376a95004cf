//! The text of a settings file. Edits replace byte ranges, so that everything else stays as typed.

use std::ops::Range;

use toml_edit::{Array, Document, Item, Value};

use super::Settings;
use super::values::{Key, Values, words};

/// The version of the format. A file without a `version` key has version 1.
const VERSION: i64 = 1;

/// Parses and validates a file.
pub(super) fn parse(text: &str) -> Result<Settings, String> {
    let document = document(text)?;
    let mut settings = Settings::default();
    for (name, item) in document.iter().filter(|(name, _)| *name != "version") {
        let line = line_of_key(&document, name);
        let wrong = |why| format!("line {line}, key `{name}`: {why}");
        let key = Key::named(name).map_err(wrong)?;
        let value = as_argument(key, item)
            .ok_or_else(|| wrong(format!("expected {}", key.expected_values())))?;
        settings.values.assign(key, &value).map_err(wrong)?;
        settings.lines.push((key, line));
    }
    Ok(settings)
}

/// Validates a value from a command line, and returns it in TOML.
pub(super) fn literal(key: Key, value: &str) -> Result<String, String> {
    let mut values = Values::default();
    values.assign(key, value)?;
    let addresses: Vec<&str> = words(value).collect();
    Ok(match key {
        _ if key.is_boolean() => values.show(key),
        _ if key.is_list() && addresses.len() > 1 => Array::from_iter(addresses).to_string(),
        _ => Value::from(value.trim()).to_string(),
    })
}

/// Returns `text` with `key` set to a TOML `literal`.
pub(super) fn set(text: &str, key: Key, literal: &str) -> Result<String, String> {
    let document = flat_document(text)?;
    let name = key.name();
    let newline = newline(text);
    if let Some(entry) = Entry::find(&document, name) {
        return Ok(entry.replace(text, entry.value.clone(), literal));
    }
    let start = match text {
        "" => format!("version = {VERSION}{newline}"),
        _ if text.ends_with('\n') => text.to_owned(),
        _ => format!("{text}{newline}"),
    };
    Ok(format!("{start}{name} = {literal}{newline}"))
}

/// Returns `text` without the key `name`, which may be a misspelt one.
pub(super) fn unset(text: &str, name: &str) -> Result<String, String> {
    let Some(entry) = Entry::find(&flat_document(text)?, name) else {
        return Key::named(name).map(|_| text.to_owned());
    };
    let rest = text[entry.value.end..].trim_start_matches([' ', '\t']);
    let next = rest.strip_prefix(newline(text)).unwrap_or(rest);
    Ok(entry.replace(text, entry.line_start..text.len() - next.len(), ""))
}

/// The position of a key and its value in the text.
struct Entry {
    /// The byte offset of the key's line in the text.
    line_start: usize,
    /// The byte range of the value in the text.
    value: Range<usize>,
    /// The lines of the comments between the elements of an array.
    comments: String,
}

impl Entry {
    fn find(document: &Document<&str>, name: &str) -> Option<Self> {
        let (key, item) = document.get_key_value(name)?;
        let text = document.raw();
        let value = item.span()?;
        let mut gaps = Vec::new();
        let mut from = value.start;
        if let Some(array) = item.as_array() {
            for element in array.iter().filter_map(Value::span) {
                gaps.push(&text[from..element.start]);
                from = element.end;
            }
            gaps.push(&text[from..value.end]);
        }
        let comment = |line: &str| Some(format!("{}{}", &line[line.find('#')?..], newline(text)));
        let lines = gaps.into_iter().flat_map(str::lines);
        Some(Self {
            line_start: line_start(text, key.span()?.start),
            value,
            comments: lines.filter_map(comment).collect(),
        })
    }

    /// Replaces a part of the entry. The comments inside it move above it.
    fn replace(&self, text: &str, part: Range<usize>, with: &str) -> String {
        let (before, line) = text[..part.start].split_at(self.line_start);
        [before, &self.comments, line, with, &text[part.end..]].concat()
    }
}

/// Parses TOML, and checks the version.
fn document(text: &str) -> Result<Document<&str>, String> {
    let document = Document::parse(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        let line = text[line_start(text, at)..].split(['\n', '#']).next();
        // Word processors and web pages replace quotes and spaces by characters that look alike.
        let why = match line.and_then(|line| line.chars().find(|c| !c.is_ascii())) {
            Some(c) => format!("retype the character U+{:04X} in ASCII", u32::from(c)),
            None if line.is_some_and(is_unquoted) => {
                format!("{}; put a text value in \"quotes\"", error.message())
            }
            None => error.message().to_owned(),
        };
        format!("{}: invalid TOML: {why}", error_location(text, at))
    })?;
    let why = match document.get("version").map(Item::as_integer) {
        None | Some(Some(VERSION)) => return Ok(document),
        Some(Some(newer)) if newer > VERSION => "the file is for a newer Peerglass: upgrade it",
        Some(_) => "expected 1, without quotes",
    };
    let line = line_of_key(&document, "version");
    Err(format!("line {line}, key `version`: {why}"))
}

/// Returns whether `line` is an assignment without any quotes.
fn is_unquoted(line: &str) -> bool {
    line.contains('=') && !line.contains(['"', '\''])
}

/// Parses a file that is to be edited. Its values may be invalid, because an edit may correct them,
/// but a line that is appended after a table would become part of it.
fn flat_document(text: &str) -> Result<Document<&str>, String> {
    let document = document(text)?;
    if let Some((name, _)) = document.iter().find(|(_, item)| !item.is_value()) {
        let line = line_of_key(&document, name);
        return Err(format!(
            "line {line}, key `{name}`: the file has no tables: remove this one"
        ));
    }
    Ok(document)
}

/// Returns a value as a command line would have it, if its type fits `key`.
fn as_argument(key: Key, item: &Item) -> Option<String> {
    match item.as_value()? {
        Value::String(text) => Some(text.value().clone()),
        Value::Boolean(flag) if key.is_boolean() => Some(flag.value().to_string()),
        Value::Integer(number) if !key.is_list() => Some(number.value().to_string()),
        Value::Array(array) if key.is_list() => {
            let texts: Option<Vec<&str>> = array.iter().map(Value::as_str).collect();
            Some(texts?.join(","))
        }
        _ => None,
    }
}

/// Names the line of a syntax error, and the key of the last assignment that begins before it.
fn error_location(text: &str, at: usize) -> String {
    let line = line_number(text, at);
    let start = line_start(text, at);
    let is_key = |key: &&str| !key.is_empty() && !key.contains(['#', '[', ',']);
    let key_of = |line: &'_ str| {
        let (key, _) = line.split_once('=')?;
        Some(key.trim()).filter(is_key).map(str::to_owned)
    };
    let own = text[start..].lines().next().unwrap_or_default();
    // Inside an array that spans lines, the key is on an earlier line.
    let open = text[..start].lines().rev();
    let mut open = open.take_while(|line| !line.contains(']'));
    let key = key_of(own).or_else(|| key_of(open.find(|line| line.contains("= ["))?));
    match key {
        Some(key) => format!("line {line}, key `{key}`"),
        None => format!("line {line}"),
    }
}

fn line_of_key(document: &Document<&str>, name: &str) -> usize {
    let span = document.key(name).and_then(toml_edit::Key::span);
    line_number(document.raw(), span.map_or(0, |span| span.start))
}

fn line_number(text: &str, at: usize) -> usize {
    1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count()
}

fn line_start(text: &str, at: usize) -> usize {
    let before = &text.as_bytes()[..at.min(text.len())];
    let newline = before.iter().rposition(|byte| *byte == b'\n');
    newline.map_or(0, |at| at + 1)
}

fn newline(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}
