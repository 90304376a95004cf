//! Completes suggested commands ([`Hint`]) with the flags that selected the data directory and the
//! network.
//!
//! The flags are added when a message is printed, because libraries and the daemon write messages
//! too and do not know this command line.

use std::fmt::Display;

pub(crate) use peerglass_files::internal::{Hint, local_name, word};

use crate::flags;

/// What a command in a message begins with.
const OPENING: &str = "`peerglass ";

/// Returns `hint` with the flags that are needed again. [`complete`] does that for a command in
/// backticks.
pub(crate) fn here(hint: &Hint) -> String {
    let command = hint.to_string();
    let name = command.split(' ').nth(1).unwrap_or_default();
    format!("{command}{}", repeated(name, &command))
}

/// Returns `message` with the flags that are needed again in each command that it names.
pub(crate) fn complete(message: impl Display) -> String {
    let message = message.to_string();
    let mut parts = message.split(OPENING);
    let mut completed = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_at(part.find([' ', '`']).unwrap_or(part.len()));
        let arguments = rest.split('`').next().unwrap_or_default();
        completed.extend([OPENING, name, &repeated(name, arguments), rest]);
    }
    completed
}

/// Returns the flags that the command `name` needs again, unless they are among its `arguments`.
fn repeated(name: &str, arguments: &str) -> String {
    let mut text = String::new();
    for (flag, value) in flags::needed_again(name) {
        if !arguments.split(' ').any(|argument| argument == flag) {
            let words = [Some(flag), value.map(word)].into_iter().flatten();
            text.extend(words.map(|word| format!(" {word}")));
        }
    }
    text
}
