//! Delays: time that passes while messages are in flight.
//!
//! A delay ends before the first timer that has an effect, because a message that is later than
//! that is a fault. An *idle* timer, such as a poll of the clock, does nothing but perhaps set
//! itself again. It fires on time within the delay, and is no event of the run.

use core::time::Duration;

use super::runner::{Runner, Stop};
use crate::system::System;
use crate::world::{Action, Taken};

/// The most idle timers in one delay.
const MAX_IDLE: u32 = 2000;
/// Idle timers get this many steps, and then a third of all steps of the search.
const FREE_IDLE_STEPS: u64 = 5000;

impl<S: System> Runner<'_, '_, S> {
    /// Returns the part of `time` that the next delay can afford.
    pub(super) fn affordable_delay(&self, time: Duration) -> Duration {
        match self.totals.idle_steps < FREE_IDLE_STEPS + self.totals.steps / 3 {
            true => time,
            false => self.short_of_timers(time),
        }
    }

    /// Fires the idle timers that are due within `time`. Returns how much more of it can pass.
    pub(super) fn fire_idle_timers(&mut self, time: Duration) -> Result<Duration, Stop<S::Error>> {
        let until = self.run.now.saturating_add(time);
        // A replayed peer cannot try a handler and discard its result.
        let can_try = self.world.system.hooks().has_comparable_states();
        for _ in 0..MAX_IDLE * u32::from(can_try) {
            match self.timer_due_by(until) {
                Some((_, peer, timer)) if self.fire_if_idle(peer, timer)? => {}
                _ => break,
            }
        }
        Ok(self.short_of_timers(until - self.run.now))
    }

    fn short_of_timers(&self, time: Duration) -> Duration {
        let timers = self.run.timers.iter().flatten();
        timers.map(|left| *left / 10 * 9).fold(time, Duration::min)
    }

    fn fire_if_idle(&mut self, peer: u32, timer: u32) -> Result<bool, Stop<S::Error>> {
        let early = false;
        let action = Action::Fire { peer, timer, early };
        let step = match self.world.unordered_step(&self.run.row, action, 0) {
            Ok(step) if step.outcomes() > 0 && step.sent(0).is_empty() => step,
            Err(why) if self.world.system.hooks().is_interrupt(&why) => {
                return Err(Stop::Failed(why));
            }
            // An exception is an effect too.
            _ => return Ok(false),
        };
        let mut after = self.world.empty();
        step.take(&self.run.row, 0, &mut after);
        let (old, new) = (
            self.local(peer),
            self.world.local(after.peers[peer as usize]),
        );
        let fired = old.timers.get(timer as usize);
        let mut set = (old.timers.len() - 1..new.timers.len()).map(|it| new.timers.get(it));
        let is_unchanged = old.state == new.state && old.told.len() == new.told.len();
        if !is_unchanged || set.len() > 1 || set.any(|it| it != fired) {
            return Ok(false);
        }
        self.run.row = after;
        self.fire(peer as usize, timer as usize, true);
        self.run.timers[peer as usize].extend(step.delays(0));
        self.log.push(Taken::new(step, 0));
        self.totals.steps += 1;
        self.totals.idle_steps += 1;
        Ok(true)
    }
}
