//! Converts a step into a [`Moment`], which holds values instead of indices.

use super::{Action, Step, World};
use crate::internal::script::Act;
use crate::path::{Detail, Moment, Trace, What};
use crate::row::Row;
use crate::system::{InjectedFault, System};

impl<S: System> World<'_, S> {
    /// Appends to `trace` the `outcome` of a step that leads from `row` to `next`.
    pub(crate) fn append_to_trace(
        &self,
        trace: &mut Trace<S>,
        [row, next]: [&Row; 2],
        what: Action,
        step: &Step,
        outcome: usize,
    ) {
        match self.moment(row, next, what, step.sent(outcome)) {
            Some(moment) => {
                trace.path.push(moment);
                trace.details.push(self.detail(what, outcome));
            }
            None => trace.global_event(match self.partition(next.partition) {
                Some(partition) => Act::Partition(partition.clone().into()),
                None => Act::Heal,
            }),
        }
    }

    /// Returns `None` for a partition change, which belongs to no peer.
    fn moment(&self, row: &Row, next: &Row, action: Action, sent: &[u32]) -> Option<Moment<S>> {
        let local = |peer: u32| self.local(row.peers[peer as usize]);
        let (peer, what) = match action {
            Action::Partition { .. } | Action::Heal => return None,
            Action::Start { peer } => (peer as usize, What::Start),
            Action::Crash { peer } => (peer as usize, What::Crash),
            Action::Ask { peer } => (peer as usize, What::Ask(local(peer).asked)),
            Action::Fire { peer, timer, .. } => {
                let timer = local(peer).timers.get(timer as usize).clone();
                (peer as usize, What::Timer(timer))
            }
            Action::Deliver { packet, .. }
            | Action::Lose { packet }
            | Action::Drop { packet }
            | Action::CutOff { packet } => {
                let packet = self.packet(packet);
                let from = packet.from;
                let message = packet.message.clone();
                (packet.to, What::Message { from, message })
            }
        };
        let before = local(peer as u32);
        let after = self.local(next.peers[peer]);
        let sent = sent.iter().map(|number| self.packet(*number));
        let sent = sent.filter(|packet| !packet.is_notice);
        let sent = sent.map(|packet| (packet.to, packet.message.clone()));
        Some(Moment {
            peer,
            what,
            surprise: match action {
                Action::CutOff { .. } | Action::Drop { .. } => Some(InjectedFault::Lost),
                other => other.fault(),
            },
            before: before.state.clone(),
            after: after.state.clone(),
            sent: sent.collect(),
            told: after.told[before.told.len()..].to_vec(),
        })
    }

    fn detail(&self, action: Action, outcome: usize) -> Detail {
        let (timer, is_unreachable) = match action {
            Action::Fire { timer, .. } => (timer as usize, false),
            Action::Deliver { packet, .. } => (0, self.packet(packet).is_notice),
            _ => (0, false),
        };
        Detail {
            outcome,
            timer,
            is_unreachable,
            is_cut_off: matches!(action, Action::CutOff { .. }),
            is_partitioned: matches!(action, Action::Drop { .. }),
            salt: 0,
        }
    }
}
