//! Rules for reusing stored runs.
//!
//! Two versions may simulate one scenario and seed differently, so a comparison takes all its runs
//! from one version. A report can be made from a finished experiment of any version. An unfinished
//! one of another version cannot be continued, and starts again.

use std::collections::BTreeSet;

use super::{Experiment, ExperimentError, Row, Shard};

/// The version that makes new runs.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

impl Experiment {
    /// Returns another version of Peerglass for which `rows` has every run of this experiment. Of
    /// several such versions, returns the one stored last. Returns `None` if `rows` also has every
    /// run for the current version.
    #[must_use]
    pub fn made_by_other<'a>(&self, rows: &'a [Row]) -> Option<&'a str> {
        let mut seen = BTreeSet::from([VERSION]);
        let versions = rows.iter().rev().map(|row| row.engine.as_str());
        let others: Vec<&str> = versions.filter(|version| seen.insert(version)).collect();
        if others.is_empty() {
            return None;
        }
        let known: BTreeSet<_> = rows.iter().map(Row::key).collect();
        let hashes = self.identities();
        let is_complete = |version: &str| {
            let mut trials = self.trials(Shard::WHOLE);
            trials.all(|(variant, seed)| known.contains(&(version, &hashes[variant], seed)))
        };
        let other = others.into_iter().find(|version| is_complete(version));
        other.filter(|_| !is_complete(VERSION))
    }

    /// Checks that stored runs contribute to this experiment. Some may belong to other experiments.
    ///
    /// # Errors
    ///
    /// Returns the reason if none of the runs belongs to this experiment.
    pub fn check_kept(&self, rows: &[Row]) -> Result<(), String> {
        let hashes = self.identities();
        let mut known = rows.iter().filter(|row| hashes.contains(&row.scenario));
        if rows.is_empty()
            || known.clone().any(|row| row.engine == VERSION)
            || self.made_by_other(rows).is_some()
        {
            return Ok(());
        }
        Err(match known.next() {
            Some(row) => format!(
                "version {} made only a part of the experiment, and this version ({VERSION}) \
                 cannot complete it, because its runs may differ",
                row.engine
            ),
            None => "they are of another scenario, or this one was changed since, or a file that \
                     it names"
                .to_owned(),
        })
    }

    pub(super) fn check_one_version(&self, rows: &[Row]) -> Result<(), ExperimentError> {
        let Some([one, other]) = rows.windows(2).find(|two| two[0].engine != two[1].engine) else {
            return Ok(());
        };
        let file = self.variants.first().map(|one| &one.scenario.origin.file);
        Err(ExperimentError::Meaning {
            file: file.cloned().unwrap_or_default(),
            why: format!(
                "the runs are of versions {} and {}, which may differ: compare the runs of one",
                one.engine, other.engine
            ),
        })
    }
}
