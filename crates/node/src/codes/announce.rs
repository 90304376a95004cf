//! Keeps a provider record in the DHT under a transfer code's rendezvous key.
//!
//! On the IPFS network a record is useful only with current addresses. Relays come and go, and a
//! server forgets a provider's addresses 15 minutes after their connection has ended. So the record
//! is stored again when the addresses change, and every ten minutes.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use libp2p::Multiaddr;

use super::{HOUR, hour, rendezvous_key};
use crate::driver::clock::unix_time;
use crate::driver::requests::{OperationKind, Request};
use crate::node::{Inner, Node};
use crate::profile::Network;
use crate::way::is_relayed;

/// The interval between checks whether the record is still current.
const RECHECK: Duration = Duration::from_secs(1);
/// The age at which a record is stored again. After `LIFETIME`, servers may have lost it.
const RENEWAL: Duration = Duration::from_secs(600);
const LIFETIME: Duration = Duration::from_secs(900);

/// The record that was stored last.
#[derive(Debug, Default)]
pub(super) struct Announcement(Mutex<Record>);

#[derive(Clone, Debug, Default)]
struct Record {
    addresses: Vec<Multiaddr>,
    /// The Unix time at which it was stored. Unlike the monotonic clock, Unix time advances while
    /// the machine sleeps.
    stored: Duration,
}

impl Announcement {
    /// Returns whether the record is fresh and lets peers reach this node, whose current addresses
    /// are `addresses`.
    pub(super) fn is_reachable_at(&self, addresses: &[Multiaddr]) -> bool {
        self.get().is_reachable_at(addresses, unix_time())
    }

    fn get(&self) -> Record {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn set(&self, record: Record) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = record;
    }
}

impl Record {
    /// Only relayed addresses count: a direct address may be behind a firewall, and stays when the
    /// machine goes offline.
    fn is_reachable_at(&self, addresses: &[Multiaddr], now: Duration) -> bool {
        let mut common = self.addresses.iter().filter(|it| addresses.contains(it));
        self.stored.abs_diff(now) < LIFETIME && common.any(is_relayed)
    }

    fn is_due(&self, addresses: &[Multiaddr], now: Duration) -> bool {
        self.addresses != addresses || self.stored.abs_diff(now) >= RENEWAL
    }
}

/// Announces `rendezvous` each hour, until `current` returns `None` or the node stops.
pub(super) async fn announce(
    node: Weak<Inner>,
    current: impl Fn() -> Option<Arc<Announcement>>,
    rendezvous: String,
) -> Option<()> {
    let node = || Node::upgrade(&node);
    let is_public = node()?.inner.network == Network::Ipfs;
    if !is_public {
        node()?.joined().await;
    }
    while current().is_some() {
        let began = hour();
        let mut record = Record::default();
        let root = rendezvous_key(&rendezvous, began);
        while current().is_some() && hour() == began {
            let addresses = node()?.info().await.ok()?.addresses;
            let stored = unix_time();
            // Kubo drops a record without addresses. On a LAN, receivers ask their neighbours.
            if record.is_due(&addresses, stored)
                && !(is_public && addresses.is_empty())
                // Without contacts, each attempt would dial the public entry peers.
                && !(is_public && node()?.status().await.ok()?.contacts == 0)
                && matches!(node()?.provide(OperationKind::JoinRendezvous(root)).await, Ok(1..))
            {
                record = Record { addresses, stored };
                current().inspect(|it| it.set(record.clone()));
            }
            let rest = ((began + 1) * HOUR).saturating_sub(unix_time().as_secs());
            let rest = Duration::from_secs(rest.min(HOUR));
            tokio::time::sleep(if is_public { RECHECK } else { rest }).await;
        }
        node()?.send(Request::LeaveRendezvous(root)).await.ok()?;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_leads_to_a_node_while_it_is_fresh_and_one_of_its_relays_remains() {
        let relayed = |n| {
            format!("/ip4/11.0.0.{n}/tcp/1/p2p-circuit")
                .parse()
                .unwrap()
        };
        let own: Multiaddr = "/ip6/2a00::1/tcp/1".parse().unwrap();
        let all = [own.clone(), relayed(1), relayed(2)];
        let addresses = all.to_vec();
        let stored = Duration::ZERO;
        let record = Record { addresses, stored };
        let second = Duration::from_secs(1);
        assert!(!record.is_due(&all, RENEWAL - second) && record.is_due(&all, RENEWAL));
        assert!(
            record.is_reachable_at(&all, LIFETIME - second)
                && !record.is_reachable_at(&all, LIFETIME)
        );
        assert!(record.is_reachable_at(&all[..2], second) && record.is_due(&all[..2], second));
        assert!(!record.is_reachable_at(&[own, relayed(3)], second));
        assert!(!Record::default().is_reachable_at(&[], second));
    }
}
