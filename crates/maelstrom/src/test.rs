//! [`Test`]: the parameters of a test, and their validation.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use peerglass_history::Datatype;

use crate::message::AddressTable;
use crate::{
    Challenge, Concurrency, Consistency, LatencyDistribution, Nemesis, Topology, Workload,
};

const MAX_NODES: usize = 500;
const MAX_WORKERS: usize = 10_000;
const MAX_DURATION: Duration = Duration::from_secs(7 * 24 * 3600);

/// A test of one program under one workload. The defaults are Maelstrom's.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Test {
    /// The workload that the clients run.
    pub workload: Workload,
    /// The node program, or `FILE.py:CLASS` for a protocol class of the Python package.
    pub bin: PathBuf,
    /// The program's arguments.
    pub args: Vec<OsString>,
    /// The absolute path of the Python that runs `FILE.py:CLASS`. `None` means the one on the path.
    pub python: Option<PathBuf>,
    /// The names of the nodes. See also [`Test::set_node_count`].
    pub nodes: Vec<String>,
    /// The time for which the clients send requests.
    pub time_limit: Duration,
    /// The mean number of requests per second, of all clients together.
    pub rate: f64,
    /// The number of workers. `None` means one per node, and two for [`Workload::LinKv`].
    pub concurrency: Option<Concurrency>,
    /// The mean latency between nodes and to services.
    pub latency: Duration,
    /// The distribution of the latency.
    pub latency_distribution: LatencyDistribution,
    /// The neighbours that [`Workload::Broadcast`] suggests.
    pub topology: Topology,
    /// The kinds of faults.
    pub nemesis: Vec<Nemesis>,
    /// The mean duration of a fault, and of the time between two of one kind.
    pub nemesis_interval: Duration,
    /// The probability that a message between two nodes is lost, until the time limit.
    pub loss: f64,
    /// The probability that a message between two nodes arrives twice, until the time limit.
    pub duplication: f64,
    /// The time between the end of all faults and the final reads.
    pub recovery_time: Duration,
    /// The isolation levels that transactions must satisfy.
    pub consistency_models: Vec<Consistency>,
    /// The number of keys in use at a time, in transactions and Kafka.
    pub key_count: usize,
    /// The maximum number of steps of a transaction.
    pub max_txn_length: usize,
    /// The number of writes after which a key is retired.
    pub max_writes_per_key: u64,
    /// The fraction of operations that must succeed.
    pub availability: Option<f64>,
    /// Whether [`Report::outcome`](crate::Report::outcome) includes the stricter rules.
    pub strict: bool,
    /// The seed of requests, latencies and faults, and in virtual time of the whole run.
    pub seed: u64,
    /// Whether the nodes take turns in virtual time.
    pub virtual_time: bool,
    /// Whether Python and Node.js programs get a launcher in virtual time. Turn it off for a
    /// program that implements turns itself.
    pub launchers: bool,
    /// The maximum time that a node may take to answer `init`, to read its input, or to end a turn.
    pub node_timeout: Duration,
    /// The directory that gets `WORKLOAD/TIME/` and `latest`. With `None`, nothing is stored.
    pub store: Option<PathBuf>,
    /// Whether the log gets every line of the nodes' standard error.
    pub log_stderr: bool,
    /// Whether the log gets every message when it is sent.
    pub log_net_send: bool,
    /// Whether the log gets every message when it is received.
    pub log_net_recv: bool,
    /// Set this from another thread to end the test with
    /// [`Error::Interrupted`](crate::Error::Interrupted).
    pub interrupt: Arc<AtomicBool>,
    pub(crate) challenge: Option<Challenge>,
}

impl Test {
    /// Returns a test of five nodes for 60 seconds, with the seed 0.
    pub fn new(workload: Workload, bin: impl Into<PathBuf>) -> Self {
        Self {
            workload,
            bin: bin.into(),
            args: Vec::new(),
            python: None,
            nodes: (1..=5).map(|number| format!("n{number}")).collect(),
            time_limit: Duration::from_secs(60),
            rate: 5.0,
            concurrency: None,
            latency: Duration::ZERO,
            latency_distribution: LatencyDistribution::Constant,
            topology: Topology::Grid,
            nemesis: Vec::new(),
            nemesis_interval: Duration::from_secs(10),
            loss: 0.0,
            duplication: 0.0,
            recovery_time: Duration::from_secs(10),
            consistency_models: vec![Consistency::StrictSerializable],
            key_count: 10,
            max_txn_length: 4,
            max_writes_per_key: 16,
            availability: None,
            strict: false,
            seed: 0,
            virtual_time: false,
            launchers: true,
            node_timeout: Duration::from_secs(10),
            store: Some("store".into()),
            log_stderr: false,
            log_net_send: false,
            log_net_recv: false,
            interrupt: Arc::default(),
            challenge: None,
        }
    }

    /// Names the nodes `n0`, `n1` and so on.
    pub fn set_node_count(&mut self, count: usize) {
        // One more than the maximum is enough for the run to refuse it.
        let numbers = 0..count.min(MAX_NODES + 1);
        self.nodes = numbers.map(|number| format!("n{number}")).collect();
    }

    pub(crate) fn workers(&self) -> usize {
        let per_node = 1 + usize::from(self.workload == Workload::LinKv);
        match self.concurrency.unwrap_or(Concurrency::PerNode(per_node)) {
            Concurrency::Total(count) => count,
            Concurrency::PerNode(factor) => factor.saturating_mul(self.nodes.len()),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        self.validate_nodes()?;
        for (flag, count, max) in [
            ("--concurrency", self.workers(), MAX_WORKERS),
            ("--key-count", self.key_count, 1000),
            ("--max-txn-length", self.max_txn_length, 1000),
        ] {
            require((1..=max).contains(&count), flag, &format!("1 to {max}"))?;
        }
        let positive = Duration::from_millis(1)..=MAX_DURATION;
        for (flag, duration) in [
            ("--time-limit", self.time_limit),
            ("--nemesis-interval", self.nemesis_interval),
            ("--node-timeout", self.node_timeout),
        ] {
            require(positive.contains(&duration), flag, "1 ms to a week")?;
        }
        let is_short = self.recovery_time <= MAX_DURATION;
        require(is_short, "--recovery-time", "at most a week")?;
        require(self.latency.as_secs() < 3600, "--latency", "under an hour")?;
        require((0.0..=1e9).contains(&self.rate), "--rate", "0 to 1e9")?;
        let writes = self.max_writes_per_key;
        require(writes > 0, "--max-writes-per-key", "at least 1")?;
        for (flag, fraction) in [
            ("--loss", self.loss),
            ("--duplicate", self.duplication),
            ("--availability", self.availability.unwrap_or_default()),
        ] {
            require((0.0..=1.0).contains(&fraction), flag, "0 to 1")?;
        }
        self.validate_workload()?;
        self.challenge.map_or(Ok(()), |it| it.validate(self))
    }

    fn validate_nodes(&self) -> Result<(), String> {
        let is_few = (1..=MAX_NODES).contains(&self.nodes.len());
        require(is_few, "--node-count", &format!("1 to {MAX_NODES}"))?;
        let mut seen = BTreeSet::new();
        let mut names = self.nodes.iter();
        match names.find(|name| !AddressTable::is_valid_node(name) || !seen.insert(*name)) {
            Some(name) => Err(format!(
                "invalid node name `{name}`: use letters, digits, `-` and `_`, each name once, \
                 and not the name of a client or service"
            )),
            None => Ok(()),
        }
    }

    fn validate_workload(&self) -> Result<(), String> {
        let group = 2 * self.nodes.len();
        require(
            self.workload != Workload::LinKv || self.workers().is_multiple_of(group),
            "--concurrency",
            "a multiple of 2n for lin-kv",
        )?;
        let all = Consistency::ALL.iter();
        let levels = Vec::from_iter(all.filter(|it| Datatype::ListAppend.supports(**it)));
        let models = &self.consistency_models;
        let names = levels.iter().map(|it| it.name());
        require(
            !models.is_empty() && models.iter().all(|model| levels.contains(&model)),
            "--consistency-models",
            &format!("among {}", Vec::from_iter(names).join(", ")),
        )
    }
}

fn require(holds: bool, flag: &str, allowed: &str) -> Result<(), String> {
    if holds {
        Ok(())
    } else {
        Err(format!("{flag} must be {allowed}"))
    }
}
