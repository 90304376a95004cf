//! How a command ends when it does not end well: what was being done, why it failed, and the code
//! that scripts see.

use std::error::Error;
use std::fmt::{self, Display};
use std::process::ExitCode;

use peerglass_core::plain::{lines, one_line};
use peerglass_trace::FilterError;

/// A command that failed.
#[derive(Debug)]
pub(crate) struct Failure {
    doing: String,
    source: Box<dyn Error + Send + Sync>,
    code: Code,
}

/// What scripts see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    /// Nobody reads the results any more (`| head`): the end, but no failure.
    Unheard = 0,
    /// It could not be done.
    Failed = 1,
    /// The command line or an input file is wrong.
    Usage = 2,
    /// Nobody has what was asked for.
    NotFound = 3,
    /// A law is broken, or not what a scenario expects came of it. No failure of the command: it was
    /// asked to find that.
    Broken = 4,
    /// Somebody pressed Ctrl-C.
    Interrupted = 130,
}

impl Failure {
    pub(crate) fn new(
        code: Code,
        doing: impl Into<String>,
        source: impl Into<Box<dyn Error + Send + Sync>>,
    ) -> Self {
        Self {
            doing: doing.into(),
            source: source.into(),
            code,
        }
    }

    pub(crate) fn code(&self) -> ExitCode {
        self.code.into()
    }

    /// The code as a number, what was being done, and why it failed: for another process.
    pub(crate) fn parts(&self) -> (u8, String, String) {
        let text = self.to_string();
        let doing = format!("cannot {}: ", one_line(&self.doing));
        let why = text.strip_prefix(&doing).unwrap_or(&text);
        (self.code as u8, self.doing.clone(), why.to_owned())
    }

    /// What [`Failure::parts`] told.
    pub(crate) fn of_parts(code: u8, doing: String, why: String) -> Self {
        let all = [Code::Usage, Code::NotFound, Code::Broken, Code::Interrupted];
        let code = all.into_iter().find(|known| *known as u8 == code);
        Self::new(code.unwrap_or(Code::Failed), doing, Lines(why))
    }

    /// The same in one line, for a sentence about something else that failed by it.
    pub(crate) fn in_one_line(&self) -> String {
        self.to_string().replace("\n  ", ", ")
    }

    /// Whether somebody pressed Ctrl-C.
    pub(crate) fn is_interruption(&self) -> bool {
        self.code == Code::Interrupted
    }

    /// Whether what was asked for does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        self.code == Code::NotFound
    }

    /// Whether it is told to the user.
    pub(crate) fn is_told(&self) -> bool {
        self.code != Code::Unheard
    }
}

/// A reason that has lines of its own. Whatever others chose in it is already in one line.
#[derive(Debug)]
pub(crate) struct Lines(pub(crate) String);

impl Display for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for Lines {}

/// An error as text that a terminal may have: names in it may be anybody's.
fn text_of(error: &(dyn Error + 'static)) -> String {
    if error.is::<Lines>() || error.is::<FilterError>() {
        lines(error).to_string()
    } else {
        one_line(error).to_string()
    }
}

impl From<Code> for ExitCode {
    fn from(code: Code) -> Self {
        ExitCode::from(code as u8)
    }
}

impl Display for Failure {
    /// `cannot DOING: WHY`, then the causes behind it that say something new, one a line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut said = text_of(&*self.source);
        write!(f, "cannot {}: {said}", one_line(&self.doing))?;
        let mut cause = self.source.source();
        while let Some(error) = cause {
            let text = text_of(error);
            // Many error types repeat their source in their own sentence.
            if !said.contains(&text) {
                write!(f, "\n  because {text}")?;
                said.push_str(&text);
            }
            cause = error.source();
        }
        Ok(())
    }
}

/// Turns any error into a [`Failure`] that says what was being done.
pub(crate) trait While<T> {
    /// It failed while `doing`.
    fn while_doing(self, doing: impl FnOnce() -> String) -> Result<T, Failure>;
    /// It failed while `doing`, because of what the user gave.
    fn blaming_input(self, doing: impl FnOnce() -> String) -> Result<T, Failure>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> While<T> for Result<T, E> {
    fn while_doing(self, doing: impl FnOnce() -> String) -> Result<T, Failure> {
        self.map_err(|error| Failure::new(Code::Failed, doing(), error))
    }

    fn blaming_input(self, doing: impl FnOnce() -> String) -> Result<T, Failure> {
        self.map_err(|error| Failure::new(Code::Usage, doing(), error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_errors_stay_in_their_line_and_command_no_terminal() {
        let hostile = "a\nerror: \x1b[2Jfine";
        let shown = r"a\nerror: \u{1b}[2Jfine";
        let failure = Failure::new(Code::Failed, format!("share {hostile}"), hostile);
        assert_eq!(
            failure.to_string(),
            format!("cannot share {shown}: {shown}")
        );
        let listed = Lines(format!("these:\n  {}", one_line(hostile)));
        let failure = Failure::new(Code::Failed, "join", listed);
        assert_eq!(
            failure.to_string(),
            format!("cannot join: these:\n  {shown}")
        );
    }
}
