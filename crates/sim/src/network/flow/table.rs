//! [`Table`]: the active flows and their links, with references in both directions.
//!
//! Each change recomputes the rates of thousands of flows, so that path avoids searching and
//! hashing. Flows and links are stored in slabs, and refer to each other by index (`slot`). Only
//! external keys, an id or a peer, are hashed.

use core::time::Duration;

use peerglass_core::{Peer, Time};
use rustc_hash::FxHashMap;

/// A direction of a peer's access link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Direction {
    Up,
    Down,
}

pub(super) type LinkId = (Peer, Direction);

/// The flows and links in use.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    pub(super) flows: Vec<ActiveFlow>,
    pub(super) links: Vec<SharedLink>,
    /// The index in `flows` of each flow id.
    by_id: FxHashMap<u64, u32>,
    /// The index in `links` of each link in use.
    by_link: FxHashMap<LinkId, u32>,
    /// The time at which each saturated link lost its last flow. If it gets another at that
    /// instant, as between two segments of a stream, it still counts as saturated.
    full_until: FxHashMap<LinkId, Time>,
    free_flows: Vec<u32>,
    free_links: Vec<u32>,
}

/// A link that flows pass.
#[derive(Clone, Debug)]
pub(super) struct SharedLink {
    pub(super) id: LinkId,
    /// The rate in bits per second, if the link is limited.
    pub(super) rate: Option<u64>,
    /// Whether the link may be a flow's bottleneck. Changes spread only through such links.
    pub(super) is_full: bool,
    /// Whether it was full when rates were last computed. By contrast, `is_full` is also set
    /// provisionally, before a computation.
    pub(super) was_full: bool,
    /// The indices of its flows, in no particular order. A link without flows is a free slot.
    pub(super) flows: Vec<u32>,
    /// The number of the last rate computation that visited it, and its index among the links of
    /// that computation.
    pub(super) reached: (u64, u32),
}

/// An active flow.
#[derive(Clone, Debug)]
pub(super) struct ActiveFlow {
    pub(super) id: u64,
    pub(super) bytes: u64,
    /// The indices of its links. A transfer from a peer to itself has none.
    pub(super) path: [Option<u32>; 2],
    /// Its own rate limit in bits per second, if any.
    pub(super) limit: Option<f64>,
    /// The bits that remained at `since`.
    bits_left: f64,
    /// The rate in bits per second from `since` on.
    pub(super) rate: f64,
    /// When `bits_left` was last updated.
    since: Time,
    /// The completion time at this rate. `Time::MAX` means never, or a free slot.
    pub(super) finish: Time,
    /// The number of the last rate computation that visited it.
    pub(super) reached: u64,
}

impl Table {
    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the index of a flow.
    pub(super) fn find(&self, id: u64) -> Option<u32> {
        self.by_id.get(&id).copied()
    }

    pub(super) fn flow(&self, slot: u32) -> &ActiveFlow {
        &self.flows[slot as usize]
    }

    /// Returns the index of a link, if any flow uses it.
    pub(super) fn link(&self, id: LinkId) -> Option<u32> {
        self.by_link.get(&id).copied()
    }

    /// Returns the fraction of a limited link that its flows use.
    pub(super) fn load(&self, link: u32) -> f64 {
        let link = &self.links[link as usize];
        let used: f64 = link.flows.iter().map(|slot| self.flow(*slot).rate).sum();
        link.rate.map_or(0.0, |rate| used / rate as f64)
    }

    /// Inserts a flow that starts now over `links`, with a rate of zero. Returns its index.
    pub(super) fn insert(
        &mut self,
        now: Time,
        id: u64,
        bytes: u64,
        links: [Option<LinkId>; 2],
    ) -> u32 {
        let path = links.map(|link| link.map(|link| self.link_or_new(now, link)));
        let bits_left = bytes as f64 * 8.0;
        let finish = Time::MAX;
        let flow = ActiveFlow {
            id,
            bytes,
            path,
            limit: None,
            bits_left,
            rate: 0.0,
            since: now,
            finish,
            reached: 0,
        };
        let slot = insert_in_slab(&mut self.flows, &mut self.free_flows, flow);
        self.by_id.insert(id, slot);
        path.into_iter()
            .flatten()
            .for_each(|link| self.links[link as usize].flows.push(slot));
        slot
    }

    fn link_or_new(&mut self, now: Time, id: LinkId) -> u32 {
        let links = &mut self.links;
        let free = &mut self.free_links;
        *self.by_link.entry(id).or_insert_with(|| {
            insert_in_slab(
                links,
                free,
                SharedLink {
                    id,
                    rate: None,
                    is_full: false,
                    was_full: self.full_until.remove(&id) == Some(now),
                    flows: Vec::new(),
                    reached: (0, 0),
                },
            )
        })
    }

    /// Removes a flow, and the links that become unused.
    pub(super) fn remove(&mut self, now: Time, slot: u32) {
        let flow = &mut self.flows[slot as usize];
        flow.finish = Time::MAX;
        self.by_id.remove(&flow.id);
        self.free_flows.push(slot);
        for index in flow.path.into_iter().flatten() {
            let link = &mut self.links[index as usize];
            if let Some(at) = link.flows.iter().position(|other| *other == slot) {
                link.flows.swap_remove(at);
            }
            if link.flows.is_empty() {
                if link.was_full {
                    self.full_until.insert(link.id, now);
                }
                self.by_link.remove(&link.id);
                self.free_links.push(index);
            }
        }
    }
}

/// Stores `value` in a free slot or a new one, and returns its index.
fn insert_in_slab<T>(all: &mut Vec<T>, free: &mut Vec<u32>, value: T) -> u32 {
    match free.pop() {
        Some(slot) => {
            all[slot as usize] = value;
            slot
        }
        None => {
            all.push(value);
            (all.len() - 1) as u32
        }
    }
}

impl ActiveFlow {
    /// Returns the bits that remain at `now`.
    pub(super) fn left(&self, now: Time) -> f64 {
        let elapsed = now.since(self.since);
        if elapsed.is_zero() {
            self.bits_left
        } else {
            (self.bits_left - self.rate * elapsed.as_secs_f64()).max(0.0)
        }
    }

    /// Delays the flow by `seconds` at its present rate.
    pub(super) fn pause(&mut self, now: Time, seconds: f64) {
        (self.bits_left, self.since) = (self.left(now) + self.rate * seconds, now);
        self.change(now, self.rate);
    }

    /// Sets the rate from `now` on, and recomputes the completion time.
    pub(super) fn change(&mut self, now: Time, rate: f64) {
        self.bits_left = self.left(now);
        (self.rate, self.since) = (rate, now);
        // A rate of zero gives infinity, or NaN if nothing is left. The cast turns these into the
        // maximum time and zero.
        self.finish = now + Duration::from_nanos((self.bits_left / rate * 1e9).ceil() as u64);
    }
}
