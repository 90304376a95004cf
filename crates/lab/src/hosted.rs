//! [`Hosted`]: runs another implementation of file sharing with the plan and the summary of the
//! built-in one. For the same scenario and seed, both get the same calls at the same peers and
//! times.
//!
//! A `Call` is a file-sharing operation in a form that does not depend on the implementation. A
//! workload of the kind `ask` issues the implementation's own commands (`Call::Own`) instead.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::num::NonZeroU64;
use std::sync::Arc;

use peerglass_core::layout::Format;
use peerglass_core::{Key, Peer};
use peerglass_sim::{Adversary, Frames, Invariant};
use peerglass_stack::{Command as StackCommand, Tag, provider_name};
use peerglass_store::Cid;
use peerglass_trace::Recorder;

use crate::adapter::Adapter;
use crate::files::attacker::{Attacker, Messages};
use crate::files::host::Answered;
use crate::files::plan::{Asked, Orders};
use crate::files::summary::{StoresAnswers, Summary, outcomes};
use crate::files::{Files, value};
use crate::heard::Resumption;
use crate::interface::{
    AnyProtocol, Call, ContentError, Feature, InjectError, Invariants, PlanError, Reply, Requested,
};
use crate::outcomes::{Outcomes, Receipt};
use crate::planner::{Commands, Planner, ResolvedWorkload};
use crate::run::Run;
use crate::runner::RegistryEntry;
use crate::scenario::{ASK, Behaviour, Join, Located, Operation, Scenario, ScenarioError};
use crate::subject::{Command, Config, Event, Heard, Message, Subject};
use crate::subject_adapter::SubjectAdapter;
use crate::summary::Findings;

/// A protocol adapter (*subject*) whose peers accept file-sharing calls.
pub trait Sharing: Subject {
    /// Returns the command for a call. Calls are numbered from 1, starting with those of the
    /// scenario's `ask` workloads.
    fn call(&self, number: u64, call: Call) -> Option<Command<Self>>;

    /// Returns the result of the call with this number, if `event` ends it.
    fn reply(number: u64, event: &Event<Self>) -> Option<Reply>;

    /// Returns the number and the key of `command`, if it is that of a [`Call::Fetch`].
    fn as_fetch(_command: &Command<Self>) -> Option<(u64, Key)> {
        None
    }

    /// Returns the command that reissues an earlier call after the peer has restarted.
    fn repeat(_number: u64, _call: Call) -> Option<Command<Self>> {
        None
    }

    /// Returns what the [`Call::Fetch`] with this number has received.
    fn receipt(&self, _number: u64) -> Option<Receipt> {
        None
    }

    /// Returns the size of the subject's blocks, if it divides contents in its own way.
    fn block_size(&self) -> Option<NonZeroU64> {
        None
    }

    /// Returns the size of a peer's routing table.
    fn contacts(peer: &Self::Protocol) -> usize;

    /// Returns whether `behaviour`, which depends on the protocol, applies to this subject.
    fn defines(&self, behaviour: Behaviour) -> bool;

    /// Returns the accessor through which Byzantine peers alter the subject's messages.
    fn messages(&self) -> Arc<dyn Messages<Message<Self>>>;
}

/// Returns the registry entry that runs `S` in scenarios of file sharing.
#[must_use]
pub const fn sharing_row<S: Sharing>() -> &'static dyn AnyProtocol {
    &RegistryEntry::<Hosted<S>>(PhantomData)
}

/// The adapter that plans with `files`, and runs the protocol of `subject`.
struct Hosted<S: Sharing> {
    subject: SubjectAdapter<S>,
    messages: Arc<dyn Messages<Message<S>>>,
    files: Files,
}

/// The planned operations, and the call number for each one's tag.
#[derive(Default)]
struct Calls {
    operations: Orders,
    /// The number by which the subject knows each call, by the tag of the planned command.
    numbers: BTreeMap<Tag, u64>,
    /// The number of calls, including the subject's own.
    count: u64,
}

impl<S: Sharing> Hosted<S> {
    /// Turns commands for the built-in stack into the subject's.
    fn translate(
        &self,
        planned: Commands<StackCommand>,
        calls: &mut Calls,
        commands: &mut Commands<Command<S>>,
    ) {
        for (at, peer, command) in planned {
            if let Some((tag, call)) = self.call(command, &calls.operations) {
                commands.extend(self.command(call, calls).map(|it| (at, peer, it)));
                calls.numbers.insert(tag, calls.count);
            }
        }
    }

    /// Plans the `ask` workloads, starting at the workload with index `first`.
    fn plan_asks(
        &self,
        first: usize,
        planner: &Planner<'_>,
        calls: &mut Calls,
        commands: &mut Commands<Command<S>>,
    ) -> Result<(), PlanError> {
        for (index, workload) in planner.scenario.workload.iter().enumerate().skip(first) {
            if !matches!(&workload.what, Operation::Other(kind) if kind == ASK) {
                continue;
            }
            let ResolvedWorkload {
                times,
                who,
                mut rng,
            } = planner.resolve_workload(index, workload)?;
            for at in times {
                if let Some(peer) = who.get(rng.index(who.len())) {
                    commands.extend(self.command(Call::Own, calls).map(|it| (at, peer, it)));
                }
            }
        }
        Ok(())
    }

    /// Gives a call the next number, and returns its command.
    fn command(&self, call: Call, calls: &mut Calls) -> Option<Command<S>> {
        calls.count += 1;
        self.subject.0.call(calls.count, call)
    }

    /// Converts a stack command to a call. `RarestFirst` has no call, because the subject chooses
    /// its own block order.
    fn call(&self, command: StackCommand, operations: &Orders) -> Option<(Tag, Call)> {
        let key = |root: &Cid| Some(provider_name(root)?.key());
        let size = |root: &Cid| self.files.catalogue().bytes_of(root);
        Some(match command {
            StackCommand::FindNode { tag, .. } => match Asked::of(tag)? {
                Asked::Lookup(nth) => {
                    (tag, Call::Lookup(operations.lookups.get(nth as usize)?.key))
                }
                _ => return None,
            },
            StackCommand::PutValue { tag, key, value } => {
                let (version, bytes) = value::decode(&value)?;
                (tag, Call::Put(Key::of(&key), version, bytes))
            }
            StackCommand::GetValue { tag, key } => (tag, Call::Get(Key::of(&key))),
            StackCommand::Share { tag, root } => (tag, Call::Share(key(&root)?, size(&root)?)),
            StackCommand::Fetch { tag, root, .. } => (tag, Call::Fetch(key(&root)?, size(&root)?)),
            _ => return None,
        })
    }
}

impl<S: Sharing> Adapter for Hosted<S> {
    type Protocol = S::Protocol;
    type Host = Heard<S::Protocol>;
    type Operations = Calls;

    const NAME: &'static str = S::NAME;
    const HAS_FILE_WORKLOADS: bool = true;

    fn read(table: Located<'_>) -> Result<(), toml::de::Error> {
        SubjectAdapter::<S>::read(table)
    }

    fn check(scenario: &Scenario) -> Result<(), ScenarioError> {
        Files::check(scenario)
    }

    fn ignores(scenario: &Scenario, feature: Feature) -> bool {
        SubjectAdapter::<S>::ignores(scenario, feature)
    }

    fn defines(scenario: &Scenario, behaviour: Behaviour) -> bool {
        SubjectAdapter::<S>::of(scenario).0.defines(behaviour)
    }

    fn prepare(scenario: &Scenario) -> Result<Self, ContentError> {
        let subject = SubjectAdapter::<S>::of(scenario);
        let files = Files::prepare(scenario)?;
        let messages = subject.0.messages();
        Ok(Self {
            subject,
            messages,
            files,
        })
    }

    fn is_prepared_alike(one: &Scenario, other: &Scenario) -> bool {
        SubjectAdapter::<S>::is_prepared_alike(one, other) && Files::is_prepared_alike(one, other)
    }

    fn config(&self, scenario: &Scenario) -> Config<S> {
        self.subject.config(scenario)
    }

    fn broadcast_order(config: &mut Config<S>) -> &mut [Peer] {
        S::broadcast_order(config)
    }

    fn sends_bulk(&self) -> bool {
        true
    }

    fn frames(&self) -> Frames<Message<S>> {
        self.subject.frames()
    }

    fn formats() -> &'static [(&'static str, &'static Format)] {
        SubjectAdapter::<S>::formats()
    }

    fn plan(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command<S>>,
    ) -> Result<Calls, PlanError> {
        let mut planned = Vec::new();
        let mut calls = Calls {
            operations: self.files.plan(planner, &mut planned)?,
            ..Calls::default()
        };
        self.plan_asks(0, planner, &mut calls, commands)?;
        self.translate(planned, &mut calls, commands);
        Ok(calls)
    }

    fn plan_last_workload(
        &self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command<S>>,
        calls: &mut Calls,
    ) -> Result<(), PlanError> {
        let mut planned = Vec::new();
        (self.files).plan_last_workload(planner, &mut planned, &mut calls.operations)?;
        self.translate(planned, calls, commands);
        let last = planner.scenario.workload.len().saturating_sub(1);
        self.plan_asks(last, planner, calls, commands)
    }

    fn request(
        &self,
        requested: Requested,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command<S>>,
        (calls, _): (&mut Calls, &mut Self::Host),
    ) -> Result<Tag, InjectError> {
        let mut planned = Vec::new();
        let catalogue = self.files.catalogue();
        let tag = (calls.operations).request(requested, planner, catalogue, &mut planned)?;
        self.translate(planned, calls, commands);
        Ok(tag)
    }

    fn reply(calls: &Calls, host: &Self::Host, tag: Tag) -> Option<Reply> {
        Reply::of(Self::answer(calls, host, tag)?.answer)
    }

    fn content_key(&self, scenario: &Scenario, name: &str) -> Option<Key> {
        self.files.content_key(scenario, name)
    }

    fn peer(&self, config: &Config<S>, me: Peer) -> S::Protocol {
        self.subject.peer(config, me)
    }

    fn host(&self, calls: &Calls, me: Peer) -> Self::Host {
        let mut host: Self::Host =
            Heard::resuming(self.files.downloads.clone().map(|downloads| Resumption {
                downloads,
                as_fetch: S::as_fetch,
                ends: |number, event| S::reply(number, event).is_some(),
                repeat: S::repeat,
            }));
        if let Some(mut seeding) = calls.operations.seeding.get(&me).cloned() {
            let tags = seeding.pending.iter();
            seeding.pending = tags
                .filter_map(|tag| calls.numbers.get(tag))
                .copied()
                .collect();
            host.leave_after(seeding, |number, event| {
                matches!(S::reply(number, event), Some(Reply::Fetched))
            });
        }
        host
    }

    fn join(&self, contacts: Vec<Peer>) -> Option<Command<S>> {
        self.subject.join(contacts)
    }

    fn adversary(&self, behaviour: Behaviour, me: Peer) -> Option<Box<dyn Adversary<S::Protocol>>> {
        let messages = Arc::clone(&self.messages);
        Some(Box::new(Attacker::new(behaviour, me, messages)))
    }

    fn invariant_names() -> &'static [&'static str] {
        SubjectAdapter::<S>::invariant_names()
    }

    fn invariant_statements() -> Vec<(&'static str, &'static str)> {
        SubjectAdapter::<S>::invariant_statements()
    }

    fn invariants(
        &self,
        wanted: &Invariants,
        joins: &[Join],
        _: &Calls,
    ) -> Vec<Box<dyn Invariant<S::Protocol, Self::Host>>> {
        self.subject.invariants(wanted, joins, &Vec::new())
    }

    fn to_come(scenario: &Scenario) -> Findings {
        Files::to_come(scenario)
    }

    fn findings<R: Recorder>(run: &Run<R, Self>) -> Findings {
        let catalogue = run.adapter().files.catalogue();
        let operations = &run.operations().operations;
        let mut summary = Summary::of(run, catalogue, operations, S::contacts);
        if let Some(size) = run.adapter().subject.0.block_size() {
            for content in &mut summary.contents {
                content.blocks = content.bytes.div_ceil(size.get()) as usize;
            }
        }
        Findings::Files(Box::new(summary))
    }

    fn outcomes<R: Recorder>(run: &Run<R, Self>) -> Outcomes {
        let subject = &run.adapter().subject.0;
        let calls = run.operations();
        outcomes(
            run,
            run.adapter().files.catalogue(),
            &calls.operations,
            &|fetch| subject.receipt(*calls.numbers.get(&fetch.tag)?),
            &|peer| subject.name_at(peer),
        )
    }
}

impl<S: Sharing> StoresAnswers for Hosted<S> {
    fn answer(calls: &Calls, host: &Self::Host, tag: Tag) -> Option<Answered> {
        let number = *calls.numbers.get(&tag)?;
        host.events().iter().find_map(|(at, event)| {
            let at = *at;
            let answer = S::reply(number, event)?.into_answer(tag);
            Some(Answered { tag, at, answer })
        })
    }
}
