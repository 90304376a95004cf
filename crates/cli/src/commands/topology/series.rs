//! A time series of topology metrics, computed in one pass over the records.

use std::time::Duration;

use peerglass_archive::internal::RecordedExt;
use peerglass_core::Time;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::topology::Topology;
use peerglass_trace::topology::measures::Measured;
use serde::Serialize;

use super::{across, contacts, until};
use crate::failure::{Code, Failure};
use crate::output::Output;
use crate::recording::{Recorded, filter};

/// The number of source peers for path measurements in each sample.
const SOURCES: usize = 100;
/// The maximum number of samples.
const MAX_SAMPLES: u64 = 100_000;

/// The topology at an instant.
#[derive(Serialize)]
struct Sample {
    t_ns: u64,
    up: usize,
    contacts: usize,
    /// The number of contacts that cross a partition, while there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    across: Option<usize>,
    /// The mean number of contacts per peer, counting only peers that are up.
    mean_degree: f64,
    components: usize,
    largest_component: usize,
    mean_path: f64,
    clustering: f64,
    /// The fraction of the slots of ideal Kademlia tables that are filled, if the keys are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    completeness: Option<f64>,
    connections: usize,
    transfers: usize,
}

const NAMES: [&str; 12] = [
    "time s",
    "up",
    "contacts",
    "across",
    "degree",
    "parts",
    "largest",
    "hops",
    "clustering",
    "tables %",
    "connections",
    "transfers",
];

impl Sample {
    fn of(topology: &Topology, graph: &mut Measured, at: Time) -> Self {
        let measures = graph.measures();
        Self {
            t_ns: at.as_nanos(),
            up: topology.up(),
            contacts: topology.contacts(),
            across: across(topology),
            mean_degree: measures.out_degree.1,
            components: measures.components,
            largest_component: measures.largest,
            mean_path: measures.mean_path,
            clustering: measures.clustering,
            completeness: measures.completeness,
            connections: topology.connections().count(),
            transfers: topology.transfers().count(),
        }
    }

    fn text(&self) -> String {
        let tables = self
            .completeness
            .map_or_else(|| "-".to_owned(), |share| format!("{:.1}", share * 100.0));
        let across = self
            .across
            .map_or_else(|| "-".to_owned(), |links| links.to_string());
        format!(
            "{:>12.3} {:>9} {:>11} {across:>8} {:>9.2} {:>9} {:>9} {:>7.2} {:>10.3} {tables:>8} {:>12} {:>10}",
            Time::from_nanos(self.t_ns).as_secs_f64(),
            self.up,
            self.contacts,
            self.mean_degree,
            self.components,
            self.largest_component,
            self.mean_path,
            self.clustering,
            self.connections,
            self.transfers
        )
    }
}

/// Shows the topology at each multiple of `every`, from the first record on. In a partial run, the
/// intervals count from the start of the window.
pub(super) fn show(
    recorded: &Recorded,
    at: Option<Time>,
    overlay: Option<&str>,
    every: Duration,
    output: Output,
) -> Result<(), Failure> {
    let failure = |why: String| Failure::new(Code::Usage, "follow the topology", why);
    let step = u64::try_from(every.as_nanos())
        .ok()
        .filter(|step| *step > 0)
        .ok_or_else(|| failure("--every must be greater than zero".to_owned()))?;
    at.map_or(Ok(()), |at| recorded.check_time(at))?;
    if !output.json {
        let [
            time,
            up,
            contacts,
            across,
            degree,
            parts,
            largest,
            hops,
            clustering,
            tables,
            connections,
            transfers,
        ] = NAMES;
        output.line(format_args!(
            "{time:>12} {up:>9} {contacts:>11} {across:>8} {degree:>9} {parts:>9} {largest:>9} \
             {hops:>7} {clustering:>10} {tables:>8} {connections:>12} {transfers:>10}"
        ))?;
    }
    let mut topology = match overlay {
        Some(overlay) => Topology::new().following(overlay),
        None => Topology::new(),
    };
    let mut graph = contacts(recorded, overlay, SOURCES);
    let (window, index_blocks) = match recorded {
        Recorded::Stored(stored) => (
            peerglass_runs::internal::recorded_times(stored),
            stored.index_blocks(&format!("seq >= 0{}", until(at)))?,
        ),
        Recorded::Live(_) => Default::default(),
    };
    let mut next = window.map(|[start, _]| start.as_nanos());
    let mut shown = 0;
    let kinds = filter(&format!(
        "kind in {{up, down, step, link_up, link_down, fault}}{}",
        until(at)
    ));
    recorded.each(kinds.as_ref(), |row| {
        let time = row.time().as_nanos();
        // A real node's times count from 1970: the first instant is that of its first record.
        let due = next.get_or_insert(time - time % step);
        while *due < time {
            report(&topology, &mut graph, Time::from_nanos(*due), output)?;
            *due += step;
            shown += 1;
            if shown > MAX_SAMPLES {
                return Err(failure(format!(
                    "that gives more than {MAX_SAMPLES} instants: use a longer interval"
                )));
            }
        }
        // Steps about a root or index block must not enter the topology. It cannot recognize them
        // here, because `each` omits the contents of records.
        if !index_blocks.contains(&row.seq())
            && let Some(change) = topology.add(row)
        {
            graph.follow(change, &topology);
        }
        Ok(())
    })?;
    report(&topology, &mut graph, topology.now(), output)
}

fn report(
    topology: &Topology,
    graph: &mut Measured,
    at: Time,
    output: Output,
) -> Result<(), Failure> {
    let sample = Sample::of(topology, graph, at);
    output.item(&sample, sample.text())
}
