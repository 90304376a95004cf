//! The local application (*host*) of a simulated peer: its block store and the results of its
//! commands.
//!
//! A *content* is a shared file or directory, and a *library* is a set of generated contents.
//! Blocks have sizes but no data. A peer's store is one bit per block, and all peers share one
//! description of each DAG. A simulated peer that holds a terabyte therefore needs 128 KiB.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use peerglass_core::{Peer, Show, Time};
use peerglass_sim::internal::HostCxExt;
use peerglass_sim::{Disk, Host, HostCx};
use peerglass_stack::internal::INTRODUCTIONS;
use peerglass_stack::{Command, Event, Stack, Tag};
use peerglass_store::{Cid, Dag, Local, Shape};
use peerglass_transfer::{FetchError, FetchSummary};

use crate::files::plan::{Asked, Fetch};
use crate::files::resume::Downloads;
use crate::files::seeding::Seeding;
use crate::files::show::show_blocks;
use crate::interface::ContentError;
use crate::outcomes::Receipt;
use crate::scenario::{BlockOrder, Scenario};
use crate::units::Size;

/// The DAGs of all contents in a run. All peers refer to the same catalogue.
#[derive(Debug, Default)]
pub struct Catalogue {
    contents: Vec<Dag>,
    /// Maps each block to its content. Empty for up to `MAX_LINEAR_SEARCH` contents.
    of: HashMap<Cid, u32>,
    added: OnceLock<Box<Added>>,
}

/// A content added during the run. The list is append-only, so all peers can share it.
#[derive(Debug)]
struct Added {
    name: String,
    dag: Dag,
    next: OnceLock<Box<Added>>,
}

/// The maximum number of contents for which a block is found by linear search.
const MAX_LINEAR_SEARCH: usize = 4;

impl Catalogue {
    /// Creates a catalogue of these DAGs.
    #[must_use]
    pub fn new(contents: Vec<Dag>) -> Arc<Self> {
        let mut of = HashMap::new();
        if contents.len() > MAX_LINEAR_SEARCH {
            for (number, dag) in contents.iter().enumerate() {
                (0..dag.len() as u32).for_each(|block| {
                    of.entry(*dag.cid(block)).or_insert(number as u32);
                });
            }
        }
        let added = OnceLock::new();
        Arc::new(Self {
            contents,
            of,
            added,
        })
    }

    /// Loads all contents of `scenario`.
    pub(crate) fn of(scenario: &Scenario) -> Result<Arc<Self>, ContentError> {
        crate::files::content::load_all(scenario).map(Self::new)
    }

    /// Returns the root of each DAG, in the order of the contents' numbers.
    pub(crate) fn roots(&self) -> Vec<Cid> {
        let added = self.added().map(|(_, it)| &it.dag);
        let all = self.contents.iter().chain(added);
        all.map(|dag| *dag.root()).collect()
    }

    /// Appends a generated content.
    pub(super) fn add(&self, name: &str, size: Size) {
        let number = self.contents.len() + self.added().count();
        let end = self.added().last().map_or(&self.added, |(_, it)| &it.next);
        end.get_or_init(|| {
            Box::new(Added {
                name: name.to_owned(),
                dag: Dag::synthetic(number as u64, size.0, Shape::default()),
                next: OnceLock::new(),
            })
        });
    }

    fn added(&self) -> impl Iterator<Item = (usize, &Added)> {
        let added = std::iter::successors(self.added.get(), |it| it.next.get());
        (self.contents.len()..).zip(added.map(Box::as_ref))
    }

    /// Returns the numbers and names of the contents that belong to no library.
    pub(super) fn named<'a>(
        &'a self,
        scenario: &'a Scenario,
    ) -> impl Iterator<Item = (usize, &'a str)> {
        let planned = scenario.content.iter().map(|it| it.name.as_str());
        let added = self.added().map(|(number, it)| (number, it.name.as_str()));
        planned.enumerate().chain(added)
    }

    /// Returns the numbers of the contents of libraries.
    pub(super) fn libraries(&self, scenario: &Scenario) -> std::ops::Range<usize> {
        scenario.content.len()..self.contents.len()
    }

    /// Returns the size of the content with this root.
    pub(crate) fn bytes_of(&self, root: &Cid) -> Option<u64> {
        self.content(self.find(root)?.0).map(Dag::bytes)
    }

    fn blocks_of(&self, number: usize) -> usize {
        self.content(number).map_or(0, Dag::len)
    }

    /// Returns the DAG of the content with this number.
    #[must_use]
    pub fn content(&self, number: usize) -> Option<&Dag> {
        let added = || self.added().find(|(it, _)| *it == number);
        (self.contents.get(number)).or_else(|| Some(&added()?.1.dag))
    }

    /// Returns the number of a block's content, and the block's index in that DAG.
    fn find(&self, cid: &Cid) -> Option<(usize, u32)> {
        let find_in = |number: usize| Some((number, self.content(number)?.index_of(cid)?));
        let planned = if self.contents.len() <= MAX_LINEAR_SEARCH {
            (0..self.contents.len()).find_map(find_in)
        } else {
            self.of
                .get(cid)
                .and_then(|number| find_in(*number as usize))
        };
        planned.or_else(|| (self.added()).find_map(|(at, it)| Some((at, it.dag.index_of(cid)?))))
    }
}

/// The result of a command, with its tag and time.
#[derive(Clone, Debug)]
pub struct Answered {
    /// The tag of the command.
    pub tag: Tag,
    /// The time at which the command ended.
    pub at: Time,
    /// The result.
    pub answer: Answer,
}

/// The result of a command.
#[derive(Clone, Debug)]
pub enum Answer {
    /// The peer joined the network.
    Joined {
        /// The number of contacts after joining.
        contacts: usize,
    },
    /// The peer announced a content.
    Shared {
        /// The number of peers that received the provider record.
        replicas: usize,
    },
    /// The peer fetched the whole DAG.
    Fetched(FetchSummary),
    /// The fetch failed.
    Failed(FetchError),
    /// A lookup found the peers closest to a key.
    Nodes {
        /// The peers found, closest first.
        closest: Vec<Peer>,
        /// The number of hops to the closest peer.
        hops: u32,
        /// The number of requests sent.
        requests: u32,
    },
    /// A provider search ended. Contains all providers found.
    Providers(Vec<Peer>),
    /// The peer stored a value in the DHT.
    Stored {
        /// The number of peers that stored the value.
        replicas: usize,
    },
    /// A get ended. Contains the value, if one was found.
    Value(Option<Arc<[u8]>>),
    /// The command was rejected or failed, for this reason.
    Rejected(String),
}

/// The local application of a simulated peer.
#[derive(Clone, Debug)]
pub struct LabHost {
    catalogue: Arc<Catalogue>,
    /// A bitmap of the stored blocks for each content that this peer has blocks of.
    have: Vec<(usize, Box<[u64]>)>,
    /// The results of this peer's commands, in order of completion.
    answers: Vec<Answered>,
    /// The providers found so far by each pending search.
    providers: Vec<(Tag, Vec<Peer>)>,
    /// The content of each fetch that has received its first block.
    receiving: Vec<(Tag, usize)>,
    /// The bytes and sources of each fetch.
    receipts: Vec<(Tag, Receipt)>,
    /// The number of valid blocks received.
    pub arrived: u64,
    /// The first invalid block that the protocol accepted, and the number of such blocks. A block
    /// is invalid if it belongs to no content of the run or has the wrong size. See
    /// [`crate::invariants::Blocks`].
    pub wrong: Option<(Cid, u64)>,
    /// Whether the peer shares a DAG after fetching it. In a scenario, this applies only to the
    /// contents that set `reshare` or `swarm`.
    pub reshare: bool,
    /// The contents to which `reshare` is limited. Empty if it applies to all.
    reshared: Box<[usize]>,
    /// The fetches in each content's swarm, sorted by start time.
    pub(super) swarms: Arc<[Vec<Fetch>]>,
    /// The fetches to reissue after a restart.
    pub(super) downloads: Option<Box<Downloads>>,
    /// Set if the peer leaves some time after its last download.
    pub(super) seeding: Option<Box<Seeding>>,
    disk: Disk,
}

impl LabHost {
    /// Creates an application with an empty block store.
    #[must_use]
    pub fn new(catalogue: Arc<Catalogue>) -> Self {
        Self {
            catalogue,
            have: Vec::new(),
            answers: Vec::new(),
            providers: Vec::new(),
            receiving: Vec::new(),
            receipts: Vec::new(),
            arrived: 0,
            wrong: None,
            reshare: false,
            reshared: Box::default(),
            swarms: Arc::default(),
            downloads: None,
            seeding: None,
            disk: Disk::Sound,
        }
    }

    /// Returns the results of this peer's commands, in order of completion.
    #[must_use]
    pub fn answers(&self) -> &[Answered] {
        &self.answers
    }

    /// Makes the peer share these contents after fetching them, and no others.
    pub(super) fn reshare_only(&mut self, contents: impl Iterator<Item = usize>) {
        self.reshared = contents.collect();
        self.reshare = !self.reshared.is_empty();
    }

    /// Stores all blocks of a content, as if this peer had imported it.
    pub fn fill(&mut self, number: usize) {
        let Some(dag) = self.catalogue.content(number) else {
            return;
        };
        let blocks = dag.len();
        let bits = self.bits(number);
        for block in 0..blocks {
            bits[block / 64] |= 1 << (block % 64);
        }
    }

    /// Removes all blocks of a content except its root, as if the source file had changed.
    pub fn lose_leaves(&mut self, number: usize) {
        let Some(root) = self
            .catalogue
            .content(number)
            .and_then(|dag| dag.index_of(dag.root()))
        else {
            return;
        };
        let bits = self.bits(number);
        bits.fill(0);
        bits[root as usize / 64] |= 1 << (root % 64);
    }

    /// Returns whether this peer has every block of a content.
    #[must_use]
    pub fn has_whole(&self, number: usize) -> bool {
        let Some(dag) = self.catalogue.content(number) else {
            return false;
        };
        (0..dag.len() as u32).all(|block| self.has(number, block))
    }

    fn has(&self, number: usize, block: u32) -> bool {
        let bits = self
            .have
            .iter()
            .find(|(n, _)| *n == number)
            .map(|(_, bits)| bits);
        bits.is_some_and(|bits| bits[block as usize / 64] >> (block % 64) & 1 == 1)
    }

    fn bits(&mut self, number: usize) -> &mut [u64] {
        let at = self
            .have
            .iter()
            .position(|(n, _)| *n == number)
            .unwrap_or_else(|| {
                let words = self.catalogue.blocks_of(number).div_ceil(64);
                self.have.push((number, vec![0; words].into_boxed_slice()));
                self.have.len() - 1
            });
        &mut self.have[at].1
    }

    /// Looks up a block to serve. A broken or corrupt disk serves nothing, because its blocks are
    /// unreadable or fail verification.
    fn local(&self, cid: &Cid) -> Option<Local> {
        if matches!(self.disk, Disk::Broken | Disk::Corrupt) {
            return None;
        }
        let (number, block) = self.catalogue.find(cid)?;
        let dag = self
            .catalogue
            .content(number)
            .filter(|_| self.has(number, block))?;
        Some(dag.local(block))
    }

    fn store(&mut self, tag: Tag, cid: &Cid, size: u32, from: Peer, cx: &mut HostCx<'_, Stack>) {
        let size_of = |(number, block): (usize, u32)| {
            self.catalogue.content(number).map(|dag| dag.size(block))
        };
        match self.catalogue.find(cid) {
            Some(found) if size_of(found) == Some(size) => {
                let (number, block) = found;
                if self.receiving.iter().all(|(known, _)| *known != tag) {
                    self.receiving.push((tag, number));
                    self.introduce_swarm(number, cx);
                }
                self.bits(number)[block as usize / 64] |= 1 << (block % 64);
                self.arrived += 1;
                self.note_arrival(tag, found, from, cx.now());
            }
            _ => self.wrong.get_or_insert((*cid, 0)).1 += 1,
        }
    }

    /// Adds a block to the receipt of its fetch, unless it only links other blocks.
    fn note_arrival(&mut self, tag: Tag, (content, block): (usize, u32), from: Peer, at: Time) {
        let dag = self.catalogue.content(content);
        let Some(dag) = dag.filter(|dag| dag.links(block).is_empty()) else {
            return;
        };
        let known = self.receipts.iter().rposition(|(fetch, _)| *fetch == tag);
        let index = known.unwrap_or(self.receipts.len());
        if known.is_none() {
            self.receipts.push((tag, Receipt::new(dag.bytes())));
        }
        let (_, receipt) = &mut self.receipts[index];
        receipt.add((block, 0), dag.size(block), from, at);
    }

    pub(super) fn receipt(&self, tag: Tag) -> Option<Receipt> {
        let (_, receipt) = self.receipts.iter().find(|(fetch, _)| *fetch == tag)?;
        Some(receipt.clone())
    }

    /// Introduces the peer to random members of a content's swarm. A real node learns of them from
    /// the source of its first block.
    fn introduce_swarm(&self, content: usize, cx: &mut HostCx<'_, Stack>) {
        let me = cx.me();
        let now = cx.now();
        let members = self.swarms.get(content).into_iter().flatten();
        let begun = members.take_while(|it| it.at <= now).map(|it| it.peer);
        let mut peers: Vec<Peer> = begun
            .filter(|peer| *peer != me && !cx.has_left(*peer))
            .collect();
        cx.rng().shuffle(&mut peers);
        peers.truncate(INTRODUCTIONS);
        if !peers.is_empty() {
            cx.command(Command::Neighbours { peers });
        }
    }

    /// Handles a completed fetch, and shares its content if `reshare` applies to it.
    fn fetched(&mut self, tag: Tag, cx: &mut HostCx<'_, Stack>) {
        if let Some(seeding) = &mut self.seeding {
            seeding.complete(cx.now(), |fetch| fetch == tag);
        }
        let at = self.receiving.iter().position(|(known, _)| *known == tag);
        let Some((_, number)) = at.map(|at| self.receiving.swap_remove(at)) else {
            return;
        };
        let shares = self.reshare && (self.reshared.is_empty() || self.reshared.contains(&number));
        if let Some(dag) = self.catalogue.content(number).filter(|_| shares) {
            let tag = Asked::Swarm(number as u32).tag();
            let root = *dag.root();
            cx.command(Command::Share { tag, root });
        }
    }

    fn found(&mut self, tag: Tag, peers: Vec<Peer>) {
        match self.providers.iter_mut().find(|(t, _)| *t == tag) {
            Some((_, found)) => found.extend(peers),
            None => self.providers.push((tag, peers)),
        }
    }

    fn take_found(&mut self, tag: Tag) -> Vec<Peer> {
        let at = self.providers.iter().position(|(t, _)| *t == tag);
        let mut found = at.map_or_else(Vec::new, |at| self.providers.swap_remove(at).1);
        found.sort_unstable();
        found.dedup();
        found
    }
}

impl Host<Stack> for LabHost {
    fn on_start(&mut self, cx: &mut HostCx<'_, Stack>) {
        for (tag, content) in self.downloads.iter().flat_map(|it| it.unfinished()) {
            let root = content.root;
            let sources = Vec::new();
            cx.command(Command::Fetch { tag, root, sources });
            if content.order == BlockOrder::RarestFirst {
                cx.command(Command::RarestFirst { tag });
            }
            // Rejoin the swarm, whose members may be the only sources by now.
            if self.receiving.contains(&(tag, content.number)) {
                self.introduce_swarm(content.number, cx);
            }
        }
    }

    fn on_issued(&mut self, command: &Command) {
        if let (Some(downloads), Command::Fetch { tag, root, .. }) = (&mut self.downloads, command)
        {
            downloads.begin(*tag, |content| content.root == *root);
        }
    }

    fn hand_over(&mut self, fresh: &mut Self) {
        fresh.receipts = std::mem::take(&mut self.receipts);
        fresh.answers = std::mem::take(&mut self.answers);
        fresh.downloads = self.downloads.take();
        fresh.seeding = self.seeding.take();
        fresh.reshare = self.reshare;
        fresh.reshared.clone_from(&self.reshared);
        fresh.swarms = Arc::clone(&self.swarms);
        fresh.wrong = self.wrong;
        fresh.disk = self.disk;
    }

    fn leaves_at(&self) -> Option<Time> {
        self.seeding.as_ref()?.until
    }

    fn on_disk(&mut self, disk: Disk, _: &mut HostCx<'_, Stack>) {
        self.disk = disk;
    }

    fn show(&self, show: &mut Show<'_>) {
        show_blocks(&self.have, &|it| self.catalogue.content(it), show);
    }

    fn shown_role(&self) -> Option<&'static str> {
        super::show::role(&self.have, &|it| self.catalogue.content(it))
    }

    fn shown_version(&self) -> u64 {
        self.arrived + self.have.len() as u64
    }

    fn on_event(&mut self, event: Event, cx: &mut HostCx<'_, Stack>) {
        let (tag, answer) = match event {
            Event::Lookup { cid } => {
                return cx.command(Command::Local {
                    cid,
                    found: self.local(&cid),
                });
            }
            Event::Arrived { tag, .. } if matches!(self.disk, Disk::Full | Disk::Broken) => {
                cx.command(Command::Cancel { tag });
                (
                    tag,
                    Answer::Rejected(format!("the disk is {}", self.disk.name())),
                )
            }
            Event::Arrived {
                tag,
                cid,
                size,
                from,
            } => return self.store(tag, &cid, size, from, cx),
            Event::Mode { .. } | Event::Republished { .. } | Event::Misbehaved { .. } => return,
            Event::Joined { contacts } => (0, Answer::Joined { contacts }),
            // This share follows from a fetch. It is not a planned command, so no result is
            // recorded.
            Event::Shared { tag, .. } if matches!(Asked::of(tag), Some(Asked::Swarm(_))) => return,
            Event::Shared { tag, replicas } => (tag, Answer::Shared { replicas }),
            Event::Fetched { tag, summary } => {
                self.fetched(tag, cx);
                (tag, Answer::Fetched(summary))
            }
            Event::FetchFailed { tag, reason } => (tag, Answer::Failed(reason)),
            Event::Nodes {
                tag,
                closest,
                hops,
                requests,
            } => (
                tag,
                Answer::Nodes {
                    closest,
                    hops,
                    requests,
                },
            ),
            Event::Providers {
                tag,
                providers,
                done,
                ..
            } => {
                self.found(tag, providers);
                if !done {
                    return;
                }
                (tag, Answer::Providers(self.take_found(tag)))
            }
            Event::Stored { tag, replicas } => (tag, Answer::Stored { replicas }),
            Event::Value { tag, value } => (tag, Answer::Value(value)),
            Event::Rejected { tag, why } => (tag, Answer::Rejected(why.to_string())),
        };
        if let Some(downloads) = &mut self.downloads {
            downloads.end(|fetch| fetch == tag);
        }
        self.answers.push(Answered {
            tag,
            at: cx.now(),
            answer,
        });
    }
}

#[cfg(test)]
mod tests {
    use peerglass_stack::provider_name;
    use peerglass_trace::Off;

    use super::*;
    use crate::Run;

    #[test]
    fn a_fetcher_shares_only_the_contents_that_ask_for_it() {
        let content = |name: &str, kib: u32, reshare: bool| {
            format!(
                "[[content]]\nname = '{name}'\nsize = '{kib} KiB'\nreshare = {reshare}\n\
                 publishers = 1\npublishers_from = {{ range = '0..1' }}\npublish_at = '15 s'\n\
                 fetchers = 3\nfetch_at = '20 s'\n"
            )
        };
        let film = content("film", 16, true);
        let song = content("song", 8, false);
        let text = format!("title = 't'\npeers = 4\nduration = '60 s'\n{film}{song}");
        let scenario = Scenario::parse(&text, "two.toml".as_ref()).unwrap();
        let mut run: Run<Off> = Run::new(scenario, 1, Off).unwrap();
        run.run(|_| ());
        let host = run.simulation().host(Peer(1)).unwrap();
        assert!(host.has_whole(0) && host.has_whole(1));
        let kad = run.simulation().peer(Peer(1)).unwrap().kad();
        let provides = |root: &Cid| kad.is_providing(&provider_name(root).unwrap());
        let provided: Vec<bool> = host.catalogue.roots().iter().map(provides).collect();
        assert_eq!(provided, [true, false]);
    }
}
