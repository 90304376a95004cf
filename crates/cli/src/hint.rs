//! Completes suggested commands ([`Hint`]) with the *context flags*: those of this command line
//! that selected the data directory and the network.
//!
//! The flags are added when a message is printed, because libraries and the daemon write messages
//! too and do not know this command line.

use std::fmt::Display;
use std::path::Path;

pub(crate) use peerglass_core::internal::escape::word;
use peerglass_core::plain::is_obeyed;
pub(crate) use peerglass_files::internal::Hint;

use crate::flags;

/// The prefix of a command in a message.
const OPENING: &str = "`peerglass ";

/// Returns the command that fetches `ticket` into the current directory, under the last component
/// of `path`. Both may come from an untrusted peer.
pub(crate) fn get(ticket: &str, path: &Path) -> Hint {
    // PowerShell before 7.3 lets a double quote end an argument, however it is written. Neither a
    // valid ticket nor a file name on Windows has one.
    let ticket = ticket.replace(|c| cfg!(windows) && c == '"', "_");
    let name = peerglass_store::internal::storable_name(&local_name(path));
    Hint::new("get").arg(ticket).flag("-o", name)
}

/// Returns the last component of `path`, as a name for the file on another machine. Terminal
/// control characters become `_`.
pub(crate) fn local_name(path: &Path) -> String {
    let name = path.file_name().map(|name| name.to_string_lossy());
    name.map_or_else(|| "shared".to_owned(), |name| name.replace(is_obeyed, "_"))
}

/// Returns `hint` with the context flags. [`complete`] does that for a command in backticks.
pub(crate) fn with_context_flags(hint: &Hint) -> String {
    let command = hint.to_string();
    let name = command.split(' ').nth(1).unwrap_or_default();
    format!("{command}{}", context_flags(name, &command))
}

/// Returns `message` with the context flags added to each command that it names.
pub(crate) fn complete(message: impl Display) -> String {
    let message = message.to_string();
    let mut parts = message.split(OPENING);
    let mut completed = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_at(part.find([' ', '`']).unwrap_or(part.len()));
        let arguments = rest.split('`').next().unwrap_or_default();
        completed.extend([OPENING, name, &context_flags(name, arguments), rest]);
    }
    completed
}

/// Returns the context flags for the command `name`, unless they are among its `arguments`.
fn context_flags(name: &str, arguments: &str) -> String {
    let mut text = String::new();
    for (flag, value) in flags::context_for(name) {
        if !arguments.split(' ').any(|argument| argument == flag) {
            let words = [Some(flag), value.map(word)].into_iter().flatten();
            text.extend(words.map(|word| format!(" {word}")));
        }
    }
    text
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn an_untrusted_ticket_and_name_stay_one_shell_word_each() {
        let hint = get("pg1; touch x", "../a/b\nc".as_ref());
        assert_eq!(hint.to_string(), "peerglass get 'pg1; touch x' -o b_c");
        assert_eq!(local_name("/".as_ref()), "shared");
    }
}
