//! Rejoining the network after losing all contact with it.
//!
//! A peer is *isolated* once a join gets no response, or its last responsive contact is evicted. It
//! cannot tell whether the others are gone or its own link is down, so it keeps trying its
//! bootstrap peers and the contacts that it lost:
//!
//! | when | the peer |
//! |---|---|
//! | the backoff has passed: 1 s, 2 s, 4 s … 2 min by default | joins again |
//! | an operation begins | queries those peers, without waiting for the backoff |
//! | any peer responds | joins again at once |
//!
//! The isolation ends when a join gets a response.

use peerglass_core::internal::backoff;
use peerglass_core::{Cx, Peer};

use crate::Target;
use crate::kad::Kad;
use crate::operation::Job;

/// The first backoff is [`Config::rejoin_interval`](crate::Config::rejoin_interval), halved this
/// many times.
const HALVINGS: u32 = 7;

/// The state of an isolated peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Isolation {
    /// The number of joins that were scheduled.
    attempts: u32,
    /// The first contacts that were evicted while no contact responded. They are needed because the
    /// first peer of a network has no bootstrap peers.
    lost: Vec<Peer>,
}

impl Kad {
    /// Returns the *entry peers*, through which this peer rejoins: the bootstrap peers and the lost
    /// contacts.
    pub(crate) fn entry_peers(&self) -> impl Iterator<Item = Peer> {
        let lost = self.isolation.iter().flat_map(|it| &it.lost);
        self.bootstrap().iter().chain(lost).copied()
    }

    /// Returns whether this peer is isolated, or has no contacts yet.
    pub(crate) fn is_isolated(&self) -> bool {
        self.table.is_empty() || self.isolation.is_some()
    }

    /// Joins through the entry peers, unless there are none or a join is in progress.
    pub(crate) fn rejoin(&mut self, cx: &mut Cx<'_, Self>) {
        let running = self.running.iter().map(|(_, running)| &running.job);
        let mut jobs = running.chain(self.queued.iter().map(|queued| &queued.job));
        let contacts: Vec<Peer> = self.entry_peers().collect();
        if contacts.is_empty() || jobs.any(|job| matches!(job, Job::Join { .. })) {
            return;
        }
        let job = Job::Join {
            contacts,
            next_bucket: None,
        };
        self.begin(job, Target::Peer(cx.me()), cx.config().k, cx);
    }

    /// Schedules the next join with exponential backoff, unless there are no entry peers.
    pub(crate) fn back_off(&mut self, cx: &mut Cx<'_, Self>) {
        if self.entry_peers().next().is_none() {
            return;
        }
        let attempts = &mut self.isolation.get_or_insert_default().attempts;
        let longest = cx.config().rejoin_interval;
        let delay = backoff::delay(longest / (1 << HALVINGS), *attempts, longest);
        *attempts = attempts.saturating_add(1);
        self.refresh_in(delay, cx);
    }

    /// Ends the isolation, because a peer has answered a join.
    pub(crate) fn end_isolation(&mut self, cx: &mut Cx<'_, Self>) {
        if self.isolation.take().is_some() {
            // Refresh as early as after the first join: the peers that answered may be isolated
            // too.
            self.refresh_in(cx.config().rejoin_interval, cx);
        }
    }

    /// Handles the eviction of the failed contact `peer`. If no healthy contact remains, this peer
    /// becomes isolated and keeps `peer` for rejoining.
    pub(crate) fn on_contact_lost(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        let limit = cx.config().bootstrap;
        if limit == 0 || self.table.contacts().any(|contact| contact.is_healthy()) {
            return;
        }
        let is_known = self.entry_peers().any(|entry| entry == peer);
        let isolation = self.isolation.get_or_insert_default();
        if !is_known && isolation.lost.len() < limit {
            isolation.lost.push(peer);
        }
        if isolation.attempts == 0 {
            self.back_off(cx);
        }
    }
}
