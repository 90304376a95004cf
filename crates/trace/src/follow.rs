//! The effects and the causes of a record.
//!
//! Cause links point back in time, so the two directions work differently. The effects of a record
//! are found in one pass that tracks which records descend from it ([`Follow`]). Its causes form a
//! chain, which is looked up link by link ([`why`]):
//!
//! ```text
//!   Follow::everything_after(7):   #7 ─┬─▶ #8 sent ──▶ #12 received ─┬─▶ #13 sent ──▶ …
//!                                      └─▶ #9 sent ──▶ #10 dropped   └─▶ #14 step
//!
//!   why(13):                       #7 command ◀── #8 sent ◀── #12 received ◀── #13
//! ```
//!
//! A timer links a chain to an earlier one: it fires because it was set, which had its own cause,
//! and so on back to the peer's start. Usually it is enough to know that a timer fired, so the
//! caller chooses where to stop ([`Until`]).

use std::collections::BTreeMap;

use peerglass_core::Peer;

use crate::{Filter, FilterError, Kind, Row};

/// The default maximum number of records remembered.
pub const MAX_MEMBERS: usize = 1_000_000;

/// The maximum length of a chain of causes.
pub const MAX_CHAIN: usize = 100_000;

/// A search for the effects of a record, which takes records in sequence order.
#[derive(Clone, Debug)]
pub struct Follow {
    /// The sequence number of the record whose effects are sought.
    first: u64,
    depth: u32,
    at_most: usize,
    /// The records found, each with its distance from the first in cause links.
    members: BTreeMap<u64, u32>,
    /// Whether records were omitted because `members` had `at_most` entries.
    is_cut: bool,
}

impl Follow {
    /// Creates a search for record `seq` and all its effects.
    #[must_use]
    pub fn everything_after(seq: u64) -> Self {
        Self {
            first: seq,
            depth: u32::MAX,
            at_most: MAX_MEMBERS,
            members: BTreeMap::new(),
            is_cut: false,
        }
    }

    /// Limits the search to `depth` cause links.
    #[must_use]
    pub fn depth(mut self, depth: u32) -> Self {
        self.depth = depth;
        self
    }

    /// Limits the search to `members` records.
    #[must_use]
    pub fn at_most(mut self, members: usize) -> Self {
        self.at_most = members;
        self
    }

    /// Processes the next record and, if it is an effect or the first record itself, returns its
    /// distance in cause links. State records, which cause nothing, are skipped.
    pub fn add(&mut self, row: &Row) -> Option<u32> {
        let distance = if row.seq == self.first {
            0
        } else if row.is_state() {
            return None;
        } else {
            self.members.get(&row.cause?)?.checked_add(1)?
        };
        if distance > self.depth {
            return None;
        }
        if self.members.len() >= self.at_most {
            self.is_cut = true;
            return None;
        }
        self.members.insert(row.seq, distance);
        Some(distance)
    }

    /// Returns the number of records found so far.
    #[must_use]
    pub fn members(&self) -> usize {
        self.members.len()
    }

    /// Returns whether records were omitted because of [`Follow::at_most`]. Records beyond
    /// [`Follow::depth`] do not count as omitted.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }
}

/// The point at which [`why`] stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// Stop at the command, timer or fault that triggered the record.
    Trigger,
    /// Continue through timers, and commands that respond to an event, to an external input.
    Origin,
}

/// The chain of causes of a record.
#[derive(Clone, Debug, PartialEq)]
pub struct Chain {
    /// The records, from the oldest cause to the queried record.
    pub rows: Vec<Row>,
    /// The reason why the chain goes no further back.
    pub end: End,
}

/// The reason why a chain goes no further back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The chain begins with an external input: a record without a cause.
    Outside,
    /// The chain begins with the triggering command, timer or fault, which itself has a cause.
    Trigger,
    /// The record with this sequence number is missing.
    Missing(u64),
    /// The record with this sequence number is not older than its effect: the run is corrupt.
    NotOlder(u64),
    /// The chain is longer than [`MAX_CHAIN`].
    TooLong,
}

/// Returns the chain of causes of record `seq`, oldest first. `row` looks up a record by its
/// sequence number, and returns `None` if there is none.
///
/// # Errors
///
/// Returns the first error of `row`.
pub fn why<E>(
    seq: u64,
    until: Until,
    mut row: impl FnMut(u64) -> Result<Option<Row>, E>,
) -> Result<Chain, E> {
    let mut rows = Vec::<Row>::new();
    let mut next = seq;
    let end = loop {
        if rows.last().is_some_and(|last| last.seq <= next) {
            break End::NotOlder(next);
        }
        if rows.len() == MAX_CHAIN {
            break End::TooLong;
        }
        let Some(found) = row(next)? else {
            break End::Missing(next);
        };
        let is_trigger = matches!(
            found.which(),
            Some(Kind::Command | Kind::Timer | Kind::Fault)
        );
        // The queried record may itself be a trigger.
        let stops = until == Until::Trigger && is_trigger && !rows.is_empty();
        let cause = found.cause;
        rows.push(found);
        match cause {
            None => break End::Outside,
            Some(_) if stops => break End::Trigger,
            Some(cause) => next = cause,
        }
    };
    rows.reverse();
    Ok(Chain { rows, end })
}

/// Returns a filter that keeps the messages between two peers, in both directions.
///
/// # Errors
///
/// None in practice: the generated text is a valid filter.
pub fn conversation(a: Peer, b: Peer) -> Result<Filter, FilterError> {
    format!("(from == {a} && to == {b}) || (from == {b} && to == {a})").parse()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::synthetic::SyntheticRun;
    use core::convert::Infallible;
    use proptest::prelude::*;

    /// Returns a run with a command that queries two peers, one of which responds, and an unrelated
    /// command.
    fn run() -> SyntheticRun {
        let mut synthetic = SyntheticRun::new();
        let command = synthetic.command(0, 1);
        let asked = synthetic.sent(1, Some(command), (1, 2), "FIND_NODE");
        let lost = synthetic.sent(1, Some(command), (1, 3), "FIND_NODE");
        let arrived = synthetic.received(2, Some(asked), (2, 1), "FIND_NODE");
        synthetic.dropped(2, lost, (1, 3), "FIND_NODE", "loss");
        synthetic.command(3, 9);
        let answer = synthetic.sent(3, Some(arrived), (2, 1), "NODES");
        synthetic.received(4, Some(answer), (1, 2), "NODES");
        synthetic
    }

    fn back(synthetic: &SyntheticRun, seq: u64, until: Until) -> (Vec<u64>, End) {
        let Ok(chain) = why(seq, until, |seq| {
            Ok::<_, Infallible>(synthetic.rows.iter().find(|row| row.seq == seq).cloned())
        });
        (chain.rows.iter().map(|row| row.seq).collect(), chain.end)
    }

    fn after(synthetic: &SyntheticRun, mut follow: Follow) -> (Vec<(u64, u32)>, bool) {
        let found = synthetic
            .rows
            .iter()
            .filter_map(|row| follow.add(row).map(|distance| (row.seq, distance)))
            .collect();
        (found, follow.is_cut())
    }

    #[test]
    fn the_effects_of_a_record_are_found_across_peers() {
        let synthetic = run();
        assert_eq!(
            after(&synthetic, Follow::everything_after(0)),
            (
                vec![(0, 0), (1, 1), (2, 1), (3, 2), (4, 2), (6, 3), (7, 4)],
                false
            )
        );
        assert_eq!(
            after(&synthetic, Follow::everything_after(1).depth(2)),
            (vec![(1, 0), (3, 1), (6, 2)], false)
        );
        assert_eq!(
            after(&synthetic, Follow::everything_after(0).at_most(3)),
            (vec![(0, 0), (1, 1), (2, 1)], true),
            "it says that it is cut"
        );
    }

    #[test]
    fn why_reaches_the_root_cause() {
        let mut synthetic = run();
        assert_eq!(
            back(&synthetic, 7, Until::Trigger),
            (vec![0, 1, 3, 6, 7], End::Outside)
        );
        let timer = synthetic.note("timer", 10, Some(7), (1, None), Some("refresh"));
        let sent = synthetic.sent(10, Some(timer), (1, 2), "PING");
        assert_eq!(
            back(&synthetic, sent, Until::Trigger),
            (vec![timer, sent], End::Trigger)
        );
        assert_eq!(
            back(&synthetic, timer, Until::Trigger).0,
            [0, 1, 3, 6, 7, timer],
            "of the timer itself one wants to know more"
        );
        assert_eq!(
            back(&synthetic, sent, Until::Origin).0,
            [0, 1, 3, 6, 7, timer, sent]
        );
    }

    #[test]
    fn why_ends_in_damaged_runs_too() {
        let mut synthetic = run();
        synthetic.rows[3].cause = Some(6);
        assert_eq!(
            back(&synthetic, 7, Until::Trigger),
            (vec![3, 6, 7], End::NotOlder(6))
        );
        synthetic.rows.remove(3);
        assert_eq!(
            back(&synthetic, 7, Until::Trigger),
            (vec![6, 7], End::Missing(3))
        );
        assert_eq!(
            back(&synthetic, 99, Until::Trigger),
            (vec![], End::Missing(99))
        );
    }

    #[test]
    fn a_conversation_is_what_two_peers_send_each_other() {
        let filter = conversation(Peer(2), Peer(1)).expect("it is a filter");
        let kept: Vec<u64> = run()
            .rows
            .iter()
            .filter(|row| filter.matches(*row))
            .map(|row| row.seq)
            .collect();
        assert_eq!(kept, [1, 3, 6, 7]);
    }

    proptest! {
        /// The two directions agree: a record is an effect of another exactly when that one is in
        /// its chain.
        #[test]
        fn every_effect_has_the_record_among_its_causes(causes in prop::collection::vec(prop::option::of(any::<prop::sample::Index>()), 1..60), first in any::<prop::sample::Index>()) {
            let mut synthetic = SyntheticRun::new();
            for (n, cause) in causes.iter().enumerate() {
                synthetic.note("step", n as u64, cause.filter(|_| n > 0).map(|cause| cause.index(n) as u64), (1, None), None);
            }
            let first = first.index(causes.len()) as u64;
            let (found, _) = after(&synthetic, Follow::everything_after(first));
            for seq in 0..causes.len() as u64 {
                let (chain, _) = back(&synthetic, seq, Until::Origin);
                let position = chain.iter().position(|link| *link == first);
                let distance = position.map(|at| (chain.len() - 1 - at) as u32);
                let member = found.iter().find(|(member, _)| *member == seq);
                prop_assert_eq!(member.map(|(_, distance)| *distance), distance);
            }
        }
    }
}
