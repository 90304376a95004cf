//! Schedules joins, workloads and faults for any protocol. The result is a `Schedule`, the plan of
//! a run. [`crate::plan`] has the overview.
//!
//! An *outage* is an interval in which a peer is down. A *link rule* applies a fault to the packets
//! from one set of peers to another. A fault's `moments` are the start times of its repetitions,
//! and `spread` spaces events evenly over an interval. `MOST` limits the size of a plan.

mod accomplices;
mod churn;
mod faults;
mod groups;
mod intervals;
mod outages;
mod population;
mod presence;
mod strike;
mod sybils;
#[cfg(test)]
mod tests;
mod trace;
mod workload;

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::Range;
use std::time::Duration;

use peerglass_core::{Key, Peer, Time};

use crate::Scenario;
use crate::interface::PlanError;
use crate::scenario::{FaultSpec, Join, NatKind};
use crate::units::Span;
use intervals::FaultInterval;
use outages::Outages;
use presence::Presence;

pub(crate) use crate::scenario::spread;

pub use churn::MOST;
pub(crate) use churn::{of as distribution_of, traces};
pub(crate) use groups::{Groups, Members, RngStream, rng_for};
pub use strike::{PeerStrike, Strike, Throttle};
pub(crate) use workload::ResolvedWorkload;

/// Scheduled commands, each with its time and its peer.
pub(crate) type Commands<C> = Vec<(Time, Peer, C)>;

/// The plan of a run: all joins, commands and faults. `C` is the protocol's command type.
#[derive(Clone, Debug)]
pub(crate) struct Schedule<C> {
    /// The joins, indexed by peer handle: the scenario's peers, any newcomers, then Sybil peers.
    pub(crate) joins: Vec<Join>,
    /// The commands to issue, each with its time and its peer.
    pub(crate) commands: Commands<C>,
    /// The peers that are behind a NAT.
    pub(crate) nats: Vec<Natted>,
    /// The rates of the peers whose links differ from the network's.
    pub(crate) links: BTreeMap<Peer, Throttle>,
    /// The starts and ends of faults, in the order in which they are applied.
    pub(crate) fault_events: Vec<(Time, Strike)>,
    /// The planned crashes and restarts, for looking up whether a peer is online.
    pub(crate) presence: Presence,
    /// The periods in which each peer is an accomplice, a colluding peer that Byzantine peers name
    /// in their forged responses.
    pub(crate) accomplices: Vec<(Peer, Range<Time>)>,
}

/// A peer behind a NAT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Natted {
    /// The affected peer.
    pub peer: Peer,
    /// The type of NAT.
    pub kind: NatKind,
    /// The idle time after which a mapping expires.
    pub timeout: Duration,
}

impl<C> Schedule<C> {
    /// Plans `scenario` with `seed`.
    ///
    /// `plan_commands` plans the commands. Its result, the protocol's record of them, is returned
    /// with the plan. `content_key` maps a content's name to its position in the key space.
    pub(crate) fn new<O>(
        scenario: &Scenario,
        seed: u64,
        plan_commands: impl FnOnce(&mut Planner<'_>, &mut Commands<C>) -> Result<O, PlanError>,
        content_key: impl Fn(&str) -> Option<Key>,
    ) -> Result<(Self, O), PlanError> {
        let mut planner = Planner::new(scenario, seed);
        let mut commands = Vec::new();
        planner.plan_joins();
        let operations = plan_commands(&mut planner, &mut commands)?;
        let fault_events = planner.plan_fault_events(&content_key)?;
        let schedule = Self {
            accomplices: accomplices::periods(&planner.joins, &fault_events),
            links: planner.links(),
            joins: planner.joins,
            commands,
            nats: planner.nats,
            presence: Presence::of(&fault_events),
            fault_events,
        };
        Ok((schedule, operations))
    }
}

/// A plan under construction. It holds no commands, so it is compiled once for all protocols. `C`
/// is unused, and remains because programs written against a release may name it.
pub struct Planner<'a, C = ()> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) seed: u64,
    pub(crate) groups: Groups,
    joins: Vec<Join>,
    /// The join times of the peers whose group has `arrivals`.
    arrivals: BTreeMap<Peer, Time>,
    nats: Vec<Natted>,
    outages: Outages,
    intervals: Vec<FaultInterval>,
    /// The starts and ends of the faults planned so far, not yet sorted.
    fault_events: Vec<(Time, Strike)>,
    /// The number of link rules so far, which is also the next rule's number.
    rules: u32,
    /// Marks the type parameter that is kept for backward compatibility.
    released: PhantomData<C>,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(scenario: &'a Scenario, seed: u64) -> Self {
        Self {
            scenario,
            seed,
            groups: Groups::new(scenario, seed),
            joins: Vec::new(),
            arrivals: BTreeMap::new(),
            nats: Vec::new(),
            outages: Outages::default(),
            intervals: Vec::new(),
            fault_events: Vec::new(),
            rules: 0,
            released: PhantomData,
        }
    }

    /// Assigns NATs. If several `[[nat]]` tables select a peer, the last one applies.
    fn plan_nats(&mut self) {
        for (number, nat) in self.scenario.nat.iter().enumerate() {
            let members = self
                .groups
                .members(&nat.who, &mut rng_for(self.seed, RngStream::Nats, number));
            self.nats.extend(members.iter().map(|peer| Natted {
                peer,
                kind: nat.kind,
                timeout: nat.timeout.0,
            }));
        }
    }

    /// Returns the time at which `peer` joins, or `Time::MAX` for an unknown peer.
    fn joined(&self, peer: Peer) -> Time {
        self.joins
            .get(peer.index())
            .map_or(Time::MAX, |join| join.at)
    }

    /// Returns those of `members` that are the scenario's own and have joined by `at`.
    fn joined_by(&self, members: &Members, at: Span) -> Members {
        let has_joined =
            |peer: &Peer| peer.0 < self.scenario.peers && self.joined(*peer) <= Time::ZERO + at.0;
        Members::List(members.iter().filter(has_joined).collect())
    }

    /// Plans NATs, faults and churn, and returns the fault events sorted by time.
    fn plan_fault_events(
        &mut self,
        content_key: &dyn Fn(&str) -> Option<Key>,
    ) -> Result<Vec<(Time, Strike)>, PlanError> {
        let faults: Vec<FaultSpec> = self.scenario.faults().map(|(_, fault)| fault).collect();
        self.plan_nats();
        self.plan_faults(&faults)?;
        self.plan_sybils(&faults, content_key);
        self.plan_churn()?;
        self.plan_restarts(&faults);
        let end = Time::ZERO + self.scenario.duration.0;
        self.outages.sort();
        intervals::fault_events(
            std::mem::take(&mut self.intervals),
            end,
            &mut self.fault_events,
        );
        let mut fault_events = std::mem::take(&mut self.fault_events);
        self.outages
            .fault_events(|peer| self.joined(peer), end, &mut fault_events);
        strike::sort(&mut fault_events);
        Ok(fault_events)
    }
}
