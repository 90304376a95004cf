//! The conformance suite for transports, for `peerglass.net.testing`.

use std::time::Duration;

use peerglass_net::testing::{Conformance, Violation};
use pyo3::prelude::*;

use super::open::NetLink;
use super::seconds;
use crate::call::{Call, Done, Executor};

/// Adds this file's classes and functions to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(check_transport, module)?)?;
    module.add_function(wrap_pyfunction!(check_blocking, module)?)
}

/// The name of a violated rule and the message, or `None`.
type Verdict = Option<(&'static str, String)>;

fn verdict(result: Result<(), Violation>) -> Verdict {
    result.err().map(|why| (why.rule().name(), why.to_string()))
}

/// Runs the suite on the links of two Python transports.
#[pyfunction]
fn check_transport(
    dialler: &NetLink,
    listener: &NetLink,
    timeout: Option<f64>,
    address: Option<&str>,
    done: Done,
) -> PyResult<Call> {
    let mut suite = Conformance::default();
    if let Some(timeout) = timeout {
        suite = suite.timeout(seconds(timeout, "set the timeout")?);
    }
    if let Some(address) = address {
        suite = suite.address(address);
    }
    let outcome = suite.run(dialler.transport()?, listener.transport()?);
    Executor::Runtime.spawn(done, async { Ok(verdict(outcome.await)) })
}

/// Checks the time, in seconds, for which each named coroutine has blocked the event loop.
#[pyfunction]
fn check_blocking(steps: Vec<(String, f64)>) -> Verdict {
    let steps = steps.into_iter();
    let steps = steps.map(|(name, lasted)| (name, Duration::from_secs_f64(lasted)));
    verdict(peerglass_net::internal::check_blocking(steps))
}
