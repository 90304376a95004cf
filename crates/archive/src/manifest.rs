//! [`Manifest`]: `run.json`, the metadata of a run.
//!
//! It holds the header with which every record file begins, plus the capture level, the machine,
//! and whether the run finished. It is written atomically when a run starts and again when it ends.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use peerglass_core::internal::text_input;
use peerglass_trace::{Capture, RunHeader};
use serde::{Deserialize, Serialize};

use crate::renumbering::NextIds;

/// The file's name.
pub const NAME: &str = "run.json";

/// The metadata of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// Seed, scenario and version.
    pub header: RunHeader,
    /// The remaining fields.
    pub rest: Rest,
}

/// The fields of `run.json` other than the header.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rest {
    /// The capture level: `operations`, `summary` or `full`.
    pub capture: String,
    /// The machine that it ran on.
    pub machine: Machine,
    /// Whether the run finished.
    pub state: State,
    /// The number of records, once the run has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
}

/// The computer a run was made on. It affects the running time, but not the results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// `linux`, `macos`, `windows`.
    pub os: String,
    /// `x86_64`, `aarch64`.
    pub arch: String,
    /// The number of threads that it can run in parallel.
    pub cpus: usize,
}

impl Machine {
    /// Describes the current machine.
    #[must_use]
    pub fn this() -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            os: std::env::consts::OS.to_owned(),
            arch: std::env::consts::ARCH.to_owned(),
            cpus,
        }
    }
}

/// The completion state of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The run is in progress, or was killed.
    Running,
    /// The run finished, and all its records are written.
    Finished,
}

impl Manifest {
    /// Creates the manifest of a run that starts now on this machine.
    #[must_use]
    pub fn begin(header: RunHeader, capture: Capture) -> Self {
        let rest = Rest {
            capture: capture.name().to_owned(),
            machine: Machine::this(),
            state: State::Running,
            records: None,
        };
        Self { header, rest }
    }

    /// Reads the manifest in `dir`. Returns `None` if it is missing or not a Peerglass manifest.
    pub(crate) fn read(dir: &Path) -> io::Result<Option<Self>> {
        let text = match File::open(dir.join(NAME)).and_then(text_input::read) {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                return Ok(None);
            }
            other => other?,
        };
        let manifest = || {
            Some(Self {
                header: RunHeader::from_json(&text)?,
                rest: serde_json::from_str(&text).ok()?,
            })
        };
        Ok(manifest())
    }

    /// Returns the first unused ids of records, peers and operations that the node last saved for
    /// the run in `dir`. Older versions did not save them.
    pub(crate) fn next_ids(dir: &Path) -> Option<NextIds> {
        Extras::read(dir)?.free_names
    }

    /// Writes the manifest into `dir`, replacing an earlier one.
    pub(crate) fn write(
        &self,
        dir: &Path,
        free_names: Option<NextIds>,
        partial: Option<String>,
    ) -> io::Result<()> {
        let extras = Extras {
            free_names,
            partial,
        };
        let part = dir.join("run.json.part");
        let mut text = self.header.to_json();
        text.pop();
        let rest = &self.rest;
        let rest = serde_json::to_string(&Written { rest, extras })?;
        text.push(',');
        text.push_str(&rest[1..]);
        text.push('\n');
        File::create(&part)?.write_all(text.as_bytes())?;
        crate::platform::rename(&part, &dir.join(NAME))
    }
}

/// Returns the filter that selected the records of the finished run in `dir`.
pub(crate) fn partial(dir: &Path) -> Option<String> {
    Extras::read(dir)?.partial
}

/// The serialised fields that follow the header.
#[derive(Serialize)]
struct Written<'a> {
    #[serde(flatten)]
    rest: &'a Rest,
    #[serde(flatten)]
    extras: Extras,
}

/// The keys that only some runs have.
#[derive(Serialize, Deserialize)]
struct Extras {
    /// The first unused ids, from which a restarted node continues. The field's name is a key in
    /// the `run.json` of existing runs, so it cannot change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    free_names: Option<NextIds>,
    /// The filter that selected the records, if not all were recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    partial: Option<String>,
}

impl Extras {
    fn read(dir: &Path) -> Option<Self> {
        let text = File::open(dir.join(NAME)).and_then(text_input::read).ok()?;
        serde_json::from_str(&text).ok()
    }
}
