//! [`Explorer`]: makes the short runs of a search, most of them from a state of a corpus.
//!
//! Real protocols count *ticks*: timers that only set another timer and send nothing. Nearly every
//! tick gives a new state, and a timeout takes many, so a search guided by states never gets far.
//! Once the search has seen such ticks, every other run therefore treats consecutive ticks as one
//! event, and is guided by the messages that peers send.

use core::time::Duration;

use peerglass_core::Rng;

use super::corpus::{Corpus, Coverage};
use super::runner::{Runner, Stop};
use super::strategy::Strategy;
use crate::system::System;

/// The number of initial runs that take ticks one at a time, which gives the shortest
/// counterexamples for shallow bugs.
const PLAIN_RUNS: u64 = 100;

pub(super) struct Explorer {
    rng: Rng,
    of_states: Corpus,
    of_messages: Corpus,
}

impl Explorer {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            of_states: Corpus::new(Coverage::States),
            of_messages: Corpus::new(Coverage::Messages),
        }
    }

    /// Empties the corpora, whose indices are invalid once the world has been reset.
    pub(super) fn forget(&mut self) {
        self.of_states = Corpus::new(Coverage::States);
        self.of_messages = Corpus::new(Coverage::Messages);
    }

    pub(super) fn run<S: System>(
        &mut self,
        runner: &mut Runner<'_, '_, S>,
    ) -> Result<(), Stop<S::Error>> {
        let totals = &runner.totals;
        let rng = &mut self.rng;
        let skips_ticks = totals.has_ticks && totals.runs >= PLAIN_RUNS && totals.runs % 2 == 1;
        let corpus = match skips_ticks || !runner.world.system.hooks().has_comparable_states() {
            true => &mut self.of_messages,
            false => &mut self.of_states,
        };
        runner.until = Duration::ZERO;
        let ended = run(runner, corpus, skips_ticks, rng);
        runner.totals.has_unfinished |= ended.is_ok() && !runner.run.in_flight.is_empty();
        corpus.keep(&runner.run.cues, rng);
        ended
    }
}

fn run<S: System>(
    runner: &mut Runner<'_, '_, S>,
    corpus: &mut Corpus,
    skips_ticks: bool,
    rng: &mut Rng,
) -> Result<(), Stop<S::Error>> {
    let prefix = corpus.choose(rng);
    runner.follow(prefix.iter().map(Some), &mut Vec::new())?;
    let mut strategy = Strategy::draw(runner, skips_ticks, rng);
    while let Some(cue) = strategy.next(runner, rng) {
        let peer = cue.peer;
        if runner.perform(cue)? {
            corpus.observe(runner, peer);
        }
    }
    runner.settle()
}
