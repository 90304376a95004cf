//! Plans the commands of file sharing from `[[content]]`, `[[lookup]]` and `[[workload]]`.

mod requests;
mod values;
mod zipf;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use peerglass_core::{Key, Peer, Rng, Time};
use peerglass_kad::{Name, Target};
use peerglass_stack::{Command, Tag, provider_name};
use peerglass_store::Cid;

use super::seeding::Seeding;
use crate::interface::PlanError;
use crate::planner::{
    Commands, Members, Natted, Planner, ResolvedWorkload, RngStream, Schedule, Strike, rng_for,
    spread,
};
use crate::scenario::{
    BlockOrder, ContentSpec, Item, Join, LOOKUP_PEER, Operation, PopularitySpec, Scenario,
};
use zipf::Zipf;

pub use values::{Get, Put};

/// The plan of a file-sharing run: all joins, commands and faults.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// The joins, indexed by peer handle: the scenario's peers, then Sybil peers.
    pub joins: Vec<Join>,
    /// The commands to issue, each with its time and its peer.
    pub commands: Vec<(Time, Peer, Command)>,
    /// The planned publications.
    pub publishes: Vec<Publish>,
    /// The planned fetches.
    pub fetches: Vec<Fetch>,
    /// Lookups of random keys.
    pub lookups: Vec<Lookup>,
    /// The planned DHT puts.
    pub puts: Vec<Put>,
    /// The planned DHT gets.
    pub gets: Vec<Get>,
    /// The peers that are behind a NAT.
    pub nats: Vec<Natted>,
    /// The starts and ends of faults, in the order in which they are applied.
    pub strikes: Vec<(Time, Strike)>,
}

impl Plan {
    /// Plans `scenario` with `seed`. `roots` lists the root of each `[[content]]` in order,
    /// followed by those of the generated library items.
    pub fn new(scenario: &Scenario, seed: u64, roots: &[Cid]) -> Result<Self, PlanError> {
        let (schedule, operations) = Schedule::new(
            scenario,
            seed,
            |planner, commands| Orders::plan(planner, commands, roots),
            |name| content_key(scenario, roots, name),
        )?;
        Ok(Self {
            joins: schedule.joins,
            commands: schedule.commands,
            publishes: operations.publishes,
            fetches: operations.fetches,
            lookups: operations.lookups,
            puts: operations.puts,
            gets: operations.gets,
            nats: schedule.nats,
            strikes: schedule.fault_events,
        })
    }
}

/// Returns the DHT key of the provider records for the content called `name`.
pub(super) fn content_key(scenario: &Scenario, roots: &[Cid], name: &str) -> Option<Key> {
    let number = scenario
        .content
        .iter()
        .position(|content| content.name == *name)?;
    provider_name(roots.get(number)?).map(|name| name.key())
}

/// The planned operations (*orders*), each with the tag of its command.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    pub(super) publishes: Vec<Publish>,
    pub(super) fetches: Vec<Fetch>,
    pub(crate) lookups: Vec<Lookup>,
    pub(super) puts: Vec<Put>,
    pub(super) gets: Vec<Get>,
    /// Each publisher with the content that it publishes, sorted.
    published: Vec<(Peer, usize)>,
    /// Each fetcher with a content that it shares after fetching it, sorted.
    reshare: Vec<(Peer, usize)>,
    /// The fetches of each content, sorted by start time. Empty for a content without `swarm`.
    pub(super) swarms: Arc<[Vec<Fetch>]>,
    /// The peers that leave after their fetches.
    pub(crate) seeding: BTreeMap<Peer, Seeding>,
}

/// A planned publication of a content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Publish {
    /// The tag of the command.
    pub tag: Tag,
    /// The content's number in the catalogue.
    pub content: usize,
    /// The publishing peer.
    pub peer: Peer,
    /// The time of the publication.
    pub at: Time,
}

/// A planned fetch of a content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The tag of the command.
    pub tag: Tag,
    /// The content's number in the catalogue.
    pub content: usize,
    /// The fetching peer.
    pub peer: Peer,
    /// The start time.
    pub at: Time,
}

/// A lookup of a random key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// The tag of the command.
    pub tag: Tag,
    /// The peer that runs the lookup.
    pub peer: Peer,
    /// The start time.
    pub at: Time,
    /// The target key.
    pub key: Key,
}

/// The operation that a tag identifies. The tag's high 32 bits hold the kind, and its low 32 bits a
/// number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// The publication with this number.
    Share(u32),
    /// The fetch with this number.
    Fetch(u32),
    /// The lookup with this number.
    Lookup(u32),
    /// The put with this number.
    Put(u32),
    /// The get with this number.
    Get(u32),
    /// The share that follows a fetch of the content with this number.
    Swarm(u32),
}

impl Asked {
    /// Encodes the operation as a tag.
    #[must_use]
    pub fn tag(self) -> Tag {
        match self {
            Asked::Share(n) => 1 << 32 | Tag::from(n),
            Asked::Fetch(n) => 2 << 32 | Tag::from(n),
            Asked::Lookup(n) => 3 << 32 | Tag::from(n),
            Asked::Put(n) => 4 << 32 | Tag::from(n),
            Asked::Get(n) => 5 << 32 | Tag::from(n),
            Asked::Swarm(n) => 6 << 32 | Tag::from(n),
        }
    }

    /// Decodes `tag`. Returns `None` if it is not the tag of a planned operation.
    #[must_use]
    pub fn of(tag: Tag) -> Option<Self> {
        let number = tag as u32;
        match tag >> 32 {
            1 => Some(Asked::Share(number)),
            2 => Some(Asked::Fetch(number)),
            3 => Some(Asked::Lookup(number)),
            4 => Some(Asked::Put(number)),
            5 => Some(Asked::Get(number)),
            6 => Some(Asked::Swarm(number)),
            _ => None,
        }
    }
}

impl Orders {
    /// Plans all operations of the scenario. `roots` lists the roots of all contents, with the
    /// library items last.
    pub(super) fn plan(
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command>,
        roots: &[Cid],
    ) -> Result<Self, PlanError> {
        let mut builder = OperationsBuilder {
            planner,
            commands,
            roots,
            operations: Self::default(),
            involved: BTreeSet::new(),
        };
        builder.plan_contents();
        builder.plan_lookups();
        builder.plan_workloads(0)?;
        let mut operations = builder.operations;
        let of = |publish: &Publish| (publish.peer, publish.content);
        operations.published = operations.publishes.iter().map(of).collect();
        operations.published.sort_unstable();
        let contents = &planner.scenario.content;
        let reshares =
            |fetch: &&Fetch| (contents.get(fetch.content)).is_some_and(|it| it.reshare || it.swarm);
        let resharing = operations.fetches.iter().filter(reshares);
        operations.reshare = resharing.map(|it| (it.peer, it.content)).collect();
        operations.reshare.sort_unstable();
        let swarm = |(number, content): (usize, &ContentSpec)| {
            let mut fetches = Vec::new();
            if content.swarm {
                fetches.extend(operations.fetches.iter().filter(|it| it.content == number));
            }
            fetches.sort_by_key(|fetch: &Fetch| fetch.at);
            fetches
        };
        operations.swarms = contents.iter().enumerate().map(swarm).collect();
        let fetches = operations.fetches.iter().map(|it| (it.peer, it.tag));
        operations.seeding = Seeding::of(fetches, &planner.seeding_times()?);
        Ok(operations)
    }

    /// Plans the scenario's last workload. It must not publish, because the peers' block stores are
    /// already filled.
    pub(super) fn plan_last_workload(
        &mut self,
        planner: &mut Planner<'_>,
        commands: &mut Commands<Command>,
        roots: &[Cid],
    ) -> Result<(), PlanError> {
        let publishers = self.publishes.iter().map(|it| (it.content, it.peer));
        let fetchers = self.fetches.iter().map(|it| (it.content, it.peer));
        let last = planner.scenario.workload.len().saturating_sub(1);
        let mut builder = OperationsBuilder {
            planner,
            commands,
            roots,
            involved: publishers.chain(fetchers).collect(),
            operations: std::mem::take(self),
        };
        let planned = builder.plan_workloads(last);
        *self = builder.operations;
        planned
    }

    /// Extracts the publications and puts of `plan`.
    pub(super) fn stored_by(plan: &Plan) -> Self {
        Self {
            publishes: plan.publishes.clone(),
            puts: plan.puts.clone(),
            ..Self::default()
        }
    }

    /// Iterates over the contents that `peer` publishes during the run.
    pub(super) fn published_by(&self, peer: Peer) -> impl Iterator<Item = usize> {
        contents_of(&self.published, peer)
    }

    /// Iterates over the contents that `peer` shares after fetching them.
    pub(super) fn reshared_by(&self, peer: Peer) -> impl Iterator<Item = usize> {
        contents_of(&self.reshare, peer)
    }
}

/// Iterates over the contents that the sorted `pairs` list for `peer`.
fn contents_of(pairs: &[(Peer, usize)], peer: Peer) -> impl Iterator<Item = usize> {
    let first = pairs.partition_point(|(other, _)| *other < peer);
    let own = pairs[first..].iter();
    own.take_while(move |(other, _)| *other == peer)
        .map(|(_, content)| *content)
}

/// A builder for `Orders` and their commands.
struct OperationsBuilder<'p, 'a> {
    planner: &'p mut Planner<'a>,
    commands: &'p mut Commands<Command>,
    roots: &'p [Cid],
    operations: Orders,
    /// The `(content, peer)` pairs for which a publication or a fetch is planned.
    involved: BTreeSet<(usize, Peer)>,
}

impl OperationsBuilder<'_, '_> {
    fn schedule(&mut self, at: Time, peer: Peer, command: Command) {
        self.commands.push((at, peer, command));
    }

    /// Plans the publications and fetches of each `[[content]]`.
    fn plan_contents(&mut self) {
        let mut all_publishers = Vec::new();
        let mut all_fetchers = Vec::new();
        for (number, content) in self.planner.scenario.content.iter().enumerate() {
            let (publishers, fetchers) = self.select_roles(number, content);
            let at = Time::ZERO + content.publish_at.0;
            publishers
                .iter()
                .for_each(|peer| self.publish(number, *peer, at));
            for (i, peer) in fetchers.iter().enumerate() {
                let at = Time::ZERO
                    + content.fetch_at.0
                    + spread(content.fetch_within, i as u32, fetchers.len() as u32);
                self.fetch(number, *peer, at);
            }
            all_publishers.extend(publishers);
            all_fetchers.extend(fetchers);
        }
        self.planner
            .groups
            .define_roles(all_publishers, all_fetchers);
    }

    /// Selects a content's publishers and fetchers. The two sets are disjoint.
    fn select_roles(&self, number: usize, content: &ContentSpec) -> (Vec<Peer>, Vec<Peer>) {
        let seed = self.planner.seed;
        let groups = &self.planner.groups;
        let rng = &mut rng_for(seed, RngStream::Contents, number);
        let from = groups.members(&content.publishers_from, rng);
        let publishers = from.draw(content.publishers as usize, rng);
        let others = groups
            .members(&content.fetchers_from, rng)
            .without(&[&Members::of(publishers.clone())]);
        let fetchers = others.draw(content.fetchers as usize, rng);
        (publishers, fetchers)
    }

    fn plan_lookups(&mut self) {
        let all = Members::Range(0, self.planner.scenario.peers);
        for (number, lookup) in self.planner.scenario.lookup.iter().enumerate() {
            let rng = &mut rng_for(self.planner.seed, RngStream::Lookups, number);
            for i in 0..lookup.count {
                let at = Time::ZERO + lookup.at.0 + spread(lookup.within, i, lookup.count);
                self.look_up(&all, at, rng);
            }
        }
    }

    /// Plans the workloads, starting at index `first`.
    fn plan_workloads(&mut self, first: usize) -> Result<(), PlanError> {
        let workloads = self.planner.scenario.workload.iter().enumerate();
        for (number, workload) in workloads.skip(first) {
            let ResolvedWorkload {
                times,
                who,
                mut rng,
            } = self.planner.resolve_workload(number, workload)?;
            let rng = &mut rng;
            match &workload.what {
                Operation::Lookup => times.iter().for_each(|at| self.look_up(&who, *at, rng)),
                Operation::Publish(item) => self.plan_publishes(item, &who, &times, rng),
                Operation::Fetch(item) => self.plan_fetches(item, &who, &times, rng),
                Operation::Put(values) => self.plan_puts(values, &who, &times, rng),
                Operation::Get(values) => self.plan_gets(values, &who, &times, rng),
                Operation::Other(kind) if kind == LOOKUP_PEER => {
                    times
                        .iter()
                        .for_each(|at| self.look_up_peer(&who, *at, rng));
                }
                Operation::Other(_) => {}
            }
        }
        Ok(())
    }

    fn plan_publishes(&mut self, item: &Item, who: &Members, times: &[Time], rng: &mut Rng) {
        let Some((first, zipf)) = self.items(item) else {
            return;
        };
        for (i, at) in times.iter().enumerate() {
            // Publish each item once, in order of popularity. Then other peers republish items
            // sampled by popularity.
            let content = first + if i < zipf.items() { i } else { zipf.draw(rng) };
            if let Some(peer) = self.peer_without(content, who, rng) {
                self.publish(content, peer, *at);
            }
        }
    }

    fn plan_fetches(&mut self, item: &Item, who: &Members, times: &[Time], rng: &mut Rng) {
        let Some((first, zipf)) = self.items(item) else {
            return;
        };
        for at in times {
            let content = first + zipf.draw(rng);
            if let Some(peer) = self.peer_without(content, who, rng) {
                self.fetch(content, peer, *at);
            }
        }
    }

    /// Returns the number of the first content that `item` covers, and the popularity distribution
    /// over the contents from there on.
    fn items(&self, item: &Item) -> Option<(usize, Zipf)> {
        let scenario = self.planner.scenario;
        match item {
            Item::Content(name) => {
                let number = scenario
                    .content
                    .iter()
                    .position(|content| content.name == *name)?;
                Some((number, Zipf::new(1, 0.0)))
            }
            Item::Popular(PopularitySpec {
                exponent,
                items,
                size,
            }) => {
                let libraries = scenario.libraries();
                let before: u32 = libraries
                    .iter()
                    .take_while(|library| **library != (*items, *size))
                    .map(|(items, _)| items)
                    .sum();
                Some((
                    scenario.content.len() + before as usize,
                    Zipf::new(*items as usize, *exponent),
                ))
            }
        }
    }

    /// Picks a random member of `who` that neither publishes nor fetches `content` yet. Returns
    /// `None` after 20 failed attempts.
    fn peer_without(&self, content: usize, who: &Members, rng: &mut Rng) -> Option<Peer> {
        (0..20).find_map(|_| {
            who.get(rng.index(who.len()))
                .filter(|peer| !self.involved.contains(&(content, *peer)))
        })
    }

    fn publish(&mut self, content: usize, peer: Peer, at: Time) {
        let start = self.planner.once_arrived(peer, at);
        let Some((root, at)) = self.roots.get(content).copied().zip(start) else {
            return;
        };
        let tag = Asked::Share(self.operations.publishes.len() as u32).tag();
        self.operations.publishes.push(Publish {
            tag,
            content,
            peer,
            at,
        });
        self.schedule(at, peer, Command::Share { tag, root });
        self.involved.insert((content, peer));
    }

    fn fetch(&mut self, content: usize, peer: Peer, at: Time) {
        let start = self.planner.once_arrived(peer, at);
        let Some((root, at)) = self.roots.get(content).copied().zip(start) else {
            return;
        };
        let tag = Asked::Fetch(self.operations.fetches.len() as u32).tag();
        self.operations.fetches.push(Fetch {
            tag,
            content,
            peer,
            at,
        });
        let sources = Vec::new();
        self.schedule(at, peer, Command::Fetch { tag, root, sources });
        self.involved.insert((content, peer));
        let Some(spec) = self.planner.scenario.content.get(content) else {
            return;
        };
        if spec.order == BlockOrder::RarestFirst {
            self.schedule(at, peer, Command::RarestFirst { tag });
        }
    }

    fn look_up(&mut self, who: &Members, at: Time, rng: &mut Rng) {
        let Some(peer) = who.get(rng.index(who.len())) else {
            return;
        };
        self.find_node(Target::Name(random_name(rng)), peer, at);
    }

    /// Makes a random member of `who` look up another.
    fn look_up_peer(&mut self, who: &Members, at: Time, rng: &mut Rng) {
        if let [peer, target] = who.draw(2, rng)[..] {
            self.find_node(Target::Peer(target), peer, at);
        }
    }
}

fn random_name(rng: &mut Rng) -> Name {
    let mut name = [0; 32];
    loop {
        rng.fill(&mut name);
        // A 32-byte name is always valid. The loop only avoids an `unwrap`.
        if let Some(name) = Name::new(&name) {
            return name;
        }
    }
}
