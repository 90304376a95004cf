//! The run that led to a state, replayed from the beginning.

use super::graph::Edge;
use super::{ROOT, Search};
use crate::path::Trace;
use crate::system::System;

impl<S: System> Search<'_, '_, S> {
    /// Returns the shortest run to the state `last`, followed by `cycle`.
    pub(super) fn trace(&mut self, last: u32, cycle: &[Edge]) -> Result<Trace<S>, S::Error> {
        let mut events = Vec::new();
        let mut node = &self.nodes[last as usize];
        while node.from != ROOT {
            events.push((node.action, node.outcome));
            node = &self.nodes[node.from as usize];
        }
        events.reverse();
        events.extend(cycle.iter().map(|edge| (edge.action, edge.outcome)));
        let mut row = self.world.empty();
        let mut next = self.world.empty();
        let mut trace = Trace::default();
        for (action, outcome) in events {
            let step = self.world.step(&row, action)?;
            let outcome = outcome as usize;
            step.take(&row, outcome, &mut next);
            (self.world).append_to_trace(&mut trace, [&row, &next], action, &step, outcome);
            row.clone_from(&next);
        }
        Ok(trace)
    }
}
