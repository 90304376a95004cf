//! Asynchronous calls from Python.
//!
//! A call returns at once and passes its result to a callback, usually on another thread.
//! `peerglass.net` and `peerglass.files` turn that into an awaitable.

#[cfg(unix)]
pub(crate) mod completions;
#[cfg(unix)]
mod local;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, abortable};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use tokio::sync::mpsc::UnboundedSender;

use crate::error::PeerglassError;
use crate::runtime::runtime;

/// A callback, which gets a result and `None`, or `None` and an exception.
#[derive(FromPyObject)]
pub(crate) enum Done {
    /// The callback runs on the caller's thread, whose event loop watches the queue.
    #[cfg(unix)]
    Queued(
        Py<PyAny>,
        #[pyo3(from_py_with = completions::Sender::of)] completions::Sender,
    ),
    /// The callback runs on any thread.
    Direct(Py<PyAny>),
}

impl Done {
    /// Passes on a result from any thread.
    fn send<T: for<'py> IntoPyObject<'py> + Send + 'static>(self, result: PyResult<T>) {
        match self {
            #[cfg(unix)]
            Self::Queued(callback, queue) => queue.send(Self::Direct(callback).bind(result)),
            // This fails only if the caller's event loop is closed.
            Self::Direct(_) => call_back(|py| drop(self.call(py, result))),
        }
    }

    /// Returns the callback with its result, for an event loop to run.
    #[cfg(unix)]
    fn bind<T>(self, result: PyResult<T>) -> completions::Callback
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        Box::new(|py| self.call(py, result))
    }

    /// Runs the callback on this thread.
    fn call<'py>(self, py: Python<'py>, result: PyResult<impl IntoPyObject<'py>>) -> PyResult<()> {
        let arguments = match result.and_then(|value| value.into_py_any(py)) {
            Ok(value) => (value, py.None()),
            Err(error) => (py.None(), error.into_value(py).into_any()),
        };
        match self {
            #[cfg(unix)]
            Self::Queued(callback, _) => callback.call1(py, arguments).map(drop),
            Self::Direct(callback) => callback.call1(py, arguments).map(drop),
        }
    }
}

/// A call that may still be pending.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct Call(Box<dyn Fn() + Send + Sync>);

#[pymethods]
impl Call {
    /// Drops the call's future, unless it has finished.
    fn cancel(&self) {
        self.0();
    }
}

/// The executor that runs calls.
#[derive(Clone)]
pub(crate) enum Executor {
    /// On the Tokio runtime.
    Runtime,
    /// In a simulated world, when it advances.
    World(Arc<WorldCalls>),
}

/// The queue of calls for a simulated world.
pub(crate) struct WorldCalls {
    pub(crate) queue: UnboundedSender<BoxFuture<'static, ()>>,
    /// Whether the world's event loop is running. On any other loop, a call would wait forever.
    pub(crate) is_running: AtomicBool,
}

impl WorldCalls {
    fn push(&self, call: BoxFuture<'static, ()>) -> PyResult<()> {
        let ended = || PeerglassError::new_err("the world of this peer has ended");
        if !self.queue.is_closed() && !self.is_running.load(Ordering::Relaxed) {
            return Err(PeerglassError::new_err(
                "this peer is simulated, and its world is not running: pass the call to \
                 `world.run(...)` instead of awaiting it",
            ));
        }
        self.queue.send(call).map_err(|_| ended())
    }
}

impl Executor {
    /// Spawns `work` like [`Self::spawn`], but starts it in call order, which the runtime's threads
    /// would not preserve. If the caller's event loop has a completion queue, `work` runs on that
    /// loop, so it must not need the runtime.
    pub(crate) fn spawn_in_order<T, F>(&self, done: Done, work: F) -> PyResult<Call>
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
        F: Future<Output = PyResult<T>> + Send + 'static,
    {
        let mut work = Box::pin(work);
        match (self, done) {
            (Self::World(_), done) => self.spawn(done, work),
            #[cfg(unix)]
            (Self::Runtime, Done::Queued(callback, queue)) => {
                let work = work.map(|result| Done::Direct(callback).bind(result));
                local::spawn(work.boxed(), queue)
            }
            (Self::Runtime, done) => match work.as_mut().now_or_never() {
                Some(result) => {
                    Python::attach(|py| done.call(py, result)).map(|()| Call(Box::new(|| ())))
                }
                None => self.spawn(done, work),
            },
        }
    }

    /// Runs `work` and passes its result to `done`.
    pub(crate) fn spawn<T, F>(&self, done: Done, work: F) -> PyResult<Call>
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
        F: Future<Output = PyResult<T>> + Send + 'static,
    {
        let (call, handle) = abortable(work.map(|result| done.send(result)));
        match self {
            Self::Runtime => drop(runtime()?.spawn(call)),
            Self::World(calls) => calls.push(call.map(drop).boxed())?,
        }
        Ok(Call(Box::new(move || handle.abort())))
    }
}

/// The number of threads inside [`call_back`].
static CALLING_BACK: AtomicUsize = AtomicUsize::new(0);

/// Runs `callback` in the interpreter, unless that is shutting down and no caller is left.
pub(crate) fn call_back(callback: impl for<'py> FnOnce(Python<'py>)) {
    CALLING_BACK.fetch_add(1, Ordering::SeqCst);
    Python::try_attach(callback);
    CALLING_BACK.fetch_sub(1, Ordering::SeqCst);
}

/// Makes the interpreter wait for running callbacks when it exits.
///
/// A callback releases the GIL while it wakes the event loop. The program can then run to its end,
/// and the process aborts if the callback resumes in a finalized interpreter.
pub(crate) fn finish_callbacks_at_exit(py: Python<'_>) -> PyResult<()> {
    let wait = wrap_pyfunction!(wait_for_callbacks, py)?;
    py.import("atexit")?.call_method1("register", (wait,))?;
    Ok(())
}

#[pyfunction]
fn wait_for_callbacks(py: Python<'_>) {
    // Bounded, because a forked child inherits the count but not the threads.
    const POLLS: usize = 2000;
    py.detach(|| {
        for _ in (0..POLLS).take_while(|_| CALLING_BACK.load(Ordering::SeqCst) > 0) {
            std::thread::sleep(Duration::from_millis(1));
        }
    });
}
