//! Republishing, by region instead of by key.
//!
//! Records expire and the peers that store them leave, so a publisher must republish about every 22
//! hours. One lookup per key does not scale: ten thousand keys would need ten thousand lookups,
//! usually in one burst. But nearby keys are stored on the same peers. The publisher therefore
//! *sweeps* the key space once per interval, region by region, like go-libp2p-kad-dht's sweeping
//! provider:
//!
//! ```text
//!   key space  0 ─────────────────────────────────────────────── 2^256
//!   own keys      ×  ××× ×        ××    ×××××   ×     ××  ×  ××
//!                       ▲ the sweep, at the pace of one key space per interval
//!                   └─region─┘  one lookup finds all its peers; each key goes to its own k closest of them
//! ```
//!
//! * *Schedule*: each key is due at a fixed time in the interval, proportional to its position in
//!   the key space. Each peer starts its interval at a random offset. The load is therefore even
//!   over time, and not synchronised between peers.
//! * *Region*: a lookup finds the k peers closest to its centre. Suppose that the farthest of them
//!   shares 9 bits with the centre. The subtree with that 9-bit prefix then has at least k peers,
//!   so it contains the k closest peers of *every* key in it. The lookup has found all peers in the
//!   near half. If other keys in the subtree are due, further lookups (rarely more than one), each
//!   for an already known peer, explore the far half. All keys of the subtree are then published,
//!   up to [`Config::republish_batch`](crate::Config::republish_batch).
//!
//! ```text
//!      the subtree of 9 bits, with k to 2k peers
//!   ├────────────────────────┬────────────────────────┤
//!     ● ●  ● × ● ● ●  ● ●        ●  ●  ●    ●   ●  ●
//!            ▲ first lookup      ▲ second lookup: around a peer that the first found
//! ```
//!
//! * *Pace*: one region at a time.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use peerglass_core::internal::backoff;
use peerglass_core::{Cx, Distance, Key, Peer, Time};

use crate::event::{Event, Outcome, Timer};
use crate::kad::Kad;
use crate::lookup::Candidate;
use crate::message::{Record, Request};
use crate::operation::{Job, Running};
use crate::requests::Purpose;
use crate::{Name, Target};

/// The maximum number of lookups per region.
const MAX_LOOKUPS: u32 = 8;

/// The provider records and values that this peer republishes.
#[derive(Clone, Debug)]
pub(crate) struct Published {
    /// The start of the first interval.
    epoch: Time,
    entries: BTreeMap<Key, Entry>,
    /// The keys of the entries, ordered by due time.
    schedule: BTreeSet<(Time, Key)>,
    /// The current generation of the timer.
    generation: u32,
    /// The time at which the timer fires, if it is set.
    armed: Option<Time>,
    /// `true` while a sweep is in progress.
    sweeping: bool,
}

#[derive(Clone, Debug)]
struct Entry {
    name: Name,
    /// Whether this peer publishes a provider record for the key.
    provider: bool,
    /// The value that this peer publishes under the key, if any.
    value: Option<Arc<[u8]>>,
    /// The time of the last publication.
    last: Time,
    /// The time of the next publication.
    due: Time,
    /// The number of consecutive under-replicated publications.
    under_replicated: u32,
}

/// The state of republishing one region.
#[derive(Clone, Debug)]
pub(crate) struct Sweep {
    /// The target of the first lookup.
    pub(crate) center: Key,
    /// The length of the prefix that the region's keys share with `center`.
    prefix: u32,
    /// The peers that the lookups have found.
    pub(crate) near: Vec<Peer>,
    /// The unexplored subtrees of the region, each as one of its peers and its prefix length.
    unexplored: Vec<(Peer, u32)>,
    /// The prefix length of the subtree that the current lookup explores.
    inside: u32,
    /// The number of completed lookups.
    lookups: u32,
}

impl Sweep {
    fn new(center: Key) -> Self {
        Self {
            center,
            prefix: Key::BITS,
            near: Vec::new(),
            unexplored: Vec::new(),
            inside: Key::BITS,
            lookups: 0,
        }
    }

    /// Records that a lookup for `key`, in the subtree of `prefix` bits, returned `found`. The
    /// sibling subtrees from depth `prefix` down to the common prefix of `key` and the farthest
    /// result may hold more peers, so those with a known peer are marked as unexplored.
    fn record_lookup(&mut self, key: Key, prefix: u32, found: &[Candidate], cx: &Cx<'_, Kad>) {
        self.lookups += 1;
        self.near.extend(found.iter().map(|c| c.peer));
        self.near.sort_unstable();
        self.near.dedup();
        if found.len() < cx.config().k {
            // The lookup ran out of peers, so there are no others.
            return;
        }
        let shared = found.last().map_or(0, |c| c.distance.leading_zeros());
        for bit in prefix..=shared {
            let inside = self
                .near
                .iter()
                .find(|peer| cx.key(**peer).common_prefix(key) == bit);
            self.unexplored.extend(inside.map(|peer| (*peer, bit + 1)));
        }
    }
}

impl Published {
    fn new(epoch: Time) -> Self {
        Self {
            epoch,
            entries: BTreeMap::new(),
            schedule: BTreeSet::new(),
            generation: 0,
            armed: None,
            sweeping: false,
        }
    }

    /// Returns the first time at or after `after` at which the sweep passes `key`.
    fn next_pass(&self, key: Key, after: Time, interval: Duration) -> Time {
        let interval = interval.as_nanos().clamp(1, u128::from(u64::MAX >> 1)) as u64;
        let phase = ((u128::from(key.high()) * u128::from(interval)) >> 64) as u64;
        let since = after.as_nanos().saturating_sub(self.epoch.as_nanos());
        let rounds = since.saturating_sub(phase).div_ceil(interval);
        self.epoch
            + Duration::from_nanos(phase)
            + Duration::from_nanos(interval.saturating_mul(rounds))
    }

    fn set_due(&mut self, key: Key, due: Time) {
        if let Some(entry) = self.entries.get_mut(&key) {
            self.schedule.remove(&(entry.due, key));
            entry.due = due;
            self.schedule.insert((due, key));
        }
    }

    fn remove_if_unused(&mut self, key: Key) {
        if let Some(entry) = self.entries.get(&key)
            && !entry.provider
            && entry.value.is_none()
        {
            self.schedule.remove(&(entry.due, key));
            self.entries.remove(&key);
        }
    }

    /// Iterates over the entries that share `prefix` bits with `center`, and are due or were not
    /// published within the last half interval.
    fn region(
        &self,
        center: Key,
        prefix: u32,
        now: Time,
        interval: Duration,
    ) -> impl Iterator<Item = &Entry> {
        let near = self
            .entries
            .range(subtree(center, prefix))
            .map(|(_, entry)| entry);
        near.filter(move |entry| entry.last + interval / 2 <= now || entry.due <= now)
    }
}

/// Returns the range of keys that share `prefix` bits with `center`. Prefixes longer than 64 bits
/// do not occur, because they would need 2^64 peers.
fn subtree(center: Key, prefix: u32) -> core::ops::RangeInclusive<Key> {
    let rest = u64::MAX.checked_shr(prefix).unwrap_or(0);
    let key_with = |high: u64, fill: u8| {
        let mut bytes = [fill; 32];
        bytes[..8].copy_from_slice(&high.to_be_bytes());
        Key::from_bytes(bytes)
    };
    key_with(center.high() & !rest, 0)..=key_with(center.high() | rest, u8::MAX)
}

impl Kad {
    /// Stops republishing the provider record for `key`. Its replicas remain until they expire.
    pub fn stop_providing(&mut self, key: &Name) {
        self.stop(key, |entry| entry.provider = false);
    }

    /// Stops republishing the value under `key`.
    pub fn stop_putting(&mut self, key: &Name) {
        self.stop(key, |entry| entry.value = None);
    }

    /// Resumes republishing a provider record that was last published at `last`, for example before
    /// a restart. The record is not announced immediately, but when it is due, which is soon if it
    /// is overdue.
    pub fn keep_providing(&mut self, key: Name, last: Time, cx: &mut Cx<'_, Self>) {
        self.publish(key.clone(), last, cx, |entry| entry.provider = true);
    }

    /// Returns whether this peer provides `key`.
    #[must_use]
    pub fn is_providing(&self, key: &Name) -> bool {
        self.published
            .as_ref()
            .and_then(|published| published.entries.get(&key.key()))
            .is_some_and(|entry| entry.provider)
    }

    /// Returns the number of keys that this peer republishes, and the longest time since any of
    /// them was published.
    #[must_use]
    pub fn published(&self, now: Time) -> (usize, Duration) {
        let Some(published) = &self.published else {
            return (0, Duration::ZERO);
        };
        let oldest = published
            .entries
            .values()
            .map(|entry| now.since(entry.last))
            .max();
        (published.entries.len(), oldest.unwrap_or_default())
    }

    pub(crate) fn publish_provider(&mut self, key: Name, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        self.publish(key, now, cx, |entry| entry.provider = true);
    }

    pub(crate) fn publish_value(&mut self, key: Name, value: Arc<[u8]>, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        self.publish(key, now, cx, |entry| entry.value = Some(value));
    }

    fn publish(
        &mut self,
        name: Name,
        last: Time,
        cx: &mut Cx<'_, Self>,
        set: impl FnOnce(&mut Entry),
    ) {
        let now = cx.now();
        let interval = cx.config().republish_interval;
        let limit = cx.config().published;
        let phase = cx.rng().duration(Duration::ZERO, interval);
        let published = self
            .published
            .get_or_insert_with(|| Box::new(Published::new(now - phase)));
        let key = name.key();
        if published.entries.len() >= limit && !published.entries.contains_key(&key) {
            return;
        }
        let due = if last + interval < now {
            now
        } else {
            published.next_pass(key, last + interval / 2, interval)
        };
        let entry = published.entries.entry(key).or_insert(Entry {
            name,
            provider: false,
            value: None,
            last,
            due,
            under_replicated: 0,
        });
        set(entry);
        published.set_due(key, due);
        self.arm_republish(cx);
    }

    fn stop(&mut self, key: &Name, unset: impl FnOnce(&mut Entry)) {
        let Some(published) = &mut self.published else {
            return;
        };
        if let Some(entry) = published.entries.get_mut(&key.key()) {
            unset(entry);
            published.remove_if_unused(key.key());
        }
        if published.entries.is_empty() && !published.sweeping {
            self.published = None;
        }
    }

    /// Records that `key` was published to `replicas` peers, and schedules its next publication.
    ///
    /// A record with fewer than k/2 replicas is under-replicated, as when the first peer
    /// of a network publishes before others have joined. It is republished soon, and then with
    /// exponential backoff, so that new peers receive it too. A network that stays small costs one
    /// sweep every [`Config::republish_retry`].
    ///
    /// [`Config::republish_retry`]: crate::Config::republish_retry
    pub(crate) fn on_published(&mut self, key: Key, replicas: usize, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let config = cx.config();
        let jitter = cx
            .rng()
            .duration(Duration::ZERO, config.republish_interval / 100);
        let Some(published) = &mut self.published else {
            return;
        };
        let Some(entry) = published.entries.get_mut(&key) else {
            return self.arm_republish(cx);
        };
        if replicas > 0 {
            entry.last = now;
        }
        let due = if replicas * 2 < config.k {
            let doublings = entry.under_replicated.min(16);
            let wait = backoff::delay(config.thin_retry, doublings, config.republish_retry);
            entry.under_replicated += 1;
            now + wait
        } else {
            entry.under_replicated = 0;
            published.next_pass(
                key,
                now + config.republish_interval / 2,
                config.republish_interval,
            ) + jitter
        };
        published.set_due(key, due);
        self.arm_republish(cx);
    }

    /// Sets the timer again after a restart, which loses both the timer and any running sweep.
    pub(crate) fn resume_republishing(&mut self, cx: &mut Cx<'_, Self>) {
        if let Some(published) = &mut self.published {
            (published.sweeping, published.armed) = (false, None);
        }
        self.arm_republish(cx);
    }

    /// Sets the timer for the next key that is due. During a sweep it does nothing, because the end
    /// of the sweep sets the timer.
    fn arm_republish(&mut self, cx: &mut Cx<'_, Self>) {
        let Some(published) = &mut self.published else {
            return;
        };
        let Some((due, _)) = published.schedule.first().copied() else {
            return;
        };
        if published.sweeping || published.armed.is_some_and(|at| at <= due) {
            return;
        }
        published.armed = Some(due);
        published.generation = published.generation.wrapping_add(1);
        cx.wake_in(
            due.since(cx.now()),
            Timer::Republish {
                generation: published.generation,
            },
        );
    }

    /// Starts a sweep of the region around the first key that is due.
    pub(crate) fn on_republish(&mut self, generation: u32, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let Some(published) = &mut self.published else {
            return;
        };
        if generation != published.generation || published.armed.take().is_none() {
            return;
        }
        match published.schedule.first().copied() {
            Some((due, center)) if due <= now => {
                let Some(entry) = published.entries.get(&center) else {
                    return;
                };
                let target = Target::Name(entry.name.clone());
                published.sweeping = true;
                self.begin(Job::Sweep(Sweep::new(center)), target, cx.config().k, cx);
            }
            _ => self.arm_republish(cx),
        }
    }

    /// Handles the end of a sweep's lookup. Explores another subtree of the region if necessary,
    /// and otherwise publishes the region's keys.
    pub(crate) fn continue_sweep(
        &mut self,
        mut running: Box<Running>,
        outcome: Outcome,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let config = cx.config();
        let found = running.search.closest();
        let Job::Sweep(sweep) = &mut running.job else {
            return;
        };
        let Some(published) = &mut self.published else {
            return;
        };
        let mut inside = sweep.inside;
        if sweep.lookups == 0 {
            sweep.prefix = if found.len() < config.k {
                0
            } else {
                found
                    .last()
                    .map_or(Key::BITS, |c| c.distance.leading_zeros())
            };
            inside = sweep.prefix;
        }
        sweep.record_lookup(running.key, inside, &found, cx);
        let has_several_keys = published
            .region(sweep.center, sweep.prefix, now, config.republish_interval)
            .nth(1)
            .is_some();
        if has_several_keys
            && outcome == Outcome::Done
            && sweep.lookups < MAX_LOOKUPS
            && let Some((peer, prefix)) = sweep.unexplored.pop()
        {
            sweep.inside = prefix;
            (running.target, running.key) = (Target::Peer(peer), cx.key(peer));
            running.deadline = now + config.operation_timeout;
            self.seed(&mut running, cx);
            return self.advance(running, cx);
        }
        published.sweeping = false;
        let sweep = sweep.clone();
        self.publish_region(&running, &sweep, outcome, cx);
    }

    fn publish_region(
        &mut self,
        running: &Running,
        sweep: &Sweep,
        outcome: Outcome,
        cx: &mut Cx<'_, Self>,
    ) {
        let now = cx.now();
        let config = cx.config();
        if sweep.near.is_empty() {
            return self.on_published(sweep.center, 0, cx);
        }
        let Some(published) = &self.published else {
            return;
        };
        let near = published.region(sweep.center, sweep.prefix, now, config.republish_interval);
        let others = near
            .filter(|entry| entry.name.key() != sweep.center)
            .take(config.republish_batch.saturating_sub(1));
        let entries: Vec<Entry> = published
            .entries
            .get(&sweep.center)
            .into_iter()
            .chain(others)
            .cloned()
            .collect();
        let age = entries
            .iter()
            .map(|entry| now.since(entry.last))
            .max()
            .unwrap_or_default();
        let mut recipients = BTreeSet::new();
        for entry in &entries {
            self.publish_entry(entry, &sweep.near, &mut recipients, cx);
        }
        let keys = entries.len();
        let peers = recipients.len();
        cx.step(running.operation(), |step| {
            step.named("region")
                .with("prefix", sweep.prefix)
                .with("keys", keys)
                .with("peers", peers)
        });
        cx.emit(Event::Republished {
            keys,
            peers,
            age,
            report: running.report(outcome),
        });
        self.arm_republish(cx);
    }

    fn publish_entry(
        &mut self,
        entry: &Entry,
        peers: &[Peer],
        recipients: &mut BTreeSet<Peer>,
        cx: &mut Cx<'_, Self>,
    ) {
        let key = entry.name.key();
        let k = cx.config().k;
        let mut near: Vec<(Distance, Peer)> = peers
            .iter()
            .map(|peer| (cx.key(*peer) ^ key, *peer))
            .collect();
        near.sort_unstable();
        near.truncate(k);
        let replicas = near.len();
        for (_, peer) in near {
            recipients.insert(peer);
            if entry.provider {
                self.send_add_provider(peer, entry.name.clone(), cx);
            }
            if let Some(value) = &entry.value
                && self.requests.len() < cx.config().outstanding
            {
                let record = Box::new(Record {
                    key: entry.name.clone(),
                    value: value.clone(),
                });
                self.send_request(peer, Request::PutValue { record }, Purpose::Replicate, cx);
            }
        }
        self.on_published(key, replicas, cx);
    }
}
