//! Closes the connections to DHT servers that lookups on the IPFS network leave behind.
//!
//! A lookup dials some fifty servers. libp2p would keep them all, because each ping resets its idle
//! timer. They would use the servers' resources, and fill the NAT's table.

use std::collections::BTreeSet;
use std::time::Duration;

use libp2p::swarm::ConnectionId;

use super::Driver;
use crate::profile::Network;
use crate::streams::inputs::DelayedAction;

/// The number of server connections kept open. A record is stored at twenty servers.
const MAX_CONNECTIONS: usize = 28;
/// Minimum idle time before a connection is closed, because its last bytes may be in flight.
const GRACE: Duration = Duration::from_millis(500);
/// The interval between checks for idle connections.
const INTERVAL: Duration = Duration::from_secs(5);

/// The connections that this node has dialled to DHT servers.
#[derive(Debug, Default)]
pub(super) struct Servers(BTreeSet<ConnectionId>);

impl Driver {
    /// Notes that `connection` was dialled, and leads to a DHT server.
    pub(super) fn reached_server(&mut self, connection: ConnectionId) {
        if self.network == Network::Ipfs {
            self.servers.0.insert(connection);
            self.trim();
        }
    }

    pub(super) fn trim_periodically(&mut self) {
        if self.network == Network::Ipfs {
            self.trim();
            self.env.schedule(INTERVAL, DelayedAction::Trim);
        }
    }

    fn trim(&mut self) {
        let relays = self.dialer.relays_in_use(&self.env.book);
        let mut open = BTreeSet::new();
        let mut unused = Vec::new();
        for (peer, links) in self.dialer.connections().connected_peers() {
            let is_used = relays.contains(&peer)
                || self.kad.awaits(peer)
                || self.dialer.is_opening(peer)
                || self.sending.is_open(peer)
                || self.disk.wants().has_outstanding(peer);
            for link in links.iter().filter(|it| self.servers.0.contains(&it.id)) {
                open.insert(link.id);
                unused.extend((!is_used).then_some(link.id));
            }
        }
        let swarm = self.dialer.swarm();
        let idle = |id| Some((swarm.behaviour().streams.idle_for(id)?, id));
        let unused = unused.into_iter().filter_map(idle).collect();
        for id in surplus(unused, open.len(), self.limits.idle) {
            open.remove(&id);
            swarm.close_connection(id);
        }
        self.servers.0 = open;
    }
}

/// Returns which of `open` connections to close, given how long the `unused` ones have been idle.
fn surplus<T: Ord>(mut unused: Vec<(Duration, T)>, open: usize, limit: Duration) -> Vec<T> {
    unused.sort_unstable();
    let excess = open.saturating_sub(MAX_CONNECTIONS);
    let longest_first = unused.into_iter().rev().enumerate();
    let due =
        longest_first.filter(|(n, (idle, _))| *idle >= limit || *n < excess && *idle >= GRACE);
    due.map(|(_, (_, id))| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_close_when_they_are_idle_or_too_many_but_not_just_after_their_use() {
        let unused = [0, 499, 500, 59_999, 60_000].map(|ms| (Duration::from_millis(ms), ms));
        let closed = |open| surplus(unused.to_vec(), open, Duration::from_secs(60));
        assert_eq!(closed(MAX_CONNECTIONS), [60_000]);
        assert_eq!(closed(MAX_CONNECTIONS + 2), [60_000, 59_999]);
        assert_eq!(closed(1000), [60_000, 59_999, 500]);
    }
}
