//! Sharing and fetching content: connects the store, the protocol stack and the user's files.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use libp2p::PeerId;
use peerglass_store::download::{DownloadProgress, Finished, PartCheck};
use peerglass_store::internal::Scope;
use peerglass_store::internal::{DiskStoreExt, DownloadExt, PartCheckExt};
use peerglass_store::parity::{Code, Protection};
use peerglass_store::{
    Cid, Download, DownloadError, ImportError, ImportOptions, Imported, ParityError, StorageError,
};
use peerglass_transfer::{FetchError, FetchSummary};

use crate::disk::DownloadGuard;
use crate::driver::clock::unix_time;
use crate::driver::requests::{Answer, OperationKind, Request, Wanted};
use crate::error::{GetError, ShareError, Stopped};
use crate::node::{Node, PeerInfo};
use crate::resolve::RAW;
use crate::ticket::Ticket;
use crate::way::Way;

/// Maximum number of times a fetch repairs output that another program has changed meanwhile.
const MAX_REPAIR_ROUNDS: u32 = 10;

/// The result of sharing a file or directory.
#[derive(Clone, Debug)]
pub struct Shared {
    /// The root CID and the import's statistics.
    pub imported: Imported,
    /// A ticket with the root, this peer's ID and its addresses.
    pub ticket: Ticket,
}

/// The parameters of a download.
#[derive(Clone, Debug)]
pub struct Get {
    /// The root of the content.
    pub root: Cid,
    /// Peers expected to have the content. If there are none, or none is reachable, the DHT is
    /// queried.
    ///
    /// Without sources, every connected peer is asked and learns the CID. With sources, the fetch
    /// is as private as one through [`Node::within`].
    pub sources: Vec<PeerInfo>,
    /// The output path. Anything already there must be this content or a part of it, or the fetch
    /// fails.
    pub out: PathBuf,
    /// Whether to replace other files at the output path, once the download is complete.
    pub overwrite: bool,
}

impl Get {
    /// Creates a download by CID alone. The fetch discloses `root` to other peers.
    #[must_use]
    pub fn new(root: Cid, out: impl Into<PathBuf>) -> Self {
        Self {
            root,
            sources: Vec::new(),
            out: out.into(),
            overwrite: false,
        }
    }

    /// Creates a download from a ticket's peer, or from peers that prove they know its CID.
    #[must_use]
    pub fn by_ticket(ticket: &Ticket, out: impl Into<PathBuf>) -> Self {
        let source = PeerInfo {
            id: ticket.peer,
            addresses: ticket.addresses.clone(),
        };
        Self {
            sources: vec![source],
            ..Self::new(ticket.cid, out)
        }
    }
}

/// The progress of a fetch.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// The amount of content that is written, and that remains.
    pub download: DownloadProgress,
    /// The number of blocks received.
    pub arrived: u64,
    /// The sender of the latest block.
    pub from: Option<PeerId>,
}

/// The result of a download.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// The output location and the final state of the download.
    pub finished: Finished,
    /// The transfer's statistics.
    pub summary: FetchSummary,
}

/// The entries of a directory that no source could provide.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Shortfall {
    /// The output paths of the missing entries.
    pub missing: Vec<PathBuf>,
    /// The error that ended the fetch.
    pub reason: FetchError,
}

/// The result of `Node::get_available`.
#[derive(Debug)]
#[non_exhaustive]
pub struct Available {
    /// The content that was fetched.
    pub fetched: Fetched,
    /// The entries that are missing, if any.
    pub shortfall: Option<Shortfall>,
    /// The sources, and how each was connected when its last block arrived.
    pub ways: BTreeMap<PeerId, Option<Way>>,
    /// The paths at which a file or link was overwritten.
    pub overwritten: Vec<PathBuf>,
}

/// The options of a download: see [`Node::get_available`].
#[derive(Default)]
struct DownloadOptions {
    /// The store's settings for the download, such as the entries to select.
    scope: Scope,
    /// Whether to finish without the entries that no source has, instead of failing.
    allows_missing: bool,
    /// Whether blocks are requested in content order.
    is_in_order: bool,
}

impl Node {
    /// Shares the file or directory at `path` in place: it is read once and not copied. Other peers
    /// can fetch it from then on.
    ///
    /// `progress` receives the number of bytes read so far. [`Node::announce`] publishes the share
    /// in the DHT.
    pub async fn share(
        &self,
        path: &Path,
        options: ImportOptions,
        progress: impl FnMut(u64) + Send + 'static,
    ) -> Result<Shared, ShareError> {
        self.share_as(path, options, false, |_, _| false, progress)
            .await
    }

    /// As [`Node::share`], but omits the entries for which `excludes(absolute_path, is_directory)`
    /// is true. A share that `is_temporary` ends with the node at the latest.
    pub(crate) async fn share_as(
        &self,
        path: &Path,
        options: ImportOptions,
        is_temporary: bool,
        excludes: impl Fn(&Path, bool) -> bool + Send + Sync + 'static,
        progress: impl FnMut(u64) + Send + 'static,
    ) -> Result<Shared, ShareError> {
        let disk = Arc::clone(&self.inner.disk);
        let path = path.to_owned();
        let stop = StopOnDrop::default();
        let mut watch = stop.watch(progress);
        let import = move || {
            let store = disk.store();
            let now = unix_time().as_secs();
            let imported =
                store.share_as(&path, &options, is_temporary, &excludes, now, &mut watch)?;
            disk.served().add(&imported.root, disk.store());
            Ok::<_, ImportError>(imported)
        };
        let imported = tokio::task::spawn_blocking(import)
            .await
            .map_err(|_| ShareError::Import(ImportError::Cancelled))??;
        let ticket = self.ticket(imported.root).await?;
        Ok(Shared { imported, ticket })
    }

    /// Creates parity (erasure-coded data) for the share `root`: a little extra data, from which
    /// lost blocks can be reconstructed. It is kept and served as long as `root` is shared.
    ///
    /// `progress` receives the number of bytes read so far.
    pub async fn protect(
        &self,
        root: Cid,
        code: Code,
        progress: impl FnMut(u64) + Send + 'static,
    ) -> Result<Protection, ParityError> {
        let disk = Arc::clone(&self.inner.disk);
        let stop = StopOnDrop::default();
        let mut watch = stop.watch(progress);
        let protect = move || {
            let protection = disk.store().protect(&root, code, &mut watch)?;
            disk.served().add(&protection.manifest, disk.store());
            Ok::<_, ParityError>(protection)
        };
        let protection = tokio::task::spawn_blocking(protect).await;
        protection.map_err(|_| ParityError::Cancelled)?
    }

    /// Returns a handle to this node whose fetches are for `share` or parts of it, and hide their
    /// CIDs from unrelated peers.
    ///
    /// Such a fetch sends wants only to the sources that it is given, and to connected peers and
    /// providers that prove they know `share` or the fetched part. On the network `ipfs`, where
    /// peers cannot prove that, it asks any peer.
    #[must_use]
    pub fn within(&self, share: Cid) -> Node {
        Node {
            inner: Arc::clone(&self.inner),
            share: Some(Arc::new(share)),
        }
    }

    /// Returns the handle for fetching `root`: one [within](Node::within) it if sources are named.
    pub(crate) fn for_fetching(&self, root: Cid, sources: &[PeerInfo]) -> Node {
        match self.share.is_some() || sources.is_empty() {
            true => self.clone(),
            false => self.within(root),
        }
    }

    /// Fetches content into a file or directory. Resumes an interrupted fetch to the same path.
    ///
    /// `progress` is called for every block. Dropping the future stops the fetch; the received
    /// blocks are kept.
    pub async fn get(&self, get: Get, progress: impl FnMut(Progress)) -> Result<Fetched, GetError> {
        let available = self
            .download(get, DownloadOptions::default(), progress)
            .await?;
        Ok(available.fetched)
    }

    /// As [`Node::get`]. If the sources lack some files of a directory, the others still get their
    /// final names. A download that `is_in_order` asks for its blocks in the order of the content.
    pub(crate) async fn get_available(
        &self,
        get: Get,
        scope: Scope,
        is_in_order: bool,
        progress: impl FnMut(Progress),
    ) -> Result<Available, GetError> {
        let options = DownloadOptions {
            scope,
            allows_missing: true,
            is_in_order,
        };
        self.download(get, options, progress).await
    }

    async fn download(
        &self,
        get: Get,
        options: DownloadOptions,
        mut progress: impl FnMut(Progress),
    ) -> Result<Available, GetError> {
        let root = get.root;
        let node = self.for_fetching(get.root, &get.sources);
        let download = node.begin_download(&get, options.scope.may_add).await?;
        let running = self.inner.disk.begin(download.with_scope(options.scope));
        let mut tally = Tally::new();
        let mut summary = FetchSummary::default();
        let mut rounds = 0..MAX_REPAIR_ROUNDS;
        let (finished, shortfall) = loop {
            let mut wanted = node.wanted(root, &get.sources);
            wanted.is_in_order = options.is_in_order;
            let part = node.fetch(wanted, &running, &mut tally, &mut progress);
            match part.await {
                Ok(part) => summary = merge_summaries(summary, part),
                Err(GetError::Fetch(
                    reason @ FetchError::AllSourcesFailed { without: 1.., .. },
                )) if options.allows_missing => {
                    summary = tally.summary(running.active().download.progress());
                    break match self.finish(&running, Download::finish_available).await? {
                        Ok((finished, missing)) if missing.is_empty() => (finished, None),
                        Ok((finished, missing)) => (finished, Some(Shortfall { missing, reason })),
                        Err(DownloadError::Incomplete { .. }) => return Err(reason.into()),
                        Err(error) => return Err(error.into()),
                    };
                }
                Err(error) => return Err(error),
            }
            match self.finish(&running, Download::finish).await? {
                // Another program has changed the output, so fetch the affected blocks again.
                Err(DownloadError::Incomplete { .. }) if rounds.next().is_some() => {}
                finished => break (finished?, None),
            }
        };
        progress(Progress {
            download: finished.progress,
            arrived: tally.blocks,
            from: None,
        });
        Ok(Available {
            fetched: Fetched { finished, summary },
            shortfall,
            ways: tally.senders,
            overwritten: running.active().download.overwritten(),
        })
    }

    /// Begins a download. Checking whether an existing directory or `.part` (an unfinished
    /// download) holds some of the content needs the DAG's interior nodes, so they are fetched
    /// first. With `may_add`, an existing directory is accepted whatever it holds.
    async fn begin_download(&self, get: &Get, may_add: bool) -> Result<Download, GetError> {
        let root = get.root;
        let overwrite = get.overwrite;
        let begin = || {
            let store = self.store().clone();
            let out = get.out.clone();
            let begin =
                move || Download::begin(&store, root, &out, overwrite, unix_time().as_secs());
            tokio::task::spawn_blocking(begin)
        };
        if !overwrite && !may_add && root.codec() != RAW && get.out.is_dir() {
            let check = PartCheck::overlap(root, &get.out);
            self.fetch_nodes_for(check, &get.sources).await?;
        }
        match begin().await.map_err(|_| Stopped)? {
            Err(DownloadError::PartExists(part)) => {
                for check in [PartCheck::new(root, &part), PartCheck::overlap(root, &part)] {
                    self.fetch_nodes_for(check, &get.sources).await?;
                }
                Ok(begin().await.map_err(|_| Stopped)??)
            }
            begun => Ok(begun?),
        }
    }

    /// Runs `finish` on a thread for blocking work, and offers the result to peers.
    async fn finish<T: Send + 'static>(
        &self,
        running: &DownloadGuard,
        finish: fn(&Download) -> Result<T, DownloadError>,
    ) -> Result<Result<T, DownloadError>, Stopped> {
        let active = Arc::clone(running.active());
        let disk = Arc::clone(&self.inner.disk);
        let finish = move || {
            let finished = finish(&active.download)?;
            // The root may have been stored as private earlier, in which case it is not served yet.
            disk.served().add(active.download.root(), disk.store());
            Ok(finished)
        };
        tokio::task::spawn_blocking(finish)
            .await
            .map_err(|_| Stopped)
    }

    /// Fetches what the download lacks.
    async fn fetch(
        &self,
        wanted: Wanted,
        running: &DownloadGuard,
        tally: &mut Tally,
        progress: &mut impl FnMut(Progress),
    ) -> Result<FetchSummary, GetError> {
        let mut operation = self.start_operation(OperationKind::Fetch(wanted)).await?;
        loop {
            let answer = tokio::select! {
                biased;
                error = running.failed() => return Err(error.into()),
                answer = operation.next() => answer?,
            };
            match answer {
                Answer::Arrived { from, way } => {
                    tally.blocks += 1;
                    if let Some(from) = from {
                        let last = tally.senders.entry(from).or_default();
                        *last = way.or(*last);
                    }
                    progress(Progress {
                        download: running.active().download.progress(),
                        arrived: tally.blocks,
                        from,
                    });
                }
                Answer::Fetched(result) => return Ok(result?),
                Answer::DiskFailed { why } => return Err(GetError::Disk(why)),
                other => return Err(other.refusal()),
            }
        }
    }

    /// Describes a fetch through this handle to the driver.
    pub(crate) fn wanted(&self, cid: Cid, sources: &[PeerInfo]) -> Wanted {
        Wanted {
            cid,
            sources: sources.to_vec(),
            share: self.share.as_deref().copied(),
            is_in_order: false,
        }
    }

    /// Starts serving the blocks of `root` that the store has.
    pub(crate) async fn offer(&self, root: Cid) -> Result<(), Stopped> {
        let disk = Arc::clone(&self.inner.disk);
        let offer = move || disk.served().add(&root, disk.store());
        tokio::task::spawn_blocking(offer)
            .await
            .map_err(|_| Stopped)
    }

    /// Returns whether this node may serve `root`. A store can hold more than its node serves.
    #[must_use]
    pub fn gives(&self, root: &Cid) -> bool {
        self.inner.disk.served().has(root)
    }

    /// Returns the ID of this node's closed group, if any: see [`Invitation::group`].
    ///
    /// [`Invitation::group`]: crate::Invitation::group
    #[must_use]
    pub fn group(&self) -> Option<[u8; 16]> {
        self.inner.disk.served().group()
    }

    /// Recomputes which blocks are withheld from peers. Call this after making a root private in
    /// the store while the node runs.
    pub async fn look_at_audiences(&self) -> Result<(), ShareError> {
        let disk = Arc::clone(&self.inner.disk);
        let refresh = move || disk.served().refresh(disk.store());
        let result = tokio::task::spawn_blocking(refresh).await;
        Ok(result.map_err(|_| Stopped)??)
    }

    /// Returns a ticket for `root` at this peer. Behind a NAT, it first waits for a relay
    /// reservation, if a relay is available.
    pub async fn ticket(&self, root: Cid) -> Result<Ticket, Stopped> {
        self.settled().await?;
        Ok(Ticket {
            cid: root,
            peer: self.id(),
            addresses: self.status().await?.invitation,
        })
    }

    /// Announces this node as a provider of `root`, and republishes that periodically. Returns the
    /// number of peers that the first announcement reached. They learn `root` from it only on the
    /// `ipfs` network.
    pub async fn announce(&self, root: Cid) -> Result<usize, ShareError> {
        self.provide(OperationKind::Share { root }).await
    }

    /// Runs an announcement, and returns the number of peers that it first reached.
    pub(crate) async fn provide(&self, announcement: OperationKind) -> Result<usize, ShareError> {
        let mut operation = self.start_operation(announcement).await?;
        match operation.next().await? {
            Answer::Stored { replicas } => Ok(replicas),
            other => Err(other.refusal()),
        }
    }

    /// Stops sharing `root`. Its blocks are no longer served, unless other shares contain them. The
    /// files are not deleted. Returns whether `root` was shared.
    pub async fn unshare(&self, root: Cid) -> Result<bool, ShareError> {
        let disk = Arc::clone(&self.inner.disk);
        let unshare = move || {
            let removed = disk.store().unshare(&root)?;
            disk.store().collect()?;
            disk.served().refresh(disk.store())?;
            Ok::<_, StorageError>(removed)
        };
        let removed = tokio::task::spawn_blocking(unshare)
            .await
            .map_err(|_| Stopped)??;
        self.withdraw(root).await?;
        Ok(!removed.is_empty())
    }

    /// Stops announcing `root`.
    pub async fn withdraw(&self, root: Cid) -> Result<(), Stopped> {
        self.send(Request::Unshare { root }).await
    }
}

/// Counts what a download has received, because a failed fetch reports no summary.
struct Tally {
    blocks: u64,
    /// The peers that sent blocks, each with the last known kind of connection.
    senders: BTreeMap<PeerId, Option<Way>>,
    began: Instant,
}

impl Tally {
    fn new() -> Self {
        Self {
            blocks: 0,
            senders: BTreeMap::new(),
            began: Instant::now(),
        }
    }

    fn summary(&self, progress: DownloadProgress) -> FetchSummary {
        FetchSummary {
            blocks: self.blocks,
            bytes: progress.bytes.saturating_sub(progress.found),
            found_bytes: progress.found,
            sources: self.senders.len() as u32,
            took: self.began.elapsed(),
            ..FetchSummary::default()
        }
    }
}

/// Merges the summaries of two fetches of the same content. The second one's count of blocks found
/// locally is ignored, because it includes what the first found or received.
fn merge_summaries(first: FetchSummary, second: FetchSummary) -> FetchSummary {
    if first == FetchSummary::default() {
        return second;
    }
    FetchSummary {
        blocks: first.blocks + second.blocks,
        bytes: first.bytes + second.bytes,
        duplicates: first.duplicates + second.duplicates,
        sources: first.sources.max(second.sources),
        took: first.took + second.took,
        ..first
    }
}

/// Cancels blocking work when the future that waits for it is dropped.
#[derive(Default)]
struct StopOnDrop(Arc<AtomicBool>);

impl StopOnDrop {
    /// Returns a callback that reports `progress`, and breaks once this is dropped.
    fn watch<F: FnMut(u64)>(&self, mut progress: F) -> impl FnMut(u64) -> ControlFlow<()> + use<F> {
        let stopped = Arc::clone(&self.0);
        move |bytes| {
            progress(bytes);
            match stopped.load(Ordering::Relaxed) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        }
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
