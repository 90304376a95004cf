//! The scenario file format.
//!
//! A scenario is a TOML file that specifies the number of peers, the network, the workload and the
//! faults. It is fully validated when it is read, before anything runs; every error names the file,
//! the line and the allowed values. A generated scenario, such as a shrunk failing case, can be
//! written back as a file: [`Scenario::to_toml`] and [`Scenario::parse`] are inverses.
//!
//! | file | tables |
//! |---|---|
//! | `mod` | the top level, `[join]`, `[phases]` |
//! | `protocol` | `protocol`, and the protocol's own table |
//! | `network` | `[network]`, `[[nat]]` |
//! | `model` | `[model]` |
//! | `group` | `[[group]]`, and scopes wherever peers are named |
//! | `population` | a group's links, arrivals and seeding time; `[join] bootstrap` |
//! | `faults` | `[[fault]]`, `[[crash]]` |
//! | `churn` | `[churn]`, and distributions |
//! | `workload` | `[[workload]]` |
//! | `short_forms` | the short forms of all tables |
//! | `files` | `[kademlia]`, `[[content]]`, `[[lookup]]` |
//! | `open_ended` | `open_ended` |
//! | `order` | `[[order]]` |
//! | `resume` | `[[content]] resume` |
//! | `seeded_ties` | `seeded_ties` |
//!
//! ```
//! let text = r#"
//!     title = "Ten peers"
//!     peers = 10
//!     duration = "30 s"
//!
//!     [network]
//!     latency = { kind = "constant", mean = "20 ms" }
//!
//!     [[content]]
//!     name = "a file"
//!     size = "4 MiB"
//!     publishers = 1
//!     publish_at = "10 s"
//!     fetchers = 3
//!     fetch_at = "12 s"
//! "#;
//! let scenario = peerglass_lab::Scenario::parse(text, "ten.toml".as_ref()).unwrap();
//! assert_eq!(scenario.peers, 10);
//! ```

mod churn;
mod digest;
mod error;
mod faults;
mod files;
mod group;
mod model;
mod moved;
mod network;
mod open_ended;
pub(crate) mod order;
pub(crate) mod population;
mod protocol;
mod resume;
#[cfg(test)]
pub(crate) mod samples;
pub(crate) mod seeded_ties;
pub(crate) mod short_forms;
#[cfg(test)]
mod tests;
mod transport;
mod workload;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_core::Time;
use serde::{Deserialize, Serialize};

use crate::expect::Expectation;
use crate::units::{Share, Span};
use crate::watch::WatchSpec;

pub use churn::{ChurnSpec, DistributionSpec, DiurnalSpec, Preset, Start};
pub use error::{Origin, ScenarioError};
pub(crate) use error::{Table, position};
pub use faults::{
    Behaviour, CrashSpec, DiskState, Fault, FaultSpec, Kind, Lie, LinkFaultSpec, Near,
    PeerFaultSpec,
};
pub(crate) use files::LOOKUP_PEER;
pub use files::{
    BlockOrder, ContentSpec, Item, KademliaSpec, LookupSpec, Operation, PopularitySpec,
};
pub use group::{ALL, FETCHERS, GroupSpec, PUBLISHERS, PeerRange, Scope};
pub(crate) use group::{fixed_members, scope_size};
pub(crate) use model::{MODEL, take_model};
pub use network::{
    BandwidthSpec, LatencySpec, LossSpec, NatKind, NatSpec, NetworkSpec, ReorderSpec, SpreadSpec,
};
pub(crate) use open_ended::take_open_ended;
pub use peerglass_check::Model;
pub use peerglass_sim::Transport;
pub(crate) use population::{GroupSettings, Join, Population, take_population};
pub use protocol::{Located, ProtocolSpec};
pub(crate) use protocol::{ParseError, take};
pub(crate) use resume::take_resume;
pub(crate) use transport::take_transport;
pub(crate) use workload::{ASK, OtherWorkload, is_file_workload};
pub use workload::{Pace, WorkloadSpec};

// Released names.
pub use faults::{LinkFaultSpec as LinkTrouble, PeerFaultSpec as PeerTrouble};

/// The maximum number of peers in a scenario. Handles have 32 bits, and memory is finite.
pub const MAX_PEERS: u32 = 10_000_000;

/// The specification of a simulation: its peers, network, workload and faults.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// A one-line description of the scenario.
    pub title: String,
    /// The lab's lesson: what a reader should observe.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub lesson: String,
    /// The RNG seed, unless the run's options override it.
    #[serde(default = "one")]
    pub seed: u64,
    /// The total number of peers.
    pub peers: u32,
    /// The run's duration in virtual time.
    pub duration: Span,
    /// The warm-up phase, which measurements exclude.
    #[serde(default, skip_serializing_if = "PhasesSpec::is_default")]
    pub phases: PhasesSpec,
    /// The network model: latency, loss and bandwidth.
    #[serde(default)]
    pub network: NetworkSpec,
    /// The peers that are behind a network address translator (NAT).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nat: Vec<NatSpec>,
    /// Parameters of Kademlia.
    #[serde(default, skip_serializing_if = "KademliaSpec::is_default")]
    pub kademlia: KademliaSpec,
    /// The schedule and bootstrap contacts with which peers join.
    #[serde(default)]
    pub join: JoinSpec,
    /// The named groups of peers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub group: Vec<GroupSpec>,
    /// The churn models, by which peers leave and return.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "churn::one_or_many"
    )]
    pub churn: Vec<ChurnSpec>,
    /// The content that peers publish and fetch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub content: Vec<ContentSpec>,
    /// Lookups of random keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lookup: Vec<LookupSpec>,
    /// Streams of operations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workload: Vec<WorkloadSpec>,
    /// The permanent crashes to inject.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub crash: Vec<CrashSpec>,
    /// The other faults to inject.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault: Vec<FaultSpec>,
    /// The protocol to simulate. `None` selects file sharing.
    #[serde(skip)]
    pub protocol: Option<ProtocolSpec>,
    /// The expectations that the run's metrics must meet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expect: Vec<Expectation>,
    /// The additional measurements to take of peers.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "WatchSpec::read"
    )]
    pub watch: Option<WatchSpec>,
    /// The file that the scenario was read from.
    #[serde(skip)]
    pub origin: Origin,
}

fn one() -> u64 {
    1
}

/// The phases of a run (`[phases]`), which determine what is measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PhasesSpec {
    /// The warm-up time, in which peers join and routing tables converge. Operations that start
    /// during it are not counted.
    pub initialisation: Span,
}

impl PhasesSpec {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The join schedule and the choice of bootstrap contacts (`[join]`).
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct JoinSpec {
    /// The interval from time zero over which the joins are spread evenly.
    pub within: Span,
    /// The number of earlier peers that each new peer gets as bootstrap contacts.
    pub contacts: usize,
    /// The fraction of those contacts chosen at random among the peers present. The others are the
    /// peers that joined most recently.
    #[serde(skip_serializing_if = "JoinSpec::is_all")]
    pub random: Share,
}

impl Default for JoinSpec {
    fn default() -> Self {
        Self {
            within: Span(Duration::from_secs(10)),
            contacts: 3,
            random: Share::ALL,
        }
    }
}

impl JoinSpec {
    fn is_all(share: &Share) -> bool {
        *share == Share::ALL
    }
}

impl Scenario {
    /// Serializes the scenario as TOML. Paths are unchanged, so they remain relative to the
    /// scenario file's directory.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        let text = transport::insert(self, toml::to_string(self)?)?;
        let mut text = open_ended::insert(self, text);
        if self.origin.breaks_ties_by_number {
            seeded_ties::insert(false, &mut text);
        }
        let text = population::insert(self, text)?;
        let text = resume::insert(self, text)? + &model::to_toml(self.model())?;
        match &self.protocol {
            Some(protocol) => protocol.around(&text),
            None => Ok(text),
        }
    }

    /// Iterates over all faults, each with its table in the file. `[[crash]]` entries come first.
    pub(crate) fn faults(&self) -> impl Iterator<Item = (Table<'static>, FaultSpec)> {
        let crashes = self
            .crash
            .iter()
            .enumerate()
            .map(|(i, crash)| (Table::nth("crash", i), crash.into()));
        crashes.chain(
            self.fault
                .iter()
                .enumerate()
                .map(|(i, fault)| (Table::nth("fault", i), fault.clone())),
        )
    }

    /// Returns the faults and churn for display, one per line in chronological order.
    #[must_use]
    pub fn fault_plan(&self) -> FaultPlan<'_> {
        FaultPlan(self)
    }

    /// Returns the time at which `churn` starts.
    #[must_use]
    pub fn churn_from(&self, churn: &ChurnSpec) -> Span {
        churn.from.unwrap_or(self.settled_at())
    }

    /// Returns the default start of churn and arrivals.
    pub(crate) fn settled_at(&self) -> Span {
        if self.phases.initialisation.is_zero() {
            self.join.within
        } else {
            self.phases.initialisation
        }
    }

    /// Returns the path of each trace of durations, with the table and the key that name it.
    pub(crate) fn trace_paths(&self) -> Vec<(Table<'static>, &'static str, &PathBuf)> {
        let churns = self.churn.iter().enumerate().flat_map(|(i, churn)| {
            let table = Table::nth("churn", i);
            [
                (table, "session", Some(&churn.session)),
                (table, "downtime", churn.downtime.as_ref()),
                (table, "interarrival", churn.interarrival.as_ref()),
            ]
        });
        let groups = self.group_settings();
        let groups =
            groups.map(|(i, it)| (Table::nth("group", i), "seed_for", it.seed_for.as_ref()));
        let mut paths = Vec::new();
        for (table, key, distribution) in churns.chain(groups) {
            if let Some(DistributionSpec::Trace { path }) = distribution {
                paths.push((table, key, path));
            }
        }
        paths
    }

    /// Returns the time at which `peer` joins, unless `bootstrap` or `arrivals` apply to it. Joins
    /// are spread evenly.
    #[must_use]
    pub fn joins_at(&self, peer: u32) -> Span {
        let newcomer = peer.checked_sub(self.peers);
        match newcomer.and_then(|it| self.origin.newcomers.get(it as usize)) {
            Some(join) => Span(join.at.since(Time::ZERO)),
            None => Span(spread(self.join.within, peer, self.peers)),
        }
    }

    /// Returns the number of peers that can be named: the scenario's own, and newcomers.
    pub(crate) fn numbered_peers(&self) -> u32 {
        self.peers + self.origin.newcomers.len() as u32
    }

    /// Sets the number of peers. If it decreases, the numbers of publishers, fetchers and lookups
    /// and the groups shrink in proportion, and references to removed peers are dropped.
    #[must_use]
    pub fn with_peers(mut self, peers: u32) -> Self {
        let before = self.peers;
        let peers = peers.min(MAX_PEERS);
        if peers < before {
            let shrink = |count: u32| {
                (f64::from(count) * f64::from(peers) / f64::from(before)).floor() as u32
            };
            for content in &mut self.content {
                content.fetchers = shrink(content.fetchers);
                content.publishers = shrink(content.publishers).max(1).min(peers);
            }
            for lookup in &mut self.lookup {
                lookup.count = shrink(lookup.count);
            }
        }
        self.scopes_mut()
            .for_each(|scope| scope.scale(before, peers));
        self.peers = peers;
        self
    }

    pub(crate) fn scopes_mut(&mut self) -> impl Iterator<Item = &mut Scope> {
        let groups = self.group.iter_mut().map(|group| &mut group.members);
        let contents = self
            .content
            .iter_mut()
            .flat_map(|content| [&mut content.publishers_from, &mut content.fetchers_from]);
        let others = self
            .nat
            .iter_mut()
            .map(|nat| &mut nat.who)
            .chain(self.churn.iter_mut().map(|churn| &mut churn.who));
        let others = others.chain(self.workload.iter_mut().map(|workload| &mut workload.who));
        groups
            .chain(contents)
            .chain(others)
            .chain(&mut self.origin.population.bootstrap)
            .chain(self.fault.iter_mut().flat_map(FaultSpec::scopes_mut))
    }

    /// Resolves `path` relative to the scenario file's directory.
    #[must_use]
    pub fn resolve(&self, path: &Path) -> PathBuf {
        self.origin
            .file
            .parent()
            .unwrap_or(Path::new(""))
            .join(path)
    }
}

/// A scenario's faults and churn, for display.
#[derive(Clone, Copy, Debug)]
pub struct FaultPlan<'a>(&'a Scenario);

impl fmt::Display for FaultPlan<'_> {
    /// Writes one line per fault or churn model, ordered by start time. For example:
    /// `12.5 s  partition {a} | {b} for 10 s, every 30 s, 4 times`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let churns = self
            .0
            .churn
            .iter()
            .map(|churn| (self.0.churn_from(churn), churn.to_string()));
        let mut lines: Vec<(Span, String)> = churns
            .chain(
                self.0
                    .faults()
                    .map(|(_, fault)| (fault.at, fault.to_string())),
            )
            .collect();
        lines.sort_by_key(|(at, _)| *at);
        lines
            .into_iter()
            .try_for_each(|(at, line)| writeln!(f, "{at}  {line}"))
    }
}

/// Adds `keys` to a `table` called `name` within `text`, the serialized fields of a scenario.
fn insert_keys(
    text: &str,
    name: &str,
    table: impl Serialize,
    keys: impl Serialize,
) -> Result<String, toml::ser::Error> {
    // Match the whole table, because the header alone could also occur in `lesson`.
    let table = toml::to_string(&BTreeMap::from([(name, table)]))?;
    let mut lines = String::from("\n");
    for (key, value) in toml::Table::try_from(keys)? {
        lines += &format!("{key} = {value}\n");
    }
    Ok(text.replacen(&table, &table.replacen('\n', &lines, 1), 1))
}

/// Returns the `i`-th of `count` offsets spread evenly over `within`. The first is zero.
pub(crate) fn spread(within: Span, i: u32, count: u32) -> Duration {
    Duration::from_nanos((within.0.as_nanos() * u128::from(i) / u128::from(count.max(1))) as u64)
}
