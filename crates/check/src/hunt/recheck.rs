//! [`recheck`]: looks for a recorded bug in a protocol that has changed since.
//!
//! A script identifies messages and timers by position, and one additional message shifts the
//! positions. A passing run thus shows only that the bug is not where it was. There are three
//! attempts:
//!
//! 1. the script as it is;
//! 2. the script with each message and timer chosen by its text. Messages of new kinds arrive at
//!    once, so that a new handshake completes, and the run then lasts as long as the scenario,
//!    and until its pending timers have fired, within an event budget;
//! 3. if the protocol acts differently or draws random numbers: the same with other numbers, and
//!    random runs with the script's faults.
//!
//! If some events are not enabled, and positions have shifted or kinds of messages have been
//! replaced, the result has [`Gap::Outdated`].

use core::time::Duration;
use std::collections::BTreeSet;

use peerglass_core::Rng;

use super::burst::Burst;
use super::conclusion::conclude;
use super::explorer::Explorer;
use super::options::Hunt;
use super::runner::{InFlight, Runner, Stop};
use super::shrink::shrink;
use super::strategy::LONGEST_TIMER;
use crate::gap::Gap;
use crate::internal::script::{Act, Cue, Origin};
use crate::partition::Partitions;
use crate::search::report::{Aborted, Exploration};
use crate::system::{InjectedFault, Invariant, System};

/// The event budget of the third attempt.
const VARIED_STEPS: u64 = 10_000;
/// The maximum number of additional timers to fire before one cue. Beyond it, the run is cut.
const MAX_INSERTED: usize = 1000;
/// The number of times that a run is extended to its last pending timer, which may set another.
const TIMER_ROUNDS: usize = 3;
/// The event budget of those extensions. A heartbeat can fire a million times before a daily timer.
const TIMER_EVENTS: usize = 5_000;

/// A counterexample, with the texts of `Hooks::message_text` and `Hooks::timer_text`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Recorded {
    /// The events.
    pub cues: Vec<Cue>,
    /// The message or timer of each cue, if it has one.
    pub inputs: Vec<Option<String>>,
    /// All messages that were sent.
    pub sent: Vec<String>,
    /// The time from which an at-rest invariant was violated. Each run lasts at least this long.
    pub violated_from: Duration,
    /// Set if the last cues are a livelock's cycle, as in a counterexample of the model checker.
    pub ends_in_cycle: bool,
}

/// Replays `recorded` and similar runs. The fault settings in `options` are ignored.
/// [`Exploration::skipped`] lists the cues that were not enabled.
///
/// # Errors
///
/// Fails if a handler or an invariant returns an error.
pub fn recheck<'l, S: System>(
    system: &S,
    options: &Hunt,
    recorded: &Recorded,
    always: Invariant<'l, S>,
    at_rest: Option<Invariant<'l, S>>,
) -> Result<Exploration<S>, Aborted<S>> {
    let mut options = with_faults_of(&recorded.cues, options.clone());
    options.duration = options.duration.max(recorded.violated_from);
    let mut runner = Runner::new(system, &options, always, at_rest);
    runner.is_limited = true;
    runner.saved_until = Some(recorded.violated_from);
    runner.keeps_visits = recorded.ends_in_cycle;
    runner.expects_cycle = recorded.ends_in_cycle;
    let mut matcher = Matcher::new(recorded);
    let mut skipped = Vec::new();
    let mut stop = runner.repeat(&recorded.cues, &mut skipped).err();
    runner.count_run();
    if stop.is_none() {
        runner.sample();
        // The states of a run that was cut would count against the memory of the next.
        runner.is_limited = runner.totals.late_cuts.is_empty();
        stop = matcher.follow(&mut runner, None).err();
    }
    if stop.is_none() {
        runner.sample();
    }
    runner.is_limited = false;
    let mut cues = runner.script(stop.as_ref());
    if stop.is_none() && (matcher.differs || matcher.has_choice || !skipped.is_empty()) {
        let missed = matcher.skipped.clone();
        let has_shifted = matcher.has_shifted;
        let has_new_kind = matcher.has_new_kind;
        match vary(&mut runner, &mut matcher) {
            Ok(()) => {
                let is_outdated = (has_shifted && !missed.is_empty())
                    || (has_new_kind && lacks_kind(&runner, recorded, &missed));
                runner
                    .world
                    .gaps
                    .extend(is_outdated.then_some(Gap::Outdated));
            }
            Err(found) => {
                let (shrunk_stop, shrunk_cues) = shrink(&mut runner, found);
                (stop, cues) = (Some(shrunk_stop), shrunk_cues);
            }
        }
    }
    let mut explored = conclude(&mut runner, stop, cues)?;
    explored.skipped = skipped;
    Ok(explored)
}

/// Returns whether one of the `missed` cues needs a kind of message that no run has sent.
fn lacks_kind<S: System>(
    runner: &Runner<'_, '_, S>,
    recorded: &Recorded,
    missed: &[usize],
) -> bool {
    let texts = (runner.world.messages()).map(|it| runner.world.system.hooks().message_text(it));
    let sent: BTreeSet<String> = texts.map(|text| kind(&text).to_owned()).collect();
    let is_message = |index: &&usize| recorded.cues[**index].act.clone().origin_mut().is_some();
    let messages = missed.iter().filter(is_message);
    let mut inputs = messages.filter_map(|index| recorded.inputs.get(*index)?.as_deref());
    inputs.any(|text| !sent.contains(kind(text)))
}

/// Allows as many faults as `cues` have, and of the same kinds.
fn with_faults_of(cues: &[Cue], mut options: Hunt) -> Hunt {
    (options.max_faults, options.kinds, options.has_partitions) = (0, Vec::new(), false);
    options.has_delays = cues.iter().any(|it| matches!(it.act, Act::Wait { .. }));
    let mut crashed = BTreeSet::new();
    for cue in cues {
        let is_cut_off = |origin: &Origin| {
            let sender = cues.get(origin.cue as usize);
            sender.is_some_and(|sender| crashed.contains(&sender.peer))
        };
        match &cue.act {
            Act::Lose(origin) if !is_cut_off(origin) => options.kinds.push(InjectedFault::Lost),
            Act::Copy(_) => options.kinds.push(InjectedFault::Copied),
            Act::Fire { is_early: true, .. } => options.kinds.push(InjectedFault::Early),
            Act::Crash => {
                crashed.insert(cue.peer);
                options.kinds.push(InjectedFault::Crash);
            }
            Act::Partition(partition) => {
                options.has_partitions |= partition.is_lasting;
                options.model.partitions = Partitions::Healing;
            }
            _ => continue,
        }
        options.max_faults += 1;
    }
    options
}

/// Makes the third attempt of the module's list: other random numbers, and random runs.
fn vary<S: System>(
    runner: &mut Runner<'_, '_, S>,
    matcher: &mut Matcher<'_>,
) -> Result<(), Stop<S::Error>> {
    runner.expects_cycle = false;
    let mut explorer = Explorer::new(0);
    let mut rng = Rng::new(0);
    let end = runner.totals.steps + VARIED_STEPS;
    let has_rested = runner.totals.has_rested;
    let has_choice = matcher.has_choice;
    while runner.totals.steps < end {
        let ended = match has_choice && rng.chance(0.5) {
            true => matcher.follow(runner, Some(&mut rng)),
            false => explorer.run(runner),
        };
        runner.count_run();
        ended.or_else(|stop| runner.record_cut(stop))?;
        runner.sample();
    }
    runner.totals.has_rested = has_rested;
    Ok(())
}

/// Matches a recorded run against the current protocol.
struct Matcher<'r> {
    recorded: &'r Recorded,
    /// The kinds of the recorded messages.
    kinds: BTreeSet<&'r str>,
    /// The indices of the cues that were not enabled.
    skipped: Vec<usize>,
    /// Set if a message or a timer is new, or has a different text.
    differs: bool,
    /// Set if a message has moved to a later position among those that its cue sends.
    has_shifted: bool,
    /// Set if the protocol sent a kind of message that the recorded run lacks.
    has_new_kind: bool,
    /// Set if a handler made a random choice.
    has_choice: bool,
}

impl<'r> Matcher<'r> {
    fn new(recorded: &'r Recorded) -> Self {
        Self {
            recorded,
            kinds: recorded.sent.iter().map(|text| kind(text)).collect(),
            skipped: Vec::new(),
            differs: false,
            has_shifted: false,
            has_new_kind: false,
            has_choice: false,
        }
    }

    /// Follows the recorded run by its texts. `rng` replaces some of its random numbers.
    fn follow<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
        mut rng: Option<&mut Rng>,
    ) -> Result<(), Stop<S::Error>> {
        let recorded = self.recorded;
        let mut skipped = Vec::new();
        let is_exact = rng.is_none();
        let redrawing = rng.as_mut().map_or(0.0, |rng| rng.unit());
        let adapt = &mut |runner: &mut Runner<'_, '_, S>, index: usize, cue: &mut Cue| {
            if let Some(rng) = &mut rng
                && rng.chance(redrawing)
            {
                *cue = Cue::drawn(cue.peer, cue.act.clone(), rng);
            }
            self.adapt(runner, index, cue)
        };
        runner.until = match runner.totals.late_cuts.is_empty() {
            true => runner.options.duration,
            // Another long run would spend the budget on reaching the same limit.
            false => recorded.violated_from,
        };
        runner.follow_with(recorded.cues.iter().map(Some), &mut skipped, adapt)?;
        self.deliver_new(runner)?;
        self.has_choice |= runner.run.has_choice;
        self.skipped = skipped;
        // The bug may now appear only after further messages or timers.
        match is_exact {
            true => outlast_timers(runner),
            false => runner.finish(),
        }
    }

    fn adapt<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
        index: usize,
        cue: &mut Cue,
    ) -> Result<(), Stop<S::Error>> {
        self.deliver_new(runner)?;
        if let Act::Wait { nanos, is_delay } = &mut cue.act
            && core::mem::take(is_delay)
        {
            *nanos = self.outlast_new_timers(runner, Duration::from_nanos(*nanos))?;
        }
        let Some(Some(text)) = self.recorded.inputs.get(index) else {
            return Ok(());
        };
        if let Some(origin) = cue.act.origin_mut() {
            let mut recorded = self.recorded.cues[index].act.clone();
            let sender = recorded.origin_mut().map(|it| it.cue as usize);
            if let Some(sender) = sender.and_then(|it| self.recorded.cues.get(it)) {
                self.find_message(runner, [sender.peer, cue.peer], text, origin);
            }
        } else if cue.peer < runner.peers() {
            self.find_timer(runner, text, cue)?;
        }
        Ok(())
    }

    /// Delivers the messages of kinds that the recorded run does not have. The bug may appear only
    /// after them, so delivery continues until they stop or circulate.
    fn deliver_new<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
    ) -> Result<(), Stop<S::Error>> {
        let mut burst = Burst::new(runner.peers());
        while !burst.circulates(runner.run.row.key())? {
            let is_new = |(index, flight): &(usize, &InFlight)| {
                runner.can_arrive(*index) && !self.kinds.contains(kind(&text_of(runner, flight)))
            };
            let Some((_, flight)) = runner.run.in_flight.iter().enumerate().find(is_new) else {
                return Ok(());
            };
            self.differs = true;
            self.has_new_kind = true;
            runner.perform(Cue::new(flight.to, Act::Deliver(flight.origin), 0, 0))?;
        }
        Ok(())
    }

    /// Fires the timers that would now end a delay of this `time`. Returns its remaining nanoseconds.
    fn outlast_new_timers<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
        time: Duration,
    ) -> Result<u64, Stop<S::Error>> {
        let until = runner.run.now.saturating_add(time);
        let rest = |runner: &Runner<'_, '_, S>| (until - runner.run.now).as_nanos() as u64;
        for _ in 0..MAX_INSERTED {
            if runner.timer_due_by(until).is_some() {
                let (nanos, is_delay) = (rest(runner), true);
                runner.perform(Cue::new(0, Act::Wait { nanos, is_delay }, 0, 0))?;
            }
            let Some((_, peer, timer)) = runner.timer_due_by(until) else {
                return Ok(rest(runner));
            };
            self.differs = true;
            runner.perform(Cue::new(peer, Act::timely(timer, true), 0, 0))?;
            self.deliver_new(runner)?;
        }
        Err(Stop::Cut(Some(Gap::Duration)))
    }

    /// Points `origin` at the message on `link` that is most similar to `text`.
    fn find_message<S: System>(
        &mut self,
        runner: &Runner<'_, '_, S>,
        link: [u32; 2],
        text: &str,
        origin: &mut Origin,
    ) {
        let on_link = (runner.run.in_flight.iter()).filter(|it| [it.from, it.to] == link);
        let texts = on_link.map(|flight| (flight.origin, text_of(runner, flight)));
        let alike = texts.filter(|(_, own)| kind(own) == kind(text));
        let best = alike.max_by_key(|(own_origin, own)| {
            let common = own.bytes().zip(text.bytes()).take_while(|(a, b)| a == b);
            let similarity = (own == text, common.count());
            (
                own_origin.cue == origin.cue,
                similarity,
                own_origin == origin,
            )
        });
        self.differs |= best.as_ref().is_none_or(|(_, own)| own != text);
        if let Some((found, _)) = best {
            self.has_shifted |= found.cue == origin.cue && found.nth > origin.nth;
            *origin = found;
        }
    }

    /// Makes `cue` fire the timer with this `text`, and fires those that have to precede it.
    fn find_timer<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
        text: &str,
        cue: &mut Cue,
    ) -> Result<(), Stop<S::Error>> {
        let earlier = cue.clone();
        let Act::Fire {
            timer, is_early, ..
        } = &mut cue.act
        else {
            return Ok(());
        };
        for _ in 0..MAX_INSERTED {
            let timers = &runner.local(cue.peer).timers;
            let system = runner.world.system;
            let has_text =
                |index: &u32| system.hooks().timer_text(timers.get(*index as usize)) == text;
            if let Some(found) = timers
                .enabled()
                .filter(has_text)
                .min_by_key(|index| index != timer)
            {
                self.differs |= found != *timer;
                *timer = found;
                return Ok(());
            }
            self.differs = true;
            if !(0..timers.len() as u32).any(|it| has_text(&it)) {
                return Ok(());
            }
            runner.perform(earlier.clone())?;
            match is_early {
                true => self.deliver_new(runner)?,
                false => _ = runner.deliver_all(&mut Rng::new(0))?,
            }
        }
        Err(Stop::Cut(Some(Gap::Duration)))
    }
}

/// Settles a run, and then lets the timers fire that are still pending.
fn outlast_timers<S: System>(runner: &mut Runner<'_, '_, S>) -> Result<(), Stop<S::Error>> {
    runner.settle()?;
    if !runner.totals.late_cuts.is_empty() {
        return Ok(());
    }
    runner.until_events = runner.run.events + TIMER_EVENTS;
    let ended = fire_pending(runner);
    runner.until_events = usize::MAX;
    // The scenario does not ask for this extra time, so a limit on a run's length is only a bound.
    let cuts = &mut runner.totals.late_cuts;
    cuts.retain(|gap| !matches!(gap, Gap::Duration | Gap::Emitted | Gap::Timers));
    ended
}

fn fire_pending<S: System>(runner: &mut Runner<'_, '_, S>) -> Result<(), Stop<S::Error>> {
    for _ in 0..TIMER_ROUNDS {
        let pending = runner.run.timers.iter().flatten().copied();
        let last = pending.filter(|left| *left <= LONGEST_TIMER).max();
        let Some(left) = last.filter(|_| runner.totals.late_cuts.is_empty()) else {
            break;
        };
        runner.until = runner.run.now.saturating_add(left);
        runner.settle()?;
    }
    Ok(())
}

fn text_of<S: System>(runner: &Runner<'_, '_, S>, flight: &InFlight) -> String {
    let message = &runner.world.packet(flight.packet).message;
    runner.world.system.hooks().message_text(message)
}

/// Returns the start of a message's text that names its kind: up to the end of the first word, or
/// for a dict such as `{'type': 'vote'}` of the second.
fn kind(text: &str) -> &str {
    let is_letter = |c: char| c.is_alphabetic() || c == '_';
    let mut end = 0;
    for _ in 0..=usize::from(text.starts_with('{')) {
        let Some(start) = text[end..].find(is_letter).map(|it| end + it) else {
            break;
        };
        end = (text[start..].find(|c| !is_letter(c))).map_or(text.len(), |it| start + it);
    }
    &text[..end]
}
