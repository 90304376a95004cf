//! Invariant: routing tables are well-formed.
//!
//! A table holds only peers that have joined, each at most once, and never its owner. Each contact
//! is in the bucket for its key, and no bucket holds more than k contacts.
//!
//! A peer becomes a contact only after it has responded, so every contact has been up. This keeps
//! out peers that an attacker invents or that appear in corrupt messages. A contact may have
//! crashed since; the invariant allows tables to detect that late.

use std::collections::BTreeSet;

use peerglass_core::Peer;
use peerglass_kad::table::Table;
use peerglass_sim::Invariant;
use peerglass_sim::invariants::{Breach, Verdict, View};
use peerglass_stack::Stack;

use crate::files::host::LabHost;

/// The invariant that routing tables are well-formed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tables;

impl Invariant<Stack, LabHost> for Tables {
    fn name(&self) -> &'static str {
        "tables"
    }

    fn says(&self) -> &'static str {
        "routing tables hold only peers that exist or existed, each once and in its place"
    }

    fn on_look(&mut self, view: &View<'_, Stack, LabHost>) -> Verdict {
        let truth = GroundTruth {
            k: view.config().kad.k,
            joined: &|peer| view.has_joined(peer),
            key: &|peer| view.key(peer),
        };
        for (peer, stack) in view.peers().filter(|(peer, _)| view.alive(*peer)) {
            truth
                .check(peer, stack.kad().table())
                .map_err(|breach| breach.of(peer))?;
        }
        Ok(())
    }
}

/// The ground truth against which a table is checked.
struct GroundTruth<'a> {
    /// The maximum number of contacts in a bucket.
    k: usize,
    joined: &'a dyn Fn(Peer) -> bool,
    key: &'a dyn Fn(Peer) -> peerglass_core::Key,
}

impl GroundTruth<'_> {
    fn check(&self, owner: Peer, table: &Table) -> Verdict {
        if let Some(never_joined) = table
            .contacts()
            .map(|contact| contact.peer)
            .chain(table.replacements())
            .find(|peer| !(self.joined)(*peer))
        {
            return Err(Breach::new(
                "contacts that have joined",
                format!("{never_joined}, which never has"),
            ));
        }
        let mut seen = BTreeSet::from([owner]);
        let last = table.buckets().saturating_sub(1);
        for index in 0..table.buckets() {
            let bucket = table.bucket(index);
            if bucket.len() > self.k {
                return Err(Breach::new(
                    format!("at most {} contacts in a bucket", self.k),
                    format!("{} in bucket {index}", bucket.len()),
                ));
            }
            for contact in bucket {
                if !seen.insert(contact.peer) {
                    return Err(Breach::new(
                        "every contact once, and never the owner",
                        format!("{} again, in bucket {index}", contact.peer),
                    ));
                }
                let belongs =
                    ((self.key)(contact.peer).common_prefix(table.own()) as usize).min(last);
                if belongs != index {
                    return Err(Breach::new(
                        format!("{} in bucket {belongs}", contact.peer),
                        format!("it is in bucket {index}"),
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peerglass_core::{Key, PeerKeys, Time};
    use peerglass_kad::Config;

    const SEED: u64 = 9;

    /// Builds p0's table with these contacts, whose keys derive from `seed`.
    fn table(contacts: std::ops::Range<u32>, seed: u64) -> Table {
        let mut table = Table::new(Key::derived(SEED, Peer(0)));
        for peer in contacts {
            table.insert(
                Peer(peer),
                Time::ZERO,
                PeerKeys::derived(seed),
                &Config::default(),
            );
        }
        table
    }

    fn verdict(table: &Table, joined: u32, k: usize) -> Verdict {
        GroundTruth {
            k,
            joined: &|peer| peer.0 < joined,
            key: &|peer| Key::derived(SEED, peer),
        }
        .check(Peer(0), table)
    }

    #[test]
    fn a_table_of_joined_peers_is_valid() {
        assert_eq!(verdict(&table(1..300, SEED), 300, 20), Ok(()));
        assert_eq!(verdict(&table(1..1, SEED), 300, 20), Ok(()));
    }

    #[test]
    fn a_nonexistent_peer_is_found_among_contacts_and_replacements() {
        let found = verdict(&table(1..300, SEED), 250, 20).unwrap_err().found;
        assert!(found.contains("which never has"), "{found}");
        let full = table(1..300, SEED);
        let spare = full.replacements().next().unwrap();
        let without = GroundTruth {
            k: 20,
            joined: &|peer| peer != spare,
            key: &|peer| Key::derived(SEED, peer),
        }
        .check(Peer(0), &full);
        assert!(without.unwrap_err().found.contains(&spare.to_string()));
    }

    #[test]
    fn a_contact_in_the_wrong_bucket_or_one_too_many_is_found() {
        assert!(
            verdict(&table(1..300, SEED + 1), 300, 20)
                .unwrap_err()
                .found
                .contains("it is in bucket")
        );
        assert!(
            verdict(&table(1..300, SEED), 300, 5)
                .unwrap_err()
                .expected
                .contains("at most 5")
        );
        // Check p0's table as if it belonged to p7, which is one of its contacts.
        let foreign = GroundTruth {
            k: 20,
            joined: &|_| true,
            key: &|peer| Key::derived(SEED, peer),
        }
        .check(Peer(7), &table(1..300, SEED));
        assert!(foreign.unwrap_err().expected.contains("never the owner"));
    }
}
