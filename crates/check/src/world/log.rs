//! The log of a run in interned form, and its conversion for an [`Auditor`](crate::internal::audit::Auditor).

use super::{Call, Step, World};
use crate::gap::MAX_TIMERS;
use crate::internal::audit::{Audited, Change, Ending, Invocation};
use crate::path::Trace;
use crate::row::Row;
use crate::system::{Event, Outcome, System, View};

/// The key of a cached call: the peer's interned state, the input and the salt.
pub(crate) type Key = (u32, Call, u32);

/// A step that a run has taken.
pub(crate) struct Taken {
    step: Step,
    outcome: usize,
    pub(crate) holds_at_rest: Option<bool>,
}

impl Taken {
    pub(crate) fn new(step: Step, outcome: usize) -> Self {
        Self {
            step,
            outcome,
            holds_at_rest: None,
        }
    }

    /// Returns the peer, the call and its outcome, if there was a call.
    pub(crate) fn call(&self) -> Option<(usize, Key, usize)> {
        Some((self.step.peer as usize, self.step.key?, self.outcome))
    }
}

impl<S: System> World<'_, S> {
    /// Gives a run to the system's auditor. It has ended with a violation, an error or neither.
    pub(crate) fn audit(&self, log: &[Taken], says: Option<&str>, error: Option<&S::Error>) {
        let Some(auditor) = self.system.hooks().auditor() else {
            return;
        };
        let steps = Vec::from_iter(log.iter().map(|taken| Audited {
            change: self.change(taken),
            holds_at_rest: taken.holds_at_rest,
        }));
        let failed = self.failed.filter(|_| error.is_some());
        let failed = failed.and_then(|(_, peer, key)| self.invocation(peer as usize, key));
        auditor.audit(
            &steps,
            &Ending {
                says,
                error,
                failed,
            },
        );
    }

    /// Appends to `trace` the event whose handler has failed in `row`, if one has.
    pub(crate) fn append_failed(&self, trace: &mut Trace<S>, row: &Row) {
        if let Some((action, ..)) = self.failed {
            self.append_to_trace(trace, [row, row], action, &Step::removing(None), 0);
        }
    }

    fn change(&self, taken: &Taken) -> Option<Change<'_, S>> {
        let (peer, key, index) = taken.call()?;
        let call = self.invocation(peer, key)?;
        let effect = taken.step.effects.as_ref()?.get(index)?;
        let (before, after) = (self.local(key.0), self.local(effect.local));
        let first_new = before.timers.len() - usize::from(call.timer.is_some());
        let timers = (first_new..after.timers.len()).map(|it| after.timers.get(it).clone());
        let packets = effect.sent.iter().map(|number| self.packet(*number));
        let state = after.state.clone().filter(|_| after.up);
        let outcome: Option<Outcome<S>> = state.map(|state| Outcome {
            state,
            sent: packets.map(|it| (it.to, it.message.clone())).collect(),
            timers: effect.delays.iter().copied().zip(timers).collect(),
            told: after.told[before.told.len()..].to_vec(),
        });
        Some(Change {
            call,
            outcome: outcome.map(|outcome| (index, outcome)),
            lacks_timers: after.timers.len() > MAX_TIMERS,
            after: View {
                state: after.state.as_ref(),
                up: after.up,
                told: &after.told,
            },
        })
    }

    /// Returns `None` for an input that the peer misses, because it is down.
    fn invocation(&self, peer: usize, (local, call, salt): Key) -> Option<Invocation<'_, S>> {
        let local = self.local(local);
        let mut it: Invocation<'_, S> = Invocation {
            peer,
            state: local.state.as_ref(),
            now: local.clock,
            event: None,
            unreachable: None,
            timer: None,
            salt,
        };
        match call {
            Call::Start(_) => it.event = Some(Event::Start),
            _ if !local.up => return None,
            Call::Crash(_) => {}
            Call::Ask(_) => it.event = Some(Event::Ask(local.asked)),
            Call::Message(packet) => {
                let packet = self.packet(packet);
                let (from, message) = (packet.from, &packet.message);
                match packet.is_notice {
                    true => it.unreachable = Some(from),
                    false => it.event = Some(Event::Message { from, message }),
                }
            }
            Call::Timer(_, timer) => {
                let timer = timer as usize;
                it.now += local.timers.clone().fire(timer).0;
                it.event = Some(Event::Timer(local.timers.get(timer)));
                it.timer = Some(timer);
            }
        }
        Some(it)
    }
}
