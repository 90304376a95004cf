//! [`ToCome`]: the metrics that runs of a scenario will produce, known before they start.
//!
//! `[[expect]]` and `[experiment.measures]` refer to names in a summary that does not exist yet. A
//! typo would otherwise be reported only after the run, or after a night of runs. Every protocol
//! therefore declares what it measures in a scenario (`Adapter::to_come`), and names are validated
//! against that.
//!
//! The message types that a run will send cannot be listed in advance. If a name refers to one, the
//! scenario is run briefly with ten peers. A name that nearly matches one of their metrics is a
//! typo; any other may belong to a rare message.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use peerglass_trace::filter::nearest;
use peerglass_trace::{DropCause, Off};

use crate::formula::{Formula, FormulaError, Numbers};
use crate::scenario::{Scenario, ScenarioError, Table};
use crate::watch::Watched;

/// The maximum number of peers in the trial run that discovers message types.
const TRIAL_PEERS: u32 = 10;
/// The metrics of each message type.
const MESSAGE_METRICS: [&str; 3] = ["sent", "delivered", "bytes"];

/// The names of all metrics that a run of a scenario will have.
pub struct ToCome<'a> {
    scenario: &'a Scenario,
    names: BTreeSet<String>,
    /// The message names seen in the trial run, which is made on first use.
    messages: OnceCell<BTreeSet<String>>,
}

impl<'a> ToCome<'a> {
    /// Lists the metrics of `scenario`.
    #[must_use]
    pub fn of(scenario: &'a Scenario) -> Self {
        let mut summary = scenario.registry_entry().to_come(scenario);
        if let Some(watch) = scenario.watch {
            summary = summary.with(Watched::placeholder(watch));
        }
        let summary = serde_json::to_value(&summary).unwrap_or_default();
        let numbers = Numbers::of(&summary);
        let mut names: BTreeSet<String> = numbers.iter().map(|(name, _)| name.to_owned()).collect();
        names.extend(DropCause::ALL.map(|cause| format!("dropped.{}", cause.name())));
        Self {
            scenario,
            names,
            messages: OnceCell::new(),
        }
    }

    /// Adds the names of metrics that the caller attaches to the results of each run.
    #[must_use]
    pub fn with(mut self, added: &BTreeSet<String>) -> Self {
        self.names.extend(added.iter().cloned());
        self
    }

    /// Checks that `formula` uses only metrics that a run will have.
    ///
    /// # Errors
    ///
    /// Returns the first unknown name, with a suggested correction or the setting that the scenario
    /// lacks.
    pub fn check(&self, formula: &Formula) -> Result<(), FormulaError> {
        formula
            .names()
            .into_iter()
            .try_for_each(|name| self.check_name(name))
    }

    fn check_name(&self, name: &str) -> Result<(), FormulaError> {
        if self.names.contains(name) {
            return Ok(());
        }
        let near = match message_of(name) {
            Some(message) => {
                let seen = self.messages.get_or_init(|| messages(self.scenario));
                if seen.contains(message) {
                    return Ok(());
                }
                let Some(near) = nearest(message, seen.iter().map(String::as_str)) else {
                    return Ok(());
                };
                Some(name.replacen(message, near, 1))
            }
            None => nearest(name, self.names.iter().map(String::as_str)).map(str::to_owned),
        };
        let hint = match (self.lacks(name), near) {
            (Some(lacking), _) => format!(": {lacking}"),
            (None, Some(near)) => format!(", did you mean `{near}`?"),
            (None, None) => String::new(),
        };
        Err(FormulaError::Unknown {
            name: name.to_owned(),
            hint,
        })
    }

    /// Returns the setting that the scenario lacks for metrics of this kind, if any.
    fn lacks(&self, name: &str) -> Option<&'static str> {
        let kind = name.split('.').next()?;
        let has_kind = self.names.iter().any(|known| {
            let rest = known.strip_prefix(kind);
            rest.is_some_and(|rest| rest.starts_with('.'))
        });
        let shares_files = self.scenario.registry_entry().has_file_workloads();
        match kind {
            _ if has_kind => None,
            "watched" => Some("nothing is watched; write `watch = {}` above the first table"),
            "lookups" if shares_files => Some("nobody looks anything up; add a [[lookup]]"),
            "values" if shares_files => {
                Some("nobody puts or gets values; add a [[workload]] with kind = \"put\"")
            }
            "contents" if shares_files => Some("nothing is shared; add a [[content]]"),
            _ => None,
        }
    }
}

/// Extracts `NAME` from a metric such as `messages.NAME.sent`.
fn message_of(name: &str) -> Option<&str> {
    let (message, what) = name.strip_prefix("messages.")?.rsplit_once('.')?;
    MESSAGE_METRICS.contains(&what).then_some(message)
}

/// Returns the names of the messages sent in a trial run with few peers. The set is empty if the
/// scenario cannot start with so few.
fn messages(scenario: &Scenario) -> BTreeSet<String> {
    let mut trial = scenario.clone().with_peers(scenario.peers.min(TRIAL_PEERS));
    trial.watch = None;
    // Disables loss. If every request were lost, the name of its response would look like a typo.
    trial.network.loss = Default::default();
    let seed = trial.seed;
    let Ok(mut run) = trial.start(seed, Box::new(Off), None) else {
        return BTreeSet::new();
    };
    run.run(1, &mut |_| true);
    let totals = run.totals();
    let names = totals.messages().into_iter().map(|(name, _)| name);
    names.map(str::to_owned).collect()
}

impl Scenario {
    /// Checks that every `[[expect]]` uses only metrics that a run will have.
    ///
    /// # Errors
    ///
    /// Returns the first expectation with an unknown metric, with its line.
    pub fn check_expected(&self) -> Result<(), ScenarioError> {
        let to_come = ToCome::of(self);
        for (i, expected) in self.expect.iter().enumerate() {
            let mut sides = expected.that.sides().into_iter();
            sides
                .try_for_each(|side| to_come.check(side))
                .map_err(|why| {
                    let table = Table::nth("expect", i);
                    self.origin.error(table, "that", why.to_string())
                })?;
        }
        Ok(())
    }
}
