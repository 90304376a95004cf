//! Validates the constraints that a scenario's types cannot express.
//!
//! Each rule names its table and key, so that the error can point at the line. Rules about times
//! catch settings that would silently do nothing, such as a crash scheduled after the end. Rules
//! about peers catch impossible plans, such as a fault for a peer that never exists, or two faults
//! that contradict each other.
//!
//! `scope_size` and `fixed_members` return `None` for what is known only once the run is planned. A
//! fault's `moments` are the start times of its repetitions. `MOST` limits the size of a plan.

mod churn;
mod contradictions;
mod faults;
mod groups;
mod network;
#[cfg(test)]
mod tests;
mod unused;
mod workload;

use std::path::Path;
use std::time::Duration;

use crate::scenario::{LatencySpec, MAX_PEERS, Scenario, ScenarioError, Table};
use crate::units::Span;

impl Scenario {
    /// Validates a scenario that was built or changed by a program, with the same rules as for
    /// parsed text.
    pub fn check(&self) -> Result<(), ScenarioError> {
        check(self)
    }
}

/// Validates `scenario` in the usual order of a file's tables, and returns the first error.
fn check(scenario: &Scenario) -> Result<(), ScenarioError> {
    let rules = Rules { scenario };
    rules.top()?;
    rules.network()?;
    rules.join()?;
    rules.groups()?;
    rules.group_settings()?;
    rules.bootstrap()?;
    rules.nats()?;
    rules.churns()?;
    rules.workloads()?;
    scenario.registry_entry().check(scenario)?;
    rules.faults()?;
    scenario.check_model()
}

/// Checks that the paths of contents, traces and the latency table exist.
pub(crate) fn check_paths(scenario: &Scenario) -> Result<(), ScenarioError> {
    let rules = Rules { scenario };
    for (i, content) in scenario.content.iter().enumerate() {
        content
            .path
            .iter()
            .try_for_each(|path| rules.path(Table::nth("content", i), "path", path))?;
    }
    if let LatencySpec::Matrix { path } = &scenario.network.latency {
        rules.path(Table::only("network"), "latency", path)?;
    }
    for (table, key, path) in scenario.trace_paths() {
        rules.path(table, key, path)?;
    }
    Ok(())
}

/// The validation rules, applied to one scenario.
pub(crate) struct Rules<'a> {
    pub(crate) scenario: &'a Scenario,
}

impl Rules<'_> {
    fn top(&self) -> Result<(), ScenarioError> {
        let peers = self.scenario.peers;
        self.require(peers <= MAX_PEERS, Table::TOP, "peers", || {
            format!("{peers} peers are too many: allowed is 0 to {MAX_PEERS}")
        })?;
        self.times(
            Table::only("phases"),
            &[("initialisation", self.scenario.phases.initialisation)],
        )?;
        let watch = self.scenario.watch.unwrap_or_default();
        let at = |key, is_valid, message: &str| {
            self.require(is_valid, Table::only("watch"), key, || message.to_owned())
        };
        at(
            "load",
            watch.load || watch.contacts,
            "without load and contacts there is nothing to watch: leave [watch] out",
        )?;
        at(
            "enough",
            watch.enough > 0,
            "enough must be 1 or more: it is the number of contacts that a peer needs",
        )
    }

    /// Checks that the sum of `spans` does not exceed the run's duration.
    pub(crate) fn times(
        &self,
        table: Table<'_>,
        spans: &[(&str, Span)],
    ) -> Result<(), ScenarioError> {
        let end = spans
            .iter()
            .fold(Duration::ZERO, |sum, (_, span)| sum.saturating_add(span.0));
        self.within_run(table, spans[0].0, end)
    }

    /// Checks `join.within`. It has its own message because the default is too long for a short
    /// scenario, and then there is no line to point at.
    fn join(&self) -> Result<(), ScenarioError> {
        let within = self.scenario.join.within.0;
        let duration = self.scenario.duration.0;
        self.require(within <= duration, Table::only("join"), "within", || {
            format!(
                "peers join within {within:?}, but the scenario's duration is {duration:?}: raise \
                 `duration` or lower `join.within`"
            )
        })
    }

    fn within_run(&self, table: Table<'_>, key: &str, end: Duration) -> Result<(), ScenarioError> {
        let duration = self.scenario.duration.0;
        self.require(end <= duration, table, key, || {
            format!("this would end at {end:?}, after the scenario's duration of {duration:?}")
        })
    }

    fn path(&self, table: Table<'_>, key: &str, path: &Path) -> Result<(), ScenarioError> {
        let path = self.scenario.resolve(path);
        let message = || {
            format!(
                "there is no {}: paths start at the folder of the scenario file",
                path.display()
            )
        };
        self.require(path.exists(), table, key, message)
    }

    /// Fails with `message`, located at `key` of `table`, unless `is_valid`.
    pub(crate) fn require(
        &self,
        is_valid: bool,
        table: Table<'_>,
        key: &str,
        message: impl FnOnce() -> String,
    ) -> Result<(), ScenarioError> {
        if is_valid {
            Ok(())
        } else {
            Err(self.scenario.origin.error(table, key, message()))
        }
    }
}
