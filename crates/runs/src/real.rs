//! Runs a scenario on real peers, in real time, with this machine's sockets, disks and clocks.
//!
//! ```text
//!   Live ─actions─▶ the clock ──▶ a node for each peer, all on the loopback interface
//!    └◀── final states, message totals ───┘
//! ```
//!
//! `Live` supplies the scenario's protocols and its scheduled actions, and `Live::gone` takes a
//! stopped peer's state back. A crash stops the protocol on its node without notifying other peers:
//! its streams break, and its saved state stays in its directory. Each peer records to its own
//! file, and the files are merged at the end, as for any real nodes.

use std::any::Any;
use std::error::Error;
use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_archive::{Recorded, WholeFile};
use peerglass_core::plain::one_line;
use peerglass_core::{Peer, Time};
use peerglass_lab::expect::Unmet;
use peerglass_lab::live::{Action, Live};
use peerglass_lab::{Findings, Scenario};
use peerglass_node::options::BoxedRecorder;
use peerglass_node::run::Hosted;
use peerglass_node::{Node, Options, PeerInfo, identity};
use peerglass_record::{JsonLines, Row, RunHeader, Totals};
use peerglass_trace::export::{self, Format};
use peerglass_trace::merge::Survey;
use serde::Serialize;

use crate::internal::check_expected;
use crate::internal::{Doing, Input};
use crate::{RunError, unmet};

/// The maximum number of real peers. Each is a full node, so use the simulator for more.
pub const MOST: u32 = 100;
/// The interval between progress reports.
const TICK: Duration = Duration::from_millis(200);

/// The result of running a scenario on real peers.
#[derive(Clone, Debug, Serialize)]
pub struct RealOutcome {
    /// The run's metrics.
    #[serde(flatten)]
    pub summary: Findings,
    /// The scenario's expectations (`[[expect]]`) that the run did not meet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmet: Vec<Unmet>,
}

/// Runs `scenario` in real time, with real peers on the loopback interface. Calls `progress`
/// periodically with the elapsed time. If `records` is given, the records of all peers are merged
/// into that JSON Lines file.
///
/// # Errors
///
/// Fails if the scenario needs a feature that only the simulator has, or the peers cannot run.
pub fn run_real(
    scenario: Scenario,
    seed: u64,
    records: Option<&Path>,
    mut progress: impl FnMut(Time),
) -> Result<RealOutcome, RunError> {
    let end = Time::ZERO + scenario.duration.0;
    let expected = scenario.expect.clone();
    let file = one_line(scenario.origin.file.display()).to_string();
    let peers = scenario.peers;
    let measurement_start = Time::ZERO + scenario.phases.initialisation.0;
    let setting_up = || format!("run {file} on real peers");
    if peers > MOST {
        let why = format!(
            "{peers} peers are too many: run up to {MOST} for real (--peers), more in the simulator"
        );
        return Err(why).blaming_input(setting_up);
    }
    check_expected(&scenario)?;
    let live = scenario.live(seed).blaming_input(setting_up)?;
    let home = tempfile::tempdir().doing(|| "make a directory for the peers".to_owned())?;
    let out = records.map(|path| (path, WholeFile::new(path)));
    let out = match out {
        Some((path, file)) => Some(file.doing(|| format!("write {}", one_line(path.display())))?),
        None => None,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .doing(setting_up)?;
    let (began, summary) = runtime
        .block_on(async {
            let mut cluster = Cluster::start(live, home.path(), peers, out.is_some()).await?;
            let began = cluster.run(measurement_start, end, &mut progress).await?;
            Ok::<_, BoxedError>((began, cluster.stop(end).await?))
        })
        .doing(setting_up)?;
    if let Some(mut out) = out {
        let paths: Vec<PathBuf> = (0..peers).map(|me| records_of(home.path(), me)).collect();
        merge_records(&paths, began, &mut out)
            .and_then(|()| Ok(out.keep()?))
            .doing(|| "write the records of all peers".to_owned())?;
    }
    let unmet = unmet(&expected, &summary)
        .blaming_input(|| format!("check the run against [[expect]] of {file}"))?;
    Ok(RealOutcome { summary, unmet })
}

type BoxedError = Box<dyn Error + Send + Sync>;

/// A peer of the scenario, and the node that it runs on.
struct RealPeer {
    node: Node,
    home: PathBuf,
    /// Its protocol, while it is up.
    hosted: Option<Hosted>,
}

/// The real nodes that run a scenario.
struct Cluster {
    /// The running scenario, which supplies the protocols and the actions, and computes the
    /// metrics.
    live: Box<dyn Live>,
    members: Vec<RealPeer>,
}

impl Cluster {
    /// Starts a node for each peer. All know each other by their numbers in the scenario.
    async fn start(
        live: Box<dyn Live>,
        home: &Path,
        peers: u32,
        recorded: bool,
    ) -> Result<Self, BoxedError> {
        let homes: Vec<PathBuf> = (0..peers).map(|me| home.join(format!("p{me}"))).collect();
        let mut group = Vec::new();
        for home in &homes {
            identity::make_directory(home)?;
            group.push(PeerInfo {
                id: identity::load_or_create(home)?.public().to_peer_id(),
                addresses: Vec::new(),
            });
        }
        let mut members = Vec::new();
        for (me, at) in (0..peers).zip(homes) {
            let mut options = Options::new(&at);
            // QUIC if it works: one socket for any number of connections.
            options.listen = Vec::from_iter(peerglass_node::internal::loopback_addresses().pop());
            options.server = Some(false);
            options.group = group.clone();
            if recorded {
                options.recorder = Some(recorder(&records_of(home, me))?);
            }
            members.push(RealPeer {
                node: Node::start(options).await?,
                home: at,
                hosted: None,
            });
        }
        // `meet` adds a node to another node's address book.
        for one in &members {
            let info = one.node.info().await?;
            for other in &members {
                other.node.meet(info.clone()).await?;
            }
        }
        Ok(Self { live, members })
    }

    /// Performs each scheduled action at its time. Measurement begins at `measurement_start`.
    /// Returns the start time on the nodes' clock.
    async fn run(
        &mut self,
        measurement_start: Time,
        end: Time,
        progress: &mut impl FnMut(Time),
    ) -> Result<Time, BoxedError> {
        let began = tokio::time::Instant::now();
        let clock_start = now();
        self.live.begin(clock_start);
        let actions = self.live.deeds().into_iter();
        let mut due = actions.take_while(|(at, ..)| *at <= end).peekable();
        while let Some((at, peer, action)) = due.next_if(|(at, ..)| *at < measurement_start) {
            wait(began, at, progress).await;
            self.apply(peer, action).await?;
        }
        wait(began, measurement_start, progress).await;
        let totals = totals_of(&self.members).await?;
        self.live.begin_measuring(totals);
        for (at, peer, action) in due {
            wait(began, at, progress).await;
            self.apply(peer, action).await?;
        }
        wait(began, end, progress).await;
        Ok(clock_start)
    }

    async fn apply(&mut self, peer: Peer, action: Action) -> Result<(), BoxedError> {
        let Some(member) = self.members.get_mut(peer.index()) else {
            return Ok(());
        };
        match action {
            Action::Up { fresh } => {
                if fresh {
                    peerglass_node::run::forget(&member.home)?;
                }
                let protocol = self.live.peer(peer);
                member.hosted = Some(member.node.host(protocol, Box::new(drop)).await?);
            }
            Action::Down => {
                if let Some(hosted) = member.hosted.take()
                    && let Some(last) = hosted.stop().await
                {
                    self.live.gone(peer, last, false);
                }
            }
            Action::Ask(command) => {
                if let Some(hosted) = &member.hosted {
                    send_command(hosted, command).await?;
                }
            }
        }
        Ok(())
    }

    /// Stops all peers, and returns the run's metrics.
    async fn stop(mut self, end: Time) -> Result<Findings, BoxedError> {
        for (member, peer) in self.members.iter_mut().zip(0..) {
            if let Some(hosted) = member.hosted.take()
                && let Some(last) = hosted.stop().await
            {
                self.live.gone(Peer(peer), last, true);
            }
        }
        let totals = totals_of(&self.members).await?;
        for member in &self.members {
            member.node.shutdown().await?;
        }
        Ok(self.live.findings(end, &totals))
    }
}

async fn totals_of(members: &[RealPeer]) -> Result<Totals, BoxedError> {
    let mut totals = Totals::new();
    for member in members {
        totals.add(&member.node.totals().await?);
    }
    Ok(totals)
}

async fn send_command(hosted: &Hosted, command: Box<dyn Any + Send>) -> Result<(), BoxedError> {
    Ok(hosted.command(command).await?)
}

/// Returns the current time on the nodes' clock, which counts from the Unix epoch.
fn now() -> Time {
    let epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Time::ZERO + epoch.unwrap_or_default()
}

/// Sleeps until the scenario time `at`, reporting progress meanwhile.
async fn wait(began: tokio::time::Instant, at: Time, progress: &mut impl FnMut(Time)) {
    let until = began + at.since(Time::ZERO);
    while tokio::time::Instant::now() < until {
        progress(Time::ZERO + began.elapsed());
        let next = tokio::time::Instant::now() + TICK;
        tokio::time::sleep_until(next.min(until)).await;
    }
}

fn records_of(home: &Path, me: u32) -> PathBuf {
    home.join(format!("p{me}.jsonl"))
}

fn recorder(path: &Path) -> Result<BoxedRecorder, BoxedError> {
    let file = BufWriter::new(File::create_new(path)?);
    Ok(Box::new(JsonLines::new(file, &RunHeader::node("real", 0))))
}

/// Merges the records of all peers into one run. Its times count from the start of the scenario, as
/// in a simulated run.
fn merge_records(paths: &[PathBuf], began: Time, out: &mut WholeFile) -> Result<(), BoxedError> {
    let runs: Result<Vec<Recorded>, _> = paths.iter().map(|path| Recorded::open(path)).collect();
    let runs = runs?;
    // The first pass collects what is needed to merge the runs, and `weave` then merges them.
    let mut survey = Survey::new(runs.len());
    for (number, run) in runs.iter().enumerate() {
        for row in run.rows(None)? {
            survey.add(number, &row?);
        }
    }
    let rows: Result<Vec<_>, _> = runs.iter().map(|run| run.rows(None)).collect();
    let header = RunHeader::node("real", began.as_nanos());
    let plan = survey.finish()?;
    let options = export::Options::default();
    let merged = plan.weave(rows?).map(|row| {
        row.map(|row| Row {
            time: Time::ZERO + row.time.since(began),
            ..row
        })
    });
    export::write(Format::JsonLines, &options, &header, None, merged, out)?;
    Ok(())
}
