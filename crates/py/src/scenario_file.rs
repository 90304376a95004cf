//! The `scenario.toml` of a run that Python records, with which `peerglass sim` repeats the run.
//!
//! A scenario about a Python class has no such file, because a file cannot hold the class.

use std::fs;
use std::path::{Path, PathBuf};

use peerglass_archive::{WholeFile, manifest};
use peerglass_catalog::protocols;
use peerglass_core::internal::text_input;
use peerglass_lab::Scenario;
use peerglass_runner::scenario_about;
use pyo3::prelude::*;

use crate::error::raise;

const NAME: &str = "scenario.toml";

/// The path of the file in a run's folder.
pub(crate) struct ScenarioFile(PathBuf);

impl ScenarioFile {
    /// Returns the path in `folder`, unless a file of the user's is there. The file of an earlier
    /// run is recognised by being exactly as [`Scenario::to_toml`] writes it.
    pub(crate) fn in_folder(folder: &Path) -> Option<Self> {
        let file = folder.join(NAME);
        let is_generated = || {
            let written =
                scenario_about(folder, protocols()).and_then(|scenario| scenario.to_toml().ok());
            written.is_some() && written == fs::File::open(&file).and_then(text_input::read).ok()
        };
        let is_free = !file.exists() || (folder.join(manifest::NAME).exists() && is_generated());
        is_free.then_some(Self(file))
    }

    /// Returns the text of the file: `scenario` with this seed, and with paths relative to the
    /// file.
    pub(crate) fn text(&self, scenario: &Scenario, seed: u64) -> Option<String> {
        let moved = scenario.moved_to(&self.0);
        Scenario { seed, ..moved }.to_toml().ok()
    }

    /// Writes the file. If `text` is `None`, removes the file of an earlier run instead.
    pub(crate) fn replace(&self, text: Option<String>) -> PyResult<()> {
        let done = match text {
            Some(text) => WholeFile::write(&self.0, &text),
            None if self.0.exists() => fs::remove_file(&self.0),
            None => Ok(()),
        };
        done.map_err(|why| raise(&format!("write {}", self.0.display()), &why))
    }
}

/// Adjusts the paths in the scenario of a run that was copied from one folder to another.
#[pyfunction]
pub(crate) fn move_scenario(from: PathBuf, to: PathBuf) -> PyResult<()> {
    match scenario_about(&from, protocols()).zip(ScenarioFile::in_folder(&to)) {
        Some((scenario, file)) => file.replace(file.text(&scenario, scenario.seed)),
        None => Ok(()),
    }
}
