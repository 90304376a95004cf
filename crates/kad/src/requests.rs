//! [`Requests`]: the outstanding requests of one peer.
//!
//! One timer per request would double the number of events in a simulation. All requests have the
//! same timeout and the clock is monotonic, so a queue in sending order is also sorted by deadline
//! and by id:
//!
//! ```text
//!   front ─▶ │ 17 → p4, due 10.0 s │ 19 → p9, due 10.1 s │ 20 → p2, due 10.4 s │ ◀─ push
//! ```
//!
//! One timer for the front is enough. A response finds its request by binary search.
//!
//! A response is accepted only if it carries the id of an outstanding request and comes from the
//! peer that the request was sent to. Late, duplicate and forged responses are dropped.

use peerglass_core::{Peer, Time, prefetch_lines};

/// An unanswered request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outstanding {
    pub(crate) id: u64,
    pub(crate) peer: Peer,
    pub(crate) purpose: Purpose,
    pub(crate) deadline: Time,
}

/// The reason why a request was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A query of the lookup of the operation with this number.
    Lookup(u32),
    /// A PUT_VALUE of the operation with this number.
    Store(u32),
    /// A PUT_VALUE that no operation waits for. It repairs a replica that a GET found missing or
    /// stale (read repair), or republishes a value.
    Replicate,
    /// An admission probe, which checks that a peer is a server before it becomes a contact.
    Probe,
    /// A liveness check of a contact.
    Check,
    /// A query to a peer that is no contact for this peer's neighbours, to heal a partition (see
    /// `maintenance`).
    Knock,
}

/// The unanswered requests of one peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    last_id: u64,
    /// A plain `Vec`: it is so short that removal from the middle is cheap, and the next free slot
    /// is in a cache line that is read anyway.
    queue: Vec<Outstanding>,
}

/// The initial capacity: enough for one lookup and a few lost requests, in three cache lines.
const INITIAL_CAPACITY: usize = 6;

impl Requests {
    /// Registers a request to `peer` and returns its id.
    pub(crate) fn push(&mut self, peer: Peer, deadline: Time, purpose: Purpose) -> u64 {
        self.last_id += 1;
        if self.queue.capacity() == 0 {
            self.queue.reserve_exact(INITIAL_CAPACITY);
        }
        self.queue.push(Outstanding {
            id: self.last_id,
            peer,
            purpose,
            deadline,
        });
        self.last_id
    }

    /// Allocates an id for a request that has no response.
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Removes and returns the request `id`, if it was sent to `peer`.
    pub(crate) fn complete(&mut self, id: u64, peer: Peer) -> Option<Outstanding> {
        let at = self
            .queue
            .binary_search_by_key(&id, |request| request.id)
            .ok()?;
        let request = (self.queue[at].peer == peer).then(|| self.queue.remove(at));
        self.shrink_if_idle();
        request
    }

    /// Frees the queue if it is empty and has outgrown its initial capacity. Few of a million peers
    /// are busy at once.
    fn shrink_if_idle(&mut self) {
        if self.queue.is_empty() && self.queue.capacity() > INITIAL_CAPACITY {
            self.queue = Vec::new();
        }
    }

    /// Removes and returns the oldest request, if it has timed out.
    pub(crate) fn expire(&mut self, now: Time) -> Option<Outstanding> {
        let due = (self.queue.first()?.deadline <= now).then(|| self.queue.remove(0));
        self.shrink_if_idle();
        due
    }

    /// Returns whether a lookup is waiting for a response from `peer`.
    pub(crate) fn has_query_to(&self, peer: Peer) -> bool {
        let mut to_peer = self.queue.iter().filter(|request| request.peer == peer);
        to_peer.any(|request| matches!(request.purpose, Purpose::Lookup(_)))
    }

    /// Removes and returns all requests to `peer`.
    pub(crate) fn take(&mut self, peer: Peer) -> Vec<Outstanding> {
        let taken: Vec<Outstanding> = self
            .queue
            .iter()
            .filter(|request| request.peer == peer)
            .copied()
            .collect();
        self.queue.retain(|request| request.peer != peer);
        self.shrink_if_idle();
        taken
    }

    /// Drops all requests. Their ids are not reused, so late responses match nothing.
    pub(crate) fn clear(&mut self) {
        self.queue = Vec::new();
    }

    /// Returns the earliest deadline.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        self.queue.first().map(|request| request.deadline)
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns the number of outstanding probes and liveness checks, and whether one is to `peer`.
    pub(crate) fn probes(&self, peer: Peer) -> (usize, bool) {
        let probes = self
            .queue
            .iter()
            .filter(|request| matches!(request.purpose, Purpose::Probe | Purpose::Check));
        probes.fold((0, false), |(count, is_pending), request| {
            (count + 1, is_pending || request.peer == peer)
        })
    }

    /// Prefetches the outstanding requests and the next free slot.
    pub(crate) fn prefetch(&self) {
        prefetch_lines::<3, _>(&self.queue[..]);
    }

    /// Iterates over the peer of each outstanding request.
    pub(crate) fn peers(&self) -> impl Iterator<Item = Peer> {
        self.queue.iter().map(|request| request.peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_counts_once_and_only_from_the_peer_that_was_asked() {
        let mut requests = Requests::default();
        let id = requests.push(Peer(4), Time::from_secs(10), Purpose::Probe);
        assert_eq!(requests.complete(id, Peer(5)), None);
        assert_eq!(requests.complete(id + 1, Peer(4)), None);
        assert_eq!(
            requests
                .complete(id, Peer(4))
                .map(|request| request.purpose),
            Some(Purpose::Probe)
        );
        assert_eq!(requests.complete(id, Peer(4)), None);
    }

    #[test]
    fn requests_fall_due_in_order() {
        let mut requests = Requests::default();
        let ids: Vec<u64> = (1..=3)
            .map(|i| requests.push(Peer(i), Time::from_secs(u64::from(i)), Purpose::Check))
            .collect();
        requests.complete(ids[1], Peer(2));
        assert_eq!(requests.next_deadline(), Some(Time::from_secs(1)));
        assert_eq!(
            requests
                .expire(Time::from_secs(3))
                .map(|request| request.peer),
            Some(Peer(1))
        );
        assert_eq!(requests.expire(Time::from_secs(2)), None);
        assert_eq!(
            requests
                .expire(Time::from_secs(3))
                .map(|request| request.peer),
            Some(Peer(3))
        );
        assert_eq!(requests.expire(Time::MAX), None);
    }

    #[test]
    fn all_requests_to_one_peer_can_be_removed() {
        let mut requests = Requests::default();
        for peer in [1, 2, 1, 3] {
            requests.push(Peer(peer), Time::MAX, Purpose::Lookup(1));
        }
        assert_eq!(requests.take(Peer(1)).len(), 2);
        assert_eq!(requests.peers().collect::<Vec<_>>(), [Peer(2), Peer(3)]);
    }
}
