//! The node's access to the store: routes arriving blocks, and runs blocking work.
//!
//! Disk access and hashing run on tokio's blocking threads, with limited concurrency: more threads
//! would not make one disk faster, and each needs a stack.

mod read_ahead;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use peerglass_store::internal::DiskStoreExt;
use peerglass_store::{
    Block, BlockSource, Cid, DiskStore, Download, DownloadError, Local, ReadError, StorageError,
};
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinError;

use self::read_ahead::ReadAhead;
use crate::buffers::Budget;
use crate::offer::ServedBlocks;
use crate::outstanding_wants::OutstandingWants;

/// Maximum number of concurrent blocking jobs.
const THREADS: usize = 4;
/// Memory budget, in bytes across all peers, for blocks that were read but not yet sent.
const SEND_BUDGET: usize = 32 << 20;

/// The store, as stream tasks and the driver use it.
pub(crate) struct Disk {
    store: DiskStore,
    /// An alternative to the store as the source of served blocks.
    source: Option<Arc<dyn BlockSource>>,
    /// The memory budget for outgoing blocks.
    sending: Budget,
    /// Limits the blocking tasks that run at once.
    threads: Arc<Semaphore>,
    downloads: RwLock<Vec<Arc<ActiveDownload>>>,
    wants: Mutex<OutstandingWants>,
    served: ServedBlocks,
    read_ahead: ReadAhead,
}

impl Disk {
    pub(crate) fn new(
        store: DiskStore,
        source: Option<Arc<dyn BlockSource>>,
        served: ServedBlocks,
    ) -> Self {
        Self {
            served,
            store,
            source,
            sending: Budget::new(SEND_BUDGET),
            threads: Arc::new(Semaphore::new(THREADS)),
            downloads: RwLock::default(),
            wants: Mutex::default(),
            read_ahead: ReadAhead::default(),
        }
    }

    /// Returns the memory budget for outgoing blocks. It is separate from that for incoming frames,
    /// so that peers that do not read cannot stall our reads.
    pub(crate) fn sending(&self) -> &Budget {
        &self.sending
    }

    pub(crate) fn store(&self) -> &DiskStore {
        &self.store
    }

    /// Returns the set of blocks that may be served.
    pub(crate) fn served(&self) -> &ServedBlocks {
        &self.served
    }

    /// Runs `work` on a thread for blocking work. Fails if it panics.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        // The semaphore is never closed. Running without a permit would only be slower.
        let permit = Arc::clone(&self.threads).acquire_owned().await.ok();
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        })
        .await
    }

    /// Locks the record of outstanding wants.
    pub(crate) fn wants(&self) -> MutexGuard<'_, OutstandingWants> {
        self.wants.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a block's metadata if it is present and can be served. A download that needs the
    /// block copies it from wherever it is stored. This call blocks.
    ///
    /// An active download takes precedence over the store's index, because it has checked the disk.
    /// A block that any such download lacks must be fetched.
    pub(crate) fn local(&self, cid: &Cid) -> Result<Local, ReadError> {
        let active = self.active_for(cid);
        if active.is_empty() {
            return match &self.source {
                Some(source) => source.local(cid).ok_or(ReadError::NotFound(*cid)),
                None if self.served.has(cid) => self.look_up_for_peer(cid),
                None => Err(ReadError::NotFound(*cid)),
            };
        }
        let mut found = Ok(Local::default());
        for active in active {
            match active.download.local(cid) {
                Ok(Some(local)) => {
                    // A download that skips an entry omits its links, so keep the longest list.
                    found = found.map(|best| match best.links.len() > local.links.len() {
                        true => best,
                        false => local,
                    });
                }
                Ok(None) => found = Err(ReadError::NotFound(*cid)),
                Err(error) => {
                    active.fail(error);
                    found = Err(ReadError::NotFound(*cid));
                }
            }
        }
        found
    }

    /// Looks up a block that a peer has requested, and caches its data if it is small.
    fn look_up_for_peer(&self, cid: &Cid) -> Result<Local, ReadError> {
        self.read_ahead.take(cid);
        let (local, data) = self.store.find_or_read(cid, read_ahead::SMALL)?;
        if let Some(data) = data {
            self.read_ahead.insert(*cid, data);
        }
        Ok(local)
    }

    /// Reads a block to serve, and verifies it if it comes from the store. This call blocks.
    pub(crate) fn read(&self, cid: &Cid) -> Result<Bytes, ReadError> {
        if let Some(source) = &self.source {
            return source.read(cid);
        }
        let active = self.active_for(cid);
        let mut reads = active.iter().filter_map(|active| active.download.read(cid));
        match reads.next() {
            Some(bytes) => Ok(bytes),
            None if self.served.has(cid) => match self.read_ahead.take(cid) {
                Some(bytes) => Ok(bytes),
                None => self.store.read_for_others(cid),
            },
            None => Err(ReadError::NotFound(*cid)),
        }
    }

    /// Returns whether the block is present, so that another copy is redundant. This call blocks.
    pub(crate) fn has(&self, cid: &Cid) -> bool {
        let active = self.active_for(cid);
        match active.is_empty() {
            true => self.store.contains(cid).unwrap_or(false),
            false => active.iter().all(|active| active.download.has(cid)),
        }
    }

    /// Returns whether the store has the block. One that only a running download has is copied
    /// there first, because a download commits its blocks in batches. This call blocks.
    pub(crate) fn ensure_stored(&self, cid: &Cid) -> Result<bool, StorageError> {
        if self.store.contains(cid)? {
            return Ok(true);
        }
        let active = self.active_for(cid);
        let data = active.iter().find_map(|active| active.download.read(cid));
        match data.and_then(|data| Block::verified(*cid, data).ok()) {
            Some(block) => self.store.put(&block).map(|()| true),
            None => Ok(false),
        }
    }

    /// Writes a block to the downloads that need it, or else to the store. This call blocks.
    pub(crate) fn keep(&self, block: &Block) -> Result<(), StorageError> {
        self.served.add_block(block.cid());
        let active = self.active_for(block.cid());
        if active.is_empty() {
            return self.store.put(block);
        }
        for active in active {
            if let Err(error) = active.download.accept(block) {
                active.fail(error);
            }
        }
        Ok(())
    }

    /// Routes the blocks of `download` to it until the returned guard is dropped.
    pub(crate) fn begin(self: &Arc<Self>, download: Download) -> DownloadGuard {
        let active = Arc::new(ActiveDownload {
            download,
            failure: Mutex::default(),
            failed: Notify::new(),
        });
        self.downloads
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .push(Arc::clone(&active));
        DownloadGuard {
            disk: Arc::clone(self),
            active,
        }
    }

    fn active_for(&self, cid: &Cid) -> Vec<Arc<ActiveDownload>> {
        let downloads = self
            .downloads
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        downloads
            .iter()
            .filter(|active| active.download.concerns(cid))
            .cloned()
            .collect()
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk")
            .field("store", &self.store)
            .finish_non_exhaustive()
    }
}

/// A download that is receiving blocks.
#[derive(Debug)]
pub(crate) struct ActiveDownload {
    pub(crate) download: Download,
    failure: Mutex<Option<DownloadError>>,
    failed: Notify,
}

impl ActiveDownload {
    fn fail(&self, error: DownloadError) {
        self.failure
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get_or_insert(error);
        self.failed.notify_one();
    }
}

/// A guard that keeps a download registered.
pub(crate) struct DownloadGuard {
    disk: Arc<Disk>,
    active: Arc<ActiveDownload>,
}

impl DownloadGuard {
    pub(crate) fn active(&self) -> &Arc<ActiveDownload> {
        &self.active
    }

    /// Waits until the download fails.
    pub(crate) async fn failed(&self) -> DownloadError {
        loop {
            if let Some(error) = self
                .active
                .failure
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take()
            {
                return error;
            }
            self.active.failed.notified().await;
        }
    }
}

impl Drop for DownloadGuard {
    fn drop(&mut self) {
        let mut downloads = self
            .disk
            .downloads
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        downloads.retain(|active| !Arc::ptr_eq(active, &self.active));
    }
}
