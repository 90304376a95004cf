//! [`Runner`]: executes cues one by one, and evaluates the invariants after each.

use core::time::Duration;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use peerglass_core::Rng;

use super::Hunt;
use super::settle::Stuck;
use crate::gap::Gap;
use crate::local::Local;
use crate::path::Trace;
use crate::quick::Quick;
use crate::row::{Key, Row};
use crate::script::{Act, Cue, Origin, Partition};
use crate::search::{Injected, Law};
use crate::system::System;
use crate::world::{Happening, World};

/// Why a run ends early.
pub(super) enum Stop<E> {
    /// An invariant is violated.
    Unsafe(String),
    /// An at-rest invariant is.
    Stuck(Stuck),
    /// A handler or an invariant has failed.
    Failed(E),
    /// It is undecided for this reason, or a handler has no outcome.
    Cut(Option<Gap>),
}

impl<E> Stop<E> {
    pub(super) fn is_interrupt(&self, system: &impl System<Error = E>) -> bool {
        matches!(self, Stop::Failed(why) if system.is_interrupt(why))
    }
}

/// A message in flight.
#[derive(Clone, Copy)]
pub(super) struct Flight {
    pub(super) packet: u32,
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) origin: Origin,
    /// Whether it is a packet on a link: not streamed, to oneself, or an unreachable notice.
    pub(super) can_fail: bool,
    is_streamed: bool,
    is_returned: bool,
}

/// The present run.
pub(super) struct Run {
    pub(super) row: Row,
    /// In the order of sending.
    pub(super) flights: Vec<Flight>,
    /// How long each pending timer of each peer has left.
    pub(super) timers: Vec<Vec<Duration>>,
    pub(super) partition: Option<Arc<Partition>>,
    pub(super) cues: Vec<Cue>,
    /// The number of events. A cue can cause several, if a partition drops what it sends.
    pub(super) events: usize,
    pub(super) faults: Injected,
    /// Whether a handler could have had another outcome. Its reader resets it.
    pub(super) has_choice: bool,
}

/// The sums over all runs.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) runs: u64,
    pub(super) steps: u64,
    pub(super) states: usize,
    /// The handler calls of the worlds that were forgotten.
    pub(super) calls: usize,
    pub(super) injected: Injected,
    pub(super) has_rested: bool,
    /// The runs that were cut, by their reason.
    pub(super) cut: BTreeMap<Gap, u64>,
}

pub(super) struct Runner<'s, 'l, S: System> {
    /// It takes unordered steps, because [`Run::flights`] has the order of FIFO links.
    pub(super) world: World<'s, S>,
    pub(super) options: &'s Hunt,
    pub(super) run: Run,
    pub(super) totals: Totals,
    pub(super) at_rest: Option<Law<'l, S>>,
    always: Law<'l, S>,
    /// The states in which `always` holds.
    judged: HashSet<Key, Quick>,
    /// The state before the latest event.
    before: Row,
    trace: Option<Trace<S>>,
}

impl<'s, 'l, S: System> Runner<'s, 'l, S> {
    pub(super) fn new(
        system: &'s S,
        options: &'s Hunt,
        always: Law<'l, S>,
        at_rest: Option<Law<'l, S>>,
    ) -> Self {
        let mut world = World::new(system, options.model);
        Self {
            run: Run::new(&mut world),
            before: world.empty(),
            world,
            options,
            totals: Totals::default(),
            at_rest,
            always,
            judged: HashSet::default(),
            trace: None,
        }
    }

    /// Returns the number of states that it remembers.
    pub(super) fn states(&self) -> usize {
        self.judged.len()
    }

    /// Frees all states. The present run is then invalid.
    pub(super) fn forget(&mut self) {
        let system = self.world.system;
        system.forget();
        let old = core::mem::replace(&mut self.world, World::new(system, self.options.model));
        self.totals.calls += old.calls();
        self.world.gaps = old.gaps;
        self.judged.clear();
    }

    pub(super) fn count_run(&mut self) {
        self.totals.runs += 1;
        self.totals.injected.add(self.run.faults);
    }

    pub(super) fn peers(&self) -> u32 {
        self.run.row.peers.len() as u32
    }

    pub(super) fn local(&self, peer: u32) -> &Local<S> {
        self.world.local(self.run.row.peers[peer as usize])
    }

    pub(super) fn can_start(&self, peer: u32) -> bool {
        let has_started = |cue: &Cue| cue.peer == peer && cue.act == Act::Start;
        let is_gone =
            || self.options.model.permanent_crashes && self.run.cues.iter().any(has_started);
        !(self.local(peer).up || is_gone())
    }

    pub(super) fn has_ask(&self, peer: u32) -> bool {
        self.local(peer).asked < self.world.system.asks(peer as usize)
    }

    /// Returns whether no earlier message has to arrive before the one at `index`.
    pub(super) fn can_arrive(&self, index: usize) -> bool {
        let flights = &self.run.flights;
        self.is_clear(&flights[index], flights[..index].iter())
    }

    /// Returns whether the message at `index` can be lost with its sender, which is no fault.
    pub(super) fn can_be_cut_off(&self, index: usize) -> bool {
        let flight = &self.run.flights[index];
        let later = self.run.flights[index + 1..].iter();
        let later = later.filter(|it| self.world.takes_along(flight.packet, it.packet));
        (self.options.model.permanent_crashes || flight.is_streamed)
            && !(flight.is_returned || self.local(flight.from).up)
            && self.is_clear(flight, later)
    }

    fn is_clear<'f>(&self, flight: &Flight, mut others: impl Iterator<Item = &'f Flight>) -> bool {
        let own = self.world.queue_of(flight.packet);
        own.is_none() || others.all(|it| self.world.queue_of(it.packet) != own)
    }

    /// Begins a new run with `cues`, and adds to `skipped` the indices of those that cannot happen.
    pub(super) fn follow<'c>(
        &mut self,
        cues: impl Iterator<Item = Option<&'c Cue>>,
        skipped: &mut Vec<usize>,
    ) -> Result<(), Stop<S::Error>> {
        self.run = Run::new(&mut self.world);
        // The index that each cue has in this run.
        let mut indices = Vec::<u32>::new();
        for cue in cues {
            if let Some(Act::Fire {
                is_early: false, ..
            }) = cue.map(|cue| &cue.act)
            {
                self.deliver_all(&mut Rng::new(0))?;
            }
            let (index, mut cue) = (self.run.cues.len() as u32, cue.cloned());
            if let Some(origin) = cue.as_mut().and_then(|cue| cue.act.origin_mut()) {
                origin.cue = *indices.get(origin.cue as usize).unwrap_or(&u32::MAX);
            }
            if cue.map_or(Ok(false), |cue| self.perform(cue))? {
                indices.push(index);
            } else {
                skipped.push(indices.len());
                indices.push(u32::MAX);
            }
        }
        Ok(())
    }

    /// Returns the cues with which [`Self::follow`] reaches the `stop` of the present run.
    pub(super) fn script(&self, stop: Option<&Stop<S::Error>>) -> Vec<Cue> {
        match stop {
            Some(Stop::Stuck(stuck)) => self.run.cues[..stuck.cues].to_vec(),
            _ => self.run.cues.clone(),
        }
    }

    /// Repeats the run that has led to `stop`, and returns its events.
    pub(super) fn trace(&mut self, cues: &[Cue], stop: &Stop<S::Error>) -> Trace<S> {
        self.trace = Some(Trace::default());
        let ended = self.follow(cues.iter().map(Some), &mut Vec::new());
        if ended.is_ok() && matches!(stop, Stop::Stuck(_)) {
            _ = self.settle();
        }
        self.trace.take().unwrap_or_default()
    }

    /// Performs `cue` if it can happen, and returns whether it did.
    pub(super) fn perform(&mut self, mut cue: Cue) -> Result<bool, Stop<S::Error>> {
        if let Act::Partition(partition) = &cue.act {
            self.run.faults.partition += u64::from(partition.is_some());
            self.run.partition.clone_from(partition);
            self.run.cues.push(Cue {
                outcome: 0,
                salt: 0,
                ..cue
            });
            return self.drop_across(0).map(|()| true);
        }
        let Some((what, flight)) = self.happening(&mut cue) else {
            return Ok(false);
        };
        let (peer, drawn) = (cue.peer as usize, (cue.outcome, cue.salt));
        let is_timely = matches!(cue.act, Act::Fire { is_timely, .. } if is_timely);
        // Before the handler, so that the script of one that fails includes it.
        self.run.cues.push(cue);
        match what {
            Happening::Fire { timer, .. } => self.pass_time(peer, timer as usize, is_timely),
            Happening::Crash { .. } => self.run.timers[peer].clear(),
            Happening::Deliver { copy: true, .. } => {}
            _ => _ = flight.map(|index| self.run.flights.remove(index)),
        }
        let old = self.run.flights.len();
        let drawn = self.step(what, peer, drawn)?;
        if let Some(cue) = self.run.cues.last_mut() {
            (cue.outcome, cue.salt) = drawn;
        }
        self.run.faults.count(what.surprise());
        self.judge()?;
        self.drop_across(old).map(|()| true)
    }

    /// Returns what `cue` means in the present state, and the index of its message.
    fn happening(&self, cue: &mut Cue) -> Option<(Happening, Option<usize>)> {
        let peer = Some(cue.peer).filter(|peer| *peer < self.peers())?;
        let (local, flights) = (self.local(peer), &self.run.flights);
        let what = match &mut cue.act {
            Act::Start if self.can_start(peer) => Happening::Start { peer },
            // As in the checker, all peers start first.
            _ if self.run.events < self.peers() as usize => return None,
            Act::Ask if self.has_ask(peer) && (local.up || self.can_start(peer)) => {
                Happening::Ask { peer }
            }
            Act::Crash if local.up => Happening::Crash { peer },
            Act::Fire {
                timer, is_early, ..
            } if *is_early || flights.is_empty() => {
                *is_early = !flights.is_empty();
                *timer = local.timers.enabled().min_by_key(|it| it != timer)?;
                let (timer, early) = (*timer, *is_early);
                Happening::Fire { peer, timer, early }
            }
            act => {
                let origin = *act.origin_mut()?;
                let index = (flights.iter()).position(|it| (it.to, it.origin) == (peer, origin))?;
                let Flight {
                    packet, can_fail, ..
                } = flights[index];
                let copy = matches!(act, Act::Copy(_)) && can_fail;
                let what = match act {
                    Act::Lose(_) if self.can_be_cut_off(index) => Happening::CutOff { packet },
                    Act::Lose(_) if can_fail => Happening::Lose { packet },
                    Act::Lose(_) => return None,
                    _ => (self.can_arrive(index)).then_some(Happening::Deliver { packet, copy })?,
                };
                return Some((what, Some(index)));
            }
        };
        Some((what, None))
    }

    /// Removes a timer that fires. No other peer's clock passes one of its own timers.
    fn pass_time(&mut self, peer: usize, timer: usize, is_timely: bool) {
        let elapsed = self.run.timers[peer].remove(timer);
        for (other, timers) in self.run.timers.iter_mut().enumerate() {
            let mut elapsed = elapsed;
            if other != peer {
                if !is_timely {
                    continue;
                }
                elapsed = timers.iter().copied().fold(elapsed, Duration::min);
                self.world.wait(&mut self.run.row, other as u32, elapsed);
            }
            for left in timers {
                *left = left.saturating_sub(elapsed);
            }
        }
    }

    /// Lets `what` happen to `peer`, and returns the outcome and the salt in their simplest form.
    fn step(
        &mut self,
        what: Happening,
        peer: usize,
        (outcome, salt): (u32, u32),
    ) -> Result<(u32, u32), Stop<S::Error>> {
        let run = &mut self.run;
        let step = (self.world.unordered_step(&run.row, what, salt)).map_err(Stop::Failed)?;
        let outcome = (outcome as usize).checked_rem(step.outcomes());
        let (outcome, salt) = (
            outcome.ok_or(Stop::Cut(None))?,
            salt * u32::from(step.is_sampled()),
        );
        run.has_choice |= step.outcomes() > 1 || step.is_sampled();
        core::mem::swap(&mut self.before, &mut run.row);
        step.take(&self.before, outcome, &mut run.row);
        run.timers[peer].extend(step.delays(outcome));
        let cue = run.cues.len() as u32 - 1;
        for number in step.sent(outcome) {
            let packet = self.world.packet(*number);
            let (from, to) = (packet.from as u32, packet.to as u32);
            // A cue has several steps if a partition drops what it sends.
            let of_cue = (run.flights.iter().rev()).take_while(|it| it.origin.cue == cue);
            let before = of_cue.filter(|it| it.to == to).map(|it| it.origin.nth);
            let nth = before.max().map_or(0, |nth| nth + 1);
            run.flights.push(Flight {
                packet: *number,
                from,
                to,
                origin: Origin { cue, nth },
                can_fail: packet.can_fail(),
                is_streamed: packet.is_streamed,
                is_returned: packet.is_returned,
            });
        }
        run.events += 1;
        self.totals.steps += 1;
        if let Some(trace) = &mut self.trace {
            (self.world).note(trace, [&self.before, &run.row], what, &step, outcome);
            if let Some(detail) = trace.1.last_mut() {
                detail.salt = salt;
            }
        }
        Ok((outcome as u32, salt))
    }

    /// Drops the messages from the index `first` on that cross the partition.
    fn drop_across(&mut self, mut first: usize) -> Result<(), Stop<S::Error>> {
        let Some(partition) = self.run.partition.clone() else {
            return Ok(());
        };
        let crosses = |it: &Flight| match it.is_streamed {
            // A stream also needs the way back, for its acknowledgements.
            true => partition.cuts(it.from, it.to) || partition.cuts(it.to, it.from),
            false => it.can_fail && partition.cuts(it.from, it.to),
        };
        while let Some(offset) = self.run.flights[first..].iter().position(crosses) {
            first += offset;
            let Flight { packet, to, .. } = self.run.flights.remove(first);
            self.step(Happening::Lose { packet }, to as usize, (0, 0))?;
            if let Some(detail) = self.trace.as_mut().and_then(|trace| trace.1.last_mut()) {
                detail.is_partitioned = true;
            }
        }
        Ok(())
    }

    fn judge(&mut self) -> Result<(), Stop<S::Error>> {
        let (row, key) = (&self.run.row, self.run.row.peers_key());
        if self.run.events >= row.peers.len() && !self.judged.contains(&key) {
            self.totals.states += 1;
            if let Some(says) = self.world.judge(row, self.always).map_err(Stop::Failed)? {
                return Err(Stop::Unsafe(says));
            }
            self.judged.insert(key);
        }
        (self.world.excess(row)).map_or(Ok(()), |gap| Err(Stop::Cut(Some(gap))))
    }
}

impl Run {
    fn new<S: System>(world: &mut World<'_, S>) -> Self {
        Self {
            row: world.empty(),
            flights: Vec::new(),
            timers: vec![Vec::new(); world.system.peers()],
            partition: None,
            cues: Vec::new(),
            events: 0,
            faults: Injected::default(),
            has_choice: false,
        }
    }
}
