//! Asynchronous calls from Python.
//!
//! A call returns at once and passes its result to a callback, on another thread.
//! `peerglass.net` and `peerglass.files` turn that into an awaitable.

use futures::future::{AbortHandle, BoxFuture, FutureExt, abortable};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use tokio::sync::mpsc::UnboundedSender;

use crate::error::PeerglassError;
use crate::runtime::runtime;

/// Called with a result and `None`, or with `None` and an exception.
pub(crate) type Done = Py<PyAny>;

/// A call that may still be pending.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Call(AbortHandle);

#[pymethods]
impl Call {
    /// Drops the call's future, unless it has finished.
    fn cancel(&self) {
        self.0.abort();
    }
}

/// Where calls run.
#[derive(Clone)]
pub(crate) enum Executor {
    /// On the Tokio runtime.
    Runtime,
    /// In a simulated world, when it advances.
    World(UnboundedSender<BoxFuture<'static, ()>>),
}

impl Executor {
    /// Runs `work` and passes its result to `done`.
    pub(crate) fn spawn<T, F>(&self, done: Done, work: F) -> PyResult<Call>
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
        F: Future<Output = PyResult<T>> + Send + 'static,
    {
        let (call, handle) = abortable(async move {
            let result = work.await;
            // No caller is left once the interpreter shuts down.
            Python::try_attach(move |py| {
                let (value, error) = match result.and_then(|value| value.into_py_any(py)) {
                    Ok(value) => (value, py.None()),
                    Err(error) => (py.None(), error.into_value(py).into_any()),
                };
                // This fails only if the caller's event loop is closed.
                let _ = done.call1(py, (value, error));
            });
        });
        match self {
            Self::Runtime => drop(runtime()?.spawn(call)),
            Self::World(calls) => calls
                .send(call.map(drop).boxed())
                .map_err(|_| PeerglassError::new_err("the world of this peer has ended"))?,
        }
        Ok(Call(handle))
    }
}
