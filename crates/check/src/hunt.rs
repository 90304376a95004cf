//! [`hunt`]: a random search, for systems with too many states to visit.
//!
//! It makes runs in the checker's system model, and shares its cache of handler calls.
//!
//! | module | contents |
//! |---|---|
//! | `runner` | executes one run, and evaluates the invariants |
//! | `strategy` | chooses the events of a run |
//! | `corpus` | the rarely seen states from which later runs start |
//! | `settle` | ends a run without faults, and decides the at-rest invariants |
//! | `shrink` | removes what a counterexample does not need |

mod corpus;
mod runner;
mod settle;
mod shrink;
mod strategy;

use core::time::Duration;

use peerglass_core::Rng;

use crate::gap::Gap;
use crate::model::Model;
use crate::script::Cue;
use crate::search::{Aborted, Broken, Exploration, Failed, Law, Limits, Report};
use crate::system::{Surprise, System};
use corpus::Corpus;
use runner::{Runner, Stop, Totals};
use strategy::Strategy;

/// A search forgets all that it has seen after this many states of peers, handler calls, or states
/// of the system. That bounds its memory.
const MAX_LOCALS: usize = 20_000;
const MAX_CALLS: usize = 300_000;
const MAX_STATES: usize = 1_500_000;
/// The search reports a gap if at least `1 / CUT_PART` of its runs are cut at a limit.
const CUT_PART: u64 = 10;

/// The options of [`hunt`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hunt {
    /// What is assumed about links and crashes.
    pub model: Model,
    /// The same seed gives the same runs.
    pub seed: u64,
    /// The most faults in one run. A partition counts once, however many messages it drops.
    pub max_faults: u32,
    /// The kinds of faults.
    pub kinds: Vec<Surprise>,
    /// Whether partitions are among them.
    pub has_partitions: bool,
    /// In a run that never comes to rest, an at-rest invariant has at least this long to become
    /// true after the last fault.
    pub patience: Duration,
    /// Whether the simulator can replay the runs: time then passes only at a peer whose timer fires,
    /// and handlers get no salt.
    is_replayable: bool,
}

impl Default for Hunt {
    fn default() -> Self {
        Self {
            model: Model::default(),
            seed: 1,
            max_faults: 8,
            kinds: Limits::default().kinds,
            has_partitions: true,
            patience: Duration::from_secs(60),
            is_replayable: false,
        }
    }
}

/// Makes random runs of `system` until one violates `always` or `at_rest`, and shrinks that run.
/// After each run, `go_on` gets their number, and ends the search by returning `false`.
///
/// A search that finds nothing proves nothing. One whose handlers read the clock, although
/// [`System::reads_clock`] denies it, ends at once with [`Gap::Clock`].
///
/// # Errors
///
/// Those of the system's handlers and of the invariants, with a shrunk run.
pub fn hunt<'l, S: System>(
    system: &S,
    options: &Hunt,
    always: Law<'l, S>,
    at_rest: Option<Law<'l, S>>,
    go_on: &mut dyn FnMut(u64) -> Result<bool, S::Error>,
) -> Result<Exploration<S>, Aborted<S>> {
    let mut runner = Runner::new(system, options, always, at_rest);
    search(&mut runner, &mut |runner| go_on(runner.totals.runs))
}

/// Tries a few thousand events with the faults of `limits`, for a search that may never reach them.
pub(crate) fn probe<S: System>(
    system: &S,
    model: Model,
    limits: &Limits,
    always: Law<'_, S>,
) -> Result<Exploration<S>, Aborted<S>> {
    const STEPS: u64 = 5000;
    let options = Hunt {
        model,
        max_faults: limits.surprises,
        kinds: limits.kinds.clone(),
        has_partitions: false,
        is_replayable: true,
        ..Hunt::default()
    };
    let mut runner = Runner::new(system, &options, always, None);
    let found = search(&mut runner, &mut |runner| Ok(runner.totals.steps < STEPS));
    system.forget();
    found
}

/// Performs those of `cues` that can happen, and then settles the run if there is `at_rest`.
/// [`Exploration::skipped`] lists the others.
///
/// # Errors
///
/// Those of the system's handlers and of the invariants.
#[doc(hidden)]
pub fn follow<'l, S: System>(
    system: &S,
    options: &Hunt,
    cues: &[Cue],
    always: Law<'l, S>,
    at_rest: Option<Law<'l, S>>,
) -> Result<Exploration<S>, Aborted<S>> {
    let mut runner = Runner::new(system, options, always, at_rest);
    let mut skipped = Vec::new();
    let ended = runner.follow(cues.iter().map(Some), &mut skipped);
    let stop = ended.and_then(|()| runner.settle()).err();
    runner.count_run();
    let cues = runner.script(stop.as_ref());
    let mut explored = conclude(&mut runner, stop, cues)?;
    explored.skipped = skipped;
    Ok(explored)
}

type GoOn<'a, S> = &'a mut dyn FnMut(&Runner<'_, '_, S>) -> Result<bool, <S as System>::Error>;

fn search<S: System>(
    runner: &mut Runner<'_, '_, S>,
    go_on: GoOn<'_, S>,
) -> Result<Exploration<S>, Aborted<S>> {
    let (mut rng, mut corpus) = (Rng::new(runner.options.seed), Corpus::default());
    let system = runner.world.system;
    loop {
        let ended = run(runner, &mut corpus, &mut rng);
        runner.count_run();
        corpus.keep(&runner.run.cues, &mut rng);
        if !system.reads_clock() && runner.world.gaps.contains(&Gap::Clock) {
            return conclude(runner, None, Vec::new());
        }
        match ended {
            Ok(()) | Err(Stop::Cut(None)) => {}
            Err(Stop::Cut(Some(gap))) => *runner.totals.cut.entry(gap).or_default() += 1,
            Err(stop) => {
                let (stop, cues) = shrink::shrink(runner, stop);
                return conclude(runner, Some(stop), cues);
            }
        }
        match go_on(runner) {
            Ok(true) => {}
            ended => return conclude(runner, ended.err().map(Stop::Failed), Vec::new()),
        }
        let world = &runner.world;
        if world.locals() > MAX_LOCALS || world.calls() > MAX_CALLS || runner.states() > MAX_STATES
        {
            runner.forget();
            corpus = Corpus::default();
        }
    }
}

/// Makes one run, from the beginning or from a state of the corpus.
fn run<S: System>(
    runner: &mut Runner<'_, '_, S>,
    corpus: &mut Corpus,
    rng: &mut Rng,
) -> Result<(), Stop<S::Error>> {
    let prefix = corpus.choose(rng);
    runner.follow(prefix.iter().map(Some), &mut Vec::new())?;
    let mut strategy = Strategy::draw(runner, rng);
    while let Some(cue) = strategy.next(runner, rng) {
        let peer = cue.peer;
        if runner.perform(cue)? {
            corpus.see(runner, peer);
        }
    }
    runner.settle()
}

/// Reports how the search has ended. `cues` lead to the `stop`.
fn conclude<S: System>(
    runner: &mut Runner<'_, '_, S>,
    mut stop: Option<Stop<S::Error>>,
    cues: Vec<Cue>,
) -> Result<Exploration<S>, Aborted<S>> {
    let system = runner.world.system;
    if stop.take_if(|stop| stop.is_interrupt(system)).is_some() {
        runner.world.gaps.insert(Gap::Interrupted);
    }
    if let Some(Stop::Cut(gap)) = stop.take_if(|it| matches!(it, Stop::Cut(_))) {
        runner.totals.cut.extend(gap.map(|gap| (gap, 1)));
    }
    let Totals { cut, runs, .. } = &runner.totals;
    if CUT_PART * cut.values().sum::<u64>() >= *runs {
        runner.world.gaps.extend(cut.keys());
    }
    let (mut path, mut details) = match &stop {
        Some(stop) => runner.trace(&cues, stop),
        None => Default::default(),
    };
    let (says, cycle) = match stop {
        Some(Stop::Failed(why)) => {
            let failed = Failed { why, path };
            return Err(Aborted { failed, details });
        }
        Some(Stop::Unsafe(says)) => (Some(says), None),
        Some(Stop::Stuck(stuck)) => {
            path.truncate(stuck.events);
            details.truncate(stuck.events);
            (Some(stuck.says), stuck.cycle)
        }
        Some(Stop::Cut(_)) | None => (None, None),
    };
    let (run, totals) = (&runner.run, &runner.totals);
    let report = Report {
        broken: says.map(|says| Broken {
            says,
            surprises: run.faults.total() as u32,
            path,
        }),
        states: totals.states,
        steps: totals.steps,
        calls: totals.calls + runner.world.calls(),
        covered: None,
        events: None,
        is_complete: false,
        is_capped: false,
    };
    Ok(Exploration {
        report,
        gaps: core::mem::take(&mut runner.world.gaps),
        details,
        cycle,
        has_rested: totals.has_rested,
        injected: totals.injected,
        runs: totals.runs,
        script: cues,
        skipped: Vec::new(),
    })
}
