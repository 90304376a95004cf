//! Reports the error on which a peer has stopped, so that it is not taken for a clean shutdown.

use peerglass_net::Net;
use pyo3::prelude::*;

use crate::call::Executor;
use crate::error::PeerglassError;

/// Raises the peer's failure, if it has one. A crash in a world is the test's own action, and ends
/// streams without an error.
pub(super) fn check(net: &Net, executor: &Executor) -> PyResult<()> {
    match (net.failure(), executor) {
        (Some(why), Executor::Runtime) => Err(PeerglassError::new_err(why.to_string())),
        _ => Ok(()),
    }
}

/// Logs the peer's failure when it happens, because the program may not be awaiting the peer.
pub(super) async fn log(net: Net) {
    net.closed().await;
    if let Some(why) = net.failure() {
        super::log::write_in_background("error", &why.to_string());
    }
}
