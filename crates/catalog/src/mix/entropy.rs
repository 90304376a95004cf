//! The anonymity of a message, as the entropy of an observer's belief about it.
//!
//! The observer sees every link. It tags a message that enters the first layer, and computes for
//! each packet that leaves the last layer the probability that it is this message. An entropy of
//! *h* bits hides the message as well as 2^*h* equally likely packets.
//!
//! Exponential delays are memoryless, so a packet that leaves an honest mix is equally likely to be
//! any of those in its pool. A corrupt mix tells the observer which it is.
//!
//! ```text
//!   arrival     pool's probability += packet's probability
//!   departure   packet's probability = pool's probability / packets in the pool
//! ```

use std::collections::BTreeMap;

use peerglass_core::{Peer, Time};

use super::paths::{LAYERS, Path};
use crate::mean;

/// The maximum number of messages that are tagged in a run. They are spread evenly over it.
const MAX_TAGGED: usize = 200;

/// A tagged message is followed until the probability that it is still in the mixnet falls below
/// this.
const NEGLIGIBLE: f64 = 1e-3;

/// A packet that enters or leaves a mix.
struct Crossing {
    at: Time,
    /// The index of the packet's path, which identifies the packet.
    path: usize,
    mix: Peer,
    direction: Direction,
    /// The number of packets in the mix just before the crossing.
    pool: u32,
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    /// The packet enters the mix.
    In,
    /// The packet leaves for a mix of the next layer.
    Forwarded,
    /// The packet leaves the last layer.
    Out,
    /// The packet leaves for a mix that it never reaches.
    Lost,
}

/// The observations of an adversary that sees all links.
pub(super) struct Observer {
    /// The crossings in chronological order.
    crossings: Vec<Crossing>,
    /// The indices of the crossings with which the tagged messages enter.
    tagged: Vec<usize>,
}

impl Observer {
    /// Observes a run until `end`, and tags messages that were sent since `from`.
    pub(super) fn new(paths: &[Path], from: Time, end: Time) -> Self {
        let mut crossings = crossings(paths);
        crossings.retain(|crossing| crossing.at <= end);
        let is_entry = |index: &usize| {
            let Crossing {
                at,
                path,
                direction,
                ..
            } = crossings[*index];
            let path = &paths[path];
            let is_first = direction == Direction::In && path.hops[0].arrived == at;
            is_first && path.is_payload && path.sent >= from
        };
        let entries: Vec<usize> = (0..crossings.len()).filter(is_entry).collect();
        let step = entries.len().div_ceil(MAX_TAGGED).max(1);
        let tagged = entries.into_iter().step_by(step).collect();
        Self { crossings, tagged }
    }

    /// Returns the mean entropy of the tagged messages in bits, stopping at the first message that
    /// may still be in the mixnet when the run ends. Of the later messages, only those with short
    /// delays could be included, which would bias the mean.
    pub(super) fn mean_entropy(&self, corrupt: &[Peer]) -> Option<f64> {
        let tagged = self.tagged.iter();
        let distributions = tagged.map_while(|entry| self.follow(*entry, corrupt));
        mean(distributions.filter_map(|distribution| entropy(&distribution)))
    }

    /// Returns, for each packet that leaves the last layer, the probability that it is the message
    /// that enters at the crossing `entry`. Returns `None` if the run ends first.
    fn follow(&self, entry: usize, corrupt: &[Peer]) -> Option<Vec<f64>> {
        let mut packets = BTreeMap::from([(self.crossings[entry].path, 1.0)]);
        let mut pools: BTreeMap<Peer, f64> = BTreeMap::new();
        let mut distribution = Vec::new();
        let mut inside = 1.0;
        for crossing in &self.crossings[entry..] {
            let mut probability = packets.remove(&crossing.path).unwrap_or(0.0);
            if !corrupt.contains(&crossing.mix) {
                let pool = pools.entry(crossing.mix).or_default();
                if crossing.direction == Direction::In {
                    *pool += probability;
                    continue;
                }
                probability = *pool / f64::from(crossing.pool);
                *pool -= probability;
            }
            match crossing.direction {
                Direction::In | Direction::Forwarded => {
                    _ = packets.insert(crossing.path, probability)
                }
                Direction::Lost => inside -= probability,
                Direction::Out => {
                    inside -= probability;
                    distribution.push(probability);
                }
            }
            if inside < NEGLIGIBLE {
                return Some(distribution);
            }
        }
        None
    }
}

fn crossings(paths: &[Path]) -> Vec<Crossing> {
    let mut crossings = Vec::new();
    for (path, Path { hops, .. }) in paths.iter().enumerate() {
        for (layer, hop) in (1..).zip(hops) {
            let departure = match layer {
                LAYERS => Direction::Out,
                _ if layer < hops.len() => Direction::Forwarded,
                _ => Direction::Lost,
            };
            let both = [(hop.arrived, Direction::In), (hop.left, departure)];
            crossings.extend(both.map(|(at, direction)| Crossing {
                at,
                path,
                mix: hop.mix,
                direction,
                pool: 0,
            }));
        }
    }
    // The sort is stable, so a packet's own crossings keep their order within an instant.
    crossings.sort_by_cached_key(|crossing| crossing.at);
    let mut pools: BTreeMap<Peer, u32> = BTreeMap::new();
    for crossing in &mut crossings {
        let pool = pools.entry(crossing.mix).or_default();
        crossing.pool = *pool;
        *pool = match crossing.direction {
            Direction::In => *pool + 1,
            _ => *pool - 1,
        };
    }
    crossings
}

/// Returns the Shannon entropy of weights in bits, or `None` if they are all zero.
fn entropy(weights: &[f64]) -> Option<f64> {
    let total: f64 = weights.iter().sum();
    let positive = weights.iter().filter(|weight| **weight > 0.0);
    let bits = positive.map(|weight| weight / total * libm::log2(total / weight));
    (total > 0.0).then(|| bits.sum())
}

#[cfg(test)]
mod tests {
    use super::super::paths::Hop;
    use super::*;

    /// Returns the path of a packet that enters the mixes 0, 1 and 2 at the first three times, and
    /// leaves at the last.
    fn path(is_payload: bool, seconds: [u64; 4]) -> Path {
        let hop = |layer: usize| Hop {
            mix: Peer(layer as u32),
            arrived: Time::from_secs(seconds[layer]),
            left: Time::from_secs(seconds[layer + 1]),
            pool: 0,
        };
        Path {
            sent: Time::ZERO,
            is_payload,
            route: Vec::new(),
            hops: (0..LAYERS).map(hop).collect(),
            received: None,
        }
    }

    #[test]
    fn a_message_hides_among_the_packets_that_it_meets_in_honest_mixes() {
        // The message shares the first mix's pool with a second packet, which shares the last mix's
        // pool with a third.
        let paths = [
            path(true, [1, 3, 4, 5]),
            path(false, [2, 10, 11, 20]),
            path(false, [12, 13, 14, 21]),
        ];
        let observe = |end| Observer::new(&paths, Time::ZERO, Time::from_secs(end));
        let bits = |corrupt: &[Peer]| observe(30).mean_entropy(corrupt);
        // Probabilities of 1/2, 1/4 and 1/4.
        assert_eq!(bits(&[]), Some(1.5));
        assert_eq!(bits(&[Peer(2)]), Some(1.0));
        assert_eq!(bits(&[Peer(0)]), Some(0.0));
        assert_eq!(observe(20).mean_entropy(&[]), None);
    }
}
