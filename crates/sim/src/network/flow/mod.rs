//! [`Flows`]: bulk transfers as flows with a rate, instead of packets.
//!
//! A block of a mebibyte is 700 packets, and a simulation of a swarm moves millions of blocks. What
//! matters of them is when they arrive, and that follows from how the access links are shared: each
//! flow has a rate at any time, and the rates change only when a flow begins or ends. So there are
//! two events for each transfer instead of thousands. Long TCP flows come close to max-min
//! fairness. The caller models queues, and expresses a congestion window as a limit on a flow.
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
//! the bottleneck. Rates are max-min fair (`share`), and computed anew for the flows that a change
//! can reach: those connected with it by links that are full (`rates`). Changes at one instant are
//! computed once. If all links of a swarm are full, a change costs time in proportion to all
//! flows, 0.1 to 0.3 µs for each: ten thousand connected flows in 1 to 3 ms (`engine_cost`
//! measures it).
//!
//! # Exactness
//!
//! Rates are floats, computed in an order that follows from what was asked before: two runs give
//! the same bits. Completions are rounded up to the next nanosecond, so no link is ever faster than
//! it is. Bytes are whole numbers: a flow that completes has delivered exactly what it was to, and
//! one that is cancelled says how many.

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

/// A transfer that is to begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    /// Names it to the caller. No two flows under way have the same.
    pub id: u64,
    /// Who sends.
    pub from: Peer,
    /// Who receives. A transfer of a peer to itself passes no link.
    pub to: Peer,
    /// How much.
    pub bytes: u64,
    /// The sender's uplink in bits a second, `None` without limit. All flows of the link get this
    /// limit from now on.
    pub up: Option<u64>,
    /// The receiver's downlink, likewise.
    pub down: Option<u64>,
}

/// A link that is full, and limits large flows.
#[derive(Clone, Copy)]
pub(crate) struct Bottleneck {
    /// The link's bits a second for each of them.
    pub(crate) share: f64,
}

/// All transfers under way, and how they share the access links.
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
    /// Every change up to here is taken into account.
    now: Time,
    table: Table,
    /// When each flow completes, by id and place, if nothing changes. Entries whose flow completes
    /// at another time by now are void.
    completions: BinaryHeap<Reverse<(Time, u64, u32)>>,
    /// What has completed, in order, and was not asked for yet.
    finished: Vec<u64>,
    /// The places of links whose flows must be given rates before time goes on, and of flows that
    /// may pass no limited link.
    changed_links: Vec<u32>,
    changed_flows: Vec<u32>,
    /// Counts the computations of rates.
    computations: u64,
}

impl Flows {
    /// None.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Begins a transfer. False, and nothing happens, if one of that id is under way.
    ///
    /// Time never goes back: a `now` before the last one that was given counts as that.
    pub fn start(&mut self, now: Time, flow: Flow) -> bool {
        self.start_limited(now, flow, None)
    }

    /// Like [`Flows::start`], for a transfer that takes at most `limit` bits a second.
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
        let place = self.table.insert(self.now, id, bytes, links);
        self.table.flows[place as usize].limit = limit;
        for (link, rate) in links.into_iter().flatten().zip([up, down]) {
            self.set_rate(link, rate);
        }
        self.changed_flows.push(place);
        true
    }

    /// When the next transfer completes, if nothing changes before. `None` if none will.
    pub fn next_completion(&mut self) -> Option<Time> {
        if !self.finished.is_empty() {
            return Some(self.now);
        }
        self.settle();
        self.next().map(|(time, _)| time)
    }

    /// Which transfers have completed up to and including `now`, in the order in which they did,
    /// each once.
    pub fn complete(&mut self, now: Time) -> Vec<u64> {
        self.run(now.max(self.now));
        core::mem::take(&mut self.finished)
    }

    /// Ends a transfer before its time: one of its peers is gone, or it is no longer wanted. Gives
    /// how many bytes have been delivered, or `None` if it is not under way.
    pub fn cancel(&mut self, now: Time, id: u64) -> Option<u64> {
        self.advance(now);
        let delivered = self.delivered(self.now, id)?;
        self.remove(self.table.find(id)?);
        Some(delivered)
    }

    /// Gives the access of `peer` other limits in bits a second, `None` for none, from now on.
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
        self.settle();
        let Some(link) = self.table.link(link) else {
            return;
        };
        let link = &self.table.links[link as usize];
        let Some(rate) = link.rate else { return };
        for place in &link.flows {
            let flow = &mut self.table.flows[*place as usize];
            flow.pause(self.now, 8.0 * bytes as f64 / rate as f64);
            (self.completions).push(Reverse((flow.finish, flow.id, *place)));
        }
        self.forget_void();
    }

    /// Returns whether a link was full when rates were last computed, with flows of more than
    /// `bytes` among its own.
    pub(crate) fn bottleneck(&self, link: LinkId, bytes: u64) -> Option<Bottleneck> {
        let link = &self.table.links[self.table.link(link)? as usize];
        let rate = link.rate.filter(|_| link.was_full)?;
        let flows = link.flows.iter().map(|place| self.table.flow(*place));
        let large = flows.filter(|flow| flow.bytes > bytes).count();
        (large > 0).then(|| Bottleneck {
            share: rate as f64 / large as f64,
        })
    }

    /// The transfers that `peer` sends or receives, in the order of their ids.
    #[must_use]
    pub fn of(&self, peer: Peer) -> Vec<u64> {
        let links = [Direction::Up, Direction::Down]
            .into_iter()
            .filter_map(|direction| self.table.link((peer, direction)));
        let mut ids: Vec<u64> = links
            .flat_map(|link| &self.table.links[link as usize].flows)
            .map(|place| self.table.flow(*place).id)
            .collect();
        ids.sort_unstable();
        ids
    }

    /// The rate of a transfer in bits a second, infinite without any limit. `None` if it is not
    /// under way.
    pub fn rate(&mut self, id: u64) -> Option<f64> {
        self.settle();
        self.table.find(id).map(|place| self.table.flow(place).rate)
    }

    /// How many bytes of a transfer have been delivered by `now`, if nothing changes before. `None`
    /// if it is not under way.
    #[must_use]
    pub fn delivered(&self, now: Time, id: u64) -> Option<u64> {
        let flow = self.table.flow(self.table.find(id)?);
        // Cut off at the whole: rounding must not deliver what was not sent.
        Some(flow.bytes - ((flow.left(now) / 8.0).ceil() as u64).min(flow.bytes))
    }

    /// How many transfers are under way.
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Whether none is under way.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Lets time go on to `now`. At one and the same instant nothing is computed: more may change.
    fn advance(&mut self, now: Time) {
        if now > self.now {
            self.run(now);
        }
    }

    /// Lets everything complete that does up to `now`, one instant after another: each completion
    /// makes others faster.
    fn run(&mut self, now: Time) {
        self.settle();
        while let Some((time, _)) = self.next().filter(|(time, _)| *time <= now) {
            self.now = self.now.max(time);
            while let Some((_, place)) = self.next().filter(|(other, _)| *other == time) {
                self.finished.push(self.table.flow(place).id);
                self.remove(place);
            }
            // At the last instant more may change: the rates are computed when somebody asks for
            // them.
            if time < now {
                self.settle();
            }
        }
        self.now = now;
    }

    /// The next flow to complete and its place, once void entries are gone.
    fn next(&mut self) -> Option<(Time, u32)> {
        while let Some(Reverse((time, id, place))) = self.completions.peek().copied() {
            let flow = self.table.flow(place);
            if (flow.finish, flow.id) == (time, id) && time < Time::MAX {
                return Some((time, place));
            }
            self.completions.pop();
        }
        None
    }

    fn remove(&mut self, place: u32) {
        self.changed_links
            .extend(self.table.flow(place).path.into_iter().flatten());
        self.table.remove(self.now, place);
    }

    /// Nothing happens to a link that nothing passes: who starts a flow says what it has.
    fn set_rate(&mut self, link: LinkId, rate: Option<u64>) {
        let Some(place) = self.table.link(link) else {
            return;
        };
        let link = &mut self.table.links[place as usize];
        if link.rate != rate {
            link.rate = rate;
            link.is_full = rate.is_some();
            // Those that lose their only limit are not found by way of limited links.
            self.changed_flows.extend(&link.flows);
        }
    }

    /// Throws void entries away when they are more than the others.
    fn forget_void(&mut self) {
        if self.completions.len() > 64 + 2 * self.len() {
            let table = &self.table;
            self.completions.retain(|Reverse((time, id, place))| {
                (table.flow(*place).finish, table.flow(*place).id) == (*time, *id)
            });
        }
    }
}
