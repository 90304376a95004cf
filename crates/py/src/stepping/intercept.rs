//! [`Hook`]: the engine's interceptor, which asks a Python function for each verdict.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use peerglass_core::Time;
use peerglass_lab::internal::stepping::{self, AnyCodec, Interceptor, Verdict};
use peerglass_sim::LinkFault;
use pyo3::prelude::*;

use super::Packet;
use crate::error::PeerglassError;

/// A function that is called with a message's number, the [`Packet`] and the time. It returns
/// `None`, or the kind and the value of a verdict.
#[derive(Default)]
pub(super) struct Hook(Mutex<State>);

#[derive(Default)]
struct State {
    function: Option<Arc<Py<PyAny>>>,
    /// The number of messages sent, with or without a function. Stored verdicts use these numbers.
    messages: u64,
    raised: Option<PyErr>,
}

impl Hook {
    pub(super) fn interceptor(self: Arc<Self>, codec: Option<Arc<dyn AnyCodec>>) -> Interceptor {
        Box::new(move |packet, time| {
            self.verdict(packet, time, codec.as_ref())
                .unwrap_or_else(|error| {
                    let mut state = self.lock();
                    state.raised = Some(error);
                    Verdict::Pass
                })
        })
    }

    pub(super) fn set(&self, function: Option<Py<PyAny>>) {
        let before = std::mem::replace(&mut self.lock().function, function.map(Arc::new));
        // The previous function is dropped outside the lock, because a Python finalizer may run.
        drop(before);
    }

    pub(super) fn has_raised(&self) -> bool {
        self.lock().raised.is_some()
    }

    pub(super) fn take_raised(&self) -> Option<PyErr> {
        self.lock().raised.take()
    }

    fn verdict(
        &self,
        packet: &stepping::Packet<'_>,
        time: Time,
        codec: Option<&Arc<dyn AnyCodec>>,
    ) -> PyResult<Verdict> {
        let (number, function) = {
            let mut state = self.lock();
            state.messages += 1;
            let function = state.function.clone().filter(|_| state.raised.is_none());
            (state.messages, function)
        };
        let Some(function) = function else {
            return Ok(Verdict::Pass);
        };
        Python::attach(|py| {
            let packet = Bound::new(py, Packet::of(packet, codec))?;
            let answer = function
                .bind(py)
                .call1((number, &packet, time.as_nanos()))?;
            match answer.extract::<Option<(String, Bound<'_, PyAny>)>>()? {
                Some((kind, value)) => verdict(&kind, &value, packet.get()),
                None => Ok(Verdict::Pass),
            }
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn verdict(kind: &str, value: &Bound<'_, PyAny>, packet: &Packet) -> PyResult<Verdict> {
    Ok(match kind {
        "drop" => Verdict::Fault(LinkFault::Cut),
        "duplicate" => Verdict::Fault(LinkFault::Duplicate(1.0)),
        "delay" => Verdict::Fault(LinkFault::Delay(Duration::from_nanos(value.extract()?))),
        "replace" => Verdict::Replace(packet.replacement(value)?),
        _ => return Err(PeerglassError::new_err(format!("unknown verdict `{kind}`"))),
    })
}
