//! The initiator's side of a lookup: sending queries and handling responses.

use peerglass_core::{Cx, Key, Peer};

use super::{Config, Message, Question, Recursive, Timer};
use crate::discovery::operation;
use crate::position::Position;

/// The reason for a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Discover peers close to the key.
    Explore,
    /// Store a provider record for this peer at the peers closest to the key.
    Announce,
    /// Find a provider, for the search with this id.
    Find(u32),
}

/// A pending lookup.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lookup {
    key: Key,
    purpose: Purpose,
    /// The number of attempts so far.
    pub(super) tried: u32,
}

/// The number of contacts taken from the response to a bucket refresh. It is small because they all
/// cluster in one part of the bucket's range.
const CONTACTS_PER_REFRESH: usize = 2;

impl Recursive {
    pub(super) fn start_lookup(&mut self, key: Key, purpose: Purpose, cx: &mut Cx<'_, Self>) {
        self.start_lookup_at(None, key, purpose, cx);
    }

    /// Looks up this peer's own key through `peer`, which may know another part of the network.
    pub(super) fn explore_through(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        self.start_lookup_at(Some(peer), cx.key(cx.me()), Purpose::Explore, cx);
    }

    fn start_lookup_at(
        &mut self,
        first: Option<Peer>,
        key: Key,
        purpose: Purpose,
        cx: &mut Cx<'_, Self>,
    ) {
        // `Finds` already limits the number of searches.
        let is_find = matches!(purpose, Purpose::Find(_));
        if !is_find && self.lookups.len() >= 2 * cx.config().finds as usize {
            return;
        }
        let tried = 0;
        let lookup = Lookup {
            key,
            purpose,
            tried,
        };
        self.last_lookup = self.last_lookup.wrapping_add(1);
        self.lookups.insert(self.last_lookup, lookup);
        self.send_query(self.last_lookup, first, cx);
    }

    /// Sends a lookup's query, to `first` if given, or ends the lookup if no attempt is left.
    pub(super) fn send_query(&mut self, id: u32, first: Option<Peer>, cx: &mut Cx<'_, Self>) {
        let Config {
            tries, patience, ..
        } = *cx.config();
        let Some(lookup) = self.lookups.get_mut(&id) else {
            return;
        };
        let Lookup { key, purpose, .. } = *lookup;
        if lookup.tried >= tries {
            self.lookups.remove(&id);
            if let Purpose::Find(find) = purpose {
                self.finds.not_found(find, "nobody answered in time", cx);
            }
            return;
        }
        lookup.tried += 1;
        let tried = lookup.tried;
        cx.wake_in(patience, Timer::Unanswered { lookup: id, tried });
        let question = Question {
            asker: cx.me(),
            lookup: id,
            key,
            finds: matches!(purpose, Purpose::Find(_)),
            hops: 0,
            passed: Vec::new(),
        };
        match first {
            Some(peer) => self.send(peer, Some(question), cx),
            None => self.forward(question, cx),
        }
    }

    /// Counts and traces a query to `to`, if it belongs to one of this peer's own searches.
    pub(super) fn trace_query(&mut self, question: &Question, to: Peer, cx: &mut Cx<'_, Self>) {
        let lookup = self.lookups.get(&question.lookup);
        let lookup = lookup.filter(|_| question.asker == cx.me());
        if let Some(lookup) = lookup
            && let Purpose::Find(id) = lookup.purpose
            && let Some(find) = self.finds.get_mut(id)
        {
            find.asked += 1;
            let tried = lookup.tried;
            cx.step(operation::<Self>(id), |step| {
                step.named("ask").with("peer", to).with("try", tried)
            });
        }
    }

    pub(super) fn on_answer(
        &mut self,
        id: u32,
        hops: u32,
        mut holders: Vec<Peer>,
        near: Vec<Peer>,
        cx: &mut Cx<'_, Self>,
    ) {
        let Some(Lookup { key, purpose, .. }) = self.lookups.remove(&id) else {
            return;
        };
        match purpose {
            Purpose::Explore => self.add_found(key, near, cx),
            Purpose::Announce => self.announce(key, near, cx),
            Purpose::Find(find) => {
                holders.retain(|holder| *holder != cx.me());
                if holders.is_empty() {
                    // The peers closest to the key have no provider record.
                    let why = "those nearest to it know of nobody";
                    self.finds.not_found(find, why, cx);
                } else {
                    self.finds.found(find, holders, hops, cx);
                }
            }
        }
    }

    /// Announces an item to the `copies` peers closest to its key.
    fn announce(&mut self, thing: Key, mut near: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let position = Position::of(cx);
        near.push(me);
        near.sort_unstable_by_key(|peer| (position.distance(thing, *peer), *peer));
        near.dedup();
        near.truncate(cx.config().copies as usize);
        for peer in near {
            if peer != me {
                cx.send(peer, Message::Announce { thing });
            } else {
                self.provided.acknowledge(thing, cx);
            }
        }
    }

    /// Refreshes the next bucket, farthest first. On reaching the closest non-empty bucket, looks
    /// up this peer's own key.
    pub(super) fn refresh_bucket(&mut self, cx: &mut Cx<'_, Self>) {
        let position = Position::of(cx);
        let last = self.table.last();
        if last.is_none() {
            for contact in self.rejoin.bootstrap() {
                self.add_reported(contact, cx);
            }
        }
        let is_far = self.self_lookups > 0 && last.is_some_and(|last| self.bucket < last);
        let key = if is_far {
            self.bucket += 1;
            position.random_key_in(self.bucket - 1, cx.rng())
        } else {
            self.bucket = 0;
            self.self_lookups = self.self_lookups.saturating_add(1);
            cx.key(cx.me())
        };
        self.start_lookup(key, Purpose::Explore, cx);
    }

    /// Adds the peers found near `key`. Pings the new ones, so that they learn of this peer.
    fn add_found(&mut self, key: Key, near: Vec<Peer>, cx: &mut Cx<'_, Self>) {
        let is_own = key == cx.key(cx.me());
        let limit = if is_own {
            near.len()
        } else {
            CONTACTS_PER_REFRESH
        };
        let mut has_added = false;
        for peer in near.into_iter().take(limit) {
            if self.add_reported(peer, cx) {
                has_added = true;
                self.send(peer, None, cx);
            }
        }
        if is_own && has_added && self.self_lookups >= 2 {
            // A close contact was missing, so there may be more.
            self.start_lookup(key, Purpose::Explore, cx);
        }
        if self.self_lookups < 2 {
            self.refresh_bucket(cx);
        }
    }
}
