//! The command line: parsed into plain values, nothing resolved yet.

mod limits;
mod sharing;
mod values;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};
use peerglass_files::internal::check_address;
use peerglass_lab::experiment::Shard;
use peerglass_lab::hunt::FaultKind;
use peerglass_lab::invariants::Invariants;
use peerglass_lab::units::Span;
use peerglass_net::chat::Invitation;
use peerglass_trace::export::Format;
use peerglass_trace::{By, Capture, Filter};

use crate::routers::RouterArgs;
use crate::settings::SettingsArgs;
pub(crate) use limits::LimitArgs;
pub(crate) use sharing::{GetArgs, Hash, ShareArgs, duration};
use values::filter;
pub(crate) use values::{
    Contents, Export, Followed, GraphFormat, OperationName, Parity, ReplayFormat, Seeds,
};

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// File to share. Default: one built from this program and its source tree
    pub(crate) file: Option<PathBuf>,
    /// Directory for records and summaries
    #[arg(long, default_value = "peerglass-demo", value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// Number of simulated peers
    #[arg(long, default_value_t = 1000, value_parser = value_parser!(u32).range(1..))]
    pub(crate) peers: u32,
}

/// The flags of every command that runs a node.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeArgs {
    /// Address to listen on; may be repeated. Default: all interfaces, IPv4 and IPv6, TCP and QUIC,
    /// on ports chosen by the system
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) listen: Vec<String>,
    /// Use only the ten ports from this one on, for TCP and UDP, so that a firewall can admit them.
    /// Each node and each link takes one; 0 overrides the settings
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// External address of this machine, such as a port forwarded by a NAT or a DNS name. It is
    /// advertised to peers and included in tickets
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) announce: Vec<String>,
    /// Bootstrap peer, as HOST:PORT or a multiaddr; may be repeated
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) bootstrap: Vec<String>,
    /// Directory for the identity key, the block store and the list of shares. Default: the
    /// platform's data directory
    #[arg(long, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Network to join. Default: that of the settings (`peerglass config`), or else lan
    #[arg(long, value_enum)]
    pub(crate) network: Option<Network>,
    #[command(flatten)]
    pub(crate) routers: RouterArgs,
    #[command(flatten)]
    pub(crate) settings: SettingsArgs,
    #[command(flatten)]
    pub(crate) limits: LimitArgs,
    /// Record a run in this directory, readable while the node runs (`peerglass inspect DIR`), or
    /// as JSON Lines if the name ends in .jsonl. Earlier records there are kept
    #[arg(long, value_name = "DIR|FILE.jsonl")]
    pub(crate) record: Option<PathBuf>,
    /// Serve status, Prometheus metrics, topology and records (`peerglass inspect --live`) at this
    /// address. Port 0 picks a free port
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) control: Option<SocketAddr>,
    /// Send traces to this OpenTelemetry collector, as OTLP over HTTP
    #[arg(long, value_name = "http://HOST:4318")]
    pub(crate) otlp: Option<String>,
    /// Level of detail to record
    #[arg(long, value_enum, default_value_t = Contents::Full, requires = "record")]
    pub(crate) capture: Contents,
}

impl NodeArgs {
    /// Returns whether a running node can be reused, because no flag configures a new one. The
    /// network is checked separately, and limits can be changed at run time.
    pub(crate) fn can_reuse_node(&self) -> bool {
        // The pattern has no `..`, so that a new flag fails to compile until it is handled here.
        let Self {
            listen,
            port,
            announce,
            bootstrap,
            data_dir: _,
            network: _,
            routers,
            settings,
            limits: _,
            record,
            control,
            otlp,
            capture: _,
        } = self;
        [listen, announce, bootstrap].into_iter().all(Vec::is_empty)
            && port.is_none()
            && routers.can_reuse_node()
            && !settings.no_upnp
            && record.is_none()
            && control.is_none()
            && otlp.is_none()
    }
}

#[derive(Debug, Args)]
pub(crate) struct ChatArgs {
    /// Your user name. Each name has its own key and history. Default: your login name
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// List the users who are online, then exit
    #[arg(long)]
    pub(crate) discover: bool,
    /// Audience of your posts, and whose posts you see
    #[arg(long, value_enum, default_value_t = Posts::Everyone, conflicts_with = "discover")]
    pub(crate) posts: Posts,
    /// Print an invitation for a friend outside this LAN, as INVITE does
    #[arg(long, conflicts_with = "discover")]
    pub(crate) invite: bool,
    /// Connect to a friend outside this LAN with the invitation that their INVITE printed. Needed
    /// only once
    #[arg(long, value_name = "TOKEN", conflicts_with = "discover")]
    pub(crate) meet: Vec<Invitation>,
    /// Talk to BitChat users nearby over Bluetooth LE, instead of to users on this LAN
    #[arg(
        long,
        conflicts_with_all = [
            "posts", "invite", "meet", "anonymous", "transports", "settings", "relay", "upnp"
        ]
    )]
    pub(crate) mesh: bool,
    /// Bluetooth adapter for --mesh, such as hci1. Default: the system's default adapter
    #[arg(long, value_name = "NAME", requires = "mesh")]
    pub(crate) adapter: Option<String>,
    /// Use a separate identity, stay off the LAN, and allow only private transports (tor unless
    /// --transports says otherwise). The default name is "anonymous"
    #[arg(long, conflicts_with_all = ["discover", "relay", "upnp"])]
    pub(crate) anonymous: bool,
    /// Announce nothing on the LAN, and talk only to friends who were invited. Folders and files
    /// over 64 MiB cannot be sent or received
    #[arg(long, conflicts_with_all = ["discover", "mesh", "upnp"])]
    pub(crate) no_lan: bool,
    /// Transports to friends outside this LAN, separated by commas: libp2p, websocket, ble, tor,
    /// mix, anywhere (between homes, through the public IPFS network) [default: libp2p,websocket]
    #[arg(
        long = "transports",
        visible_alias = "carriers",
        value_name = "NAMES",
        value_delimiter = ',',
        conflicts_with = "discover"
    )]
    pub(crate) transports: Vec<String>,
    /// Settings file of the messaging API that selects and configures those transports
    #[arg(long, value_name = "FILE", conflicts_with = "discover")]
    pub(crate) settings: Option<PathBuf>,
    /// Relay through which friends outside this LAN can reach a machine behind a NAT: HOST:PORT or
    /// a multiaddr, as `peerglass node --network private` prints them on the relay; none overrides
    /// the settings
    #[arg(long, value_name = "ADDRESS", conflicts_with = "discover", value_parser = check_address)]
    pub(crate) relay: Vec<String>,
    /// Ask the home router (NAT) to forward a port with UPnP, for friends outside this LAN
    #[arg(long, conflicts_with = "discover")]
    pub(crate) upnp: bool,
    #[command(flatten)]
    pub(crate) config: SettingsArgs,
    /// Directory for keys, histories and received files. Default: the platform's data directory
    #[arg(long, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Posts {
    /// Posts go to everyone who is online, and all posts are shown
    Everyone,
    /// Posts go to your followers, and only those of people you follow are shown
    Followers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Network {
    /// Peers on the same LAN, discovered by mDNS
    Lan,
    /// Your own peers: name at least one with --bootstrap
    Private,
    /// The public IPFS network (Amino DHT)
    Ipfs,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List nearby machines and the shares that they offer to everyone (`share --listed`)
    #[arg(long)]
    pub(crate) near: bool,
    /// Time to wait for their responses
    #[arg(long, value_name = "SECONDS", default_value_t = 5, requires = "near", value_parser = value_parser!(u64).range(1..))]
    pub(crate) seconds: u64,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// The flag that selects the data directory.
#[derive(Debug, Args)]
pub(crate) struct DataArgs {
    /// Directory that holds the list of shares. Default: the platform's data directory
    #[arg(long, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct UnshareArgs {
    /// Paths or CIDs, as `list` shows them
    #[arg(required = true, value_name = "PATH|CID")]
    pub(crate) what: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) data: DataArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NodeCommandArgs {
    /// Run as a daemon until `peerglass stop`, and return immediately
    #[arg(long)]
    pub(crate) background: bool,
    /// Print a systemd user service that starts this node, with these flags, at login
    #[arg(long, conflicts_with = "background")]
    pub(crate) service: bool,
    /// Run detached from the terminal; used by --background
    #[arg(long, hide = true)]
    pub(crate) detached: bool,
    /// Serve only published shares and those added from now on
    #[arg(long)]
    pub(crate) new_only: bool,
    /// Accept the shares of `share --anywhere`, under a throwaway peer id
    #[arg(long)]
    pub(crate) anywhere: bool,
    /// Interval between slow scrubs, which read all stored data to detect corruption early; 0
    /// disables them
    #[arg(long, value_name = "HOURS", default_value_t = 24)]
    pub(crate) check_every: u64,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SimArgs {
    /// The scenario file
    #[arg(value_name = "SCENARIO.toml")]
    pub(crate) scenario: PathBuf,
    /// RNG seed; overrides the scenario's
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Number of peers; overrides the scenario's. If there are too few, publishers and fetchers are
    /// scaled down in proportion
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub(crate) peers: Option<u32>,
    /// Write the summary and records to this directory, replacing an earlier simulated run
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Record only from this time of the run, such as '20 s', beginning with the state of the peers
    /// (docs/large-runs.md)
    #[arg(long, value_name = "TIME", requires = "out", conflicts_with = "real")]
    pub(crate) start: Option<Span>,
    /// Record only until this time of the run
    #[arg(long, value_name = "TIME", requires = "out", conflicts_with = "real")]
    pub(crate) end: Option<Span>,
    /// Record only what matches, such as 'peer in 0..100' (docs/filters.md)
    #[arg(short, long, value_name = "FILTER", value_parser = filter)]
    #[arg(requires = "out", conflicts_with = "real")]
    pub(crate) filter: Option<Filter>,
    /// Level of detail to record. Default: full, or summary with --check
    #[arg(long, value_enum)]
    pub(crate) capture: Option<Contents>,
    /// Check invariants, and stop at the first violation and explain it. NAMES is a comma-separated
    /// list of their names, which docs/reference/checking.md has for each protocol. Default: all
    #[arg(long, value_name = "NAMES", num_args = 0..=1, default_missing_value = "all")]
    #[arg(value_parser = peerglass_catalog::invariants)]
    pub(crate) check: Option<Invariants>,
    /// Run on real peers, over local sockets and in real time. With --out, write their records to
    /// that file as JSON Lines
    #[arg(long, conflicts_with_all = ["capture", "check", "force", "threads"])]
    pub(crate) real: bool,
    /// Start even if the estimated memory use exceeds the free memory
    #[arg(long)]
    pub(crate) force: bool,
    /// Number of threads, for large networks; the result does not depend on it. A recorded run
    /// (--out) uses one from --start to --end
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=64))]
    pub(crate) threads: u16,
}

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    /// The scenario file, with `[experiment]`, `[compare]` and `[sweep]` tables
    #[arg(value_name = "SCENARIO.toml")]
    pub(crate) scenario: PathBuf,
    /// Number of runs of each variant; overrides the file's
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(crate) runs: Option<u32>,
    /// Store every run in this directory, and skip the runs that it already holds
    #[arg(short, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Also write a Markdown report: the conclusion, tables, Vega-Lite charts and the commands that
    /// reproduce them
    #[arg(long, value_name = "FILE.md", conflicts_with = "shard")]
    pub(crate) report: Option<PathBuf>,
    /// Run one shard of the experiment, to split it across machines: 2/5 is the second of five
    #[arg(long, value_name = "I/N", requires = "out")]
    pub(crate) shard: Option<Shard>,
    /// Include the runs in these directories, such as shards from other machines
    #[arg(long, value_name = "DIR", num_args = 1..)]
    pub(crate) merge: Vec<PathBuf>,
    /// Number of parallel runs. Default: the number of processors
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    pub(crate) threads: Option<u16>,
}

pub(crate) const DEFAULT_SHRINK: u32 = 500;

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    /// The scenario file, or `FILE.py[:NAME]` with a Python scenario or protocol
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenario: PathBuf,
    /// Range of seeds to run, from A up to but not including B. Default: 0..100. A Python protocol
    /// gets B - A runs from the seed A, and by default 60 seconds instead
    #[arg(long, value_name = "A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Stop after this many seconds, instead of after the default seeds
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(crate) seconds: Option<u32>,
    /// Kinds of faults, separated by commas: lost, copied, crash, early, partition and
    /// healing-partition; in a simulated hunt also freeze, slow, clock, throttle, disk and
    /// byzantine
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) kinds: Option<Vec<FaultKind>>,
    /// Maximum number of random faults in each run, in addition to the scenario's
    #[arg(visible_alias = "max-faults")]
    #[arg(long, value_name = "MAX", default_value_t = 8, value_parser = value_parser!(u16).range(0..=1000))]
    pub(crate) faults: u16,
    /// Also inject Byzantine faults: peers that stay silent, delay, lie and so on, and attackers
    /// that join
    #[arg(long)]
    pub(crate) byzantine: bool,
    /// Invariants to check: a comma-separated list of their names, which
    /// docs/reference/checking.md has for each protocol
    #[arg(long, value_name = "NAMES", default_value = "all")]
    #[arg(value_parser = peerglass_catalog::invariants)]
    pub(crate) check: Invariants,
    /// Number of seeds to run in parallel. Default: the number of processors
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    pub(crate) threads: Option<u16>,
    /// Run all seeds and list each that violates an invariant; only the first is shrunk
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Maximum number of runs spent on shrinking; 0 writes the failing case as found
    #[arg(long, value_name = "RUNS", default_value_t = DEFAULT_SHRINK)]
    pub(crate) shrink: u32,
    /// File for the failing case; must not exist. Default: SCENARIO.hunt-SEED.toml in the current
    /// directory
    #[arg(short, long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Number of peers; overrides the scenario's
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub(crate) peers: Option<u32>,
    /// Start even if the estimated memory use exceeds the free memory
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// The run: a directory or a JSON Lines file
    #[arg(value_name = "RUN", required_unless_present = "live")]
    pub(crate) run: Option<PathBuf>,
    /// Inspect a running node through its control port (`--control`). Shows its status or, with
    /// --filter, --limit, --by or --as, streams its records from now on
    #[arg(long, value_name = "IP:PORT", conflicts_with_all = ["run", "why", "follow", "packet", "round_trips", "odd"])]
    pub(crate) live: Option<String>,
    /// Include only records up to this time of the run, such as '30 s'. With --as frame, the time
    /// to draw
    #[arg(long, value_name = "TIME", conflicts_with_all = ["live", "why", "follow", "packet", "round_trips", "odd"])]
    pub(crate) at: Option<Span>,
    /// Include only matching records, such as 'type == FIND_NODE && time > 2s' (docs/filters.md)
    #[arg(short, long, value_name = "FILTER", value_parser = filter)]
    pub(crate) filter: Option<Filter>,
    /// Count records, messages and bytes by: kind, type, peer, pair, or interval (100ms, 1s)
    #[arg(long, value_name = "WHAT")]
    pub(crate) by: Option<By>,
    /// Show the causal chain of the record with this number, back to a command, a fault or a start
    #[arg(long, value_name = "RECORD", conflicts_with_all = ["filter", "by", "follow", "format"])]
    pub(crate) why: Option<u64>,
    /// Show the record with this number, or the start of this operation (p12:kad#7), and all of its
    /// effects on all peers. With --as mermaid, an operation becomes a sequence chart
    #[arg(long, value_name = "RECORD|OPERATION", conflicts_with_all = ["filter", "by"])]
    pub(crate) follow: Option<Followed>,
    /// Dissect the message of this record field by field; needs a run recorded with --capture wire
    #[arg(long, value_name = "RECORD", conflicts_with_all = ["filter", "by", "why", "follow", "format", "round_trips", "odd"])]
    pub(crate) packet: Option<u64>,
    /// Match requests with responses: round-trip times, losses and retransmissions by type
    #[arg(long, conflicts_with_all = ["filter", "by", "why", "follow", "format"])]
    pub(crate) round_trips: bool,
    /// Report anomalies: unanswered, duplicated and reordered messages, messages with no recorded
    /// outcome, and corruption
    #[arg(long, conflicts_with_all = ["filter", "by", "why", "follow", "format", "round_trips"])]
    pub(crate) odd: bool,
    /// Maximum number of records to show. Default: 100 and a count of the rest, or all with --as
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) limit: Option<usize>,
    /// Show the records as a table, or export them: jsonl, json, csv, mermaid, mermaid:parts,
    /// pcapng, shiviz, chrome, otlp, vega:messages, vega:hops, vega:latency, vega:alive
    /// (docs/exports.md). Or export the overlay graph, as `peerglass topology` does: graphml, gexf,
    /// dot, node-link. Or export the replay (docs/replay.md): html (animated), replay (JSON), frame
    /// and space-time (SVG), vega
    #[arg(long = "as", value_name = "FORMAT", conflicts_with = "by")]
    pub(crate) format: Option<Export>,
    /// Start the replay at this time of the run, such as '20 s'
    #[arg(long, value_name = "TIME")]
    pub(crate) start: Option<Span>,
    /// End the replay at this time of the run
    #[arg(long, value_name = "TIME")]
    pub(crate) end: Option<Span>,
    /// Replay only this operation, such as p12:kad#7 or 'ask 3'
    #[arg(long, value_name = "OPERATION")]
    pub(crate) operation: Option<String>,
    /// File for the export, such as run.html. Default: standard output
    #[arg(short, long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Also show steps, events and timers in sequence charts
    #[arg(long, requires = "format")]
    pub(crate) steps: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TraceArgs {
    /// The run: a directory or a JSON Lines file
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// The operation, such as p12:kad#7, or part of that name
    #[arg(value_name = "OPERATION")]
    pub(crate) operation: Option<OperationName>,
}

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// The first run
    #[arg(value_name = "RUN1")]
    pub(crate) first: PathBuf,
    /// The second run
    #[arg(value_name = "RUN2")]
    pub(crate) second: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// The runs to merge, one per node
    #[arg(value_name = "RUN", required = true, num_args = 2..)]
    pub(crate) runs: Vec<PathBuf>,
    /// File for the merged run
    #[arg(short, long, value_name = "FILE.jsonl")]
    pub(crate) out: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct TopologyArgs {
    /// The run: a directory or a JSON Lines file
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// Time of the run to show, such as '30 s'. Default: its end
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<Span>,
    /// Protocol whose overlay is shown, such as kad. Default: every protocol that has contacts, or
    /// the first of them for graphs and --every
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Print the metrics at this interval, as a table; with --json, one line per sample
    #[arg(long, value_name = "TIME", conflicts_with_all = ["format", "betweenness"])]
    pub(crate) every: Option<Span>,
    /// Also list the N peers with the highest betweenness centrality; GraphML and node-link JSON
    /// include it for every peer
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "10")]
    pub(crate) betweenness: Option<usize>,
    /// Export the graph in this format instead of printing metrics
    #[arg(long = "as", value_enum, value_name = "FORMAT")]
    pub(crate) format: Option<GraphFormat>,
    /// File for the graph. Default: standard output
    #[arg(short, long, value_name = "FILE", requires = "format")]
    pub(crate) out: Option<PathBuf>,
}
