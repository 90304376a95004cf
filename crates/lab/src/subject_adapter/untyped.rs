//! Validation and reporting code that is not generic over the subject, so it is compiled only once.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use peerglass_core::{Peer, Time};

use crate::outcomes::{Attempt, LookupRow, Route, Status};
use crate::scenario::{Operation, Scenario, ScenarioError, Table};
use crate::subject::{Asked, Ended};
use crate::summary::{Findings, Measure, OperationReport, Quantiles, Report};

/// Returns the protocol's parameters as an inline TOML table.
pub(super) fn parameters_text(scenario: &Scenario) -> Option<String> {
    let table = scenario.protocol.as_ref()?.parameters();
    Some(toml::Value::Table(table.clone()).to_string())
}

/// Rejects the tables that only file sharing has.
pub(super) fn check_tables(scenario: &Scenario, protocol: &str) -> Result<(), ScenarioError> {
    for (name, is_present) in [
        ("kademlia", !scenario.kademlia.is_default()),
        ("content", !scenario.content.is_empty()),
        ("lookup", !scenario.lookup.is_empty()),
    ] {
        if is_present {
            let message = format!(
                "[{name}] is for scenarios that share files, and this one is about `{protocol}`"
            );
            return Err(scenario.origin.error(Table::only(name), "", message));
        }
    }
    Ok(())
}

/// Rejects a workload whose kind is not among `kinds`.
pub(super) fn check_workloads(
    scenario: &Scenario,
    protocol: &str,
    kinds: &[&str],
) -> Result<(), ScenarioError> {
    for (i, workload) in scenario.workload.iter().enumerate() {
        if let Operation::Other(kind) = &workload.what
            && !kinds.contains(&kind.as_str())
        {
            let message = match kinds {
                [] => format!("peers of `{protocol}` accept no requests"),
                _ => format!(
                    "peers of `{protocol}` accept no request `{kind}`: there are {}",
                    kinds.join(", ")
                ),
            };
            return Err(scenario
                .origin
                .error(Table::nth("workload", i), "kind", message));
        }
    }
    Ok(())
}

/// Returns a placeholder report in which every metric is present.
pub(super) fn placeholder_report(
    protocol: &'static str,
    kinds: &[&'static str],
    mut measures: Vec<Measure>,
) -> Findings {
    for measure in &mut measures {
        measure.amount = measure.amount.placeholder();
    }
    let mut operations = BTreeMap::<_, OperationReport>::new();
    for kind in kinds {
        operations.entry(*kind).or_default().seconds = Some(Quantiles::default());
    }
    Findings::Other(Box::new(Report {
        protocol,
        operations,
        measures,
        ..Report::default()
    }))
}

/// Returns the outcome of each operation that began by the end of the `measured` interval.
/// `stays_online` says whether a peer is online from a time until the end.
pub(super) fn attempts(
    asked: &[Asked],
    measured: RangeInclusive<Time>,
    ended: &[(Time, Ended)],
    is_present: &dyn Fn(Peer, Time) -> bool,
    stays_online: &dyn Fn(Peer, Time) -> bool,
) -> Vec<(Asked, Attempt)> {
    // Several peers may report the end of one operation. The first success counts, or else the
    // first failure.
    let mut ends: HashMap<u64, (bool, Time)> = HashMap::new();
    for &(at, Ended { number, well }) in ended {
        let end = (!well, at);
        let known = ends.entry(number).or_insert(end);
        *known = end.min(*known);
    }
    let attempt = |asked: &Asked| {
        let end = ends.get(&asked.number);
        let result = match end {
            Some((false, _)) => Status::Complete,
            None if !is_present(asked.peer, asked.at) => Status::Absent,
            None if stays_online(asked.peer, asked.at) => Status::Running,
            _ => Status::Failed,
        };
        let end = end.map(|(_, at)| *at);
        let from = *measured.start();
        (
            *asked,
            Attempt::new(asked.peer, asked.at, end, result, from),
        )
    };
    let begun = asked.iter().filter(|asked| asked.at <= *measured.end());
    begun.map(attempt).collect()
}

pub(super) fn is_lookup(asked: &Asked) -> bool {
    matches!(asked.kind, "find" | "lookup")
}

/// Returns the rows of the lookups among `attempts`.
pub(super) fn lookups(
    attempts: &[(Asked, Attempt)],
    routes: &BTreeMap<u64, Route>,
) -> Vec<LookupRow> {
    let row = |(asked, attempt): &(Asked, Attempt)| LookupRow {
        attempt: *attempt,
        route: routes.get(&asked.number).copied().unwrap_or_default(),
        ask: Some(asked.number),
    };
    attempts
        .iter()
        .filter(|(asked, _)| is_lookup(asked))
        .map(row)
        .collect()
}

/// Counts the measured operations, by kind.
pub(super) fn operations(attempts: &[(Asked, Attempt)]) -> BTreeMap<&'static str, OperationReport> {
    let mut reports: BTreeMap<&'static str, (OperationReport, Vec<f64>)> = BTreeMap::new();
    for (asked, attempt) in attempts.iter().filter(|(_, attempt)| attempt.measured) {
        let (report, seconds) = reports.entry(asked.kind).or_default();
        report.asked += 1;
        match attempt.result {
            Status::Complete => {
                report.succeeded += 1;
                seconds.extend(attempt.seconds);
            }
            Status::Failed | Status::Down => report.failed += 1,
            Status::Absent => report.absent += 1,
            Status::Running => report.under_way += 1,
        }
    }
    let finish = |(kind, (report, seconds))| {
        let seconds = Quantiles::of(seconds);
        (kind, OperationReport { seconds, ..report })
    };
    reports.into_iter().map(finish).collect()
}
