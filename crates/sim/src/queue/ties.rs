//! The order of simultaneous events.
//!
//! On a network with a constant latency, most requests tie. If the lowest number won, a class that
//! is given to the first peers would beat an identical one under every seed. So the seed ranks the
//! sources anew for each instant and destination. A rank is a pure function of the stamp, and thus
//! the same on every thread.

use peerglass_core::{Peer, Rng, Time};

use super::Stamp;

/// A rule for ordering the events of one instant. Under each, the run's own events come first at
/// their destination, and the events of one source keep their order.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ties {
    /// By the numbers of the destination and the source, as [`Stamp`] compares.
    ByNumber,
    /// By the destination's number, and then by a random rank of the source. The order of
    /// destinations has no effect as long as messages take time.
    Sources(u64),
    /// By random ranks of both, where a message may take no time or QUIC streams share a link.
    All(u64),
}

/// A stamp that compares as a queue orders it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ranked {
    time: Time,
    /// The rank in the high half, and the number in the low half. So is `source`.
    dest: u64,
    source: u64,
    order: u64,
}

impl Ties {
    pub(crate) fn seeded(seed: u64, may_be_instant: bool) -> Self {
        // The peers' generators start from the seed itself.
        let key = Rng::new(!seed).bits();
        match may_be_instant {
            true => Self::All(key),
            false => Self::Sources(key),
        }
    }

    /// Orders the simultaneous `events` of streams by a random rank of their connections, so that a
    /// sender does not refill the stream to the lowest number first. The events of one connection
    /// keep their order.
    pub(crate) fn order_connections<T>(
        self,
        now: Time,
        events: &mut [T],
        pair: fn(&T) -> (Peer, Peer),
    ) {
        if let Self::Sources(key) | Self::All(key) = self {
            events.sort_by_key(|event| {
                let (from, to) = pair(event);
                let place = Rng::for_step(key, from.min(to), now.as_nanos()).bits();
                Rng::new(place ^ u64::from(from.max(to).0)).bits()
            });
        }
    }

    #[inline]
    pub(crate) fn rank(self, stamp: Stamp) -> Ranked {
        const HIGH: u64 = !0 << 32;
        let (mut dest, mut source) = (u64::from(stamp.dest), u64::from(stamp.source));
        if let Self::Sources(key) | Self::All(key) = self {
            let place = Rng::for_step(key, Peer(stamp.dest), stamp.time.as_nanos()).bits();
            if source != 0 {
                source |= Rng::new(place ^ source).bits() & HIGH;
            }
            if let Self::All(_) = self {
                dest |= place & HIGH;
            }
        }
        let Stamp { time, order, .. } = stamp;
        Ranked {
            time,
            dest,
            source,
            order,
        }
    }
}

impl Ranked {
    pub(super) fn stamp(self) -> Stamp {
        Stamp {
            time: self.time,
            dest: self.dest as u32,
            source: self.source as u32,
            order: self.order,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn either_connection_can_be_first_and_each_keeps_its_order() {
        let order = |seed| {
            let events = [(0, 1, 'a'), (0, 2, 'c'), (1, 0, 'b')];
            let mut events = events.map(|(from, to, name)| ((Peer(from), Peer(to)), name));
            Ties::seeded(seed, false).order_connections(Time::ZERO, &mut events, |it| it.0);
            String::from_iter(events.map(|(_, name)| name))
        };
        let orders = BTreeSet::from_iter((0..32).map(order));
        assert_eq!(Vec::from_iter(orders), ["abc", "cab"]);
    }
}
