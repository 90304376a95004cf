//! The local application of a simulated peer: which blocks it has, what it asked for and what came
//! of it.
//!
//! Blocks exist as sizes only: a peer's store is one bit a block, and thousands of peers share one
//! description of each DAG. So a simulated peer that holds a terabyte costs 128 KiB.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use peerglass_core::{Peer, Show, Time};
use peerglass_sim::{Disk, Host, HostCx};
use peerglass_stack::{Command, Event, INTRODUCTIONS, Stack, Tag};
use peerglass_store::{Cid, Dag, Local, Shape};
use peerglass_transfer::{FetchError, FetchSummary};

use crate::files::content::ContentError;
use crate::files::plan::{Asked, Fetch};
use crate::files::resume::Downloads;
use crate::files::show::show_blocks;
use crate::scenario::{BlockOrder, Scenario};
use crate::units::Size;

/// Everything that is shared in a run. The peers of the run share it too.
#[derive(Debug, Default)]
pub struct Catalogue {
    contents: Vec<Dag>,
    /// Of which content a block is, where there are more than a few.
    of: HashMap<Cid, u32>,
    added: OnceLock<Box<Added>>,
}

/// A content that was shared during the run. The list only grows, so all peers can hold it.
#[derive(Debug)]
struct Added {
    name: String,
    dag: Dag,
    next: OnceLock<Box<Added>>,
}

/// So many contents are asked one after the other whether a block is theirs.
const FEW: usize = 4;

impl Catalogue {
    /// The catalogue of these DAGs.
    #[must_use]
    pub fn new(contents: Vec<Dag>) -> Arc<Self> {
        let mut of = HashMap::new();
        if contents.len() > FEW {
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

    /// The catalogue of everything that a scenario shares.
    pub(crate) fn of(scenario: &Scenario) -> Result<Arc<Self>, ContentError> {
        crate::files::content::load_all(scenario).map(Self::new)
    }

    /// The roots of all DAGs.
    pub(crate) fn roots(&self) -> Vec<Cid> {
        let added = self.added().map(|(_, it)| &it.dag);
        let all = self.contents.iter().chain(added);
        all.map(|dag| *dag.root()).collect()
    }

    /// Adds a generated content, after all others.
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
    pub(super) fn bytes_of(&self, root: &Cid) -> Option<u64> {
        self.content(self.find(root)?.0).map(Dag::bytes)
    }

    /// The DAG with this number.
    #[must_use]
    pub fn content(&self, number: usize) -> Option<&Dag> {
        let added = || self.added().find(|(it, _)| *it == number);
        (self.contents.get(number)).or_else(|| Some(&added()?.1.dag))
    }

    fn find(&self, cid: &Cid) -> Option<(usize, u32)> {
        let here = |number: usize| Some((number, self.content(number)?.index_of(cid)?));
        let planned = if self.contents.len() <= FEW {
            (0..self.contents.len()).find_map(here)
        } else {
            self.of.get(cid).and_then(|number| here(*number as usize))
        };
        planned.or_else(|| (self.added()).find_map(|(at, it)| Some((at, it.dag.index_of(cid)?))))
    }
}

/// What a peer asked for and what came of it.
#[derive(Clone, Debug)]
pub struct Answered {
    /// Of the command.
    pub tag: Tag,
    /// When the answer came.
    pub at: Time,
    /// The answer.
    pub answer: Answer,
}

/// The end of something a peer asked for.
#[derive(Clone, Debug)]
pub enum Answer {
    /// It joined.
    Joined {
        /// How many contacts it had then.
        contacts: usize,
    },
    /// It announced what it shares.
    Shared {
        /// To so many peers.
        replicas: usize,
    },
    /// It has the whole DAG.
    Fetched(FetchSummary),
    /// It could not get the DAG.
    Failed(FetchError),
    /// It found the closest peers to a key.
    Nodes {
        /// Closest first.
        closest: Vec<Peer>,
        /// The length of the path that led to the closest.
        hops: u32,
        /// Requests it took.
        requests: u32,
    },
    /// It found providers; all of them, once the search had ended.
    Providers(Vec<Peer>),
    /// It stored a value.
    Stored {
        /// At so many peers.
        replicas: usize,
    },
    /// It looked for a value.
    Value(Option<Arc<[u8]>>),
    /// Its request was refused or has failed, for this reason.
    Rejected(String),
}

/// The local application of a simulated peer.
#[derive(Clone, Debug)]
pub struct LabHost {
    catalogue: Arc<Catalogue>,
    /// One bit a block, for each content this peer has anything of.
    have: Vec<(usize, Box<[u64]>)>,
    answers: Vec<Answered>,
    /// Providers found so far by searches under way.
    providers: Vec<(Tag, Vec<Peer>)>,
    /// Which content a fetch brings, once its first block has come.
    coming: Vec<(Tag, usize)>,
    /// Blocks that arrived.
    pub arrived: u64,
    /// Blocks that its protocol took for wanted ones and that are of no content of the run, or of
    /// another size. The first such, and how many there were: see [`crate::laws::Blocks`].
    pub wrong: Option<(Cid, u64)>,
    /// Once fetched, a DAG is shared too.
    pub reshare: bool,
    /// The members of each content's swarm, in the order in which they begin.
    pub(super) swarms: Arc<[Vec<Fetch>]>,
    /// The fetches that it issues again after a restart.
    pub(super) downloads: Option<Box<Downloads>>,
    disk: Disk,
}

impl LabHost {
    /// A peer that has nothing yet.
    #[must_use]
    pub fn new(catalogue: Arc<Catalogue>) -> Self {
        Self {
            catalogue,
            have: Vec::new(),
            answers: Vec::new(),
            providers: Vec::new(),
            coming: Vec::new(),
            arrived: 0,
            wrong: None,
            reshare: false,
            swarms: Arc::default(),
            downloads: None,
            disk: Disk::Sound,
        }
    }

    /// What came of what this peer asked for, in the order the answers came.
    #[must_use]
    pub fn answers(&self) -> &[Answered] {
        &self.answers
    }

    /// Gives this peer all blocks of a content, as if it had made them.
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

    /// Takes all blocks of a content away but its root, as if the file it is shared from had been
    /// changed.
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

    /// Whether this peer has every block of a content.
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
                let words = self
                    .catalogue
                    .content(number)
                    .map_or(0, Dag::len)
                    .div_ceil(64);
                self.have.push((number, vec![0; words].into_boxed_slice()));
                self.have.len() - 1
            });
        &mut self.have[at].1
    }

    /// A block that cannot be read, or whose bytes turn out to be wrong when they are checked, is
    /// not served.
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

    fn store(&mut self, tag: Tag, cid: &Cid, size: u32, world: &mut HostCx<'_, Stack>) {
        let size_of = |(number, block): (usize, u32)| {
            self.catalogue.content(number).map(|dag| dag.size(block))
        };
        match self.catalogue.find(cid) {
            Some(found) if size_of(found) == Some(size) => {
                let (number, block) = found;
                if self.coming.iter().all(|(known, _)| *known != tag) {
                    self.coming.push((tag, number));
                    self.meet(number, world);
                }
                self.bits(number)[block as usize / 64] |= 1 << (block % 64);
                self.arrived += 1;
            }
            _ => self.wrong.get_or_insert((*cid, 0)).1 += 1,
        }
    }

    /// Meets some members of a content's swarm, as a real node does through the source of its first
    /// block.
    fn meet(&self, content: usize, world: &mut HostCx<'_, Stack>) {
        let (me, now) = (world.me(), world.now());
        let members = self.swarms.get(content).into_iter().flatten();
        let begun = members.take_while(|it| it.at <= now).map(|it| it.peer);
        let mut peers: Vec<Peer> = begun.filter(|peer| *peer != me).collect();
        world.rng().shuffle(&mut peers);
        peers.truncate(INTRODUCTIONS);
        if !peers.is_empty() {
            world.command(Command::Neighbours { peers });
        }
    }

    /// A fetch is over. What it has brought is shared, if that is wanted.
    fn fetched(&mut self, tag: Tag, world: &mut HostCx<'_, Stack>) {
        let at = self.coming.iter().position(|(known, _)| *known == tag);
        let Some((_, number)) = at.map(|at| self.coming.swap_remove(at)) else {
            return;
        };
        if let Some(dag) = self.catalogue.content(number).filter(|_| self.reshare) {
            let (tag, root) = (Asked::Swarm(number as u32).tag(), *dag.root());
            world.command(Command::Share { tag, root });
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
    fn on_start(&mut self, world: &mut HostCx<'_, Stack>) {
        for (tag, content) in self.downloads.iter().flat_map(|it| it.unfinished()) {
            let (root, sources) = (content.root, Vec::new());
            world.command(Command::Fetch { tag, root, sources });
            if content.order == BlockOrder::RarestFirst {
                world.command(Command::RarestFirst { tag });
            }
            // It had joined the swarm, whose members may be the only sources by now.
            if self.coming.contains(&(tag, content.number)) {
                self.meet(content.number, world);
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
        fresh.answers = std::mem::take(&mut self.answers);
        fresh.downloads = self.downloads.take();
        fresh.reshare = self.reshare;
        fresh.swarms = Arc::clone(&self.swarms);
        fresh.wrong = self.wrong;
        fresh.disk = self.disk;
    }

    fn on_disk(&mut self, disk: Disk, _: &mut HostCx<'_, Stack>) {
        self.disk = disk;
    }

    fn show(&self, show: &mut Show<'_>) {
        show_blocks(&self.have, &self.catalogue, show);
    }

    fn shown_role(&self) -> Option<&'static str> {
        super::show::role(&self.have, &self.catalogue)
    }

    fn on_event(&mut self, event: Event, world: &mut HostCx<'_, Stack>) {
        let (tag, answer) = match event {
            Event::Lookup { cid } => {
                return world.command(Command::Local {
                    cid,
                    found: self.local(&cid),
                });
            }
            Event::Arrived { tag, .. } if matches!(self.disk, Disk::Full | Disk::Broken) => {
                world.command(Command::Cancel { tag });
                (
                    tag,
                    Answer::Rejected(format!("the disk is {}", self.disk.name())),
                )
            }
            Event::Arrived { tag, cid, size, .. } => return self.store(tag, &cid, size, world),
            Event::Mode { .. } | Event::Republished { .. } | Event::Misbehaved { .. } => return,
            Event::Joined { contacts } => (0, Answer::Joined { contacts }),
            // Nobody was asked to: it belongs to a fetch.
            Event::Shared { tag, .. } if matches!(Asked::of(tag), Some(Asked::Swarm(_))) => return,
            Event::Shared { tag, replicas } => (tag, Answer::Shared { replicas }),
            Event::Fetched { tag, summary } => {
                self.fetched(tag, world);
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
            at: world.now(),
            answer,
        });
    }
}
