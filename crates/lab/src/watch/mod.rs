//! `[watch]`: optional metrics beyond the outcomes of operations: load distribution, how fast new
//! peers find contacts, the overlay graph, and its resilience to crashes and partitions.
//!
//! ```text
//!   simulation ──records──▶ Counting ─┬─▶ Load, Contacts: updated with each record
//!                                     └─▶ the run's own recorder
//!   findings ◀── Watched ◀── at the end
//! ```
//!
//! The metrics are computed from the same records as in a recorded run, but no record is kept. This
//! costs time, so it is done only if the scenario requests it.
//!
//! | module | measures |
//! |---|---|
//! | `load` | messages and bytes per peer, and their imbalance |
//! | `contacts` | the overlay: time to find contacts, their number, and the graph's structure |
//! | `resilience` | how many peers can fail before the overlay is disconnected |
//! | `healing` | recovery from a partition |

mod contacts;
mod healing;
mod load;
mod resilience;

use std::fmt;

use peerglass_trace::{Capture, Record};
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

pub use contacts::ContactReport;
pub use healing::Healing;
pub use load::{LoadReport, Spread};
pub use resilience::Breaking;

use contacts::Contacts;
use load::Load;

/// The `[watch]` table, which selects additional metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchSpec {
    /// Measures the messages and bytes of each peer.
    pub load: bool,
    /// Measures the contact graph.
    pub contacts: bool,
    /// The number of contacts that counts as enough for a new peer.
    pub enough: u32,
}

impl Default for WatchSpec {
    fn default() -> Self {
        Self {
            load: true,
            contacts: true,
            enough: 20,
        }
    }
}

impl WatchSpec {
    /// Deserializes a table or a boolean. `watch = true` enables everything, like `watch = {}`.
    pub(crate) fn read<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Self>, D::Error> {
        given.deserialize_any(WatchVisitor)
    }
}

/// A visitor for a [`WatchSpec`] or a boolean.
struct WatchVisitor;

impl<'de> Visitor<'de> for WatchVisitor {
    type Value = Option<WatchSpec>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("`watch = true`, or a table [watch] with `load`, `contacts` or `enough`")
    }

    fn visit_bool<E>(self, wanted: bool) -> Result<Self::Value, E> {
        Ok(wanted.then(WatchSpec::default))
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Self::Value, A::Error> {
        WatchSpec::deserialize(MapAccessDeserializer::new(table)).map(Some)
    }
}

/// The metrics that `[watch]` collected.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Watched {
    /// The distribution of load over the peers.
    #[serde(flatten)]
    pub load: Option<LoadReport>,
    /// The metrics of the contact graph.
    #[serde(flatten)]
    pub contacts: Option<ContactReport>,
}

impl Watched {
    /// Returns a placeholder with every metric that `spec` can produce.
    pub(crate) fn placeholder(spec: WatchSpec) -> Self {
        Self {
            load: spec.load.then(LoadReport::default),
            contacts: spec.contacts.then(ContactReport::placeholder),
        }
    }
}

impl fmt::Display for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.load.iter().try_for_each(|load| load.fmt(f))?;
        self.contacts
            .iter()
            .try_for_each(|contacts| contacts.fmt(f))
    }
}

/// The accumulators that are updated with each record.
pub(crate) struct Counts {
    load: Option<Load>,
    contacts: Option<Contacts>,
}

impl Counts {
    pub(crate) fn new(spec: WatchSpec) -> Self {
        Self {
            load: spec.load.then(Load::default),
            contacts: spec.contacts.then(|| Contacts::new(spec.enough)),
        }
    }

    pub(crate) fn wants(&self) -> Capture {
        let some = |wanted: bool, capture| if wanted { capture } else { Capture::Off };
        some(self.load.is_some(), Capture::Summary)
            .with(some(self.contacts.is_some(), Capture::Operations))
    }

    pub(crate) fn observe(&mut self, record: &Record) {
        self.load.iter_mut().for_each(|load| load.observe(record));
        let contacts = self.contacts.iter_mut();
        contacts.for_each(|contacts| contacts.observe(record));
    }

    pub(crate) fn report(&self) -> Watched {
        Watched {
            load: self.load.as_ref().map(Load::report),
            contacts: self.contacts.as_ref().map(Contacts::report),
        }
    }
}
