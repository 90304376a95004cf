//! Requests of file sharing and their results, as Python passes and gets them.

use peerglass_lab::internal::stepping::{InjectError, Reply, Request};
use peerglass_lab::units::Size;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::peer::Peer;

/// The name of a call, its target, its value, and its size.
#[derive(FromPyObject)]
pub(super) struct RequestArguments(String, Target, Vec<u8>, Option<String>);

/// A key or a name, or for a lookup also the number of a peer.
#[derive(FromPyObject)]
enum Target {
    Key(Vec<u8>),
    Peer(u32),
}

/// A result, and the reason for a failure.
pub(super) type Ended = (Py<PyAny>, Option<String>);

impl RequestArguments {
    pub(super) fn read(self) -> Result<Request, InjectError> {
        let Self(call, target, value, size) = self;
        let key = match target {
            Target::Key(key) => key,
            Target::Peer(peer) => return Ok(Request::LookupPeer(peerglass_core::Peer(peer))),
        };
        let size = size.map(|size| size.parse::<Size>()).transpose();
        let size = size.map_err(|why| InjectError::Invalid(format!("`size`: {why}")))?;
        let name = String::from_utf8_lossy(&key).into_owned();
        Ok(match call.as_str() {
            "lookup" => Request::Lookup(key),
            "put" => Request::Put(key, value),
            "get" => Request::Get(key),
            "share" => Request::Share(name, size),
            "fetch" => Request::Fetch(name),
            _ => return Err(InjectError::Invalid(format!("there is no call `{call}`"))),
        })
    }
}

pub(super) fn to_python(py: Python<'_>, reply: Reply) -> PyResult<Ended> {
    let result = match reply {
        Reply::Replicas(replicas) => replicas.into_py_any(py)?,
        Reply::Closest(peers, ..) => {
            Vec::from_iter(peers.iter().map(|peer| Peer(peer.0))).into_py_any(py)?
        }
        Reply::Value(Some((_, value))) => PyBytes::new(py, &value).into_py_any(py)?,
        Reply::Value(None) | Reply::Fetched => py.None(),
        Reply::Failed(why) => return Ok((py.None(), Some(why))),
        _ => unreachable!("every reply has a form in Python"),
    };
    Ok((result, None))
}
