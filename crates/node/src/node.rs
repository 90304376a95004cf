//! [`Node`]: the handle of a peer on a real network.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId};
use peerglass_stack::{Rejection, Tag};
use peerglass_store::{Cid, DiskStore, StorageError};
use peerglass_trace::{Capture, Totals};
use tokio::sync::{Semaphore, broadcast, mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::disk::Disk;
use crate::driver::attempts::Attempt;
use crate::driver::requests::{Answer, OperationKind, Request};
use crate::driver::watchers::Watched;
use crate::error::{AskError, FindValueError, Stopped};
use crate::forwarding::Forwarding;
use crate::nat::{Nat, NatStatus, NoDirectPath, RelayBudget, RelayProblem};
use crate::notice::Notice;
use crate::peer_cache::PeerCache;
use crate::profile::Network;
use crate::rate::Rates;
use crate::streams::opening::StreamRequest;
use crate::streams::reports;

pub use crate::status::{
    ConnectionInfo, ContactInfo, Found, JoinReport, PeerInfo, RecordingStatus, Status,
};

/// Maximum time that creating a ticket waits for a relay reservation.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A handle to a running peer. Clones refer to the same peer, which stops when the last is dropped.
#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
    /// The share that fetches through this handle belong to: see [`Node::within`].
    pub(crate) share: Option<Arc<Cid>>,
}

pub(crate) struct Inner {
    pub(crate) id: PeerId,
    pub(crate) key: Keypair,
    pub(crate) network: Network,
    /// See [`Node::is_anywhere`].
    pub(crate) anywhere: bool,
    pub(crate) has_mdns: bool,
    /// Present on the IPFS network.
    pub(crate) peer_cache: Option<PeerCache>,
    pub(crate) data_dir: PathBuf,
    pub(crate) rates: Rates,
    pub(crate) disk: Arc<Disk>,
    pub(crate) requests: mpsc::Sender<Request>,
    pub(crate) notices: broadcast::Sender<Notice>,
    pub(crate) forwarding: watch::Receiver<Forwarding>,
    pub(crate) nat: Arc<Nat>,
    /// Resolves when the initial join has finished.
    pub(crate) joined: Shared<BoxFuture<'static, JoinReport>>,
    pub(crate) task: Mutex<Option<JoinHandle<std::io::Result<()>>>>,
    /// The tag of the next operation.
    pub(crate) tags: AtomicU64,
    /// Limits the outbound streams of [reports](crate::reports).
    pub(crate) report_streams: Arc<Semaphore>,
}

impl Node {
    /// Upgrades the weak reference that a background task holds. Returns `None` if the node was
    /// dropped.
    pub(crate) fn upgrade(node: &Weak<Inner>) -> Option<Self> {
        node.upgrade().map(|inner| Self { inner, share: None })
    }

    /// Returns the node's libp2p peer ID.
    #[must_use]
    pub fn id(&self) -> PeerId {
        self.inner.id
    }

    /// Returns whether the node was [started](Node::start_as) for codes that work anywhere.
    #[must_use]
    pub(crate) fn is_anywhere(&self) -> bool {
        self.inner.anywhere
    }

    /// Returns the node's block store.
    #[must_use]
    pub fn store(&self) -> &DiskStore {
        self.inner.disk.store()
    }

    /// Returns the upload and download rate limits. Changes take effect immediately.
    #[must_use]
    pub fn rates(&self) -> &Rates {
        &self.inner.rates
    }

    /// Waits for the initial join to finish, and returns its report.
    pub async fn joined(&self) -> JoinReport {
        self.inner.joined.clone().await
    }

    /// Joins the network through additional bootstrap peers.
    pub async fn join(&self, addresses: Vec<Multiaddr>) -> Result<JoinReport, Stopped> {
        self.request(|reply| Request::Join { addresses, reply })
            .await
    }

    /// Waits until the node knows whether it is behind a NAT and whether it has a relay
    /// reservation. Waits at most 10 seconds.
    pub async fn settled(&self) -> Result<(), Stopped> {
        let settled = self.request(|reply| Request::Settle { reply });
        // A timeout is not an error: later tickets include the addresses that arrive later.
        (tokio::time::timeout(SETTLE_TIMEOUT, settled).await).unwrap_or(Ok(()))
    }

    /// Returns a snapshot of the node's status.
    pub async fn status(&self) -> Result<Status, Stopped> {
        self.request(|reply| Request::Status { reply }).await
    }

    /// Returns upload statistics.
    pub(crate) async fn uploads(&self) -> Result<crate::status::Uploads, Stopped> {
        self.request(|reply| Request::Uploads { reply }).await
    }

    /// Enables or disables peer exchange among the receivers of a share. By default it is on,
    /// unless the node [is for codes that work anywhere](Node::is_anywhere).
    pub(crate) async fn introduce(&self, enabled: bool) -> Result<(), Stopped> {
        self.send(Request::Introduce(enabled)).await
    }

    /// Overrides [`Node::introduce`] for `share` until the share is withdrawn. `None` ends the
    /// override.
    pub(crate) async fn introduce_for(
        &self,
        share: Cid,
        enabled: Option<bool>,
    ) -> Result<(), Stopped> {
        self.send(Request::IntroduceFor(share, enabled)).await
    }

    /// Serves one of the [earlier shares](crate::Options::earlier_shares) or downloads. Returns
    /// whether the store has it and this node's peers may fetch it.
    pub(crate) async fn serve_again(&self, root: Cid) -> Result<bool, StorageError> {
        let disk = Arc::clone(&self.inner.disk);
        crate::blocking(move || disk.served().add_if_kept(&root, disk.store())).await
    }

    /// Returns the message and event counters since the node started.
    pub async fn totals(&self) -> Result<Totals, Stopped> {
        self.request(|reply| Request::Totals { reply }).await
    }

    /// Returns the contacts in the routing table.
    pub async fn contacts(&self) -> Result<Vec<ContactInfo>, Stopped> {
        self.request(|reply| Request::Contacts { reply }).await
    }

    /// Subscribes to records at the capture level `wants`, until the receiver is dropped or the
    /// node stops. The node never waits for a slow subscriber: it drops records and reports their
    /// number. Returns `None` if there are too many subscribers.
    pub async fn watch(&self, wants: Capture) -> Result<Option<mpsc::Receiver<Watched>>, Stopped> {
        self.request(|reply| Request::Watch { wants, reply }).await
    }

    /// Subscribes to notices. A slow subscriber misses some, and receives their number.
    #[must_use]
    pub fn notices(&self) -> broadcast::Receiver<Notice> {
        self.inner.notices.subscribe()
    }

    /// Returns a watch channel with the status of port forwarding on the local router.
    #[must_use]
    pub fn forwarding(&self) -> watch::Receiver<Forwarding> {
        self.inner.forwarding.clone()
    }

    /// Returns a watch channel with the relays that are unavailable or limited.
    ///
    /// A relay in [`Options::relays`](crate::Options::relays) is listed until it accepts a
    /// reservation, so wait for [`Node::settled`] before showing the list.
    #[must_use]
    pub fn relay_problems(&self) -> watch::Receiver<Vec<RelayProblem>> {
        self.inner.nat.problems.subscribe()
    }

    /// Returns the type of the local NAT, as far as the peers that were dialled have revealed it.
    #[must_use]
    pub fn nat_status(&self) -> NatStatus {
        *self.inner.nat.status.borrow()
    }

    /// Returns a watch channel with the latest peers with which hole punching has failed.
    ///
    /// A peer is listed 12 seconds after it has connected through a relay, even if it has left
    /// since, and until it connects directly.
    #[must_use]
    pub fn no_direct_paths(&self) -> watch::Receiver<Vec<NoDirectPath>> {
        self.inner.nat.no_direct_paths.subscribe()
    }

    /// Returns the port mapping protocol in which the router answers: `UPnP`, `PCP` or `NAT-PMP`.
    #[must_use]
    pub fn mapping_protocol(&self) -> Option<&'static str> {
        *self.inner.nat.mapping_protocol.borrow()
    }

    /// Returns the budget for the bytes that this node relays for others.
    #[must_use]
    pub fn relay_budget(&self) -> &RelayBudget {
        &self.inner.nat.budget
    }

    /// Returns whether the router accepted only a UPnP mapping that never expires.
    ///
    /// [`Node::shutdown`] removes such a mapping. If the process is killed, the mapping stays until
    /// a node with [`Options::forwarding`](crate::Options::forwarding) starts at the same address.
    #[must_use]
    pub fn has_permanent_mapping(&self) -> bool {
        self.inner.nat.permanent_mapping.load(Ordering::Relaxed)
    }

    /// Returns the outcomes of dialling the specified bootstrap peers, sources and relays. Beyond
    /// 64 peers, the least recently specified sources are omitted.
    pub async fn attempts(&self) -> Result<Vec<Attempt>, Stopped> {
        self.request(|reply| Request::Attempts { reply }).await
    }

    /// Returns this node's peer ID and advertised addresses.
    pub async fn info(&self) -> Result<PeerInfo, Stopped> {
        Ok(PeerInfo {
            id: self.id(),
            addresses: self.status().await?.reachable_at,
        })
    }

    /// Finds up to `wanted` providers of `cid`, or all that can be found if `wanted` is 0.
    ///
    /// On the networks `lan` and `private` the search does not disclose `cid`. Any peer can claim
    /// to be a provider, so a fetch with these peers as its sources may disclose it: use
    /// [`Node::within`].
    pub async fn find_providers(&self, cid: Cid, wanted: usize) -> Result<Found, AskError> {
        let mut found = Found::default();
        let search = OperationKind::FindProviders { cid, wanted };
        self.add_providers(search, &mut found).await?;
        Ok(found)
    }

    /// Runs a search for providers. If the caller gives up early, `found` has those found by then.
    pub(crate) async fn add_providers(
        &self,
        search: OperationKind,
        found: &mut Found,
    ) -> Result<(), AskError> {
        let mut operation = self.start_operation(search).await?;
        loop {
            match operation.next().await? {
                Answer::Peers { found: more, done } => {
                    found.peers.extend(more.peers);
                    if done {
                        (found.hops, found.requests) = (more.hops, more.requests);
                        return Ok(());
                    }
                }
                other => return Err(other.refusal()),
            }
        }
    }

    /// Finds the peers closest to `id`, that peer itself first if it was found.
    pub async fn find_peer(&self, id: PeerId) -> Result<Found, AskError> {
        let kind = OperationKind::FindPeer { id };
        match self.start_operation(kind).await?.next().await? {
            Answer::Peers { found, .. } => Ok(found),
            other => Err(other.refusal()),
        }
    }

    /// Connects to the sender of a share by opening an empty stream of reports.
    /// Returns whether it answers.
    pub(crate) async fn connect(&self, peer: PeerInfo) -> bool {
        let open = |reply| Request::Open {
            peer,
            opening: StreamRequest::new(reports::PROTOCOL, reply),
        };
        matches!(self.request(open).await, Ok(Ok(_)))
    }

    /// Stores a value in the DHT. Returns the number of peers that stored it.
    pub async fn put_value(&self, key: Vec<u8>, value: Vec<u8>) -> Result<usize, AskError> {
        let kind = OperationKind::PutValue { key, value };
        match self.start_operation(kind).await?.next().await? {
            Answer::Stored { replicas } => Ok(replicas),
            other => Err(other.refusal()),
        }
    }

    /// Finds the best valid value under `key`, or `None` if the peers that answered have none.
    ///
    /// # Errors
    ///
    /// Fails if the key is invalid, the node is busy or has stopped, or there is no value here and
    /// no peer has answered. [`FindValueError::kind`] tells which.
    pub async fn find_value(&self, key: Vec<u8>) -> Result<Option<Arc<[u8]>>, FindValueError> {
        self.get_value(key).await.map_err(FindValueError)
    }

    /// Like [`Node::find_value`], but a get that no peer has answered is a [`Rejection::Value`].
    pub async fn get_value(&self, key: Vec<u8>) -> Result<Option<Arc<[u8]>>, AskError> {
        let kind = OperationKind::GetValue { key };
        match self.start_operation(kind).await?.next().await? {
            Answer::Value { value } => Ok(value),
            other => Err(other.refusal()),
        }
    }

    /// Stops the node: closes connections, ends all tasks and flushes the records. Returns an error
    /// if the records could not be written.
    pub async fn shutdown(&self) -> std::io::Result<()> {
        self.remember_contacts().await;
        // If the driver has already stopped, only its result remains to be collected.
        let _ = self.send(Request::Shutdown).await;
        let task = self
            .inner
            .task
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        match task {
            Some(task) => task.await.map_err(std::io::Error::other)?,
            None => Ok(()),
        }
    }

    /// Saves the current contacts in the peer cache, if the node has one.
    pub(crate) async fn remember_contacts(&self) {
        if let Some(peer_cache) = self.inner.peer_cache.clone()
            && let Ok(contacts) = self.contacts().await
        {
            peer_cache.add(contacts).await;
        }
    }

    /// Begins an operation of the stack.
    pub(crate) async fn start_operation(&self, kind: OperationKind) -> Result<Operation, Stopped> {
        let tag = self.inner.tags.fetch_add(1, Ordering::Relaxed);
        let (waiter, answers) = mpsc::unbounded_channel();
        self.send(Request::StartOperation { tag, kind, waiter })
            .await?;
        Ok(Operation {
            tag,
            answers,
            requests: self.inner.requests.clone(),
        })
    }

    pub(crate) async fn send(&self, request: Request) -> Result<(), Stopped> {
        self.inner.requests.send(request).await.map_err(|_| Stopped)
    }

    pub(crate) async fn request<T>(
        &self,
        make: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.send(make(reply)).await?;
        answer.await.map_err(|_| Stopped)
    }
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.inner.id)
            .field("network", &self.inner.network)
            .finish_non_exhaustive()
    }
}

/// A running operation. Dropping it before its final answer cancels it.
#[derive(Debug)]
pub(crate) struct Operation {
    tag: Tag,
    answers: mpsc::UnboundedReceiver<Answer>,
    requests: mpsc::Sender<Request>,
}

impl Operation {
    pub(crate) async fn next(&mut self) -> Result<Answer, Stopped> {
        self.answers.recv().await.ok_or(Stopped)
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        // The driver ignores unknown tags. If its queue is full, the operation runs to completion
        // and its result is discarded.
        let _ = self.requests.try_send(Request::Cancel { tag: self.tag });
    }
}

impl Answer {
    /// Converts an answer of an unexpected kind to the operation's error.
    pub(crate) fn refusal<E: From<Rejection> + From<Stopped>>(self) -> E {
        match self {
            Answer::Rejected { why } => why.into(),
            // Not expected: the driver answers each operation with the matching variant.
            _ => Stopped.into(),
        }
    }
}

/// Returns a shared future of the join's report, which is empty if the driver stops first.
pub(crate) fn report(
    answer: oneshot::Receiver<JoinReport>,
) -> Shared<BoxFuture<'static, JoinReport>> {
    async { answer.await.unwrap_or_default() }.boxed().shared()
}
