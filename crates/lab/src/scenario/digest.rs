//! The digest of a scenario, and the [`Canonical`] text of each of its parts.

use peerglass_check::Partitions;
use peerglass_core::Key;

use super::order::{Happens, Turn};
use super::population::Arrivals;
use super::{
    BandwidthSpec, Behaviour, BlockOrder, ChurnSpec, ContentSpec, CrashSpec, DiskState,
    DistributionSpec, DiurnalSpec, Fault, FaultSpec, GroupSettings, GroupSpec, Item, JoinSpec,
    KademliaSpec, LatencySpec, Lie, LinkFaultSpec, LookupSpec, LossSpec, Model, NatKind, NatSpec,
    Near, NetworkSpec, Operation, Origin, Pace, PeerFaultSpec, PeerRange, PhasesSpec,
    PopularitySpec, Population, ProtocolSpec, ReorderSpec, Scenario, Scope, SpreadSpec, Start,
    Transport, WorkloadSpec,
};
use crate::canonical::{Canonical, canonical, literals, record, tuple};
use crate::expect::Expectation;
use crate::units::{Frequency, Rate, Share, Size, Skew, Span};
use crate::watch::WatchSpec;

impl Scenario {
    /// Returns a hexadecimal digest of the scenario as it will be run. Equal digests give equal
    /// records for the same version and seed.
    #[must_use]
    pub fn hash(&self) -> String {
        Key::of(self.canonical().as_bytes()).to_string()
    }
}

canonical! {
    Arrivals as "Arrivals" { rate, from };
    ChurnSpec as "ChurnSpec" { who, session, downtime, interarrival, from, until, start, keep_state,
        diurnal };
    ContentSpec as "ContentSpec" { name, path, size, publishers, publishers_from, publish_at,
        fetchers, fetchers_from, fetch_at, fetch_within, reshare, swarm, order };
    CrashSpec as "CrashSpec" { at, within, fraction };
    DiurnalSpec as "DiurnalSpec" { period, amplitude, peak };
    Expectation as "Expectation" { that, hint };
    FaultSpec as "FaultSpec" { at, within, lasting, every, times, what };
    Frequency as "Frequency"(a);
    GroupSettings as "GroupSettings" { up, down, arrivals, seed_for };
    GroupSpec as "GroupSpec" { name, members };
    JoinSpec as "JoinSpec" { within, contacts, random };
    KademliaSpec as "KademliaSpec" { k, alpha, disjoint_paths };
    LookupSpec as "LookupSpec" { count, at, within };
    NatSpec as "NatSpec" { kind, who, timeout };
    NetworkSpec as "NetworkSpec" { latency, spread, jitter, loss, duplicate, reorder, corrupt, up,
        down, buffer, bandwidth };
    PeerRange as "PeerRange" { from, to };
    PhasesSpec as "PhasesSpec" { initialisation };
    PopularitySpec as "PopularitySpec" { exponent, items, size };
    Population as "Population" { groups, bootstrap };
    Rate as "Rate"(a);
    ReorderSpec as "ReorderSpec" { share, within };
    Scenario as "Scenario" { title, lesson, seed, peers, duration, phases, network, nat, kademlia,
        join, group, churn, content, lookup, workload, crash, fault, protocol, expect, watch, origin
        };
    Share as "Share"(a);
    Size as "Size"(a);
    Skew as "Skew"(a);
    Span as "Span"(a);
    Turn as "Turn" { peer, what, from, nth, dice, says };
    WatchSpec as "WatchSpec" { load, contacts, enough };
    WorkloadSpec as "WorkloadSpec" { what, pace, from, until, who, diurnal };
}

canonical! {
    BandwidthSpec: Queue, MaxMin;
    Behaviour: Silent, Delay(a), Replay, Corrupt(a), Equivocate, Lie(a), Drop(a), FreeRide;
    BlockOrder: Sequential, RarestFirst;
    DiskState: Full, Broken, Corrupt;
    DistributionSpec: Constant { value }, Exponential { mean }, Weibull { shape, scale }, Pareto {
        shape, scale }, Trace { path };
    Fault: Peers { who, what }, Links { from, to, what }, Partition { sides, one_way, bridge },
        Swarm { count, near, bits, behaviour };
    Happens: Up, Crash, Ask, Timer, Message, Copy, Loss;
    Item: Content(a), Popular(a);
    LatencySpec: Constant { mean }, Uniform { min, max }, Normal { mean, deviation, min }, LogNormal
        { median, sigma, min }, Plane { across, last_mile }, Cities { detour, last_mile }, Matrix {
        path };
    Lie: Contacts, Values, Providers;
    LinkFaultSpec: Delay(a), Loss(a), Duplicate(a), Corrupt(a);
    LossSpec: Bernoulli(a), GilbertElliott { to_bad, to_good, loss_good, loss_bad };
    NatKind: FullCone, Restricted, PortRestricted, Symmetric;
    Near: Random, Key(a), Content(a);
    Operation: Lookup, Publish(a), Fetch(a), Put(a), Get(a), Other(a);
    Pace: Poisson(a), Every(a), Count(a);
    PeerFaultSpec: Crash { keep_state }, Restart { keep_state }, Freeze, Slow { each }, Clock {
        skew, drift_ppm }, Throttle { up, down }, Disk { state }, Byzantine { behaviour };
    Scope: Group(a), Peers(a), Range(a), Fraction(a, b), Count(a, b);
    SpreadSpec: PerPair, PerPacket;
    Start: Equilibrium, Fresh;
}

impl Canonical for ProtocolSpec {
    fn canonical(&self) -> String {
        match self.order.is_empty() {
            true => tuple(self.name(), &[self.parameters()]),
            false => tuple(self.name(), &[self.parameters(), &self.order]),
        }
    }
}

impl Canonical for Origin {
    /// Omits defaults, so that a new setting changes no earlier digest.
    fn canonical(&self) -> String {
        fn unless_default<T: Canonical + Default + PartialEq>(it: &T) -> Option<&dyn Canonical> {
            (*it != T::default()).then_some(it)
        }
        let settings = [
            unless_default(&self.model),
            unless_default(&self.transport),
            unless_default(&self.resumed),
            unless_default(&self.population),
            unless_default(&self.breaks_ties_by_number),
        ];
        tuple("Origin", &Vec::from_iter(settings.into_iter().flatten()))
    }
}

impl Canonical for Model {
    fn canonical(&self) -> String {
        let fields: [(_, &dyn Canonical); _] = [
            ("fifo", &self.fifo),
            ("permanent_crashes", &self.permanent_crashes),
            ("partitions", &self.partitions),
        ];
        record("Model", &fields)
    }
}

// These enums of other crates are not exhaustive. Their variants are public, and keep their names.
literals!(Partitions, Transport);
