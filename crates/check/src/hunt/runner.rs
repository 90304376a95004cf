//! [`Runner`]: executes cues (scripted events) one by one, and evaluates the invariants after each.

use core::time::Duration;
use std::collections::{HashMap, HashSet};

use peerglass_core::Rng;

use super::cycle::Visit;
use super::options::Hunt;
use super::settle::Stuck;
use crate::gap::{Gap, Gaps};
use crate::hasher::FastHash;
use crate::internal::script::{Act, Cue, Origin, Partition};
use crate::local::Local;
use crate::path::Trace;
use crate::row::{Fingerprint, Row};
use crate::sampler::{self, Sampler};
use crate::search::report::{Injected, LongRuns};
use crate::system::{Invariant, System};
use crate::world::{Action, Taken, World};

/// A long run is cut once the states in memory have about this many bytes.
const MAX_BYTES: usize = 200_000_000;
/// The number of cues between two checks of that limit and of the time limit.
const CUES_PER_LIMIT_CHECK: usize = 256;

/// The reason why a run ends early.
pub(super) enum Stop<E> {
    /// An invariant is violated.
    Unsafe(String),
    /// An at-rest invariant is violated.
    Stuck(Stuck),
    /// A handler or an invariant has failed.
    Failed(E),
    /// The run is undecided because of this gap. `None` means that a handler had no outcome.
    Cut(Option<Gap>),
}

impl<E> Stop<E> {
    pub(super) fn is_interrupt(&self, system: &impl System<Error = E>) -> bool {
        matches!(self, Stop::Failed(why) if system.hooks().is_interrupt(why))
    }
}

/// A message in flight.
#[derive(Clone, Copy)]
pub(super) struct InFlight {
    /// The index of the interned packet.
    pub(super) packet: u32,
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) origin: Origin,
    /// True for a packet on a link: not streamed, not sent to self, and not an unreachable notice.
    pub(super) can_fail: bool,
}

/// The state of the current run.
pub(super) struct Run {
    pub(super) row: Row,
    /// In the order of sending.
    pub(super) in_flight: Vec<InFlight>,
    /// The remaining delay of each pending timer, by peer.
    pub(super) timers: Vec<Vec<Duration>>,
    pub(super) partition: Option<Box<Partition>>,
    /// The simulated time that timers and waits have taken.
    pub(super) now: Duration,
    pub(super) cues: Vec<Cue>,
    /// The number of events. A cue can cause several, if a partition drops what it sends.
    pub(super) events: usize,
    pub(super) faults: Injected,
    /// Set if a handler could have had another outcome. The code that reads this resets it.
    pub(super) has_choice: bool,
    /// The last message that each peer has sent.
    pub(super) last_sent: Vec<Option<u32>>,
    /// Set if the last cue sent a message.
    pub(super) has_sent: bool,
    /// Set if the last cue was a *tick*: a timer that set another timer and sent nothing.
    pub(super) has_ticked: bool,
    /// The number of ticks.
    pub(super) ticks: usize,
    /// The latest events, if [`Runner::keeps_visits`] is set.
    pub(super) visits: Vec<Visit>,
}

/// The sums over all runs.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) runs: u64,
    pub(super) steps: u64,
    /// Those of idle timers in delays.
    pub(super) idle_steps: u64,
    pub(super) states: usize,
    /// The handler calls made before the caches were last cleared.
    pub(super) calls: usize,
    pub(super) injected: Injected,
    /// Whether the at-rest invariants were ever evaluated.
    pub(super) has_rested: bool,
    /// Whether any handler has set a timer.
    pub(super) has_timers: bool,
    /// Whether any timer's handler has set a timer and sent nothing, which is called a tick.
    pub(super) has_ticks: bool,
    /// Whether a short run has ended with messages in flight.
    pub(super) has_unfinished: bool,
    pub(super) long_runs: LongRuns,
    /// The number of short runs that were cut, and their reasons.
    pub(super) cut_runs: u64,
    pub(super) cuts: Gaps,
    /// The reasons for cuts after [`Runner::saved_until`]. `cut_runs` excludes these cuts.
    pub(super) late_cuts: Gaps,
}

pub(super) struct Runner<'s, 'l, S: System> {
    /// The interned states and transitions. The world's own ordering of FIFO links is bypassed
    /// (`unordered_step`), because [`Run::in_flight`] keeps that order.
    pub(super) world: World<'s, S>,
    pub(super) options: &'s Hunt,
    pub(super) run: Run,
    pub(super) totals: Totals,
    /// A run that has settled continues until this time.
    pub(super) until: Duration,
    /// It ends earlier, and passes, once it has this many events.
    pub(super) until_events: usize,
    /// In a recheck, the value of `until` that suffices to repeat the saved run.
    pub(super) saved_until: Option<Duration>,
    /// Enables the time and memory limits. They must not cut a run that is known to fail.
    pub(super) is_limited: bool,
    /// Set once a livelock is suspected, because copying each state takes time.
    pub(super) keeps_visits: bool,
    /// Set while the scripts are those of a livelock that the model checker has found.
    pub(super) expects_cycle: bool,
    /// The invariants that must hold when the system is quiescent.
    pub(super) at_rest: Option<Invariant<'l, S>>,
    /// The invariants that must hold in every state.
    always: Invariant<'l, S>,
    /// The states in which `always` holds.
    evaluated: HashSet<Fingerprint, FastHash>,
    /// The cached results of `at_rest`.
    evaluated_at_rest: HashMap<Fingerprint, Option<String>, FastHash>,
    /// Set if the invariants are stateful, so that their results cannot be cached.
    has_stateful_invariants: bool,
    /// The state before the latest event.
    before: Row,
    trace: Option<Trace<S>>,
    /// The steps of the current run, unless they have been offered to the `sampler`.
    pub(super) log: Vec<Taken>,
    sampler: Sampler,
}

impl<'s, 'l, S: System> Runner<'s, 'l, S> {
    pub(super) fn new(
        system: &'s S,
        options: &'s Hunt,
        always: Invariant<'l, S>,
        at_rest: Option<Invariant<'l, S>>,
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
            until: Duration::ZERO,
            until_events: usize::MAX,
            saved_until: None,
            is_limited: false,
            keeps_visits: false,
            expects_cycle: false,
            evaluated: HashSet::default(),
            evaluated_at_rest: HashMap::default(),
            has_stateful_invariants: false,
            trace: None,
            log: Vec::new(),
            sampler: Sampler::default(),
        }
    }

    /// Returns the number of cached states.
    pub(super) fn states(&self) -> usize {
        self.evaluated.len()
    }

    /// Frees all states. The current run is then invalid.
    pub(super) fn forget(&mut self) {
        let system = self.world.system;
        system.hooks().forget();
        let old = core::mem::replace(&mut self.world, World::new(system, self.options.model));
        self.totals.calls += old.calls();
        self.world.gaps = old.gaps;
        self.evaluated.clear();
        self.evaluated_at_rest.clear();
        self.log.clear();
        self.sampler.forget();
    }

    /// Offers the current run, which has passed, to the system's auditor.
    pub(super) fn sample(&mut self) {
        let budget = sampler::budget(self.totals.calls + self.world.calls(), self.totals.steps);
        self.sampler.offer(&self.world, &self.log, budget);
        self.log.clear();
    }

    pub(super) fn count_run(&mut self) {
        self.totals.runs += 1;
        self.totals.injected.add(self.run.faults);
    }

    /// Counts a cut, after which the search goes on. Returns any other `stop` as an error.
    pub(super) fn record_cut(&mut self, stop: Stop<S::Error>) -> Result<(), Stop<S::Error>> {
        let Stop::Cut(gap) = stop else {
            return Err(stop);
        };
        self.totals.cut_runs += u64::from(gap.is_some());
        self.totals.cuts.extend(gap);
        Ok(())
    }

    pub(super) fn peers(&self) -> u32 {
        self.run.row.peers.len() as u32
    }

    pub(super) fn local(&self, peer: u32) -> &Local<S> {
        self.world.local(self.run.row.peers[peer as usize])
    }

    pub(super) fn can_start(&self, peer: u32) -> bool {
        let has_started = |cue: &Cue| cue.peer == peer && cue.act == Act::Start;
        let is_crash_stopped =
            || self.options.model.permanent_crashes && self.run.cues.iter().any(has_started);
        !(self.local(peer).up || is_crash_stopped())
    }

    /// Returns whether `peer` has a request left to make.
    pub(super) fn has_request(&self, peer: u32) -> bool {
        self.local(peer).asked < self.world.system.asks(peer as usize)
    }

    /// Returns whether no earlier message has to arrive before the one at `index`.
    pub(super) fn can_arrive(&self, index: usize) -> bool {
        let in_flight = &self.run.in_flight;
        self.shares_no_queue(&in_flight[index], in_flight[..index].iter())
            || (self.world).can_overtake(&self.run.row, in_flight[index].packet)
    }

    /// Returns the index of a message on a stream to `peer` while it is down. That message has to
    /// be refused before the peer can restart.
    pub(super) fn broken_stream(&self, peer: u32) -> Option<usize> {
        let Run { row, in_flight, .. } = &self.run;
        let is_refused = |it: &InFlight| it.to == peer && self.world.is_refused(row, it.packet);
        let is_restart = self.run.events >= row.peers.len();
        in_flight.iter().position(is_refused).filter(|_| is_restart)
    }

    /// Returns whether the message at `index` can be lost in its sender's crash, which does not
    /// count as another fault.
    pub(super) fn can_be_cut_off(&self, index: usize) -> bool {
        let flight = &self.run.in_flight[index];
        let later = self.run.in_flight[index + 1..].iter();
        let later = later.filter(|it| self.world.also_cuts_off(flight.packet, it.packet));
        self.world.is_orphaned(&self.run.row, flight.packet) && self.shares_no_queue(flight, later)
    }

    /// Returns whether none of `others` shares an ordered queue with `flight`.
    fn shares_no_queue<'f>(
        &self,
        flight: &InFlight,
        mut others: impl Iterator<Item = &'f InFlight>,
    ) -> bool {
        let own = self.world.queue_of(flight.packet);
        own.is_none() || others.all(|it| self.world.queue_of(it.packet) != own)
    }

    /// Begins a new run.
    pub(super) fn begin(&mut self) -> Result<(), Stop<S::Error>> {
        self.run = Run::new(&mut self.world);
        self.log.clear();
        self.world.failed = None;
        self.has_stateful_invariants = self
            .world
            .system
            .hooks()
            .reset_invariants()
            .map_err(Stop::Failed)?;
        Ok(())
    }

    /// Makes a whole run with `cues`.
    pub(super) fn repeat(
        &mut self,
        cues: &[Cue],
        skipped: &mut Vec<usize>,
    ) -> Result<(), Stop<S::Error>> {
        self.until = self.options.duration;
        self.follow(cues.iter().map(Some), skipped)?;
        self.finish()
    }

    /// Ends a repeated run, and decides the at-rest invariants.
    pub(super) fn finish(&mut self) -> Result<(), Stop<S::Error>> {
        match self.at_rest {
            Some(_) => self.settle(),
            None => Ok(()),
        }
    }

    /// Replays `cues` in a new run, and adds to `skipped` the indices of those that are not
    /// enabled.
    pub(super) fn follow<'c>(
        &mut self,
        cues: impl Iterator<Item = Option<&'c Cue>>,
        skipped: &mut Vec<usize>,
    ) -> Result<(), Stop<S::Error>> {
        self.follow_with(cues, skipped, &mut |_, _, _| Ok(()))
    }

    /// Like `follow`, but lets `adapt` change each cue, which it receives with its index.
    pub(super) fn follow_with<'c>(
        &mut self,
        cues: impl Iterator<Item = Option<&'c Cue>>,
        skipped: &mut Vec<usize>,
        adapt: &mut impl FnMut(&mut Self, usize, &mut Cue) -> Result<(), Stop<S::Error>>,
    ) -> Result<(), Stop<S::Error>> {
        self.begin()?;
        // The index that each cue has in this run.
        let mut indices = Vec::<u32>::new();
        for cue in cues {
            match cue.map(|cue| (cue.peer, &cue.act)) {
                Some((_, Act::Fire { is_early, .. })) if !is_early => {
                    self.deliver_all(&mut Rng::new(0))?;
                }
                Some((peer, Act::Start)) => self.close_streams(peer, &mut Rng::new(0))?,
                _ => {}
            }
            let mut cue = cue.cloned();
            if let Some(origin) = cue.as_mut().and_then(|cue| cue.act.origin_mut()) {
                origin.cue = *indices.get(origin.cue as usize).unwrap_or(&u32::MAX);
            }
            if let Some(cue) = &mut cue {
                adapt(self, indices.len(), cue)?;
            }
            let index = self.run.cues.len() as u32;
            if cue.map_or(Ok(false), |cue| self.perform(cue))? {
                indices.push(index);
            } else {
                skipped.push(indices.len());
                indices.push(u32::MAX);
            }
        }
        Ok(())
    }

    /// Returns the cues with which [`Self::follow`] reaches the `stop` of the current run.
    pub(super) fn script(&self, stop: Option<&Stop<S::Error>>) -> Vec<Cue> {
        match stop {
            Some(Stop::Stuck(stuck)) => self.run.cues[..stuck.cues].to_vec(),
            _ => self.run.cues.clone(),
        }
    }

    /// Repeats and audits the run that has led to `stop`, and returns its events.
    pub(super) fn trace(&mut self, cues: &[Cue], stop: &Stop<S::Error>) -> Trace<S> {
        self.trace = Some(Trace::default());
        let ended = self.follow(cues.iter().map(Some), &mut Vec::new());
        let may_go_on = ended.is_ok() && self.at_rest.is_some() && !cues.is_empty();
        match stop {
            Stop::Stuck(stuck) => {
                if ended.is_ok() {
                    _ = self.settle();
                }
                self.world.audit(&self.log, Some(&stuck.says), None);
            }
            Stop::Failed(why) => {
                // The test for quiescence calls handlers that are in no script.
                if may_go_on && self.run.in_flight.is_empty() {
                    _ = self.is_at_rest();
                }
                self.world.audit(&self.log, None, Some(why));
            }
            Stop::Unsafe(says) => self.world.audit(&self.log, Some(says), None),
            Stop::Cut(_) => {}
        }
        self.trace.take().unwrap_or_default()
    }

    /// Performs `cue` if it is enabled, and returns whether it was.
    pub(super) fn perform(&mut self, mut cue: Cue) -> Result<bool, Stop<S::Error>> {
        (self.run.has_sent, self.run.has_ticked) = (false, false);
        if let Act::Wait { nanos, is_delay } = &mut cue.act {
            *nanos = self.pass(Duration::from_nanos(*nanos), *is_delay)?;
        }
        if matches!(cue.act, Act::Partition(_) | Act::Heal | Act::Wait { .. }) {
            return self.global_event(cue.act).map(|()| true);
        }
        let Some((action, flight)) = self.action(&mut cue) else {
            return Ok(false);
        };
        self.visit(action);
        let peer = cue.peer as usize;
        let drawn = (cue.outcome, cue.salt);
        let is_timely = matches!(cue.act, Act::Fire { is_timely, .. } if is_timely);
        // Record the cue first, so that the script includes it if the handler fails.
        self.run.cues.push(cue);
        match action {
            Action::Fire { timer, .. } => self.fire(peer, timer as usize, is_timely),
            Action::Crash { .. } => self.run.timers[peer].clear(),
            Action::Deliver { copy: true, .. } => {}
            _ => _ = flight.map(|index| self.run.in_flight.remove(index)),
        }
        let first_new = self.run.in_flight.len();
        let drawn = self.step(action, peer, drawn)?;
        if let Some(cue) = self.run.cues.last_mut() {
            (cue.outcome, cue.salt) = drawn;
        }
        self.run.faults.count(action);
        self.evaluate()?;
        if self.is_limited && self.run.cues.len().is_multiple_of(CUES_PER_LIMIT_CHECK) {
            self.enforce_limits()?;
        }
        self.drop_across_partition(first_new).map(|()| true)
    }

    fn enforce_limits(&self) -> Result<(), Stop<S::Error>> {
        let largest = (0..self.peers()).map(|peer| self.local(peer).size()).max();
        if self.world.locals().saturating_mul(largest.unwrap_or(0)) > MAX_BYTES {
            return Err(Stop::Cut(Some(Gap::Duration)));
        }
        match self
            .world
            .system
            .hooks()
            .has_time_left()
            .map_err(Stop::Failed)?
        {
            true => Ok(()),
            false => Err(Stop::Cut(Some(Gap::Interrupted))),
        }
    }

    /// Lets `time` pass, and returns how many nanoseconds have. Only a delay may end earlier.
    fn pass(&mut self, mut time: Duration, is_delay: bool) -> Result<u64, Stop<S::Error>> {
        let start = self.run.now;
        if is_delay {
            time = self.fire_idle_timers(time)?;
        }
        self.run.now = self.run.now.saturating_add(time);
        (0..self.run.timers.len()).for_each(|peer| self.wait(peer, time));
        Ok((self.run.now - start).as_nanos() as u64)
    }

    fn global_event(&mut self, act: Act) -> Result<(), Stop<S::Error>> {
        self.run.visits.clear();
        match &act {
            Act::Partition(partition) => {
                self.run.faults.count_partition(partition.is_lasting);
                self.run.partition = Some(partition.clone());
            }
            Act::Heal => self.run.partition = None,
            _ => {}
        }
        if let Some(trace) = &mut self.trace {
            trace.global_event(act.clone());
        }
        self.run.cues.push(Cue::new(0, act, 0, 0));
        self.drop_across_partition(0)
    }

    /// Resolves `cue` in the current state to an event and the index of its message.
    fn action(&self, cue: &mut Cue) -> Option<(Action, Option<usize>)> {
        let peer = Some(cue.peer).filter(|peer| *peer < self.peers())?;
        let local = self.local(peer);
        let in_flight = &self.run.in_flight;
        let action = match &mut cue.act {
            Act::Start if self.can_start(peer) && self.broken_stream(peer).is_none() => {
                Action::Start { peer }
            }
            // As in the exhaustive search, all peers start first.
            _ if self.run.events < self.peers() as usize => return None,
            Act::Ask if self.has_request(peer) && (local.up || self.can_start(peer)) => {
                Action::Ask { peer }
            }
            Act::Crash if local.up => Action::Crash { peer },
            Act::Fire {
                timer, is_early, ..
            } if *is_early || in_flight.is_empty() => {
                *is_early = !in_flight.is_empty();
                // Use the scripted timer if it is enabled, and otherwise the first that is.
                *timer = local.timers.enabled().min_by_key(|it| it != timer)?;
                let timer = *timer;
                let early = *is_early;
                Action::Fire { peer, timer, early }
            }
            act => {
                let origin = *act.origin_mut()?;
                let index =
                    (in_flight.iter()).position(|it| (it.to, it.origin) == (peer, origin))?;
                let InFlight {
                    packet, can_fail, ..
                } = in_flight[index];
                let copy = matches!(act, Act::Copy(_)) && can_fail;
                let action = match act {
                    Act::Lose(_) if self.can_be_cut_off(index) => Action::CutOff { packet },
                    Act::Lose(_) if can_fail => Action::Lose { packet },
                    Act::Lose(_) => return None,
                    _ => (self.can_arrive(index)).then_some(Action::Deliver { packet, copy })?,
                };
                return Some((action, Some(index)));
            }
        };
        Some((action, None))
    }

    /// Removes a timer that fires, and lets its time pass.
    pub(super) fn fire(&mut self, peer: usize, timer: usize, is_timely: bool) {
        let elapsed = self.run.timers[peer].remove(timer);
        self.run.now = self.run.now.saturating_add(elapsed);
        for left in &mut self.run.timers[peer] {
            *left = left.saturating_sub(elapsed);
        }
        for other in (0..self.run.timers.len()).filter(|it| is_timely && *it != peer) {
            self.wait(other, elapsed);
        }
    }

    /// Lets `time` pass at `peer`, but not beyond one of its timers.
    fn wait(&mut self, peer: usize, time: Duration) {
        let timers = &mut self.run.timers[peer];
        let time = timers.iter().copied().fold(time, Duration::min);
        timers.iter_mut().for_each(|left| *left -= time);
        self.world.wait(&mut self.run.row, peer as u32, time);
    }

    /// Applies `action` at `peer`, and returns the normalized outcome and salt.
    fn step(
        &mut self,
        action: Action,
        peer: usize,
        (outcome, salt): (u32, u32),
    ) -> Result<(u32, u32), Stop<S::Error>> {
        let run = &mut self.run;
        let step = (self.world.unordered_step(&run.row, action, salt)).map_err(Stop::Failed)?;
        let outcome = (outcome as usize).checked_rem(step.outcomes());
        let outcome = outcome.ok_or(Stop::Cut(None))?;
        let salt = salt * u32::from(step.is_sampled());
        run.has_choice |= step.outcomes() > 1 || step.is_sampled();
        core::mem::swap(&mut self.before, &mut run.row);
        step.take(&self.before, outcome, &mut run.row);
        run.timers[peer].extend(step.delays(outcome));
        let sets_timer = !step.delays(outcome).is_empty();
        let last_sent = step.sent(outcome).last();
        if let Some(packet) = last_sent {
            (run.last_sent[peer], run.has_sent) = (Some(*packet), true);
        } else if sets_timer && matches!(action, Action::Fire { .. }) {
            (run.has_ticked, self.totals.has_ticks) = (true, true);
            run.ticks += 1;
        }
        self.totals.has_timers |= sets_timer;
        let cue = run.cues.len() as u32 - 1;
        for number in step.sent(outcome) {
            let packet = self.world.packet(*number);
            let from = packet.from as u32;
            let to = packet.to as u32;
            // A cue has several steps if a partition drops what it sends.
            let of_cue = (run.in_flight.iter().rev()).take_while(|it| it.origin.cue == cue);
            let before = of_cue.filter(|it| it.to == to).map(|it| it.origin.nth);
            let nth = before.max().map_or(0, |nth| nth + 1);
            run.in_flight.push(InFlight {
                packet: *number,
                from,
                to,
                origin: Origin { cue, nth },
                can_fail: packet.can_fail(),
            });
        }
        run.events += 1;
        self.totals.steps += 1;
        if let Some(trace) = &mut self.trace {
            (self.world).append_to_trace(trace, [&self.before, &run.row], action, &step, outcome);
            if let Some(detail) = trace.details.last_mut() {
                detail.salt = salt;
            }
        }
        // No invariant is evaluated after a drop.
        if !matches!(action, Action::Drop { .. }) {
            self.log.push(Taken::new(step, outcome));
        }
        Ok((outcome as u32, salt))
    }

    /// Drops the messages from the index `first` on that cross the partition.
    fn drop_across_partition(&mut self, mut first: usize) -> Result<(), Stop<S::Error>> {
        while let Some(partition) = &self.run.partition
            && let Some(offset) = (self.run.in_flight[first..].iter())
                .position(|flight| self.world.crosses(partition, flight.packet))
        {
            first += offset;
            let InFlight { packet, to, .. } = self.run.in_flight.remove(first);
            self.step(Action::Drop { packet }, to as usize, (0, 0))?;
        }
        Ok(())
    }

    /// Checks the at-rest invariants in the current state, and returns the violation, if any.
    pub(super) fn evaluate_at_rest(&mut self) -> Result<Option<String>, S::Error> {
        let (Some(invariant), key) = (&mut self.at_rest, self.run.row.peers_key()) else {
            return Ok(None);
        };
        self.totals.has_rested = true;
        let known = self.evaluated_at_rest.get(&key).cloned();
        let says = match known.filter(|_| !self.has_stateful_invariants) {
            Some(says) => says,
            None => {
                let says = invariant(&self.world.views(&self.run.row))?;
                self.evaluated_at_rest.insert(key, says.clone());
                says
            }
        };
        if let Some(last) = self.log.last_mut() {
            last.holds_at_rest = Some(says.is_none());
        }
        Ok(says)
    }

    fn evaluate(&mut self) -> Result<(), Stop<S::Error>> {
        let row = &self.run.row;
        let key = self.run.row.peers_key();
        let is_new = !self.evaluated.contains(&key);
        if self.run.events >= row.peers.len() && (is_new || self.has_stateful_invariants) {
            self.totals.states += usize::from(is_new);
            if let Some(says) = self
                .world
                .evaluate(row, self.always)
                .map_err(Stop::Failed)?
            {
                return Err(Stop::Unsafe(says));
            }
            self.evaluated.insert(key);
        }
        (self.world.exceeded_limit(row)).map_or(Ok(()), |gap| Err(Stop::Cut(Some(gap))))
    }
}

impl Run {
    fn new<S: System>(world: &mut World<'_, S>) -> Self {
        Self {
            row: world.empty(),
            in_flight: Vec::new(),
            timers: vec![Vec::new(); world.system.peers()],
            partition: None,
            now: Duration::ZERO,
            cues: Vec::new(),
            events: 0,
            faults: Injected::default(),
            has_choice: false,
            last_sent: vec![None; world.system.peers()],
            has_sent: false,
            has_ticked: false,
            ticks: 0,
            visits: Vec::new(),
        }
    }
}
