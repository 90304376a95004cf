//! [`Rebuilder`]: runs the handlers of a protocol for [`Histories`], and rebuilds a peer's state by
//! repeating its calls.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::iter::successors;
use std::rc::Rc;
use std::sync::Arc;

use peerglass_check::internal::Handler;
use peerglass_check::internal::{InputExt, LifeExt};
use peerglass_check::native::{self, Life, Place};
use peerglass_check::{Gaps, Outcome};
use peerglass_core::{Effect, Peer, Protocol, Time};

use super::checked::one_line;
use super::executor::commands_of;
use super::history::{Call, Handlers, Histories, History, Input, Output, Value};
use crate::interface::PlanError;
use crate::scenario::Scenario;
use crate::subject::{Command, Config, Subject};
use crate::subject_adapter::SubjectAdapter;

/// The number of peer states above which the cache is cleared.
const MAX_CACHED: usize = 10_000;

/// The handlers of a subject's protocol, with a cache of peer states.
pub(super) struct Rebuilder<S: Subject> {
    adapter: Arc<SubjectAdapter<S>>,
    scenario: Scenario,
    pub(super) config: Config<S>,
    /// Recent states by the ID of their last call. Their type is erased to compile one map only.
    cache: RefCell<BTreeMap<u128, Rc<dyn Any>>>,
    /// The requests of each peer that no handler has consumed since they were last planned.
    commands: RefCell<Vec<Vec<Option<Command<S>>>>>,
}

impl<S: Subject> Rebuilder<S> {
    pub(super) fn new(adapter: Arc<SubjectAdapter<S>>, scenario: &Scenario) -> Rc<Self> {
        Rc::new(Self {
            config: adapter.0.config(scenario),
            adapter,
            scenario: scenario.clone(),
            cache: RefCell::default(),
            commands: RefCell::default(),
        })
    }

    /// Returns the system that calls these handlers.
    pub(super) fn system(self: Rc<Self>) -> Result<Histories, PlanError> {
        let commands = commands_of(&self.adapter, &self.scenario)?;
        let texts = |own: &Vec<Command<S>>| own.iter().map(|command| one_line(command)).collect();
        Ok(Histories {
            requests: commands.iter().map(texts).collect(),
            handlers: self,
            reads_clock: false,
        })
    }

    /// Returns the state that `history` leads to.
    pub(super) fn state(&self, history: &History) -> Rc<Life<S::Protocol>> {
        let last = &*history.last;
        let cached = self.cache.borrow().get(&last.id).cloned();
        let cached = cached.and_then(|life| life.downcast().ok());
        cached.unwrap_or_else(|| self.keep(last, self.rebuild(last.peer, Some(last))))
    }

    /// Caches `life`, the peer's state after the call `last`.
    fn keep(&self, last: &Call, life: Life<S::Protocol>) -> Rc<Life<S::Protocol>> {
        let mut cache = self.cache.borrow_mut();
        if cache.len() >= MAX_CACHED {
            cache.clear();
        }
        let life = Rc::new(life);
        cache.insert(last.id, Rc::clone(&life) as Rc<dyn Any>);
        life
    }

    /// Removes the state after `last` from the cache, for a handler that will change it.
    fn take(&self, last: &Call) -> Option<Life<S::Protocol>> {
        let cached = self.cache.borrow_mut().remove(&last.id)?;
        Rc::into_inner(cached.downcast().ok()?)
    }

    fn rebuild(&self, peer: usize, last: Option<&Call>) -> Life<S::Protocol> {
        let calls = Vec::from_iter(successors(last, |call| call.previous.as_deref()));
        let mut life = Life::new(self.fresh(peer));
        for call in calls.into_iter().rev() {
            self.apply(&mut life, call, &mut Gaps::new());
        }
        life
    }

    /// Runs the handler for `call`. Returns its effects, and whether the call is a crash after
    /// which the peer's state was restored from its disk.
    fn apply(
        &self,
        life: &mut Life<S::Protocol>,
        call: &Call,
        gaps: &mut Gaps,
    ) -> (Vec<Effect<S::Protocol>>, bool) {
        let place = Place {
            config: &self.config,
            me: Peer(call.peer as u32),
            now: Time::ZERO + call.now,
            dice: call.seed,
        };
        let handle = |input: native::Input<S::Protocol>| -> Handler<'_, S::Protocol> {
            Box::new(|protocol, disk, cx| input.apply(protocol, disk, cx))
        };
        let handler: Handler<'_, S::Protocol> = match &call.input {
            Input::Crash => {
                let restored = life.restored(&place);
                let replaced = restored.map(|protocol| life.protocol = protocol);
                return (Vec::new(), replaced.is_some());
            }
            Input::Start => handle(native::Input::Start),
            Input::Restart => handle(native::Input::Return(self.fresh(call.peer))),
            Input::RestartWithMemory => Box::new(|protocol, _, cx| protocol.restart(cx)),
            Input::Message(from, message) => handle(native::Input::Message(*from, message.get())),
            Input::Timer(timer) => handle(native::Input::Timer(timer.get())),
            Input::Request(number) => {
                handle(native::Input::Command(self.command(call.peer, *number)))
            }
            Input::Unreachable(other) => {
                Box::new(|protocol, _, cx| protocol.on_unreachable(*other, cx))
            }
        };
        (life.observe(&place, gaps, handler), false)
    }

    fn fresh(&self, peer: usize) -> S::Protocol {
        self.adapter.0.peer(&self.config, Peer(peer as u32))
    }

    /// Returns a request. Commands need not be `Clone`, so a consumed one is planned again.
    fn command(&self, peer: usize, number: usize) -> Command<S> {
        let mut commands = self.commands.borrow_mut();
        loop {
            if let Some(command) = commands.get_mut(peer).and_then(|own| own[number].take()) {
                return command;
            }
            let Ok(planned) = commands_of(&self.adapter, &self.scenario) else {
                unreachable!("`system` has planned the same scenario");
            };
            let unused = |own: Vec<Command<S>>| own.into_iter().map(Some).collect();
            *commands = planned.into_iter().map(unused).collect();
        }
    }
}

impl<S: Subject> Handlers for Rebuilder<S> {
    fn call(&self, call: Rc<Call>, gaps: &mut Gaps) -> Outcome<Histories> {
        let previous = call.previous.as_deref();
        let cached = previous.and_then(|previous| self.take(previous));
        let mut life = cached.unwrap_or_else(|| self.rebuild(call.peer, previous));
        let (effects, is_restored) = self.apply(&mut life, &call, gaps);
        let state = History {
            panic: self.keep(&call, life).panic.clone(),
            last: Rc::clone(&call),
            is_restored,
        };
        let mut outcome = Outcome {
            state,
            sent: Vec::new(),
            timers: Vec::new(),
            told: Vec::new(),
        };
        for (index, effect) in effects.into_iter().enumerate() {
            let id = (call.id, index);
            let output = |value: Rc<dyn Value>| Output { id, value };
            match effect {
                Effect::Send { to, message } => {
                    outcome.sent.push((to.index(), output(Rc::new(message))))
                }
                Effect::Wake { delay, timer } => {
                    outcome.timers.push((delay, output(Rc::new(timer))))
                }
                Effect::Event(event) => outcome.told.push(output(Rc::new(*event))),
                Effect::Step(_) => {}
            }
        }
        outcome
    }
}
