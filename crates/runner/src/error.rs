//! [`RunError`]: the action that failed, and its cause.

use std::error::Error;
use std::fmt;

/// The reason why a scenario could not be run.
#[derive(Debug)]
pub struct RunError {
    /// The action that failed, worded to follow "cannot".
    pub doing: String,
    /// Whether the caller's input is at fault, such as an invalid scenario or an occupied
    /// directory.
    pub is_input: bool,
    /// The underlying error.
    pub why: Box<dyn Error + Send + Sync>,
}

impl fmt::Display for RunError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot {}: {}", self.doing, self.why)
    }
}

impl Error for RunError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.why.source()
    }
}

/// Adds the failed action to an error.
pub trait Doing<T> {
    /// Adds what was being done to an error.
    fn doing(self, doing: impl FnOnce() -> String) -> Result<T, RunError>;
}

/// Like `Doing`, for an error that the caller's input has caused.
pub trait Input<T> {
    /// Adds what was being done to an error that the input has caused.
    fn blaming_input(self, doing: impl FnOnce() -> String) -> Result<T, RunError>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> Doing<T> for Result<T, E> {
    fn doing(self, doing: impl FnOnce() -> String) -> Result<T, RunError> {
        self.map_err(|why| RunError {
            doing: doing(),
            is_input: false,
            why: why.into(),
        })
    }
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> Input<T> for Result<T, E> {
    fn blaming_input(self, doing: impl FnOnce() -> String) -> Result<T, RunError> {
        self.doing(doing).map_err(|error| RunError {
            is_input: true,
            ..error
        })
    }
}
