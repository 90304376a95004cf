//! Streams of operations: `[[workload]]`.
//!
//! ```toml
//! [[workload]]
//! kind = "fetch"                                   # an operation of the protocol
//! rate = "5 /s"                                    # Poisson; or every = "200 ms"; or count = 100
//! from = "60 s"
//! until = "160 s"
//! who = "clients"
//! ```
//!
//! Each operation is issued to a random member of `who`. The protocol defines the operations.

use serde::{Deserialize, Serialize};

use super::files::OperationKind;
use super::{DiurnalSpec, Item, Operation, PopularitySpec, Scope};
use crate::interface::AnyProtocol;
use crate::units::{Frequency, Span};

/// A stream of operations.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(
    try_from = "WorkloadKeys<OperationKind>",
    into = "WorkloadKeys<String>"
)]
pub struct WorkloadSpec {
    /// The operation to perform.
    pub what: Operation,
    /// The arrival process of the operations.
    pub pace: Pace,
    /// The start time. Default: the start of measurement.
    pub from: Option<Span>,
    /// The end time. Default: the end of the run.
    pub until: Option<Span>,
    /// The peers from which each operation's initiator is chosen at random.
    pub who: Scope,
    /// The daily variation of the rate, for a Poisson process only.
    pub diurnal: Option<DiurnalSpec>,
}

/// The arrival process of a workload's operations.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Pace {
    /// A Poisson process with this mean rate.
    Poisson(Frequency),
    /// One operation per fixed interval.
    Every(Span),
    /// A fixed number of operations, spread evenly.
    Count(u32),
}

/// The keys of a `[[workload]]` table. `K` is the type of the operation's name.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct WorkloadKeys<K> {
    kind: K,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<Frequency>,
    #[serde(skip_serializing_if = "Option::is_none")]
    every: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<Span>,
    #[serde(default, skip_serializing_if = "Scope::is_all")]
    who: Scope,
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    popularity: Option<PopularitySpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    diurnal: Option<DiurnalSpec>,
}

/// A workload of a protocol other than file sharing.
#[derive(Debug, Deserialize)]
#[serde(try_from = "WorkloadKeys<String>")]
pub(crate) struct OtherWorkload(pub(crate) WorkloadSpec);

/// The workload kind that issues a user-defined command.
pub(crate) const ASK: &str = "ask";

/// Returns whether a workload of this `kind` is a file-sharing workload under `protocol`.
/// Implementations other than the built-in one also accept their own commands (`ask`).
pub(crate) fn is_file_workload(protocol: &dyn AnyProtocol, kind: Option<&str>) -> bool {
    protocol.shares_files() || (protocol.has_file_workloads() && kind != Some(ASK))
}

impl TryFrom<WorkloadKeys<OperationKind>> for WorkloadSpec {
    type Error = &'static str;

    fn try_from(keys: WorkloadKeys<OperationKind>) -> Result<Self, &'static str> {
        keys.read(Operation::new)
    }
}

impl TryFrom<WorkloadKeys<String>> for OtherWorkload {
    type Error = &'static str;

    fn try_from(keys: WorkloadKeys<String>) -> Result<Self, &'static str> {
        let other = |kind, item: Option<Item>| match item {
            None => Ok(Operation::Other(kind)),
            Some(_) => Err("only workloads that share files have content or popularity"),
        };
        keys.read(other).map(Self)
    }
}

impl<K> WorkloadKeys<K> {
    fn read(
        self,
        what: impl FnOnce(K, Option<Item>) -> Result<Operation, &'static str>,
    ) -> Result<WorkloadSpec, &'static str> {
        let keys = self;
        let item = match (keys.content, keys.popularity) {
            (Some(name), None) => Some(Item::Content(name)),
            (None, Some(popularity)) => Some(Item::Popular(popularity)),
            (None, None) => None,
            (Some(_), Some(_)) => {
                return Err(
                    "a workload has either content, the name of a [[content]], or popularity, and \
                     not both",
                );
            }
        };
        let what = what(keys.kind, item)?;
        let pace = match (keys.rate, keys.every, keys.count) {
            (Some(rate), None, None) => Pace::Poisson(rate),
            (None, Some(every), None) => Pace::Every(every),
            (None, None, Some(count)) => Pace::Count(count),
            _ => {
                return Err(
                    "a workload needs exactly one of rate = \"5 /s\", every = \"200 ms\" and \
                     count = 100",
                );
            }
        };
        if keys.diurnal.is_some() && !matches!(pace, Pace::Poisson(_)) {
            return Err("only a workload with a rate can be diurnal");
        }
        Ok(WorkloadSpec {
            what,
            pace,
            from: keys.from,
            until: keys.until,
            who: keys.who,
            diurnal: keys.diurnal,
        })
    }
}

impl From<WorkloadSpec> for WorkloadKeys<String> {
    fn from(spec: WorkloadSpec) -> Self {
        let (kind, item) = spec.what.into_parts();
        let (content, popularity) = match item {
            None => (None, None),
            Some(Item::Content(name)) => (Some(name), None),
            Some(Item::Popular(popularity)) => (None, Some(popularity)),
        };
        let (rate, every, count) = match spec.pace {
            Pace::Poisson(rate) => (Some(rate), None, None),
            Pace::Every(every) => (None, Some(every), None),
            Pace::Count(count) => (None, None, Some(count)),
        };
        let from = spec.from;
        let until = spec.until;
        let who = spec.who;
        let diurnal = spec.diurnal;
        Self {
            kind,
            rate,
            every,
            count,
            from,
            until,
            who,
            content,
            popularity,
            diurnal,
        }
    }
}
