//! Confirms a verdict: executes runs of the search on fresh peers, with no copies and no cache.
//!
//! The search assumes that a copy of a peer behaves like the original, and that handlers and
//! invariants depend on nothing else. Python has many ways to break that, and this module looks
//! for none of them. It notes the first [`Difference`], and `peerglass._search.classes` then starts
//! over with fewer shortcuts, or reports a gap.

use peerglass_check::internal::audit::{Audited, Auditor, Ending};
use pyo3::prelude::*;

use super::fresh::{FreshPeers, Stop};
use super::{ClassSystem, NAME_SEPARATOR, OF_HANDLER, OF_INVARIANT};
use crate::error::is_interrupt;

/// Invariants are evaluated in this many passing runs. Setting their variables aside takes long if
/// they collect much.
const JUDGED_RUNS: u32 = 50;

/// The first thing that fresh peers do otherwise than the search believes.
pub(super) struct Difference {
    /// The index of the event.
    pub(super) step: usize,
    pub(super) text: String,
    /// The invariant, or the type of its exception, if only a verdict differs.
    pub(super) suspect: Option<String>,
}

/// What the invariants see in an execution.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    Nothing,
    Originals,
    /// Copies, and after the last event the originals.
    LastOriginals,
    Copies,
}

/// A run of the search.
#[derive(Clone, Copy)]
struct Claim<'r, 'a, 'e> {
    steps: &'r [Audited<'a, ClassSystem>],
    /// `None` if the run has passed.
    ending: Option<&'r Ending<'e, ClassSystem>>,
}

impl Auditor<ClassSystem> for ClassSystem {
    fn audit(&self, steps: &[Audited<'_, Self>], ending: &Ending<'_, Self>) {
        let has_passed = ending.says.is_none() && ending.error.is_none();
        // A confirmed counterexample stands, even if a passing run has differed before.
        let is_settled = self.has_diverged() || (has_passed && self.difference.borrow().is_some());
        let starts_over = self.lacks_history.get() || self.lacks_copies.get();
        if is_settled || starts_over || self.interrupt.borrow().is_some() {
            return;
        }
        let ending = (!has_passed).then_some(ending);
        match Python::attach(|py| self.confirm(py, Claim { steps, ending })) {
            Ok(difference) => *self.difference.borrow_mut() = difference,
            Err(why) => *self.interrupt.borrow_mut() = Some(why),
        }
    }
}

impl ClassSystem {
    /// Returns whether even peers that are not copied have done something else.
    pub(super) fn has_diverged(&self) -> bool {
        self.replays.is_some() && self.difference.borrow().is_some()
    }

    /// Returns whether a confirmation has ended the search. No search can repeat a nondeterministic
    /// handler, so this one goes on to look for a counterexample that holds nevertheless.
    pub(super) fn must_stop(&self) -> bool {
        (self.difference.borrow().is_some() && !self.is_nondeterministic())
            || self.interrupt.borrow().is_some()
    }

    fn confirm(&self, py: Python<'_>, claim: Claim<'_, '_, '_>) -> PyResult<Option<Difference>> {
        if claim.ending.is_some_and(|it| !is_finding(py, it)) {
            return Ok(None);
        }
        self.audits.update(|it| it.saturating_add(1));
        if claim.ending.is_none() && self.audits.get() > JUDGED_RUNS {
            return self.execute(py, claim, Shown::Nothing);
        }
        let first = match self.execute(py, claim, Shown::Originals)? {
            Some(first) if self.replays.is_none() => first,
            other => return Ok(other),
        };
        // An invariant may change its argument, if only by reading a `defaultdict`. So the
        // difference must recur on peers that no invariant has touched.
        let prefix = (first.step + 1 < claim.steps.len()).then(|| Claim {
            steps: &claim.steps[..=first.step],
            ending: None,
        });
        let mut found = self.untouched(py, claim)?;
        if let Some(prefix) = prefix.filter(|_| found.is_none() && first.suspect.is_some()) {
            found = self.untouched(py, prefix)?;
        }
        Ok(found)
    }

    fn untouched(&self, py: Python<'_>, claim: Claim<'_, '_, '_>) -> PyResult<Option<Difference>> {
        let Some(mut found) = self.execute(py, claim, Shown::LastOriginals)? else {
            return Ok(None);
        };
        // If the invariant agrees with the search on copies, the copies are at fault.
        if found.suspect.is_some() && self.execute(py, claim, Shown::Copies)?.is_none() {
            found.suspect = None;
        }
        Ok(Some(found))
    }

    fn execute(
        &self,
        py: Python<'_>,
        claim: Claim<'_, '_, '_>,
        shown: Shown,
    ) -> PyResult<Option<Difference>> {
        let isolate = || self.isolate.call1(py, (claim.ending.is_some(),));
        let undo = (shown != Shown::Nothing).then(isolate);
        let undo = undo.transpose()?;
        let mut step = 0;
        let ended = self.follow_claim(py, claim, shown, &mut step);
        if let Some(undo) = undo {
            undo.call0(py)?;
        }
        let (text, suspect) = match ended {
            Ok(()) => return Ok(None),
            Err(Stop::Differs(text, suspect)) => (text, suspect),
            Err(Stop::Raised(why)) if is_interrupt(&why) => return Err(why),
            Err(Stop::Raised(_)) if self.has_diverged() => return Ok(self.difference.take()),
            Err(Stop::Raised(why)) => (format!("only fresh peers raise {why}"), None),
        };
        let text = format!("at event {}, {text}", step + 1);
        Ok(Some(Difference {
            step,
            text,
            suspect,
        }))
    }

    /// Executes a run, and keeps the index of its current event in `at`.
    fn follow_claim(
        &self,
        py: Python<'_>,
        claim: Claim<'_, '_, '_>,
        shown: Shown,
        at: &mut usize,
    ) -> Result<(), Stop> {
        let failure = claim.ending.and_then(|it| failed_invariant(py, it));
        let failed = claim.ending.and_then(|it| it.failed.as_ref().zip(it.error));
        let failed = failed.filter(|_| failure.is_none());
        // Finding a plan calls handlers, which must not come between the calls of the run.
        let plans = claim.steps.iter().map(|step| match &step.change {
            Some(it) => self.plan(&it.call, it.outcome.as_ref().map_or(0, |it| it.0)),
            None => Ok(Vec::new()),
        });
        let plans = plans.collect::<PyResult<Vec<_>>>()?;
        let last_plan = failed.map(|(call, _)| self.plan(call, usize::MAX));
        let last_plan = last_plan.transpose()?.unwrap_or_default();
        let is_lenient = claim.ending.is_some() && self.is_nondeterministic();
        let mut peers = FreshPeers::new(py, self, is_lenient);
        for (step, plan) in claim.steps.iter().zip(plans) {
            if let Some(change) = &step.change {
                peers.apply(change, plan)?;
            }
            let is_last = *at + 1 == claim.steps.len();
            if shown != Shown::Nothing && *at + 1 >= self.asks.len() {
                let copies = shown == Shown::Copies || (shown == Shown::LastOriginals && !is_last);
                let expected = failure.as_deref().filter(|_| is_last);
                self.compare_verdicts(&peers, copies, step.holds_at_rest, expected)?;
            }
            *at += 1;
        }
        failed.map_or(Ok(()), |(call, error)| peers.fail(call, last_plan, error))
    }

    /// Requires that the `expected` invariant fails, or none.
    fn compare_verdicts(
        &self,
        peers: &FreshPeers<'_, '_>,
        copies: bool,
        holds_at_rest: Option<bool>,
        expected: Option<&str>,
    ) -> Result<(), Stop> {
        let py = peers.py;
        let failure =
            |invariants: &[Py<PyAny>], goal: Option<&Py<PyAny>>| -> PyResult<Option<String>> {
                if invariants.is_empty() && goal.is_none() {
                    return Ok(None);
                }
                // The expected one goes first, because another may mutate the originals.
                let mut invariants = Vec::from_iter(invariants.iter().map(|it| it.clone_ref(py)));
                invariants.sort_by_cached_key(|it| {
                    let is_named = |name| it.bind(py).getattr("__name__")?.eq(name);
                    !expected.is_some_and(|name| is_named(name).unwrap_or(false))
                });
                match self.verdict(py, &invariants, goal, &peers.views(), &|| {
                    peers.seen(copies)
                }) {
                    Ok(says) => Ok(says.as_deref().map(name_in)),
                    Err(why) if is_interrupt(&why) => Err(why),
                    Err(why) => Ok(Some(type_name(py, &why))),
                }
            };
        let mut found = failure(&self.class.invariants, self.goal.as_ref())?;
        if found.is_none() && (holds_at_rest.is_some() || expected.is_some()) {
            // An at-rest invariant may fail on the way.
            let counts = holds_at_rest == Some(true) || expected.is_some();
            found = failure(&self.class.at_rest, None)?.filter(|_| counts);
        }
        let (name, place) = match (found.as_deref(), expected) {
            (Some(name), _) if Some(name) != expected => (name, "on fresh peers"),
            (None, Some(name)) => (name, "in the search"),
            _ => return Ok(()),
        };
        let text = format!("the invariants fail with `{name}` only {place}");
        Err(Stop::Differs(text, Some(name.to_owned())))
    }
}

/// Returns whether the user's code has ended a run, and not a refusal or a callback of the search.
fn is_finding(py: Python<'_>, ending: &Ending<'_, ClassSystem>) -> bool {
    let is_of_handler = ending.error.is_some_and(|it| has_mark(py, it, OF_HANDLER));
    !ending.error.is_some_and(is_interrupt)
        && ((is_of_handler && ending.failed.is_some()) || failed_invariant(py, ending).is_some())
}

/// Returns the name of the invariant that has ended a run, or the type of its exception.
fn failed_invariant(py: Python<'_>, ending: &Ending<'_, ClassSystem>) -> Option<String> {
    let raised = ending.error.filter(|it| has_mark(py, it, OF_INVARIANT));
    (ending.says.map(name_in)).or_else(|| raised.map(|it| type_name(py, it)))
}

fn has_mark(py: Python<'_>, error: &PyErr, mark: &str) -> bool {
    error.value(py).hasattr(mark).unwrap_or(false)
}

fn name_in(says: &str) -> String {
    says.split(NAME_SEPARATOR).next().unwrap_or(says).to_owned()
}

fn type_name(py: Python<'_>, error: &PyErr) -> String {
    let name = error.get_type(py).name();
    name.map(|it| it.to_string()).unwrap_or_default()
}
