//! [`Refusals`]: the lines that were refused, and which of them left a message unsent.

use std::collections::BTreeMap;

use peerglass_chat::Command;
use peerglass_core::Key;

use crate::commands::chat::typed::ParsedLine;

#[derive(Default)]
pub(super) struct Refusals {
    /// The number of all refused lines.
    pub(super) count: u64,
    /// The number of those that had no message, or that were repeated with success.
    harmless: u64,
    /// How often each unsent message was refused, by its hash.
    unsent: BTreeMap<u64, u64>,
}

/// A line that is being executed.
pub(super) struct Attempt {
    /// The hash of its message and recipient, if it has a message.
    message: Option<u64>,
    count_before: u64,
}

impl Refusals {
    /// Starts a line. The `prompt` names the recipient of plain text.
    pub(super) fn begin(&self, prompt: &str, line: &ParsedLine) -> Attempt {
        let hash = || Key::of(format!("{prompt}{line:?}").as_bytes()).high();
        Attempt {
            message: may_send(line).then(hash),
            count_before: self.count,
        }
    }

    /// Attributes the refusals since [`Refusals::begin`] to that line.
    pub(super) fn finish(&mut self, attempt: Attempt) {
        match (attempt.message, self.count - attempt.count_before) {
            (None, refused) => self.harmless += refused,
            (Some(hash), 0) => self.harmless += self.unsent.remove(&hash).unwrap_or_default(),
            (Some(hash), refused) => *self.unsent.entry(hash).or_default() += refused,
        }
    }

    /// Returns the number of refusals that may have left a message or file unsent.
    pub(super) fn losses(&self) -> u64 {
        self.count - self.harmless
    }
}

/// Returns whether a line may be meant to send a text or a file. A malformed line may.
pub(super) fn may_send(line: &ParsedLine) -> bool {
    matches!(
        line,
        ParsedLine::Submit(Command::Dm { .. } | Command::Post { .. } | Command::Group { .. })
            | ParsedLine::Text(_)
            | ParsedLine::SendFile(_)
            | ParsedLine::Incomplete(_)
            | ParsedLine::Usage(_)
    )
}
