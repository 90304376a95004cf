//! Settling, the final phase of a run: faults stop, messages arrive immediately, and timers fire on
//! time.
//!
//! The at-rest invariants are evaluated whenever no message is in flight. A run violates them if
//!
//! - it is quiescent, and they do not hold;
//! - it repeats a state, with no random choice in between, and they have not held since; or
//! - they have not held for [a long time](Streak::is_long). This covers heartbeats that are
//!   numbered or read the clock.
//!
//! While they hold, a run continues up to [`Runner::until`], unless it repeats a state.

use core::time::Duration;
use std::collections::HashMap;

use peerglass_core::Rng;

use super::burst::Burst;
use super::runner::{Runner, Stop};
use crate::gap::Gap;
use crate::internal::script::{Act, Cue};
use crate::row::Fingerprint;
use crate::system::System;

/// A run that repeats no state fails once an invariant has stayed violated for `STALL_FIRINGS`
/// timer firings per peer, and for `STALL_FACTOR` times the longest pending timer.
const STALL_FIRINGS: u32 = 100;
const STALL_FACTOR: u32 = 10;
/// The timer firings per peer for which an invariant must hold before a run ends without becoming
/// quiescent.
const CONFIRMING_FIRINGS: u32 = 3;
/// The maximum number of timer firings per peer that a counterexample shows of a stalled run.
const SHOWN_FIRINGS: u32 = 20;
/// A run that needs more events to settle stays undecided.
const MAX_EVENTS: usize = 50_000;

/// A violation of an at-rest invariant.
pub(super) struct Stuck {
    /// The description of the violation.
    pub(super) says: String,
    /// The time at which the violation began.
    pub(super) since: Duration,
    /// The number of cues before the run began to settle.
    pub(super) cues: usize,
    /// The number of events that show the violation. From the index `cycle` on, they repeat
    /// forever.
    pub(super) events: usize,
    pub(super) cycle: Option<usize>,
    /// The first event of the stall, if the run makes no progress but repeats no state.
    pub(super) stall: Option<usize>,
}

/// A period during which an invariant has been continuously violated, or has continuously held.
#[derive(Default)]
struct Streak {
    is_violated: bool,
    /// The event count at the start of the streak.
    start: usize,
    /// The time at the start of the streak.
    since: Duration,
    /// The event count at which a counterexample for a stall ends. It includes the first few timers
    /// that send a message, to illustrate the stall.
    events: usize,
    /// The number of timer firings near the start of the streak that sent a message.
    sending: u32,
    /// Set if the counterexample should extend to the latest of those firings.
    is_shown: bool,
    /// The minimum duration of a violation that counts as a stall.
    timeout: Duration,
    /// The number of timers that fired during the streak, and the time that they took.
    firings: u32,
    time: Duration,
    /// The states since the last random outcome, each with the event count at which it occurred.
    seen: HashMap<(Fingerprint, Vec<Vec<Duration>>), usize>,
}

impl Streak {
    /// Returns whether the streak has lasted long enough. The first condition covers timers with
    /// unbounded backoff, which would overflow before they have fired often enough.
    fn is_long(&self, peers: u32) -> bool {
        self.time >= self.timeout.saturating_mul(STALL_FIRINGS)
            || (self.time >= self.timeout && self.firings >= STALL_FIRINGS * peers)
    }
}

impl<S: System> Runner<'_, '_, S> {
    /// Lets the run settle, if there are at-rest invariants or it has to last longer.
    pub(super) fn settle(&mut self) -> Result<(), Stop<S::Error>> {
        if self.expects_cycle {
            self.judge_cycle(self.run.cues.len())?;
        }
        let mut is_late = false;
        match self.run_without_faults(&mut is_late) {
            Err(Stop::Cut(Some(gap))) if is_late && self.is_due_to_length(gap) => {
                self.totals.late_cuts.insert(gap);
                Ok(())
            }
            ended => ended,
        }
    }

    /// Returns whether a run can reach this limit merely by lasting long.
    fn is_due_to_length(&self, gap: Gap) -> bool {
        match gap {
            Gap::Timers | Gap::Emitted | Gap::Duration => true,
            // A message storm leaves the at-rest invariants undecided, however late it begins.
            Gap::EqualMessages | Gap::Livelock => self.at_rest.is_none(),
            _ => false,
        }
    }

    /// Settles the run. Sets `is_late` once it has gone further than is needed to repeat the saved
    /// counterexample ([`Runner::saved_until`]).
    fn run_without_faults(&mut self, is_late: &mut bool) -> Result<(), Stop<S::Error>> {
        if self.at_rest.is_none() && self.until.is_zero() {
            return Ok(());
        }
        let is_repeated = self.saved_until == Some(Duration::ZERO);
        *is_late = is_repeated && self.at_rest.is_none();
        // The script alone must decide how the run ends.
        let rng = &mut Rng::new(0);
        let mut streak = Streak::default();
        let cues = self.run.cues.len();
        let mut end = self.run.events + MAX_EVENTS;
        self.recover(rng)?;
        // A missed request exempts the run from the at-rest invariants, but not from the others.
        let is_evaluated = self.at_rest.is_some() && !self.world.has_missed_request(&self.run.row);
        if !is_evaluated && self.until.is_zero() {
            return Ok(());
        }
        *is_late = is_repeated && !is_evaluated;
        while self.run.events < end {
            self.run.visits.clear();
            if !self.deliver_all(rng)? {
                if is_evaluated && self.next_timer().is_none() {
                    if !core::mem::replace(&mut self.keeps_visits, true) {
                        // Only a repetition of the run can show where its cycle begins.
                        let script = self.run.cues[..cues].to_vec();
                        self.follow(script.iter().map(Some), &mut Vec::new())?;
                        return self.run_without_faults(is_late);
                    }
                    self.judge_circulation(cues, rng)?;
                }
                // Messages that circulate keep the timers from firing.
                if is_evaluated || self.timer_due_by(self.until).is_some() {
                    break;
                }
                return Ok(());
            }
            let says = match is_evaluated {
                true => self.evaluate_at_rest().map_err(Stop::Failed)?,
                false => None,
            };
            if says.is_some() != streak.is_violated {
                streak = self.streak(says.is_some());
            }
            if let Some(says) = says {
                let stuck = self.verdict(says, cues, &mut streak);
                if let Some(stuck) = stuck.map_err(Stop::Failed)? {
                    return Err(Stop::Stuck(stuck));
                }
            }
            let Some((left, peer, timer)) = self.next_timer() else {
                return Ok(());
            };
            let is_confirmed = !streak.is_violated
                && (!is_evaluated || streak.firings >= CONFIRMING_FIRINGS * self.peers());
            if is_confirmed {
                let next = self.run.now.saturating_add(left);
                let is_over = |until: Duration| until.is_zero() || next > until;
                let is_spent = self.run.events >= self.until_events;
                if is_spent || is_over(self.until) || self.repetition(&mut streak).is_some() {
                    return Ok(());
                }
                *is_late |= self.saved_until.is_some_and(is_over);
                if self.run.events >= self.options.max_events {
                    return Err(Stop::Cut(Some(Gap::Duration)));
                }
                end = self.run.events + MAX_EVENTS;
            }
            streak.time = streak.time.saturating_add(left);
            streak.firings += 1;
            self.perform(Cue::drawn(peer, Act::timely(timer, false), rng))?;
            if self.run.has_sent && streak.firings <= SHOWN_FIRINGS * self.peers() {
                streak.sending += 1;
                streak.is_shown = streak.sending <= self.peers();
            }
        }
        Err(Stop::Cut(Some(Gap::Livelock)))
    }

    fn streak(&self, is_violated: bool) -> Streak {
        let longest = self.run.timers.iter().flatten().max().copied();
        let timeout = longest.unwrap_or_default().saturating_mul(STALL_FACTOR);
        Streak {
            is_violated,
            start: self.run.events,
            since: self.run.now,
            timeout: timeout.max(self.options.patience),
            ..Streak::default()
        }
    }

    /// Restarts the peers, heals the partition unless it may be permanent, and makes the remaining
    /// requests.
    fn recover(&mut self, rng: &mut Rng) -> Result<(), Stop<S::Error>> {
        let peers = self.peers();
        let partition = self.run.partition.as_ref();
        if partition.is_some_and(|it| self.world.must_heal(&self.run.row, it)) {
            self.perform(Cue::drawn(0, Act::Heal, rng))?;
        }
        for peer in 0..peers {
            self.close_streams(peer, rng)?;
            self.perform(Cue::drawn(peer, Act::Start, rng))?;
        }
        for peer in 0..peers {
            while self.perform(Cue::drawn(peer, Act::Ask, rng))? {}
        }
        Ok(())
    }

    /// Delivers messages in the order of sending. Returns `true` once none is left, and `false` if
    /// they circulate.
    pub(super) fn deliver_all(&mut self, rng: &mut Rng) -> Result<bool, Stop<S::Error>> {
        let mut burst = Burst::new(self.peers());
        while !self.run.in_flight.is_empty() {
            if burst.circulates(self.run.row.key())? {
                return Ok(false);
            }
            self.deliver(0, rng)?;
        }
        Ok(true)
    }

    /// Refuses the remaining stream messages to `peer`, if it is down, so that it can restart.
    pub(super) fn close_streams(&mut self, peer: u32, rng: &mut Rng) -> Result<(), Stop<S::Error>> {
        while let Some(index) = self.broken_stream(peer) {
            self.deliver(index, rng)?;
        }
        Ok(())
    }

    fn deliver(&mut self, index: usize, rng: &mut Rng) -> Result<(), Stop<S::Error>> {
        let flight = self.run.in_flight[index];
        let mut cue = Cue::drawn(flight.to, Act::Deliver(flight.origin), rng);
        let is_down = !self.local(cue.peer).up;
        let had_choice = self.run.has_choice;
        if is_down {
            // The sender always learns that the peer is unreachable.
            cue.outcome = 1;
        }
        self.perform(cue)?;
        self.run.has_choice &= had_choice || !is_down;
        Ok(())
    }

    /// Returns the violation, if it is final. `cues` is the number of cues before settling began.
    fn verdict(
        &mut self,
        mut says: String,
        cues: usize,
        streak: &mut Streak,
    ) -> Result<Option<Stuck>, S::Error> {
        let mut events = self.run.events;
        if streak.firings <= CONFIRMING_FIRINGS * self.peers()
            || core::mem::take(&mut streak.is_shown)
        {
            streak.events = events;
        }
        let mut cycle = None;
        let mut stall = None;
        if !self.is_at_rest()? {
            cycle = self.repetition(streak);
            if cycle.is_none() {
                if !streak.is_long(self.peers()) {
                    return Ok(None);
                }
                let seconds = streak.time.as_secs_f64();
                says = format!(
                    "{says}; it is still violated after {seconds:.0} s, which `progress_within` can extend"
                );
                (events, stall) = (streak.events, Some(streak.start));
            }
        }
        Ok(Some(Stuck {
            says,
            since: streak.since,
            cues,
            events,
            cycle,
            stall,
        }))
    }

    /// Returns the event count at which the run was last in its current state, provided that there
    /// was no random choice since.
    fn repetition(&mut self, streak: &mut Streak) -> Option<usize> {
        if core::mem::take(&mut self.run.has_choice) {
            streak.seen.clear();
        }
        let state = (self.run.row.key(), self.run.timers.clone());
        streak.seen.insert(state, self.run.events)
    }

    /// Returns whether no timer can change anything.
    pub(super) fn is_at_rest(&mut self) -> Result<bool, S::Error> {
        if !self.world.system.hooks().has_comparable_states() {
            return Ok(self.next_timer().is_none());
        }
        self.world.is_at_rest(&self.run.row)
    }

    /// Returns the earliest timer, if it is due no later than `at`.
    pub(super) fn timer_due_by(&self, at: Duration) -> Option<(Duration, u32, u32)> {
        (self.next_timer()).filter(|(delay, ..)| self.run.now.saturating_add(*delay) <= at)
    }

    /// Returns the earliest timer's remaining delay, peer and index.
    pub(super) fn next_timer(&self) -> Option<(Duration, u32, u32)> {
        let of_peer = |peer: u32| {
            let left = &self.run.timers[peer as usize];
            let enabled = self.local(peer).timers.enabled();
            enabled.map(move |timer| (left[timer as usize], peer, timer))
        };
        (0..self.peers()).flat_map(of_peer).min()
    }
}
