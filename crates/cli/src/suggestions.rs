//! Suggests the right command when the user types an unknown one, or passes the wrong kind of file.

use std::error::Error;
use std::path::Path;

use clap::error::{ContextKind, ContextValue};

use crate::commands::python::is_python;
use crate::hint::Hint;

/// Suggests a command by meaning. The parser goes by spelling, and offers `repair` for `replay`.
pub(crate) fn with_synonym(mut error: clap::Error) -> clap::Error {
    let typed = error.get(ContextKind::InvalidSubcommand);
    let ours = match typed.map(ToString::to_string).as_deref() {
        Some("send" | "upload") => "share",
        Some("receive" | "download" | "fetch" | "sync") => "get",
        Some("daemon" | "serve" | "start") => "node",
        Some("run") => "sim",
        Some("replay" | "play" | "view" | "show" | "export") => "inspect",
        Some("experiment") => "compare",
        Some("fuzz") => "hunt",
        Some("grade") => "assignment",
        _ => return error,
    };
    let suggestion = ContextValue::String(ours.to_owned());
    error.insert(ContextKind::SuggestedSubcommand, suggestion);
    error
}

/// A kind of file that users give to commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    Scenario,
    Python,
    Run,
    Page,
}

impl Input {
    /// Explains why `path` could not be read as this kind of file. Returns advice if it looks like
    /// another kind, and `error` otherwise.
    ///
    /// Any file may have any name, so the name counts only after reading has failed.
    pub(crate) fn explain(
        self,
        path: &Path,
        error: impl Into<Box<dyn Error + Send + Sync>>,
    ) -> Box<dyn Error + Send + Sync> {
        match Self::of(path) {
            Some(kind) if kind != self => kind.advice(path).into(),
            _ => error.into(),
        }
    }

    fn of(path: &Path) -> Option<Self> {
        if path.is_dir() {
            return path.join("run.json").is_file().then_some(Self::Run);
        }
        if is_python(path) {
            return Some(Self::Python);
        }
        match path.extension().filter(|_| path.is_file())?.to_str()? {
            "toml" => Some(Self::Scenario),
            "jsonl" => Some(Self::Run),
            "html" => Some(Self::Page),
            _ => None,
        }
    }

    fn advice(self, path: &Path) -> String {
        match self {
            Self::Scenario => format!(
                "it looks like a scenario: record a run with `{}`, and give that directory",
                Hint::new("sim").arg(path).flag("--out", "run")
            ),
            Self::Python => "only `check`, `hunt` and `recheck` take a Python file: call \
                             `scenario.simulate()` in it, and run it with Python"
                .to_owned(),
            Self::Run => format!(
                "it looks like a recorded run: read it with `{}`, or give a .toml file",
                Hint::new("inspect").arg(path)
            ),
            Self::Page => "it looks like a web page: open it in a browser".to_owned(),
        }
    }
}
