//! [`Strategy`]: the policy by which a run chooses its events. Each run draws a random one.
//!
//! A message is either *held back* or *prompt*. By default, the next event delivers a prompt
//! message. Any other event is an *interruption*.
//!
//! | what is drawn | why |
//! |---|---|
//! | a subset of the kinds of faults | one fault often hides another (Groce et al., *Swarm Testing*, 2012) |
//! | which messages are held back | most bugs need a few very late messages, and many prompt ones |
//! | how often a request, timer or fault interrupts the prompt messages | with many interruptions, the run is a random walk |
//! | how often an interruption stays at the peer of the last | a bug often needs several events at one peer |
//! | how much time passes between events, if handlers read the clock | a lease expires while a message is in flight |
//! | priorities of the peers, which change a few times | one peer gets far ahead (Burckhardt et al., *PCT*, 2010) |
//!
//! A run that skips ticks targets timeout bugs, which need several precisely timed partitions. Such
//! a run is short, often isolates a peer that has just sent a message, heals soon, and ends with a
//! partition that may be permanent.

use core::ops::Range;
use core::time::Duration;

use peerglass_core::Rng;

use super::runner::{InFlight, Runner};
use crate::gap::{MAX_EMITTED, MAX_TIMERS};
use crate::internal::script::{Act, Cue};
use crate::partition::{Partition, Partitions};
use crate::system::{InjectedFault, System};

/// Longer timers never fire, because unbounded backoff would overflow.
pub(super) const LONGEST_TIMER: Duration = Duration::from_secs(1 << 30);
/// The maximum number of consecutive ticks that count as one event.
const MAX_TICKS: u32 = 100;
/// One in this many runs has delays. Each makes new states, for which no call is cached.
const DELAYED_RUNS: u64 = 5;
/// The probability of a delay before each event of such a run.
const DELAY_CHANCE: f64 = 0.25;

pub(super) struct Strategy {
    /// The number of events that are left.
    steps: u32,
    /// The fault budget of the whole run.
    max_faults: u64,
    /// The kinds of faults that this run may inject.
    kinds: Vec<Kind>,
    /// The probability that a group of messages is held back.
    hold_chance: f64,
    hold_group: HoldGroup,
    /// Seeds the choice of the groups that are held back. With `HoldGroup::Link` it changes
    /// occasionally.
    hold_seed: u64,
    /// All messages sent before the cue with this index are held back.
    first_prompt: u32,
    /// The probability that a step tries another event before the messages that are not held back.
    interrupt_chance: f64,
    /// The peer of the last interruption, and the probability that the next is tried there first.
    focus: u32,
    focus_chance: f64,
    /// The weights of the [`CHOICES`].
    weights: [u64; 6],
    /// The peers in order of priority. Empty if all are equal.
    priorities: Vec<u32>,
    /// The probability that the peer that was just scheduled drops to the lowest priority.
    demote_chance: f64,
    /// If set, time passes equally at all peers when a timer fires.
    is_timely: bool,
    /// If set, a peer's timers keep firing until one sends a message. `ticks` counts them.
    skips_ticks: bool,
    ticks: u32,
    /// If set, the last event is a partition that may be permanent.
    ends_partitioned: bool,
    /// The time that passes in each delay, if the run has any.
    delay: Option<Duration>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Of(InjectedFault),
    Partition,
}

/// The groups of messages that are held back together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HoldGroup {
    /// No grouping: each message is decided separately.
    Single,
    /// The messages of one handler call.
    Handler,
    /// The messages from one peer to another.
    Link,
    /// Holds back only the messages that an interruption sends.
    Interruption,
}

/// An interruption: an event that happens instead of the delivery of a prompt message.
#[derive(Clone, Copy)]
enum Choice {
    /// Delivers any message, even one that is held back.
    Release,
    Ask,
    Timer,
    Restart,
    Fault,
    Heal,
}

const CHOICES: [Choice; 6] = {
    use Choice::{Ask, Fault, Heal, Release, Restart, Timer};
    [Release, Ask, Timer, Restart, Fault, Heal]
};

fn one_of<T: Copy, const N: usize>(options: [T; N], rng: &mut Rng) -> T {
    options[rng.index(N)]
}

/// Returns one of `options`, each with the same probability.
pub(super) fn any<T>(mut options: impl Iterator<Item = T> + Clone, rng: &mut Rng) -> Option<T> {
    let count = Some(options.clone().count()).filter(|count| *count > 0)?;
    options.nth(rng.index(count))
}

/// Returns a random subset of the fault kinds that the search may inject.
pub(super) fn draw_kinds<S: System>(runner: &Runner<'_, '_, S>, rng: &mut Rng) -> Vec<Kind> {
    let mut kinds = Vec::from_iter(runner.options.kinds.iter().copied().map(Kind::Of));
    let has_partitions = runner.options.partitions() != Partitions::None;
    kinds.extend((has_partitions && runner.peers() > 1).then_some(Kind::Partition));
    rng.shuffle(&mut kinds);
    kinds.truncate(1 + rng.index(kinds.len().max(1)));
    kinds
}

/// Returns the length of a run's delays. The protocol's timeouts are unknown, so it is of any order
/// of magnitude up to the scenario's duration.
fn draw_delay<S: System>(runner: &Runner<'_, '_, S>, rng: &mut Rng) -> Option<Duration> {
    let options = runner.options;
    let is_due = options.has_delays && (runner.totals.runs + 1).is_multiple_of(DELAYED_RUNS);
    let longest = options.duration.max(options.patience).min(LONGEST_TIMER);
    (is_due && runner.world.system.reads_clock())
        .then(|| longest / one_of([1, 3, 10, 30, 100, 1000], rng))
}

impl Strategy {
    /// Draws a strategy for the rest of the current run of `runner`.
    pub(super) fn draw<S: System>(
        runner: &Runner<'_, '_, S>,
        skips_ticks: bool,
        rng: &mut Rng,
    ) -> Self {
        let options = runner.options;
        let peers = runner.peers();
        let kinds = draw_kinds(runner, rng);
        let mut priorities = Vec::from_iter(0..peers * u32::from(rng.chance(0.15)));
        rng.shuffle(&mut priorities);
        let steps = match runner.run.cues.is_empty() {
            true => peers * one_of([5, 10, 20, 60], rng),
            false if skips_ticks => peers * one_of([1, 1, 2, 4, 8], rng),
            false => peers * one_of([2, 4, 6, 8, 16], rng),
        };
        let budget = u64::from(options.max_faults);
        Self {
            steps,
            max_faults: one_of([budget, budget, rng.below(budget + 1)], rng),
            kinds,
            hold_chance: one_of([0.0, 0.1, 0.2, 0.35, 0.5], rng),
            hold_group: match rng.chance(0.5) {
                true => HoldGroup::Interruption,
                false => one_of(
                    [HoldGroup::Single, HoldGroup::Handler, HoldGroup::Link],
                    rng,
                ),
            },
            hold_seed: rng.bits(),
            first_prompt: runner.run.cues.len() as u32 * u32::from(rng.chance(0.9)),
            interrupt_chance: one_of([0.0, 0.0, 0.05, 0.3], rng),
            focus: runner.run.cues.last().map_or(0, |cue| cue.peer),
            focus_chance: one_of([0.0, 0.5, 0.7], rng),
            weights: [
                one_of([1, 4, 12], rng),
                4,
                one_of([1, 4, 16], rng),
                one_of([4, 100, 100], rng),
                one_of([2, 4, 8], rng),
                one_of([0, 1, 2], rng) * if skips_ticks { 4 } else { 1 },
            ],
            priorities,
            demote_chance: f64::from(one_of([1, 2, 4], rng)) / f64::from(steps).min(40.0),
            is_timely: !options.is_replayable && rng.chance(0.5),
            skips_ticks,
            ticks: 0,
            ends_partitioned: skips_ticks
                && options.partitions() == Partitions::Any
                && peers > 2
                && runner.at_rest.is_some(),
            delay: draw_delay(runner, rng),
        }
    }

    /// Returns the next event, unless the run is over.
    pub(super) fn next<S: System>(
        &mut self,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<Cue> {
        let started = runner.run.cues.len() as u32;
        let (peer, act) = if started < runner.peers() {
            (started, Act::Start)
        } else if let Some(tick) = self.next_tick(runner, rng) {
            tick
        } else if self.steps == 0 {
            let can_fail = runner.run.faults.total() < u64::from(runner.options.max_faults);
            (core::mem::take(&mut self.ends_partitioned) && can_fail).then_some(())?;
            let mut partition = self.partition(runner, rng);
            partition.is_lasting = true;
            (0, Act::Partition(partition.into()))
        } else if let Some(wait) = self.wait(runner, rng) {
            (0, wait)
        } else {
            self.steps -= 1;
            let first = (rng.chance(self.interrupt_chance)).then(|| self.interrupt(runner, rng));
            (first.flatten())
                .or_else(|| self.prompt(runner, rng))
                .or_else(|| self.interrupt(runner, rng))?
        };
        let mut cue = Cue::drawn(peer, act, rng);
        if runner.options.is_replayable {
            cue.salt = 0;
        }
        Some(cue)
    }

    fn wait<S: System>(&self, runner: &Runner<'_, '_, S>, rng: &mut Rng) -> Option<Act> {
        let delay = self.delay.filter(|_| rng.chance(DELAY_CHANCE))?;
        let nanos = runner.affordable_delay(delay).as_nanos() as u64;
        let is_delay = true;
        Some(Act::Wait { nanos, is_delay })
    }

    /// Returns the next timer of a peer that has just ticked.
    fn next_tick<S: System>(
        &mut self,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<(u32, Act)> {
        let run = &runner.run;
        let ticks = core::mem::take(&mut self.ticks);
        // With messages in flight, each further timer would be a fault.
        if !(self.skips_ticks && run.has_ticked && run.in_flight.is_empty()) || ticks == MAX_TICKS {
            return None;
        }
        let peer = run.cues.last()?.peer;
        // Ticks that emit events would otherwise reach `MAX_EMITTED` even in a short run.
        if runner.local(peer).told.len() > MAX_EMITTED / 4 {
            return None;
        }
        self.ticks = ticks + 1;
        self.timer(peer..peer + 1, runner, rng)
    }

    fn is_held(&self, flight: &InFlight) -> bool {
        let parts = match self.hold_group {
            HoldGroup::Single => [flight.origin.cue, flight.to, flight.origin.nth],
            HoldGroup::Handler => [flight.origin.cue, 0, 0],
            HoldGroup::Link => [flight.from, flight.to, 0],
            HoldGroup::Interruption => return flight.origin.cue < self.first_prompt,
        };
        let which = parts
            .into_iter()
            .fold(0, |all, it| all << 20 ^ u64::from(it));
        flight.origin.cue < self.first_prompt
            || Rng::new(self.hold_seed ^ which).chance(self.hold_chance)
    }

    /// Chooses a message that is not held back. With priorities, a request competes with messages.
    fn prompt<S: System>(
        &mut self,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<(u32, Act)> {
        let in_flight = &runner.run.in_flight;
        let arriving = (0..in_flight.len()).filter(|at| runner.can_arrive(*at));
        if self.priorities.is_empty() {
            let at = any(arriving.filter(|at| !self.is_held(&in_flight[*at])), rng)?;
            return Some(deliver(runner, at, rng));
        }
        let (rank, event) = self
            .priorities
            .iter()
            .enumerate()
            .find_map(|(rank, peer)| {
                let own = arriving.clone().filter(|at| in_flight[*at].to == *peer);
                let can_request = runner.local(*peer).up && runner.has_request(*peer);
                let event = match any(own.map(Some).chain(can_request.then_some(None)), rng)? {
                    Some(at) => deliver(runner, at, rng),
                    None => (*peer, Act::Ask),
                };
                Some((rank, event))
            })?;
        if rng.chance(self.demote_chance) {
            self.priorities[rank..].rotate_left(1);
        }
        Some(event)
    }

    /// Chooses any event other than a prompt message.
    fn interrupt<S: System>(
        &mut self,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<(u32, Act)> {
        if self.hold_group == HoldGroup::Link && rng.chance(0.3) {
            self.hold_seed = rng.bits();
        }
        let focus = rng
            .chance(self.focus_chance)
            .then_some(self.focus..self.focus + 1);
        let event = (focus.and_then(|focus| self.weighted(focus, runner, rng)))
            .or_else(|| self.weighted(0..runner.peers(), runner, rng))?;
        self.focus = event.0;
        if self.hold_group == HoldGroup::Interruption && rng.chance(0.5) {
            self.first_prompt = runner.run.cues.len() as u32 + 1;
        }
        Some(event)
    }

    /// Chooses an interruption at one of `peers`.
    fn weighted<S: System>(
        &self,
        peers: Range<u32>,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<(u32, Act)> {
        let mut weights = self.weights;
        loop {
            let mut rest = rng.below(Some(weights.iter().sum()).filter(|sum| *sum > 0)?);
            let index = weights.iter().position(|weight| {
                let is_chosen = rest < *weight;
                rest = rest.saturating_sub(*weight);
                is_chosen
            })?;
            if let Some(event) = self.choose(CHOICES[index], peers.clone(), runner, rng) {
                return Some(event);
            }
            weights[index] = 0;
        }
    }

    fn choose<S: System>(
        &self,
        choice: Choice,
        peers: Range<u32>,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<(u32, Act)> {
        let run = &runner.run;
        let up = peers.clone().filter(|peer| runner.local(*peer).up);
        let is_own = |at: &usize| peers.contains(&run.in_flight[*at].to);
        let arriving = (0..run.in_flight.len()).filter(|at| is_own(at) && runner.can_arrive(*at));
        match choice {
            Choice::Release => Some(deliver(runner, any(arriving, rng)?, rng)),
            Choice::Ask => Some((any(up.filter(|it| runner.has_request(*it)), rng)?, Act::Ask)),
            Choice::Timer if run.in_flight.is_empty() => self.timer(peers.clone(), runner, rng),
            Choice::Restart => {
                let peer = any((0..runner.peers()).filter(|it| runner.can_start(*it)), rng)?;
                let broken = runner.broken_stream(peer);
                Some(broken.map_or((peer, Act::Start), |at| deliver(runner, at, rng)))
            }
            Choice::Heal => run.partition.as_ref().map(|_| (0, Act::Heal)),
            Choice::Fault if run.faults.total() < self.max_faults => {
                let fail = |act: fn(_) -> Act, rng: &mut Rng| {
                    let at = any(
                        arriving.clone().filter(|at| run.in_flight[*at].can_fail),
                        rng,
                    )?;
                    Some((run.in_flight[at].to, act(run.in_flight[at].origin)))
                };
                match rng.pick(&self.kinds)? {
                    Kind::Of(InjectedFault::Lost) => fail(Act::Lose, rng),
                    Kind::Of(InjectedFault::Copied) => fail(Act::Copy, rng),
                    Kind::Of(InjectedFault::Crash) => Some((any(up, rng)?, Act::Crash)),
                    Kind::Of(InjectedFault::Early) => self.timer(peers.clone(), runner, rng),
                    Kind::Partition => {
                        Some((0, Act::Partition(self.partition(runner, rng).into())))
                    }
                }
            }
            Choice::Timer | Choice::Fault => None,
        }
    }

    fn partition<S: System>(&self, runner: &Runner<'_, '_, S>, rng: &mut Rng) -> Partition {
        let peers = runner.peers();
        let in_flight = &runner.run.in_flight;
        if self.skips_ticks && rng.chance(0.6) {
            let sender = rng.pick(in_flight).map(|flight| flight.from);
            let peer = sender.unwrap_or_else(|| rng.below(u64::from(peers)) as u32);
            return Partition::isolating(
                peer,
                peers,
                runner.options.partitions() == Partitions::Any,
            );
        }
        Partition::draw(peers, runner.options.partitions(), rng)
    }

    fn timer<S: System>(
        &self,
        peers: Range<u32>,
        runner: &Runner<'_, '_, S>,
        rng: &mut Rng,
    ) -> Option<(u32, Act)> {
        let is_timely = self.is_timely;
        let (peer, timer) = if is_timely && rng.chance(0.8) {
            runner.next_timer().map(|(_, peer, timer)| (peer, timer))?
        } else {
            let has_more = |than: usize| move |it: &u32| runner.local(*it).timers.len() > than;
            // A peer that sets a timer for each heartbeat would otherwise accumulate `MAX_TIMERS`.
            let crowded = (0..runner.peers()).filter(has_more(MAX_TIMERS / 2));
            let peer = any(crowded, rng).filter(|_| rng.chance(0.9));
            let peer = peer.or_else(|| any(peers.filter(has_more(0)), rng))?;
            (peer, any(runner.local(peer).timers.enabled(), rng)?)
        };
        if runner.run.timers[peer as usize][timer as usize] > LONGEST_TIMER {
            return None;
        }
        Some((
            peer,
            Act::Fire {
                timer,
                is_timely,
                is_early: true,
            },
        ))
    }
}

/// Delivers the message at the index `at`, or may lose it if its sender has crashed.
fn deliver<S: System>(runner: &Runner<'_, '_, S>, at: usize, rng: &mut Rng) -> (u32, Act) {
    let flight = &runner.run.in_flight[at];
    match runner.can_be_cut_off(at) && rng.chance(0.5) {
        true => (flight.to, Act::Lose(flight.origin)),
        false => (flight.to, Act::Deliver(flight.origin)),
    }
}
