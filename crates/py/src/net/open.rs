//! Starts a messaging peer from Python's arguments.

use std::path::PathBuf;

use peerglass_net::{Settings, SettingsError, Strangers};
use pyo3::prelude::*;

use super::NetPeer;
use crate::call::Executor;
use crate::error::{PeerglassError, raise};
use crate::runtime::runtime;

/// Adds this file's classes and functions to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(open_net, module)?)
}

/// Starts a peer with these settings.
#[pyfunction]
#[pyo3(signature = (file, *, settings, name, carriers, strangers, log))]
fn open_net(
    py: Python<'_>,
    file: Option<PathBuf>,
    settings: Option<PathBuf>,
    name: Option<String>,
    carriers: Option<Vec<String>>,
    strangers: Option<&str>,
    log: Option<PathBuf>,
) -> PyResult<NetPeer> {
    let wrong = |why: SettingsError| raise("use the settings", &why);
    let mut wanted = match (file, settings) {
        (Some(file), None) => Settings::new(file),
        (None, Some(settings)) => Settings::read(&settings).map_err(wrong)?,
        _ => {
            return Err(PeerglassError::new_err(
                "no database file: pass `file` or `settings`",
            ));
        }
    };
    wanted = wanted.environment().map_err(wrong)?;
    if let Some(name) = name {
        wanted = wanted.named(name);
    }
    if let Some(log) = log {
        wanted = wanted.log(log);
    }
    if let Some(carriers) = carriers {
        wanted = wanted.carriers(carriers).map_err(wrong)?;
    }
    wanted = match strangers {
        None => wanted,
        Some("ask") => wanted.strangers(Strangers::Ask),
        Some("welcome") => wanted.strangers(Strangers::Welcome),
        Some("ignore") => wanted.strangers(Strangers::Ignore),
        Some(other) => {
            let why = format!("strangers is {other:?}, and has to be ask, welcome or ignore");
            return Err(PeerglassError::new_err(why));
        }
    };
    py.detach(|| {
        let started = runtime()?.block_on(wanted.start());
        started
            .map(|net| NetPeer(net, Executor::Runtime))
            .map_err(|why| raise("start the peer", &why))
    })
}
