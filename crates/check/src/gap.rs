//! [`Gap`]: a reason why a search skipped runs that are within its limits.

use core::fmt;
use std::collections::BTreeSet;

use crate::partition::MAX_PEERS;

/// The gaps of a search. Without any, it covered every run within its limits.
pub type Gaps = BTreeSet<Gap>;

/// A state with more equal messages than this on one link is not expanded. The three size limits
/// keep a protocol that grows without bound from exhausting memory before the state limit is
/// reached.
pub(crate) const MAX_EQUAL_MESSAGES: usize = 32;
/// A state in which one peer has more pending timers than this is not expanded.
pub(crate) const MAX_TIMERS: usize = 32;
/// A state in which one peer has emitted more events than this is not expanded.
pub(crate) const MAX_EMITTED: usize = 1000;

/// A reason why a search skipped runs that are within its fault budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Gap {
    /// The search reached [`Limits::states`](crate::Limits::states).
    StateLimit,
    /// The caller stopped the search.
    Interrupted,
    /// Runs were cut where too many equal messages were in flight.
    EqualMessages,
    /// Runs were cut where a peer had too many pending timers.
    Timers,
    /// Runs were cut where a peer had emitted too many events.
    Emitted,
    /// A handler reads the clock, which advances only when a timer fires.
    Clock,
    /// A handler draws random numbers, and not every value was tried.
    Random,
    /// A handler reads the keys of peers, which depend on the seed of a simulation.
    Keys,
    /// A handler sends to a peer that does not exist, and the search does not report it
    /// unreachable.
    UnknownPeer,
    /// A handler panicked, and the search does not restart that peer.
    Panic,
    /// A run never becomes quiescent, and the search cannot decide the at-rest invariants for it.
    Livelock,
    /// There are too many peers to try every partition, so none was tried.
    Partitions,
    /// A run had too many events, or too large states, to last for
    /// [`Hunt::duration`](crate::hunt::Hunt::duration).
    Duration,
    /// A recorded counterexample does not fit the protocol any more.
    Outdated,
}

impl Gap {
    /// Returns whether the search merely stopped early. It has then covered all runs up to the
    /// bounds in its [`Report`](crate::Report); any other gap can hide a run of any length.
    #[must_use]
    pub const fn is_stop(self) -> bool {
        matches!(self, Gap::StateLimit | Gap::Interrupted)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Gap::StateLimit => f.write_str("the state limit was reached"),
            Gap::Interrupted => f.write_str("the search was interrupted"),
            Gap::EqualMessages => write!(
                f,
                "runs were cut at more than {MAX_EQUAL_MESSAGES} equal messages in flight"
            ),
            Gap::Timers => write!(
                f,
                "runs were cut at more than {MAX_TIMERS} pending timers of one peer"
            ),
            Gap::Emitted => write!(
                f,
                "runs were cut at more than {MAX_EMITTED} events emitted by one peer"
            ),
            Gap::Clock => f.write_str(
                "a handler reads the clock (cx.now), which the checker advances only when a timer \
                 fires",
            ),
            Gap::Random => {
                f.write_str("a handler draws random numbers, and only some values were tried")
            }
            Gap::Keys => {
                f.write_str("a handler reads the keys of peers, and only one assignment was tried")
            }
            Gap::UnknownPeer => f.write_str(
                "a handler sends to a peer that does not exist, and on_unreachable was not tried \
                 for it",
            ),
            Gap::Panic => f.write_str("a handler panics, and that peer was not restarted"),
            Gap::Livelock => {
                f.write_str("a run never comes to rest, so its invariants could not be decided")
            }
            Gap::Partitions => write!(
                f,
                "partitions of more than {MAX_PEERS} peers were not tried: use fewer peers, or hunt"
            ),
            Gap::Duration => f.write_str("a long run was cut at its limit of events or memory"),
            Gap::Outdated => f.write_str(
                "the counterexample no longer fits, because the protocol sends other messages: \
                 replace the file with what `hunt` finds, or if it finds nothing, the test with \
                 that hunt",
            ),
        }
    }
}
