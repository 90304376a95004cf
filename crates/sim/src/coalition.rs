//! [`Coalition`]: the Byzantine peers that collude, and when each of them does.
//!
//! A Byzantine peer answers a lookup with the colluding peers (its *accomplices*) that are closest
//! to the requested key. This is the adversarial routing of S/Kademlia (Baumgart and Mies, 2007).
//! Membership is a schedule that all threads share, because a thread cannot read the state of
//! another's peers.

use core::ops::Range;
use std::sync::Arc;

use peerglass_core::{Key, Peer, Protocol, Time};
use peerglass_record::Recorder;

use crate::{Host, Simulation};

/// The periods during which each accomplice colludes, sorted by key.
#[derive(Debug, Default)]
pub(crate) struct Coalition(Vec<Member>);

#[derive(Debug)]
struct Member {
    key: Key,
    peer: Peer,
    /// When the peer is an active member. Both ends are excluded.
    period: Range<Time>,
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Replaces the schedule of accomplices. The periods of one peer must not overlap, and any
    /// chosen keys must already be set with `place`.
    pub(crate) fn set_accomplices(&mut self, periods: &[(Peer, Range<Time>)]) {
        self.world.coalition = Arc::new(Coalition::new(periods, &|peer| self.key(peer)));
    }
}

impl Coalition {
    fn new(periods: &[(Peer, Range<Time>)], key: &dyn Fn(Peer) -> Key) -> Self {
        let member = |(peer, period): &(Peer, Range<Time>)| Member {
            key: key(*peer),
            peer: *peer,
            period: period.clone(),
        };
        let mut members: Vec<Member> = periods.iter().map(member).collect();
        members.sort_by_key(|member| member.key);
        Self(members)
    }

    /// Iterates over the accomplices at `now`, closest to `target` by XOR first.
    ///
    /// Sorted keys are the leaves of a binary trie, so this walks it instead of sorting thousands
    /// of peers for every response.
    pub(crate) fn closest(&self, target: Key, now: Time) -> impl Iterator<Item = Peer> {
        let mut subtrees = vec![&self.0[..]];
        let leaves = core::iter::from_fn(move || {
            let mut members = subtrees.pop()?;
            while let [first, .., last] = members
                && first.key != last.key
            {
                let bit = first.key.common_prefix(last.key);
                let (zeros, ones) =
                    members.split_at(members.partition_point(|it| !it.key.bit(bit)));
                let (near, far) = match target.bit(bit) {
                    true => (ones, zeros),
                    false => (zeros, ones),
                };
                subtrees.push(far);
                members = near;
            }
            Some(members)
        });
        // At the first instant of its period, a peer may not have started yet.
        let is_active = move |it: &&Member| it.period.start < now && now < it.period.end;
        leaves.flatten().filter(is_active).map(|member| member.peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accomplices_come_in_the_order_of_their_distance_and_only_during_their_periods() {
        let secs = Time::from_secs;
        // Some keys are equal, as those of Sybils that share all 256 bits.
        let key = |peer: Peer| Key::derived(1, Peer(peer.0.max(3)));
        let periods = (0..200).flat_map(|peer| {
            let end = 5 + u64::from(peer % 2) * 10;
            [secs(1)..secs(end), secs(20)..Time::MAX].map(|period| (Peer(peer), period))
        });
        let coalition = Coalition::new(&Vec::from_iter(periods), &key);
        for (now, first, step) in [(2, 0, 1), (5, 1, 2), (15, 200, 1), (21, 0, 1)] {
            let target = Key::derived(2, Peer(now));
            let mut expected: Vec<Peer> = (first..200).step_by(step).map(Peer).collect();
            expected.sort_by_key(|peer| key(*peer) ^ target);
            let closest = coalition.closest(target, secs(now.into()));
            assert_eq!(Vec::from_iter(closest), expected, "at {now} s");
        }
        assert_eq!(
            Coalition::default().closest(key(Peer(0)), secs(1)).count(),
            0
        );
    }
}
