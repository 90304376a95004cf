//! The run that led to a state, replayed from the beginning.

use super::graph::Edge;
use super::{ROOT, Search};
use crate::path::{Detail, Moment, What};
use crate::row::Row;
use crate::system::{Surprise, System};
use crate::world::Happening;

/// The events of a run, and their details.
pub(super) type Trace<S> = (Vec<Moment<S>>, Vec<Detail>);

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
        let (mut moments, mut details) = (Vec::new(), Vec::new());
        for (what, outcome) in events {
            let (step, outcome) = (self.world.step(&row, what)?, outcome as usize);
            step.take(&row, outcome, &mut next);
            moments.push(self.moment(&row, &next, what, step.sent(outcome)));
            details.push(self.detail(what, outcome));
            row.clone_from(&next);
        }
        Ok((moments, details))
    }

    fn moment(&self, row: &Row, next: &Row, happening: Happening, sent: &[u32]) -> Moment<S> {
        let local = |peer: u32| self.world.local(row.peers[peer as usize]);
        let (peer, what) = match happening {
            Happening::Start { peer } => (peer as usize, What::Start),
            Happening::Crash { peer } => (peer as usize, What::Crash),
            Happening::Ask { peer } => (peer as usize, What::Ask(local(peer).asked)),
            Happening::Fire { peer, timer, .. } => {
                let timer = local(peer).timers.get(timer as usize).clone();
                (peer as usize, What::Timer(timer))
            }
            Happening::Deliver { packet, .. }
            | Happening::Lose { packet }
            | Happening::CutOff { packet } => {
                let packet = self.world.packet(packet);
                let (from, message) = (packet.from, packet.message.clone());
                (packet.to, What::Message { from, message })
            }
        };
        let (before, after) = (local(peer as u32), self.world.local(next.peers[peer]));
        let sent = sent.iter().map(|number| self.world.packet(*number));
        let sent = sent.filter(|packet| !packet.is_returned);
        let sent = sent.map(|packet| (packet.to, packet.message.clone()));
        Moment {
            peer,
            what,
            surprise: match happening {
                Happening::CutOff { .. } => Some(Surprise::Lost),
                other => other.surprise(),
            },
            before: before.state.clone(),
            after: after.state.clone(),
            sent: sent.collect(),
            told: after.told[before.told.len()..].to_vec(),
        }
    }

    fn detail(&self, happening: Happening, outcome: usize) -> Detail {
        let (timer, is_unreachable) = match happening {
            Happening::Fire { timer, .. } => (timer as usize, false),
            Happening::Deliver { packet, .. } => (0, self.world.packet(packet).is_returned),
            _ => (0, false),
        };
        Detail {
            outcome,
            timer,
            is_unreachable,
            is_cut_off: matches!(happening, Happening::CutOff { .. }),
        }
    }
}
