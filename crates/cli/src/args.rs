//! The command line: parsed into plain values, nothing resolved yet.

mod limits;
mod values;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum, value_parser};
use peerglass_lab::experiment::Shard;
use peerglass_lab::laws::Laws;
use peerglass_lab::units::Span;
use peerglass_net::chat::Invitation;
use peerglass_trace::export::Format;
use peerglass_trace::{By, Capture, Filter};

use crate::routers::RouterArgs;
pub(crate) use limits::LimitArgs;
use values::filter;
pub(crate) use values::{Contents, Export, Followed, GraphFormat, OperationName, Parity, Seeds};

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// The file to share; without it one is made of the program and its source tree
    pub(crate) file: Option<PathBuf>,
    /// Where records and summaries go
    #[arg(long, default_value = "peerglass-demo", value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// How many peers are simulated
    #[arg(long, default_value_t = 1000, value_parser = value_parser!(u32).range(1..))]
    pub(crate) peers: u32,
}

/// What every command that runs a node takes.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeArgs {
    /// Address to listen on, as a multiaddr; may be given several times. Default: all interfaces,
    /// IPv4 and IPv6, TCP and QUIC, ports that the system picks
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) listen: Vec<String>,
    /// Address that others reach this machine at although it is not its own, as a multiaddr: a port
    /// that the router forwards, or a name. It is told to others and stands in tickets
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) announce: Vec<String>,
    /// Peer to join through, as a multiaddr that ends in /p2p/PEERID; may be given several times
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) bootstrap: Vec<String>,
    /// Where the identity key, the block store and the list of shares are kept. Default: the
    /// platform's data directory
    #[arg(long, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Which network to be part of
    #[arg(long, value_enum, default_value_t = Network::Lan,
          default_value_ifs([
              ("relay", ArgPredicate::IsPresent, "private"),
              ("upnp", ArgPredicate::IsPresent, "private"),
          ]))]
    pub(crate) network: Network,
    #[command(flatten)]
    pub(crate) routers: RouterArgs,
    #[command(flatten)]
    pub(crate) limits: LimitArgs,
    /// Record everything that happens: a run in this directory, readable while it goes on
    /// (`peerglass inspect DIR`), or JSON Lines if the name ends in .jsonl. What was recorded there
    /// earlier stays
    #[arg(long, value_name = "DIR|FILE.jsonl")]
    pub(crate) record: Option<PathBuf>,
    /// Let the node be looked at while it runs, at this address: status, Prometheus metrics,
    /// topology, records (`peerglass inspect --live`). Port 0 is any that is free
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) control: Option<SocketAddr>,
    /// Send traces to the OpenTelemetry collector there, as OTLP over HTTP
    #[arg(long, value_name = "http://HOST:4318")]
    pub(crate) otlp: Option<String>,
    /// How much is recorded
    #[arg(long, value_enum, default_value_t = Contents::Full, requires = "record")]
    pub(crate) capture: Contents,
}

impl NodeArgs {
    /// Whether a node that runs already will do: nothing is said of how this one is to be. Its network
    /// is looked at apart, and limits can be changed.
    pub(crate) fn takes_any(&self) -> bool {
        // Without `..`, so that no new flag is forgotten here.
        let Self {
            listen,
            announce,
            bootstrap,
            data_dir: _,
            network: _,
            routers,
            limits: _,
            record,
            control,
            otlp,
            capture: _,
        } = self;
        [listen, announce, bootstrap].into_iter().all(Vec::is_empty)
            && routers.takes_any()
            && record.is_none()
            && control.is_none()
            && otlp.is_none()
    }
}

#[derive(Debug, Args)]
pub(crate) struct ChatArgs {
    /// What others call you. Each name has a key and a history of its own. Default: the name you
    /// are logged in with
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// List who is there, and end
    #[arg(long)]
    pub(crate) discover: bool,
    /// Who gets your posts, and whose posts you see
    #[arg(long, value_enum, default_value_t = Posts::Everyone, conflicts_with = "discover")]
    pub(crate) posts: Posts,
    /// Show a word by which friends who are not on this LAN can meet you, as INVITE does
    #[arg(long, conflicts_with = "discover")]
    pub(crate) invite: bool,
    /// Meet a friend who is not on this LAN, by the word that INVITE shows there. Once is enough
    #[arg(long, value_name = "WORD", conflicts_with = "discover")]
    pub(crate) meet: Vec<Invitation>,
    /// Peer that passes friends elsewhere on to this machine if its router lets nobody in: an address
    /// as `peerglass node --network private` prints it there
    #[arg(long, value_name = "MULTIADDR", conflicts_with = "discover")]
    pub(crate) relay: Vec<peerglass_node::Multiaddr>,
    /// Have the router at home let friends elsewhere in, if it takes such wishes (UPnP)
    #[arg(long, conflicts_with = "discover")]
    pub(crate) upnp: bool,
    /// Where keys, histories and received files are kept. Default: the platform's data directory
    #[arg(long, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Posts {
    /// Posts go to everyone who is here, and all posts are shown
    Everyone,
    /// Posts go to your followers, and only those of people you follow are shown
    Followers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Network {
    /// Peers on the same LAN find each other by mDNS
    Lan,
    /// Your own peers: name at least one with --bootstrap
    Private,
    /// The public IPFS network (Amino DHT)
    Ipfs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Hash {
    /// BLAKE3: fast on every processor
    Blake3,
    /// SHA2-256: for networks whose peers know nothing else
    Sha256,
}

#[derive(Debug, Args)]
pub(crate) struct ShareArgs {
    /// Files or directories, or - for standard input
    #[arg(required_unless_present = "parity", value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// How blocks are hashed. Default: blake3, on --network ipfs sha256
    #[arg(long, value_enum)]
    pub(crate) hash: Option<Hash>,
    /// Leave it to a node in the background, which is started if none runs, and return at once
    #[arg(long)]
    pub(crate) keep: bool,
    /// Keep some more beside it, so that `repair` can mend what a disk loses: for every 32 blocks 4
    /// more, or as many as you say
    #[arg(long, value_name = "32+4", num_args = 0..=1, default_missing_value = "32+4")]
    pub(crate) parity: Option<Parity>,
    /// Leave out files whose names begin with a dot
    #[arg(long)]
    pub(crate) no_hidden: bool,
    /// Include files whose names begin with a dot: they are, unless --no-hidden is given
    #[arg(long, hide = true, overrides_with = "no_hidden")]
    pub(crate) hidden: bool,
    /// Leave out which files are programs or for their owner only. The CID is then the one that
    /// other IPFS programs give
    #[arg(long)]
    pub(crate) no_permissions: bool,
    /// Keep when files were modified. The CID is another one then each time that they are touched
    #[arg(long)]
    pub(crate) times: bool,
    /// Show it to everybody on the same network who asks what there is (`list --near`), for as long
    /// as it is served
    #[arg(long)]
    pub(crate) listed: bool,
    /// Show it to all who follow you (`peerglass follow`), wherever they are, until you unshare it
    #[arg(long)]
    pub(crate) publish: bool,
    /// Publish it, and let strangers find it by the words of its name (`search --everywhere`)
    #[arg(long)]
    pub(crate) findable: bool,
    /// How many people may use the code; the ticket is for any number
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    pub(crate) people: u32,
    /// Words in the code: with three or more it bears 10,000 wrong tries instead of 10
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u8).range(2..=8))]
    pub(crate) words: u8,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List the machines around that offer something to everybody (`share --listed`), and what
    #[arg(long)]
    pub(crate) near: bool,
    /// How long to wait for their answers
    #[arg(long, value_name = "SECONDS", default_value_t = 5, requires = "near", value_parser = value_parser!(u64).range(1..))]
    pub(crate) seconds: u64,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// Where to look for what was shared.
#[derive(Debug, Args)]
pub(crate) struct DataArgs {
    /// Where the list of shares is kept. Default: the platform's data directory
    #[arg(long, value_name = "DIR", env = "PEERGLASS_DATA_DIR")]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct UnshareArgs {
    /// What: paths of what is shared, names of copies, or their CIDs
    #[arg(required = true, value_name = "PATH|CID")]
    pub(crate) what: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) data: DataArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct GetArgs {
    /// What to fetch: a code that you were told (417-ocean-violin), a ticket (pg1…) or a CID
    /// (bafy…, Qm…)
    #[arg(value_name = "CODE|TICKET|CID")]
    pub(crate) what: String,
    /// One file or folder in it, as in `days/beach.jpg`
    #[arg(value_name = "PATH")]
    pub(crate) inside: Vec<String>,
    /// Where to put it: a name that is not taken; for a file also the folder it goes into, and for a
    /// folder one that is there, which then gets what it lacks; or - for standard output. Default:
    /// the last name of the path, or the CID, in the current directory
    #[arg(short, long, value_name = "PATH")]
    pub(crate) out: Option<PathBuf>,
    /// Replace OUT if it exists; of a folder, the files that are fetched
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Give up when nothing has arrived for so many seconds; until then whoever comes is asked
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = value_parser!(u64).range(1..))]
    pub(crate) patience: u64,
    /// Fetch what a code is for without asking first
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NodeCommandArgs {
    /// Return at once, and leave the node running until `peerglass stop`
    #[arg(long)]
    pub(crate) background: bool,
    /// Print a service file for systemd that runs this node, with these flags, from when you log in
    #[arg(long, conflicts_with = "background")]
    pub(crate) service: bool,
    /// What --background starts: it goes on when the terminal is closed
    #[arg(long, hide = true)]
    pub(crate) detached: bool,
    /// Serve only what is published, and what is shared from now on
    #[arg(long)]
    pub(crate) new_only: bool,
    /// Read all that is kept once in so many hours, slowly, to find damage in time; 0 never does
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
    /// The seed of all dice, instead of the scenario's
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// The number of peers, instead of the scenario's. Publishers and fetchers shrink in proportion
    /// when there are too few
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub(crate) peers: Option<u32>,
    /// Write summary and records there, in the place of an earlier simulated run
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// How much is recorded. Default: full, with --check summary
    #[arg(long, value_enum)]
    pub(crate) capture: Option<Contents>,
    /// Stop where a law is first broken, and say how. LAWS: some of conservation, silence, panic,
    /// tables, blocks, values, with commas between them; without any, all
    #[arg(long, value_name = "LAWS", num_args = 0..=1, default_missing_value = "all")]
    #[arg(value_parser = peerglass_catalog::laws)]
    pub(crate) check: Option<Laws>,
    /// Have real peers carry it out, over sockets of this machine and in real time. With --out,
    /// their records go into that file, as JSON Lines
    #[arg(long, conflicts_with_all = ["capture", "check", "force", "threads"])]
    pub(crate) real: bool,
    /// Start even if there seems to be too little memory
    #[arg(long)]
    pub(crate) force: bool,
    /// Compute on so many threads: the result is the same. For large networks; a run that is
    /// recorded (--out) uses one
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=64))]
    pub(crate) threads: u16,
}

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    /// The scenario file, with the tables experiment, compare and sweep
    #[arg(value_name = "SCENARIO.toml")]
    pub(crate) scenario: PathBuf,
    /// Runs of each variant, instead of the file's
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(crate) runs: Option<u32>,
    /// Keep every run in this directory, and do not run again what is there
    #[arg(short, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Also write a page about it: Markdown with the answer, tables and Vega-Lite charts, and the
    /// commands behind the numbers
    #[arg(long, value_name = "FILE.md", conflicts_with = "shard")]
    pub(crate) report: Option<PathBuf>,
    /// Run only a part, for one of several computers: 2/5 is the second of five
    #[arg(long, value_name = "I/N", requires = "out")]
    pub(crate) shard: Option<Shard>,
    /// Take the runs of these directories too: the parts that several computers did
    #[arg(long, value_name = "DIR", num_args = 1..)]
    pub(crate) merge: Vec<PathBuf>,
    /// So many runs at once. Default: as many as there are processors
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    pub(crate) threads: Option<u16>,
}

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    /// The scenario file
    #[arg(value_name = "SCENARIO.toml")]
    pub(crate) scenario: PathBuf,
    /// Which seeds are run: from the first on, below the second
    #[arg(long, value_name = "A..B", default_value = "0..100")]
    pub(crate) seeds: Seeds,
    /// At most so many random faults in each run, beside those of the scenario
    #[arg(long, value_name = "MAX", default_value_t = 8, value_parser = value_parser!(u16).range(0..=1000))]
    pub(crate) faults: u16,
    /// Let random faults be malicious too: peers that are silent, late, lying and so on, and
    /// attackers that join
    #[arg(long)]
    pub(crate) byzantine: bool,
    /// Which laws must hold: some of conservation, silence, panic, tables, blocks, values, with
    /// commas between them
    #[arg(long, value_name = "LAWS", default_value = "all")]
    #[arg(value_parser = peerglass_catalog::laws)]
    pub(crate) check: Laws,
    /// Run so many seeds at once. Default: as many as there are processors
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    pub(crate) threads: Option<u16>,
    /// Run all seeds, and list each that breaks a law; the first is shrunk
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Shrink with at most so many runs; 0 writes the case as it was found
    #[arg(long, value_name = "RUNS", default_value_t = 500)]
    pub(crate) shrink: u32,
    /// Where the case goes: a name that is not taken. Default: SCENARIO.hunt-SEED.toml, in the
    /// current directory
    #[arg(short, long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// The number of peers, instead of the scenario's
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub(crate) peers: Option<u32>,
    /// Start even if there seems to be too little memory
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// The run: a directory, or a file of JSON Lines
    #[arg(value_name = "RUN", required_unless_present = "live")]
    pub(crate) run: Option<PathBuf>,
    /// Look at a running node instead, at the address of its control port (`--control`): how it
    /// stands; with --filter, --limit, --by or --as its records, from now on
    #[arg(long, value_name = "IP:PORT", conflicts_with_all = ["run", "why", "follow", "packet", "round_trips", "odd"])]
    pub(crate) live: Option<String>,
    /// Only what had happened by this time of the run, such as '30 s'
    #[arg(long, value_name = "TIME", conflicts_with_all = ["live", "why", "follow", "packet", "round_trips", "odd"])]
    pub(crate) at: Option<Span>,
    /// Only records that pass, such as 'type == FIND_NODE && time > 2s' (docs/filters.md)
    #[arg(short, long, value_name = "FILTER", value_parser = filter)]
    pub(crate) filter: Option<Filter>,
    /// Count records, messages and bytes by: kind, type, peer, pair, or interval (100ms, 1s)
    #[arg(long, value_name = "WHAT")]
    pub(crate) by: Option<By>,
    /// Show what led to the record of this number, back to a command, timer or fault
    #[arg(long, value_name = "RECORD", conflicts_with_all = ["filter", "by", "follow", "format"])]
    pub(crate) why: Option<u64>,
    /// Show the record of this number, or what began this operation (p12:kad#7), and all that it
    /// led to, at all peers; with --as mermaid an operation is a chart of its messages
    #[arg(long, value_name = "RECORD|OPERATION", conflicts_with_all = ["filter", "by"])]
    pub(crate) follow: Option<Followed>,
    /// Show the bytes of the message of this record, field by field; they are recorded with
    /// --capture wire
    #[arg(long, value_name = "RECORD", conflicts_with_all = ["filter", "by", "why", "follow", "format", "round_trips", "odd"])]
    pub(crate) packet: Option<u64>,
    /// Pair questions with answers: round trips, losses and repetitions by type
    #[arg(long, conflicts_with_all = ["filter", "by", "why", "follow", "format"])]
    pub(crate) round_trips: bool,
    /// Tell what is odd: unanswered, doubled and overtaken messages, messages without a fate,
    /// damage
    #[arg(long, conflicts_with_all = ["filter", "by", "why", "follow", "format", "round_trips"])]
    pub(crate) odd: bool,
    /// Show so many records at most. Default: 100, then how many more there are; with --as all
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) limit: Option<usize>,
    /// Show the records as a table, or write them in the format of another program: jsonl, json,
    /// csv, mermaid, mermaid:parts, pcapng, shiviz, chrome, otlp, vega:messages, vega:hops,
    /// vega:latency, vega:alive (docs/exports.md); or the graph of who knew whom, as
    /// `peerglass topology` does: graphml, gexf, dot, node-link
    #[arg(long = "as", value_name = "FORMAT", conflicts_with = "by")]
    pub(crate) format: Option<Export>,
    /// Where the export goes. Default: standard output
    #[arg(short, long, value_name = "FILE", requires = "format")]
    pub(crate) out: Option<PathBuf>,
    /// In sequence charts, also show what is no message: steps, events, timers
    #[arg(long, requires = "format")]
    pub(crate) steps: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TraceArgs {
    /// The run: a directory, or a file of JSON Lines
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// Which operation: p12:kad#7, or part of that
    #[arg(value_name = "OPERATION")]
    pub(crate) operation: Option<OperationName>,
}

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// The one run
    #[arg(value_name = "RUN1")]
    pub(crate) first: PathBuf,
    /// The other
    #[arg(value_name = "RUN2")]
    pub(crate) second: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// The runs, one of each node
    #[arg(value_name = "RUN", required = true, num_args = 2..)]
    pub(crate) runs: Vec<PathBuf>,
    /// Where the merged run goes
    #[arg(short, long, value_name = "FILE.jsonl")]
    pub(crate) out: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct TopologyArgs {
    /// The run: a directory, or a file of JSON Lines
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// At which time of the run, such as '30 s'. Default: at its end
    #[arg(long, value_name = "TIME")]
    pub(crate) at: Option<Span>,
    /// The protocol whose contacts are meant, such as kad. Default: each that has contacts; in
    /// graphs and with --every, the first
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Measures again and again in such steps of time, as a table; with --json a line each
    #[arg(long, value_name = "TIME", conflicts_with_all = ["format", "betweenness"])]
    pub(crate) every: Option<Span>,
    /// Also through which peers most shortest paths go, so many of them; in GraphML and node-link
    /// JSON, of each
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "10")]
    pub(crate) betweenness: Option<usize>,
    /// Write the graph in this format, instead of measures
    #[arg(long = "as", value_enum, value_name = "FORMAT")]
    pub(crate) format: Option<GraphFormat>,
    /// Where the graph goes. Default: standard output
    #[arg(short, long, value_name = "FILE", requires = "format")]
    pub(crate) out: Option<PathBuf>,
}
