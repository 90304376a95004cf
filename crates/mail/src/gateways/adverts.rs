//! Route advertisements: the routes that a gateway offers a client, and their costs.
//!
//! The cost of a route is the sum of the round-trip times of its links. For each destination a
//! client gets up to three routes: the cheapest; the shortest, which another gateway can extend
//! furthest within the hop limit; and the cheapest by another neighbour, so that the client can
//! avoid a gateway further on that drops frames.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::clients::Gateway;
use super::uplinks::Uplink;
use super::wire::{MAX_HOPS, Table};
use crate::config::{Config, Tier};
use crate::keys::PublicKey;
use crate::mail::Mail;
use crate::mail::routed::Advert;
use crate::paths::Path;

/// The maximum number of routes that a client takes from one gateway.
pub(super) const MAX_ROUTES: usize = 2_048;
/// The rate that is assumed of a slow transport that reports none, in bytes a second.
const SLOW_RATE: u64 = 1_000;

/// Returns what is known of a link before it is measured.
pub(super) fn link(mail: &Mail, path: Path, config: &Config) -> Advert {
    let transport = config.carrier(path.carrier);
    let is_slow = transport.is_some_and(|transport| transport.tier == Tier::Slow);
    Advert {
        rtt: transport
            .map(|transport| transport.typical)
            .unwrap_or_default(),
        rate: mail
            .pacer
            .rate(path.carrier)
            .or(is_slow.then_some(SLOW_RATE)),
        is_slow,
        filter: None,
    }
}

/// Returns the cost of a link after a measurement. Jitter must not cause advertisements, so the
/// cost is updated only if the RTT differs by more than both 25 % and 20 ms. The minimum is 1 ms,
/// so that each hop adds to a route's cost.
pub(super) fn damped_rtt(old: Option<Duration>, measured: Duration) -> Duration {
    let is_close = |old: &Duration| {
        let tolerance = (*old / 4).max(Duration::from_millis(20));
        old.abs_diff(measured) <= tolerance
    };
    let rounded = Duration::from_millis(measured.as_millis().max(1) as u64);
    old.filter(is_close).unwrap_or(rounded)
}

/// Returns whether a route, given in pieces, visits no peer twice.
pub(super) fn is_loop_free(pieces: &[&[PublicKey]]) -> bool {
    let hops = pieces.iter().flat_map(|piece| piece.iter());
    let mut numbered = hops.clone().enumerate();
    numbered.all(|(at, hop)| hops.clone().take(at).all(|earlier| earlier != hop))
}

/// All routes that a gateway can forward on, by destination, the cheapest first.
pub(super) struct Candidates(BTreeMap<PublicKey, Vec<(Vec<PublicKey>, Advert)>>);

impl Candidates {
    pub(super) fn new(gateway: &Gateway, uplinks: &BTreeMap<PublicKey, Uplink>) -> Self {
        let mut all = BTreeMap::<PublicKey, Vec<_>>::new();
        for (key, client) in &gateway.clients {
            let direct = (vec![*key], client.link.clone());
            // A neighbour forwards for this gateway only if each is the other's client.
            let further = uplinks.get(key).into_iter().flat_map(|it| it.routes(*key));
            let further = further.filter(|(hops, _)| hops.len() <= MAX_HOPS);
            for route in further.chain([direct]) {
                let to = route.0[route.0.len() - 1];
                all.entry(to).or_default().push(route);
            }
        }
        for routes in all.values_mut() {
            routes.sort_by_cached_key(|(hops, advert)| (advert.rtt, hops.len()));
        }
        Self(all)
    }

    /// Returns the table for a client. `is_gateway`: it also forwards for other senders.
    pub(super) fn table(&self, gateway: &Gateway, client: PublicKey, is_gateway: bool) -> Table {
        let mut choices = [const { Vec::new() }; 3];
        for (to, routes) in &self.0 {
            let allowed = |(hops, advert): &(Vec<PublicKey>, Advert)| {
                let mut advert = advert.clone();
                if let Some((policy, is_inside)) = gateway.border(client, hops[0]) {
                    let allow = policy.allow_list_from(is_inside);
                    let filter = match &advert.filter {
                        Some(further) => allow.filter.and(further),
                        None => allow.filter.clone(),
                    };
                    let sender = (!is_gateway).then_some(client);
                    if !allow.allows_peers(sender, *to) || filter.is_empty() {
                        return None;
                    }
                    advert.filter = Some(Arc::new(filter));
                }
                (!hops.contains(&client)).then(|| (hops.clone(), advert))
            };
            let routes: Vec<_> = routes.iter().filter_map(allowed).collect();
            let cheapest = routes.first();
            let shortest = routes.iter().min_by_key(|(hops, _)| hops.len());
            let other = routes.iter().find(|(hops, _)| hops[0] != routes[0].0[0]);
            for (list, choice) in choices.iter_mut().zip([shortest, cheapest, other]) {
                list.extend(choice.cloned());
            }
        }
        // In a full table, one route to each peer matters more than a second route to any.
        let mut table = Table::new();
        for (hops, advert) in choices.into_iter().flatten() {
            if table.len() < MAX_ROUTES {
                table.insert(hops, advert);
            }
        }
        table
    }
}
