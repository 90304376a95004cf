//! Lists Raft's operations in order of term, with one sentence for each peer's role in a term.

use std::collections::BTreeMap;

use peerglass_archive::{OperationAt, Recorded};
use peerglass_core::Peer;
use peerglass_trace::Row;
use peerglass_trace::internal::sentence;

use crate::failure::Failure;
use crate::recording::filter;

/// The most informative step for each peer and term: a won election, or else the first step.
#[derive(Default)]
pub(super) struct Terms(BTreeMap<(Peer, String), Row>);

impl Terms {
    /// Reads the steps of Raft, if `found` has an operation of it.
    pub(super) fn of(recorded: &Recorded, found: &[OperationAt]) -> Result<Self, Failure> {
        let mut terms = Self::default();
        if found.iter().all(|at| at.protocol != "raft") {
            return Ok(terms);
        }
        for step in recorded.rows(filter("kind == step && proto == raft").as_ref())? {
            let step = step?;
            let key = (step.peer, step.operation.clone().unwrap_or_default());
            if is_named(&step, "lead") || !terms.0.contains_key(&key) {
                terms.0.insert(key, step);
            }
        }
        Ok(terms)
    }

    /// Sorts the terms in `found` by number. If there are more than `max`, only candidates stay.
    pub(super) fn arrange(&self, found: &mut Vec<OperationAt>, max: usize) {
        let is_candidate = |step: &Row| is_named(step, "campaign") || is_named(step, "lead");
        if found.len() > max
            && found
                .iter()
                .filter_map(|at| self.step(at))
                .any(is_candidate)
        {
            found.retain(|at| self.step(at).is_none_or(is_candidate));
        }
        found.sort_by_cached_key(|at| {
            let term = self.step(at).map(|step| (at.number, step.seq));
            (at.number == 0, term)
        });
    }

    /// Returns the sentence for an operation of Raft.
    pub(super) fn sentence(&self, at: &OperationAt) -> Option<String> {
        let step = self.step(at)?;
        if is_named(step, "campaign") {
            let peer = at.peer;
            let term = at.number;
            return Some(format!(
                "{peer} is candidate for term {term} and gets no majority"
            ));
        }
        sentence::of_row(step)
    }

    fn step(&self, at: &OperationAt) -> Option<&Row> {
        self.0.get(&(at.peer, at.name()))
    }
}

fn is_named(step: &Row, name: &str) -> bool {
    step.name.as_deref() == Some(name)
}
