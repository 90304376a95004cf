//! Finds the adapter, watches its health, and explains why it cannot be used.

use std::fs;
use std::future::ready;
use std::path::Path;

use bluer::{
    Adapter, AdapterEvent, AdapterProperty, Error, ErrorKind, InternalErrorKind, Session,
    SessionEvent,
};
use futures::StreamExt;
use futures::stream::{self, LocalBoxStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::backend::HEALTH_INTERVAL;
use crate::error::Cause;

/// An adapter that was powered when it was opened.
pub(super) struct WatchedAdapter {
    pub(super) adapter: Adapter,
    session: Session,
    /// Events after which BlueZ has forgotten our links, even if it works again at the next check.
    resets: Mutex<LocalBoxStream<'static, ()>>,
}

impl WatchedAdapter {
    /// Opens the adapter. Does not power it on: that is the user's decision.
    pub(super) async fn open(name: Option<&str>) -> Result<Self, Cause> {
        let session = Session::new().await;
        let session = session.map_err(|error| Cause::NoBus(error.message))?;
        let adapter = find(&session, name).await?;
        let resets = resets(&session, &adapter).await;
        let resets = Mutex::new(resets.map_err(|error| to_cause("watch the adapter", error))?);
        check_power(&adapter).await?;
        Ok(Self {
            adapter,
            session,
            resets,
        })
    }

    /// Waits until the adapter fails, and returns why it did.
    pub(super) async fn failure(&self) -> Cause {
        let mut resets = self.resets.lock().await;
        while timeout(HEALTH_INTERVAL, resets.next()).await.is_err() {
            if self.adapter.is_powered().await != Ok(true) {
                break;
            }
        }
        match find(&self.session, Some(self.adapter.name())).await {
            Ok(adapter) => check_power(&adapter)
                .await
                .err()
                .unwrap_or(Cause::Restarted),
            Err(cause) => cause,
        }
    }
}

/// Returns the adapter with this name, or else the first one that is powered, or the first.
async fn find(session: &Session, name: Option<&str>) -> Result<Adapter, Cause> {
    let names = session.adapter_names().await;
    let mut names = names.map_err(|error| to_cause("list adapters", error))?;
    names.sort();
    let adapters = names.iter().filter_map(|name| session.adapter(name).ok());
    let mut first = None;
    for adapter in adapters.filter(|adapter| name.is_none_or(|name| name == adapter.name())) {
        if adapter.is_powered().await == Ok(true) {
            return Ok(adapter);
        }
        first.get_or_insert(adapter);
    }
    first.ok_or_else(|| match name {
        Some(name) if !names.is_empty() => Cause::UnknownAdapter {
            name: name.to_owned(),
            present: names.join(", "),
        },
        _ => Cause::NoAdapter,
    })
}

async fn resets(
    session: &Session,
    adapter: &Adapter,
) -> Result<LocalBoxStream<'static, ()>, Error> {
    let name = adapter.name().to_owned();
    let replaced = session.events().await?.filter(move |event| {
        let (SessionEvent::AdapterAdded(other) | SessionEvent::AdapterRemoved(other)) = event;
        ready(*other == name)
    });
    let switched_off = adapter.events().await?.filter(|event| {
        use AdapterProperty::Powered;
        ready(matches!(
            event,
            AdapterEvent::PropertyChanged(Powered(false))
        ))
    });
    Ok(stream::select(replaced.map(drop), switched_off.map(drop)).boxed_local())
}

async fn check_power(adapter: &Adapter) -> Result<(), Cause> {
    let name = adapter.name();
    match adapter.is_powered().await {
        Ok(true) => Ok(()),
        Ok(false) if is_blocked(name, "hard") => Err(Cause::HardBlocked(name.to_owned())),
        Ok(false) if is_blocked(name, "soft") => Err(Cause::SoftBlocked(name.to_owned())),
        Ok(false) => Err(Cause::Off),
        Err(error) => Err(to_cause("read the adapter's state", error)),
    }
}

/// Reads an rfkill switch from the kernel, because BlueZ reports a blocked adapter only as off.
fn is_blocked(adapter: &str, switch: &str) -> bool {
    let entries = fs::read_dir(Path::new("/sys/class/bluetooth").join(adapter));
    entries.into_iter().flatten().flatten().any(|entry| {
        entry.file_name().to_string_lossy().starts_with("rfkill")
            && fs::read_to_string(entry.path().join(switch)).is_ok_and(|state| state.trim() == "1")
    })
}

/// Maps an error that BlueZ returned during `action` to its cause.
pub(super) fn to_cause(action: &'static str, error: Error) -> Cause {
    let name = match &error.kind {
        ErrorKind::NotReady => return Cause::Off,
        ErrorKind::NotAuthorized => return Cause::Denied,
        ErrorKind::Internal(InternalErrorKind::DBus(name)) => name.as_str(),
        _ => "",
    };
    let name = name.trim_start_matches("org.freedesktop.");
    // These come from a bus that has tried to start the daemon on demand.
    let is_not_started = name.starts_with("DBus.Error.Spawn") || name.starts_with("systemd1.");
    match name.trim_start_matches("DBus.Error.") {
        "AccessDenied" => Cause::Denied,
        "Disconnected" => Cause::NoBus(error.message),
        "ServiceUnknown" | "NameHasNoOwner" | "NoReply" | "TimedOut" => Cause::NoDaemon,
        _ if is_not_started => Cause::NoDaemon,
        _ => Cause::Failed {
            action,
            why: error.to_string(),
        },
    }
}
