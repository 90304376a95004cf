//! [`Adapter`]: the interface through which this crate sets up, runs and measures a protocol.
//!
//! Two traits adapt a protocol to scenario files. [`Subject`](crate::subject::Subject) is the small
//! one that a protocol's author implements. `Adapter` is the full one, for protocols that have
//! their own local application (*host*), workload planning and invariants. File sharing implements
//! it directly ([`crate::files`]), and `SubjectAdapter` does so for any `Subject`.
//!
//! ```text
//!   Subject ──▶ SubjectAdapter ─┐
//!                               ├─▶ Adapter ──▶ Run<R, S> (typed) ──▶ Runner (type-erased)
//!   Files ──────────────────────┘
//! ```

use std::sync::Arc;

use peerglass_core::layout::Format;
use peerglass_core::{Key, Peer, Protocol};
use peerglass_sim::{Adversary, Frames, Host, Invariant};
use peerglass_stack::Tag;
use peerglass_trace::Recorder;

use crate::checkpoints::Checkpoints;
use crate::interface::{
    ContentError, Feature, InjectError, Invariants, Live, LiveError, PlanError, Reply, Requested,
    RunError, Runner, Searcher,
};
use crate::outcomes::Outcomes;
use crate::planner::{Commands, Planner, Schedule};
use crate::run::Run;
use crate::scenario::{Behaviour, Join, Located, Scenario, ScenarioError};
use crate::summary::Findings;

/// The command type of an adapter's protocol.
pub(crate) type CommandOf<S> = <<S as Adapter>::Protocol as Protocol>::Command;
/// The message type of an adapter's protocol.
pub(crate) type MessageOf<S> = <<S as Adapter>::Protocol as Protocol>::Message;
/// The configuration that all peers of an adapter share.
pub(crate) type ConfigOf<S> = <<S as Adapter>::Protocol as Protocol>::Config;

/// Adapts a protocol and its local application to scenarios.
pub trait Adapter: Sized + Send + Sync + 'static {
    /// The protocol that each peer runs.
    type Protocol: Protocol<
            Config: Send + Sync,
            Message: Send + 'static,
            Timer: Send,
            Command: Send,
            Event: Send,
        > + Send
        + 'static;
    /// The local application at each peer, which receives the protocol's events.
    type Host: Host<Self::Protocol> + Send + 'static;
    /// The operations that the workloads schedule, such as fetches and lookups. They are kept to
    /// set up hosts, check invariants and compute metrics.
    type Operations: Send;

    /// The protocol's name in scenario files.
    const NAME: &'static str;

    /// True for file sharing, the default protocol of a scenario.
    const SHARES_FILES: bool = false;

    /// True if the protocol accepts the file-sharing workloads, such as `publish` and `fetch`.
    const HAS_FILE_WORKLOADS: bool = Self::SHARES_FILES;

    /// True if a peer joins again after every restart, and not only after it has lost its disk.
    const JOINS_AT_RESTART: bool = false;

    /// The protocol's model checker, if it has one.
    const SEARCH: Option<Searcher> = None;

    /// The names of the invariants that the model checker can evaluate.
    const STATE_INVARIANTS: &'static [&'static str] = &[];

    /// Checks that the protocol's TOML table in a scenario file, such as `[swim]`, deserializes.
    ///
    /// # Errors
    /// Returns the error in the table, with its position.
    fn read(table: Located<'_>) -> Result<(), toml::de::Error>;

    /// Validates the protocol-specific parts of `scenario`.
    ///
    /// # Errors
    /// Returns the first validation error.
    fn check(scenario: &Scenario) -> Result<(), ScenarioError>;

    /// Returns whether the setting `feature` has no effect on the protocol in `scenario`.
    fn ignores(_scenario: &Scenario, _feature: Feature) -> bool {
        false
    }

    /// Returns whether [`Adapter::adversary`] implements the Byzantine `behaviour` in `scenario`.
    fn defines(_scenario: &Scenario, _behaviour: Behaviour) -> bool {
        Self::SHARES_FILES
    }

    /// Creates the adapter for runs of `scenario`, and loads any files that its peers share.
    ///
    /// # Errors
    /// Fails if those files cannot be read.
    fn prepare(scenario: &Scenario) -> Result<Self, ContentError>;

    /// Returns whether an adapter prepared for one scenario can be reused for the other.
    fn is_prepared_alike(_one: &Scenario, _other: &Scenario) -> bool {
        true
    }

    /// Returns the configuration that all peers share.
    fn config(&self, scenario: &Scenario) -> ConfigOf<Self>;

    /// Returns the peers in `config` whose order the seed decides.
    fn broadcast_order(_config: &mut ConfigOf<Self>) -> &mut [Peer] {
        &mut []
    }

    /// Returns the functions that snapshot a run, or `None` if its state cannot be cloned.
    fn checkpoints() -> Option<Checkpoints<Self::Protocol, Self::Host>> {
        None
    }

    /// Returns whether peers may send bulk data, for which the network must simulate streams.
    fn sends_bulk(&self) -> bool {
        false
    }

    /// Returns the wire format of the messages.
    fn frames(&self) -> Frames<MessageOf<Self>>;

    /// Returns a wire format whose frames can be decoded without the stream that carried them.
    fn standalone_frames(&self) -> Frames<MessageOf<Self>> {
        self.frames()
    }

    /// Returns the field layouts of the codec's messages, by protocol name.
    fn formats() -> &'static [(&'static str, &'static Format)] {
        &[]
    }

    /// Prepares a run of `scenario` on real peers instead of in the simulator.
    ///
    /// # Errors
    /// Fails if the scenario can only be simulated, or if the protocol needs its own I/O driver,
    /// which is the default.
    fn live(self, _scenario: Scenario, _seed: u64) -> Result<Box<dyn Live>, LiveError> {
        Err(LiveError::OwnDriver(Self::NAME))
    }

    /// Sets up a run that replays the fixed event order of `scenario` (its `[[order]]`).
    ///
    /// # Errors
    /// Fails if the order cannot be replayed. By default, a protocol supports no replay.
    fn replay(
        self: Arc<Self>,
        _scenario: Scenario,
        _seed: u64,
        _recorder: Box<dyn Recorder>,
        _invariants: Option<&Invariants>,
    ) -> Result<Box<dyn Runner>, RunError> {
        let why = format!("scenarios about `{}` have no order", Self::NAME);
        Err(RunError::Order { number: 1, why })
    }

    /// Schedules the workloads: appends their commands to `commands`, and returns their operations.
    ///
    /// # Errors
    /// Fails if the plan is too large to hold in memory.
    fn plan(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<CommandOf<Self>>,
    ) -> Result<Self::Operations, PlanError>;

    /// Schedules the scenario's last workload, which was added during the run. `operations`
    /// already holds those of the other workloads.
    ///
    /// # Errors
    /// Fails if the plan is too large to hold in memory.
    fn plan_last_workload(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<CommandOf<Self>>,
        operations: &mut Self::Operations,
    ) -> Result<(), PlanError>;

    /// Schedules a file-sharing request that a caller makes during the run, and prepares the peer's
    /// host for it. Returns the tag that identifies the request in `reply`.
    ///
    /// # Errors
    /// Fails if the protocol accepts no requests, or this one is invalid.
    fn request(
        &self,
        _requested: Requested,
        _planner: &mut Planner<'_>,
        _commands: &mut Commands<CommandOf<Self>>,
        _state: (&mut Self::Operations, &mut Self::Host),
    ) -> Result<Tag, InjectError> {
        let why = "only peers that share files take this request: send a command with sim.ask()";
        Err(InjectError::Invalid(why.to_owned()))
    }

    /// Returns the result of the request with `tag`, or `None` while it is pending.
    fn reply(_operations: &Self::Operations, _host: &Self::Host, _tag: Tag) -> Option<Reply> {
        None
    }

    /// Returns the DHT key of the named `[[content]]`, so that Sybil peers can choose IDs near it.
    fn content_key(&self, _scenario: &Scenario, _name: &str) -> Option<Key> {
        None
    }

    /// Creates the initial protocol state of the peer `me`.
    fn peer(&self, config: &ConfigOf<Self>, me: Peer) -> Self::Protocol;

    /// Creates the initial local application of the peer `me`.
    fn host(&self, operations: &Self::Operations, me: Peer) -> Self::Host;

    /// Returns the command with which a peer joins through `contacts`, or `None` if it needs none.
    fn join(&self, contacts: Vec<Peer>) -> Option<CommandOf<Self>>;

    /// Creates the adversary for a protocol-specific Byzantine behaviour of the peer `me`. Returns
    /// `None` if the protocol does not define that behaviour.
    fn adversary(
        &self,
        _behaviour: Behaviour,
        _me: Peer,
    ) -> Option<Box<dyn Adversary<Self::Protocol>>> {
        None
    }

    /// Returns the names of the protocol's own invariants.
    fn invariant_names() -> &'static [&'static str] {
        &[]
    }

    /// Returns the name and the statement of each of the protocol's own invariants.
    fn invariant_statements() -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    /// Creates a checker for each of the protocol's own invariants that `wanted` selects.
    fn invariants(
        &self,
        _wanted: &Invariants,
        _joins: &[Join],
        _operations: &Self::Operations,
    ) -> Vec<Box<dyn Invariant<Self::Protocol, Self::Host>>> {
        Vec::new()
    }

    /// Returns a placeholder summary with every metric that runs of `scenario` can have. Only the
    /// names matter, not the values.
    fn to_come(scenario: &Scenario) -> Findings;

    /// Computes the metrics of `run`.
    fn findings<R: Recorder>(run: &Run<R, Self>) -> Findings;

    /// Lists the downloads and lookups of `run`.
    fn outcomes<R: Recorder>(run: &Run<R, Self>) -> Outcomes;
}

/// The schedule of a run (joins, commands and faults), and the operations of its workloads.
type Planned<S> = (Schedule<CommandOf<S>>, <S as Adapter>::Operations);

/// Plans a run of `scenario`, for the simulator or for real peers.
pub(crate) fn plan_run<S: Adapter>(
    adapter: &S,
    scenario: &Scenario,
    seed: u64,
) -> Result<Planned<S>, PlanError> {
    Schedule::new(
        scenario,
        seed,
        |planner, commands| adapter.plan(planner, commands),
        |name| adapter.content_key(scenario, name),
    )
}
