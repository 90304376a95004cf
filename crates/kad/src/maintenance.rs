//! Routing table maintenance: admission, liveness checks, demotion, eviction and periodic refresh.
//!
//! A peer becomes a contact only by *answering* a request. Being listed in a response is not
//! enough, and neither is sending a request, because clients send requests too. The request may be
//! a query of a lookup, an *admission probe* or a *liveness check*. A probe is a FIND_NODE for the
//! peer's own key. It is sent when the driver reports that a peer is a server ([`Kad::contact`]),
//! or when an unknown requester's bucket has room. A liveness check is the same request, sent to a
//! contact.
//!
//! ```text
//!              answers                        bucket full                    oldest is questionable
//!   new peer ───────────▶ room? ─ no ──▶ replacement cache ─────────▶ check the oldest
//!                          │ yes                                          │ answers: stays, now freshest
//!                          ▼                                              ▼ fails
//!                       contact ◀──────── takes its place ─────────── demoted ─ fails again ─▶ evicted
//! ```
//!
//! A table with k or more contacts does not admit a peer that returns no closer peers
//! (go-libp2p-kad-dht's rule against free riders). From a contact, such a response counts as a
//! failure. These contacts are useless for routing: a bucket full of them makes up to half of the
//! network unreachable, and they would otherwise never be evicted.
//!
//! A refresh runs about every ten minutes. It checks silent contacts, looks up a random key in each
//! bucket that no recent lookup has covered, and then looks up the peer's own key. An isolated peer
//! joins again instead (see `rejoin`).
//!
//! A network that is partitioned while its peers join becomes two networks, with full tables and no
//! contacts in common. After the partition heals, no lookup crosses between them. Only the peers
//! whose bootstrap peers are on the other side know any peer there. At each refresh, a peer
//! therefore sends a FIND_NODE for its own key to each bootstrap peer that is not a contact. Traces
//! record this query as `knock`. It then probes the unknown peers in the response.
//!
//! That merges the two networks only near those peers. Elsewhere, buckets stay full of contacts from
//! one side, and peers of the other side appear only in the replacement cache. A peer therefore
//! sends the same query to its newest replacement.
//!
//! ```text
//!   one half   ● ● ● ● ── query ──▶ ○ ○ ○ ○   the other
//!                    ◀── closest to ● ── ○
//!                    ── probe ──▶ ○ ○          and both know each other
//! ```

use core::time::Duration;

use peerglass_core::internal::CxExt;
use peerglass_core::{Cx, Key, Peer, Time};

use crate::Target;
use crate::event::Timer;
use crate::kad::Kad;
use crate::message::{Request, Response};
use crate::operation::{Job, MAINTENANCE};
use crate::preimage::Preimages;
use crate::requests::Purpose;
use crate::table::{Failure, Insert, Location, Membership};

impl Kad {
    /// Reports whether `peer` serves this protocol; on libp2p, the driver learns this from identify
    /// and identify push. A server is probed, and admitted if it answers. A client is removed from
    /// the routing table.
    pub fn contact(&mut self, peer: Peer, server: bool, cx: &mut Cx<'_, Self>) {
        if peer == cx.me() {
            return;
        }
        if !server {
            return self.mark_client(peer, cx);
        }
        if let Some(clients) = &mut self.clients {
            clients.retain(|client| *client != peer);
        }
        if self
            .table
            .see(peer, cx.now(), cx.acquaintances(), cx.config())
            != Membership::Contact
            // A response to a pending lookup query will admit the peer too.
            && !self.requests.has_query_to(peer)
        {
            self.probe(peer, Purpose::Probe, cx);
        }
    }

    /// Updates the routing table after `from` has responded to a request.
    pub(crate) fn update_table(
        &mut self,
        from: Peer,
        response: &Response,
        purpose: Purpose,
        cx: &mut Cx<'_, Self>,
    ) {
        let acknowledges = matches!(purpose, Purpose::Store(_) | Purpose::Replicate);
        if matches!(response, Response::Rejected) && !acknowledges {
            return self.mark_client(from, cx);
        }
        if response.closer().is_empty() && self.table.len() >= cx.config().bucket_size() {
            if acknowledges {
                // An acknowledgement never lists closer peers, so this is no failure.
                self.table
                    .see(from, cx.now(), cx.acquaintances(), cx.config());
            } else if self.table.contains(from, cx.acquaintances()) {
                self.demote(from, cx);
            } else if purpose == Purpose::Probe {
                cx.step(MAINTENANCE, |step| {
                    step.named("refuse")
                        .with("peer", from)
                        // Recorded text: the response has no contacts.
                        .with("why", "it names nobody")
                });
            }
            return;
        }
        self.admit(from, cx);
        if self.isolation.is_some() {
            self.rejoin(cx);
        }
    }

    fn admit(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        match self
            .table
            .insert(peer, cx.now(), cx.acquaintances(), cx.config())
        {
            Insert::Known | Insert::Own | Insert::Crowded => {}
            Insert::Added { bucket, splits } => {
                let buckets = self.table.buckets();
                let contacts = self.table.len();
                if splits > 0 {
                    cx.step(MAINTENANCE, |step| {
                        step.named("split")
                            .with("times", splits)
                            .with("buckets", buckets)
                    });
                }
                cx.link_step(MAINTENANCE, |step| {
                    step.named("admit")
                        .with("peer", peer)
                        .with("bucket", bucket)
                        .with("contacts", contacts)
                });
            }
            Insert::Full { bucket, oldest } => {
                cx.step(MAINTENANCE, |step| {
                    step.named("wait")
                        .with("peer", peer)
                        .with("bucket", bucket)
                        .with("oldest", oldest.peer)
                });
                if oldest.is_questionable(cx.now(), cx.config().check_after) {
                    self.probe(oldest.peer, Purpose::Check, cx);
                }
            }
            Insert::Capped => cx.step(MAINTENANCE, |step| {
                step.named("refuse")
                    .with("peer", peer)
                    // Recorded text: the IP diversity limit is reached.
                    .with("why", "its address group has its places")
            }),
        }
    }

    /// Sends `peer` a FIND_NODE for its own key, unless one is pending or a limit on probes or
    /// requests is reached.
    pub(crate) fn probe(&mut self, peer: Peer, purpose: Purpose, cx: &mut Cx<'_, Self>) {
        let (probes, is_pending) = self.requests.probes(peer);
        if is_pending
            || probes >= cx.config().probes
            || self.requests.len() >= cx.config().outstanding
            || peer == cx.me()
        {
            return;
        }
        let name = if purpose == Purpose::Check {
            "check"
        } else {
            "probe"
        };
        cx.step(MAINTENANCE, |step| step.named(name).with("peer", peer));
        self.send_request(
            peer,
            Request::FindNode {
                target: Target::Peer(peer),
            },
            purpose,
            cx,
        );
    }

    /// Updates the table after a request from `from`: marks a contact as seen, or probes an unknown
    /// peer whose bucket has room.
    pub(crate) fn on_requester_seen(
        &mut self,
        from: Peer,
        location: Location,
        cx: &mut Cx<'_, Self>,
    ) {
        let membership = self
            .table
            .see_at(location, cx.now(), cx.acquaintances(), cx.config());
        if membership == Membership::Room
            && cx.config().admit_requesters
            && !self.clients().contains(&from)
        {
            self.probe(from, Purpose::Probe, cx);
        }
    }

    /// Handles a failure of `peer`: a timeout, a failed connection or a response without peers.
    pub(crate) fn demote(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        match self.table.fail(peer, cx.acquaintances(), cx.config()) {
            Failure::Unknown => {}
            Failure::Demoted { wanted } => {
                cx.step(MAINTENANCE, |step| step.named("demote").with("peer", peer));
                if wanted {
                    self.probe(peer, Purpose::Check, cx);
                }
            }
            Failure::Evicted { replacement } => {
                Self::record_eviction(peer, replacement, cx);
                self.on_contact_lost(peer, cx);
            }
        }
    }

    fn record_eviction(peer: Peer, replacement: Option<Peer>, cx: &mut Cx<'_, Self>) {
        cx.link_step(MAINTENANCE, |step| step.named("evict").with("peer", peer));
        if let Some(replacement) = replacement {
            cx.link_step(MAINTENANCE, |step| {
                step.named("replace")
                    .with("peer", replacement)
                    .with("of", peer)
            });
        }
    }

    fn mark_client(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if let Some(Failure::Evicted { replacement }) =
            self.table.remove(peer, cx.acquaintances(), cx.config())
        {
            Self::record_eviction(peer, replacement, cx);
        }
        if cx.config().clients == 0 {
            return;
        }
        let clients = self.clients.get_or_insert_default();
        clients.retain(|client| *client != peer);
        if clients.len() >= cx.config().clients {
            clients.remove(0);
        }
        clients.push(peer);
    }

    pub(crate) fn clients(&self) -> &[Peer] {
        self.clients.as_deref().map_or(&[], |clients| clients)
    }

    pub(crate) fn bootstrap(&self) -> &[Peer] {
        self.bootstrap.as_deref().map_or(&[], |bootstrap| bootstrap)
    }

    /// Returns the known client whose key is `target`, if any.
    pub(crate) fn client_at(&self, target: Key, cx: &Cx<'_, Self>) -> Option<Peer> {
        self.clients()
            .iter()
            .copied()
            .find(|client| cx.key(*client) == target)
    }

    pub(crate) fn remember_bootstrap(&mut self, contacts: &[Peer], cx: &Cx<'_, Self>) {
        if contacts.is_empty() {
            return;
        }
        let bootstrap = self.bootstrap.get_or_insert_default();
        for peer in contacts {
            if bootstrap.len() < cx.config().bootstrap && !bootstrap.contains(peer) {
                bootstrap.push(*peer);
            }
        }
        bootstrap.shrink_to_fit();
    }

    /// Sets the refresh timer: sooner for a peer that is isolated or has no contacts yet.
    pub(crate) fn arm_refresh(&mut self, cx: &mut Cx<'_, Self>) {
        let interval = if self.is_isolated() {
            cx.config().rejoin_interval
        } else {
            cx.config().refresh_interval
        };
        self.refresh_in(interval, cx);
    }

    /// Replaces the refresh timer with one that fires after `interval`, with 10 % jitter.
    pub(crate) fn refresh_in(&mut self, interval: Duration, cx: &mut Cx<'_, Self>) {
        self.refresh = self.refresh.wrapping_add(1);
        let delay = cx
            .rng()
            .duration(interval * 9 / 10, interval * 11 / 10)
            .max(Duration::from_millis(1));
        cx.wake_in(
            delay,
            Timer::Refresh {
                generation: self.refresh,
            },
        );
    }

    /// Refreshes the table, or joins again if the peer is isolated.
    pub(crate) fn on_refresh(&mut self, cx: &mut Cx<'_, Self>) {
        if self.is_isolated() {
            // Set the timer before joining, so that a failed join can replace it with its backoff.
            self.arm_refresh(cx);
            return self.rejoin(cx);
        }
        self.check_silent(cx);
        self.query_strangers(cx);
        self.refresh_buckets(cx);
        self.arm_refresh(cx);
    }

    /// Asks each bootstrap peer that is not a contact, and the newest replacement, for the peers
    /// closest to this one.
    fn query_strangers(&mut self, cx: &mut Cx<'_, Self>) {
        let mut unknown = self.bootstrap().to_vec();
        unknown.retain(|peer| !self.table.contains(*peer, cx.acquaintances()));
        let replacement = self.table.replacements().last();
        unknown.extend(replacement.filter(|peer| !self.bootstrap().contains(peer)));
        for peer in unknown {
            if self.requests.len() < cx.config().outstanding && peer != cx.me() {
                cx.step(MAINTENANCE, |step| step.named("knock").with("peer", peer));
                self.send_request(
                    peer,
                    Request::FindNode {
                        target: Target::Peer(cx.me()),
                    },
                    Purpose::Knock,
                    cx,
                );
            }
        }
    }

    /// Handles the response to `query_strangers`: probes the unknown peers whose buckets have room.
    pub(crate) fn probe_neighbours(&mut self, closer: &[Peer], cx: &mut Cx<'_, Self>) {
        for peer in closer {
            // Being listed in a response does not prove liveness, so skip `see` for contacts.
            let is_unknown = !self.table.contains(*peer, cx.acquaintances());
            if is_unknown
                && self
                    .table
                    .see(*peer, cx.now(), cx.acquaintances(), cx.config())
                    == Membership::Room
            {
                self.probe(*peer, Purpose::Probe, cx);
            }
        }
    }

    /// Sends liveness checks to failed contacts, then to those that have been silent longest.
    fn check_silent(&mut self, cx: &mut Cx<'_, Self>) {
        let now = cx.now();
        let config = cx.config();
        let mut silent: Vec<_> = self
            .table
            .contacts()
            .filter(|c| c.is_questionable(now, config.check_after))
            .collect();
        silent.sort_by_key(|c| (c.is_healthy(), c.seen()));
        let silent: Vec<Peer> = silent
            .iter()
            .take(config.checks_per_refresh)
            .map(|c| c.peer)
            .collect();
        silent
            .into_iter()
            .for_each(|peer| self.probe(peer, Purpose::Check, cx));
    }

    fn refresh_buckets(&mut self, cx: &mut Cx<'_, Self>) {
        let stale = cx.now() - cx.config().refresh_interval * 3 / 4;
        for bucket in 0..self
            .table
            .buckets()
            .saturating_sub(1)
            .min(Preimages::BITS as usize)
        {
            if self.table.refreshed(bucket) > stale && stale > Time::ZERO {
                continue;
            }
            if let Some(name) =
                cx.config()
                    .preimages
                    .in_bucket(self.table.own(), bucket as u32, cx.rng())
            {
                self.begin(Job::Refresh, Target::Name(name), cx.config().k, cx);
            }
        }
        self.begin(Job::Refresh, Target::Peer(cx.me()), cx.config().k, cx);
    }
}
