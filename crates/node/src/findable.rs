//! Finding by a word what strangers publish: the DHT says who has something with that word in its name.
//!
//! ```text
//!   publisher   announces   sha2-256("peerglass/word/1/beach")   for each word of the names that may be found
//!   searcher    looks for the same, and asks those whom it finds what they publish
//! ```
//!
//! Only the owner says which shares may be found so. The peers near a word learn who announces it, and who
//! looks for it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use peerglass_store::unixfs::Entry;
use peerglass_store::{Cid, HashKind, cid_of};
use tokio::time::{Instant, sleep_until, timeout_at};
use unicode_normalization::UnicodeNormalization;

use crate::driver::requests::{Ask, Request};
use crate::error::AskError;
use crate::node::{Found, Node, PeerInfo};

/// The codec of bytes that are nothing but bytes.
const RAW: u64 = 0x55;
/// Words of fewer bytes are in too many names, and longer ones are no words.
const LENGTH: std::ops::RangeInclusive<usize> = 3..=32;
/// Words that a peer announces at most.
const MOST_WORDS: usize = 32;
/// How long to wait before the DHT is asked again.
const AGAIN: Duration = Duration::from_millis(500);

/// A text as names are compared: capitals do not matter, and neither does how letters are put together.
/// Some systems write `é` as one character, others as two.
#[must_use]
pub fn comparable(text: &str) -> String {
    text.nfkc().collect::<String>().to_lowercase()
}

/// The words in a name by which it can be found.
fn words(name: &str) -> Vec<String> {
    let name = comparable(name);
    let words = name.split(|char: char| !char.is_alphanumeric());
    let words = words.filter(|word| LENGTH.contains(&word.len()));
    words.map(str::to_owned).collect()
}

/// The words by which these shares can be found.
pub(crate) fn words_of<'a>(shares: impl Iterator<Item = &'a Entry>) -> BTreeSet<String> {
    let words = shares.flat_map(|share| words(&String::from_utf8_lossy(&share.name)));
    words.take(MOST_WORDS).collect()
}

/// Where the DHT knows who has something with this word.
fn place(word: &str) -> Cid {
    let name = format!("peerglass/word/1/{word}");
    cid_of(RAW, HashKind::Sha256, name.as_bytes())
}

impl Node {
    /// Strangers who publish something with a word of `text` in its name, so many at most: first those who
    /// have most of them. Words of one or two letters are not looked for. Waits for somebody until
    /// `patience` ends.
    pub async fn who_publishes(
        &self,
        text: &str,
        most: usize,
        patience: Duration,
    ) -> Result<Vec<PeerInfo>, AskError> {
        let ends = Instant::now() + patience;
        let places: Vec<Cid> = words(text).iter().map(|word| place(word)).collect();
        let mut found: Vec<(usize, PeerInfo)> = Vec::new();
        while found.is_empty() && Instant::now() < ends {
            let looking = places.iter().map(async |place| {
                let mut there = Found::default();
                // Whoever was found by then counts.
                let search =
                    timeout_at(ends, self.add_providers(Ask::FindPlace(*place), &mut there)).await;
                search.unwrap_or(Ok(())).map(|()| there.peers)
            });
            for peer in try_join_all(looking).await?.into_iter().flatten() {
                match found.iter_mut().find(|(_, known)| known.id == peer.id) {
                    Some((words, _)) => *words += 1,
                    None => found.push((1, peer)),
                }
            }
            found.retain(|(_, peer)| peer.id != self.id());
            if found.is_empty() {
                // Others on the same network are only just being met.
                sleep_until(ends.min(Instant::now() + AGAIN)).await;
            }
        }
        found.sort_by_key(|(words, _)| std::cmp::Reverse(*words));
        Ok(found.into_iter().map(|(_, peer)| peer).take(most).collect())
    }

    /// Tells the DHT the words by which something of this node can be found, and no longer those by which
    /// nothing can.
    pub(crate) async fn announce_words(&self, before: &BTreeSet<String>, now: &BTreeSet<String>) {
        for word in before.difference(now) {
            // If the driver is gone, nothing is announced any more.
            let _ = self
                .inner
                .requests
                .send(Request::LeavePlace(place(word)))
                .await;
        }
        // That nobody is there to be told is normal for the first peer of a network.
        join_all(
            now.iter()
                .map(|word| self.provide(Ask::JoinPlace(place(word)))),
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
