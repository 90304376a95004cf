//! The error type: the operation that failed, its cause, and an exit code.

use std::error::Error as StdError;
use std::fmt::{self, Display};
use std::process::ExitCode;

use peerglass_archive::RecordedError;
use peerglass_core::internal::redact;
use peerglass_core::plain::{lines, one_line};
use peerglass_trace::FilterError;

/// An operation that failed. The text names the operation, the cause and, where there is one, the
/// remedy. Control characters in it are escaped, because peers choose file names. Passwords and
/// access lines (chat credentials) are hidden.
#[derive(Debug)]
pub struct Error {
    /// The failed operation, worded to follow "cannot".
    doing: String,
    source: Box<dyn StdError + Send + Sync>,
    code: Code,
}

/// The category of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// An argument or an option is invalid.
    InvalidInput,
    /// The content, share or peer does not exist, or no reachable peer has it.
    NotFound,
    /// The operation was cancelled.
    Interrupted,
    /// The handle was closed.
    Closed,
    /// Any other failure, such as a disk or network error.
    Other,
}

/// The exit code that a failure gives a command. It is also part of the daemon's replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// Standard output was closed (`| head`). The command ends without an error.
    Unheard = 0,
    /// The operation failed.
    Failed = 1,
    /// An argument or an input file is invalid.
    Usage = 2,
    /// The content does not exist, or no peer has it.
    NotFound = 3,
    /// The command found what it checks for: a violated invariant, an unmet expectation, or
    /// corruption.
    Broken = 4,
    /// The operation was interrupted, as by Ctrl-C.
    Interrupted = 130,
}

impl Error {
    /// Returns the category of the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self.code {
            _ if self.source.is::<Closed>() => ErrorKind::Closed,
            Code::Usage => ErrorKind::InvalidInput,
            Code::NotFound => ErrorKind::NotFound,
            Code::Interrupted => ErrorKind::Interrupted,
            Code::Unheard | Code::Failed | Code::Broken => ErrorKind::Other,
        }
    }

    pub(crate) fn new(
        code: Code,
        doing: impl Into<String>,
        source: impl Into<Box<dyn StdError + Send + Sync>>,
    ) -> Self {
        Self {
            doing: doing.into(),
            source: source.into(),
            code,
        }
    }

    /// Returns whether the daemon has chosen not to apply a version.
    pub(crate) fn is_held(&self) -> bool {
        self.source.is::<Held>()
    }

    pub(crate) fn code(&self) -> Code {
        self.code
    }

    /// Returns the exit code, the operation and the cause, to send them to another process.
    pub(crate) fn parts(&self) -> (u8, String, String) {
        (self.code as u8, self.doing.clone(), self.causes())
    }

    /// Returns the cause, then each further cause on its own line.
    fn causes(&self) -> String {
        let mut printed = text_of(&*self.source);
        let mut causes = printed.clone();
        let mut cause = self.source.source();
        while let Some(error) = cause {
            let text = text_of(error);
            // Many error types repeat their source in their own sentence.
            if !printed.contains(&text) {
                causes.push_str("\n  because ");
                causes.push_str(&text);
                printed.push_str(&text);
            }
            cause = error.source();
        }
        causes
    }

    /// Reverses [`Error::parts`].
    pub(crate) fn of_parts(code: u8, doing: String, why: String) -> Self {
        let all = [Code::Usage, Code::NotFound, Code::Broken, Code::Interrupted];
        let code = all.into_iter().find(|known| *known as u8 == code);
        Self::new(code.unwrap_or(Code::Failed), doing, Lines(why))
    }

    /// Returns the error with one more line, whose untrusted text is already escaped.
    pub(crate) fn with_line(self, line: &str) -> Self {
        let (_, doing, why) = self.parts();
        Self::new(self.code, doing, Lines(format!("{why}\n  {line}")))
    }

    /// Returns the text in one line, for use inside another message.
    pub(crate) fn in_one_line(&self) -> String {
        self.to_string().replace("\n  ", ", ")
    }
}

impl StdError for Error {}

/// The cause of [`ErrorKind::Closed`].
#[derive(Debug, thiserror::Error)]
#[error("the handle is closed: open it again")]
pub(crate) struct Closed;

/// The reason why the daemon holds a version.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Held(pub(crate) String);

#[doc(hidden)]
impl From<RecordedError> for Error {
    fn from(error: RecordedError) -> Self {
        Error::new(Code::Failed, "read the records", error)
    }
}

/// A cause of several lines. Untrusted text in it is already escaped.
#[derive(Debug)]
pub(crate) struct Lines(pub(crate) String);

impl Display for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl StdError for Lines {}

/// Formats an error with control characters escaped, because names in it are untrusted.
fn text_of(error: &(dyn StdError + 'static)) -> String {
    if error.is::<Lines>() || error.is::<FilterError>() {
        redact::text(lines(error))
    } else {
        redact::text(one_line(error))
    }
}

impl From<Code> for ExitCode {
    fn from(code: Code) -> Self {
        ExitCode::from(code as u8)
    }
}

impl Display for Error {
    /// Writes `cannot DOING: WHY`, then each further cause on its own line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let doing = redact::text(one_line(&self.doing));
        write!(f, "cannot {doing}: {}", self.causes())
    }
}

/// Turns any error into an [`Error`] that names the failed operation.
pub trait While<T> {
    /// Marks an error as a failure of the operation `doing`.
    fn while_doing(self, doing: impl FnOnce() -> String) -> Result<T, Error>;
    /// Marks an error as invalid input to the operation `doing`.
    fn blaming_input(self, doing: impl FnOnce() -> String) -> Result<T, Error>;
}

impl<T, E: Into<Box<dyn StdError + Send + Sync>>> While<T> for Result<T, E> {
    fn while_doing(self, doing: impl FnOnce() -> String) -> Result<T, Error> {
        self.map_err(|error| Error::new(Code::Failed, doing(), error))
    }

    fn blaming_input(self, doing: impl FnOnce() -> String) -> Result<T, Error> {
        self.map_err(|error| Error::new(Code::Usage, doing(), error))
    }
}

/// The operation that errors name when a store cannot be read.
pub(crate) const READING_STORE: &str = "look at what is shared";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_escape_newlines_and_control_characters() {
        let hostile = "a\nerror: \x1b[2Jfine";
        let shown = r"a\nerror: \u{1b}[2Jfine";
        let failure = Error::new(Code::Failed, format!("share {hostile}"), hostile);
        assert_eq!(
            failure.to_string(),
            format!("cannot share {shown}: {shown}")
        );
        let listed = Lines(format!("these:\n  {}", one_line(hostile)));
        let failure = Error::new(Code::Failed, "join", listed);
        assert_eq!(
            failure.to_string(),
            format!("cannot join: these:\n  {shown}")
        );
    }
}
