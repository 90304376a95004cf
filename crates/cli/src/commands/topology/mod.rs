//! `peerglass topology`: the peers and their links at a given time of a recorded run.
//!
//! A link is a connection, a block transfer, or a *contact*: an entry in a peer's routing table.

mod series;

use std::collections::BTreeMap;
use std::path::Path;

use peerglass_core::{Key, KeySeed, Peer, Time};
use peerglass_files::internal::ErrorExt;
use peerglass_trace::Source;
use peerglass_trace::export::ExportError;
use peerglass_trace::internal::TopologyExt;
use peerglass_trace::topology::draw::{Drawing, History};
use peerglass_trace::topology::graph::Graph;
use peerglass_trace::topology::measures::{Measured, Measures};
use peerglass_trace::topology::{Link, Topology};
use serde::Serialize;

use crate::args::{GraphFormat, TopologyArgs};
use crate::destination::Destination;
use crate::failure::{Code, Failure};
use crate::output::{Output, count, name};
use crate::recording::{self, Recorded};

/// The maximum number of source peers for path measurements. A thousand give the mean of a large
/// network to within about one percent.
const SOURCES: usize = 1000;

/// Runs the command.
pub(crate) fn run(args: &TopologyArgs, output: Output) -> Result<(), Failure> {
    let recorded = Recorded::open(&args.run)?;
    let at = args.at.map(|at| recorded.time_at(at)).transpose()?;
    if let Some(every) = args.every {
        let overlay = args.protocol.as_deref();
        return series::show(&recorded, at, overlay, every.0, output);
    }
    if let Some(format) = args.format {
        let options = GraphOptions {
            at,
            overlay: args.protocol.as_deref(),
            betweenness: args.betweenness,
        };
        return export(&recorded, format, &options, args.out.as_deref());
    }
    let (topology, _) = build(
        &recorded,
        at,
        Topology::new(),
        args.protocol.as_deref(),
        false,
    )?;
    let mut others = Vec::new();
    if args.protocol.is_none() {
        for other in topology.others() {
            others.push(build(&recorded, at, Topology::new(), Some(other), false)?.0);
        }
    }
    let betweenness = args.betweenness.map(|_| Betweenness::of(&topology));
    show(
        (&topology, at),
        &others,
        &recorded,
        betweenness.as_ref().zip(args.betweenness),
        output,
    )
}

/// The options of a graph export.
#[derive(Default)]
pub(crate) struct GraphOptions<'a> {
    /// The time of the graph. Default: the end of the run.
    pub(crate) at: Option<Time>,
    /// The protocol whose contacts are drawn. Default: the first that has any.
    pub(crate) overlay: Option<&'a str>,
    /// If set, include each peer's betweenness centrality where the format supports it.
    pub(crate) betweenness: Option<usize>,
}

/// Writes the graph for another program, into a file or to standard output.
pub(crate) fn export(
    recorded: &Recorded,
    format: GraphFormat,
    options: &GraphOptions<'_>,
    out: Option<&Path>,
) -> Result<(), Failure> {
    // Only these formats include the traffic on a link.
    let traffic = matches!(format, GraphFormat::Graphml | GraphFormat::Json);
    let topology = if traffic {
        Topology::with_traffic()
    } else {
        Topology::new()
    };
    let with_history = format == GraphFormat::Gexf;
    let (mut topology, history) = build(
        recorded,
        options.at,
        topology,
        options.overlay,
        with_history,
    )?;
    if format == GraphFormat::Dot && !topology.has_links() {
        // A protocol without contacts, such as Raft, is drawn by its messages.
        (topology, _) = build(recorded, options.at, Topology::with_traffic(), None, false)?;
    }
    let betweenness = options.betweenness.map(|_| Betweenness::of(&topology));
    let doing = || {
        out.map_or_else(
            || "write the graph".to_owned(),
            |path| format!("write {}", name(path)),
        )
    };
    let mut writer = Destination::open(out, recorded)?;
    let key = keys_of(recorded).map(|keys| move |peer| keys.key(peer));
    let key = key.as_ref().map(|key| key as &dyn Fn(Peer) -> Key);
    let betweenness = betweenness.as_ref().map(|centrality| &centrality.paths);
    let drawing = Drawing {
        topology: &topology,
        header: recorded.header(),
        key,
        betweenness,
    };
    let written = match format {
        GraphFormat::Graphml => drawing.graphml(&mut writer),
        GraphFormat::Dot => drawing.dot(&mut writer),
        GraphFormat::Json => drawing.node_link(&mut writer),
        GraphFormat::Gexf => history.gexf(recorded.header(), &mut writer),
    };
    writer.finish(written.map_err(ExportError::Write), doing)
}

/// Applies the records up to `at`, or all, to the empty `topology`. The returned history is filled
/// only if `with_history` is set.
fn build(
    recorded: &Recorded,
    at: Option<Time>,
    mut topology: Topology,
    overlay: Option<&str>,
    with_history: bool,
) -> Result<(Topology, History), Failure> {
    if let Some(overlay) = overlay {
        topology = topology.following(overlay);
    }
    let Recorded::Stored(stored) = recorded else {
        let why = "a running node reports only its own side: record it (--record DIR), and give \
                   the directory";
        return Err(Failure::new(Code::Usage, "draw the topology graph", why));
    };
    at.map_or(Ok(()), |at| recorded.check_time(at))?;
    let mut history = History::new();
    let topology = stored.topology(at, topology, with_history.then_some(&mut history))?;
    Ok((topology, history))
}

/// Returns the filter suffix that selects the records up to `at`.
fn until(at: Option<Time>) -> String {
    at.map_or_else(String::new, |at| format!(" && {}", recording::until(at)))
}

/// Betweenness centrality: the number of shortest paths along contacts through each peer.
struct Betweenness {
    paths: BTreeMap<Peer, f64>,
    /// The number of source peers from which paths were counted.
    sources: usize,
}

impl Betweenness {
    fn of(topology: &Topology) -> Self {
        let graph = Graph::of(topology, Link::Contact);
        let paths = graph
            .peers()
            .iter()
            .copied()
            .zip(graph.betweenness(SOURCES))
            .collect();
        Self {
            paths,
            sources: graph.peers().len().min(SOURCES),
        }
    }

    /// Returns the `count` most central peers.
    fn highest(&self, count: usize) -> Vec<(Peer, f64)> {
        let mut all: Vec<(Peer, f64)> = self
            .paths
            .iter()
            .map(|(peer, paths)| (*peer, *paths))
            .collect();
        all.sort_by(|(one, a), (other, b)| b.total_cmp(a).then(one.cmp(other)));
        all.truncate(count);
        all
    }

    fn text(&self, count: usize) -> String {
        let sampled = if self.sources < self.paths.len() {
            format!(
                " (from {} of {} peers, scaled up)",
                self.sources,
                self.paths.len()
            )
        } else {
            String::new()
        };
        let peers: String = self
            .highest(count)
            .iter()
            .map(|(peer, paths)| format!("\n  {:<12} {paths:.0} shortest paths", peer.to_string()))
            .collect();
        format!("\nmost paths go through{sampled}{peers}")
    }
}

/// Returns the peers' positions in the key space, which in a simulation follow from the seed.
fn keys_of(recorded: &Recorded) -> Option<KeySeed> {
    let header = recorded.header();
    header
        .seed
        .filter(|_| header.source == Source::Sim)
        .map(KeySeed::new)
}

/// Returns the bucket size k from the run's scenario, or else the default.
fn bucket_size(recorded: &Recorded) -> u32 {
    let scenario = recorded
        .path()
        .and_then(|dir| peerglass_runs::scenario_about(dir, peerglass_catalog::protocols()));
    let k = scenario.and_then(|scenario| scenario.kademlia.k);
    k.and_then(|k| u32::try_from(k).ok()).unwrap_or(20)
}

/// Returns an empty contact graph. Kademlia's is compared with ideal routing tables if the peers'
/// keys are known.
fn contacts(recorded: &Recorded, overlay: Option<&str>, sources: usize) -> Measured {
    let contacts = Measured::new(Link::Contact, sources);
    match keys_of(recorded).filter(|_| overlay.is_none_or(|overlay| overlay == "kad")) {
        Some(keys) => contacts.with_tables(bucket_size(recorded), keys),
        None => contacts,
    }
}

/// Returns the number of contacts that cross a partition, if one is in force.
fn across(topology: &Topology) -> Option<usize> {
    let partitions = topology.partitions();
    (partitions.count() > 0).then(|| topology.across(partitions))
}

/// The metrics of a topology.
#[derive(Serialize)]
struct Shown {
    t_ns: u64,
    up: usize,
    down: usize,
    contacts: Option<ShownGraph>,
    /// The number of contacts that cross a partition, if one is in force.
    #[serde(skip_serializing_if = "Option::is_none")]
    across: Option<usize>,
    /// The contact graphs by protocol, if several protocols have contacts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    overlays: BTreeMap<String, ShownGraph>,
    connections: Option<ShownGraph>,
    transfers: Option<ShownGraph>,
    #[serde(skip_serializing_if = "Option::is_none")]
    betweenness: Option<BTreeMap<String, f64>>,
}

#[derive(Serialize)]
struct ShownGraph {
    links: usize,
    /// The number of contacts to peers that are down. They do not count as links.
    #[serde(skip_serializing_if = "Option::is_none")]
    to_down: Option<usize>,
    /// The minimum, mean and maximum, as in `in_degree`.
    out_degree: [f64; 3],
    in_degree: [f64; 3],
    components: usize,
    largest_component: usize,
    mean_path: f64,
    longest_path: usize,
    clustering: f64,
    /// The number of source peers of the path measurements.
    measured_from: usize,
    /// The fraction of the contacts of ideal Kademlia routing tables that the peers have.
    completeness: Option<f64>,
}

impl ShownGraph {
    fn of(mut graph: Measured, topology: &Topology) -> Option<Self> {
        graph.follow_all(topology);
        let Measures {
            links,
            out_degree,
            in_degree,
            components,
            largest,
            mean_path,
            longest_path,
            clustering,
            sources,
            completeness,
            ..
        } = graph.measures();
        let degree = |(min, mean, max): (usize, f64, usize)| [min as f64, mean, max as f64];
        (links > 0).then(|| Self {
            links,
            to_down: None,
            out_degree: degree(out_degree),
            in_degree: degree(in_degree),
            components,
            largest_component: largest,
            mean_path,
            longest_path,
            clustering,
            measured_from: sources,
            completeness,
        })
    }

    /// Measures the contact graph, and counts the contacts that are down.
    fn of_contacts(recorded: &Recorded, topology: &Topology) -> Option<Self> {
        let measured = contacts(recorded, topology.overlay(), SOURCES);
        let graph = Self::of(measured, topology)?;
        let to_down = Some(topology.contacts().saturating_sub(graph.links));
        Some(Self { to_down, ..graph })
    }

    fn text(&self, what: &str, nodes: usize, k: u32) -> String {
        let [min, mean, max] = self.out_degree;
        let [in_min, _, in_max] = self.in_degree;
        let sampled = if self.measured_from < nodes {
            format!(" (from {} of {nodes} peers)", self.measured_from)
        } else {
            String::new()
        };
        let complete = self.completeness.map_or_else(String::new, |share| {
            format!(
                "\n  tables       hold {:.1} % of the contacts that full buckets of k = {k} would",
                share * 100.0
            )
        });
        let to_down = self.to_down.filter(|to_down| *to_down > 0);
        let to_down = to_down.map_or_else(String::new, |to_down| {
            format!(" between peers that are up, and {to_down} to peers that are down")
        });
        let components = match (self.components, self.largest_component) {
            (1, peers) => format!("1: all {peers} peers are connected"),
            (parts, peers) => {
                format!("{parts}, counting each peer without links; the largest has {peers} peers")
            }
        };
        format!(
            "\n{what}: {}{to_down}\n  components   {components}\n  \
             per peer     {min} to {max} outgoing links ({mean:.1} on average), {in_min} to \
             {in_max} incoming\n  \
             hops         a shortest path has {:.2} on average, {} at most{sampled}\n  \
             clustering   {:.3}: the fraction of a peer's neighbours that are linked{complete}",
            count(self.links as u64, "link"),
            self.mean_path,
            self.longest_path,
            self.clustering
        )
    }
}

fn show(
    (topology, at): (&Topology, Option<Time>),
    others: &[Topology],
    recorded: &Recorded,
    centrality: Option<(&Betweenness, usize)>,
    output: Output,
) -> Result<(), Failure> {
    let known = || topology.peers().iter().filter(|node| node.known);
    let up = topology.up();
    let all = [topology].into_iter().chain(others);
    let overlays = all.filter(|_| !others.is_empty()).filter_map(|topology| {
        let graph = ShownGraph::of_contacts(recorded, topology)?;
        Some((topology.overlay()?.to_owned(), graph))
    });
    let shown = Shown {
        overlays: overlays.collect(),
        t_ns: topology.now().as_nanos(),
        up,
        down: known().count() - up,
        contacts: ShownGraph::of_contacts(recorded, topology),
        across: across(topology),
        connections: ShownGraph::of(Measured::new(Link::Connection, SOURCES), topology),
        transfers: ShownGraph::of(Measured::new(Link::Transfer, SOURCES), topology),
        betweenness: centrality.map(|(centrality, count)| {
            centrality
                .highest(count)
                .into_iter()
                .map(|(peer, paths)| (peer.to_string(), paths))
                .collect()
        }),
    };
    let k = bucket_size(recorded);
    let only = shown.contacts.iter().filter(|_| others.is_empty());
    let contacts = only.map(|graph| graph.text("contacts", up, k));
    let overlays = shown.overlays.iter();
    let overlays = overlays.map(|(name, graph)| graph.text(&format!("contacts of {name}"), up, k));
    let links = [
        ("connections", &shown.connections),
        (
            "transfers (only peers that exchanged blocks are linked)",
            &shown.transfers,
        ),
    ];
    let links = links
        .into_iter()
        .filter_map(|(what, graph)| Some(graph.as_ref()?.text(what, up, k)));
    let graphs: String = contacts.chain(overlays).chain(links).collect();
    let none = if graphs.is_empty() {
        format!(
            "\nno links are recorded: {}",
            recording::why_no_steps(recorded.path())
        )
    } else {
        String::new()
    };
    let centrality =
        centrality.map_or_else(String::new, |(centrality, count)| centrality.text(count));
    let partition = shown.across.map_or_else(String::new, |links| {
        format!("\na partition is in force, and {links} contacts lead across it")
    });
    let now = topology.now().as_secs_f64();
    let when = match at {
        Some(_) => format!("at that time (last change at {now:.3} s)"),
        None => format!("at the end (last change at {now:.3} s)"),
    };
    output.result(
        &shown,
        format_args!(
            "{when}: {up} peers up, {} down{partition}{graphs}{none}{centrality}",
            shown.down
        ),
    )
}
