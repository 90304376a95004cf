//! Starting and stopping nodes.
//!
//! An operation that needs the network takes a [`Lease`] from the [`Launcher`]: on the handle's own
//! node if it has one, otherwise on a node that is started for the operation.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use peerglass_node::internal::NodeExt;
use peerglass_node::{Multiaddr, Node, Options, StartError};
use peerglass_store::disk::RootKind;
use peerglass_store::{DiskStore, OpenError};
use tokio::sync::OnceCell;

use crate::data_dir::{DataDir, remove_leftovers};
use crate::error::{Code, Error, While};
use crate::notices::report_notices;
use crate::piped::forget_piped;
use crate::report::Reporter;
use crate::tasks::{Pending, blocking};
use crate::text::count;

/// The maximum interval between searches for the sources of a fetch.
const MAX_SEARCH_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum wait for the ports of a stopped node, on which QUIC still closes connections.
const PORT_WAIT: Duration = Duration::from_secs(5);
/// A fetch's maximum wait for an earlier one of the same content, which may be complete already,
/// and only be serving other receivers or resending its receipt.
const LINGER_WAIT: Duration = Duration::from_secs(15);

/// Callbacks by which a command customizes the nodes of its handle.
pub trait Hooks: Send + Sync {
    /// Runs before the relays and bootstrap peers are first contacted.
    fn resolving(&self);

    /// Adjusts the options for each attempt to start a node.
    fn configure(&self, options: &mut Options) -> Result<(), Error>;

    /// Begins to observe a node that has started.
    fn observe(&self, node: Node) -> Pending<'_, Result<Box<dyn Observer>, Error>>;
}

/// A command's observer of a running node.
pub trait Observer: Send + Sync {
    /// Returns the command's flags and the address of the control port, for the status.
    fn describe(&self) -> (Vec<String>, Option<SocketAddr>);

    /// Reports on the node until the user interrupts the command. It is called once.
    fn interrupted(&self) -> Pending<'_, Error>;

    /// Runs when the node has `stopped`.
    fn finish(&self, stopped: io::Result<()>) -> Pending<'_, Result<(), Error>>;
}

/// Starts the nodes of a handle.
pub(crate) struct Launcher {
    pub(crate) options: crate::Options,
    /// The handle's directory, which holds the pinned keys of relays.
    home: DataDir,
    hooks: Option<Arc<dyn Hooks>>,
    /// The relays and the bootstrap peers, once a node has needed them.
    peers: OnceCell<[Vec<Multiaddr>; 2]>,
    /// Whether an earlier node of this process may still hold the ports. It starts as `false` only
    /// for the `peerglass` command, which knows that there was none.
    ports_may_be_held: AtomicBool,
}

impl Launcher {
    pub(crate) fn new(
        home: DataDir,
        options: crate::Options,
        hooks: Option<Arc<dyn Hooks>>,
    ) -> Self {
        Self {
            ports_may_be_held: hooks.is_none().into(),
            peers: OnceCell::new(),
            options,
            home,
            hooks,
        }
    }

    /// Returns a launcher with other options.
    pub(crate) fn with(&self, options: crate::Options) -> Self {
        Self::new(self.home.clone(), options, self.hooks.clone())
    }

    /// Returns how long an operation waits for a block or an answer.
    pub(crate) fn timeout(&self) -> Duration {
        self.options.timeout
    }

    /// Returns a node in `dir` for one operation. `timeout` is as for [`Launcher::configure`].
    pub(crate) async fn launch(
        &self,
        dir: &DataDir,
        timeout: Option<Duration>,
    ) -> Result<Lease, Error> {
        match &dir.service {
            Some(service) => Ok(Lease::borrowed(&service.node, dir)),
            // Boxed, because the nesting of futures counts towards the caller's `recursion_limit`.
            None => (Box::pin(self.start_client(dir, timeout)) as Pending<'_, _>).await,
        }
    }

    /// Starts a long-lived node in `dir`. If that is in use and the node `may_move`, it gets a
    /// temporary directory, whose shares are merged into `dir` when that is next opened.
    pub(crate) async fn start(
        &self,
        mut dir: DataDir,
        timeout: Option<Duration>,
        may_move: bool,
    ) -> Result<Lease, Error> {
        let began = Instant::now();
        loop {
            let options = self.configure(&dir, timeout).await?;
            remove_piped(&self.home).await?;
            match self.start_node(self.on_fixed_port(options)?).await {
                Err(StartError::Store(OpenError::InUse(_))) if may_move && !dir.is_temporary() => {
                    dir = dir.temporary();
                }
                // Another process may have chosen the same port.
                Err(StartError::PortInUse { .. })
                    if self.options.ports().is_some() && began.elapsed() < PORT_WAIT =>
                {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                started => return self.lease(started, &dir).await,
            }
        }
    }

    /// Starts a short-lived node. It is a DHT client, because peers would keep querying a server
    /// after it has gone. A `timeout` means that the node is for a fetch.
    async fn start_client(&self, dir: &DataDir, timeout: Option<Duration>) -> Result<Lease, Error> {
        let began = Instant::now();
        let fetches = timeout.is_some();
        let retries = fetches && self.ports_may_be_held.load(Ordering::Relaxed)
            || self.options.ports().is_some();
        loop {
            let mut options = self.configure(dir, timeout).await?;
            options.server = Some(false);
            if !fetches {
                remove_piped(dir).await?;
            }
            match self.start_node(self.on_fixed_port(options)?).await {
                Err(StartError::PortInUse { .. } | StartError::Listen { .. })
                    if retries && began.elapsed() < PORT_WAIT =>
                {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                Err(StartError::Store(OpenError::InUse(_))) if fetches && dir.is_temporary() => {
                    if began.elapsed() < LINGER_WAIT {
                        tokio::time::sleep(Duration::from_millis(50)).await;
                        continue;
                    }
                    let why = "another command of yours fetches the same: wait until it is done, \
                               or end it";
                    return Err(Error::new(Code::Failed, "begin", why));
                }
                started => return self.lease(started, dir).await,
            }
        }
    }

    /// Returns the options of a node in `dir`. With a `timeout`, its fetches give up after that
    /// long without a block.
    pub(crate) async fn configure(
        &self,
        dir: &DataDir,
        timeout: Option<Duration>,
    ) -> Result<Options, Error> {
        let resolve = || {
            self.hooks.iter().for_each(|hooks| hooks.resolving());
            self.options.resolve(self.home.path(), &self.home.reporter)
        };
        let peers = self.peers.get_or_try_init(resolve).await?;
        let mut options = self.options.for_node(dir.path())?;
        [options.relays, options.bootstrap] = peers.clone();
        let config = options.stack.insert(options.network.stack_config());
        if self.options.download_only {
            // Otherwise it would offer the blocks of its downloads, and then fail to read them.
            config.transfer.clients = 0;
        }
        if let Some(timeout) = timeout {
            config.transfer.patience = timeout;
            // The same idle timeout applies without a source: one may appear later, and the
            // frequent searches then find it soon.
            config.transfer.patience_alone = timeout;
            config.transfer.retry_max = MAX_SEARCH_INTERVAL;
        }
        if let Some(hooks) = &self.hooks {
            hooks.configure(&mut options)?;
        }
        Ok(options)
    }

    fn on_fixed_port(&self, mut options: Options) -> Result<Options, Error> {
        if let Some(ports) = self.options.ports() {
            let listen = ports.assign(&options.listen, options.server == Some(false));
            options.listen = listen.while_doing(|| "start the node".to_owned())?;
        }
        Ok(options)
    }

    async fn start_node(&self, options: Options) -> Result<Node, StartError> {
        let home = Some(self.home.path().to_owned());
        let node = Node::start_as(options, self.options.is_anywhere(), home).await?;
        if let Some(enabled) = self.options.swarm {
            // A node that has stopped fails the next call.
            let _ = node.introduce(enabled).await;
        }
        Ok(node)
    }

    async fn lease(
        &self,
        started: Result<Node, StartError>,
        dir: &DataDir,
    ) -> Result<Lease, Error> {
        let mut lease = Lease::new(started.while_doing(|| "start the node".to_owned())?, dir);
        self.ports_may_be_held.store(true, Ordering::Relaxed);
        self.options.set_relay_budget(&lease.node);
        if let Some(hooks) = &self.hooks {
            let observer = hooks.observe(lease.node.clone()).await;
            if observer.is_err() {
                // The first error is the one to report.
                let _ = lease.stop().await;
            }
            lease.observer = Some(observer?);
        }
        Ok(lease)
    }
}

/// Access to a node and its directory.
pub(crate) struct Lease {
    pub(crate) node: Node,
    pub(crate) dir: DataDir,
    pub(crate) observer: Option<Box<dyn Observer>>,
    /// The size of the content, once the node seeds it.
    pub(crate) seeded_bytes: OnceLock<u64>,
    /// Whether the node has another owner, so that the lease does not stop it.
    is_borrowed: bool,
}

impl Lease {
    fn new(node: Node, dir: &DataDir) -> Self {
        Self {
            node,
            dir: dir.clone(),
            observer: None,
            seeded_bytes: OnceLock::new(),
            is_borrowed: false,
        }
    }

    /// Returns a lease that leaves `node` running.
    pub(crate) fn borrowed(node: &Node, dir: &DataDir) -> Self {
        Self {
            is_borrowed: true,
            ..Self::new(node.clone(), dir)
        }
    }

    /// Returns whether the node stops with the lease.
    pub(crate) fn owns_node(&self) -> bool {
        !self.is_borrowed
    }

    /// Like [`Lease::run_fetch`], and then runs the serving future that `fetch` returns. If the
    /// fetch `is_last`, an interruption while serving is not an error, and returns the value of the
    /// fetch.
    pub(crate) async fn fetch_and_serve<T: Copy>(
        &self,
        fetch: impl Future<Output = Result<(T, impl Future<Output = T>), Error>>,
        is_last: bool,
    ) -> Result<T, Error> {
        let fetch = Box::pin(fetch);
        let mut complete = None;
        let work = async {
            let (value, serving) = fetch.await?;
            complete = is_last.then_some(value);
            Ok(serving.await)
        };
        match (self.run_fetch(work).await, complete) {
            (Err(why), Some(value)) if why.code() == Code::Interrupted => Ok(value),
            (result, _) => result,
        }
    }

    /// Like [`Lease::run`], but keeps the directory if it has a download to resume.
    pub(crate) async fn run_fetch<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let result = self.run_keeping_dir(work).await;
        let roots = self.node.store().roots().unwrap_or_default();
        if roots.iter().all(|root| root.kind != RootKind::Downloading) {
            self.dir.release();
        }
        result
    }

    /// Runs `work` until it ends or is interrupted. Then releases the node and its directory.
    pub(crate) async fn run<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let result = self.run_keeping_dir(work).await;
        self.dir.release();
        result
    }

    /// Like [`Lease::run`], but does not release the directory.
    pub(crate) async fn run_keeping_dir<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let notices = report_notices(&self.node, &self.dir, self.dir.reporter.clone());
        let result = tokio::select! {
            result = work => result,
            error = self.interrupted() => Err(error),
            error = notices, if self.observer.is_some() => Err(error),
        };
        // Not part of `work`, which an interruption drops.
        if let Some(size) = self.seeded_bytes.get() {
            report_uploads(&self.node, *size, &self.dir.reporter).await;
        }
        let stopped = self.stop().await;
        result.and_then(|value| stopped.map(|()| value))
    }

    pub(crate) async fn interrupted(&self) -> Error {
        match &self.observer {
            Some(observer) => observer.interrupted().await,
            None => std::future::pending().await,
        }
    }

    /// Stops the node, unless it is borrowed.
    pub(crate) async fn stop(&self) -> Result<(), Error> {
        if self.is_borrowed {
            return Ok(());
        }
        let stopped = self.node.shutdown().await;
        match &self.observer {
            Some(observer) => observer.finish(stopped).await,
            None => stopped.while_doing(|| "stop the node".to_owned()),
        }
    }
}

/// Removes piped input left by killed commands, so that no node serves it.
async fn remove_piped(dir: &DataDir) -> Result<(), Error> {
    remove_leftovers(dir);
    let dir = dir.path().to_owned();
    // Starting the node reports problems with the directory.
    blocking(move || match dir.is_dir().then(|| DiskStore::open(&dir)) {
        Some(Ok(store)) => forget_piped(&store).while_doing(|| "look at earlier shares".to_owned()),
        _ => Ok(()),
    })
    .await
}

/// Reports what `node` has uploaded, as a seeder of `size` bytes.
async fn report_uploads(node: &Node, size: u64, reporter: &Reporter) {
    if let Ok(uploads) = node.uploads().await {
        let ratio = uploads.bytes as f64 / size.max(1) as f64;
        let bytes = count(uploads.bytes, "byte");
        reporter.info(format_args!(
            "seeding ended: {bytes} uploaded (ratio {ratio:.2})"
        ));
    }
}
