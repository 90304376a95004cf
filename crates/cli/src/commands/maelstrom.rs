//! `peerglass maelstrom`: tests programs that speak Maelstrom's node protocol.
//!
//! In virtual time, nodes run one at a time, in *turns*. A *launcher* adapts a Python or Node.js
//! program to that by replacing its clocks, timers, random numbers and standard input. The
//! *stricter rules* are further checks, for bugs that Maelstrom's own checkers accept.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use clap::{Args, Subcommand};
use peerglass_files::internal::ErrorExt;
use peerglass_maelstrom::{
    Challenge, Concurrency, Consistency, Error, LatencyDistribution, Nemesis, Reaper, Report, Test,
    Topology, Verdict, Workload,
};
use serde_json::json;

use crate::args::Seeds;
use crate::failure::{Code, Failure};
use crate::hint::Hint;
use crate::output::Output;
use crate::signals;

#[derive(Debug, Args)]
pub(crate) struct MaelstromArgs {
    #[command(subcommand)]
    command: MaelstromCommand,
}

#[derive(Debug, Subcommand)]
enum MaelstromCommand {
    /// Run a program under a workload, and check the history of its clients
    #[command(
        args_override_self = true,
        after_help = "Results, logs and records are written to store/latest. See \
                      docs/maelstrom.md.\n\n\
                      Exit codes: 0 valid; 1 invalid; 2 unknown, or an invalid command line.\n\n\
                      Examples: peerglass maelstrom test -w echo --bin ./node\n          \
                      peerglass maelstrom test --challenge 3c --bin node.py --virtual-time \
                      --seeds 0..100"
    )]
    Test(TestArgs),
}

#[derive(Debug, Args)]
struct TestArgs {
    /// The node program, or FILE.py:CLASS for a `peerglass.Protocol` class
    #[arg(long, value_name = "FILE")]
    bin: PathBuf,
    /// Arguments for the program; put `--` before any that begin with a dash
    args: Vec<OsString>,
    /// echo, unique-ids, broadcast, g-set, g-counter, pn-counter, lin-kv, txn-list-append,
    /// txn-rw-register or kafka. Default: lin-kv
    #[arg(short, long, value_name = "NAME")]
    workload: Option<Workload>,
    /// Use the parameters of a Gossip Glomers challenge (1, 2, 3a to 3e, 4, 5a to 5c, 6a to 6c),
    /// and judge its thresholds
    #[arg(long, value_name = "NAME")]
    challenge: Option<Challenge>,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    network: NetworkArgs,
    #[command(flatten)]
    runs: RunArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Load")]
struct LoadArgs {
    /// Number of nodes, named n0, n1, …. Default: five nodes, n1 to n5
    #[arg(long, value_name = "N")]
    node_count: Option<usize>,
    /// Names of the nodes, separated by commas
    #[arg(
        short,
        long,
        alias = "node",
        value_name = "NAMES",
        value_delimiter = ','
    )]
    nodes: Vec<String>,
    /// How long clients send requests. Default: 60
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    time_limit: Option<Duration>,
    /// Requests per second, of all clients together. Default: 5
    #[arg(long)]
    rate: Option<f64>,
    /// Number of clients, or a multiple of the nodes such as 2n. Default: 1n; 2n for lin-kv
    #[arg(long, value_name = "N")]
    concurrency: Option<Concurrency>,
    /// Fraction of operations that must succeed, or `total`
    #[arg(long, value_name = "FRACTION", value_parser = availability)]
    availability: Option<f64>,
    /// Isolation levels of transactions, separated by commas: read-uncommitted, read-committed,
    /// snapshot-isolation, serializable, strict-serializable (the default), and the others of
    /// docs/reference/history.md
    #[arg(long, value_name = "MODELS", value_delimiter = ',')]
    consistency_models: Vec<Consistency>,
    /// Number of keys in use at a time, in transactions and kafka. Default: 10
    #[arg(long, value_name = "N")]
    key_count: Option<usize>,
    /// Maximum number of steps in a transaction. Default: 4
    #[arg(long, value_name = "N")]
    max_txn_length: Option<usize>,
    /// Number of writes after which a key is retired. Default: 16
    #[arg(long, value_name = "N")]
    max_writes_per_key: Option<u64>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Network and faults")]
struct NetworkArgs {
    /// Mean latency between servers. Default: 0
    #[arg(long, value_name = "MILLISECONDS", value_parser = milliseconds)]
    latency: Option<Duration>,
    /// constant (the default), uniform or exponential
    #[arg(long, value_name = "NAME")]
    latency_dist: Option<LatencyDistribution>,
    /// Neighbours suggested to broadcast nodes: grid (the default), line, total, tree, tree2,
    /// tree3 or tree4
    #[arg(long, value_name = "NAME")]
    topology: Option<Topology>,
    /// Faults, separated by commas: partition, one-way, kill, pause
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    nemesis: Vec<Nemesis>,
    /// Mean duration of a fault, and of the time between two. Default: 10
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    nemesis_interval: Option<Duration>,
    /// Probability that a message between two nodes is lost
    #[arg(long, value_name = "FRACTION")]
    loss: Option<f64>,
    /// Probability that a message between two nodes arrives twice
    #[arg(long, value_name = "FRACTION")]
    duplicate: Option<f64>,
    /// Time between the end of all faults and the final reads. Default: 10
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    recovery_time: Option<Duration>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Runs")]
struct RunArgs {
    /// Let the stricter rules decide the exit code too
    #[arg(long)]
    strict: bool,
    /// Run in virtual time: fast, and the same seed gives the same run. For Python and Node.js
    /// programs, and those that implement turns
    #[arg(long)]
    virtual_time: bool,
    /// Load no launcher, because the Python or Node.js program implements turns itself
    #[arg(long, requires = "virtual_time")]
    no_launcher: bool,
    /// Seed of requests, latencies and faults. Default: random
    #[arg(long)]
    seed: Option<u64>,
    /// Run the seeds from A up to but not including B, until one fails
    #[arg(long, value_name = "A..B", conflicts_with_all = ["seed", "test_count"])]
    seeds: Option<Seeds>,
    /// Number of runs, with consecutive seeds; stops at the first that fails
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    test_count: u64,
    /// Time that a node has to answer `init`, read its input or end a turn. Default: 10
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    node_timeout: Option<Duration>,
    /// Directory for the results
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// Print what nodes write to standard error
    #[arg(long)]
    log_stderr: bool,
    /// Print each message when it is sent
    #[arg(long)]
    log_net_send: bool,
    /// Print each message when it is received
    #[arg(long)]
    log_net_recv: bool,
}

/// Runs the command.
pub(crate) fn run(args: &MaelstromArgs, output: Output) -> Result<ExitCode, Failure> {
    let MaelstromCommand::Test(args) = &args.command;
    let mut test = args.test();
    let interrupt = Arc::clone(&test.interrupt);
    signals::when_interrupted(move || interrupt.store(true, Ordering::Relaxed));
    // Kills the processes that nodes leave behind, when it is dropped.
    let _reaper = Reaper::install();
    let wants_logs = test.log_stderr || test.log_net_send || test.log_net_recv;
    let json = output.json && !wants_logs;
    let log = &mut |line: &str| Output { json }.say(line);
    if let Some(Seeds(seeds)) = &args.runs.seeds {
        if let Some(report) = test.search(seeds.clone(), log).map_err(failure)? {
            return print(&report, &test, output);
        }
        let (start, end) = (seeds.start, seeds.end);
        let result = json!({"valid": true, "seeds": [start, end]});
        let text = format!("No seed in {start}..{end} fails.\nEverything looks good!");
        return output.result(&result, text).map(|()| ExitCode::SUCCESS);
    }
    for _ in 0..args.runs.test_count {
        let report = test.run_with_log(log).map_err(failure)?;
        let code = print(&report, &test, output)?;
        if report.outcome() != Verdict::Valid {
            return Ok(code);
        }
        test.seed = test.seed.wrapping_add(1);
    }
    Ok(ExitCode::SUCCESS)
}

fn print(report: &Report, test: &Test, output: Output) -> Result<ExitCode, Failure> {
    output.result(report.results(), report)?;
    if report.outcome() != Verdict::Valid {
        if let Some(directory) = report.directory() {
            let inspect = Hint::new("inspect").arg(directory).flag("--as", "html");
            let inspect = inspect.flag("-o", "replay.html");
            output.say(format!("To watch the run: `{inspect}`"));
        }
        if test.virtual_time && report.is_repeated() != Some(false) {
            output.say(format!(
                "To run it again: `{}`",
                rerun_command(report.seed())
            ));
        }
    }
    Ok(report.outcome().exit_code().into())
}

/// Returns this command line with `seed` in place of the flags that choose seeds.
fn rerun_command(seed: u64) -> Hint {
    let words = crate::invocation::arguments().into_iter();
    let words = words.skip_while(|word| word != "test");
    let mut words = words.skip(1);
    let mut hint = Hint::new("maelstrom").arg("test");
    hint = hint.flag("--seed", seed.to_string());
    let mut are_flags = true;
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        are_flags &= text != "--";
        let flag = text.split('=').next().unwrap_or_default();
        if are_flags && matches!(flag, "--seed" | "--seeds" | "--test-count") {
            if flag == text {
                words.next();
            }
        } else if are_flags && flag == text && flag.starts_with('-') || text == "--" {
            hint = hint.switch(&text);
        } else {
            hint = hint.arg(&word);
        }
    }
    hint
}

fn failure(error: Error) -> Failure {
    let code = match error {
        Error::Invalid(_) | Error::Start { .. } => Code::Usage,
        Error::Interrupted => Code::Interrupted,
        _ => Code::Failed,
    };
    Failure::new(code, "run the test", error)
}

impl TestArgs {
    fn test(&self) -> Test {
        let mut test = match self.challenge {
            Some(challenge) => challenge.test(&self.bin),
            None => Test::new(Workload::LinKv, &self.bin),
        };
        set(&mut test.workload, self.workload);
        test.args.clone_from(&self.args);
        // pipx and `uv tool` put the command on the path, but not the Python that has the package.
        test.python = crate::invocation::python().map(PathBuf::from);
        self.load.apply(&mut test);
        self.network.apply(&mut test);
        self.runs.apply(&mut test);
        test
    }
}

impl LoadArgs {
    fn apply(&self, test: &mut Test) {
        if let Some(count) = self.node_count {
            test.set_node_count(count);
        } else if !self.nodes.is_empty() {
            test.nodes = self.nodes.iter().map(|it| it.trim().to_owned()).collect();
        }
        if !self.consistency_models.is_empty() {
            test.consistency_models.clone_from(&self.consistency_models);
        }
        test.concurrency = self.concurrency.or(test.concurrency);
        test.availability = self.availability.or(test.availability);
        set(&mut test.time_limit, self.time_limit);
        set(&mut test.rate, self.rate);
        set(&mut test.key_count, self.key_count);
        set(&mut test.max_txn_length, self.max_txn_length);
        set(&mut test.max_writes_per_key, self.max_writes_per_key);
    }
}

impl NetworkArgs {
    fn apply(&self, test: &mut Test) {
        test.nemesis.extend(&self.nemesis);
        set(&mut test.latency, self.latency);
        set(&mut test.latency_distribution, self.latency_dist);
        set(&mut test.topology, self.topology);
        set(&mut test.nemesis_interval, self.nemesis_interval);
        set(&mut test.loss, self.loss);
        set(&mut test.duplication, self.duplicate);
        set(&mut test.recovery_time, self.recovery_time);
    }
}

impl RunArgs {
    fn apply(&self, test: &mut Test) {
        let random = || UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        test.seed = self.seed.unwrap_or_else(|| random().into());
        test.strict = self.strict;
        test.virtual_time = self.virtual_time;
        test.launchers = !self.no_launcher;
        set(&mut test.node_timeout, self.node_timeout);
        test.store = Some(self.store.clone());
        test.log_stderr = self.log_stderr;
        test.log_net_send = self.log_net_send;
        test.log_net_recv = self.log_net_recv;
    }
}

fn set<T>(field: &mut T, given: Option<T>) {
    if let Some(value) = given {
        *field = value;
    }
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok();
    let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.ok_or("write a number without a unit, such as 20")
}

fn milliseconds(text: &str) -> Result<Duration, &'static str> {
    seconds(text).map(|duration| duration / 1000)
}

fn availability(text: &str) -> Result<f64, &'static str> {
    match text {
        "total" => Ok(1.0),
        _ => text
            .parse()
            .or(Err("write `total`, or a number from 0 to 1")),
    }
}
