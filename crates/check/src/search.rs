//! [`check`]: the search itself.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};

use crate::path::{Moment, What};
use crate::quick::Quick;
use crate::row::{Key, Packed, Row};
use crate::system::{Surprise, System, View};
use crate::world::{Happening, World};

/// How far a search goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most surprises in one run.
    pub surprises: u32,
    /// Which kinds of surprises there are.
    pub kinds: Vec<Surprise>,
    /// The most states that are looked at: some 200 bytes each.
    pub states: usize,
    /// The most events in one run, those included by which the peers come up: for protocols that go
    /// on for ever.
    pub events: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            surprises: 2,
            kinds: vec![
                Surprise::Lost,
                Surprise::Copied,
                Surprise::Crash,
                Surprise::Early,
            ],
            states: 2_000_000,
            events: u32::MAX,
        }
    }
}

/// What must hold, as functions of the peers; the text says how it is broken.
pub struct Laws<'a, S: System, E> {
    /// In every state.
    #[allow(
        clippy::type_complexity,
        reason = "a name would only hide the one signature there is"
    )]
    pub always: &'a mut dyn FnMut(&[View<'_, S>]) -> Result<Option<String>, E>,
    /// Whenever nothing is under way and no timer changes anything.
    #[allow(clippy::type_complexity, reason = "the same")]
    pub at_rest: &'a mut dyn FnMut(&[View<'_, S>]) -> Result<Option<String>, E>,
}

/// What a search found.
#[derive(Debug)]
pub struct Report<S: System> {
    /// The shortest run that breaks a law, if there is one.
    pub broken: Option<Broken<S>>,
    /// States that were looked at.
    pub states: usize,
    /// Steps between them.
    pub steps: u64,
    /// Handler calls that it took.
    pub calls: usize,
    /// All runs with at most so many surprises were covered, as far as they may be long; none if not
    /// even those without.
    pub covered: Option<u32>,
    /// Where the search stopped for want of states: runs with one surprise more were covered if they
    /// have at most so many events.
    pub events: Option<u32>,
    /// Whether there is no other state at all, however many surprises.
    pub is_complete: bool,
    /// Whether more than two equal messages on one link were taken for two.
    pub is_capped: bool,
}

/// A run that breaks a law.
#[derive(Debug)]
pub struct Broken<S: System> {
    /// What is broken, in the law's words.
    pub says: String,
    /// How many surprises it takes.
    pub surprises: u32,
    /// What happened, from the beginning.
    pub path: Vec<Moment<S>>,
}

/// A handler or a law that failed: the search ends there.
#[derive(Debug)]
pub struct Failed<S: System> {
    /// What it said.
    pub why: S::Error,
    /// What had happened until then. As the search goes, this is the shortest way there.
    pub path: Vec<Moment<S>>,
}

/// How a state was reached.
struct Node {
    from: u32,
    what: Happening,
    /// Which outcome, where there are several.
    outcome: u32,
    depth: u32,
}

const ROOT: u32 = u32::MAX;

/// A state that waits to be looked at.
struct Waiting {
    row: Packed,
    node: Node,
}

/// A state that was looked at, with its number. What surprises make of it is for the next round.
struct Looked {
    row: Packed,
    number: u32,
}

/// Searches all runs of `system` within `limits` for one that breaks a law. `go_on` is asked now
/// and then, with the number of states so far, whether to go on.
///
/// # Errors
///
/// Those of the system's handlers and of the laws.
pub fn check<S: System>(
    system: &S,
    limits: &Limits,
    laws: Laws<'_, S, S::Error>,
    go_on: &mut dyn FnMut(usize) -> Result<bool, S::Error>,
) -> Result<Report<S>, Failed<S>> {
    let mut search = Search {
        world: World::new(system),
        limits: limits.clone(),
        seen: HashMap::default(),
        nodes: Vec::new(),
        at: 0,
        judged: HashSet::default(),
        again: 0,
        steps: 0,
        is_cut: false,
        laws,
    };
    search.run(go_on).map_err(|why| Failed {
        why,
        // What led there has gone well once, so it does again.
        path: search.path(search.at).unwrap_or_default(),
    })
}

/// How a round ended.
enum End<S: System> {
    Covered,
    /// Before all states after so many events were seen.
    Stopped {
        depth: u32,
    },
    Broken(Broken<S>),
}

struct Search<'s, 'l, S: System> {
    world: World<'s, S>,
    limits: Limits,
    /// Every state that was looked at or waits for that, with the fewest events that lead there.
    seen: HashMap<Key, u32, Quick>,
    nodes: Vec<Node>,
    /// The state that is looked at.
    at: u32,
    /// Laws look at peers only: each row of them once.
    judged: HashSet<Key, Quick>,
    /// States that were looked at once more, because fewer events lead there.
    again: usize,
    steps: u64,
    /// Whether runs were left out because they are too long.
    is_cut: bool,
    laws: Laws<'l, S, S::Error>,
}

impl<S: System> Search<'_, '_, S> {
    fn run(
        &mut self,
        go_on: &mut dyn FnMut(usize) -> Result<bool, S::Error>,
    ) -> Result<Report<S>, S::Error> {
        let most = self.limits.surprises;
        let mut first = self.begin()?;
        let mut looked = Vec::new();
        let (mut covered, mut events, mut broken) = (None, None, None);
        let mut is_complete = false;
        for surprises in 0..=most {
            match self.round(core::mem::take(&mut first), &mut looked, surprises, go_on)? {
                End::Covered if surprises > 0 && looked.is_empty() => {
                    is_complete = !self.is_cut;
                    break;
                }
                End::Covered => covered = Some(surprises),
                End::Stopped { depth } => {
                    events = Some(depth.saturating_sub(1));
                    break;
                }
                End::Broken(found) => {
                    broken = Some(found);
                    break;
                }
            }
            if surprises == most && !self.is_cut {
                is_complete = !self.goes_on(&looked)?;
            }
        }
        Ok(Report {
            is_complete,
            broken,
            states: self.nodes.len() - self.again,
            steps: self.steps,
            calls: self.world.calls(),
            covered,
            events,
            is_capped: self.world.is_capped,
        })
    }

    /// All peers come up, one after the other: the order does not matter before anybody has asked
    /// for anything.
    fn begin(&mut self) -> Result<Vec<Waiting>, S::Error> {
        let root = Node {
            from: ROOT,
            what: Happening::Start { peer: 0 },
            outcome: 0,
            depth: 0,
        };
        let mut states = vec![(self.world.empty(), root)];
        for peer in 0..self.world.system.peers() as u32 {
            for (row, node) in core::mem::take(&mut states) {
                let (from, what) = (self.nodes.len() as u32, Happening::Start { peer });
                self.nodes.push(node);
                self.at = from;
                let next = self.world.after(&row, what)?;
                states.extend((0..).zip(next).map(|(outcome, row)| {
                    let depth = peer + 1;
                    let node = Node {
                        from,
                        what,
                        outcome,
                        depth,
                    };
                    (row, node)
                }));
            }
        }
        let first = states.into_iter().filter_map(|(row, node)| {
            let is_new = self.seen.insert(row.key(), node.depth).is_none();
            is_new.then(|| Waiting {
                row: row.pack(),
                node,
            })
        });
        Ok(first.collect())
    }

    /// All runs with so many surprises, those with the fewest events first: from the `first` states,
    /// and from what one more surprise makes of the states `looked` at in the round before. Those of
    /// this round are left in their place.
    fn round(
        &mut self,
        first: Vec<Waiting>,
        looked: &mut Vec<Looked>,
        surprises: u32,
        go_on: &mut dyn FnMut(usize) -> Result<bool, S::Error>,
    ) -> Result<End<S>, S::Error> {
        let mut before = core::mem::take(looked).into_iter().peekable();
        let (mut here, mut row) = (first, self.world.empty());
        let mut depth = here.first().map_or(0, |waiting| waiting.node.depth);
        loop {
            while let Some(state) =
                before.next_if(|state| self.nodes[state.number as usize].depth < depth)
            {
                row.unpack(&state.row, self.world.system.peers());
                self.follow(&row, state.number, true, &mut here)?;
            }
            if here.is_empty() {
                let Some(next) = before.peek() else {
                    return Ok(End::Covered);
                };
                depth = self.nodes[next.number as usize].depth + 1;
                continue;
            }
            let mut next = Vec::new();
            for Waiting { row: packed, node } in here {
                let number = self.nodes.len() as u32;
                if self.nodes.len() - self.again >= self.limits.states
                    || (number.is_multiple_of(4096) && !go_on(self.nodes.len())?)
                {
                    return Ok(End::Stopped { depth });
                }
                self.nodes.push(node);
                self.at = number;
                row.unpack(&packed, self.world.system.peers());
                if let Some(says) = self.judge(&row)? {
                    return self.tell(says, surprises, number).map(End::Broken);
                }
                let is_at_rest = self.follow(&row, number, false, &mut next)?;
                if is_at_rest && let Some(says) = (self.laws.at_rest)(&self.world.views(&row))? {
                    return self.tell(says, surprises, number).map(End::Broken);
                }
                looked.push(Looked {
                    row: packed,
                    number,
                });
            }
            here = next;
            depth += 1;
        }
    }

    /// Puts what may happen next to a state into `next`: only surprises, or only what is none. Says
    /// whether nothing changes.
    fn follow(
        &mut self,
        row: &Row,
        number: u32,
        surprising: bool,
        next: &mut Vec<Waiting>,
    ) -> Result<bool, S::Error> {
        self.at = number;
        let depth = self.nodes[number as usize].depth + 1;
        let (mut is_at_rest, mut after) = (true, row.clone());
        for what in self.happenings(row, surprising) {
            // More states wait than will be looked at: keeping others would only take time and memory.
            let is_full = self.seen.len() > self.limits.states;
            if is_full && !is_at_rest {
                break;
            }
            let step = self.world.step(row, what)?;
            for outcome in 0..step.outcomes() {
                self.steps += 1;
                self.world.take(row, &step, outcome, &mut after);
                is_at_rest &= after.key() == row.key();
                if !is_full && self.is_new(after.key(), depth) {
                    let node = Node {
                        from: number,
                        what,
                        outcome: outcome as u32,
                        depth,
                    };
                    next.push(Waiting {
                        row: after.pack(),
                        node,
                    });
                }
            }
        }
        Ok(is_at_rest)
    }

    fn happenings(&self, row: &Row, surprising: bool) -> Vec<Happening> {
        if !surprising {
            return self.world.happenings(row, &[]);
        }
        let mut all = self.world.happenings(row, &self.limits.kinds);
        all.retain(|what| what.surprise().is_some());
        all
    }

    /// Whether a state is to be looked at that so many events lead to. Where runs may not be long, a
    /// shorter way to a known state leads further.
    fn is_new(&mut self, key: Key, depth: u32) -> bool {
        if depth > self.limits.events {
            self.is_cut |= !self.seen.contains_key(&key);
            return false;
        }
        match self.seen.entry(key) {
            Entry::Vacant(place) => {
                place.insert(depth);
                true
            }
            Entry::Occupied(mut known) if self.limits.events < u32::MAX && depth < *known.get() => {
                known.insert(depth);
                self.again += 1;
                true
            }
            Entry::Occupied(_) => false,
        }
    }

    /// Whether one more surprise would lead to states that nobody has looked at.
    fn goes_on(&mut self, looked: &[Looked]) -> Result<bool, S::Error> {
        let (mut row, mut after) = (self.world.empty(), self.world.empty());
        for state in looked {
            self.at = state.number;
            row.unpack(&state.row, self.world.system.peers());
            for what in self.happenings(&row, true) {
                let step = self.world.step(&row, what)?;
                for outcome in 0..step.outcomes() {
                    self.world.take(&row, &step, outcome, &mut after);
                    if !self.seen.contains_key(&after.key()) {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    fn judge(&mut self, row: &Row) -> Result<Option<String>, S::Error> {
        if !self.judged.insert(row.peers_key()) {
            return Ok(None);
        }
        (self.laws.always)(&self.world.views(row))
    }

    fn tell(&mut self, says: String, surprises: u32, last: u32) -> Result<Broken<S>, S::Error> {
        Ok(Broken {
            says,
            surprises,
            path: self.path(last)?,
        })
    }

    /// The run that led to a state, played again from the beginning.
    fn path(&mut self, last: u32) -> Result<Vec<Moment<S>>, S::Error> {
        let mut numbers = vec![last];
        while let Some(node) = numbers.last().map(|at| &self.nodes[*at as usize]) {
            if node.from == ROOT {
                break;
            }
            numbers.push(node.from);
        }
        debug_assert_eq!(numbers.len() as u32, self.nodes[last as usize].depth + 1);
        let mut row = self.world.empty();
        let mut path = Vec::new();
        for number in numbers.into_iter().rev().skip(1) {
            let Node { what, outcome, .. } = self.nodes[number as usize];
            let next = self.world.after(&row, what)?.swap_remove(outcome as usize);
            path.push(self.moment(&row, &next, what));
            row = next;
        }
        Ok(path)
    }

    fn moment(&self, row: &Row, next: &Row, happening: Happening) -> Moment<S> {
        let (peer, what) = match happening {
            Happening::Start { peer } => (peer as usize, What::Start),
            Happening::Crash { peer } => (peer as usize, What::Crash),
            Happening::Ask { peer } => {
                let local = self.world.local(row.peers[peer as usize]);
                (peer as usize, What::Ask(local.asked))
            }
            Happening::Fire { peer, timer, .. } => {
                let local = self.world.local(row.peers[peer as usize]);
                (
                    peer as usize,
                    What::Timer(local.timers[timer as usize].1.clone()),
                )
            }
            Happening::Deliver { packet, .. } | Happening::Lose { packet } => {
                let packet = self.world.packet(packet);
                let (from, message) = (packet.from, packet.message.clone());
                (packet.to, What::Message { from, message })
            }
        };
        let before = self.world.local(row.peers[peer]);
        let after = self.world.local(next.peers[peer]);
        let mut sent = next.packets.clone();
        for packet in &row.packets {
            if let Ok(at) = sent.binary_search(packet) {
                sent.remove(at);
            }
        }
        let sent = sent.into_iter().map(|number| {
            let packet = self.world.packet(number);
            (packet.to, packet.message.clone())
        });
        Moment {
            peer,
            what,
            surprise: happening.surprise(),
            before: before.state.clone(),
            after: after.state.clone(),
            sent: sent.collect(),
            told: after.told[before.told.len()..].to_vec(),
        }
    }
}
