//! [`World`]: what the numbers of a [`Row`] stand for, and what may happen to it next.

use core::hash::Hash;
use core::time::Duration;
use std::collections::HashMap;
use std::rc::Rc;

use crate::quick::Quick;
use crate::row::Row;
use crate::system::{Event, Outcome, Surprise, System, View};

/// Things that are equal have the same number.
struct Numbers<T> {
    all: Vec<Rc<T>>,
    of: HashMap<Rc<T>, u32>,
}

impl<T: Eq + Hash> Numbers<T> {
    fn new() -> Self {
        Self {
            all: Vec::new(),
            of: HashMap::new(),
        }
    }

    fn number(&mut self, thing: T) -> u32 {
        if let Some(known) = self.of.get(&thing) {
            return *known;
        }
        let (number, thing) = (self.all.len() as u32, Rc::new(thing));
        self.all.push(Rc::clone(&thing));
        self.of.insert(thing, number);
        number
    }
}

/// Everything about one peer that can differ between two states of the system.
pub(crate) struct Local<S: System> {
    pub(crate) state: Option<S::State>,
    pub(crate) up: bool,
    /// In the order in which they were set, each with what is left of its delay when the peer's
    /// clock stands where the last timer fired.
    pub(crate) timers: Vec<(Duration, S::Timer)>,
    pub(crate) told: Vec<S::Told>,
    /// How many things it has been asked for.
    pub(crate) asked: usize,
    /// Zero for ever unless handlers look at it.
    pub(crate) clock: Duration,
}

impl<S: System> Clone for Local<S> {
    fn clone(&self) -> Self {
        Self {
            state: self.state.clone(),
            up: self.up,
            timers: self.timers.clone(),
            told: self.told.clone(),
            asked: self.asked,
            clock: self.clock,
        }
    }
}

impl<S: System> PartialEq for Local<S> {
    fn eq(&self, other: &Self) -> bool {
        self.up == other.up
            && self.asked == other.asked
            && self.clock == other.clock
            && self.state == other.state
            && self.timers == other.timers
            && self.told == other.told
    }
}

impl<S: System> Eq for Local<S> {}

impl<S: System> Hash for Local<S> {
    fn hash<H: core::hash::Hasher>(&self, hasher: &mut H) {
        (&self.state, self.up, &self.timers, &self.told).hash(hasher);
        (self.asked, self.clock).hash(hasher);
    }
}

/// A message under way.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Packet<M> {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) message: M,
}

/// What may happen next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Happening {
    Start { peer: u32 },
    Ask { peer: u32 },
    Deliver { packet: u32, copy: bool },
    Lose { packet: u32 },
    Fire { peer: u32, timer: u32, early: bool },
    Crash { peer: u32 },
}

impl Happening {
    pub(crate) fn surprise(self) -> Option<Surprise> {
        match self {
            Happening::Deliver { copy: true, .. } => Some(Surprise::Copied),
            Happening::Lose { .. } => Some(Surprise::Lost),
            Happening::Fire { early: true, .. } => Some(Surprise::Early),
            Happening::Crash { .. } => Some(Surprise::Crash),
            _ => None,
        }
    }
}

/// What a handler did, in numbers.
#[derive(Clone)]
struct Effect {
    local: u32,
    sent: Rc<[u32]>,
}

/// What something does to the system.
pub(crate) struct Step {
    /// The message that is no longer under way.
    gone: Option<u32>,
    /// Whose handler was called, and what came of it for each throw of the dice.
    peer: u32,
    effects: Option<Rc<[Effect]>>,
}

impl Step {
    /// How many things may come of it.
    pub(crate) fn outcomes(&self) -> usize {
        self.effects.as_ref().map_or(1, |effects| effects.len())
    }
}

/// All that is known of a system so far.
pub(crate) struct World<'s, S: System> {
    pub(crate) system: &'s S,
    locals: Numbers<Local<S>>,
    packets: Numbers<Packet<S::Message>>,
    /// What came of a handler's call: it is made once.
    calls: HashMap<(u32, Call), Rc<[Effect]>, Quick>,
    /// Whether messages were left out because equal ones were under way.
    pub(crate) is_capped: bool,
}

/// What a handler is called with.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Call {
    Start(u32),
    Ask(u32),
    Message(u32),
    Timer(u32, u32),
    Crash(u32),
}

impl<'s, S: System> World<'s, S> {
    pub(crate) fn new(system: &'s S) -> Self {
        Self {
            system,
            locals: Numbers::new(),
            packets: Numbers::new(),
            calls: HashMap::default(),
            is_capped: false,
        }
    }

    /// How many times a handler was called.
    pub(crate) fn calls(&self) -> usize {
        self.calls.len()
    }

    pub(crate) fn local(&self, number: u32) -> &Local<S> {
        &self.locals.all[number as usize]
    }

    pub(crate) fn packet(&self, number: u32) -> &Packet<S::Message> {
        &self.packets.all[number as usize]
    }

    /// The system before anybody has come up.
    pub(crate) fn empty(&mut self) -> Row {
        let nobody = self.locals.number(Local {
            state: None,
            up: false,
            timers: Vec::new(),
            told: Vec::new(),
            asked: 0,
            clock: Duration::ZERO,
        });
        Row::of(vec![nobody; self.system.peers()])
    }

    /// The peers as laws see them.
    pub(crate) fn views(&self, row: &Row) -> Vec<View<'_, S>> {
        let locals = row.peers.iter().map(|number| self.local(*number));
        locals
            .map(|local| View {
                state: local.state.as_ref(),
                up: local.up,
                told: &local.told,
            })
            .collect()
    }

    /// Everything that may happen to the system: first what is ordinary.
    pub(crate) fn happenings(&self, row: &Row, surprises: &[Surprise]) -> Vec<Happening> {
        let mut all = Vec::with_capacity(3 * (row.packets.len() + row.peers.len()));
        let may = |surprise| surprises.contains(&surprise);
        let mut last = None;
        for packet in row.packets.iter().copied() {
            // Equal messages lead to the same.
            if last.replace(packet) == Some(packet) {
                continue;
            }
            all.push(Happening::Deliver {
                packet,
                copy: false,
            });
            if may(Surprise::Copied) {
                all.push(Happening::Deliver { packet, copy: true });
            }
            if may(Surprise::Lost) {
                all.push(Happening::Lose { packet });
            }
        }
        let early = !row.packets.is_empty();
        for (peer, number) in (0..).zip(&*row.peers) {
            let local = self.local(*number);
            if !local.up {
                all.push(Happening::Start { peer });
                continue;
            }
            if local.asked < self.system.asks(peer as usize) {
                all.push(Happening::Ask { peer });
            }
            if !early || may(Surprise::Early) {
                all.extend(due(&local.timers).map(|timer| Happening::Fire { peer, timer, early }));
            }
            if may(Surprise::Crash) {
                all.push(Happening::Crash { peer });
            }
        }
        all
    }

    /// What the system may be after something happened to it: one state, or one for each throw of
    /// the dice.
    pub(crate) fn after(&mut self, row: &Row, what: Happening) -> Result<Vec<Row>, S::Error> {
        let step = self.step(row, what)?;
        let mut all = Vec::new();
        for outcome in 0..step.outcomes() {
            let mut next = row.clone();
            self.take(row, &step, outcome, &mut next);
            all.push(next);
        }
        Ok(all)
    }

    /// What something does to the system.
    pub(crate) fn step(&mut self, row: &Row, what: Happening) -> Result<Step, S::Error> {
        let only = |gone| Step {
            gone,
            peer: 0,
            effects: None,
        };
        let (peer, call, gone) = match what {
            Happening::Lose { packet } => return Ok(only(Some(packet))),
            Happening::Deliver { packet, copy } => {
                let to = self.packet(packet).to;
                let gone = (!copy).then_some(packet);
                if !self.local(row.peers[to]).up {
                    return Ok(only(gone));
                }
                (to as u32, Call::Message(packet), gone)
            }
            Happening::Start { peer } => (peer, Call::Start(peer), None),
            Happening::Ask { peer } => (peer, Call::Ask(peer), None),
            Happening::Fire { peer, timer, .. } => (peer, Call::Timer(peer, timer), None),
            Happening::Crash { peer } => (peer, Call::Crash(peer), None),
        };
        let local = row.peers[peer as usize];
        let effects = match self.calls.get(&(local, call)) {
            Some(known) => Rc::clone(known),
            None => self.call(peer as usize, local, call)?,
        };
        Ok(Step {
            gone,
            peer,
            effects: Some(effects),
        })
    }

    /// Makes `next` what `row` becomes by one outcome of a step.
    pub(crate) fn take(&mut self, row: &Row, step: &Step, outcome: usize, next: &mut Row) {
        next.clone_from(row);
        if let Some(packet) = step.gone {
            next.remove(packet);
        }
        if let Some(effect) = step.effects.as_ref().map(|effects| &effects[outcome]) {
            next.change(step.peer, effect.local);
            for packet in &*effect.sent {
                self.is_capped |= !next.add(*packet);
            }
        }
    }

    /// Calls a handler, for the first and last time with these arguments.
    fn call(&mut self, peer: usize, number: u32, call: Call) -> Result<Rc<[Effect]>, S::Error> {
        let local = Rc::clone(&self.locals.all[number as usize]);
        let mut next = (*local).clone();
        let (state, now) = (local.state.as_ref(), local.clock);
        let outcomes = match call {
            Call::Crash(_) => {
                let survivor = state
                    .map(|state| self.system.survivor(peer, state))
                    .transpose()?;
                next.state = survivor.flatten();
                next.up = false;
                next.timers.clear();
                let effects = [Effect {
                    local: self.locals.number(next),
                    sent: Rc::new([]),
                }];
                return Ok(self.keep(number, call, effects.into()));
            }
            Call::Start(_) => {
                next.up = true;
                self.system.handle(peer, state, now, Event::Start)?
            }
            Call::Ask(_) => {
                next.asked += 1;
                self.system
                    .handle(peer, state, now, Event::Ask(local.asked))?
            }
            Call::Message(packet) => {
                let Packet { from, message, .. } = &*self.packets.all[packet as usize];
                let event = Event::Message {
                    from: *from,
                    message,
                };
                self.system.handle(peer, state, now, event)?
            }
            Call::Timer(_, timer) => {
                let (left, timer) = next.timers.remove(timer as usize);
                for (other, _) in &mut next.timers {
                    *other = other.saturating_sub(left);
                }
                if self.system.reads_clock() {
                    next.clock += left;
                }
                self.system
                    .handle(peer, state, next.clock, Event::Timer(&timer))?
            }
        };
        let effects = outcomes
            .into_iter()
            .map(|outcome| self.effect(peer, &next, outcome))
            .collect();
        Ok(self.keep(number, call, effects))
    }

    fn keep(&mut self, local: u32, call: Call, effects: Vec<Effect>) -> Rc<[Effect]> {
        let effects: Rc<[Effect]> = effects.into();
        self.calls.insert((local, call), Rc::clone(&effects));
        effects
    }

    fn effect(&mut self, from: usize, before: &Local<S>, outcome: Outcome<S>) -> Effect {
        let mut local = before.clone();
        local.state = Some(outcome.state);
        local.timers.extend(outcome.timers);
        local.told.extend(outcome.told);
        let sent = outcome
            .sent
            .into_iter()
            .map(|(to, message)| self.packets.number(Packet { from, to, message }));
        let sent = sent.collect();
        Effect {
            local: self.locals.number(local),
            sent,
        }
    }
}

/// The timers that may be the next to fire: a later one does not overtake an earlier one that is
/// due no later.
fn due<T: PartialEq>(timers: &[(Duration, T)]) -> impl Iterator<Item = u32> + '_ {
    (0..timers.len())
        .filter(|at| {
            let (mine, timer) = &timers[*at];
            timers[..*at]
                .iter()
                .all(|(earlier, other)| earlier > mine && other != timer)
        })
        .map(|at| at as u32)
}
