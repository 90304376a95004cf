//! Invariant: a stored record can be read once its replicas are reachable.
//!
//! # Guarantees
//!
//! Kademlia guarantees little at any given moment: a lookup may run into a partition, dead contacts
//! or packet loss. Its guarantee is eventual. A writer stores a record at the k peers closest to
//! its key, and a reader queries the k closest peers. The record is found *if the two sets still
//! overlap enough and the reader can locate the closest peers*. The invariant turns this into
//! checkable conditions. When all of them hold, the record must be found:
//!
//! | condition | reason, and how it is established |
//! |---|---|
//! | the store was acknowledged | the writer was notified of at least one replica; otherwise there is no guarantee |
//! | at least half of the k closest online peers hold the record | a replica that lost its state holds nothing, and one displaced by closer peers is not queried. With half, a lookup that misses a few of the k still finds the record |
//! | those holders are *sound* | they are honest, are not behind a NAT, and never had a clock fault, which could expire records early |
//! | the network is fault-free | the check runs in a fork ([`View::calm`]): no loss, no partition, no frozen or slow peers. The run itself is unaffected |
//! | routing tables have converged | the fork runs for a little over one refresh interval, in which every peer checks its contacts and looks itself up |
//! | the reader is connected to the holders | routing table entries and bootstrap contacts form an undirected graph over the online peers that reveal their contacts. No implementation can reconnect separate components |
//! | the reader is up, sound and has a contact | two random readers are chosen per record, excluding its author |
//!
//! The reader then looks up the record with the real stack, and must find it within twice the
//! operation timeout.
//!
//! # Limits
//!
//! There is no guarantee when most replicas are lost, during a partition, or under packet loss.
//! There is none when attackers surround the key, because an eclipse makes them the k closest
//! peers. Nor is there one for a reader that joined only through attackers. A new peer learns all
//! its contacts from its bootstrap peers. If they all withhold their contacts, it is isolated with
//! them, and no implementation can distinguish that from a small network. With 13 attackers among
//! 32 peers and three bootstrap contacts each, this happens to one new peer in fifteen.
//!
//! *Other attackers may violate this invariant*: honest holders do not help a reader whose lookup
//! is misrouted. This is intended, as it exposes a stack that lacks defences. A k that is too small
//! can also violate it. With k = 4, all four peers closest to a key may respond late. A lookup
//! skips peers that exceed its soft timeout, because it cannot tell them from dead ones; otherwise
//! every lookup that queries a dead peer would take 10 s instead of 2. With k = 20, enough other
//! close peers remain.
//!
//! # Overwritten values
//!
//! Scenarios store provider records, which map a content to a peer that has it, and values
//! ([`crate::files::value`]). A value may have several versions. The reader must find the newest
//! acknowledged version or a newer one, under one more condition.
//!
//! A GET ends after [`Config::quorum`](peerglass_kad::Config::quorum) valid values, which may all
//! be stale if that many peers hold old versions. This happens when a partition separated the
//! author from the holders of the previous version. The condition is that *fewer peers than the
//! quorum hold an older version*. At least one value that the GET sees is then current, and the
//! newest wins.

mod record;

use std::collections::BTreeMap;

use peerglass_core::{Key, Peer, Rng, Time};
use peerglass_kad::Name;
use peerglass_sim::invariants::{Breach, Verdict, View};
use peerglass_sim::{Invariant, Simulation};
use peerglass_stack::{Stack, Tag};
use peerglass_trace::Off;

use crate::files::adversaries::reveals_contacts;
use crate::files::host::{Catalogue, LabHost};
use crate::files::plan::{Orders, Plan};
use crate::scenario::Join;
use record::Record;

/// The maximum number of records to read. If there are more, a random sample is read.
const MAX_RECORDS: usize = 64;
/// The maximum number of readers per record.
const READERS: usize = 2;
/// A salt that separates this check's RNG stream from all others.
const SALT: u64 = 0x7265_6164_6572_7321;
/// The tag of the first read. It is above all tags that plans use.
const FIRST_TAG: Tag = 1 << 40;

/// The invariant that stored records can be read.
#[derive(Clone, Debug)]
pub struct Values {
    stored: Vec<Record>,
    /// The bootstrap contacts of each peer.
    bootstrap: Vec<Vec<Peer>>,
}

/// A pending read.
struct Read<'a> {
    tag: Tag,
    reader: Peer,
    record: &'a Record,
    /// The live peers among the closest to the record's key that hold it.
    holders: Vec<Peer>,
}

impl Values {
    /// Creates the invariant for all records that `plan` stores.
    #[must_use]
    pub fn new(plan: &Plan, catalogue: &Catalogue) -> Self {
        let operations = Orders::stored_by(plan);
        Self::of(&plan.joins, &operations, catalogue)
    }

    pub(super) fn of(joins: &[Join], operations: &Orders, catalogue: &Catalogue) -> Self {
        Self {
            stored: Record::all(operations, catalogue),
            bootstrap: joins.iter().map(|join| join.contacts.clone()).collect(),
        }
    }

    /// Labels each peer with the lowest peer number in its connected component. Edges are routing
    /// table entries and bootstrap contacts between online peers that reveal their contacts.
    fn components(&self, view: &View<'_, Stack, LabHost>) -> Vec<usize> {
        let mut components: Vec<usize> = (0..view.peers().count()).collect();
        let reveals_contacts =
            |peer: Peer| view.alive(peer) && view.bend(peer).is_none_or(reveals_contacts);
        for (peer, stack) in view.peers().filter(|(peer, _)| reveals_contacts(*peer)) {
            let contacts = stack.kad().table().contacts().map(|contact| contact.peer);
            let bootstrap = self
                .bootstrap
                .get(peer.index())
                .into_iter()
                .flatten()
                .copied()
                .take(view.config().kad.bootstrap);
            for other in contacts
                .chain(bootstrap)
                .filter(|other| reveals_contacts(*other))
            {
                let a = root(&mut components, peer.index());
                let b = root(&mut components, other.index());
                components[a.max(b)] = a.min(b);
            }
        }
        (0..components.len()).for_each(|peer| components[peer] = root(&mut components, peer));
        components
    }

    /// Returns the acknowledged records that no newer acknowledged version replaces, shuffled.
    fn acknowledged(&self, view: &View<'_, Stack, LabHost>, rng: &mut Rng) -> Vec<&Record> {
        let mut records: Vec<&Record> = self
            .stored
            .iter()
            .filter(|record| record.is_acknowledged(view.host(record.author)))
            .collect();
        let mut newest: BTreeMap<&Name, Option<Time>> = BTreeMap::new();
        for record in &records {
            let newest = newest.entry(&record.name).or_default();
            *newest = record.version().max(*newest);
        }
        records.retain(|record| newest.get(&record.name) == Some(&record.version()));
        rng.shuffle(&mut records);
        records
    }

    /// Returns whether a quorum of peers holds older versions, so that a GET may see only those.
    fn has_stale_quorum(&self, record: &Record, fork: &Simulation<Stack, LabHost, Off>) -> bool {
        let is_older =
            |other: &&Record| other.name == record.name && other.version() < record.version();
        let older: Vec<_> = self
            .stored
            .iter()
            .filter(is_older)
            .map(Record::holds)
            .collect();
        let held = fork
            .living()
            .filter(|(_, stack)| older.iter().any(|holds| holds(stack.kad())))
            .count();
        (1..=held).contains(&fork.config().kad.quorum)
    }
}

/// Returns the representative of `peer`'s component: union-find with path halving (Tarjan and van
/// Leeuwen 1984).
fn root(components: &mut [usize], mut peer: usize) -> usize {
    while components[peer] != peer {
        components[peer] = components[components[peer]];
        peer = components[peer];
    }
    peer
}

/// Returns the k online peers closest to `key`.
fn closest(view: &View<'_, Stack, LabHost>, key: Key) -> Vec<Peer> {
    let mut near: Vec<(peerglass_core::Distance, Peer)> = view
        .peers()
        .filter(|(peer, _)| view.alive(*peer))
        .map(|(peer, _)| (view.key(peer) ^ key, peer))
        .collect();
    near.sort_unstable();
    near.truncate(view.config().kad.k);
    near.into_iter().map(|(_, peer)| peer).collect()
}

/// The statement of the invariant.
pub(super) const STATEMENT: &str = "what was stored can be read once its replicas are reachable";

impl Invariant<Stack, LabHost> for Values {
    fn name(&self) -> &'static str {
        "values"
    }

    fn says(&self) -> &'static str {
        STATEMENT
    }

    fn on_look(&mut self, view: &View<'_, Stack, LabHost>) -> Verdict {
        if !view.is_end() {
            return Ok(());
        }
        let mut rng = Rng::new(view.seed() ^ SALT);
        let records = self.acknowledged(view, &mut rng);
        if records.is_empty() {
            return Ok(());
        }
        let mut fork = view.calm();
        let kad = &view.config().kad;
        fork.run_until(fork.now() + kad.refresh_interval * 11 / 10 + kad.operation_timeout);

        let components = self.components(view);
        let readers: Vec<Peer> = fork
            .living()
            .filter(|(peer, stack)| view.is_sound(*peer) && stack.kad().contacts() > 0)
            .map(|(peer, _)| peer)
            .collect();
        let mut reads: Vec<Read<'_>> = Vec::new();
        for record in records
            .into_iter()
            .filter(|record| !self.has_stale_quorum(record, &fork))
            .take(MAX_RECORDS)
        {
            let near = closest(view, record.name.key());
            let holds = record.holds();
            let is_holder = |peer: &Peer| {
                view.is_sound(*peer)
                    && fork.alive(*peer)
                    && fork.peer(*peer).is_some_and(|stack| holds(stack.kad()))
            };
            let holders: Vec<Peer> = near.iter().copied().filter(is_holder).collect();
            let within_reach = |reader: Peer| {
                holders
                    .iter()
                    .filter(|holder| components[holder.index()] == components[reader.index()])
                    .count()
            };
            let must_find =
                |reader: &Peer| *reader != record.author && within_reach(*reader) * 2 >= near.len();
            let mut others: Vec<Peer> = readers.iter().copied().filter(must_find).collect();
            rng.shuffle(&mut others);
            for reader in others.into_iter().take(READERS) {
                reads.push(Read {
                    tag: FIRST_TAG + reads.len() as Tag,
                    reader,
                    record,
                    holders: holders.clone(),
                });
            }
        }
        for read in &reads {
            let known = fork.command_at(fork.now(), read.reader, read.record.read(read.tag));
            debug_assert!(known.is_ok(), "readers are peers of the simulation");
        }
        let time: Time = fork.now() + kad.operation_timeout * 2;
        fork.run_until(time);
        reads
            .iter()
            .try_for_each(|read| read.verify(fork.host(read.reader)))
    }
}

impl Read<'_> {
    fn verify(&self, host: Option<&LabHost>) -> Verdict {
        let answer = host
            .and_then(|host| {
                host.answers()
                    .iter()
                    .find(|answered| answered.tag == self.tag)
            })
            .map(|answered| &answered.answer);
        let Err(found) = self.record.verify(answer) else {
            return Ok(());
        };
        let holders: Vec<String> = self.holders.iter().map(ToString::to_string).collect();
        let expected = format!(
            "{} finds {}: {} of the closest hold it",
            self.reader,
            self.record,
            holders.join(" ")
        );
        Err(Breach::new(expected, format!("{} {found}", self.reader)).of(self.reader))
    }
}

#[cfg(test)]
mod tests {
    use super::root;

    #[test]
    fn each_peer_finds_the_root_of_its_component() {
        // The parent links are 4 → 2 → 1 → 0 and 5 → 3.
        let mut components = [0, 0, 1, 3, 2, 3];
        assert_eq!(
            (0..6)
                .map(|peer| root(&mut components, peer))
                .collect::<Vec<_>>(),
            [0, 0, 0, 3, 0, 3]
        );
    }
}
