//! The settings file, for `peerglass.files.Settings`.

use std::path::PathBuf;

use peerglass_files::{Files, Settings as Contents};
use pyo3::prelude::*;

use crate::files::{exception, json};

/// A settings file: a named one, or that of the `peerglass` command.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Settings(Option<PathBuf>);

impl Settings {
    pub(crate) fn read(&self) -> PyResult<Contents> {
        let read = self.0.as_ref().map_or_else(Contents::load, Contents::read);
        read.map_err(exception)
    }
}

#[pymethods]
impl Settings {
    #[new]
    fn new(path: Option<PathBuf>) -> Self {
        Self(path)
    }

    fn path(&self) -> PyResult<PathBuf> {
        let path = self.0.clone().map_or_else(Contents::default_path, Ok);
        path.map_err(exception)
    }

    fn list(&self) -> PyResult<String> {
        json(&self.read()?.list())
    }

    fn set(&self, key: &str, value: &str) -> PyResult<()> {
        Contents::set(self.path()?, key, value).map_err(exception)
    }

    fn unset(&self, key: &str) -> PyResult<()> {
        Contents::unset(self.path()?, key).map_err(exception)
    }

    #[staticmethod]
    fn forget_relay(dir: Option<PathBuf>, relay: &str) -> PyResult<()> {
        let dir = dir.map_or_else(Files::default_dir, Ok).map_err(exception)?;
        Contents::forget_relay(dir, relay).map_err(exception)
    }
}
