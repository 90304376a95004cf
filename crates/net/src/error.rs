//! The errors of configuring and starting a peer.

use std::io;
use std::path::PathBuf;

use peerglass_core::internal::redact;
use peerglass_store::SavedError;
use thiserror::Error;

/// The reason why a peer cannot start.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The peer's database cannot be opened, read or written.
    #[error(transparent)]
    Disk(#[from] SavedError),
    /// A file cannot be created.
    #[error("cannot create {path}: {source}", path = redact::text(.path.display()))]
    File {
        /// The file's path.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The file does not contain peer state, or was written by a later version.
    #[error("{} does not contain readable peer state: choose another file, or move it away to \
             start afresh", .0.display())]
    Unreadable(PathBuf),
    /// The system's random number generator failed, so no key can be generated.
    #[error("the system's random number generator failed: {0}")]
    Dice(#[from] getrandom::Error),
    /// A transport cannot start.
    #[error("cannot start the transport `{name}`: {why}")]
    Carrier {
        /// The transport's name.
        name: String,
        /// The reason for the failure.
        why: String,
    },
    /// The settings are invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

/// An error in a peer's settings.
#[derive(Debug, Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("cannot read the settings file {path}: {source}", path = redact::text(.path.display()))]
    File {
        /// The path of the settings file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The file is not valid TOML or YAML, or has an unknown key.
    #[error("invalid settings in {path}: {why}", path = .path.display())]
    Syntax {
        /// The path of the settings file.
        path: PathBuf,
        /// A description of the error and its location.
        why: String,
    },
    /// A setting has an invalid value.
    #[error("invalid value {value:?} for `{name}`: it must be {expected}")]
    Value {
        /// The name of the key or environment variable.
        name: String,
        /// The rejected value, with secrets redacted.
        value: String,
        /// A description of the allowed values.
        expected: &'static str,
    },
}

impl OpenError {
    pub(crate) fn transport(name: &str, why: impl Into<String>) -> Self {
        let name = name.to_owned();
        let why = why.into();
        Self::Carrier { name, why }
    }
}

impl SettingsError {
    /// Returns the error for an invalid value. The value is redacted, because it may be a proxy URL
    /// with a password that was put in the wrong setting.
    pub(crate) fn value(name: &str, value: &str, expected: &'static str) -> Self {
        Self::Value {
            name: name.to_owned(),
            value: redact::address(value),
            expected,
        }
    }
}

/// Describes an invalid address. It is redacted, because it may be a secret that was put in the
/// wrong setting.
pub(crate) fn invalid(what: &str, address: &str, example: &str) -> String {
    let shown = redact::address(address);
    format!("invalid {what} {shown:?}: use the form `{example}`")
}
