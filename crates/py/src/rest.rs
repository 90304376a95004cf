//! Quiescence of a simulation. As in the model checker, a run is *at rest* if every peer has
//! received its asks and is up, unless crashes are permanent; nothing is in flight; and no timer
//! has an effect.

use std::sync::Arc;
use std::time::Duration;

use peerglass_core::Rng;
use peerglass_sim::internal::ViewExt;
use pyo3::prelude::*;

use crate::class::Class;
use crate::context::{Context, Effect, Randomness};
use crate::data::Data;
use crate::invariants::{Simulated, state_of};

/// Returns why the `at_rest` invariants do not apply to the present state, if they do not.
pub(crate) fn unmet_precondition(view: &Simulated<'_>) -> Option<String> {
    let ledger = &view.config().ledger;
    let missed = ledger.missed();
    if missed > 0 {
        return Some(format!(
            "{missed} of its asks never reached a running peer: check their times"
        ));
    }
    view.peers().find_map(|(peer, _)| {
        if !view.has_joined(peer) {
            return Some(format!("{peer} has not started yet: raise `duration`"));
        }
        let remedy = r#"restart it in time, or pass model={"permanent_crashes": True}"#;
        let may_restart = !(view.alive(peer) || ledger.has_permanent_crashes());
        may_restart.then(|| format!("{peer} is down: {remedy}"))
    })
}

/// Describes the peers' remaining activity, if there is any.
pub(crate) fn activity(py: Python<'_>, view: &Simulated<'_>) -> Option<String> {
    let class = view.config();
    let longer = "raise `duration`, or pass `progress_within` if the protocol never stops";
    if view.in_flight() > 0 || view.has_delayed_deliveries() {
        return Some(format!("a message is still in flight: {longer}"));
    }
    let mut up = view.peers().filter(|(peer, _)| view.alive(*peer));
    up.find_map(|(peer, class_peer)| {
        let object = class_peer.object()?.bind(py);
        let is_idle =
            |timer: &Py<PyAny>| is_idle(class, peer.0, object, timer.bind(py)).unwrap_or(false);
        let has_effect = !class_peer.timers().all(is_idle);
        has_effect.then(|| format!("{peer} still has a timer with an effect: {longer}"))
    })
}

/// Fires `timer` on a copy of a peer, and returns whether it does nothing but, at most, set itself
/// again. A handler that reads the clock or draws random numbers may do more the next time.
fn is_idle(
    class: &Arc<Class>,
    peer: u32,
    object: &Bound<'_, PyAny>,
    timer: &Bound<'_, PyAny>,
) -> PyResult<bool> {
    let py = object.py();
    let state = state_of(object)?;
    let copy = class.object(py, peer, Some(&state))?;
    let timer = Data::of_state(timer, "")?;
    let randomness = Randomness::Enumerated {
        plan: Vec::new(),
        option_counts: Vec::new(),
        rest: Rng::new(0),
        has_sampled: false,
    };
    let cx = Bound::new(py, Context::new(class, peer, Duration::ZERO, randomness))?;
    copy.call_method1("on_timer", (timer.to_python(py)?, &cx))?;
    let is_unchanged = state_of(&copy)? == state;
    let cx = cx.borrow();
    let does_nothing = match &cx.effects[..] {
        [] => true,
        [Effect::Wake(_, again)] => Data::of_state(again.bind(py), "")? == timer,
        _ => false,
    };
    let is_certain = matches!(
        &cx.randomness,
        Randomness::Enumerated { option_counts, has_sampled: false, .. } if option_counts.is_empty()
    );
    Ok(is_unchanged && does_nothing && is_certain && !cx.has_read_clock)
}

/// Returns an object with only those attributes of a peer that survive a crash.
pub(crate) fn durable_state<'py>(
    class: &Class,
    peer: u32,
    object: &Bound<'py, PyAny>,
) -> PyResult<Bound<'py, PyAny>> {
    let durable_state = class.object(object.py(), peer, Some(&Data::Map(Vec::new())))?;
    for name in class.survives(peer) {
        if let Ok(value) = object.getattr(name.as_str()) {
            durable_state.setattr(name.as_str(), value)?;
        }
    }
    Ok(durable_state)
}
