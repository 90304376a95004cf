//! Published shares: a directory that followers of a node resolve from its peer id alone.
//!
//! ```text
//!   node's id  ──IPNS record, signed──▶  CID of a folder  ──▶  names and CIDs of shares
//! ```
//!
//! The record is stored in the DHT. Other IPFS implementations can resolve it: `ipfs ls /ipns/ID`.

pub(crate) mod publication;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use libp2p::identity::SigningError;
use libp2p::{Multiaddr, PeerId};
use peerglass_core::Time;
use peerglass_store::export::{self, ExportError};
use peerglass_store::unixfs::Entry;
use peerglass_store::{Cid, disk, parse_cid};
use thiserror::Error;

use self::publication::Publication;
use crate::driver::clock::unix_time;
use crate::error::{AskError, FindValueError, FindValueErrorKind, GetError, ShareError, Stopped};
use crate::findable;
use crate::ipns::{self, Record};
use crate::node::{Node, PeerInfo};
use crate::resolve::Listing;

/// The prefix of a record's value that names a directory.
const FOLDER: &str = "/ipfs/";
/// The validity period of a record's signature. DHT peers drop a record after two days
/// ([`peerglass_kad::Config::value_lifetime`]), so new followers find it for no longer than that.
const VALIDITY: Duration = Duration::from_secs(7 * 86_400);

/// The interval between lookups of a publisher's record.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of shares announced concurrently.
const CONCURRENCY: usize = 8;
/// Maximum number of files listed of a followed peer.
const MAX_FILES: usize = 100_000;

/// An error from publishing or following.
#[derive(Debug, Error)]
pub enum PublishError {
    /// The folder could not be written.
    #[error(transparent)]
    Store(#[from] disk::PublishError),
    /// The folder could not be read.
    #[error(transparent)]
    Folder(#[from] ExportError),
    /// The folder could not be fetched.
    #[error(transparent)]
    Get(#[from] GetError),
    /// The shares could not be announced.
    #[error(transparent)]
    Share(#[from] ShareError),
    /// The record could not be signed.
    #[error("the record cannot be signed with the key of this node: {0}")]
    Key(#[from] SigningError),
    /// A DHT query failed.
    #[error(transparent)]
    Ask(#[from] AskError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Node {
    /// Adds `shares` to the publication, and removes those that have ended. If they `are_findable`,
    /// any peer can find them by the words of their names. Returns the folder. DHT peers keep the
    /// record for two days: call this again once a day.
    ///
    /// The record discloses the folder's CID, and with it every published share, to the peers that
    /// keep it and to any peer that knows this node's id.
    pub async fn publish(
        &self,
        shares: Vec<Entry>,
        are_findable: bool,
    ) -> Result<Cid, PublishError> {
        let disk = Arc::clone(&self.inner.disk);
        let write = move || {
            let store = disk.store();
            let words = |published: &disk::Published| {
                let all = export::list(store, &published.folder)?;
                let is_findable = |entry: &&Entry| published.findable.contains(&entry.cid);
                let words = findable::words_of(all.iter().filter(is_findable));
                Ok::<_, PublishError>((all, words))
            };
            let before = store.published().map_err(disk::PublishError::from)?;
            let before = before.as_ref().map(words).transpose()?;
            let published = store.publish(shares, are_findable)?;
            disk.served().add(&published.folder, store);
            let (all, now) = words(&published)?;
            let before = before.map_or_else(BTreeSet::new, |(_, words)| words);
            Ok::<_, PublishError>((published.folder, all, [before, now]))
        };
        let written = tokio::task::spawn_blocking(write).await;
        let (folder, all, [earlier_words, words]) = written.map_err(|_| Stopped)??;
        // The announcements run concurrently, because unresponsive peers can delay each by seconds.
        let announcements = async {
            let all = all.into_iter().map(|entry| entry.cid).chain([folder]);
            let mut announcements =
                stream::iter(all.map(|cid| self.announce(cid))).buffer_unordered(CONCURRENCY);
            while announcements.try_next().await?.is_some() {}
            Ok::<_, PublishError>(())
        };
        let words = async {
            self.announce_words(&earlier_words, &words).await;
            Ok(())
        };
        tokio::try_join!(words, announcements, self.publish_folder(folder))?;
        Ok(folder)
    }

    /// Signs and stores the record that names this node's current folder.
    async fn publish_folder(&self, folder: Cid) -> Result<(), PublishError> {
        let key = ipns::key(&self.id());
        let before = none_if_unanswered(self.find_value(key.clone()).await)?;
        let before = before.and_then(|record| Record::read(&key, &record).ok());
        // Another call may have published during that lookup. A higher number on the earlier folder
        // would roll the followers back.
        let published = self.store().published().map_err(disk::PublishError::from)?;
        let folder = published.map_or(folder, |it| it.folder);
        let now = Time::from_nanos(unix_time().as_nanos() as u64);
        let mut record = Record::new(format!("{FOLDER}{folder}"), now.as_secs(), now, VALIDITY);
        // After a restart, only the clock may tell the last number, so the numbers must not run
        // ahead of it. The expiry orders the records of one second, unless the clock was set back.
        if let Some(before) = before {
            record.sequence = record.sequence.max(before.sequence);
            if record.version() <= before.version() {
                record.sequence = record.sequence.saturating_add(1);
            }
        }
        let record = record.sign(&self.inner.key)?;
        self.put_value(key, record).await?;
        Ok(())
    }

    /// Returns the folder that `publisher` publishes and, unless that is the `known` one, its
    /// files. Retries until a record is found; the caller sets the timeout.
    pub async fn follow(
        &self,
        publisher: &PeerInfo,
        known: Option<Cid>,
    ) -> Result<(Cid, Option<Listing>), PublishError> {
        let with_id = |address: &Multiaddr| address.clone().with_p2p(publisher.id).ok();
        let addresses: Vec<_> = publisher.addresses.iter().filter_map(with_id).collect();
        self.join(addresses).await?;
        let folder = loop {
            match none_if_unanswered(self.publication_of(publisher.id).await)? {
                Some(publication) => break publication.folder,
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        };
        if known == Some(folder) {
            return Ok((folder, None));
        }
        let sources = std::slice::from_ref(publisher);
        let listing = self.list(folder, sources, MAX_FILES).await?;
        Ok((folder, Some(listing)))
    }

    /// Returns the folder that `peer` publishes, if a record is found. Fails like
    /// [`Node::get_value`].
    pub async fn published_by(&self, peer: PeerId) -> Result<Option<Cid>, AskError> {
        Ok(self.publication_of(peer).await?.map(|it| it.folder))
    }

    /// As [`Node::published_by`], with the version. A lookup may return an outdated one.
    pub(crate) async fn publication_of(
        &self,
        peer: PeerId,
    ) -> Result<Option<Publication>, FindValueError> {
        let key = ipns::key(&peer);
        let record = self.find_value(key.clone()).await?;
        let record = record.and_then(|record| Record::read(&key, &record).ok());
        Ok(record.and_then(|record| {
            Some(Publication {
                folder: parse_cid(record.value.strip_prefix(FOLDER)?).ok()?,
                version: record.version(),
            })
        }))
    }
}

/// Treats a lookup that no peer answered as "no record", so that a node can publish and follow
/// before it has any contact.
fn none_if_unanswered<T>(result: Result<Option<T>, FindValueError>) -> Result<Option<T>, AskError> {
    match result {
        Err(why) if why.kind() == FindValueErrorKind::Unanswered => Ok(None),
        other => Ok(other?),
    }
}
