//! Searching every order of events of a small scenario: `peerglass check`.
//!
//! A run is one story, and a hunt a thousand. Three servers that are asked for two things have only so
//! many states, though, and all of them can be looked at. A scenario says who is there and what is
//! asked; its network, its faults and its clock say nothing here, for everything that they could do is
//! tried ([`peerglass_check`]).
//!
//! ```text
//!   Scenario ──▶ peers, asks ──▶ every order ──▶ a law is broken ──▶ the shortest run there
//!                                                                     └─▶ [[order]]: a scenario that
//!                                                                         `peerglass sim` runs
//! ```
//!
//! A protocol takes part with one line in its [`Subject`]: `const SEARCH: Option<Searcher> =
//! Some(search::of::<Self>)`. The compiler asks then that its states, messages, timers and events can
//! be compared.

mod order;
mod replay;
mod stage;

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::Arc;

use peerglass_check::native::{Life, ReadsClock, dice};
use peerglass_check::path::What;
use peerglass_check::search::Laws as Held;
use peerglass_check::{Event, Failed, Moment, Native, Report, Surprise, View, check};
use peerglass_core::{Describe, Fields, Peer, Protocol, Time};
use peerglass_sim::laws::{Breach, Shown};
use peerglass_trace::Off;
use thiserror::Error;

use crate::laws::Laws;
use crate::plain::Plain;
use crate::plan::{Course, PlanError};
use crate::scenario::Scenario;
use crate::study::Study;
use crate::subject::{Command, Heard, Subject};

pub use order::{Happens, Turn};
pub use peerglass_check::Limits;
pub(crate) use replay::Replay;
use stage::{Stage, asks_of};

/// What a search is to find, and how far it goes.
#[derive(Clone, Debug)]
pub struct Options {
    /// Laws of the protocol that must hold in every state.
    pub laws: Laws,
    /// The name of an event that peers tell: the shortest run is wanted in which one does.
    pub reach: Option<String>,
    /// Bounds.
    pub limits: Limits,
}

/// Why a scenario cannot be searched.
#[derive(Debug, Error)]
pub enum SearchError {
    /// The protocol does not take part.
    #[error(
        "the states of `{0}` cannot be compared, so nobody can say whether all were seen: `peerglass \
         hunt FILE` looks for broken laws there"
    )]
    NotComparable(&'static str),
    /// The plan cannot be made.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// A law is asked for that is about another protocol, or about the time in which things happen.
    #[error("a search for broken laws of `{protocol}` knows no law `{name}`: there are {known}")]
    NoLaw {
        /// Of the scenario.
        protocol: &'static str,
        /// The law.
        name: &'static str,
        /// Those that it has.
        known: String,
    },
}

/// How a protocol is searched: [`of`], with its types.
pub type Searcher =
    fn(&Scenario, &Options, &mut dyn FnMut(usize) -> bool) -> Result<Searched, SearchError>;

/// What a search found.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The shortest run to a broken law, or to what was to be reached.
    pub found: Option<Found>,
    /// States that were looked at.
    pub states: usize,
    /// Steps between them.
    pub steps: u64,
    /// Calls of handlers that it took.
    pub calls: usize,
    /// What was covered, in words.
    pub covered: String,
    /// Whether there is no other state.
    pub is_complete: bool,
}

/// A run that a search found.
#[derive(Clone, Debug)]
pub struct Found {
    /// The law that is broken; `None` if something was to be reached.
    pub law: Option<&'static str>,
    /// What is the case at its end.
    pub says: String,
    /// Surprises on the way.
    pub surprises: u32,
    /// Each event, with what came of it.
    pub order: Vec<Turn>,
}

impl Scenario {
    /// Searches every order of events. `go_on` is told the number of states now and then, and says
    /// whether to go on.
    ///
    /// # Errors
    /// Why that cannot be.
    pub fn search(
        &self,
        options: &Options,
        go_on: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Searched, SearchError> {
        let about = self.about();
        match about.searcher() {
            Some(search) => search(self, options, go_on),
            None => Err(SearchError::NotComparable(about.name())),
        }
    }

    /// The scenario in which just this happens, for [`Scenario::to_toml`].
    #[must_use]
    pub fn in_order(mut self, found: &Found) -> Self {
        if let Some(protocol) = &mut self.protocol {
            protocol.order.clone_from(&found.order);
        }
        self.title = format!("{}: {}", self.title, found.says);
        // Everything that happens stands in the order.
        self.fault.clear();
        self.crash.clear();
        self.churn.clear();
        self.nat.clear();
        self.expect.clear();
        self
    }

    /// What happens, event by event, if the scenario says so.
    #[must_use]
    pub fn order(&self) -> &[Turn] {
        self.protocol.as_ref().map_or(&[], |about| &about.order)
    }
}

type Small<S> = Native<<S as Subject>::Protocol, Box<dyn Fn(usize) -> <S as Subject>::Protocol>>;

/// Searches every order of events of a scenario about `S`.
///
/// # Errors
/// Why that cannot be.
pub fn of<S>(
    scenario: &Scenario,
    options: &Options,
    go_on: &mut dyn FnMut(usize) -> bool,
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
    // One thing is looked for at a time.
    let wants = |name: &str| options.reach.is_none() && options.laws.wants(name);
    let laws: Vec<&'static str> = S::LAWS.iter().copied().filter(|name| wants(name)).collect();
    let wants_panics = wants("panic");
    let unknown = |name: &&str| *name != "panic" && !S::LAWS.contains(name);
    if let Some(name) = options.laws.named().find(unknown) {
        return Err(SearchError::NoLaw {
            protocol: S::NAME,
            name,
            known: [S::LAWS, &["panic"]].concat().join(", "),
        });
    }
    let study = Arc::new(Plain::<S>::of(scenario));
    let planned = Course::new(scenario, scenario.seed, |plan| study.plan(plan), |_| None);
    let (mut plan, _) = planned?;
    let asks: Vec<Vec<Command<S>>> = asks_of(&study, &mut plan)
        .into_iter()
        .map(|own| own.into_iter().map(|(_, command)| command).collect())
        .collect();
    let (config, own) = (study.config(scenario), Arc::clone(&study));
    let mut system: Small<S> = Native {
        config: study.config(scenario),
        fresh: Box::new(move |peer| own.peer(&config, Peer(peer as u32))),
        asks,
        reads_clock: false,
    };
    let mut broken = None;
    let mut search = |system: &Small<S>| {
        let mut judge = |views: &[View<'_, Small<S>>]| {
            let found = judge::<S>(&study, &laws, wants_panics, options.reach.as_deref(), views);
            Ok(found.map(|(law, says)| {
                broken = law;
                says
            }))
        };
        let laws = Held {
            always: &mut judge,
            at_rest: &mut |_| Ok(None),
        };
        check(system, &options.limits, laws, &mut |states| {
            Ok(go_on(states))
        })
    };
    let report = match search(&system) {
        Err(Failed {
            why: ReadsClock, ..
        }) => {
            system.reads_clock = true;
            search(&system)
        }
        report => report,
    };
    // It only says whether a clock is read, and that is settled.
    let report = report.unwrap_or_else(|_| unreachable!("the clock is part of the state"));
    let (covered, is_complete) = (covered(&report, &options.limits), report.is_complete);
    let found = match &report.broken {
        Some(run) => Some(Found {
            law: broken,
            says: run.says.clone(),
            surprises: run.surprises,
            order: written_down(&study, scenario, &system, &run.path)?,
        }),
        None => None,
    };
    Ok(Searched {
        found,
        states: report.states,
        steps: report.steps,
        calls: report.calls,
        covered,
        is_complete,
    })
}

/// What is wrong with a state, or what was looked for and is there.
fn judge<S: Subject>(
    study: &Plain<S>,
    laws: &[&'static str],
    wants_panics: bool,
    reach: Option<&str>,
    views: &[View<'_, Small<S>>],
) -> Option<(Option<&'static str>, String)>
where
    Small<S>:
        peerglass_check::System<State = Life<S::Protocol>, Told = <S::Protocol as Protocol>::Event>,
{
    for (view, peer) in views.iter().zip(0..) {
        let panic = view.state.and_then(|life| life.panic.as_deref());
        if let Some(why) = panic.filter(|_| wants_panics) {
            return Some((Some("panic"), format!("a handler of p{peer} panics: {why}")));
        }
        if let Some(event) = view.told.last()
            && reach == Some(event.name())
        {
            return Some((None, format!("p{peer} tells {}", in_words(event))));
        }
    }
    if laws.is_empty() {
        return None;
    }
    let hosts: Vec<Heard<S::Protocol>> = views
        .iter()
        .map(|view| Heard::of(view.told.iter().map(|event| (Time::ZERO, event.clone()))))
        .collect();
    let shown = views.iter().zip(&hosts).zip(0..);
    let shown: Vec<_> = shown
        .filter_map(|((view, host), peer)| {
            Some(Shown {
                peer: Peer(peer),
                protocol: &view.state?.protocol,
                host,
                is_up: view.up,
            })
        })
        .collect();
    laws.iter().find_map(|name| {
        let mut law = study.0.law(name)?;
        let Breach {
            peer,
            expected,
            found,
        } = law.on_peers(&shown).err()?;
        let whose = peer.map_or_else(String::new, |peer| format!(" at {peer}"));
        let says = format!("the law `{name}` is broken{whose}: expected {expected}, found {found}");
        Some((Some(*name), says))
    })
}

/// The run as an order that can be carried out, with words for readers.
fn written_down<S>(
    study: &Arc<Plain<S>>,
    scenario: &Scenario,
    system: &Small<S>,
    path: &[Moment<Small<S>>],
) -> Result<Vec<Turn>, PlanError>
where
    S: Subject,
    Small<S>: peerglass_check::System<
            State = Life<S::Protocol>,
            Message = <S::Protocol as Protocol>::Message,
            Timer = <S::Protocol as Protocol>::Timer,
            Told = <S::Protocol as Protocol>::Event,
        >,
    <S::Protocol as Protocol>::Message: Eq,
    <S::Protocol as Protocol>::Timer: Eq,
{
    let seed = scenario.seed;
    let mut stage = Stage::new(Arc::clone(study), scenario.clone(), seed, Box::new(Off))?;
    let mut order = Vec::new();
    for moment in path {
        let (me, mut nth, mut from) = (moment.peer as u32, None, None);
        let (what, event) = match &moment.what {
            What::Start => (Happens::Up, Some(Event::Start)),
            What::Crash => (Happens::Crash, None),
            What::Ask(number) => (Happens::Ask, Some(Event::Ask(*number))),
            What::Timer(timer) => {
                nth = stage.timer(me, |other| other == timer);
                (Happens::Timer, Some(Event::Timer(timer)))
            }
            What::Message { from: by, message } => {
                from = Some(*by as u32);
                nth = stage.message(*by as u32, me, |other| other == message);
                let event = Event::Message { from: *by, message };
                match moment.surprise {
                    Some(Surprise::Lost) => (Happens::Loss, None),
                    Some(Surprise::Copied) => (Happens::Copy, Some(event)),
                    _ => (Happens::Message, Some(event)),
                }
            }
        };
        let thrown = |event| dice::<Small<S>>(moment.peer, moment.before.as_ref(), &event);
        let turn = Turn {
            peer: me,
            what,
            from,
            nth: nth.unwrap_or_default(),
            dice: event.map_or(0, thrown),
            says: told::<S>(moment, system),
        };
        let taken = stage.take(&turn);
        debug_assert_eq!(taken, Ok(()), "{turn:?}");
        order.push(turn);
    }
    Ok(order)
}

/// An event in words: what happened, and what the peer did.
fn told<S: Subject>(moment: &Moment<Small<S>>, system: &Small<S>) -> String
where
    Small<S>: peerglass_check::System<
            Message = <S::Protocol as Protocol>::Message,
            Timer = <S::Protocol as Protocol>::Timer,
            Told = <S::Protocol as Protocol>::Event,
        >,
{
    let me = Peer(moment.peer as u32);
    let what = match &moment.what {
        What::Start => format!("{me} comes up"),
        What::Crash => format!("{me} crashes"),
        What::Ask(number) => {
            format!(
                "{me} is asked: {}",
                in_words(&system.asks[moment.peer][*number])
            )
        }
        What::Timer(timer) => format!("{me}'s timer fires: {}", in_words(timer)),
        What::Message { from, message } => {
            let (from, message) = (Peer(*from as u32), in_words(message));
            match moment.surprise {
                Some(Surprise::Lost) => format!("{message} from {from} to {me} is lost"),
                Some(Surprise::Copied) => {
                    format!("{me} gets {message} from {from}; a copy remains")
                }
                _ => format!("{me} gets {message} from {from}"),
            }
        }
    };
    let sent = moment.sent.iter();
    let sent = sent.map(|(to, message)| format!("sends {} to p{to}", in_words(message)));
    let heard = moment
        .told
        .iter()
        .map(|event| format!("tells {}", in_words(event)));
    let did: Vec<String> = sent.chain(heard).collect();
    match &did[..] {
        [] => what,
        did => format!("{what}: {}", did.join(", ")),
    }
}

/// A thing in a line: its name, and what it holds.
fn in_words(thing: &impl Describe) -> String {
    let mut fields = Fields::default();
    thing.fields(&mut fields);
    let fields = fields.iter();
    fields.fold(thing.name().to_owned(), |words, field| {
        format!("{words} {}={}", field.name, field.value)
    })
}

/// What a search has seen, never more.
fn covered<S: peerglass_check::System>(report: &Report<S>, limits: &Limits) -> String {
    if report.is_complete {
        return "every state there is".to_owned();
    }
    let with = |surprises: u32| match surprises {
        0 => "without a surprise".to_owned(),
        1 => "with at most 1 surprise".to_owned(),
        more => format!("with at most {more} surprises"),
    };
    let most = |events: u32| format!("of at most {events} events");
    let long = match limits.events {
        u32::MAX => String::new(),
        events => format!(" and {}", most(events)),
    };
    let whole = report
        .covered
        .map(|surprises| format!("all runs {}{long}", with(surprises)));
    let part = report.events.map(|events| {
        let next = report.covered.map_or(0, |surprises| surprises + 1);
        format!("all runs {} and {}", with(next), most(events))
    });
    match (whole, part) {
        (Some(whole), Some(part)) => format!("{whole}; {part}"),
        (Some(one), None) | (None, Some(one)) => one,
        // The first round neither ended nor stopped: it found something.
        (None, None) => "all shorter runs without a surprise".to_owned(),
    }
}

impl fmt::Display for Found {
    /// The run, an event a line, without a line feed at the end.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.says)?;
        for (turn, number) in self.order.iter().zip(1..) {
            write!(f, "\n{number:4}  {}", turn.says)?;
            if matches!(turn.what, Happens::Crash | Happens::Loss | Happens::Copy) {
                f.write_str("   (a surprise)")?;
            }
        }
        Ok(())
    }
}
