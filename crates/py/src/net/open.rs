//! Starts a messaging peer from Python's arguments, and connects it to others.
//!
//! A *link* adapts a transport that is written in Python, and a *discovery* is a source of peers to
//! connect to. A *card* is a peer's signed contact record.

mod discovery;
mod fork;
mod link;

use std::path::PathBuf;

use peerglass_net::connect::{ConnectError, ErrorKind};
use peerglass_net::internal::SettingsExt;
use peerglass_net::{Settings, SettingsError};
use pyo3::prelude::*;

use self::discovery::NetDiscovery;
pub(crate) use self::link::NetLink;
use super::{NetPeer, seconds};
use crate::call::{Call, Done, Executor};
use crate::error::{PeerglassError, raise};
use crate::runtime::runtime;

/// Adds this file's classes and functions to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetDialler>()?;
    module.add_class::<NetDiscovery>()?;
    module.add_class::<NetLink>()?;
    module.add_function(wrap_pyfunction!(fork::leak, module)?)?;
    module.add_function(wrap_pyfunction!(net_is_anonymous, module)?)?;
    module.add_function(wrap_pyfunction!(open_net, module)?)
}

/// Returns whether [`open_net`] would start an anonymous peer. `custom` has the names of the custom
/// transports, which have not started yet.
#[pyfunction]
#[pyo3(signature = (custom, *, settings, keys))]
fn net_is_anonymous(custom: Vec<String>, settings: Option<PathBuf>, keys: &str) -> PyResult<bool> {
    let mut builder = match settings {
        Some(settings) => Settings::read(&settings).map_err(settings_error)?,
        None => Settings::new(PathBuf::new()),
    };
    for name in custom {
        builder = builder.failed_transport(name, String::new());
    }
    builder = builder.environment().map_err(settings_error)?;
    Ok(builder
        .arguments(keys)
        .map_err(settings_error)?
        .is_anonymous())
}

fn settings_error(why: SettingsError) -> PyErr {
    raise("use the settings", &why)
}

/// Starts a peer. `keys` is a JSON object with keys of a settings file. `links` are the custom
/// transports that have started, and `failed` the names of the others, each with the reason.
/// `track` is the callback of [`fork::report`].
#[pyfunction]
#[pyo3(signature = (file, *, settings, log, keys, listen, links, failed, track))]
#[allow(clippy::too_many_arguments, reason = "Python gives them by name")]
fn open_net(
    file: Option<PathBuf>,
    settings: Option<PathBuf>,
    log: Option<PathBuf>,
    keys: &str,
    listen: Vec<String>,
    links: Bound<'_, PyAny>,
    failed: Vec<(String, String)>,
    track: Bound<'_, PyAny>,
) -> PyResult<NetPeer> {
    let mut builder = match (file, settings) {
        (Some(file), None) => Settings::new(file),
        (None, Some(settings)) => Settings::read(&settings).map_err(settings_error)?,
        (Some(_), Some(_)) => {
            return Err(PeerglassError::new_err(
                "pass `file` or `settings`, not both: a settings file has the key `file`",
            ));
        }
        (None, None) => {
            return Err(PeerglassError::new_err(
                "no database file: pass `file` or `settings`",
            ));
        }
    };
    for link in links.try_iter()? {
        builder = builder.carrier(link?.cast::<NetLink>()?.get().transport()?);
    }
    for (name, why) in failed {
        builder = builder.failed_transport(name, why);
    }
    builder = builder.environment().map_err(settings_error)?;
    builder = builder.arguments(keys).map_err(settings_error)?;
    for address in listen {
        builder = builder.listen(&address).map_err(settings_error)?;
    }
    if let Some(log) = log {
        builder = builder.log(log);
    }
    if let Some(warning) = builder.warning() {
        super::log::write(links.py(), "warning", &warning)?;
    }
    fork::report(&builder, &track)?;
    links.py().detach(|| {
        let started = runtime()?.block_on(builder.start());
        let net = started.map_err(|why| raise("start the peer", &why))?;
        runtime()?.spawn(super::failure::log(net.clone()));
        Ok(NetPeer::new(net, Executor::Runtime))
    })
}

/// The calls of a peer that concern addresses and transports.
#[pyclass(frozen, module = "peerglass._native")]
struct NetDialler {
    net: peerglass_net::Net,
    executor: Executor,
}

#[pymethods]
impl NetDialler {
    #[new]
    fn new(peer: &NetPeer) -> Self {
        Self {
            net: peer.net.clone(),
            executor: peer.executor.clone(),
        }
    }

    /// Returns `None` and the key, or the kind of the error and its message.
    fn dial(&self, to: String, timeout: Option<f64>, done: Done) -> PyResult<Call> {
        let timeout = timeout.map(|timeout| seconds(timeout, "set the timeout"));
        let net = self.net.clone();
        let timeout = timeout.transpose()?;
        self.executor.spawn(done, async move {
            let dialled = match timeout {
                Some(timeout) => net.dial_within(&to, timeout).await,
                None => net.dial(&to).await,
            };
            Ok(match dialled {
                Ok(key) => (None, key.to_string()),
                Err(why) => (Some(kind(&why)), why.to_string()),
            })
        })
    }

    fn forget(&self, address: String, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn(done, async move {
            let was_pinned = net.forget(&address).await;
            was_pinned.map_err(|why| raise("forget the address", &why))
        })
    }

    /// Returns the name, state, problem and anonymity set of each transport.
    fn transports(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn(done, async move {
            let all = net.transports().await;
            let all = all.map_err(|why| raise("list the transports", &why))?;
            let rows = all.into_iter().map(|status| {
                let state = match (&status.about, &status.problem) {
                    (None, _) => "unavailable",
                    (_, Some(_)) => "down",
                    (_, None) => "up",
                };
                (status.name, state, status.problem, status.anonymity_set)
            });
            Ok(rows.collect::<Vec<_>>())
        })
    }

    fn private_card(&self, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        self.executor.spawn(done, async move {
            let card = net.private_card().await;
            let card = card.map_err(|why| raise("read the private card", &why))?;
            Ok(card.map(|card| card.to_string()))
        })
    }

    fn limit_contacts(&self, max: usize) {
        self.net.limit_contacts(max);
    }

    /// Runs a discovery until the peer stops.
    fn discover(&self, discovery: &NetDiscovery, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let adapter = discovery.adapter();
        self.executor.spawn(done, async move {
            match net.discover(adapter).await {
                Err(why) if why.kind() != ErrorKind::Stopped => Err(raise("discover peers", &why)),
                _ => Ok(()),
            }
        })
    }
}

fn kind(error: &ConnectError) -> &'static str {
    match error.kind() {
        ErrorKind::InvalidAddress => "invalid address",
        ErrorKind::NoTransport => "no transport",
        ErrorKind::NotAccepted => "not accepted",
        ErrorKind::KeyChanged => "key changed",
        ErrorKind::Stopped => "stopped",
        _ => "unreachable",
    }
}
