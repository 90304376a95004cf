//! The run that led to a state, replayed from the beginning.

use super::graph::Edge;
use super::{ROOT, Search};
use crate::path::Trace;
use crate::system::System;

impl<S: System> Search<'_, '_, S> {
    /// Returns the shortest run to the state `last`, followed by `cycle`.
    pub(super) fn trace(&mut self, last: u32, cycle: &[Edge]) -> Result<Trace<S>, S::Error> {
        let (mut events, mut node) = (Vec::new(), &self.nodes[last as usize]);
        while node.from != ROOT {
            events.push((node.what, node.outcome));
            node = &self.nodes[node.from as usize];
        }
        events.reverse();
        events.extend(cycle.iter().map(|edge| (edge.what, edge.outcome)));
        let (mut row, mut next) = (self.world.empty(), self.world.empty());
        let mut trace = Trace::default();
        for (what, outcome) in events {
            let (step, outcome) = (self.world.step(&row, what)?, outcome as usize);
            step.take(&row, outcome, &mut next);
            (self.world).note(&mut trace, [&row, &next], what, &step, outcome);
            row.clone_from(&next);
        }
        Ok(trace)
    }
}
