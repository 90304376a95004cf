//! A run of the exhaustive search as a script, which a random search can repeat.

use std::collections::BTreeSet;

use crate::internal::script::{Act, Cue, Origin};
use crate::path::{Detail, Moment, Trace, What};
use crate::system::{InjectedFault, System};

/// Returns the script of a run of the exhaustive search.
pub(super) fn of_trace<S: System>(system: &S, trace: &Trace<S>) -> Vec<Cue> {
    let mut script = Script {
        system,
        cues: Vec::new(),
        in_flight: Vec::new(),
        sent_to: Vec::new(),
        down: BTreeSet::new(),
    };
    let mut global_events = trace.global_events.iter().peekable();
    for index in 0..=trace.path.len() {
        while let Some((_, act)) = global_events.next_if(|(before, _)| *before == index) {
            script.push(Cue::new(0, act.clone(), 0, 0));
        }
        if let Some((moment, detail)) = trace.path.get(index).zip(trace.details.get(index)) {
            script.add(moment, detail);
        }
    }
    script.cues
}

/// The sender, the receiver, the message, and whether it is an unreachable notice.
type Packet<'t, S> = (usize, usize, &'t <S as System>::Message, bool);

struct Script<'t, S: System> {
    system: &'t S,
    cues: Vec<Cue>,
    in_flight: Vec<(Packet<'t, S>, Origin)>,
    /// The receivers of the messages that the last cue sent.
    sent_to: Vec<usize>,
    down: BTreeSet<usize>,
}

impl<'t, S: System> Script<'t, S> {
    fn push(&mut self, cue: Cue) {
        self.cues.push(cue);
        self.sent_to.clear();
    }

    fn add(&mut self, moment: &'t Moment<S>, detail: &Detail) {
        let peer = moment.peer;
        let act = match &moment.what {
            What::Start => {
                self.down.remove(&peer);
                Act::Start
            }
            What::Crash => {
                self.down.insert(peer);
                Act::Crash
            }
            What::Ask(_) => Act::Ask,
            What::Timer(_) => Act::Fire {
                timer: detail.timer as u32,
                is_timely: false,
                is_early: moment.surprise.is_some(),
            },
            What::Message { from, message } => {
                let packet = (*from, peer, message, detail.is_unreachable);
                self.arrive(packet, moment.surprise, detail)
            }
        };
        // A message dropped by a partition belongs to the preceding cue.
        if !detail.is_partitioned {
            self.push(Cue::new(
                peer as u32,
                act,
                detail.outcome as u32,
                detail.salt,
            ));
        }
        if let What::Message { from, message } = &moment.what {
            self.notify((*from, peer, message, true), detail);
        }
        for (to, message) in &moment.sent {
            self.send((peer, *to, message, false));
        }
    }

    fn arrive(
        &mut self,
        packet: Packet<'t, S>,
        fault: Option<InjectedFault>,
        detail: &Detail,
    ) -> Act {
        let mut equal = (0..self.in_flight.len()).filter(|at| self.in_flight[*at].0 == packet);
        // A crash cuts off the messages that were sent last.
        let at = match detail.is_cut_off {
            true => equal.next_back(),
            false => equal.next(),
        };
        let at = at.expect("a message of a run has been sent");
        match fault {
            Some(InjectedFault::Copied) => Act::Copy(self.in_flight[at].1),
            Some(_) => Act::Lose(self.in_flight.remove(at).1),
            None => Act::Deliver(self.in_flight.remove(at).1),
        }
    }

    /// Adds the unreachable notices that a message causes, as `World::refuse` and
    /// `World::close_stream` do.
    fn notify(&mut self, (from, to, message, _): Packet<'t, S>, detail: &Detail) {
        if self.down.contains(&to) && detail.outcome > 0 {
            self.send((to, from, message, true));
        }
        let is_lost = detail.is_cut_off || detail.is_partitioned;
        if !(is_lost && self.system.is_streamed(message) && self.system.handles_unreachable()) {
            return;
        }
        for (peer, other) in [(from, to), (to, from)] {
            let is_notified =
                self.in_flight
                    .iter()
                    .any(|&((sender, receiver, _, is_notice), _)| {
                        is_notice && (sender, receiver) == (other, peer)
                    });
            if !(self.down.contains(&peer) || is_notified) {
                self.send((other, peer, message, true));
            }
        }
    }

    fn send(&mut self, packet: Packet<'t, S>) {
        let cue = self.cues.len() as u32 - 1;
        let (_, receiver, ..) = packet;
        let nth = self.sent_to.iter().filter(|to| **to == receiver).count() as u32;
        self.sent_to.push(receiver);
        self.in_flight.push((packet, Origin { cue, nth }));
    }
}
