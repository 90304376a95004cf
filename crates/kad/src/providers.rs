//! Provider records: which peers have which content.
//!
//! A provider record states that a peer can supply the content with a given multihash. A provider
//! looks up the content's key and sends ADD_PROVIDER, which has no response, to the k closest
//! peers. A search is a lookup with GET_PROVIDERS. It reports each provider to the application as
//! soon as a response lists it, because fetching can start with the first.
//!
//! ```text
//!                         key of the content
//!   provider ── ADD ──▶  ● ● ● ● ● (k closest)  ◀── GET ── seeker
//!      ▲                                                     │
//!      └────────────────── fetches the content ──────────────┘
//! ```
//!
//! The numbers of keys, of providers per key and of keys per provider are bounded. Like a full
//! bucket, a full provider list rejects new entries, so fresh identities cannot displace a provider
//! that keeps renewing its record. At the limit on keys, the key farthest from this peer is evicted
//! for a closer one.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use peerglass_core::{Cx, Key, Operation, Peer, Time};

use crate::event::{Event, Outcome, Timer};
use crate::kad::Kad;
use crate::message::{Message, Request};
use crate::operation::{Job, Running};
use crate::{Config, Name, Target};

/// The provider records stored for other peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Providers {
    held: BTreeMap<Name, Vec<Provider>>,
    /// The number of keys stored for each provider.
    keys_of: BTreeMap<Peer, u32>,
}

#[derive(Clone, Copy, Debug)]
struct Provider {
    peer: Peer,
    /// The time of the provider's last announcement, on the local clock.
    since: Time,
}

impl Provider {
    fn is_unexpired(&self, now: Time, config: &Config) -> bool {
        now.since(self.since) < config.provider_lifetime
    }
}

impl Providers {
    fn get(&self, key: &Name, now: Time, config: &Config) -> impl Iterator<Item = Peer> {
        self.held
            .get(key)
            .into_iter()
            .flatten()
            .filter(move |provider| provider.is_unexpired(now, config))
            .map(|provider| provider.peer)
    }

    /// Adds or renews a record. Returns `false` if a limit rejects it.
    fn add(&mut self, own: Key, key: &Name, peer: Peer, now: Time, config: &Config) -> bool {
        if let Some(known) = self
            .held
            .get_mut(key)
            .and_then(|list| list.iter_mut().find(|provider| provider.peer == peer))
        {
            known.since = now;
            return true;
        }
        if self
            .keys_of
            .get(&peer)
            .is_some_and(|keys| *keys as usize >= config.keys_per_provider)
            || !self.make_room(own, key, now, config)
        {
            return false;
        }
        self.held
            .entry(key.clone())
            .or_default()
            .push(Provider { peer, since: now });
        *self.keys_of.entry(peer).or_default() += 1;
        true
    }

    /// Returns whether a new record for `key` fits, after removing expired records or evicting the
    /// key farthest from `own` if necessary.
    fn make_room(&mut self, own: Key, key: &Name, now: Time, config: &Config) -> bool {
        if let Some(list) = self.held.get(key) {
            if list.len() >= config.providers_per_key
                && list
                    .iter()
                    .any(|provider| !provider.is_unexpired(now, config))
            {
                self.expire(now, config);
            }
            return self
                .held
                .get(key)
                .is_none_or(|list| list.len() < config.providers_per_key);
        }
        if self.held.len() < config.provider_keys {
            return config.providers_per_key > 0;
        }
        match self
            .held
            .keys()
            .max_by_key(|name| name.key() ^ own)
            .cloned()
        {
            Some(farthest) if farthest.key() ^ own > key.key() ^ own => {
                for provider in self.held.remove(&farthest).into_iter().flatten() {
                    release(&mut self.keys_of, provider.peer);
                }
                true
            }
            _ => false,
        }
    }

    /// Removes expired records, and returns the number of remaining keys.
    pub(crate) fn expire(&mut self, now: Time, config: &Config) -> usize {
        let keys_of = &mut self.keys_of;
        self.held.retain(|_, list| {
            list.iter()
                .filter(|provider| !provider.is_unexpired(now, config))
                .for_each(|provider| release(keys_of, provider.peer));
            list.retain(|provider| provider.is_unexpired(now, config));
            !list.is_empty()
        });
        self.held.len()
    }

    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.keys_of.keys().copied().for_each(visit);
    }
}

/// Decrements the number of keys stored for the provider `peer`.
fn release(keys_of: &mut BTreeMap<Peer, u32>, peer: Peer) {
    if let Entry::Occupied(mut entry) = keys_of.entry(peer) {
        *entry.get_mut() -= 1;
        if *entry.get() == 0 {
            entry.remove();
        }
    }
}

impl Kad {
    /// Announces this peer as a provider of the content `key`, and republishes the record until
    /// [`Kad::stop_providing`]. Ends with [`Event::Provided`].
    pub fn provide(&mut self, key: Name, cx: &mut Cx<'_, Self>) -> Operation {
        self.publish_provider(key.clone(), cx);
        self.begin(
            Job::Provide { key: key.clone() },
            Target::Name(key),
            cx.config().k,
            cx,
        )
    }

    /// Searches for `wanted` providers of `key`; with 0, for as many as the configuration allows.
    /// Emits [`Event::Providers`] as they are found, and ends with [`Event::ProvidersEnded`].
    pub fn find_providers(&mut self, key: Name, wanted: usize, cx: &mut Cx<'_, Self>) -> Operation {
        let known: Vec<Peer> = self.providers.as_ref().map_or(Vec::new(), |held| {
            held.get(&key, cx.now(), cx.config()).collect()
        });
        let known: Vec<Peer> = known.into_iter().filter(|peer| *peer != cx.me()).collect();
        let job = Job::Providers {
            key: key.clone(),
            wanted,
            found: known.clone(),
        };
        // The stored providers come first, because a search may end as soon as it begins.
        let operation = self.next_operation();
        if !known.is_empty() {
            cx.emit(Event::Providers {
                operation,
                providers: known,
            });
        }
        self.begin_as(operation, job, Target::Name(key), cx.config().k, cx);
        operation
    }

    /// Returns the number of keys with stored provider records, including expired records that have
    /// not been removed yet.
    #[must_use]
    pub fn provider_keys_held(&self) -> usize {
        self.providers
            .as_ref()
            .map_or(0, |providers| providers.held.len())
    }

    /// Returns whether this peer stores a record that `provider` has `key`, even an expired one
    /// that has not been removed yet.
    #[must_use]
    pub fn holds_provider(&self, key: &Name, provider: Peer) -> bool {
        let held = self
            .providers
            .as_ref()
            .and_then(|providers| providers.held.get(key));
        held.is_some_and(|list| list.iter().any(|known| known.peer == provider))
    }

    /// Returns the known providers of `key` for a response to `from`. The list includes this peer
    /// if it is a provider, and excludes `from`.
    pub(crate) fn held_providers(&self, key: &Name, from: Peer, cx: &Cx<'_, Self>) -> Vec<Peer> {
        let mut providers: Vec<Peer> = self.providers.as_ref().map_or(Vec::new(), |held| {
            held.get(key, cx.now(), cx.config()).collect()
        });
        if self.is_providing(key) && !providers.contains(&cx.me()) {
            // A requester uses only the first few, and all peers of a full list may have left.
            let is_full = providers.len() >= cx.config().providers_per_key;
            let position = if is_full { 0 } else { providers.len() };
            providers.insert(position, cx.me());
        }
        providers.retain(|peer| *peer != from);
        providers
    }

    pub(crate) fn store_provider(
        &mut self,
        key: &Name,
        provider: Peer,
        cx: &mut Cx<'_, Self>,
    ) -> bool {
        let own = self.table.own();
        let held =
            self.providers
                .get_or_insert_default()
                .add(own, key, provider, cx.now(), cx.config());
        self.arm_expiry(cx);
        held
    }

    /// Adds the providers from a response to the search's result, and emits the new ones.
    pub(crate) fn collect_providers(
        running: &mut Running,
        providers: &[Peer],
        cx: &mut Cx<'_, Self>,
    ) {
        let operation = running.operation();
        let Job::Providers { wanted, found, .. } = &mut running.job else {
            return;
        };
        let limit = if *wanted == 0 {
            cx.config().providers_found
        } else {
            (*wanted).min(cx.config().providers_found)
        };
        let before = found.len();
        for peer in providers {
            if found.len() < limit && *peer != cx.me() && !found.contains(peer) {
                found.push(*peer);
            }
        }
        if found.len() > before {
            running.search.found();
            cx.emit(Event::Providers {
                operation,
                providers: found[before..].to_vec(),
            });
        }
        if found.len() >= limit {
            running.search.finish();
        }
    }

    /// Sends the provider record to the closest peers, once the lookup of a provide has ended.
    pub(crate) fn announce(
        &mut self,
        running: &Running,
        key: &Name,
        outcome: Outcome,
        cx: &mut Cx<'_, Self>,
    ) {
        let closest = running.search.closest();
        for candidate in &closest {
            cx.step(running.operation(), |step| {
                step.named("announce").with("peer", candidate.peer)
            });
            self.send_add_provider(candidate.peer, key.clone(), cx);
        }
        self.on_published(key.key(), closest.len(), cx);
        cx.emit(Event::Provided {
            operation: running.operation(),
            replicas: closest.len(),
            report: running.report(outcome),
        });
    }

    /// Sends ADD_PROVIDER, which has no response.
    pub(crate) fn send_add_provider(&mut self, peer: Peer, key: Name, cx: &mut Cx<'_, Self>) {
        let id = self.requests.next_id();
        cx.send(
            peer,
            Message::Request {
                id,
                request: Request::AddProvider {
                    key,
                    provider: cx.me(),
                },
            },
        );
    }

    /// Sets the expiry timer, unless it is pending.
    pub(crate) fn arm_expiry(&mut self, cx: &mut Cx<'_, Self>) {
        if !self.expiring {
            self.expiring = true;
            cx.wake_in(cx.config().expiry_interval, Timer::Expire);
        }
    }

    /// Removes expired records, and sets the timer again if any records remain.
    pub(crate) fn on_expire(&mut self, cx: &mut Cx<'_, Self>) {
        self.expiring = false;
        let values = self
            .values
            .as_mut()
            .map_or(0, |values| values.expire(cx.now(), cx.config()));
        let keys = self
            .providers
            .as_mut()
            .map_or(0, |providers| providers.expire(cx.now(), cx.config()));
        if values == 0 {
            self.values = None;
        }
        if keys == 0 {
            self.providers = None;
        }
        if values + keys > 0 {
            self.arm_expiry(cx);
        }
    }
}
