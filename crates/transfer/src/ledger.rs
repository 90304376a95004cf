//! The [`Ledger`]: how much was sent to and received from each peer.
//!
//! Every peer keeps its own accounts, which no other peer needs to trust (Cohen: *Incentives Build
//! Robustness in BitTorrent*, 2003, and the Bitswap paper's pairwise ledgers). Here they are only
//! statistics, and never a reason to refuse a request. The least recently active peers are evicted
//! first.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};

/// The totals of the block traffic with one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The bytes of block data sent to the peer.
    pub bytes_sent: u64,
    /// The bytes of block data received from the peer.
    pub bytes_received: u64,
    /// The number of blocks sent to the peer.
    pub blocks_sent: u64,
    /// The number of blocks received from the peer.
    pub blocks_received: u64,
    /// The number of unsolicited blocks from the peer, including corrupt ones.
    pub unasked: u32,
    /// The time of the last activity. A full ledger evicts the account with the earliest.
    last: Time,
}

/// The accounts of the most recently active peers.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    accounts: BTreeMap<Peer, Account>,
    total: Account,
}

impl Ledger {
    /// Returns the account of `peer`, if the ledger has one.
    #[must_use]
    pub fn account(&self, peer: Peer) -> Option<&Account> {
        self.accounts.get(&peer)
    }

    /// Returns all accounts, ordered by peer.
    pub fn accounts(&self) -> impl Iterator<Item = (Peer, &Account)> {
        self.accounts.iter().map(|(peer, account)| (*peer, account))
    }

    /// Returns the totals over all peers, including evicted ones.
    #[must_use]
    pub fn total(&self) -> &Account {
        &self.total
    }

    /// Counts a sent block of `size` bytes. `limit` is the maximum number of accounts.
    pub(crate) fn sent(&mut self, peer: Peer, size: u32, now: Time, limit: usize) {
        self.record(peer, now, limit, |account| {
            account.bytes_sent += u64::from(size);
            account.blocks_sent += 1;
        });
    }

    /// Reverts the entry for a block that was counted as sent.
    pub(crate) fn unsent(&mut self, peer: Peer, size: u32) {
        let accounts = [self.accounts.get_mut(&peer), Some(&mut self.total)];
        for account in accounts.into_iter().flatten() {
            account.bytes_sent = account.bytes_sent.saturating_sub(u64::from(size));
            account.blocks_sent = account.blocks_sent.saturating_sub(1);
        }
    }

    /// Counts a received block of `size` bytes. `limit` is the maximum number of accounts.
    pub(crate) fn received(&mut self, peer: Peer, size: u32, now: Time, limit: usize) {
        self.record(peer, now, limit, |account| {
            account.bytes_received += u64::from(size);
            account.blocks_received += 1;
        });
    }

    /// Counts an unsolicited block, and returns the peer's total.
    pub(crate) fn unasked(&mut self, peer: Peer, now: Time, limit: usize) -> u32 {
        self.record(peer, now, limit, |account| {
            account.unasked = account.unasked.saturating_add(1)
        });
        self.account(peer).map_or(0, |account| account.unasked)
    }

    fn record(&mut self, peer: Peer, now: Time, limit: usize, entry: impl Fn(&mut Account)) {
        if self.accounts.len() >= limit && !self.accounts.contains_key(&peer) {
            let quietest = self.accounts().min_by_key(|(_, account)| account.last);
            if let Some((peer, _)) = quietest {
                self.accounts.remove(&peer);
            }
        }
        let account = self.accounts.entry(peer).or_default();
        account.last = now;
        entry(account);
        entry(&mut self.total);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_active_peer_is_evicted_and_the_total_is_kept() {
        let mut ledger = Ledger::default();
        ledger.sent(Peer(1), 10, Time::from_secs(1), 2);
        ledger.received(Peer(2), 20, Time::from_secs(2), 2);
        ledger.sent(Peer(1), 10, Time::from_secs(3), 2);
        ledger.sent(Peer(3), 5, Time::from_secs(4), 2);
        assert!(ledger.account(Peer(2)).is_none());
        assert_eq!(
            ledger
                .account(Peer(1))
                .map(|account| (account.bytes_sent, account.blocks_sent)),
            Some((20, 2))
        );
        assert_eq!(
            (ledger.total().bytes_sent, ledger.total().bytes_received),
            (25, 20)
        );
        assert_eq!(ledger.accounts().count(), 2);
    }
}
