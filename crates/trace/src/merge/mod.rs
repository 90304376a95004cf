//! Merges the runs of several real nodes into one.
//!
//! A real node records only its own side. Combined, the records of communicating nodes reveal which
//! receipt belongs to which sent message, the offsets between their clocks, and hence causality
//! across peers. A merged run has the same form as a simulated one, so every view works on it:
//!
//! ```text
//!   run A ─┐   Survey                                   Woven
//!   run B ─┼──▶ identify ──▶ match receipts ──▶ clock ──▶ one stream: renumbered and sorted by
//!   run C ─┘    peers        with messages      offsets   corrected time; a receipt's cause is
//!               (identity)   (matching)         (clocks)  the sent record at the other node
//! ```
//!
//! A *receipt* is a `received` record, and a *handle* is the local number by which a node's records
//! name a peer.
//!
//! The runs are read twice, first separately ([`Survey`]), then together ([`Plan::weave`]):
//!
//! ```
//! use peerglass_trace::{Row, merge::Survey};
//!
//! # fn merged(runs: &[Vec<Row>]) -> Result<Vec<Row>, Box<dyn std::error::Error>> {
//! let mut survey = Survey::new(runs.len());
//! for (node, run) in runs.iter().enumerate() {
//!     run.iter().for_each(|row| survey.add(node, row));
//! }
//! let plan = survey.finish()?;
//! println!("{plan}"); // whose clock is how far ahead
//! let woven = plan.weave(runs.iter().map(|run| run.iter().cloned().map(Ok::<_, std::io::Error>)));
//! Ok(woven.collect::<Result<_, _>>()?)
//! # }
//! # assert!(merged(&[]).is_ok_and(|rows| rows.is_empty()));
//! ```
//!
//! # Memory
//!
//! The survey keeps about fifty bytes per sent or received message until the nodes are identified.
//! Merging keeps sixteen bytes per record, because a cause may lie far back.

mod clocks;
mod identity;
mod matching;
#[cfg(test)]
mod tests;
mod weave;

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::Peer;
use peerglass_record::line::Shortened;
use thiserror::Error;

pub use clocks::Clock;
pub use identity::Identities;
pub use weave::Woven;

use crate::Row;
use matching::{Match, Messages};

/// An error that prevents merging runs.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum MergeError {
    /// A run does not identify its node.
    #[error("run {run} does not identify its node: give the peer id of its node")]
    NoIdentity {
        /// The run's index, from 0.
        run: usize,
    },
    /// Two runs are of the same node.
    #[error("runs {first} and {second} are of the same node, {id}: give one run of each node")]
    SameNode {
        /// The index of the first run, from 0.
        first: usize,
        /// The index of the second run, from 0.
        second: usize,
        /// The node's peer id.
        id: String,
    },
}

/// The first pass over the runs, which collects what is needed to merge them.
#[derive(Clone, Debug)]
pub struct Survey {
    nodes: Vec<(Identities, Messages)>,
}

impl Survey {
    /// Creates a survey of `runs` runs, each from a different node.
    #[must_use]
    pub fn new(runs: usize) -> Self {
        Self {
            nodes: vec![Default::default(); runs],
        }
    }

    /// Sets the peer id of the node of run `run`, for runs that do not record it.
    pub fn is_of(&mut self, run: usize, id: &str) {
        if let Some((identities, _)) = self.nodes.get_mut(run) {
            identities.tell(identities.me(), id);
        }
    }

    /// Processes the next record of run `run`. Each run's records must come in sequence order.
    pub fn add(&mut self, run: usize, row: &Row) {
        if let Some((identities, messages)) = self.nodes.get_mut(run) {
            identities.add(row);
            messages.add(row);
        }
    }

    /// Identifies the peers, matches receipts with sent messages, and estimates the clock offsets.
    ///
    /// # Errors
    ///
    /// Fails if the node of a run is unknown, or if two runs are from the same node.
    pub fn finish(self) -> Result<Plan, MergeError> {
        let mut by_id = BTreeMap::<String, usize>::new();
        for (run, (identities, _)) in self.nodes.iter().enumerate() {
            let id = identities
                .id(identities.me())
                .ok_or(MergeError::NoIdentity { run })?;
            if let Some(first) = by_id.insert(id.to_owned(), run) {
                return Err(MergeError::SameNode {
                    first,
                    second: run,
                    id: id.to_owned(),
                });
            }
        }
        let (identities, messages): (Vec<_>, Vec<_>) = self.nodes.into_iter().unzip();
        let node_of = |run: usize, handle: Peer| {
            identities
                .get(run)?
                .id(handle)
                .and_then(|id| by_id.get(id))
                .copied()
        };
        let (mut groups, receipts) = matching::group(&messages, node_of);
        let clocks = clocks::solve(
            identities.len(),
            &groups
                .iter()
                .flat_map(matching::Group::earliest)
                .collect::<Vec<_>>(),
        );
        let mut matches: Vec<Match> = groups
            .iter_mut()
            .flat_map(|group| group.latest(&clocks))
            .collect();
        matches.sort_unstable_by_key(|of| (of.receiver, of.received));
        Ok(Plan {
            identities,
            clocks,
            receipts,
            matches,
        })
    }
}

/// The result of a survey: identities, clocks and matched messages.
#[derive(Clone, Debug)]
pub struct Plan {
    identities: Vec<Identities>,
    clocks: Vec<Clock>,
    /// The number of receipts from nodes that have a run.
    receipts: usize,
    /// The matches, sorted by receiver and received record.
    matches: Vec<Match>,
}

impl Plan {
    /// Returns the clock of each run's node.
    #[must_use]
    pub fn clocks(&self) -> &[Clock] {
        &self.clocks
    }

    /// Returns the number of receipts matched with a sent record at another node.
    #[must_use]
    pub fn matches(&self) -> usize {
        self.matches.len()
    }

    /// Returns the number of unmatched receipts from nodes that have a run: their sent record is
    /// missing or differs.
    #[must_use]
    pub fn unmatched(&self) -> usize {
        self.receipts.saturating_sub(self.matches.len())
    }

    /// Returns the match for record `received` of run `receiver`.
    fn matched_send(&self, receiver: usize, received: u64) -> Option<&Match> {
        let at = self
            .matches
            .binary_search_by_key(&(receiver, received), |of| (of.receiver, of.received))
            .ok()?;
        self.matches.get(at)
    }
}

impl fmt::Display for Plan {
    /// Writes a line for each node with its clock offset and error bound.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} messages are known at both ends, {} at their receiver only",
            self.matches(),
            self.unmatched()
        )?;
        for (run, (identities, clock)) in self.identities.iter().zip(&self.clocks).enumerate() {
            write!(
                f,
                "\n{}  {}: ",
                Peer(u32::try_from(run).unwrap_or(u32::MAX)),
                Shortened(identities.id(identities.me()).unwrap_or_default())
            )?;
            let Some(via) = clock.via() else {
                let is_reference = self
                    .clocks
                    .iter()
                    .any(|other| other.via().is_some() && other.reference() == run);
                f.write_str(if is_reference {
                    "its clock is the reference"
                } else {
                    "its clock is not adjusted, because no messages show its offset"
                })?;
                continue;
            };
            write!(f, "its clock is {:+.6} s", clock.ahead_ns() as f64 / 1e9)?;
            if clock.drift() != 0.0 {
                write!(f, " and drifts {:+.1} ppm", clock.drift() * 1e6)?;
            }
            write!(
                f,
                ", give or take {:.6} s, by its messages with p{via}",
                clock.bound().unwrap_or(Duration::ZERO).as_secs_f64()
            )?;
        }
        Ok(())
    }
}
