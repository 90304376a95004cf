//! Plans when and through which contacts each peer joins, its access links, and its seeding time.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_core::{Peer, Rng, Time};

use super::{Members, Planner, RngStream, Throttle, rng_for};
use crate::distribution::span;
use crate::interface::PlanError;
use crate::scenario::{DistributionSpec, GroupSettings, Join, JoinSpec};
use crate::units::Share;

impl Planner<'_> {
    pub(super) fn plan_joins(&mut self) {
        let scenario = self.scenario;
        let bootstrap = self.bootstrap();
        let is_bootstrap = |peer: Peer| bootstrap.as_ref().is_some_and(|it| it.contains(peer));
        self.arrivals = self.draw_arrivals(is_bootstrap);
        let mut order: Vec<Peer> = (0..scenario.peers).map(Peer).collect();
        let join = |peer: &Peer| Join {
            at: match self.arrivals.get(peer) {
                Some(at) => *at,
                None if is_bootstrap(*peer) => Time::ZERO,
                None => Time::ZERO + scenario.joins_at(peer.0).0,
            },
            contacts: Vec::new(),
            key: None,
        };
        self.joins = order.iter().map(join).collect();
        order.sort_by_key(|peer| (!is_bootstrap(*peer), self.joined(*peer)));
        self.plan_contacts(&order, bootstrap.as_ref());
        self.joins.extend_from_slice(&scenario.origin.newcomers);
    }

    /// Returns the peers of `[join] bootstrap`, if it is set.
    pub(crate) fn bootstrap(&self) -> Option<Members> {
        let scope = self.scenario.origin.population.bootstrap.as_ref()?;
        let rng = &mut rng_for(self.seed, RngStream::Bootstrap, 0);
        Some(self.groups.members(scope, rng))
    }

    fn draw_arrivals(&self, is_bootstrap: impl Fn(Peer) -> bool) -> BTreeMap<Peer, Time> {
        let mut times = BTreeMap::new();
        for (number, arrivals, members) in self.groups_with(|group| group.arrivals) {
            let rng = &mut rng_for(self.seed, RngStream::Arrivals, number);
            let mut at = Time::ZERO + arrivals.from.unwrap_or(self.scenario.settled_at()).0;
            // Shuffle, so that subgroups with consecutive peer numbers do not arrive in blocks.
            let order = members.draw(members.len(), rng).into_iter();
            for peer in order.filter(|peer| !is_bootstrap(*peer)) {
                at += span(rng.exponential(1.0 / arrivals.rate.0));
                times.insert(peer, at);
            }
        }
        times
    }

    /// Gives each peer contacts among those before it in `order`.
    fn plan_contacts(&mut self, order: &[Peer], bootstrap: Option<&Members>) {
        let rng = &mut rng_for(self.seed, RngStream::Joins, 0);
        let leaving = self.groups_with(|group| group.seed_for.clone());
        let mut preferred: Vec<Peer> = Vec::new();
        for (i, peer) in order.iter().enumerate() {
            // An arriving peer would be isolated if its contacts had left before it joined.
            let is_selective = bootstrap.is_some() || self.arrivals.contains_key(peer);
            let known = match is_selective && !preferred.is_empty() {
                true => &preferred[..],
                false => &order[..i],
            };
            let mut contacts = contacts(&self.scenario.join, known, rng);
            // Some protocols use only the first contact. If peers join in the order of their
            // numbers, that is the oldest one. Otherwise the lowest number means nothing.
            if is_selective && !self.scenario.origin.breaks_ties_by_number {
                rng_for(self.seed, RngStream::Contacts, peer.index()).shuffle(&mut contacts);
            }
            self.joins[peer.index()].contacts = contacts;
            let stays = leaving.iter().all(|(.., group)| !group.contains(*peer));
            if bootstrap.map_or(stays, |it| it.contains(*peer)) {
                preferred.push(*peer);
            }
        }
    }

    /// Returns `at`, or the arrival of `peer` if that is later. Returns `None` if the peer does not
    /// arrive within the run.
    pub(crate) fn once_arrived(&self, peer: Peer, at: Time) -> Option<Time> {
        let end = Time::ZERO + self.scenario.duration.0;
        match self.arrivals.get(&peer) {
            Some(arrival) => (*arrival <= end).then_some(at.max(*arrival)),
            None => Some(at),
        }
    }

    /// Returns the rates that groups give to the access links of their members.
    pub(super) fn links(&self) -> BTreeMap<Peer, Throttle> {
        let mut links = BTreeMap::new();
        for (number, settings) in self.scenario.group_settings() {
            let (up, down) = (settings.up, settings.down);
            let members = self.groups.group(&self.scenario.group[number].name);
            for peer in members.iter().filter(|_| up.or(down).is_some()) {
                let link = links.entry(peer).or_insert(Throttle { up, down });
                (link.up, link.down) = (up.or(link.up), down.or(link.down));
            }
        }
        links
    }

    /// Samples `seed_for` for each peer that has it.
    pub(crate) fn seeding_times(&self) -> Result<BTreeMap<Peer, Duration>, PlanError> {
        let mut times = BTreeMap::new();
        for (_, spec, members) in self.groups_with(|group| group.seed_for.clone()) {
            let distribution = self.distribution(&spec)?;
            let time = |peer: Peer| match &spec {
                // Use the exact value: `span` would round it, and never returns zero.
                DistributionSpec::Constant { value } => value.0,
                _ => span(distribution.sample(&mut rng_for(
                    self.seed,
                    RngStream::Seeding,
                    peer.index(),
                ))),
            };
            times.extend(members.iter().map(|peer| (peer, time(peer))));
        }
        Ok(times)
    }

    /// Returns the index, the value and the members of each group that sets a key. A peer counts
    /// only for the last such group.
    fn groups_with<T>(&self, key: fn(&GroupSettings) -> Option<T>) -> Vec<(usize, T, Members)> {
        let mut groups: Vec<(usize, T, Members)> = Vec::new();
        for (number, settings) in self.scenario.group_settings() {
            let Some(value) = key(settings) else { continue };
            let members = self.groups.group(&self.scenario.group[number].name);
            for (.., earlier) in &mut groups {
                *earlier = earlier.without(&[&members]);
            }
            groups.push((number, value, members));
        }
        groups
    }
}

/// Chooses a new peer's contacts among the `known` peers, which are in the order of their joins.
fn contacts(join: &JoinSpec, known: &[Peer], rng: &mut Rng) -> Vec<Peer> {
    let choose = |nth: usize| match join.random == Share::ALL || rng.chance(join.random.0) {
        true => known[rng.below(known.len() as u64) as usize],
        false => known[known.len() - 1 - nth],
    };
    let mut contacts: Vec<Peer> = (0..join.contacts.min(known.len())).map(choose).collect();
    contacts.sort_unstable();
    contacts.dedup();
    contacts
}
