//! [`Flows`]: bulk transfers as flows with a rate, instead of packets.
//!
//! A 1 MiB block is 700 packets, and a simulated swarm moves millions of blocks. Only their arrival
//! times matter, and those follow from how the access links are shared. Each flow has a rate, and
//! rates change only when a flow begins or ends, so a transfer takes two events instead of
//! thousands. Long TCP flows come close to max-min fairness. The caller models queues, and
//! expresses a congestion window as a rate limit on a flow.
//!
//! ```text
//!   rate
//!    10 ┤▒▒▒▒▒▒▒▒▒▒▒              ▓▓▓▓▓▓▓▓         two flows over one uplink of 10:
//!     5 ┤▒▒▒▒▒▒▒▒▒▒▒▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓         ▓ starts, ▒ completes, ▓ has all
//!       ┤           ▒▒▒▒▒▒▒▒▒▒▒▒▒▒
//!       └───────────┴─────────────┴────────▶ time
//! ```
//!
//! A flow passes its sender's uplink and its receiver's downlink; the network between them is never
//! the bottleneck. Rates are max-min fair (`share`), and are recomputed only for the flows that are
//! connected to a change through saturated links (`rates`). Changes at one instant are batched. If
//! all links of a swarm are saturated, a change costs 0.1 to 0.3 µs per flow: 1 to 3 ms for ten
//! thousand connected flows (measured by `engine_cost`).
//!
//! # Exactness
//!
//! Rates are floats, computed in an order that depends only on the earlier calls, so two runs are
//! bit-identical. Completion times are rounded up to the next nanosecond, so no link exceeds its
//! rate. Byte counts are integers: a completed flow has delivered exactly its size, and a cancelled
//! one reports how much it delivered.

mod rates;
mod share;
mod table;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use peerglass_core::{Peer, Time};

pub(crate) use table::Direction;
use table::{LinkId, Table};

/// The parameters of a new transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    /// The caller's identifier. It must be unique among active flows.
    pub id: u64,
    /// The sender.
    pub from: Peer,
    /// The receiver. A transfer from a peer to itself passes no link.
    pub to: Peer,
    /// The size in bytes.
    pub bytes: u64,
    /// The sender's uplink rate in bits per second, or `None` for no limit. It applies to all flows
    /// of the link from now on.
    pub up: Option<u64>,
    /// The receiver's downlink, likewise.
    pub down: Option<u64>,
}

/// A saturated link that limits large flows.
#[derive(Clone, Copy)]
pub(crate) struct Bottleneck {
    /// The link's rate per large flow, in bits per second.
    pub(crate) share: f64,
}

/// All active transfers, and their shares of the access links.
///
/// ```
/// use peerglass_core::{Peer, Time};
/// use peerglass_sim::network::flow::{Flow, Flows};
///
/// let mut flows = Flows::new();
/// let megabyte = Flow { id: 1, from: Peer(0), to: Peer(1), bytes: 1_000_000, up: Some(8_000_000), down: None };
/// flows.start(Time::ZERO, megabyte);
/// // Alone it would take a second; from half a second on it shares the uplink.
/// flows.start(Time::from_millis(500), Flow { id: 2, to: Peer(2), ..megabyte });
/// assert_eq!(flows.next_completion(), Some(Time::from_millis(1_500)));
/// assert_eq!(flows.complete(Time::from_millis(1_500)), [1]);
/// assert_eq!(flows.next_completion(), Some(Time::from_millis(2_000)));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Flows {
    /// The time up to which all changes have been applied.
    now: Time,
    table: Table,
    /// The expected completion time, id and table index of each flow. An entry is stale if its
    /// flow's completion time has changed since.
    completions: BinaryHeap<Reverse<(Time, u64, u32)>>,
    /// The ids of completed flows that the caller has not collected yet, in order.
    finished: Vec<u64>,
    /// The indices of the links whose flows need new rates before time advances, and of changed
    /// flows, which may pass no limited link.
    changed_links: Vec<u32>,
    changed_flows: Vec<u32>,
    /// The number of rate computations so far.
    computations: u64,
}

impl Flows {
    /// Creates an empty set of flows.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts a transfer. Returns false, and starts nothing, if one with that id is active.
    ///
    /// Time is monotonic: a `now` before the latest one given counts as the latest.
    pub fn start(&mut self, now: Time, flow: Flow) -> bool {
        self.start_limited(now, flow, None)
    }

    /// Like [`Flows::start`], for a transfer that is limited to `limit` bits per second.
    pub(crate) fn start_limited(&mut self, now: Time, flow: Flow, limit: Option<f64>) -> bool {
        self.advance(now);
        let Flow {
            id,
            from,
            to,
            bytes,
            up,
            down,
        } = flow;
        if self.table.find(id).is_some() {
            return false;
        }
        let links = if from == to {
            [None, None]
        } else {
            [Some((from, Direction::Up)), Some((to, Direction::Down))]
        };
        let slot = self.table.insert(self.now, id, bytes, links);
        self.table.flows[slot as usize].limit = limit;
        for (link, rate) in links.into_iter().flatten().zip([up, down]) {
            self.set_rate(link, rate);
        }
        self.changed_flows.push(slot);
        true
    }

    /// Returns when the next transfer completes if nothing changes, or `None` if none will.
    pub fn next_completion(&mut self) -> Option<Time> {
        if !self.finished.is_empty() {
            return Some(self.now);
        }
        self.update_rates();
        self.next().map(|(time, _)| time)
    }

    /// Returns the ids of the transfers that completed up to and including `now`, in completion
    /// order. Each is returned once.
    pub fn complete(&mut self, now: Time) -> Vec<u64> {
        self.run(now.max(self.now));
        core::mem::take(&mut self.finished)
    }

    /// Cancels a transfer, for example because one of its peers is down. Returns the number of
    /// bytes delivered, or `None` if it is not active.
    pub fn cancel(&mut self, now: Time, id: u64) -> Option<u64> {
        self.advance(now);
        let delivered = self.delivered(self.now, id)?;
        self.remove(self.table.find(id)?);
        Some(delivered)
    }

    /// Sets the link rates of `peer` from now on, in bits per second. `None` means no limit.
    pub fn set_access(&mut self, now: Time, peer: Peer, up: Option<u64>, down: Option<u64>) {
        self.advance(now);
        for (direction, rate) in [(Direction::Up, up), (Direction::Down, down)] {
            self.set_rate((peer, direction), rate);
        }
    }

    /// Pauses the flows of a link for the time that a packet of `bytes` occupies it.
    pub(crate) fn yield_to(&mut self, now: Time, link: LinkId, bytes: u64) {
        if self.table.link(link).is_none() {
            return;
        }
        self.advance(now);
        self.update_rates();
        let Some(link) = self.table.link(link) else {
            return;
        };
        let link = &self.table.links[link as usize];
        let Some(rate) = link.rate else { return };
        for slot in &link.flows {
            let flow = &mut self.table.flows[*slot as usize];
            flow.pause(self.now, 8.0 * bytes as f64 / rate as f64);
            (self.completions).push(Reverse((flow.finish, flow.id, *slot)));
        }
        self.remove_stale();
    }

    /// Returns the bottleneck at `link`, if it was saturated when rates were last computed and
    /// carries a flow of more than `bytes`.
    pub(crate) fn bottleneck(&self, link: LinkId, bytes: u64) -> Option<Bottleneck> {
        let link = &self.table.links[self.table.link(link)? as usize];
        let rate = link.rate.filter(|_| link.was_full)?;
        let flows = link.flows.iter().map(|slot| self.table.flow(*slot));
        let large = flows.filter(|flow| flow.bytes > bytes).count();
        (large > 0).then(|| Bottleneck {
            share: rate as f64 / large as f64,
        })
    }

    /// Returns the sorted ids of the transfers that `peer` sends or receives.
    #[must_use]
    pub fn of(&self, peer: Peer) -> Vec<u64> {
        let links = [Direction::Up, Direction::Down]
            .into_iter()
            .filter_map(|direction| self.table.link((peer, direction)));
        let mut ids: Vec<u64> = links
            .flat_map(|link| &self.table.links[link as usize].flows)
            .map(|slot| self.table.flow(*slot).id)
            .collect();
        ids.sort_unstable();
        ids
    }

    /// Returns the rate of a transfer in bits per second, which is infinite without any limit, or
    /// `None` if it is not active.
    pub fn rate(&mut self, id: u64) -> Option<f64> {
        self.update_rates();
        self.table.find(id).map(|slot| self.table.flow(slot).rate)
    }

    /// Returns the bytes that a transfer has delivered by `now` if nothing changes, or `None` if it
    /// is not active.
    #[must_use]
    pub fn delivered(&self, now: Time, id: u64) -> Option<u64> {
        let flow = self.table.flow(self.table.find(id)?);
        // Clamped to the flow's size: rounding must not deliver bytes that were not sent.
        Some(flow.bytes - ((flow.left(now) / 8.0).ceil() as u64).min(flow.bytes))
    }

    /// Returns the number of active transfers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns whether no transfer is active.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Advances the time to `now`. Within one instant nothing is computed, because more changes may
    /// follow.
    fn advance(&mut self, now: Time) {
        if now > self.now {
            self.run(now);
        }
    }

    /// Completes the flows that are due up to `now`, one instant at a time, because each completion
    /// speeds up other flows.
    fn run(&mut self, now: Time) {
        self.update_rates();
        while let Some((time, _)) = self.next().filter(|(time, _)| *time <= now) {
            self.now = self.now.max(time);
            while let Some((_, slot)) = self.next().filter(|(other, _)| *other == time) {
                self.finished.push(self.table.flow(slot).id);
                self.remove(slot);
            }
            // More may change at the last instant, so its rates are computed on demand.
            if time < now {
                self.update_rates();
            }
        }
        self.now = now;
    }

    /// Discards stale entries, and returns the time and index of the next flow to complete.
    fn next(&mut self) -> Option<(Time, u32)> {
        while let Some(Reverse((time, id, slot))) = self.completions.peek().copied() {
            let flow = self.table.flow(slot);
            if (flow.finish, flow.id) == (time, id) && time < Time::MAX {
                return Some((time, slot));
            }
            self.completions.pop();
        }
        None
    }

    fn remove(&mut self, slot: u32) {
        self.changed_links
            .extend(self.table.flow(slot).path.into_iter().flatten());
        self.table.remove(self.now, slot);
    }

    /// Sets the rate of a link. An unused link is ignored, because each new flow supplies its
    /// rates.
    fn set_rate(&mut self, link: LinkId, rate: Option<u64>) {
        let Some(slot) = self.table.link(link) else {
            return;
        };
        let link = &mut self.table.links[slot as usize];
        if link.rate != rate {
            link.rate = rate;
            link.is_full = rate.is_some();
            // A flow that loses its only limit cannot be found through the limited links.
            self.changed_flows.extend(&link.flows);
        }
    }

    /// Removes stale entries once they outnumber the others.
    fn remove_stale(&mut self) {
        if self.completions.len() > 64 + 2 * self.len() {
            let table = &self.table;
            self.completions.retain(|Reverse((time, id, slot))| {
                (table.flow(*slot).finish, table.flow(*slot).id) == (*time, *id)
            });
        }
    }
}
