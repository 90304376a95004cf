//! [`Hunt`]: the options of a random search.

use core::time::Duration;

use crate::model::Model;
use crate::partition::Partitions;
use crate::system::InjectedFault;

/// The options of [`hunt`](super::hunt).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hunt {
    /// The assumptions about links and crashes.
    pub model: Model,
    /// The same seed gives the same runs.
    pub seed: u64,
    /// The maximum number of faults in one run. A partition counts once, however many messages it
    /// drops.
    pub max_faults: u32,
    /// The kinds of faults.
    pub kinds: Vec<InjectedFault>,
    /// If set, the faults include [any](Partitions::Any) partitions, not only those of `model`.
    pub has_partitions: bool,
    /// The timeout for a run that never becomes quiescent: an at-rest invariant has at least this
    /// long after the last fault to become true.
    pub patience: Duration,
    /// If nonzero, the search also makes runs of this duration, with all clocks in step. They are
    /// not included in the run count.
    #[doc(hidden)]
    pub duration: Duration,
    /// The time and peer of each request in those runs.
    #[doc(hidden)]
    pub asks: Vec<(Duration, u32)>,
    /// The maximum number of events in one of those runs.
    #[doc(hidden)]
    pub max_events: usize,
    /// If set, the simulator can replay the runs: time passes only at a peer whose timer fires.
    /// Randomly chosen events also get no salt. The only events that do are the deliveries that are
    /// added to a script when it is repeated.
    pub(super) is_replayable: bool,
    /// If set, time also passes between timers, for handlers that read the clock.
    pub(super) has_delays: bool,
}

impl Default for Hunt {
    fn default() -> Self {
        Self {
            model: Model::default(),
            seed: 1,
            max_faults: 8,
            kinds: InjectedFault::ALL.into(),
            has_partitions: true,
            patience: Duration::from_secs(60),
            duration: Duration::ZERO,
            asks: Vec::new(),
            max_events: 200_000,
            is_replayable: false,
            has_delays: true,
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
