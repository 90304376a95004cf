//! Resolves and lists a CID, or a path below one: `CID/photos/one.jpg`.
//!
//! Only the directories on the path are fetched, one block at a time. Of a large directory, only
//! the HAMT shards that lead to the name are fetched.

use std::sync::{Arc, Mutex, PoisonError};

use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt, stream};
use libp2p::PeerId;
use peerglass_store::download::PartCheck;
use peerglass_store::export::{self, ExportError, Found};
use peerglass_store::unixfs::Entry;
use peerglass_store::{Cid, DiskStore, ReadError};
use peerglass_transfer::FetchError;

use crate::driver::requests::{Answer, OperationKind};
use crate::error::{GetError, Stopped};
use crate::node::{Node, PeerInfo};

/// Maximum number of directories listed, or single blocks fetched, concurrently.
const CONCURRENCY: usize = 16;
/// The multicodec code of a raw block, which holds only file data.
pub(crate) const RAW: u64 = 0x55;

/// A file in a directory that was listed but not downloaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inside {
    /// The path, with names separated by slashes. The names are untrusted.
    pub path: String,
    /// The file's CID.
    pub cid: Cid,
    /// The approximate size in bytes.
    pub bytes: u64,
}

/// The files below a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// All files, by path.
    pub files: Vec<Inside>,
    /// The number of entries that could not be read or were beyond the limit.
    pub missing: usize,
}

/// A block that was fetched by itself.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Arrival {
    /// The block's sender, or `None` if it was already stored.
    pub from: Option<PeerId>,
    /// The bytes that were received.
    pub bytes: u64,
}

impl Node {
    /// Lists up to about `most` files below `root`. Fetches directory blocks, but at most the first
    /// block of each file.
    pub async fn list(
        &self,
        root: Cid,
        sources: &[PeerInfo],
        most: usize,
    ) -> Result<Listing, GetError> {
        let top = Inside {
            path: String::new(),
            cid: root,
            bytes: 0,
        };
        let node = &self.for_fetching(root, sources);
        let mut listing = Listing::default();
        let mut open = node.entries(&top, sources).await?.1;
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < CONCURRENCY
                && let Some(next) = open.pop()
            {
                running.push(async move {
                    let entries = node.entries(&next, sources).await;
                    (next, entries)
                });
            }
            match running.next().await {
                None => break,
                Some((file, Ok((true, _)))) => listing.files.push(file),
                Some((_, Ok((false, below)))) => open.extend(below),
                Some((_, Err(_))) => listing.missing += 1,
            }
            if listing.files.len() + open.len() > most {
                listing.missing += open.len();
                open.clear();
            }
        }
        listing.files.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(listing)
    }

    /// Returns `false` and the entries if `at` is a directory, or else `true` and no entries.
    async fn entries(
        &self,
        at: &Inside,
        sources: &[PeerInfo],
    ) -> Result<(bool, Vec<Inside>), GetError> {
        if at.cid.codec() == RAW {
            return Ok((true, Vec::new()));
        }
        let cid = at.cid;
        let list = move |store: &DiskStore| match export::list(store, &cid) {
            Err(ExportError::NotADirectory(_)) => Ok(None),
            entries => entries.map(Some),
        };
        let entries = self.read(list, &at.path, sources).await?;
        let below = |entry: Entry| {
            let name = String::from_utf8_lossy(&entry.name);
            Inside {
                path: match at.path.is_empty() {
                    true => name.into_owned(),
                    false => format!("{}/{name}", at.path),
                },
                cid: entry.cid,
                bytes: entry.size,
            }
        };
        Ok((
            entries.is_none(),
            entries.into_iter().flatten().map(below).collect(),
        ))
    }

    /// Finds the file or directory at `path`, names separated by slashes, below `root`. `sources`
    /// are peers said to have it; the DHT is asked as well. Without sources, other peers learn
    /// the CIDs on the path, as with [`Get::sources`](crate::Get::sources).
    pub async fn resolve(
        &self,
        root: Cid,
        path: &str,
        sources: &[PeerInfo],
    ) -> Result<Cid, GetError> {
        let names = path.to_owned();
        let resolve = move |store: &DiskStore| export::resolve(store, &root, &names);
        let node = self.for_fetching(root, sources);
        node.read(resolve, path, sources).await
    }

    /// Determines whether `cid` is a file, a directory or a link, without fetching its content.
    pub async fn look(&self, cid: Cid, sources: &[PeerInfo]) -> Result<Found, GetError> {
        let look = move |store: &DiskStore| export::look(store, &cid);
        let node = self.for_fetching(cid, sources);
        node.read(look, "", sources).await
    }

    /// Lists one directory, and fetches nothing of its entries. Other peers learn `cid`.
    pub(crate) async fn list_directory(&self, cid: Cid) -> Result<Vec<Entry>, GetError> {
        self.read(move |store| export::list(store, &cid), "", &[])
            .await
    }

    /// Fetches the DAG nodes that `check` needs to tell whether existing files hold a part of the
    /// content.
    pub(crate) async fn fetch_nodes_for(
        &self,
        check: PartCheck,
        sources: &[PeerInfo],
    ) -> Result<(), GetError> {
        let check = Mutex::new(check);
        let run = move |store: &DiskStore| {
            let mut check = check.lock().unwrap_or_else(PoisonError::into_inner);
            check.run(store).map(drop)
        };
        match self.read(run, "", sources).await {
            // Ignore invalid content here: the download reports it with a more precise error.
            Err(GetError::Path { .. }) => Ok(()),
            fetched => fetched,
        }
    }

    /// Runs `read` on the store, fetching each block that it finds missing. `path` is the path
    /// below the root CID that an error names.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl Fn(&DiskStore) -> Result<T, ExportError> + Send + Sync + 'static,
        path: &str,
        sources: &[PeerInfo],
    ) -> Result<T, GetError> {
        let read = Arc::new(read);
        let mut fetched = None;
        loop {
            let store = self.store().clone();
            let read = Arc::clone(&read);
            let found = tokio::task::spawn_blocking(move || read(&store)).await;
            match found.map_err(|_| Stopped)? {
                Ok(found) => return Ok(found),
                Err(ExportError::Read(
                    ReadError::NotFound(cid)
                    | ReadError::SourceChanged { cid, .. }
                    | ReadError::SourceGone { cid, .. },
                )) if fetched != Some(cid) => {
                    self.fetch_block(cid, sources).await?;
                    fetched = Some(cid);
                }
                Err(source) => {
                    return Err(GetError::Path {
                        path: path.to_owned(),
                        source,
                    });
                }
            }
        }
    }

    /// Fetches blocks into the store, without those below them.
    pub(crate) async fn fetch_blocks(
        &self,
        cids: &[Cid],
        sources: &[PeerInfo],
    ) -> Result<Vec<Arrival>, GetError> {
        let fetches = stream::iter(cids.to_vec()).map(|cid| self.fetch_block(cid, sources));
        fetches.buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Fetches one block into the store.
    async fn fetch_block(&self, cid: Cid, sources: &[PeerInfo]) -> Result<Arrival, GetError> {
        let mut arrival = Arrival::default();
        // A block that was routed to a download that had just failed is discarded with it.
        for _ in 0..2 {
            arrival = self.request_block(cid, sources).await?;
            let disk = Arc::clone(&self.inner.disk);
            let is_stored = tokio::task::spawn_blocking(move || disk.ensure_stored(&cid)).await;
            // A store error is ignored here, because it recurs when the caller reads the block.
            if is_stored.map_err(|_| Stopped)?.unwrap_or(true) {
                break;
            }
        }
        Ok(arrival)
    }

    /// Requests one block, and waits until it has arrived.
    async fn request_block(&self, cid: Cid, sources: &[PeerInfo]) -> Result<Arrival, GetError> {
        let mut operation = self
            .start_operation(OperationKind::FetchBlock(self.wanted(cid, sources)))
            .await?;
        let mut arrival = Arrival::default();
        loop {
            match operation.next().await? {
                Answer::Arrived { from, .. } => arrival.from = from,
                // With `Options::source`, the stack looks for the block in that source and misses
                // it. It is in the store, which the caller reads.
                Answer::Fetched(Err(FetchError::NotKept { .. })) => return Ok(arrival),
                Answer::Fetched(result) => {
                    arrival.bytes = result?.bytes;
                    return Ok(arrival);
                }
                Answer::DiskFailed { why } => return Err(GetError::Disk(why)),
                other => return Err(other.refusal()),
            }
        }
    }
}
