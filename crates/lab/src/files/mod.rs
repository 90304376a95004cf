//! File sharing, the default protocol of scenarios: peers that run the real stack (Kademlia and
//! Bitswap) share and fetch content, look up keys, and put and get values.
//!
//! | module | contents |
//! |---|---|
//! | [`scenario`], `check` | `[kademlia]`, `[[content]]`, `[[lookup]]`, and the targets of workloads |
//! | [`content`] | shared content: real files, as sizes and links |
//! | `value` | DHT values, and their validator |
//! | [`host`] | the local application of a simulated peer |
//! | `kad_wire` | a codec for Kademlia's messages without their stream |
//! | [`plan`] | the schedule of commands for each peer |
//! | `resume` | the downloads that resume after a restart |
//! | `seeding` | the departure of a peer after its downloads |
//! | `attacker`, `adversaries` | Byzantine behaviours, and how they alter the stack's messages |
//! | [`invariants`], [`summary`] | invariants, and the results of a run |
//! | [`suite`], [`suite_sim`] | the conformance suite, and its runner for the simulator |
//!
//! `Orders` are the planned operations of a run, and an `Answer` is the result of one. The
//! `Catalogue` holds the DAG of every content. A *receipt* records which bytes a download has
//! received, when and from whom.

mod adversaries;
pub(crate) mod attacker;
mod check;
pub mod content;
pub mod host;
pub mod invariants;
pub(crate) mod kad_wire;
pub mod plan;
pub(crate) mod resume;
pub mod scenario;
pub(crate) mod seeding;
mod show;
pub mod suite;
pub mod suite_sim;
pub mod summary;
pub(crate) mod value;

use std::sync::Arc;

use peerglass_core::layout::Format;
use peerglass_core::{Codec, Key, Peer};
use peerglass_sim::{Adversary, Frames, Invariant, Simulation};
use peerglass_stack::{Command, Config, Message, Stack, Tag, Wire};
use peerglass_store::Cid;
use peerglass_trace::Recorder;

use crate::adapter::Adapter;
use crate::checkpoints::Checkpoints;
use crate::interface::{ContentError, InjectError, Invariants, PlanError, Reply, Requested};
use crate::outcomes::Outcomes;
use crate::planner::{Commands, Planner};
use crate::run::Run;
use crate::scenario::{Behaviour, Join, Located, Scenario, ScenarioError};
use crate::summary::Findings;
use adversaries::StackMessages;
use attacker::Attacker;
use host::{Answered, Catalogue, LabHost};
use plan::Orders;
use resume::Downloads;
use summary::{StoresAnswers, Summary};

// A released name.
pub use invariants as laws;

/// The simulation of peers that share files: the real stack, with the lab's local application.
pub type LabSimulation<R> = Simulation<Stack, LabHost, R>;

/// The file-sharing protocol adapter, with the scenario's contents loaded.
pub struct Files {
    catalogue: Arc<Catalogue>,
    roots: Vec<Cid>,
    /// The initial list of resumable downloads, which each peer clones.
    pub(crate) downloads: Option<Box<Downloads>>,
}

impl Files {
    pub(crate) fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }
}

/// Returns the parameters of a real node on a private network.
fn stack_config() -> Config {
    Config {
        transfer: peerglass_transfer::Config::for_streams(),
        ..Config::default()
    }
}

impl Adapter for Files {
    type Protocol = Stack;
    type Host = LabHost;
    type Operations = Orders;

    const NAME: &'static str = "files";
    const SHARES_FILES: bool = true;

    fn read(_: Located<'_>) -> Result<(), toml::de::Error> {
        Ok(())
    }

    fn check(scenario: &Scenario) -> Result<(), ScenarioError> {
        check::check(scenario)
    }

    fn prepare(scenario: &Scenario) -> Result<Self, ContentError> {
        let catalogue = Catalogue::of(scenario)?;
        let roots = catalogue.roots();
        let downloads = Downloads::of(scenario, &catalogue);
        Ok(Self {
            catalogue,
            roots,
            downloads,
        })
    }

    fn is_prepared_alike(one: &Scenario, other: &Scenario) -> bool {
        one.content == other.content
            && one.origin.resumed == other.origin.resumed
            && one.libraries() == other.libraries()
    }

    fn config(&self, scenario: &Scenario) -> Config {
        let mut config = stack_config();
        let spec = &scenario.kademlia;
        config.kad.beta = spec.k.unwrap_or(config.kad.beta);
        config.kad.k = spec.k.unwrap_or(config.kad.k);
        config.kad.alpha = spec.alpha.unwrap_or(config.kad.alpha);
        config.kad.paths = spec.disjoint_paths.unwrap_or(config.kad.paths);
        config.kad.value_bytes = value::MAX_SIZE + value::HEADER_LEN;
        let validators = config.kad.validators;
        config.kad.validators = validators.with(value::NAMESPACE, value::ChecksumValidator);
        config
    }

    fn sends_bulk(&self) -> bool {
        !self.roots.is_empty()
    }

    fn checkpoints() -> Option<Checkpoints<Stack, LabHost>> {
        Some(Checkpoints::by_cloning())
    }

    fn frames(&self) -> Frames<Message> {
        Frames::of(Wire)
    }

    /// Covers only Kademlia's messages, because the blocks in Bitswap's exist as sizes only.
    fn standalone_frames(&self) -> Frames<Message> {
        Frames::of(kad_wire::Wire)
    }

    fn formats() -> &'static [(&'static str, &'static Format)] {
        Wire.formats()
    }

    fn plan(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command>,
    ) -> Result<Orders, PlanError> {
        Orders::plan(planner, commands, &self.roots)
    }

    fn plan_last_workload(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command>,
        operations: &mut Orders,
    ) -> Result<(), PlanError> {
        operations.plan_last_workload(planner, commands, &self.roots)
    }

    fn request(
        &self,
        requested: Requested,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command>,
        (operations, host): (&mut Orders, &mut LabHost),
    ) -> Result<Tag, InjectError> {
        let peer = requested.peer;
        let tag = operations.request(requested, planner, &self.catalogue, commands)?;
        if let Some(content) = operations.published_as(tag) {
            host.fill(content);
        }
        host.reshare_only(operations.reshared_by(peer));
        host.swarms = Arc::clone(&operations.swarms);
        Ok(tag)
    }

    fn reply(operations: &Orders, host: &LabHost, tag: Tag) -> Option<Reply> {
        Reply::of(Self::answer(operations, host, tag)?.answer)
    }

    fn content_key(&self, scenario: &Scenario, name: &str) -> Option<Key> {
        plan::content_key(scenario, &self.roots, name)
    }

    fn peer(&self, config: &Config, _: Peer) -> Stack {
        Stack::new(config).with_unanswered_gets_reported()
    }

    /// Creates the peer's application. The contents that it will publish are on its disk from the
    /// start.
    fn host(&self, operations: &Orders, me: Peer) -> LabHost {
        let mut host = LabHost::new(Arc::clone(&self.catalogue));
        operations
            .published_by(me)
            .for_each(|content| host.fill(content));
        host.downloads.clone_from(&self.downloads);
        host.seeding = operations.seeding.get(&me).cloned().map(Box::new);
        host.reshare_only(operations.reshared_by(me));
        host.swarms = Arc::clone(&operations.swarms);
        host
    }

    fn join(&self, contacts: Vec<Peer>) -> Option<Command> {
        Some(Command::Join { contacts })
    }

    fn adversary(&self, behaviour: Behaviour, me: Peer) -> Option<Box<dyn Adversary<Stack>>> {
        let messages = Arc::new(StackMessages);
        Some(Box::new(Attacker::new(behaviour, me, messages)))
    }

    fn invariant_names() -> &'static [&'static str] {
        invariants::NAMES
    }

    fn invariant_statements() -> Vec<(&'static str, &'static str)> {
        invariants::statements()
    }

    fn invariants(
        &self,
        wanted: &Invariants,
        joins: &[Join],
        operations: &Orders,
    ) -> Vec<Box<dyn Invariant<Stack, LabHost>>> {
        invariants::wanted(wanted, joins, operations, &self.catalogue)
    }

    fn to_come(scenario: &Scenario) -> Findings {
        Findings::Files(Box::new(Summary::placeholder(scenario)))
    }

    fn findings<R: Recorder>(run: &Run<R, Self>) -> Findings {
        Findings::Files(Box::new(run.summary()))
    }

    fn outcomes<R: Recorder>(run: &Run<R, Self>) -> Outcomes {
        summary::outcomes(
            run,
            run.adapter().catalogue(),
            run.operations(),
            &|fetch| run.simulation().host(fetch.peer)?.receipt(fetch.tag),
            &|_| Self::NAME,
        )
    }
}

impl StoresAnswers for Files {
    fn answer(operations: &Orders, host: &LabHost, tag: Tag) -> Option<Answered> {
        let answered = host.answers().iter().find(|it| it.tag == tag)?.clone();
        let answer = operations.oversize(tag).unwrap_or(answered.answer);
        Some(Answered { answer, ..answered })
    }
}
