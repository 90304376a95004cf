//! [`Observed`]: the external addresses that are known only from peers' reports.
//!
//! The swarm keeps an external address until it is removed, but a home connection may get a new one
//! every day. Stale addresses are therefore evicted. Fresh ones are not, so that false reports
//! cannot displace an address that is in use.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::Multiaddr;
use peerglass_core::Time;

use crate::reach::Reach;

/// Maximum number of addresses. Public and private ones are counted separately, so that peers on
/// the LAN cannot crowd out the public address.
const CAPACITY: usize = 4;
/// Time without a report after which an address is stale.
const STALE: Duration = Duration::from_secs(3600);

/// The time of the latest report of each address.
#[derive(Debug, Default)]
pub(super) struct Observed(BTreeMap<Multiaddr, Time>);

impl Observed {
    /// Notes that a peer sees this node at `address`.
    pub(super) fn refresh(&mut self, address: &Multiaddr, now: Time) {
        if let Some(seen) = self.0.get_mut(address) {
            *seen = now;
        }
    }

    /// Returns whether `new` may be added to the `external` addresses.
    pub(super) fn has_room<'a>(
        &self,
        external: impl Iterator<Item = &'a Multiaddr>,
        new: &Multiaddr,
        now: Time,
    ) -> bool {
        let alike = external.filter(|it| Reach::of(it) == Reach::of(new));
        alike.filter(|it| !self.is_stale(it, now)).count() < CAPACITY
    }

    /// Tracks exactly the `current` addresses. Returns those to evict.
    pub(super) fn update(&mut self, mut current: Vec<Multiaddr>, now: Time) -> Vec<Multiaddr> {
        let seen = |it: &Multiaddr| (it.clone(), self.0.get(it).copied().unwrap_or(now));
        self.0 = current.iter().map(seen).collect();
        current.sort_by_key(|it| now.since(self.0[it]));
        let mut ranks = BTreeMap::<Reach, usize>::new();
        current.retain(|it| {
            let rank = ranks.entry(Reach::of(it)).or_default();
            *rank += 1;
            *rank > CAPACITY && self.is_stale(it, now)
        });
        self.0.retain(|it, _| !current.contains(it));
        current
    }

    fn is_stale(&self, address: &Multiaddr, now: Time) -> bool {
        self.0
            .get(address)
            .is_some_and(|seen| now.since(*seen) >= STALE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn public(n: u64) -> Multiaddr {
        format!("/dns4/host{n}.example/tcp/1").parse().unwrap()
    }

    #[test]
    fn an_address_that_changes_daily_replaces_the_stalest_of_its_kind() {
        let private: Multiaddr = "/ip4/10.0.0.1/tcp/1".parse().unwrap();
        let mut observed = Observed::default();
        let mut all = vec![private.clone(), public(0)];
        for day in 1..=90 {
            let now = Time::from_secs(day * 86_400);
            observed.refresh(&public(0), now);
            assert!(observed.has_room(all.iter(), &public(day), now));
            all.push(public(day));
            let stale = observed.update(all.clone(), now);
            all.retain(|it| !stale.contains(it));
        }
        assert_eq!(
            all,
            [private, public(0), public(88), public(89), public(90)]
        );
        assert_eq!(observed.0.len(), all.len());
    }

    #[test]
    fn fresh_addresses_are_not_displaced() {
        let mut observed = Observed::default();
        let all = [1, 2, 3, 4, 5].map(public);
        assert!(observed.update(all.to_vec(), Time::ZERO).is_empty());
        assert!(!observed.has_room(all.iter(), &public(6), Time::ZERO + STALE / 2));
    }
}
