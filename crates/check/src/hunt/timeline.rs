//! Runs that last as long as the scenario, with time passing equally at all peers.
//!
//! The other runs have a few dozen events. They miss bugs that take long to appear: a sequence
//! number that wraps, a lease that expires, a sender that gives up during a long partition, the end
//! of a long exchange. Here requests come at their scheduled times, timers fire on time, messages
//! arrive immediately, and faults have a start time and a duration.

use core::time::Duration;

use peerglass_core::Rng;

use super::burst::Burst;
use super::runner::{Runner, Stop};
use super::strategy::{Kind, any, draw_kinds};
use crate::gap::Gap;
use crate::internal::script::{Act, Cue};
use crate::partition::Partition;
use crate::system::{InjectedFault, System};

/// The ratio of events spent on short runs to events spent on full-length runs.
const SHORT_RATIO: u64 = 8;

/// Interleaves full-length runs with the short ones. The first full-length run has no faults.
pub(super) struct Timelines {
    rng: Rng,
    /// The total number of steps in full-length runs so far.
    steps: u64,
}

impl Timelines {
    pub(super) fn new(seed: u64) -> Self {
        let rng = Rng::new(!seed);
        Self { rng, steps: 0 }
    }

    pub(super) fn run_if_due<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
    ) -> Result<(), Stop<S::Error>> {
        let options = runner.options;
        let before = runner.totals.steps;
        let does_time_matter = runner.totals.has_timers || runner.world.system.reads_clock();
        let can_go_further = does_time_matter || runner.totals.has_unfinished;
        if options.duration.is_zero() || !can_go_further || before < self.steps * (SHORT_RATIO + 1)
        {
            return Ok(());
        }
        runner.is_limited = true;
        let has_faults = self.steps > 0 && options.max_faults > 0;
        let ended = runner.run_timeline(has_faults, &mut self.rng);
        runner.is_limited = false;
        self.steps += runner.totals.steps - before;
        runner.totals.injected.add(runner.run.faults);
        let (lasted, cut) = match ended {
            Ok(()) => (options.duration, None),
            Err(Stop::Cut(gap)) => (runner.run.now.min(options.duration), gap),
            Err(_) => return ended,
        };
        let runs = &mut runner.totals.long_runs;
        // The time limit ends the search. A run that it interrupts is counted only if it is the
        // first full-length run.
        if cut != Some(Gap::Interrupted) || runs.all == 0 {
            runs.all += 1;
            runs.whole += u64::from(ended.is_ok());
            runs.longest = runs.longest.max(lasted);
            runs.cut = runs.cut.or(cut);
        }
        // A message storm leaves the at-rest invariants undecided, and may begin only after the
        // short runs have ended.
        let is_storm = matches!(cut, Some(Gap::Livelock | Gap::EqualMessages));
        if is_storm && !has_faults && runner.at_rest.is_some() {
            runner.world.gaps.extend(cut);
        }
        Ok(())
    }
}

enum Planned {
    /// An event of the peer with this number, which is 0 for a partition and its end.
    Event(u32, Act),
    /// A fault of the next message.
    Message(InjectedFault),
}

impl<S: System> Runner<'_, '_, S> {
    /// Makes a run of the whole duration.
    fn run_timeline(&mut self, has_faults: bool, rng: &mut Rng) -> Result<(), Stop<S::Error>> {
        self.until = self.options.duration;
        self.begin()?;
        for peer in 0..self.peers() {
            self.perform(Cue::drawn(peer, Act::Start, rng))?;
        }
        let asks = self.options.asks.iter().filter(|(at, _)| *at <= self.until);
        let mut plan = Vec::from_iter(asks.map(|&(at, peer)| (at, Planned::Event(peer, Act::Ask))));
        if has_faults {
            plan.extend(self.draw_faults(rng));
        }
        plan.sort_by_key(|(at, _)| *at);
        let mut pending = Vec::new();
        for (at, planned) in plan {
            self.advance(at, &mut pending, rng)?;
            match planned {
                Planned::Event(peer, act) => _ = self.perform(Cue::drawn(peer, act, rng))?,
                Planned::Message(fault) => pending.push(fault),
            }
        }
        if !pending.is_empty() {
            self.advance(self.until, &mut pending, rng)?;
        }
        self.settle()
    }

    fn draw_faults(&self, rng: &mut Rng) -> Vec<(Duration, Planned)> {
        let kinds = draw_kinds(self, rng);
        let mut plan = Vec::new();
        for _ in 0..=rng.below(u64::from(self.options.max_faults)) {
            // Activity peaks right after a request, so half of the faults start at one.
            let ask = rng.pick(&self.options.asks).filter(|_| rng.chance(0.5));
            let at = match ask {
                Some((at, _)) => at.saturating_sub(Duration::from_nanos(1)).min(self.until),
                None => self.until.mul_f64(rng.unit()),
            };
            let part = rng.unit() / f64::from(1 << (2 * rng.below(4)));
            let end = at + (self.until - at).mul_f64(part);
            match rng.pick(&kinds) {
                Some(Kind::Of(InjectedFault::Crash)) => {
                    let peer = rng.below(u64::from(self.peers())) as u32;
                    plan.push((at, Planned::Event(peer, Act::Crash)));
                    plan.push((end, Planned::Event(peer, Act::Start)));
                }
                Some(Kind::Of(fault)) => plan.push((at, Planned::Message(*fault))),
                Some(Kind::Partition) => {
                    let partition = Partition::draw(self.peers(), self.options.partitions(), rng);
                    plan.extend(
                        (!partition.is_lasting).then_some((end, Planned::Event(0, Act::Heal))),
                    );
                    plan.push((at, Planned::Event(0, Act::Partition(partition.into()))));
                }
                None => {}
            }
        }
        plan
    }

    /// Performs all events that are due by `at`. The `pending` faults apply to the next messages.
    fn advance(
        &mut self,
        at: Duration,
        pending: &mut Vec<InjectedFault>,
        rng: &mut Rng,
    ) -> Result<(), Stop<S::Error>> {
        let mut burst = Burst::new(self.peers());
        while self.run.events < self.options.max_events {
            let due = self.timer_due_by(at);
            if self.run.in_flight.is_empty() {
                burst = Burst::new(self.peers());
            } else if burst.circulates(self.run.row.key())? {
                return match due {
                    Some(_) => Err(Stop::Cut(Some(Gap::Livelock))),
                    None => self.wait_until(at),
                };
            }
            let fire = |(_, peer, timer), is_early| (peer, Act::timely(timer, is_early));
            let arriving = (0..self.run.in_flight.len()).filter(|it| self.can_arrive(*it));
            let (peer, act) = match (any(arriving, rng).map(|it| self.run.in_flight[it]), due) {
                (Some(flight), _) => match (pending.pop_if(|_| flight.can_fail), due) {
                    (Some(InjectedFault::Lost), _) => (flight.to, Act::Lose(flight.origin)),
                    (Some(InjectedFault::Copied), _) => (flight.to, Act::Copy(flight.origin)),
                    (Some(InjectedFault::Early), Some(due)) => fire(due, true),
                    _ => (flight.to, Act::Deliver(flight.origin)),
                },
                (None, Some(due)) => fire(due, false),
                (None, None) => return self.wait_until(at),
            };
            self.perform(Cue::drawn(peer, act, rng))?;
        }
        Err(Stop::Cut(Some(Gap::Duration)))
    }

    fn wait_until(&mut self, at: Duration) -> Result<(), Stop<S::Error>> {
        let nanos = u64::try_from(at.saturating_sub(self.run.now).as_nanos()).unwrap_or(u64::MAX);
        if nanos > 0 {
            let is_delay = false;
            self.perform(Cue::new(0, Act::Wait { nanos, is_delay }, 0, 0))?;
        }
        Ok(())
    }
}
