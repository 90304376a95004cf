//! What the commands that run a node share: where it lives, starting it, and stopping it when
//! somebody presses Ctrl-C.

use std::collections::BTreeSet;
use std::fs;
use std::future::Future;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use peerglass_core::plain::one_line;
use peerglass_node::{Network, Node, Notice, Options, StartError};
use peerglass_store::{DiskStore, OpenError};
use tokio::sync::broadcast::error::RecvError;

use crate::args::{self, NodeArgs};
#[cfg(unix)]
use crate::background::Listening;
use crate::commands::nearby::Offered;
use crate::commands::piped;
use crate::failure::{Code, Failure, While};
use crate::observing::Observing;
use crate::output::Output;
use crate::scratch::Scratch;
use crate::wanted::Wanted;
use crate::{reach, recording, routers};

/// How long a fetch waits at most before it searches for sources again.
const SEARCH_AGAIN: Duration = Duration::from_secs(5);
/// How long the ports of a node may stay in use after it has ended: QUIC still says goodbye.
const GOODBYE: Duration = Duration::from_secs(5);
/// The folder of a data directory with the stores of other commands that share.
const SHARING: &str = "share";
/// Whether a node has run in this process and ended.
static HAD_ANOTHER: AtomicBool = AtomicBool::new(false);

impl args::Network {
    pub(crate) fn resolve(self) -> Network {
        match self {
            args::Network::Lan => Network::Lan,
            args::Network::Private => Network::Private,
            args::Network::Ipfs => Network::Ipfs,
        }
    }
}

/// The directory a node keeps its key and store in.
pub(crate) struct Home {
    path: PathBuf,
    /// Whether it is only for this one command.
    passing: bool,
}

impl Home {
    /// As named, or the platform's.
    pub(crate) fn of(args: &NodeArgs) -> Result<Self, Failure> {
        Self::at(args.data_dir.as_deref())
    }

    /// As named, or the platform's.
    pub(crate) fn at(named: Option<&Path>) -> Result<Self, Failure> {
        let path = match named {
            Some(path) => path.to_owned(),
            None => platform_data_dir()?,
        };
        // Every command narrows an existing directory, also one that opens no store in it.
        if path.is_dir() {
            let doing = || format!("make {} private", crate::output::name(&path));
            peerglass_store::make_directory(&path).while_doing(doing)?;
        }
        Ok(Self {
            path,
            passing: false,
        })
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether what is noted there is forgotten when the command ends.
    pub(crate) fn is_passing(&self) -> bool {
        self.passing
    }

    /// A directory for this process alone, below the platform's: see `DiskStore`.
    pub(crate) fn passing(&self) -> Self {
        Self {
            path: self.path.join(SHARING).join(std::process::id().to_string()),
            passing: true,
        }
    }

    /// Where the stores of `share -` lie. They are one level below those of [`Home::passing`], so
    /// that the data directory never takes over their content.
    pub(crate) fn piped(&self) -> PathBuf {
        self.path.join(SHARING).join(piped::NAME)
    }

    /// Returns the directories of other commands that share, or have shared, below this one.
    pub(crate) fn beside(&self) -> Vec<PathBuf> {
        let parents = [self.path.join(SHARING), self.piped()].map(fs::read_dir);
        let entries = parents.into_iter().flatten().flatten().flatten();
        let mut all: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        all.sort();
        all
    }

    /// As named, if nobody uses that; or one for this content, so that fetches run side by side, and
    /// a second run of the same command finds what the first one got.
    pub(crate) fn for_getting(args: &NodeArgs, wanted: &Wanted) -> Result<Self, Failure> {
        Self::for_one(args, &wanted.id())
    }

    /// The same for whatever `id` names.
    pub(crate) fn for_one(args: &NodeArgs, id: &str) -> Result<Self, Failure> {
        let home = Self::of(args)?;
        let is_free = || !matches!(DiskStore::open(&home.path), Err(OpenError::InUse(_)));
        if args.data_dir.is_some() && is_free() {
            Ok(home)
        } else {
            Ok(Self {
                path: home.path.join("get").join(id),
                passing: true,
            })
        }
    }

    /// What the directory was for is done.
    pub(crate) fn done(&self) {
        if self.passing {
            // What cannot be removed now is found and used again by the same command.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

/// Where programs of this platform keep a user's data (XDG base directories; Apple's and
/// Microsoft's guidelines).
fn platform_data_dir() -> Result<PathBuf, Failure> {
    let var = |name: &str| {
        std::env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let dir = if cfg!(target_os = "macos") {
        var("HOME").map(|home| home.join("Library/Application Support"))
    } else if cfg!(windows) {
        var("LOCALAPPDATA")
    } else {
        var("XDG_DATA_HOME").or_else(|| var("HOME").map(|home| home.join(".local/share")))
    };
    dir.map(|dir| dir.join("peerglass")).ok_or_else(|| {
        Failure::new(
            Code::Usage,
            "find the user's data directory",
            "neither HOME nor XDG_DATA_HOME is set: name a directory with --data-dir",
        )
    })
}

/// Does what waits for the disk.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(Failure::new(Code::Failed, "look at what is shared", error)),
    }
}

/// A node that runs, and what lets it be looked at.
pub(crate) struct Running {
    node: Node,
    observing: Observing,
    offered: Offered,
}

impl Running {
    /// What it lists for everybody on the network (`--listed`).
    pub(crate) fn offered(&self) -> &Offered {
        &self.offered
    }

    /// Where it can be looked at (`--control`).
    #[cfg_attr(not(unix), allow(dead_code, reason = "nobody can ask for it there"))]
    pub(crate) fn control(&self) -> Option<SocketAddr> {
        self.observing.control()
    }
}

impl Deref for Running {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

/// Starts a node that asks others, and is soon gone. It joins its network meanwhile, and goes on trying.
pub(crate) async fn start(
    args: &NodeArgs,
    home: &Home,
    output: Output,
) -> Result<Running, Failure> {
    start_with(passing(args, home)?, args, home, output).await
}

/// Starts a node that stays, perhaps without what was shared before.
pub(crate) async fn start_serving(
    args: &NodeArgs,
    home: &Home,
    earlier_shares: bool,
    output: Output,
) -> Result<Running, Failure> {
    let options = Options {
        earlier_shares,
        ..options(args, home)?
    };
    start_with(options, args, home, output).await
}

/// The options of a node that is soon gone. Others do not count on it in the DHT: they would go on asking
/// it, and wait.
fn passing(args: &NodeArgs, home: &Home) -> Result<Options, Failure> {
    let server = Some(false);
    options(args, home).map(|options| Options { server, ..options })
}

async fn start_with(
    options: Options,
    args: &NodeArgs,
    home: &Home,
    output: Output,
) -> Result<Running, Failure> {
    forget_piped(home).await?;
    let node = Node::start(options)
        .await
        .while_doing(|| "start the node".to_owned())?;
    observed(node, args, output).await
}

/// Removes what killed commands have left of their piped input, so that no node serves it.
async fn forget_piped(home: &Home) -> Result<(), Failure> {
    piped::remove_leftovers(home);
    let home = home.path().to_owned();
    // What is wrong with the directory is told by the node that starts in it.
    blocking(
        move || match home.is_dir().then(|| DiskStore::open(&home)) {
            Some(Ok(store)) => {
                piped::forget_leftovers(&store).while_doing(|| "look at earlier shares".to_owned())
            }
            _ => Ok(()),
        },
    )
    .await
}

/// The same for sharing: what was shared before is not served with it. When another peerglass uses
/// the platform's directory, this one goes on from one of its own below that. Whoever uses the
/// platform's directory next takes over what is noted there. With `scratch`, the store lies there.
pub(crate) async fn start_sharing(
    args: &NodeArgs,
    scratch: Option<&Scratch>,
    output: Output,
) -> Result<(Running, Home), Failure> {
    let options = |args, home: &Home| {
        options(args, home).map(|options| Options {
            earlier_shares: false,
            ..options
        })
    };
    let mut home = Home::of(args)?;
    forget_piped(&home).await?;
    if let Some(scratch) = scratch {
        (home.path, home.passing) = (scratch.path().to_owned(), true);
    }
    let mut started = Node::start(options(args, &home)?).await;
    if args.data_dir.is_none() && matches!(started, Err(StartError::Store(OpenError::InUse(_)))) {
        home = home.passing();
        started = Node::start(options(args, &home)?).await;
    }
    let node = started.while_doing(|| "start the node".to_owned())?;
    Ok((observed(node, args, output).await?, home))
}

/// The same for a fetch that gives up after `patience` without a block.
pub(crate) async fn start_patient(
    args: &NodeArgs,
    home: &Home,
    patience: Duration,
    output: Output,
) -> Result<Running, Failure> {
    let patient = || {
        let mut options = passing(args, home)?;
        let mut config = options.network.stack_config();
        // Also without anybody who has it: they may come later, and are found soon after.
        config.transfer.patience = patience;
        config.transfer.patience_alone = patience;
        config.transfer.retry_max = SEARCH_AGAIN;
        options.stack = Some(config);
        Ok::<_, Failure>(options)
    };
    let began = Instant::now();
    let started = loop {
        match Node::start(patient()?).await {
            Err(StartError::PortInUse { .. } | StartError::Listen { .. })
                if HAD_ANOTHER.load(Ordering::Relaxed) && began.elapsed() < GOODBYE =>
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            started => break started,
        }
    };
    if home.passing && matches!(started, Err(StartError::Store(OpenError::InUse(_)))) {
        let why = "another command of yours fetches the same: wait until it is done, or end it";
        return Err(Failure::new(Code::Failed, "begin", why));
    }
    let node = started.while_doing(|| "start the node".to_owned())?;
    observed(node, args, output).await
}

/// What the command line says of the node.
fn options(args: &NodeArgs, home: &Home) -> Result<Options, Failure> {
    let parse = |list: &[String], what: &str| {
        list.iter()
            .map(|text| {
                text.parse().blaming_input(|| {
                    format!("read {what} {text} as a multiaddr, like /ip4/192.0.2.1/tcp/4001")
                })
            })
            .collect::<Result<Vec<_>, _>>()
    };
    let mut options = Options::new(&home.path);
    options.network = args.network.resolve();
    options.listen = parse(&args.listen, "--listen")?;
    options.announce = parse(&args.announce, "--announce")?;
    options.bootstrap = parse(&args.bootstrap, "--bootstrap")?;
    args.routers.put_into(&mut options)?;
    args.limits.put_into(&options.rates);
    options.recorder = args
        .record
        .as_deref()
        .map(|path| recording::of_node(path, &options.network.to_string(), args.capture.resolve()))
        .transpose()?;
    Ok(options)
}

/// The node, with what lets it be looked at.
async fn observed(node: Node, args: &NodeArgs, output: Output) -> Result<Running, Failure> {
    if !args.announce.is_empty() && args.listen.is_empty() {
        output.warn(
            "--announce without --listen: this node listens on another port each time, and no \
             router can forward to that. Name the port that it forwards to, as in --listen \
             /ip4/0.0.0.0/tcp/4001",
        );
    }
    args.routers.set_budget(&node);
    let observing = match Observing::start(&node, args, output).await {
        Ok(observing) => observing,
        Err(failure) => {
            // It was not looked at, so there is nothing that could be lost.
            let _ = node.shutdown().await;
            return Err(failure);
        }
    };
    let offered = Offered::default();
    Ok(Running {
        node,
        observing,
        offered,
    })
}

pub(crate) fn interrupted() -> Failure {
    Failure::new(
        Code::Interrupted,
        "finish",
        "interrupted; run the same command again to go on",
    )
}

/// Does `work`, which has an end, and stops the node. Ctrl-C (or the system's wish that it
/// terminate) breaks it off.
pub(crate) async fn until_done<T>(
    running: &Running,
    work: impl Future<Output = Result<T, Failure>>,
    output: Output,
) -> Result<T, Failure> {
    let result = tokio::select! {
        result = work => result,
        failure = report_notices(running, output) => Err(failure),
        () = interruption() => Err(interrupted()),
    };
    stop(running, result, output).await
}

/// Does `first`, then serves until Ctrl-C, which is the way to end it, and stops the node.
///
/// Meanwhile other commands can ask about `home`; those that are to `stay` also take shares from
/// others.
pub(crate) async fn serve(
    running: &Running,
    (home, network, stays): (&Home, args::Network, bool),
    first: impl Future<Output = Result<(), Failure>>,
    output: Output,
) -> Result<(), Failure> {
    let interruption = interruption();
    let told_to_stop = listen(running, (home, network, stays), output);
    let serving = async {
        first.await?;
        output.say("serving; press Ctrl-C to stop");
        std::future::pending().await
    };
    let result = tokio::select! {
        result = serving => result,
        failure = report_notices(running, output) => Err(failure),
        failure = reach::tell_of_joining(running, output) => Err(failure),
        () = interruption => Ok(()),
        () = told_to_stop => Ok(()),
    };
    stop(running, result, output).await
}

/// Lets other commands ask, until one of them asks it to end.
async fn listen(
    running: &Running,
    (home, network, stays): (&Home, args::Network, bool),
    output: Output,
) {
    #[cfg(unix)]
    match Listening::start(running, home.path(), network, stays) {
        Ok(listening) => return listening.told_to_stop().await,
        Err(why) => output.warn(format_args!(
            "other commands cannot ask about what is shared here: {why}"
        )),
    }
    #[cfg(not(unix))]
    let _ = (running, home, network, stays, output);
    std::future::pending().await
}

/// Stops the node, whatever came of its work.
pub(crate) async fn stop<T>(
    running: &Running,
    result: Result<T, Failure>,
    output: Output,
) -> Result<T, Failure> {
    let stopped = running.shutdown().await;
    HAD_ANOTHER.store(true, Ordering::Relaxed);
    running.observing.finish(output).await;
    let value = result?;
    stopped.while_doing(|| {
        "write all records (make room, or choose another place with --record; \
                            what is whole can be read)"
            .to_owned()
    })?;
    Ok(value)
}

/// Whether this program goes on without its terminal.
static OUTLIVES: AtomicBool = AtomicBool::new(false);

/// Whether whoever started this wants it to go on without its terminal, as `nohup` does. Where that
/// cannot be told, it is so.
#[cfg(unix)]
fn ignores_hangup() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // The first signal is the lowest bit.
    ignored.is_none_or(|mask| mask & 1 == 1)
}

/// The node goes on when the terminal that it was started from is closed.
pub(crate) fn outlive_the_terminal() {
    OUTLIVES.store(true, Ordering::Relaxed);
    #[cfg(unix)]
    if let Ok(mut hangup) = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()) {
        // What is caught does not end it.
        tokio::spawn(async move { while hangup.recv().await.is_some() {} });
    }
}

/// One wait for Ctrl-C through several pieces of work, so that it is heard between them too.
pub(crate) type Interruption = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Waits for Ctrl-C, or on Unix for the signal that asks to terminate.
///
/// They are caught from this call on, and not only once the future is polled: who has been told to
/// press Ctrl-C may do so at once.
pub(crate) fn interruption() -> impl Future<Output = ()> + Send {
    #[cfg(unix)]
    let (mut interrupt, mut terminate, mut hangup) = {
        use tokio::signal::unix::{SignalKind, signal};
        let is_ended_by_hangup = !OUTLIVES.load(Ordering::Relaxed) && !ignores_hangup();
        let hangup = is_ended_by_hangup.then(|| signal(SignalKind::hangup()).ok());
        (
            signal(SignalKind::interrupt()).ok(),
            signal(SignalKind::terminate()).ok(),
            hangup.flatten(),
        )
    };
    #[cfg(windows)]
    let (mut interrupt, mut terminate, mut hangup) = (
        tokio::signal::windows::ctrl_c().ok(),
        tokio::signal::windows::ctrl_close().ok(),
        tokio::signal::windows::ctrl_shutdown().ok(),
    );
    async move {
        tokio::select! {
            // A signal that cannot be caught ends the process by itself.
            Some(_) = async { interrupt.as_mut()?.recv().await } => {}
            Some(_) = async { terminate.as_mut()?.recv().await } => {}
            // The terminal was closed.
            Some(_) = async { hangup.as_mut()?.recv().await } => {}
            else => std::future::pending().await,
        }
    }
}

/// Does `then`, on a thread of its own, when somebody presses Ctrl-C from now on. Without a runtime
/// Ctrl-C ends the program at once, as if it had not been called.
pub(crate) fn when_interrupted(then: impl FnOnce() + Send + 'static) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    if let Ok(runtime) = runtime {
        let entered = runtime.enter();
        let interruption = interruption();
        drop(entered);
        std::thread::spawn(move || {
            runtime.block_on(interruption);
            then();
        });
    }
}

/// Tells what the node notices that somebody should do something about, until the node stops.
async fn report_notices(running: &Running, output: Output) -> Failure {
    let mut notices = running.notices();
    let mut told = BTreeSet::new();
    let traces = running.observing.report(output);
    let router = routers::report(running, output);
    tokio::pin!(traces, router);
    loop {
        let notice = tokio::select! {
            notice = notices.recv() => notice,
            () = &mut traces => continue,
            () = &mut router => continue,
        };
        match notice {
            // Once a file, not once a block of it.
            Ok(Notice::Unreadable {
                file: Some(file),
                why,
                ..
            }) => {
                if told.insert(file) {
                    output.warn(one_line(why));
                }
            }
            Ok(Notice::Unreadable { why, .. } | Notice::Unstorable { why, .. }) => {
                output.warn(one_line(why))
            }
            Ok(Notice::ShutOut { peer, why }) => {
                output.warn(format_args!("peer {peer} is cut off: {}", one_line(why)))
            }
            Ok(Notice::RecordingEnded { why }) => {
                output.warn(format_args!(
                    "nothing more is recorded ({}): make room, or record elsewhere with \
                     --record; what was recorded can be read",
                    one_line(why)
                ));
            }
            Ok(Notice::ListenerClosed { why, .. }) => {
                output.warn(format_args!("not listening any more: {}", one_line(why)))
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => {
                return Failure::new(Code::Failed, "go on", peerglass_node::Stopped);
            }
        }
    }
}
