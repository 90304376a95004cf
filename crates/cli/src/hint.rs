//! Commands that the program suggests. Each has to work when it is pasted into a POSIX shell.
//!
//! That takes two things: arguments are quoted ([`Hint`]), and the flags that selected the data
//! directory and the network are repeated ([`complete`]). The flags are added when a message is
//! printed, because libraries and the daemon write messages too and do not know this command line.
//!
//! In a message, write a command for this machine as `` `peerglass NAME …` ``, and a value that
//! only the user knows in capitals. Write a command for another machine without `peerglass`.

use std::ffi::OsStr;
use std::fmt::{self, Display};
use std::path::Path;

use peerglass_core::plain::is_obeyed;

use crate::background::flags;

/// What a command in a message begins with.
const OPENING: &str = "`peerglass ";

/// A command line with quoted arguments.
#[derive(Debug)]
pub(crate) struct Hint {
    name: &'static str,
    arguments: String,
}

impl Hint {
    /// Begins `peerglass NAME`.
    pub(crate) fn new(name: &'static str) -> Self {
        let arguments = String::new();
        Self { name, arguments }
    }

    /// Adds a positional argument.
    pub(crate) fn arg(mut self, value: impl AsRef<OsStr>) -> Self {
        self.arguments = format!("{} {}", self.arguments, word(value));
        self
    }

    /// Adds a flag without a value.
    pub(crate) fn switch(mut self, flag: &str) -> Self {
        self.arguments = format!("{} {flag}", self.arguments);
        self
    }

    /// Adds a flag with a value.
    pub(crate) fn flag(self, flag: &str, value: impl AsRef<OsStr>) -> Self {
        self.switch(flag).arg(value)
    }

    /// Adds the flags of this command line that are needed again. [`complete`] does that for a
    /// command in backticks.
    pub(crate) fn here(mut self) -> Self {
        self.arguments += &repeated(self.name, &self.arguments);
        self
    }

    /// Returns the command that fetches `ticket` into the current directory, under the last name of
    /// `path`. Strangers may have chosen both.
    pub(crate) fn get(ticket: &str, path: &Path) -> Self {
        Self::new("get").arg(ticket).flag("-o", local_name(path))
    }
}

impl Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "peerglass {}{}", self.name, self.arguments)
    }
}

/// Returns the last name of `path`, as a name for the file on another machine.
pub(crate) fn local_name(path: &Path) -> String {
    let name = path.file_name().map(OsStr::to_string_lossy);
    name.map_or_else(|| "shared".to_owned(), |name| name.replace(is_obeyed, "_"))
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

/// Returns `value` as one word that neither the shell nor the argument parser interprets.
pub(crate) fn word(value: impl AsRef<OsStr>) -> String {
    let bytes = value.as_ref().as_encoded_bytes();
    // Only a path can begin with a dash, and it would be read as a flag or as standard input.
    let start = if bytes.starts_with(b"-") { "./" } else { "" };
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+:,@".contains(c);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && text.chars().all(is_plain) => format!("{start}{text}"),
        Ok(text) if !text.contains(is_obeyed) => {
            // Backticks leave the quotes too, so that `complete` finds no command in a name.
            let text = text.replace('\'', r"'\''").replace('`', r"'\`'");
            format!("'{start}{text}'")
        }
        // A terminal cannot show these bytes. bash, zsh and ksh read their escapes.
        _ => {
            let escaped = bytes.iter().map(|byte| match char::from(*byte) {
                c if c.is_ascii() && is_plain(c) => c.to_string(),
                _ => format!("\\{byte:03o}"),
            });
            format!("$'{start}{}'", escaped.collect::<String>())
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::ffi::OsStrExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_reads_every_word_as_the_name_that_it_stands_for() {
        let every_byte: Vec<u8> = (1..=255).collect();
        let printable: Vec<u8> = (b' '..=b'~').collect();
        let names: [&[u8]; 12] = [
            b"holiday.mp4",
            b"",
            b"-rf",
            b"- x",
            b"~",
            b"*",
            b"it's $HOME",
            b"`peerglass list`",
            b"a\n1\x1b[2J",
            "Straße ü".as_bytes(),
            &printable,
            &every_byte,
        ];
        for name in names {
            let word = word(OsStr::from_bytes(name));
            let is_safe = !word.contains(is_obeyed) && !word.contains(OPENING);
            assert!(is_safe, "{word}");
            let script = format!("set -- {word}; printf %s $# \"$1\"");
            let read = Command::new("bash").args(["-c", &script]).output().unwrap();
            let start = if name.starts_with(b"-") { "1./" } else { "1" };
            assert_eq!(read.stdout, [start.as_bytes(), name].concat(), "{word}");
        }
    }

    #[test]
    fn a_strangers_ticket_and_name_stay_one_word_each() {
        let hint = Hint::get("pg1; touch x", "../a/b\nc".as_ref());
        assert_eq!(hint.to_string(), "peerglass get 'pg1; touch x' -o b_c");
        assert_eq!(local_name("/".as_ref()), "shared");
    }
}
