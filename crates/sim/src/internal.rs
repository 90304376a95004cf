//! Items that only the crates of this workspace use. They are not part of the stable API.

use core::ops::Range;
use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_core::{Key, Peer, Protocol, Time, expose};
use peerglass_record::internal::OperationTimes;
use peerglass_record::{Cause, Focus, Recorder};

use crate::adversary::Altered;
use crate::engine::Simulation;
use crate::error::SetupError;
use crate::host::{Host, HostCx};
use crate::invariants::{Breach, View, Violation, Watch};
use crate::network::latency::Latency;
use crate::network::latency::matrix::Matrix;
use crate::queue::Stamp;
use crate::world::Tap;

pub use crate::intervene::Intervention;
pub use crate::queue::ties::Ranked;
pub use crate::show::record_state;
pub use crate::statistics::rank::nearest_rank;
pub use crate::stepping::InFlight;
pub use crate::window::{Detailed, Sieve};

expose! {
    pub trait AlteredExt<P> for Altered<P>
    where [P: Protocol]
    {
        fn accomplices(&self, key: Key) -> impl Iterator<Item = Peer>;
        fn send_altered(&mut self, to: Peer, message: P::Message, how: &'static str);
    }
}

expose! {
    pub trait SimulationExt<P, H, R> for Simulation<P, H, R>
    where [P: Protocol, H: Host<P>, R: Recorder]
    {
        fn set_accomplices(&mut self, periods: &[(Peer, Range<Time>)]);
        fn tap_on_record(&mut self, tap: Tap<P>);
        fn rank(&self, stamp: Stamp) -> Ranked;
        fn timers(&self, visit: &mut dyn FnMut(Stamp, Cause, &P::Timer));
        #[must_use]
        fn is_partitioned(&self) -> bool;
        fn count_bytes_at(&mut self, end: Time);
        #[must_use]
        fn lookahead(&self) -> Duration;
        fn cancel_faults(&mut self, faults: &[(Time, Peer)]);
        fn refocus(&mut self, traced_peers: Detailed, record_filter: Option<Sieve>);
        fn focus(&mut self, focus: Focus);
        fn take_operation_times(&mut self) -> OperationTimes;
        fn open_window(&mut self, start: Time);
        fn carries_any_of(&self, records: u64) -> bool;
        fn first_pending_cause(&self, from: u64) -> u64;
    }
}

expose! {
    pub trait RecordedSimulationExt<P, H, R> for Simulation<P, H, R>
    where [P: Protocol, R: Recorder]
    {
        #[must_use]
        fn records(&self) -> u64;
    }
}

expose! {
    pub trait HostCxExt<P> for HostCx<'_, P>
    where [P: Protocol]
    {
        #[must_use]
        fn has_left(&self, peer: Peer) -> bool;
    }
}

expose! {
    pub trait ViewExt<P, H> for View<'_, P, H>
    where [P: Protocol]
    {
        #[must_use]
        fn has_delayed_deliveries(&self) -> bool;
    }
}

expose! {
    pub trait WatchedSimulationExt<P, H, R> for Simulation<P, H, Watch<P, H, R>>
    where [P: Protocol, H: Host<P>, R: Recorder]
    {
        fn step_watched(&mut self, limit: Time) -> bool;
        fn carry_out_watched(&mut self);
        fn intervene_watched(&mut self, intervention: Intervention) -> bool;
    }
}

expose! {
    pub trait MatrixExt for Matrix {
        fn sparse(
            links: BTreeMap<(Peer, Peer), Duration>,
            others: Latency,
        ) -> Result<Matrix, SetupError>;
    }
}

expose! {
    pub trait BreachExt for Breach {
        #[must_use]
        fn of_assertion(invariant: &str, message: String) -> Breach;
    }
}

expose! {
    pub trait ViolationExt for Violation {
        #[must_use]
        fn expectation(&self) -> Option<&str>;
        #[must_use]
        fn brief(&self) -> String;
    }
}
