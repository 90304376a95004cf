//! The replay of a history that has no run. Hundreds of clients do not fit one diagram, so it shows
//! the operations of the first anomaly and the nearest others on the same key.

use std::collections::BTreeSet;

use peerglass_history::{History, Operation, Verdict};
use peerglass_trace::internal::{Bar, ReplayExt};
use peerglass_trace::replay::Replay;

/// The maximum numbers of operations and clients shown, unless the anomaly itself has more.
const MAX_OPERATIONS: usize = 20;
const MAX_PROCESSES: usize = 8;

/// Returns the replay of a history, in which the operations of its first anomaly are marked.
#[must_use]
pub fn history_replay(title: &str, history: &History, verdict: &Verdict) -> Replay {
    let all = history.operations();
    let shown: Vec<_> = excerpt(all, verdict)
        .into_iter()
        .map(|index| &all[index])
        .collect();
    let events = shown.iter().flat_map(|it| [Some(it.start), it.end]);
    let events = Vec::from_iter(events.flatten().collect::<BTreeSet<_>>());
    let number = |position| events.partition_point(|it| *it <= position) as u64;
    let bar = |operation: &&Operation| {
        let mut bar = Bar::default();
        (bar.process, bar.name) = (operation.process, operation.label.clone());
        (bar.call, bar.start) = (operation.call(), number(operation.start));
        bar.end = operation.end.map(|end| (number(end), operation.answer()));
        bar
    };
    let bars: Vec<_> = shown.iter().map(bar).collect();
    let warning = (bars.len() < all.len())
        .then(|| format!("This shows {} of the {} operations.", bars.len(), all.len()));
    let mut replay = Replay::of_history(title, &bars, warning.into_iter().collect());
    if let Some(anomaly) = verdict.anomalies().first() {
        replay.add_violation(&anomaly.explanation);
    }
    replay
}

fn excerpt(all: &[Operation], verdict: &Verdict) -> BTreeSet<usize> {
    let named = verdict.anomalies().first().map(|it| &it.operations[..]);
    let named = named.unwrap_or_default().iter().copied();
    let mut shown: BTreeSet<_> = named.filter(|it| *it < all.len()).collect();
    let mut processes: BTreeSet<_> = shown.iter().map(|it| all[*it].process).collect();
    let keys: Vec<_> = shown.iter().map(|it| &all[*it].key).collect();
    let is_relevant = |it: &usize| keys.is_empty() || keys.contains(&&all[*it].key);
    let centre = shown.last().copied().unwrap_or(0);
    let mut others: Vec<_> = (0..all.len()).filter(is_relevant).collect();
    others.sort_by_cached_key(|it| it.abs_diff(centre));
    for index in others {
        if shown.len() >= MAX_OPERATIONS {
            break;
        }
        if processes.len() < MAX_PROCESSES || processes.contains(&all[index].process) {
            processes.insert(all[index].process);
            shown.insert(index);
        }
    }
    shown
}
