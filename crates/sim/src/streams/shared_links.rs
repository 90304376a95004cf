//! [`SharedLinks`]: the links that all streams share, and the queues that they cause there.

use peerglass_core::Time;

use super::queue::Queue;
use super::{Pair, StreamEvent};
use crate::network::Flows;
use crate::network::flow::Direction;
use crate::network::transport::{ACKNOWLEDGEMENT, MIN_PACKETS, PACKET};
use crate::world::Route;

/// A flow of at most this many bytes fits into the smallest window, and causes no standing queue.
pub(super) const SMALL: u64 = MIN_PACKETS as u64 * PACKET;

/// The state that all streams share.
#[derive(Clone)]
pub(super) struct SharedLinks {
    pub(super) seed: u64,
    pub(super) flows: Flows,
    pub(super) events: Vec<(Pair, StreamEvent)>,
}

impl SharedLinks {
    /// Returns the combined queues on the path from one peer to another.
    pub(super) fn queue(&self, (from, to): Pair, route: Route) -> Queue {
        let links = [(from, Direction::Up), (to, Direction::Down)].into_iter();
        let full = links.filter_map(|link| self.flows.bottleneck(link, SMALL));
        full.fold(Queue::default(), |sum, link| {
            sum.and(Queue::of(link, route))
        })
    }

    /// Charges the acknowledgements of a flow's `bytes` to the saturated links on its return path.
    /// Modelling acknowledgements as part of the flow would couple the rates of a whole swarm.
    pub(super) fn acknowledge(&mut self, now: Time, (from, to): Pair, bytes: u64) {
        let bytes = (bytes as f64 / PACKET as f64 * ACKNOWLEDGEMENT) as u64;
        for link in [(to, Direction::Up), (from, Direction::Down)] {
            if self.flows.bottleneck(link, SMALL).is_some() {
                self.flows.yield_to(now, link, bytes);
            }
        }
    }
}
