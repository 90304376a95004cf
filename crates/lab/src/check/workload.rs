//! Validation of the `[[workload]]` keys that all kinds of operation share.

use super::Rules;
use crate::planner::MOST;
use crate::scenario::{Pace, ScenarioError, Table, WorkloadSpec};

impl Rules<'_> {
    pub(super) fn workloads(&self) -> Result<(), ScenarioError> {
        for (i, workload) in self.scenario.workload.iter().enumerate() {
            let table = Table::nth("workload", i);
            self.scope(table, "who", &workload.who)?;
            let from = workload.from.unwrap_or(self.scenario.phases.initialisation);
            let until = workload.until.unwrap_or(self.scenario.duration);
            self.times(table, &[("from", from)])?;
            self.times(table, &[("until", until)])?;
            self.require(from <= until, table, "until", || {
                format!("a workload cannot stop before it begins, at {from}")
            })?;
            workload
                .diurnal
                .iter()
                .try_for_each(|day| self.diurnal(table, day))?;
            self.pace(
                table,
                workload,
                until.0.saturating_sub(from.0).as_secs_f64(),
            )?;
        }
        Ok(())
    }

    /// Checks that the interval is positive, and that the operations expected in `seconds` fit in a
    /// plan.
    fn pace(
        &self,
        table: Table<'_>,
        workload: &WorkloadSpec,
        seconds: f64,
    ) -> Result<(), ScenarioError> {
        let (key, operations) = match workload.pace {
            Pace::Poisson(rate) => ("rate", rate.0 * seconds),
            Pace::Every(every) => {
                self.require(!every.is_zero(), table, "every", || {
                    "`every`, the interval between operations, must be above zero".into()
                })?;
                ("every", seconds / every.0.as_secs_f64())
            }
            Pace::Count(count) => ("count", f64::from(count)),
        };
        self.require(operations <= MOST as f64 / 2.0, table, key, || {
            format!(
                "this would be about {operations:.0} operations: allowed are up to {}",
                MOST / 2
            )
        })
    }
}
