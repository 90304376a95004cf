//! The state of a node that serves a data directory.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peerglass_node::internal::NodeExt;
use peerglass_node::{Network, Node};
use peerglass_store::Cid;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::error::Error;
use crate::issuer::Issuer;
use crate::kept::feed::Feeds;
use crate::kept::running::Running;
use crate::listed::Listed;
use crate::options::Options;
use crate::report::Reporter;
use crate::requests::Request;
use crate::saved::{Contents, Saved};
use crate::text::hex;
use crate::transfers::table::Table;

/// Executes a request of this process in place of the socket, and blocks. The daemon supplies it.
type Executor = fn(&Service, Request, &Reporter) -> Result<Vec<Value>, Error>;

/// A node with its codes and listed shares.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) node: Node,
    pub(crate) network: Network,
    pub(crate) options: Arc<Options>,
    /// Whether the node accepts shares from other processes, and runs until it is stopped.
    pub(crate) is_daemon: bool,
    /// Whether the node serves nothing, regardless of what its store holds.
    pub(crate) is_download_only: bool,
    /// The flags of the command that started the node.
    pub(crate) flags: Vec<String>,
    /// The address of the control port, which serves read-only monitoring over HTTP.
    pub(crate) control: Option<SocketAddr>,
    pub(crate) codes: Issuer,
    pub(crate) listed: Listed,
    pub(crate) links: Links,
    pub(crate) saved: Saved,
    pub(crate) downloads: Running,
    pub(crate) feeds: Feeds,
    /// The files that peers requested but that could not be read.
    pub(crate) unreadable: watch::Sender<BTreeSet<PathBuf>>,
    /// Whether the published directory may keep an ended version that lists what is excluded now.
    pub(crate) lists_excluded: Arc<AtomicBool>,
    pub(crate) transfers: watch::Sender<Table>,
    /// Receives the messages that belong to no operation.
    pub(crate) reporter: Reporter,
    stop: watch::Sender<bool>,
    pub(crate) runtime: Handle,
    pub(crate) executor: Executor,
}

impl Service {
    /// Returns whether peers can get `root` from this node.
    pub(crate) fn serves(&self, root: &Cid) -> bool {
        !self.is_download_only && self.node.gives(root)
    }

    pub(crate) fn new(
        node: &Node,
        dir: &Path,
        options: &Options,
        flags: Vec<String>,
        control: Option<SocketAddr>,
        executor: Executor,
    ) -> Self {
        let transfers = watch::Sender::new(Table::default());
        Self {
            node: node.clone(),
            network: options.network,
            options: Arc::new(options.clone()),
            is_daemon: options.daemon && !options.download_only,
            is_download_only: options.download_only,
            flags,
            control,
            codes: Issuer::new(transfers.clone()),
            transfers,
            listed: Listed::default(),
            links: Links::default(),
            saved: Saved::new(dir),
            downloads: Running::default(),
            feeds: Feeds::default(),
            unreadable: watch::Sender::default(),
            lists_excluded: Arc::default(),
            reporter: options.reporter.messages_only(),
            stop: watch::Sender::new(false),
            runtime: Handle::current(),
            executor,
        }
    }

    /// Returns a name for the node's network and closed group. Saved shares and downloads resume
    /// only in the same scope, so that nothing leaves a closed group or reaches the public network
    /// without the user's consent.
    pub(crate) fn scope(&self) -> String {
        let network = match self.network {
            _ if self.node.is_anywhere() => crate::anywhere::NETWORK,
            Network::Ipfs => "ipfs",
            _ => "private",
        };
        match self.node.group() {
            Some(group) => format!("{network} {}", hex(&group)),
            None => network.to_owned(),
        }
    }

    /// Changes the table of transfers, and wakes the tasks that wait for it.
    pub(crate) fn update<T: Default>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        let mut result = T::default();
        self.transfers.send_modify(|table| result = change(table));
        result
    }

    /// Records a change for the next daemon. A failure only causes a warning.
    pub(crate) async fn persist(&self, change: impl FnOnce(&mut Contents) + Send + 'static) {
        if let Err(why) = self.saved.edit(change).await {
            self.reporter.warn(why);
        }
    }

    /// Waits until the node is asked to stop.
    pub(crate) async fn stop_requested(&self) {
        // The sender is in `self`, so the channel is open.
        let _ = self.stop.subscribe().wait_for(|stop| *stop).await;
    }

    /// Asks the node to stop.
    pub(crate) fn request_stop(&self) {
        self.stop.send_replace(true);
    }
}

/// The servers of a node's links for browsers.
#[derive(Clone, Default)]
pub(crate) struct Links(Arc<Mutex<JoinSet<()>>>);

/// A guard that ends all links when dropped, because their tasks would keep the node running.
pub(crate) struct EndLinks(pub(crate) Links);

impl Links {
    pub(crate) fn tasks(&self) -> MutexGuard<'_, JoinSet<()>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for EndLinks {
    fn drop(&mut self) {
        self.0.tasks().abort_all();
    }
}
