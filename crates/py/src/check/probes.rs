//! Detects Python code that depends on more than the checker's states hold.
//!
//! The checker treats a handler as a function of state and event, and an invariant as a function of
//! the peers. Python enforces neither, so the search tests both. `peerglass._probes` is the Python
//! half.

use std::hash::{DefaultHasher, Hash, Hasher};

use peerglass_check::Outcome;
use pyo3::prelude::*;

use super::handlers::Call;
use super::{ClassSystem, Sent};
use crate::data::Data;
use crate::error::PeerglassError;

const SET_ORDER: &str =
    "a handler depends on the iteration order of a set: iterate over sorted(...) instead";
const NONDETERMINISM: &str = "a handler behaves differently when it is called again in the same \
                              state: use only `self`, its arguments and `cx`";
const SHARED_TIMER: &str =
    "a timer holds a mutable object of the peer's state: give the timer a key or a copy";

/// Returns the module `peerglass._probes`.
pub(super) fn module(py: Python<'_>) -> PyResult<Bound<'_, PyModule>> {
    py.import("peerglass._probes")
}

impl ClassSystem {
    /// Repeats a call with its sets reversed, and notes a gap unless it has the same `outcomes`.
    pub(super) fn repeat(&self, call: &Call<'_>, outcomes: &[Outcome<Self>]) -> PyResult<()> {
        let agrees = |reverses_sets| match self.outcomes(call, reverses_sets) {
            Ok(again) => Ok(covers(outcomes, &again, self.model.fifo)
                && covers(&again, outcomes, self.model.fifo)),
            Err(why) if is_interrupt(&why) => Err(why),
            Err(_) => Ok(false),
        };
        if agrees(true)? {
            return Ok(());
        }
        // The sets are the cause only if the outcome follows their order every time. The pattern is
        // irregular, so that a handler that depends on a global call counter does not match it.
        for reverses_sets in [true, false, false, true, false, true] {
            if agrees(reverses_sets)? == reverses_sets {
                self.note(NONDETERMINISM);
                return Ok(());
            }
        }
        self.note(SET_ORDER);
        Ok(())
    }

    /// Notes a gap if a timer shares an object with the state. In a simulation the timer would see
    /// later changes of that object, and here it holds a copy.
    pub(super) fn check_timer(
        &self,
        object: &Bound<'_, PyAny>,
        timer: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        let both = (object.getattr("__dict__")?, timer).into_pyobject(object.py())?;
        if Data::of_state(&both, "a timer").is_err() {
            self.note(SHARED_TIMER);
        }
        Ok(())
    }

    /// Notes a gap if variables outside the peers differ from the `snapshot` of `shared_state`.
    pub(super) fn check_shared(&self, snapshot: &Bound<'_, PyAny>) -> PyResult<()> {
        let arguments = (
            snapshot,
            self.class.classes(snapshot.py()),
            self.replays.is_some(),
        );
        let gaps = module(snapshot.py())?.call_method1("outside_inputs", arguments)?;
        self.gaps
            .borrow_mut()
            .extend(gaps.extract::<Vec<String>>()?);
        Ok(())
    }

    /// Returns whether an invariant has mutated a cached view, which later evaluations then saw.
    pub(super) fn are_views_changed(&self, py: Python<'_>) -> bool {
        let shown = self.shown.borrow();
        let mut views = shown.iter().flatten();
        self.has_changed_views.get()
            || views.any(|(_, (view, before))| before.is_some() && digest(view.bind(py)) != *before)
    }

    pub(super) fn note(&self, gap: &str) {
        self.gaps.borrow_mut().insert(gap.to_owned());
    }
}

/// Returns the gap of an invariant that was skipped because it reads times, which states lack.
pub(super) fn untimed_gap(law: &str) -> String {
    format!(
        "the invariant `{law}` reads `world.now` or `world.timeline`, which only simulations have: \
         state it with `peer.state` and `peer.events`"
    )
}

/// Returns an error with a specific remedy, if there is one for this attribute `value` of `peer`.
pub(super) fn known_refusal(
    peer: &Bound<'_, PyAny>,
    value: &Bound<'_, PyAny>,
    what: &str,
) -> Option<PyErr> {
    let probes = module(peer.py()).ok()?;
    let why = probes.call_method1("known_refusal", (peer, value)).ok()?;
    let why: String = why.extract().ok()?;
    Some(PeerglassError::new_err(format!("{what} holds {why}")))
}

/// Returns a hash of the contents of `value`, or `None` if it cannot be copied as state.
pub(super) fn digest(value: &Bound<'_, PyAny>) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    Data::of_state(value, "a peer").ok()?.hash(&mut hasher);
    Some(hasher.finish())
}

/// Returns whether an exception stops the program, as Ctrl-C does.
pub(super) fn is_interrupt(error: &PyErr) -> bool {
    Python::attach(|py| !error.is_instance_of::<pyo3::exceptions::PyException>(py))
}

/// Returns whether each of `some` is among `all`. The order in which messages were sent counts only
/// on a stream or a FIFO link.
fn covers(all: &[Outcome<ClassSystem>], some: &[Outcome<ClassSystem>], is_fifo: bool) -> bool {
    fn sort_key((to, message): &(usize, Sent), is_fifo: bool) -> (usize, Option<&Data>) {
        (
            *to,
            (!is_fifo && !message.is_streamed).then_some(&message.data),
        )
    }
    let sent = |outcome: &Outcome<ClassSystem>| {
        let mut sent = outcome.sent.clone();
        sent.sort_by(|one, other| sort_key(one, is_fifo).cmp(&sort_key(other, is_fifo)));
        sent
    };
    some.iter().all(|a| {
        all.iter().any(|b| {
            (&a.state, &a.timers, &a.told) == (&b.state, &b.timers, &b.told) && sent(a) == sent(b)
        })
    })
}
