//! Detects Python code that depends on more than the checker's states hold.
//!
//! The checker treats a handler as a function of state and event, and an invariant as a function of
//! the peers. Python enforces neither, so the search tests both. Unlike `confirm`, these probes
//! see every call of a model check. `peerglass._search.probes` is the Python half.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use peerglass_check::{Gaps, Outcome};
use pyo3::prelude::*;

use super::confirm::Difference;
use super::handlers::Call;
use super::{ClassSystem, effects, replays};
use crate::data::{Data, reversed_set};
use crate::error::{PeerglassError, is_interrupt};
use crate::invariants::state_of;

/// A call that logs the time is repeated this much later.
const LATER: Duration = Duration::from_millis(1_234_567_891);

const SET_ORDER: &str =
    "a handler depends on the iteration order of a set: iterate over sorted(...) instead";
const NONDETERMINISM: &str = "a handler behaves differently when it is called again in the same \
                              state: use only `self`, its arguments and `cx`";
const SHARED_TIMER: &str =
    "a timer holds a mutable object of the peer's state: give the timer a key or a copy";
const OUTSIDE_STATE: &str = "a handler reads something that is not in `self`, and that may outlast \
                             a run: keep no state in globals or files";
const MUTATED_PEER: &str = "an invariant changes the state of a peer that is not copied, which can \
                            hide a violation: use `sorted(log)` instead of `log.sort()`, for example";

/// Makes the sets of a peer's `object` iterate in the opposite order. A new object has no `state`.
pub(super) fn reverse_sets(object: &Bound<'_, PyAny>, state: Option<&Data>) -> PyResult<()> {
    let initial = match state.is_none().then(|| state_of(object)) {
        Some(Err(why)) if is_interrupt(&why) => return Err(why),
        initial => initial.and_then(Result::ok),
    };
    let Some(Data::Map(attributes)) = state.or(initial.as_ref()) else {
        return Ok(());
    };
    let (py, own) = (object.py(), object.getattr("__dict__")?);
    for (name, value) in attributes {
        if value.find(&mut |it| matches!(it, Data::Set(_))).is_some() {
            let name = name.to_python(py)?;
            let reversed = match value {
                // A set from `__init__` may have another order than its copy.
                Data::Set(_) => reversed_set(py)?.call1((own.get_item(&name)?,))?,
                _ => value.build(py, true)?,
            };
            own.set_item(name, reversed)?;
        }
    }
    Ok(())
}

impl ClassSystem {
    /// Repeats a call with its sets reversed, and notes a gap unless it has the same `outcomes`.
    pub(super) fn repeat(&self, call: &Call<'_>, outcomes: &[Outcome<Self>]) -> PyResult<()> {
        let has_them = |call: &Call<'_>, reverses_sets| match self.outcomes(call, reverses_sets) {
            Ok(again) => Ok(covers(outcomes, &again, self.model.fifo)
                && covers(&again, outcomes, self.model.fifo)),
            Err(why) if is_interrupt(&why) => Err(why),
            Err(_) => Ok(false),
        };
        // What looks like a log may be read back, or be part of the state.
        if self.has_logged_clock.get() && self.is_exhaustive && !self.reads_clock {
            let (now, mut gaps) = (call.now + LATER, Gaps::new());
            let mut later = Call::new(call.peer, call.state, now, call.input.reborrow(), &mut gaps);
            later.salt = call.salt;
            let differs = !has_them(&later, false)?;
            self.lacks_clock.update(|it| it || differs);
        }
        let agrees = |reverses_sets| {
            let agrees = has_them(call, reverses_sets);
            self.has_logged_clock.set(false);
            agrees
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

    /// Notes a difference if a `copy` holds a marker, such as `object()`, whose identity matters.
    /// A sample of runs would miss the rare one in which that matters.
    pub(super) fn check_markers(&self, call: &Call<'_>, copy: &Data) {
        // A call with steps records a counterexample that is already confirmed.
        if call.steps.is_none() && copy.find(&mut |it| self.is_marker(it)).is_some() {
            let mut difference = self.difference.borrow_mut();
            difference.get_or_insert_with(|| Difference {
                step: 0,
                text: format!(
                    "p{} holds a marker like `object()`, which no copy equals",
                    call.peer
                ),
                suspect: None,
            });
        }
    }

    fn is_marker(&self, value: &Data) -> bool {
        let class = match value {
            Data::Message(shape, _) => shape.class.as_ptr().addr(),
            Data::Object(parts)
                if let [Data::Named(new), Data::Tuple(arguments), ..] = parts.as_slice()
                    && let [Data::Named(class)] = arguments.as_slice()
                    && new.name.starts_with("copyreg.__newobj__") =>
            {
                class.id()
            }
            _ => return false,
        };
        self.markers.contains(&class)
    }

    /// Sorts the messages that a handler sends in the order of a set, if Python's hash seed decides
    /// that order. A random search chooses messages by their places.
    pub(super) fn sort_sent_from_sets(
        &self,
        call: &Call<'_>,
        outcomes: &mut [Outcome<Self>],
    ) -> PyResult<()> {
        let is_fifo = self.model.fifo;
        let is_unsorted =
            |it: &Outcome<Self>| !it.sent.is_sorted_by_key(|(to, sent)| (*to, &sent.data));
        let has_set = |state: &Data| state.find(&mut follows_hash_seed).is_some();
        if !(outcomes.iter().any(is_unsorted) && call.state.is_some_and(has_set)) {
            return Ok(());
        }
        let reversed = match self.outcomes(call, true) {
            Err(why) if is_interrupt(&why) => return Err(why),
            reversed => reversed.unwrap_or_default(),
        };
        for (outcome, other) in outcomes.iter_mut().zip(reversed) {
            let differs = |at: &usize| outcome.sent.get(*at) != other.sent.get(*at);
            let moved = Vec::from_iter((0..outcome.sent.len()).filter(differs));
            if let [first, .., last] = moved[..] {
                effects::sort(&mut outcome.sent[first..=last], is_fifo);
            }
        }
        Ok(())
    }

    /// Notes a gap unless a call still has its `nth` outcome. It then reads something that outlasts
    /// the peers, such as a file, which no search can reset.
    pub(super) fn repeat_later(
        &self,
        call: &Call<'_>,
        nth: usize,
        old: &Outcome<Self>,
    ) -> PyResult<()> {
        let is_equal = |new: &Outcome<Self>| effects::are_equal(new, old, self.model.fifo);
        match self.outcomes(call, false) {
            Ok(again) if again.get(nth).is_some_and(is_equal) => {}
            Err(why) if is_interrupt(&why) => return Err(why),
            _ if self.is_nondeterministic() => {}
            _ => self.note(OUTSIDE_STATE),
        }
        Ok(())
    }

    pub(super) fn is_nondeterministic(&self) -> bool {
        self.gaps.borrow().contains(NONDETERMINISM)
    }

    /// Returns whether an invariant has mutated a cached view, which later evaluations then saw.
    pub(super) fn are_views_changed(&self, py: Python<'_>) -> bool {
        let shown = self.shown.borrow();
        let mut views = shown.iter().flatten();
        self.has_changed_views.get()
            || views.any(|(_, (view, before))| before.is_some() && digest(view.bind(py)) != *before)
    }

    /// Calls `judge`, and notes a gap if it changes the plain attributes of replayed `peers`.
    pub(super) fn watching_originals<T>(
        &self,
        peers: &[Bound<'_, PyAny>],
        judge: impl FnOnce() -> T,
    ) -> T {
        let Some(left) = self.probes.get().checked_sub(1) else {
            return judge();
        };
        self.probes.set(left);
        let attributes = |peer: &Bound<'_, PyAny>| {
            let state = peer.getattr("state");
            let plain = state.and_then(|it| replays::plain_attributes(&it));
            plain.unwrap_or(Data::None)
        };
        let before = Vec::from_iter(peers.iter().map(attributes));
        let verdict = judge();
        let mut pairs = before.iter().zip(peers);
        if !pairs.all(|(old, peer)| is_kept(old, &attributes(peer))) {
            self.note_undecided(MUTATED_PEER);
        }
        verdict
    }

    pub(super) fn note_undecided(&self, gap: &str) {
        self.note(gap);
        self.is_undecided.set(true);
    }

    pub(super) fn note(&self, gap: &str) {
        self.gaps.borrow_mut().insert(gap.to_owned());
    }
}

/// Returns whether `new` is `old`, but for the keys that reading adds to a cache or a `defaultdict`.
fn is_kept(old: &Data, new: &Data) -> bool {
    match (old, new) {
        (Data::Map(old), Data::Map(new)) => {
            let mut pairs = old.iter().zip(new);
            old.len() <= new.len() && pairs.all(|(a, b)| a.0 == b.0 && is_kept(&a.1, &b.1))
        }
        (Data::List(old), Data::List(new)) | (Data::Message(_, old), Data::Message(_, new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(a, b)| is_kept(a, b))
        }
        _ => old == new,
    }
}

/// Returns whether `value` is a set whose order can differ between processes.
fn follows_hash_seed(value: &Data) -> bool {
    let is_salted = &mut |it: &Data| !matches!(it, Data::Int(_) | Data::Peer(_) | Data::Tuple(_));
    match value {
        Data::Set(members) => {
            members.len() > 1 && members.iter().any(|it| it.find(is_salted).is_some())
        }
        _ => false,
    }
}

/// Returns the gap of an invariant that was skipped because it reads times, which states lack.
pub(super) fn untimed_gap(invariant: &str) -> String {
    format!(
        "the invariant `{invariant}` reads `world.now` or `world.timeline`, which only \
         simulations have: state it with `peer.state` and `peer.events`"
    )
}

/// Returns an error with a specific remedy, if there is one for this attribute `value` of `peer`.
pub(super) fn known_refusal(
    peer: &Bound<'_, PyAny>,
    value: &Bound<'_, PyAny>,
    what: &str,
) -> Option<PyErr> {
    let probes = peer.py().import("peerglass._search.probes").ok()?;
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

/// Returns whether each of `some` is among `all`. The order in which messages were sent counts only
/// on a stream or a FIFO link.
fn covers(all: &[Outcome<ClassSystem>], some: &[Outcome<ClassSystem>], is_fifo: bool) -> bool {
    (some.iter()).all(|a| all.iter().any(|b| effects::are_equal(a, b, is_fifo)))
}
