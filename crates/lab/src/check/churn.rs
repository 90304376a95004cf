//! Validation of `[churn]`.

use std::time::Duration;

use super::Rules;
use crate::planner::MOST;
use crate::scenario::{
    ChurnSpec, DistributionSpec, DiurnalSpec, ScenarioError, Start, Table, scope_size,
};

impl Rules<'_> {
    pub(super) fn churns(&self) -> Result<(), ScenarioError> {
        self.scenario
            .churn
            .iter()
            .enumerate()
            .try_for_each(|(i, churn)| self.churn(Table::nth("churn", i), churn))
    }

    fn churn(&self, table: Table<'_>, churn: &ChurnSpec) -> Result<(), ScenarioError> {
        self.scope(table, "who", &churn.who)?;
        self.require(
            churn.downtime.is_some() != churn.interarrival.is_some(),
            table,
            "downtime",
            || {
                "churn needs either downtime, how long a peer is down, or interarrival, how long \
             until the next peer rejoins, and not both"
                    .into()
            },
        )?;
        let others = [
            ("downtime", &churn.downtime),
            ("interarrival", &churn.interarrival),
        ];
        let named = [("session", &churn.session)].into_iter().chain(
            others
                .into_iter()
                .filter_map(|(key, spec)| Some((key, spec.as_ref()?))),
        );
        for (key, spec) in named {
            self.distribution(table, key, spec, churn.start)?;
        }
        let from = self.scenario.churn_from(churn);
        let until = churn.until.unwrap_or(self.scenario.duration);
        self.times(table, &[("from", from)])?;
        self.times(table, &[("until", until)])?;
        self.require(from <= until, table, "until", || {
            format!("churn cannot stop before it begins, at {from}")
        })?;
        churn
            .diurnal
            .iter()
            .try_for_each(|day| self.diurnal(table, day))?;
        self.check_size(table, churn, until.0.saturating_sub(from.0))
    }

    pub(super) fn diurnal(&self, table: Table<'_>, day: &DiurnalSpec) -> Result<(), ScenarioError> {
        self.require(!day.period.is_zero(), table, "diurnal", || {
            "the diurnal `period` must be above zero".into()
        })
    }

    pub(super) fn distribution(
        &self,
        table: Table<'_>,
        key: &str,
        spec: &DistributionSpec,
        start: Start,
    ) -> Result<(), ScenarioError> {
        let at =
            |is_valid, message: &str| self.require(is_valid, table, key, || message.to_owned());
        match *spec {
            DistributionSpec::Constant { value } => {
                at(!value.is_zero(), "a length must be above zero")
            }
            DistributionSpec::Exponential { mean } => {
                at(!mean.is_zero(), "the mean must be above zero")
            }
            DistributionSpec::Weibull { shape, scale } => at(
                (0.1..=20.0).contains(&shape) && !scale.is_zero(),
                "a Weibull distribution needs a shape of 0.1 to 20 and a scale above zero",
            ),
            DistributionSpec::Pareto { shape, scale } => {
                at(
                    (0.1..=100.0).contains(&shape) && !scale.is_zero(),
                    "a Pareto distribution needs a shape of 0.1 to 100 and a scale above zero",
                )?;
                let is_valid = shape > 1.0 || start == Start::Fresh;
                at(
                    is_valid,
                    "with a shape of 1 or less the mean is infinite and there is no equilibrium: \
                     write start = \"fresh\"",
                )
            }
            DistributionSpec::Trace { .. } => Ok(()),
        }
    }

    /// Limits the number of sessions, because the whole churn schedule is kept in memory.
    fn check_size(
        &self,
        table: Table<'_>,
        churn: &ChurnSpec,
        duration: Duration,
    ) -> Result<(), ScenarioError> {
        let members =
            f64::from(scope_size(self.scenario, &churn.who).unwrap_or(self.scenario.peers));
        let mean = |spec: &DistributionSpec| crate::planner::distribution_of(spec).mean();
        let cycles = match (&churn.downtime, &churn.interarrival) {
            (Some(downtime), _) => {
                members * duration.as_secs_f64() / (mean(&churn.session) + mean(downtime))
            }
            (None, Some(gap)) => duration.as_secs_f64() / mean(gap) + members,
            (None, None) => 0.0,
        };
        self.require(cycles <= MOST as f64 / 2.0, table, "session", || {
            format!(
                "peers would come and go about {cycles:.0} times, more than {}: make sessions \
                     longer or the run shorter",
                MOST / 2
            )
        })
    }
}
