//! Keyword search for published shares: the DHT maps a word to the peers that have it in a name.
//!
//! ```text
//!   publisher   announces  sha2-256("peerglass/word/1/beach")   for each word of a findable name
//!   searcher    looks up the same key, and asks its providers what they publish
//! ```
//!
//! A share is *published* if it is in the directory that its owner's IPNS record names. The owner
//! decides which of them are *findable* by keyword. The peers closest to a word's key learn who
//! announces it, and who searches for it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use peerglass_store::unixfs::Entry;
use peerglass_store::{Cid, HashKind, cid_of};
use tokio::time::{Instant, sleep_until, timeout_at};
use unicode_normalization::UnicodeNormalization;

use crate::driver::requests::{OperationKind, Request};
use crate::error::AskError;
use crate::node::{Node, PeerInfo};
use crate::status::Found;

/// The multicodec code for raw bytes.
const RAW: u64 = 0x55;
/// The length of an indexed word, in bytes. Shorter ones are too common, longer ones are not words.
const LENGTH: std::ops::RangeInclusive<usize> = 3..=32;
/// Maximum number of words that a peer announces.
const MAX_WORDS: usize = 32;
/// The delay before the DHT is searched again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Normalizes `text` for comparing names: Unicode NFKC, then lower case. Some systems write `é` as
/// one character, others as two.
#[must_use]
pub fn comparable(text: &str) -> String {
    text.nfkc().collect::<String>().to_lowercase()
}

/// Returns the indexed words of a name.
fn words(name: &str) -> Vec<String> {
    let name = comparable(name);
    let words = name.split(|char: char| !char.is_alphanumeric());
    let words = words.filter(|word| LENGTH.contains(&word.len()));
    words.map(str::to_owned).collect()
}

/// Returns the words by which these shares can be found.
pub(crate) fn words_of<'a>(shares: impl Iterator<Item = &'a Entry>) -> BTreeSet<String> {
    let words = shares.flat_map(|share| words(&String::from_utf8_lossy(&share.name)));
    words.take(MAX_WORDS).collect()
}

/// Returns the DHT key of a word.
fn dht_key(word: &str) -> Cid {
    let name = format!("peerglass/word/1/{word}");
    cid_of(RAW, HashKind::Sha256, name.as_bytes())
}

impl Node {
    /// Returns up to `most` peers that publish a name with a word of `text`, those with the most
    /// matches first. Words shorter than three bytes are ignored. Retries until a peer is found or
    /// the timeout `patience` expires.
    pub async fn who_publishes(
        &self,
        text: &str,
        most: usize,
        patience: Duration,
    ) -> Result<Vec<PeerInfo>, AskError> {
        let ends = Instant::now() + patience;
        let keys: Vec<Cid> = words(text).iter().map(|word| dht_key(word)).collect();
        let mut found: Vec<(usize, PeerInfo)> = Vec::new();
        while found.is_empty() && Instant::now() < ends {
            let lookups = keys.iter().map(async |dht_key| {
                let mut providers = Found::default();
                // On timeout, keep the providers found so far.
                let search = timeout_at(
                    ends,
                    self.add_providers(OperationKind::FindRendezvous(*dht_key), &mut providers),
                )
                .await;
                search.unwrap_or(Ok(())).map(|()| providers.peers)
            });
            for peer in try_join_all(lookups).await?.into_iter().flatten() {
                match found.iter_mut().find(|(_, known)| known.id == peer.id) {
                    Some((words, _)) => *words += 1,
                    None => found.push((1, peer)),
                }
            }
            found.retain(|(_, peer)| peer.id != self.id());
            if found.is_empty() {
                // LAN discovery may still be in progress.
                sleep_until(ends.min(Instant::now() + RETRY_DELAY)).await;
            }
        }
        found.sort_by_key(|(words, _)| std::cmp::Reverse(*words));
        Ok(found.into_iter().map(|(_, peer)| peer).take(most).collect())
    }

    /// Announces the words in `now`, and withdraws those that are only in `before`.
    pub(crate) async fn announce_words(&self, before: &BTreeSet<String>, now: &BTreeSet<String>) {
        for word in before.difference(now) {
            // If the driver is gone, nothing is announced any more.
            let _ = self
                .inner
                .requests
                .send(Request::LeaveRendezvous(dht_key(word)))
                .await;
        }
        // Reaching no peer is normal for the first node of a network.
        join_all(
            now.iter()
                .map(|word| self.provide(OperationKind::JoinRendezvous(dht_key(word)))),
        )
        .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_by_their_words_however_they_are_written() {
        assert_eq!(
            words("Beach_2026 - at the SEA.mp4"),
            ["beach", "2026", "the", "sea", "mp4"]
        );
        // One character, and two that look the same.
        assert_eq!(words("Caf\u{e9}"), words("cafe\u{301}"));
        assert_eq!(words("a b ..").len(), 0);
    }
}
