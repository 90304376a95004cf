//! [`Feed`]: the latest publication (IPNS record) of a followed peer.
//!
//! The DHT notifies no reader of a new record, so it is polled: once for each peer, however many of
//! its names are kept.
//!
//! A lookup stores nothing locally, so the feed stores each new record in the DHT itself. Other
//! followers then find it here while the publisher is offline.
//!
//! On an *isolated* node, one without connections, a lookup dials every peer that the node has
//! lost. So the feeds of such a node share one lookup per interval, which is enough to reconnect to
//! a peer that is back online.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use peerglass_core::internal::backoff;
use peerglass_node::internal::NodeExt;
use peerglass_node::internal::Publication;
use peerglass_node::reports::PeerId;
use peerglass_node::{Network, Node, Notice, PeerInfo};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use crate::tasks::AbortOnDrop;

/// The initial backoff between polls and between dials. It doubles up to [`INTERVAL`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const INTERVAL: Duration = Duration::from_secs(15);
/// The interval between polls of the public DHT, where a lookup dials dozens of public servers.
const PUBLIC_INTERVAL: Duration = Duration::from_secs(300);
/// The maximum backoff between dials of a peer that does not answer. Each tries all its addresses.
const OFFLINE_INTERVAL: Duration = Duration::from_secs(60);

/// The feeds of a node.
#[derive(Clone, Default)]
pub(crate) struct Feeds {
    /// The feeds, by publisher.
    all: Arc<Mutex<BTreeMap<PeerId, Weak<Feed>>>>,
    /// The time of the last lookup that reached no peer. It is locked during a lookup without
    /// connections.
    last_unanswered: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

/// A task that polls for a peer's publication until it is dropped.
pub(crate) struct Feed {
    /// The latest publication. Its version never decreases.
    pub(crate) latest: watch::Receiver<Option<Publication>>,
    poll_now: Arc<Notify>,
    _task: AbortOnDrop,
}

impl Feeds {
    /// Returns the feed of `publisher`, and triggers an immediate poll.
    pub(crate) fn of(&self, node: &Node, network: Network, publisher: PeerInfo) -> Arc<Feed> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, feed| feed.strong_count() > 0);
        if let Some(feed) = all.get(&publisher.id).and_then(Weak::upgrade) {
            feed.poll_now.notify_one();
            return feed;
        }
        let interval = match network {
            Network::Ipfs => PUBLIC_INTERVAL,
            _ => INTERVAL,
        };
        let id = publisher.id;
        let (sender, latest) = watch::channel(None);
        let feeds = self.clone();
        let node = node.clone();
        let poll_now = Arc::new(Notify::new());
        let feed = Arc::new(Feed {
            latest,
            poll_now: Arc::clone(&poll_now),
            _task: AbortOnDrop(tokio::spawn(async move {
                tokio::select! {
                    never = feeds.poll(&node, id, interval, &poll_now, &sender) => match never {},
                    never = keep_dialling(&node, Some(publisher)) => match never {},
                }
            })),
        });
        all.insert(id, Arc::downgrade(&feed));
        feed
    }

    async fn poll(
        &self,
        node: &Node,
        publisher: PeerId,
        interval: Duration,
        poll_now: &Notify,
        latest: &watch::Sender<Option<Publication>>,
    ) -> Infallible {
        let mut polls = 0;
        let mut _storing = None;
        loop {
            let publisher_connected = peer_identified(node, move |peer| peer == publisher);
            let any = peer_identified(node, |_| true);
            let is_isolated = is_isolated(node).await;
            let found = match is_isolated {
                true => self.look_up_isolated(node, publisher, interval).await,
                false => node.publication_of(publisher).await.ok().flatten(),
            };
            // Without an answer, the last publication remains current.
            let known = latest.borrow().map(|it| it.version);
            if found.map(|it| it.version) > known {
                let storing = store_record(node.clone(), publisher);
                _storing = Some(AbortOnDrop(tokio::spawn(storing)));
                latest.send_replace(found);
            }
            let delay = backoff::delay(INITIAL_BACKOFF, polls, interval);
            polls = tokio::select! {
                biased;
                // A publisher that has just started is about to publish.
                () = publisher_connected => 0,
                () = poll_now.notified() => 0,
                () = any, if is_isolated && found.is_none() => polls,
                () = sleep(delay) => polls.saturating_add(1),
            };
        }
    }

    /// Looks up the publication, unless another lookup without connections is running, or has
    /// reached no peer within `interval`.
    async fn look_up_isolated(
        &self,
        node: &Node,
        publisher: PeerId,
        interval: Duration,
    ) -> Option<Publication> {
        let mut last_unanswered = self.last_unanswered.try_lock().ok()?;
        if last_unanswered.is_some_and(|at| at.elapsed() < interval) {
            return None;
        }
        let found = node.publication_of(publisher).await;
        *last_unanswered = is_isolated(node).await.then(Instant::now);
        found.ok()?
    }
}

/// Stores the signed IPNS record of `publisher` on `node` and on the closest peers.
async fn store_record(node: Node, publisher: PeerId) {
    let key = [b"/ipns/", &publisher.to_bytes()[..]].concat();
    if let Ok(Some(record)) = node.find_value(key.clone()).await {
        // A newer record may have arrived meanwhile.
        let _ = node.put_value(key, record.to_vec()).await;
    }
}

/// Returns whether `node` has no connection.
async fn is_isolated(node: &Node) -> bool {
    node.status().await.is_ok_and(|it| it.peers.is_empty())
}

/// Connects to `peer`, and reconnects whenever the connection is lost. Without mDNS, a peer that
/// comes back online does not know which peers are waiting for it.
pub(crate) async fn keep_dialling(node: &Node, peer: Option<PeerInfo>) -> Infallible {
    let Some(peer) = peer else {
        std::future::pending().await
    };
    let mut dials = 0;
    loop {
        let max_backoff = match node.connect(peer.clone()).await {
            true => INTERVAL,
            false => OFFLINE_INTERVAL,
        };
        let delay = backoff::delay(INITIAL_BACKOFF, dials, max_backoff);
        // Stop counting at the maximum backoff. If a connected peer is then lost, the backoff
        // continues from there, and does not jump to `OFFLINE_INTERVAL`.
        dials += u32::from(delay < max_backoff);
        sleep(delay).await;
    }
}

/// Waits until a peer that `is_wanted` has identified itself after this call.
pub(crate) fn peer_identified<F: Fn(PeerId) -> bool>(
    node: &Node,
    is_wanted: F,
) -> impl Future<Output = ()> + use<F> {
    let mut notices = node.notices();
    async move {
        loop {
            match notices.recv().await {
                // The delay lets the peer enter the routing table, and bounds the caller's rate.
                Ok(Notice::Identified { peer, .. }) if is_wanted(peer) => {
                    return sleep(INITIAL_BACKOFF).await;
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => std::future::pending().await,
            }
        }
    }
}
