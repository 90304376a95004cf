//! Starts and stops a handle's own node, for [`Files::open`] and the commands `node` and `share`.

use std::path::Path;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use peerglass_node::Node;
use peerglass_store::internal::DiskStoreExt;

use super::{Files, Mode, State};
use crate::daemon::{self, Background};
use crate::data_dir::temporary_store;
use crate::error::Error;
use crate::node::Lease;
use crate::scratch::Scratch;
use crate::service::Service;
use crate::share::plan::{OnStep, Plan};
use crate::tasks::Pending;

/// The interval between a daemon's verifications of its content.
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The maximum time that [`Files::close`] waits for the last user of the store.
const UNLOCK_WAIT: Duration = Duration::from_secs(5);

/// The reason for starting a node.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// All operations of a handle.
    Handle,
    /// `peerglass node`, which verifies its content at this interval unless that is zero.
    Daemon(Duration),
    /// `peerglass share`, which moves to a temporary store if another process uses the default
    /// directory.
    Shares,
    /// Like `Shares`, with a store that has no earlier shares and keeps nothing after `kill -9`.
    TemporaryShares,
}

pub(super) struct OwnNode {
    pub(super) service: Arc<Service>,
    lease: Arc<Lease>,
    background: Background,
}

impl Files {
    /// Starts a node, and returns it with a new handle that owns it.
    pub(crate) async fn serve(&self, purpose: Purpose) -> Result<Server, Error> {
        let mut dir = self.dir.clone();
        let mut scratch = None;
        if purpose == Purpose::TemporaryShares {
            dir = dir.temporary_at(scratch.insert(temporary_store(&dir)?).path().to_owned());
        }
        let timeout = (purpose == Purpose::Handle).then(|| self.launcher.timeout());
        let may_move = purpose == Purpose::Shares && !dir.is_named();
        let lease = Arc::new(self.launcher.start(dir, timeout, may_move).await?);
        let scrub_interval = match purpose {
            Purpose::Daemon(interval) => interval,
            _ => SCRUB_INTERVAL,
        };
        let options = &self.launcher.options;
        let starting: Pending<'_, _> = Box::pin(daemon::start(&lease, options, scrub_interval));
        let (service, background) = starting.await;
        let node = Some(OwnNode {
            service: Arc::new(service.clone()),
            lease: Arc::clone(&lease),
            background,
        });
        let state = State {
            node,
            ..State::default()
        };
        let files = Self {
            dir: lease.dir.clone(),
            launcher: Arc::clone(&self.launcher),
            mode: Mode::Own,
            state: Arc::new(Mutex::new(Some(state))),
        };
        Ok(Server {
            files,
            service,
            lease,
            _scratch: scratch,
        })
    }

    /// Waits until the handle's own node is closed or, as a [daemon](crate::Options::daemon),
    /// receives `peerglass stop`. Call [`Files::close`] then. For an attached handle it returns at
    /// once.
    pub async fn stop_requested(&self) {
        if let Some(service) = self.dir_with_node().ok().and_then(|dir| dir.service) {
            service.stop_requested().await;
        }
    }

    /// Stops the handle's own node; an attached process keeps running. Later operations of all
    /// clones fail with [`Closed`](crate::ErrorKind::Closed). When this returns, the directory is
    /// unlocked, unless an operation or a background verification takes over five seconds to end.
    ///
    /// # Errors
    ///
    /// Fails if the node did not shut down cleanly.
    pub async fn close(&self) -> Result<(), Error> {
        // Shared text snippets and HTTP upload servers end with the handle, even an attached one.
        self.end_texts().await;
        self.stop_collectors().await;
        let Some(node) = self.state().take().and_then(|state| state.node) else {
            return Ok(());
        };
        drop(node.background);
        node.service.request_stop();
        node.service.end_temporary_shares().await;
        let stopped = node.lease.stop().await;
        // A command's `Server` has the lease too, and keeps the store open on purpose.
        if let Some(lease) = Arc::into_inner(node.lease) {
            let lock = lease.node.store().lock_held();
            drop((lease, node.service));
            wait_for_unlock(&lock).await;
        }
        stopped
    }
}

/// Waits for the store to be unlocked. Aborted tasks drop their clones of the store only when the
/// runtime next polls them.
async fn wait_for_unlock(lock: &Weak<()>) {
    let deadline = Instant::now() + UNLOCK_WAIT;
    while lock.strong_count() > 0 && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// A command's access to a handle's own node. The store stays open until this is dropped.
pub struct Server {
    /// The handle.
    pub files: Files,
    service: Service,
    lease: Arc<Lease>,
    _scratch: Option<Scratch>,
}

impl Server {
    /// Returns the node.
    pub fn node(&self) -> &Node {
        &self.lease.node
    }

    /// Waits until the user interrupts the command.
    pub async fn interrupted(&self) {
        self.lease.interrupted().await;
    }

    /// Shares the paths of `plan` under a code, and waits for their DHT announcements. `names`
    /// replace the paths in the results.
    pub async fn share(
        &self,
        plan: &Plan,
        names: &[&Path],
        on_step: OnStep<'_>,
    ) -> Result<(), Error> {
        let reporter = &self.files.dir.reporter;
        plan.serve(&self.service, names, reporter, on_step).await
    }
}
