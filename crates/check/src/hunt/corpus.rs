//! [`Corpus`]: prefixes of runs that reached a rare state, as in coverage-guided fuzzing.
//!
//! A deep bug needs several unlikely steps. A run that starts after one of them has to find only
//! the next. The unit of coverage is a pair: a peer's state, and a message that it has in flight.
//! For example, a message that outlives its sender's record of it makes a new pair.
//!
//! If nearly every state is new, a pair is instead a message that a peer sends, and the last
//! message that another peer sent.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use peerglass_core::Rng;

use super::runner::Runner;
use crate::hasher::FastHash;
use crate::internal::script::Cue;
use crate::system::System;

/// The fraction of runs that start from the initial state.
const FRESH: f64 = 0.2;
/// The tournament size for choosing the best entry or replacing the worst.
const TOURNAMENT_SIZE: usize = 8;
/// Limits on the entries of one stage, the length of an entry, and the number of pairs.
const MAX_ENTRIES: usize = 256;
const MAX_CUES: usize = 200;
const MAX_PAIRS: usize = 1 << 20;

/// The coverage metric: pairs of a state and a message, or pairs of two messages.
#[derive(Clone, Copy)]
pub(super) enum Coverage {
    States,
    Messages,
}

/// The index of a peer state or of a message, and the index of a message. A pair of messages also
/// includes the fault count so far: with fewer faults, a run can go further from there.
type Pair = (u32, u32, u32);
type Counts = HashMap<Pair, u32, FastHash>;
/// The numbers of requests and faults in a run so far.
type Stage = (usize, u64);

struct Entry {
    /// The prefix of a run that first reached `pair`.
    cues: Rc<[Cue]>,
    pair: Pair,
    /// Grows with the number of cues.
    weight: u64,
}

impl Entry {
    /// Lower is better. Most pairs of long runs are rare, so a rare pair of a short run is
    /// preferred.
    fn cost(&self, counts: &Counts) -> u64 {
        u64::from(counts[&self.pair]) * self.weight
    }
}

pub(super) struct Corpus {
    coverage: Coverage,
    /// The number of times that each pair has been seen or chosen.
    counts: Counts,
    /// The entries by stage. In one pool, late stages would displace the others, since they have
    /// the most states, although they have the fewest requests and faults left to try.
    stages: BTreeMap<Stage, Vec<Entry>>,
    /// The new pairs of the current run, each with its stage, number of cues and weight.
    found: Vec<(Pair, Stage, usize, u64)>,
}

impl Corpus {
    pub(super) fn new(coverage: Coverage) -> Self {
        Self {
            coverage,
            counts: Counts::default(),
            stages: BTreeMap::new(),
            found: Vec::new(),
        }
    }

    /// Returns the cues with which the next run begins.
    pub(super) fn choose(&mut self, rng: &mut Rng) -> Rc<[Cue]> {
        if self.stages.is_empty() || rng.chance(FRESH) {
            return Rc::new([]);
        }
        let earlier = rng
            .index(self.stages.len())
            .min(rng.index(self.stages.len()));
        let stage = self.stages.values().nth(earlier);
        let drawn = (0..TOURNAMENT_SIZE).filter_map(|_| rng.pick(stage?));
        let Some(entry) = drawn.min_by_key(|it| it.cost(&self.counts)) else {
            return Rc::new([]);
        };
        (self.counts.entry(entry.pair)).and_modify(|it| *it = it.saturating_add(1));
        Rc::clone(&entry.cues)
    }

    /// Counts the pairs of `peer`, which handled the latest event.
    pub(super) fn observe<S: System>(&mut self, runner: &Runner<'_, '_, S>, peer: u32) {
        let run = &runner.run;
        // Pairs of states multiply much faster with the length of a run.
        let (length, exponent) = match self.coverage {
            Coverage::States => (run.cues.len(), 3),
            Coverage::Messages => (run.cues.len() - run.ticks, 1),
        };
        if length > MAX_CUES || self.counts.len() >= MAX_PAIRS {
            return;
        }
        let mut new = None;
        let mut count = |pair| {
            let count = self.counts.entry(pair).or_default();
            new = new.or((*count == 0).then_some(pair));
            *count = count.saturating_add(1);
        };
        match (self.coverage, run.last_sent[peer as usize]) {
            (Coverage::States, _) => {
                let own = (run.in_flight.iter()).filter(|it| it.from == peer);
                for packet in [u32::MAX].into_iter().chain(own.map(|it| it.packet)) {
                    count((run.row.peers[peer as usize], packet, 0));
                }
            }
            (Coverage::Messages, Some(sent)) if run.has_sent => {
                let faults = run.faults.total() as u32;
                (run.last_sent.iter().flatten()).for_each(|other| count((sent, *other, faults)));
            }
            (Coverage::Messages, _) => {}
        }
        if let Some(pair) = new {
            let asked = (0..runner.peers()).map(|it| runner.local(it).asked).sum();
            let stage = (asked, run.faults.total());
            let weight = (length as u64).pow(exponent);
            self.found.push((pair, stage, run.cues.len(), weight));
        }
    }

    /// Adds an entry for each prefix of `cues`, the current run, that reached a new pair.
    pub(super) fn keep(&mut self, cues: &[Cue], rng: &mut Rng) {
        for (pair, stage, length, weight) in self.found.drain(..) {
            let entries = self.stages.entry(stage).or_default();
            if entries.len() >= MAX_ENTRIES {
                let drawn = (0..TOURNAMENT_SIZE).map(|_| rng.index(entries.len()));
                let worst = drawn.max_by_key(|at| entries[*at].cost(&self.counts));
                entries.swap_remove(worst.unwrap_or_default());
            }
            let cues = cues[..length].into();
            entries.push(Entry { cues, pair, weight });
        }
    }
}
