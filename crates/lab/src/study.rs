//! [`Study`]: what the lab knows of a protocol when it runs one.
//!
//! Two traits stand between a protocol and the lab. [`Subject`](crate::subject::Subject) is the
//! small one that a protocol's author writes. This is the large one, for protocols with a local
//! application, a plan and laws of their own: file sharing is one ([`crate::files`]), and every
//! subject is one by itself.
//!
//! ```text
//!   Swim: Subject ──▶ Plain<Swim> ─┐
//!                                  ├─▶ Study ──▶ Run<R, S>, with its types  ──▶ Runner, without them
//!   Files ─────────────────────────┘
//! ```

use std::sync::Arc;

use peerglass_core::layout::Format;
use peerglass_core::{Key, Peer, Protocol};
use peerglass_sim::{Adversary, Frames, Host, Law};
use peerglass_stack::Tag;
use peerglass_trace::Recorder;

use crate::checkpoints::Checkpoints;
use crate::content::ContentError;
use crate::files::host::Answered;
use crate::files::plan::Requested;
use crate::laws::Laws;
use crate::live::{Live, LiveError};
use crate::plan::{Commands, Course, Join, PlanError, Planner};
use crate::run::{Run, RunError};
use crate::runner::Runner;
use crate::scenario::{Behaviour, Located, Scenario, ScenarioError};
use crate::search::Searcher;
use crate::stepping::InjectError;
use crate::subject::Feature;
use crate::summary::Findings;

/// What peers of a study are asked.
pub(crate) type CommandOf<S> = <<S as Study>::Protocol as Protocol>::Command;
/// What they say to each other.
pub(crate) type MessageOf<S> = <<S as Study>::Protocol as Protocol>::Message;
/// What they share as parameters.
pub(crate) type ConfigOf<S> = <<S as Study>::Protocol as Protocol>::Config;

/// A protocol, its local application, and all that the lab asks about them.
pub trait Study: Sized + Send + Sync + 'static {
    /// What one peer runs.
    type Protocol: Protocol<
            Config: Send + Sync,
            Message: Send + 'static,
            Timer: Send,
            Command: Send,
            Event: Send,
        > + Send
        + 'static;
    /// What runs beside it at each peer.
    type Host: Host<Self::Protocol> + Send + 'static;
    /// What was planned, as far as it has to be remembered.
    type Orders: Send;

    /// What scenarios call it.
    const NAME: &'static str;

    /// Whether it is what scenarios are about that name no protocol.
    const SHARES_FILES: bool = false;

    /// Whether its workloads are those of file sharing.
    const HAS_FILE_WORKLOADS: bool = Self::SHARES_FILES;

    /// How every order of events of a few peers is searched, if it can be.
    const SEARCH: Option<Searcher> = None;

    /// Reads the protocol's own table of a scenario file.
    ///
    /// # Errors
    /// What is wrong with it, and where.
    fn read(table: Located<'_>) -> Result<(), toml::de::Error>;

    /// Checks what scenarios say of this protocol alone.
    ///
    /// # Errors
    /// The first mistake.
    fn check(scenario: &Scenario) -> Result<(), ScenarioError>;

    /// Returns whether the protocol makes no use of `feature` in `scenario`.
    fn ignores(_scenario: &Scenario, _feature: Feature) -> bool {
        false
    }

    /// Returns whether [`Study::lie`] has `behaviour` in `scenario`.
    fn defines(_scenario: &Scenario, _behaviour: Behaviour) -> bool {
        Self::SHARES_FILES
    }

    /// Gets ready for runs of `scenario`: reads what it shares.
    ///
    /// # Errors
    /// When that cannot be read.
    fn prepare(scenario: &Scenario) -> Result<Self, ContentError>;

    /// Whether what was prepared for one scenario will do for another.
    fn is_prepared_alike(_one: &Scenario, _other: &Scenario) -> bool {
        true
    }

    /// The parameters that all peers share.
    fn config(&self, scenario: &Scenario) -> ConfigOf<Self>;

    /// Returns how runs are copied, if they can be.
    fn checkpoints() -> Option<Checkpoints<Self::Protocol, Self::Host>> {
        None
    }

    /// Returns whether peers may send bulk data, which needs streams.
    fn sends_bulk(&self) -> bool {
        false
    }

    /// What messages are on the wire.
    fn frames(&self) -> Frames<MessageOf<Self>>;

    /// Returns frames that can be decoded without the stream that they came on.
    fn standalone_frames(&self) -> Frames<MessageOf<Self>> {
        self.frames()
    }

    /// The fields that messages have on the wire, by protocol: those of its codec.
    fn formats() -> &'static [(&'static str, &'static Format)] {
        &[]
    }

    /// A run of `scenario` by real peers, if the protocol needs no driver of its own.
    ///
    /// # Errors
    /// Why it can be run in the simulator only.
    fn live(self, _scenario: Scenario, _seed: u64) -> Result<Box<dyn Live>, LiveError> {
        Err(LiveError::OwnDriver(Self::NAME))
    }

    /// A run of `scenario` in the order that it says.
    ///
    /// # Errors
    /// Why it cannot be run.
    fn replay(
        self: Arc<Self>,
        _scenario: Scenario,
        _seed: u64,
        _recorder: Box<dyn Recorder>,
        _laws: Option<&Laws>,
    ) -> Result<Box<dyn Runner>, RunError> {
        let why = format!("scenarios about `{}` have no order", Self::NAME);
        Err(RunError::Order { number: 1, why })
    }

    /// Plans what peers are asked.
    ///
    /// # Errors
    /// When it is more than fits into memory.
    fn plan(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<CommandOf<Self>>,
    ) -> Result<Self::Orders, PlanError>;

    /// Adds the scenario's last workload to `orders`, which hold all the others.
    ///
    /// # Errors
    /// When it is more than fits into memory.
    fn plan_last_workload(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<CommandOf<Self>>,
        orders: &mut Self::Orders,
    ) -> Result<(), PlanError>;

    /// Adds a request to the orders, and prepares its peer's application for it.
    ///
    /// # Errors
    /// If peers take no requests, or this one is invalid.
    fn request(
        &self,
        _requested: Requested,
        _planner: &mut Planner<'_>,
        _commands: &mut Commands<CommandOf<Self>>,
        _state: (&mut Self::Orders, &mut Self::Host),
    ) -> Result<Tag, InjectError> {
        let why = "only peers that share files take this request: send a command with sim.ask()";
        Err(InjectError::Invalid(why.to_owned()))
    }

    /// Returns the answer to the command of file sharing with `tag`, once `host` has it.
    fn answer(_orders: &Self::Orders, _host: &Self::Host, _tag: Tag) -> Option<Answered> {
        None
    }

    /// Where in the key space the thing with this name is found.
    fn place(&self, _scenario: &Scenario, _name: &str) -> Option<Key> {
        None
    }

    /// A peer on its first day.
    fn peer(&self, config: &ConfigOf<Self>, me: Peer) -> Self::Protocol;

    /// Its local application on that day.
    fn host(&self, orders: &Self::Orders, me: Peer) -> Self::Host;

    /// How a peer that knows these others comes in.
    fn join(&self, contacts: Vec<Peer>) -> Option<CommandOf<Self>>;

    /// A Byzantine behaviour that needs to know the protocol, if it has this one.
    fn lie(&self, _behaviour: Behaviour, _me: Peer) -> Option<Box<dyn Adversary<Self::Protocol>>> {
        None
    }

    /// The names of the protocol's own laws.
    fn law_names() -> &'static [&'static str] {
        &[]
    }

    /// Returns those names, each with what the law states.
    #[doc(hidden)]
    fn law_statements() -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    /// Those of them that are wanted, for a run of this plan.
    fn laws(
        &self,
        _wanted: &Laws,
        _joins: &[Join],
        _orders: &Self::Orders,
    ) -> Vec<Box<dyn Law<Self::Protocol, Self::Host>>> {
        Vec::new()
    }

    /// A summary of a run of `scenario` that has every number which such runs can have. What they
    /// are does not matter.
    fn to_come(scenario: &Scenario) -> Findings;

    /// What came of a run.
    fn findings<R: Recorder>(run: &Run<R, Self>) -> Findings;
}

/// A plan, and what its study remembers of it.
type Planned<S> = (Course<CommandOf<S>>, <S as Study>::Orders);

/// Plans a run of `scenario`, for any driver.
pub(crate) fn course<S: Study>(
    study: &S,
    scenario: &Scenario,
    seed: u64,
) -> Result<Planned<S>, PlanError> {
    Course::new(
        scenario,
        seed,
        |planner, commands| study.plan(planner, commands),
        |name| study.place(scenario, name),
    )
}
