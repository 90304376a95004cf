//! The access lines of a covert listener, for `python/peerglass/net/_covert.py`.
//!
//! A *covert listener* is a WebSocket listener behind a secret path of a real web site. An *access
//! line* is one user's credential for it, as a token to paste. A *grant* is the listener's record
//! of an issued line.

use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use peerglass_net::transports::covert::{Covert, Grant};
use pyo3::prelude::*;

use super::seconds;
use crate::error::raise;

/// The covert state of one peer.
#[pyclass(frozen, module = "peerglass._native")]
pub(super) struct NetCovert(Covert);

#[pymethods]
impl NetCovert {
    #[new]
    fn new(file: PathBuf) -> Self {
        Self(Covert::of(file))
    }

    fn issue(&self, py: Python<'_>, name: &str, life: f64) -> PyResult<String> {
        let life = seconds(life, "set the access line's expiry")?;
        let line = py.detach(|| self.0.issue(name, life));
        line.map_err(|why| raise("issue an access line", &why))
    }

    fn revoke(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        let revoked = py.detach(|| self.0.revoke(name));
        revoked.map_err(|why| raise("revoke access", &why))
    }

    /// Returns the fields of Python's `Grant`.
    fn grants(&self, py: Python<'_>) -> PyResult<Vec<(String, f64, bool)>> {
        let grants = py.detach(|| self.0.grants());
        let grants = grants.map_err(|why| raise("list the access lines", &why))?;
        let fields = |grant: Grant| {
            let expires = grant.expires.duration_since(UNIX_EPOCH).unwrap_or_default();
            (grant.name, expires.as_secs_f64(), grant.is_used)
        };
        Ok(grants.into_iter().map(fields).collect())
    }
}
