//! [`hunt`]: a random search, for systems with too many states to visit.
//!
//! It makes runs in the checker's system model, and shares its cache of handler calls. A run is
//! recorded as a script of *cues*, one for each chosen event.
//!
//! Most runs are *short*, with a few dozen events. *Long* runs last for `Hunt::duration`, the
//! simulated time of the user's scenario. A run ends by *settling*: faults stop, and messages and
//! timers are handled on time. A *tick* is a timer that only sets another timer and sends nothing.
//! A timer is *timely* if its delay passes at all peers, not only at its own. Messages *circulate*
//! if they keep arriving without leading to a new state. A message in flight is an `InFlight`,
//! whose `Origin` names the cue that sent it.
//!
//! | module | contents |
//! |---|---|
//! | `runner` | executes one run, and evaluates the invariants |
//! | `burst` | limits the messages that arrive in a row |
//! | `explorer` | makes the short runs, which are the majority |
//! | `strategy` | chooses the events of a run |
//! | `delay` | lets time pass while messages are in flight |
//! | `corpus` | the rarely seen states from which later runs start |
//! | `timeline` | makes the runs that last as long as the scenario |
//! | `sweep` | makes the last runs of a short search, each with one fault of a message |
//! | `settle` | ends a run without faults, and decides the at-rest invariants |
//! | `cycle` | finds the livelocks that settling alone does not show |
//! | `shrink` | removes what a counterexample does not need |
//! | `conclusion` | builds the result |
//! | `recheck` | looks for a recorded bug in a changed protocol |

mod burst;
mod conclusion;
mod corpus;
mod cycle;
mod delay;
mod explorer;
mod options;
pub(crate) mod recheck;
mod runner;
mod settle;
mod shrink;
mod strategy;
mod sweep;
mod timeline;

use crate::gap::Gap;
use crate::internal::script::Cue;
use crate::model::Model;
use crate::search::{Aborted, Exploration, Limits};
use crate::system::{Invariant, System};
use conclusion::conclude;
use explorer::Explorer;
pub use options::Hunt;
use runner::{Runner, Stop};
use timeline::Timelines;

/// A search clears its caches above this many peer states, handler calls or system states. That
/// bounds its memory.
const MAX_LOCALS: usize = 20_000;
const MAX_CALLS: usize = 300_000;
const MAX_STATES: usize = 1_500_000;

/// Makes random runs of `system` until one violates `always` or `at_rest`, and shrinks that run.
/// After each run, `should_continue` gets the number of runs so far, and ends the search by
/// returning `false`.
///
/// A search that finds nothing proves nothing. It has a gap if it cuts a tenth of its runs at a
/// limit. If a handler reads the clock although [`System::reads_clock`] returns `false`, the search
/// ends immediately with [`Gap::Clock`].
///
/// # Errors
///
/// Fails if a handler or an invariant returns an error. The error includes a shrunk run.
pub fn hunt<'l, S: System>(
    system: &S,
    options: &Hunt,
    always: Invariant<'l, S>,
    at_rest: Option<Invariant<'l, S>>,
    should_continue: &mut dyn FnMut(u64) -> Result<bool, S::Error>,
) -> Result<Exploration<S>, Aborted<S>> {
    let mut runner = Runner::new(system, options, always, at_rest);
    search(&mut runner, &mut |runner| {
        should_continue(runner.totals.runs)
    })
}

/// Tries a few thousand events with the faults of `limits`, for a search that may never reach them.
/// It ends early if `should_continue` returns `false` after a run.
pub(crate) fn probe<S: System>(
    system: &S,
    model: Model,
    limits: &Limits,
    always: Invariant<'_, S>,
    should_continue: &mut dyn FnMut() -> Result<bool, S::Error>,
) -> Result<Exploration<S>, Aborted<S>> {
    const STEPS: u64 = 5000;
    let options = Hunt {
        model,
        max_faults: limits.surprises,
        kinds: limits.kinds.clone(),
        has_partitions: false,
        is_replayable: true,
        has_delays: false,
        ..Hunt::default()
    };
    let mut runner = Runner::new(system, &options, always, None);
    let found = search(&mut runner, &mut |runner| {
        Ok(runner.totals.steps < STEPS && should_continue()?)
    });
    system.hooks().forget();
    found
}

/// Performs the `cues` that are enabled, and then settles the run if `at_rest` is given.
/// [`Exploration::skipped`] lists the other cues.
///
/// # Errors
///
/// Fails if a handler or an invariant returns an error.
#[doc(hidden)]
pub fn follow<'l, S: System>(
    system: &S,
    options: &Hunt,
    cues: &[Cue],
    always: Invariant<'l, S>,
    at_rest: Option<Invariant<'l, S>>,
) -> Result<Exploration<S>, Aborted<S>> {
    let mut runner = Runner::new(system, options, always, at_rest);
    let mut skipped = Vec::new();
    let stop = runner.repeat(cues, &mut skipped).err();
    runner.count_run();
    let cues = runner.script(stop.as_ref());
    let mut explored = conclude(&mut runner, stop, cues)?;
    explored.skipped = skipped;
    Ok(explored)
}

type ShouldContinue<'a, S> =
    &'a mut dyn FnMut(&Runner<'_, '_, S>) -> Result<bool, <S as System>::Error>;

fn search<S: System>(
    runner: &mut Runner<'_, '_, S>,
    should_continue: ShouldContinue<'_, S>,
) -> Result<Exploration<S>, Aborted<S>> {
    let system = runner.world.system;
    let seed = runner.options.seed;
    let mut explorer = Explorer::new(seed);
    let mut timelines = Timelines::new(seed);
    loop {
        let ended = explorer.run(runner).or_else(|stop| runner.record_cut(stop));
        runner.count_run();
        let ended = ended.and_then(|()| {
            runner.sample();
            timelines.run_if_due(runner)
        });
        if !system.reads_clock() && runner.world.gaps.contains(&Gap::Clock) {
            return conclude(runner, None, Vec::new());
        }
        if let Err(stop) = ended {
            return conclude_shrunk(runner, stop);
        }
        // This is the long run, if one was due.
        runner.sample();
        match should_continue(runner) {
            Ok(true) => {}
            Ok(false) => break,
            Err(why) => return conclude(runner, Some(Stop::Failed(why)), Vec::new()),
        }
        let world = &runner.world;
        if world.locals() > MAX_LOCALS || world.calls() > MAX_CALLS || runner.states() > MAX_STATES
        {
            runner.forget();
            explorer.forget();
        }
    }
    match runner.sweep() {
        Ok(()) => conclude(runner, None, Vec::new()),
        Err(stop) => conclude_shrunk(runner, stop),
    }
}

fn conclude_shrunk<S: System>(
    runner: &mut Runner<'_, '_, S>,
    stop: Stop<S::Error>,
) -> Result<Exploration<S>, Aborted<S>> {
    let (stop, cues) = shrink::shrink(runner, stop);
    conclude(runner, Some(stop), cues)
}
