//! [`Hunt`]: the options of a random search.

use core::time::Duration;

use crate::model::Model;
use crate::partition::Partitions;
use crate::system::Surprise;

/// The options of [`hunt`](super::hunt).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hunt {
    /// The assumptions about links and crashes.
    pub model: Model,
    /// The same seed gives the same runs.
    pub seed: u64,
    /// The most faults in one run. A partition counts once, however many messages it drops.
    pub max_faults: u32,
    /// The kinds of faults.
    pub kinds: Vec<Surprise>,
    /// Whether [any](Partitions::Any) partitions are among them, and not only those of `model`.
    pub has_partitions: bool,
    /// In a run that never comes to rest, an at-rest invariant has at least this long to become
    /// true after the last fault.
    pub patience: Duration,
    /// If it is not zero, the search also makes runs that last so long, with all clocks in step.
    /// They do not count as runs.
    #[doc(hidden)]
    pub duration: Duration,
    /// The time and the peer of each ask in those runs.
    #[doc(hidden)]
    pub asks: Vec<(Duration, u32)>,
    /// The most events of one of those runs.
    #[doc(hidden)]
    pub max_events: usize,
    /// Whether the simulator can replay the runs: time then passes only at a peer whose timer
    /// fires, and handlers get no salt.
    pub(super) is_replayable: bool,
}

impl Default for Hunt {
    fn default() -> Self {
        Self {
            model: Model::default(),
            seed: 1,
            max_faults: 8,
            kinds: Surprise::ALL.into(),
            has_partitions: true,
            patience: Duration::from_secs(60),
            duration: Duration::ZERO,
            asks: Vec::new(),
            max_events: 200_000,
            is_replayable: false,
        }
    }
}

impl Hunt {
    pub(super) fn partitions(&self) -> Partitions {
        match self.has_partitions {
            true => Partitions::Any,
            false => self.model.partitions,
        }
    }
}
