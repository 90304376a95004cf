//! Keys that are valid, but have no effect in the scenario that sets them.
//!
//! They give warnings and not errors, because the variants of an experiment share one file: the
//! `[join] contacts` that a tracker ignores are needed by the DHT that it is compared with.

use crate::interface::Feature;
use crate::scenario::{
    BandwidthSpec, Behaviour, BlockOrder, Fault, Item, JoinSpec, LatencySpec, Lie, MODEL,
    NetworkSpec, Operation, PeerFaultSpec, Scenario, ScenarioError, SpreadSpec, Table, Transport,
};

impl Scenario {
    /// Returns a warning, with file and line, for each key that is set and has no effect in a
    /// simulation.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        texts(&self.unused_keys())
    }

    /// Returns [`Scenario::warnings`] with their positions and messages apart.
    pub(crate) fn unused_keys(&self) -> Vec<ScenarioError> {
        let mut unused = Unused::of(self);
        unused.by_protocol();
        unused.in_network();
        unused.in_contents();
        unused.in_swarms();
        unused.in_groups();
        unused.in_behaviours();
        unused.warnings
    }

    /// Returns the warnings for a run on real peers ([`Scenario::live`]), whose network is not
    /// simulated.
    #[must_use]
    pub fn live_warnings(&self) -> Vec<String> {
        let network = &self.network;
        let default = NetworkSpec::default();
        let mut unused = Unused::of(self);
        unused.by_protocol();
        unused.report(
            Table::only("network"),
            &[
                ("latency", network.latency != default.latency),
                ("spread", network.spread != default.spread),
                ("jitter", network.jitter.is_some()),
                ("duplicate", network.duplicate != default.duplicate),
                ("reorder", network.reorder.is_some()),
                ("corrupt", network.corrupt != default.corrupt),
                ("up", network.up.is_some()),
                ("down", network.down.is_some()),
                ("buffer", network.buffer != default.buffer),
                ("bandwidth", network.bandwidth != default.bandwidth),
                ("transport", self.transport() != Transport::default()),
            ],
            "between real peers only `loss` is simulated",
        );
        unused.in_groups();
        for (i, group) in self.group_settings() {
            let keys = [("up", group.up.is_some()), ("down", group.down.is_some())];
            unused.report(Table::nth("group", i), &keys, "real peers have real links");
        }
        let order = ("order", !self.order().is_empty());
        let why = "the real network decides the order of events";
        unused.report(Table::TOP, &[order], why);
        unused.report(Table::only(MODEL), &[("fifo", self.model().fifo)], why);
        texts(&unused.warnings)
    }
}

fn texts(warnings: &[ScenarioError]) -> Vec<String> {
    warnings.iter().map(ScenarioError::to_string).collect()
}

/// Collects the warnings of one scenario.
struct Unused<'a> {
    scenario: &'a Scenario,
    warnings: Vec<ScenarioError>,
}

impl<'a> Unused<'a> {
    fn of(scenario: &'a Scenario) -> Self {
        let warnings = Vec::new();
        Self { scenario, warnings }
    }

    fn by_protocol(&mut self) {
        let scenario = self.scenario;
        let protocol = self.scenario.registry_entry();
        let name = protocol.name();
        if protocol.ignores(scenario, Feature::Contacts) {
            let join = &scenario.join;
            let default = JoinSpec::default();
            let keys = [
                ("contacts", join.contacts != default.contacts),
                ("random", join.random != default.random),
            ];
            let why = format!("peers of `{name}` join without contacts");
            self.report(Table::only("join"), &keys, &why);
        }
        if protocol.ignores(scenario, Feature::Disk) {
            let why = format!("peers of `{name}` save nothing to disk");
            for (table, fault) in scenario.faults() {
                let is_disk = matches!(peer_fault(&fault.what), Some(PeerFaultSpec::Disk { .. }));
                self.report(table, &[("state", is_disk)], &why);
            }
        }
    }

    fn in_network(&mut self) {
        let network = &self.scenario.network;
        let default = NetworkSpec::default();
        let table = Table::only("network");
        let mut faults = self.scenario.faults();
        let is_throttled = faults.any(|(_, fault)| {
            matches!(
                peer_fault(&fault.what),
                Some(PeerFaultSpec::Throttle { .. })
            )
        });
        if !self.scenario.has_limited_links() && !is_throttled {
            let keys = [
                ("buffer", network.buffer != default.buffer),
                ("bandwidth", network.bandwidth == BandwidthSpec::MaxMin),
            ];
            self.report(table, &keys, "links are unlimited; set `up` or `down`");
        }
        let is_random = matches!(
            network.latency,
            LatencySpec::Uniform { .. }
                | LatencySpec::Normal { .. }
                | LatencySpec::LogNormal { .. }
        );
        let spread = ("spread", network.spread == SpreadSpec::PerPacket);
        if !is_random {
            let why = "this kind of latency is fixed for each pair of peers; set `jitter`";
            self.report(table, &[spread], why);
        }
    }

    fn in_contents(&mut self) {
        let scenario = self.scenario;
        for (i, content) in scenario.content.iter().enumerate() {
            if content.fetchers > 0 {
                continue;
            }
            let fetch = Operation::Fetch(Item::Content(content.name.clone()));
            // The caller of a stepped run may fetch the content later.
            let is_fetched =
                scenario.origin.is_stepped || scenario.workload.iter().any(|it| it.what == fetch);
            let is_rarest_first = content.order == BlockOrder::RarestFirst;
            let keys = [
                ("fetchers_from", !content.fetchers_from.is_all()),
                ("fetch_at", !content.fetch_at.is_zero()),
                ("fetch_within", !content.fetch_within.is_zero()),
                ("reshare", content.reshare && !is_fetched),
                ("swarm", content.swarm && !is_fetched),
                ("order", is_rarest_first && !is_fetched),
                ("resume", scenario.resumes(&content.name) && !is_fetched),
            ];
            let why = "the content has no `fetchers`";
            self.report(Table::nth("content", i), &keys, why);
        }
    }

    /// Reports swarms that have the sequential order only by default. Other protocols than the
    /// built-in one choose their own order.
    fn in_swarms(&mut self) {
        let scenario = self.scenario;
        if !scenario.registry_entry().shares_files() {
            return;
        }
        for (i, content) in scenario.content.iter().enumerate() {
            let table = Table::nth("content", i);
            let fetch = Operation::Fetch(Item::Content(content.name.clone()));
            let has_crowd =
                content.fetchers > 1 || scenario.workload.iter().any(|it| it.what == fetch);
            let lacks_order = content.swarm
                && has_crowd
                && content.order == BlockOrder::Sequential
                && !scenario.origin.has_key(table, "order");
            let message = "`swarm` has no effect on fetchers that begin together: without `order`, \
                           they have no blocks to exchange; set order = \"rarest-first\", or \
                           \"sequential\" to keep the default";
            if lacks_order {
                (self.warnings).push(scenario.origin.error(table, "swarm", message));
            }
        }
    }

    fn in_groups(&mut self) {
        let scenario = self.scenario;
        let has_fetches = scenario.content.iter().any(|it| it.fetchers > 0)
            || (scenario.workload.iter()).any(|it| matches!(it.what, Operation::Fetch(_)));
        for (i, group) in scenario.group_settings() {
            let key = ("seed_for", group.seed_for.is_some() && !has_fetches);
            let why = "the scenario has no downloads; add `fetchers`, or a `fetch` workload";
            self.report(Table::nth("group", i), &[key], why);
        }
    }

    /// Reports Byzantine behaviours that alter only messages which the scenario never causes.
    fn in_behaviours(&mut self) {
        let scenario = self.scenario;
        // The caller of a stepped run adds requests of its own.
        if scenario.origin.is_stepped {
            return;
        }
        let has = |is: fn(&Operation) -> bool| scenario.workload.iter().any(|it| is(&it.what));
        // The operations of other protocols are opaque, so any of them may be a search.
        let seeks_content = scenario.content.iter().any(|it| it.fetchers > 0)
            || has(|what| {
                matches!(what, Operation::Fetch(_) | Operation::Other(_)) && !what.is_lookup()
            });
        let lacks_gets = scenario.registry_entry().has_file_workloads()
            && !has(|what| matches!(what, Operation::Get(_)));
        for (table, fault) in scenario.faults() {
            let why = match behaviour(&fault.what) {
                Some(Behaviour::FreeRide | Behaviour::Lie(Lie::Providers)) if !seeks_content => {
                    "no peer requests content; add `fetchers`, or a workload that does"
                }
                Some(Behaviour::Lie(Lie::Values)) if lacks_gets => {
                    "no peer requests a value; add a `get` workload"
                }
                _ => continue,
            };
            self.report(table, &[("behaviour", true)], why);
        }
    }

    /// Adds a warning for each of `keys` that is set.
    fn report(&mut self, table: Table<'_>, keys: &[(&str, bool)], why: &str) {
        for (key, _) in keys.iter().filter(|(_, is_set)| *is_set) {
            let message = format!("`{key}` has no effect: {why}");
            let located = self.scenario.origin.error(table, key, message);
            self.warnings.push(located);
        }
    }
}

fn behaviour(fault: &Fault) -> Option<Behaviour> {
    match (fault, peer_fault(fault)) {
        (Fault::Swarm { behaviour, .. }, _) => *behaviour,
        (_, Some(PeerFaultSpec::Byzantine { behaviour })) => Some(behaviour),
        _ => None,
    }
}

fn peer_fault(fault: &Fault) -> Option<PeerFaultSpec> {
    match fault {
        Fault::Peers { what, .. } => Some(*what),
        _ => None,
    }
}
