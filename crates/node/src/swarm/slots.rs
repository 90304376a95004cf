//! [`FairSlots`]: a fair eviction policy for a limited number of slots.
//!
//! A plain limit lets the first clients lock out the rest, and a per-address limit is either too
//! low for a school behind one NAT or too high to help. So a new client is always admitted. When
//! all slots are taken, the address that holds the most loses its longest-idle one:
//!
//! ```text
//!   198.51.100.7   ▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪  ◀── loses a slot
//!   203.0.113.4    ▪▪
//!   2001:db8:1::   ▪                ◀── a whole /64 counts as one address: it is one customer's
//! ```

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use libp2p::Multiaddr;

use crate::scope::ip_of;

/// The address to which a slot is charged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    V4(Ipv4Addr),
    /// A /64 prefix.
    V6([u16; 4]),
    /// No IP address: names, other transports.
    Other,
}

impl Origin {
    fn of(address: &Multiaddr) -> Self {
        match ip_of(address).map(|ip| ip.to_canonical()) {
            Some(IpAddr::V4(ip)) => Origin::V4(ip),
            Some(IpAddr::V6(ip)) => {
                let [a, b, c, d, ..] = ip.segments();
                Origin::V6([a, b, c, d])
            }
            None => Origin::Other,
        }
    }
}

/// The occupied slots and their origins.
#[derive(Debug)]
pub(super) struct FairSlots<K> {
    capacity: usize,
    slots: BTreeMap<K, Origin>,
}

impl<K: Copy + Ord> FairSlots<K> {
    /// Creates an empty set with `capacity` slots.
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            slots: BTreeMap::new(),
        }
    }

    /// Gives `key` a slot, charged to `address`.
    pub(super) fn acquire(&mut self, key: K, address: &Multiaddr) {
        self.slots.insert(key, Origin::of(address));
    }

    pub(super) fn release(&mut self, key: &K) {
        self.slots.remove(key);
    }

    pub(super) fn holds(&self, key: &K) -> bool {
        self.slots.contains_key(key)
    }

    /// Returns the key to evict, if the limit is exceeded. `used` returns when a slot was last
    /// used, or `None` if it is exempt.
    pub(super) fn victim<T: Ord>(&self, used: impl Fn(&K) -> Option<T>) -> Option<K> {
        if self.slots.len() <= self.capacity {
            return None;
        }
        let mut held: BTreeMap<Origin, usize> = BTreeMap::new();
        for origin in self.slots.values() {
            *held.entry(*origin).or_default() += 1;
        }
        let rank = |(key, origin)| Some((std::cmp::Reverse(held[origin]), used(key)?, *key));
        let first = self.slots.iter().filter_map(rank).min();
        first.map(|(.., key)| key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acquire(slots: &mut FairSlots<u64>, key: u64, ip: &str) -> Option<u64> {
        let kind = if ip.contains(':') { "ip6" } else { "ip4" };
        slots.acquire(key, &format!("/{kind}/{ip}/tcp/1").parse().unwrap());
        let victim = slots.victim(|key| Some(*key));
        victim.iter().for_each(|gone| slots.release(gone));
        victim
    }

    #[test]
    fn the_oldest_slot_of_the_address_with_the_most_is_evicted() {
        let mut slots = FairSlots::new(10);
        assert_eq!(acquire(&mut slots, 0, "203.0.113.4"), None);
        for key in 1..10 {
            assert_eq!(acquire(&mut slots, key, "198.51.100.7"), None);
        }
        assert_eq!(acquire(&mut slots, 10, "192.0.2.1"), Some(1));
        // Further connections from the busiest address evict only its own.
        for key in 11..100 {
            let gone = acquire(&mut slots, key, "198.51.100.7").unwrap();
            assert!(gone != 0 && gone != 10 && gone < key);
        }
    }

    #[test]
    fn addresses_of_one_subnet_count_as_one() {
        let mut slots = FairSlots::new(4);
        acquire(&mut slots, 0, "2001:db8:2::1");
        for key in 1..4 {
            acquire(&mut slots, key, &format!("2001:db8:1::{key}"));
        }
        assert_eq!(acquire(&mut slots, 4, "2001:db8:3::1"), Some(1));
        assert_eq!(acquire(&mut slots, 5, "::ffff:192.0.2.1"), Some(2));
        assert_eq!(
            Origin::of(&"/ip6/::ffff:192.0.2.1/tcp/1".parse().unwrap()),
            Origin::V4([192, 0, 2, 1].into())
        );
    }

    #[test]
    fn a_slot_in_use_survives_a_tie() {
        let mut slots = FairSlots::new(3);
        for key in 0..4 {
            slots.acquire(key, &format!("/ip4/192.0.2.{key}/tcp/1").parse().unwrap());
        }
        let used = [9, 2, 5, 10];
        assert_eq!(slots.victim(|key| Some(used[*key])), Some(1));
        assert_eq!(slots.victim(|key| (*key != 1).then(|| used[*key])), Some(2));
    }
}
