//! [`FreshPeers`]: one object for each peer, which gets the events of one run, as in a simulation.

use std::collections::BTreeMap;

use peerglass_check::internal::audit::{Change, Invocation};
use peerglass_check::{Event, Gaps, Outcome, System, View};
use pyo3::prelude::*;

use super::handlers::{Call, Input, call_text, enumerated, seed_of};
use super::order::EventData;
use super::{ClassSystem, Sent, effects, seen_peer};
use crate::data::Data;
use crate::error::is_interrupt;
use crate::invariants::state_of;

/// The reason why a run on fresh peers ends early.
pub(super) enum Stop {
    /// A difference from the search, and the invariant that it concerns, if any.
    Differs(String, Option<String>),
    Raised(PyErr),
}

impl From<PyErr> for Stop {
    fn from(why: PyErr) -> Self {
        Stop::Raised(why)
    }
}

pub(super) struct FreshPeers<'s, 'py> {
    pub(super) py: Python<'py>,
    system: &'s ClassSystem,
    peers: Vec<FreshPeer<'py>>,
    /// Whether values may differ from those of the search, as random identifiers do. The run then
    /// goes on with its own values.
    is_lenient: bool,
    /// The message that was sent in place of one of the search, by sender and receiver.
    replaced: BTreeMap<(usize, usize, Data), Sent>,
}

#[derive(Clone, Default)]
struct FreshPeer<'py> {
    /// `None` while the peer is down, or if `Replays` has its object.
    object: Option<Bound<'py, PyAny>>,
    timers: Vec<Bound<'py, PyAny>>,
    state: Option<Data>,
    is_up: bool,
    events: Vec<EventData>,
}

impl<'s, 'py> FreshPeers<'s, 'py> {
    pub(super) fn new(py: Python<'py>, system: &'s ClassSystem, is_lenient: bool) -> Self {
        if let Some(replays) = &system.replays {
            replays.drop_objects();
        }
        Self {
            py,
            system,
            peers: vec![FreshPeer::default(); system.asks.len()],
            is_lenient,
            replaced: BTreeMap::new(),
        }
    }

    /// Repeats an event with the choices of `plan`, and compares its outcome.
    pub(super) fn apply(
        &mut self,
        change: &Change<'_, ClassSystem>,
        plan: Vec<usize>,
    ) -> Result<(), Stop> {
        let (system, number) = (self.system, change.call.peer);
        let peer = &mut self.peers[number];
        let known = peer.events.len();
        peer.events.extend_from_slice(&change.after.told[known..]);
        peer.is_up = change.after.up;
        if system.replays.is_some() {
            peer.state = change.after.state.cloned();
            // `Replays` makes the call, and compares its effects.
            system.object(self.py, number, change.after.state)?;
            return Ok(());
        }
        let mut gaps = Gaps::new();
        let (Some(call), Some((index, old))) = (Call::of(&change.call, &mut gaps), &change.outcome)
        else {
            let survivor = peer.state.as_ref().map(|it| system.survivor(number, it));
            peer.state = survivor.transpose()?.flatten();
            (peer.object, peer.timers) = (None, Vec::new());
            return Ok(());
        };
        let does = match self.handle(&call, change.call.timer, plan, Some(old)) {
            Ok(mut new) => {
                if change.lacks_timers {
                    new.timers.truncate(old.timers.len());
                }
                if self.accepts(number, &new, old) {
                    let peer = &mut self.peers[number];
                    let kept = peer.events.len() - new.told.len();
                    peer.events.truncate(kept);
                    peer.events.extend(new.told);
                    peer.state = Some(new.state);
                    return Ok(());
                }
                effects::difference(&new, old)
            }
            Err(why) if is_interrupt(&why) => return Err(why.into()),
            Err(why) => format!("raises {why}, but not in the search"),
        };
        system.repeat_later(&call, *index, old)?;
        Err(Stop::Differs(described(&call, &does), None))
    }

    /// Repeats the call that has raised `error` in the search.
    pub(super) fn fail(
        &mut self,
        failed: &Invocation<'_, ClassSystem>,
        plan: Vec<usize>,
        error: &PyErr,
    ) -> Result<(), Stop> {
        let (py, system, mut gaps) = (self.py, self.system, Gaps::new());
        let Some(call) = Call::of(failed, &mut gaps) else {
            return Ok(());
        };
        let ended = match &system.replays {
            Some(replays) => replays.call(system, &call),
            None => self.handle(&call, failed.timer, plan, None),
        };
        match ended {
            Err(why) if why.get_type(py).is(error.get_type(py)) => Ok(()),
            Err(why) => Err(why.into()),
            Ok(_) => {
                let does = format!("raises {error} only in the search");
                Err(Stop::Differs(described(&call, &does), None))
            }
        }
    }

    pub(super) fn views(&self) -> Vec<View<'_, ClassSystem>> {
        let views = self.peers.iter().map(|peer| View {
            state: peer.state.as_ref(),
            up: peer.is_up,
            told: peer.events.as_slice(),
        });
        views.collect()
    }

    /// Returns the peers as invariants get them, with their own objects or with `copies`.
    pub(super) fn seen(&self, copies: bool) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let mut seen = Vec::new();
        for (number, view) in self.views().iter().enumerate() {
            let object = match (&self.peers[number].object, view.state) {
                (Some(object), _) if !copies => Some(object.clone()),
                (_, Some(state)) => Some(self.system.object(self.py, number, Some(state))?),
                (_, None) => None,
            };
            seen.push(seen_peer(self.py, number as u32, object, view)?);
        }
        Ok(seen)
    }

    /// Makes a call of the search on the peer's own object, with its own message or `timer`. If its
    /// state cannot be copied, that of the `old` outcome stands in.
    fn handle(
        &mut self,
        call: &Call<'_>,
        timer: Option<usize>,
        plan: Vec<usize>,
        old: Option<&Outcome<ClassSystem>>,
    ) -> PyResult<Outcome<ClassSystem>> {
        let (py, system, seed) = (self.py, self.system, seed_of(call));
        let peer = &mut self.peers[call.peer];
        let input = match call.input.reborrow() {
            Input::Event(Event::Message { from, message }) => {
                let own = self.replaced.get(&(from, call.peer, message.data.clone()));
                let message = own.unwrap_or(message);
                Input::Event(Event::Message { from, message })
            }
            other => other,
        };
        let (saved, mut gaps) = (peer.state.take(), Gaps::new());
        let own = Call::new(call.peer, saved.as_ref(), call.now, input, &mut gaps);
        let (object, timer) = (peer.object.take(), timer.map(|it| peer.timers.remove(it)));
        let ((object, effects), _) = system.global_rngs.seeded(py, seed, || {
            let object = match object {
                Some(object) => object,
                None => system.class.object(py, call.peer as u32, None)?,
            };
            let randomness = enumerated(plan, seed);
            let (effects, _) = system.run_handler(&object, &own, timer.as_ref(), randomness)?;
            Ok((object, effects))
        })?;
        let state = match state_of(&object) {
            Err(why) if !is_interrupt(&why) => old.map_or(Data::None, |it| it.state.clone()),
            state => state?,
        };
        peer.object = Some(object);
        let keep = &mut |timer: &Bound<'_, PyAny>| {
            peer.timers.push(timer.clone().unbind().into_bound(py));
            Data::of_state(timer, "a timer")
        };
        let (outcome, _) = system.outcome(py, state, &own, effects, keep)?;
        Ok(outcome)
    }

    /// Returns whether the run can go on with the outcome `new` in place of `old`.
    fn accepts(
        &mut self,
        peer: usize,
        new: &Outcome<ClassSystem>,
        old: &Outcome<ClassSystem>,
    ) -> bool {
        let is_fifo = self.system.model.fifo;
        if !self.is_lenient {
            return effects::are_equal(new, old, is_fifo);
        }
        // Equal messages stand for themselves, in whichever order they were sent.
        let by_place = is_fifo || effects::sorted(new, false) != effects::sorted(old, false);
        let mut pairs =
            (effects::sorted(new, by_place).into_iter()).zip(effects::sorted(old, by_place));
        let counts = |it: &Outcome<ClassSystem>| (it.sent.len(), it.timers.len(), it.told.len());
        counts(new) == counts(old)
            && pairs.all(|((to, new), (old_to, old))| {
                let known = self.replaced.entry((peer, to, old.data));
                to == old_to && *known.or_insert_with(|| new.clone()) == new
            })
    }
}

/// Says what a call `does`.
pub(super) fn described(call: &Call<'_>, does: &str) -> String {
    format!("{} of p{} {does}", call_text(&call.input), call.peer)
}
