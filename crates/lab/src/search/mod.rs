//! Bounded model checking of a small scenario: `peerglass check`.
//!
//! A run samples one execution, and a hunt (randomized fault injection) many. A system such as
//! three servers with two requests has few enough states to explore them all. The scenario supplies
//! the peers and the requests; its network, faults and times are ignored, and the checker's own
//! fault model applies ([`peerglass_check`]), under the assumptions of [`Scenario::model`].
//!
//! ```text
//!   Scenario ──▶ peers, requests ──▶ every order ──▶ a violation ──▶ the shortest run to it
//!                                                                     └─▶ [[order]]: a scenario that
//!                                                                         `peerglass sim` runs
//! ```
//!
//! Any [`Subject`] can be checked: a peer's state is identified by the inputs that led to it. If
//! its states, messages, timers and events are comparable, add `const SEARCH: Option<Searcher> =
//! Some(search::of::<Self>)`. Equal states are then explored only once, so the search goes deeper.
//!
//! These modules use the following names, most of them the model checker's:
//!
//! | name | meaning |
//! |---|---|
//! | `System` | the peers and their handlers; `Native` is one whose states are comparable |
//! | `Life` | a peer's memory and disk; `befall` calls the handler for an input |
//! | `Place` | the context of a handler call: the peer, its clock and its RNG seed |
//! | `dice`, `salt` | that seed, and a number that varies it |
//! | `Input::Return` | a restart after a crash |
//! | `survivor` | the part of a state that survives a crash |
//! | `Told`, `told` | the events that a peer has emitted to its application |
//! | `Gap` | a reason why runs within the limits were skipped |
//! | `ReadsClock` | the error that restarts a search with the clock as part of the state |
//! | `Moment` | one event of a run that the checker found, with the peer's reaction |
//! | `Turn`, `Happens` | one event of an `[[order]]`, and its kind |
//! | `ExternalInvariants` | invariants that are not written in Rust |

mod checked;
pub(crate) mod counterexample;
mod executor;
pub(crate) mod external;
mod history;
mod invariants;
mod rebuild;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::rc::Rc;
use std::sync::Arc;

use peerglass_check::native::ReadsClock;
use peerglass_check::search::Exploration;
use peerglass_check::{Gap, Moment, Native, View, explore_under};
use peerglass_core::internal::stored_text::TurnText;
use peerglass_core::{Describe, Peer, Protocol};
use peerglass_trace::Off;
use peerglass_trace::filter::nearest;

use crate::adapter::Adapter;
use crate::interface::MAX_CHECKED_PEERS;
use crate::scenario::Scenario;
use crate::subject::Subject;
use crate::subject_adapter::SubjectAdapter;
use checked::{Checked, one_line};
use counterexample::{Replayer, to_order};
use executor::{OrderExecutor, commands_of};
use external::ExternalInvariants;
use history::{Histories, Output};
use invariants::{Selected, Violated};
use rebuild::Rebuilder;

pub use crate::interface::{Found, Options, SearchError, Searched, Searcher};
pub use crate::scenario::order::{Happens, Turn};
pub use peerglass_check::Limits;
pub(crate) use replay::Replay;

impl Options {
    /// A search either checks invariants or looks for the event named by `reach`, never both.
    fn wants(&self, invariant: &str) -> bool {
        self.reach.is_none() && self.laws.wants(invariant)
    }
}

/// Precedes each gap in [`Searched::covered`].
const GAP: &str = "; incomplete: ";

impl Searched {
    /// Returns the bounds that the search reached, in words.
    #[must_use]
    pub fn bounds(&self) -> &str {
        self.covered.split(GAP).next().unwrap_or_default()
    }

    /// Returns the *gaps*: the reasons why invariants, or runs within the limits, were skipped.
    /// Only a search without gaps shows that the invariants hold within its limits.
    pub fn gaps(&self) -> impl Iterator<Item = &str> {
        self.covered.split(GAP).skip(1)
    }
}

impl Scenario {
    /// Model-checks the scenario by exploring every order of events within the limits. Calls
    /// `should_continue` periodically with the number of states, and stops if it returns `false`.
    ///
    /// # Errors
    /// Fails if the protocol or an invariant cannot be model-checked, or the scenario cannot be
    /// scheduled.
    pub fn search(
        &self,
        options: &Options,
        should_continue: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Searched, SearchError> {
        let entry = self.registry_entry();
        match entry.searcher() {
            Some(search) => search(self, options, should_continue),
            None => Err(SearchError::NotComparable(entry.name())),
        }
    }

    /// Returns a scenario that replays exactly the run `found`, for [`Scenario::to_toml`].
    #[must_use]
    pub fn in_order(mut self, found: &Found) -> Self {
        if let Some(protocol) = &mut self.protocol {
            protocol.order.clone_from(&found.order);
        }
        self.title = format!("{}: {}", self.title, found.says);
        // The order replaces all scheduled faults.
        self.fault.clear();
        self.crash.clear();
        self.churn.clear();
        self.nat.clear();
        self.expect.clear();
        self
    }
}

type Comparable<S> =
    Native<<S as Subject>::Protocol, Box<dyn Fn(usize) -> <S as Subject>::Protocol>>;

/// Model-checks a scenario of the protocol that `S` adapts, and compares its states by value.
///
/// # Errors
/// Fails if an invariant cannot be model-checked, or the scenario cannot be scheduled.
pub fn of<S>(
    scenario: &Scenario,
    options: &Options,
    should_continue: &mut dyn FnMut(usize) -> bool,
) -> Result<Searched, SearchError>
where
    S: Subject,
    S::Protocol: Protocol<
            Command: Clone,
            Message: Eq + Hash + Debug,
            Timer: Eq + Hash + Debug,
            Event: Eq + Hash + Debug,
        > + Clone
        + Eq
        + Hash
        + Debug,
{
    let adapter = Arc::new(SubjectAdapter::<S>::of(scenario));
    let mut executor = OrderExecutor::new(
        Arc::clone(&adapter),
        scenario.clone(),
        scenario.seed,
        Box::new(Off),
    )?;
    let config = adapter.config(scenario);
    let own = Arc::clone(&adapter);
    let system: Comparable<S> = Native {
        config: adapter.config(scenario),
        // Builds a peer's initial state.
        fresh: Box::new(move |peer| own.peer(&config, Peer(peer as u32))),
        asks: commands_of(&adapter, scenario)?,
        reads_clock: false,
    };
    let evaluate: Evaluator<'_, Comparable<S>> = &|system, invariants, views| {
        let mut peers = views
            .iter()
            .map_while(|view| Some((&view.state?.protocol, view.up, view.told.to_vec())));
        invariants.violated(&adapter.0, &system.config, &mut peers)
    };
    let replay = &mut |turn: &Turn, moment: &Moment<Comparable<S>>| {
        executor.execute(turn).is_ok() && moment.after.as_ref() == Some(executor.life(turn.peer))
    };
    search(scenario, options, system, evaluate, replay, should_continue)
}

/// Model-checks a scenario of any protocol, and identifies its states by their histories.
pub(crate) fn by_history<S: Subject>(
    scenario: &Scenario,
    options: &Options,
    should_continue: &mut dyn FnMut(usize) -> bool,
) -> Result<Searched, SearchError> {
    if scenario.peers > MAX_CHECKED_PEERS {
        return Err(SearchError::NotComparable(S::NAME));
    }
    let adapter = Arc::new(SubjectAdapter::<S>::of(scenario));
    let mut executor = OrderExecutor::new(
        Arc::clone(&adapter),
        scenario.clone(),
        scenario.seed,
        Box::new(Off),
    )?;
    let rebuilder = Rebuilder::new(Arc::clone(&adapter), scenario);
    let evaluate: Evaluator<'_, Histories> = &|_, invariants, views| {
        let states = views.iter().map_while(|view| view.state);
        let states = Vec::from_iter(states.map(|history| rebuilder.state(history)));
        let mut peers = states.iter().zip(views).map(|(life, view)| {
            let events = view.told.iter().map(Output::get).collect();
            (&life.protocol, view.up, events)
        });
        invariants.violated(&adapter.0, &rebuilder.config, &mut peers)
    };
    // States cannot be compared, so a replay is verified by the messages that it sends.
    let replay = &mut |turn: &Turn, moment: &Moment<Histories>| {
        executor.execute(turn).is_ok() && {
            let expected = moment.sent.iter().map(|(to, sent)| (*to, one_line(sent)));
            expected.eq(executor.just_sent().map(|(to, sent)| (to, one_line(sent))))
        }
    };
    let system = Rc::clone(&rebuilder).system()?;
    search_histories(scenario, options, system, evaluate, replay, should_continue)
}

/// Instantiates the search here, instead of in every crate that has a protocol.
#[inline(never)]
fn search_histories(
    scenario: &Scenario,
    options: &Options,
    system: Histories,
    evaluate: Evaluator<'_, Histories>,
    replay: Replayer<'_, Histories>,
    should_continue: &mut dyn FnMut(usize) -> bool,
) -> Result<Searched, SearchError> {
    search(scenario, options, system, evaluate, replay, should_continue)
}

/// Evaluates invariants in a state of the system `Y`.
type Evaluator<'a, Y> = &'a dyn Fn(&Y, &Selected<'_>, &[View<'_, Y>]) -> Option<Violated>;

fn search<Y: Checked>(
    scenario: &Scenario,
    options: &Options,
    mut system: Y,
    evaluate: Evaluator<'_, Y>,
    replay: Replayer<'_, Y>,
    should_continue: &mut dyn FnMut(usize) -> bool,
) -> Result<Searched, SearchError> {
    let (invariants, skipped) = select(scenario, options)?;
    // The random runs can find several violations, of which any may be the one reported.
    let mut names = BTreeMap::new();
    // Protocols do not list their events, so only those that occur can reveal a misspelt goal.
    let mut events = BTreeSet::new();
    let mut search = |system: &Y| {
        let mut check_state = |views: &[View<'_, Y>]| {
            if options.reach.is_some() {
                events.extend(
                    views
                        .iter()
                        .flat_map(|it| it.told.iter().map(|it| it.name())),
                );
            }
            let found = panic_or_goal(options, views).or_else(|| {
                let invariants = Some(&invariants).filter(|all| !all.is_empty())?;
                let (invariant, says) = evaluate(system, invariants, views)?;
                Some((Some(invariant), says))
            });
            Ok(found.map(|(invariant, says)| {
                names.insert(says.clone(), invariant);
                says
            }))
        };
        let should_continue = &mut |states| Ok(should_continue(states));
        explore_under(
            system,
            scenario.model(),
            &options.limits,
            &mut check_state,
            None,
            should_continue,
        )
        .map_err(|end| end.failed.why)
    };
    let explored = loop {
        match search(&system) {
            Ok(explored) if system.reads_clock() || !explored.gaps.contains(&Gap::Clock) => {
                break explored;
            }
            // The replay's clock advances, so the search's clock must too.
            Ok(_) | Err(ReadsClock) => system.enable_clock(),
        }
    };
    let report = &explored.report;
    let found = report.broken.as_ref().map(|run| Found {
        law: names.remove(&run.says).flatten(),
        says: run.says.clone(),
        surprises: run.surprises,
        order: to_order(&system, &run.path, &explored, replay),
    });
    let missed = options.reach.as_deref().filter(|_| found.is_none());
    let meant = missed.and_then(|goal| nearest(goal, events));
    let mut covered = covered(&explored, &options.limits, meant);
    for name in &skipped {
        covered += &format!(
            "{GAP}the invariant `{name}` needs a simulation and was not checked: use `hunt`"
        );
    }
    Ok(Searched {
        found,
        states: report.states,
        steps: report.steps,
        calls: report.calls,
        covered,
        is_complete: report.is_complete && skipped.is_empty(),
    })
}

/// Returns the selected invariants that a model check can evaluate, and the names of the others.
fn select<'a>(
    scenario: &'a Scenario,
    options: &Options,
) -> Result<(Selected<'a>, Vec<&'static str>), SearchError> {
    let protocol = scenario.registry_entry();
    let known = [protocol.state_invariants(), &["panic"]].concat();
    if let Some(name) = options.laws.named().find(|name| !known.contains(name)) {
        return Err(SearchError::NoLaw {
            protocol: protocol.name(),
            name,
            known: known.join(", "),
        });
    }
    let wanted = protocol.laws().iter().filter(|name| options.wants(name));
    let (own, skipped) = wanted.partition(|name| known.contains(name));
    let external = external_invariants(scenario);
    Ok((Selected { own, external }, skipped))
}

/// Returns the external invariants of `scenario`, if it has any.
fn external_invariants(scenario: &Scenario) -> Option<&dyn ExternalInvariants> {
    scenario.protocol.as_ref()?.external_invariants.as_deref()
}

/// Describes a handler's panic, or the event that `options.reach` looks for, if a peer has either.
/// Only a panic comes with the name of an invariant.
fn panic_or_goal<Y: Checked>(
    options: &Options,
    views: &[View<'_, Y>],
) -> Option<(Option<&'static str>, String)> {
    let reach = options.reach.as_deref();
    for (view, peer) in views.iter().zip(0..) {
        let panic = view.state.and_then(Y::panic);
        if let Some(why) = panic.filter(|_| options.wants("panic")) {
            return Some((Some("panic"), format!("a handler of p{peer} panics: {why}")));
        }
        let mut told = view.told.iter();
        if let Some(event) = reach.and_then(|name| told.find(|event| event.name() == name)) {
            return Some((None, format!("p{peer} reports {}", one_line(event))));
        }
    }
    None
}

/// Describes what a search has covered, and its gaps. `meant` is an event that resembles its goal.
fn covered<S: peerglass_check::System>(
    explored: &Exploration<S>,
    limits: &Limits,
    meant: Option<&str>,
) -> String {
    let mut text = bounds(explored, limits);
    if explored.report.broken.is_some() && explored.gaps.iter().any(|gap| gap.is_stop()) {
        text += "; a random run found this one, so a shorter one may exist";
    }
    if let Some(event) = meant {
        text += &format!("; did you mean the event `{event}`?");
    }
    let gaps = explored.gaps.iter();
    gaps.fold(text, |text, gap| format!("{text}{GAP}{gap}"))
}

fn bounds<S: peerglass_check::System>(explored: &Exploration<S>, limits: &Limits) -> String {
    let report = &explored.report;
    if report.is_complete {
        return "every reachable state".to_owned();
    }
    let all = if explored.is_sampled() { "some" } else { "all" };
    let with = |faults: u32| match faults {
        0 => "without a fault".to_owned(),
        1 => "with at most 1 fault".to_owned(),
        more => format!("with at most {more} faults"),
    };
    let most = |events: u32| match events {
        1 => "of at most 1 event".to_owned(),
        more => format!("of at most {more} events"),
    };
    let long = match limits.events {
        u32::MAX => String::new(),
        events => format!(" and {}", most(events)),
    };
    let whole = report
        .covered
        .map(|faults| format!("{all} runs {}{long}", with(faults)));
    let part = report.events.map(|events| {
        let next = report.covered.map_or(0, |faults| faults + 1);
        format!("{all} runs {} and {}", with(next), most(events))
    });
    match (whole, part) {
        (Some(whole), Some(part)) => format!("{whole}; {part}"),
        (Some(one), None) | (None, Some(one)) => one,
        // The first round found a counterexample before it ended or stopped.
        (None, None) => format!("{all} shorter runs without a fault"),
    }
}

impl fmt::Display for Found {
    /// Writes the run with one event per line, and no trailing newline.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.says)?;
        for (turn, number) in self.order.iter().zip(1..) {
            write!(f, "\n{number:4}  {}", turn.says)?;
            let is_fault = matches!(turn.what, Happens::Crash | Happens::Loss | Happens::Copy);
            if is_fault && !TurnText::new(&turn.says).is_part_of_fault() {
                f.write_str("   (a fault)")?;
            }
        }
        Ok(())
    }
}
