//! The native part of `python/peerglass/net/_fork.py`, which releases what a forked child inherits.

use peerglass_net::Settings;
use pyo3::prelude::*;

/// Calls `track` with the peer's databases, and with a socket that identifies the runtime's epoll
/// instance, which Tokio does not expose.
#[cfg(target_os = "linux")]
pub(super) fn report(settings: &Settings, track: &Bound<'_, PyAny>) -> PyResult<()> {
    use std::os::fd::AsRawFd;

    use peerglass_net::internal::SettingsExt;

    let probe = {
        let _context = crate::runtime::runtime()?.enter();
        tokio::net::UnixDatagram::unbound()
    };
    let probe = probe.map_err(|why| crate::error::raise("start the peer", &why))?;
    track.call1((settings.databases(), probe.as_raw_fd()))?;
    Ok(())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn report(_: &Settings, _: &Bound<'_, PyAny>) -> PyResult<()> {
    Ok(())
}

/// Keeps an object from being destroyed, even when the interpreter exits.
#[pyfunction]
pub(super) fn leak(object: Py<PyAny>) {
    std::mem::forget(object);
}
