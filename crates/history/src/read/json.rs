//! Splits JSON Lines, or one JSON array, into events with their lines.

use serde_json::{Deserializer, Value};

use super::{ParseError, Sink};

pub(super) fn read(text: &str, sink: Sink<'_>) -> Result<(), ParseError> {
    let mut text = Rest { text, line: 1 };
    let is_array = text.take('[');
    loop {
        if is_array && text.take(']') {
            return match text.is_empty() {
                true => Ok(()),
                false => Err(text.error("there is text after the closing `]`")),
            };
        }
        if text.is_empty() {
            return match is_array {
                true => Err(text.error("the file ends before the closing `]`")),
                false => Ok(()),
            };
        }
        sink(text.line, text.value()?)?;
        text.take(',');
    }
}

/// The text that is still to be read, and the line on which it begins.
struct Rest<'t> {
    text: &'t str,
    line: usize,
}

impl Rest<'_> {
    fn value(&mut self) -> Result<Value, ParseError> {
        let mut values = Deserializer::from_str(self.text).into_iter();
        let value = values.next().transpose().map_err(|why| {
            // serde_json counts from the start of the event, and notices a truncated line only on
            // the next one.
            let text = why.to_string();
            let cause = text.split(" at line ").next().unwrap_or_default();
            let position = match why.line().saturating_sub(1) {
                0 => String::new(),
                more => format!(" (noticed in line {})", self.line + more),
            };
            self.error(&format!("invalid JSON: {cause}{position}"))
        })?;
        self.advance(values.byte_offset());
        Ok(value.unwrap_or_default())
    }

    fn take(&mut self, mark: char) -> bool {
        let is_next = !self.is_empty() && self.text.starts_with(mark);
        self.advance(usize::from(is_next));
        is_next
    }

    /// Skips white space, and returns whether nothing else is left.
    fn is_empty(&mut self) -> bool {
        self.advance(self.text.len() - self.text.trim_start().len());
        self.text.is_empty()
    }

    fn advance(&mut self, bytes: usize) {
        let (read, rest) = self.text.split_at(bytes);
        (self.line, self.text) = (self.line + read.matches('\n').count(), rest);
    }

    fn error(&self, why: &str) -> ParseError {
        ParseError::new(self.line, why)
    }
}
