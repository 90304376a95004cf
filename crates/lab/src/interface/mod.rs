//! The type-erased interface between a scenario and its protocol.
//!
//! A [`Scenario`](crate::Scenario) holds its protocol as a `dyn` [`AnyProtocol`], whose methods
//! take a scenario. The traits, and the types in their signatures, are therefore in the same layer
//! of the crate as the file format. Higher layers implement them, and export them under their
//! public paths.
//!
//! A *view* is anything computed from records, such as the topology; a `Focus` selects the records
//! that one view needs. A record's *cause* is the earlier record that led to it. A *checkpoint* is
//! a copy of a paused simulation. `[[order]]` is a scenario's fixed list of events, each a `Turn`.

mod controls;
mod engine;
mod errors;
mod invariants;
mod live;
mod protocol;
mod requests;
mod search;

pub use controls::{AnyCodec, Arrival, Controls, InjectError, Interceptor, Packet, Verdict};
pub use engine::Engine;
pub use errors::{ContentError, LatencyTableError, PlanError, RunError, TraceError};
pub(crate) use invariants::{GENERAL, known_invariants, unknown_invariant_message};
pub use invariants::{InvariantName, Invariants, ParseInvariantsError};
pub use live::{Action, Live, LiveError};
pub use protocol::{AnyProtocol, Feature, Prepared, Repeater, Runner};
pub(crate) use requests::Requested;
pub use requests::{Call, Reply, Request};
pub(crate) use search::MAX_CHECKED_PEERS;
pub use search::{
    DescribedPeer, ExternalInvariants, Found, Options, SearchError, Searched, Searcher,
};
