//! Commands that messages suggest. Each must work when it is pasted into a POSIX shell, or on
//! Windows into PowerShell, so its arguments are quoted.
//!
//! In a message, write a command for this machine as `` `peerglass NAME …` ``, and a value that
//! only the user knows in capitals. The program adds flags such as `--data-dir` when it prints the
//! message. Write a command for another machine without `peerglass`.

use std::ffi::OsStr;
use std::fmt::{self, Display};

use peerglass_core::internal::escape::word;

/// A command line with quoted arguments.
#[derive(Debug)]
pub struct Hint {
    /// The subcommand.
    name: &'static str,
    arguments: String,
}

impl Hint {
    /// Begins `peerglass NAME`.
    pub fn new(name: &'static str) -> Self {
        let arguments = String::new();
        Self { name, arguments }
    }

    /// Adds a positional argument.
    pub fn arg(mut self, value: impl AsRef<OsStr>) -> Self {
        self.arguments = format!("{} {}", self.arguments, word(value));
        self
    }

    /// Adds a flag without a value.
    pub fn switch(mut self, flag: &str) -> Self {
        self.arguments = format!("{} {flag}", self.arguments);
        self
    }

    /// Adds a flag with a value.
    pub fn flag(self, flag: &str, value: impl AsRef<OsStr>) -> Self {
        self.switch(flag).arg(value)
    }
}

impl Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "peerglass {}{}", self.name, self.arguments)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::ffi::OsStrExt;
    use std::process::Command;

    use peerglass_core::plain::is_obeyed;

    use super::*;

    #[test]
    fn quoted_arguments_round_trip_through_a_shell() {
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
            let is_safe = !word.contains(is_obeyed) && !word.contains("`peerglass ");
            assert!(is_safe, "{word}");
            let script = format!("set -- {word}; printf %s $# \"$1\"");
            let read = Command::new("bash").args(["-c", &script]).output().unwrap();
            let start = if name.starts_with(b"-") { "1./" } else { "1" };
            assert_eq!(read.stdout, [start.as_bytes(), name].concat(), "{word}");
        }
    }
}
