//! Bootstrapping: joins the network through its entry (bootstrap) peers, and rejoins it.
//!
//! ```text
//!   entry peers ──▶ one answers within 2 s ──▶ joined ──▶ contacts are remembered
//!        └──▶ none does ──▶ remembered peers too ──┘
//! ```
//!
//! Only the IPFS network has default entry peers and a [peer cache](crate::peer_cache).

use std::sync::{Arc, Weak};
use std::time::Duration;

use libp2p::Multiaddr;
use peerglass_core::internal::backoff;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::driver::requests::Request;
use crate::node::{Inner, JoinReport, Node};
use crate::status::peer_id_of;

/// The delay after dialling the entry peers before cached peers are dialled too.
const HEAD_START: Duration = Duration::from_secs(2);
/// The initial and the maximum backoff after a failed join.
const RETRY_BACKOFF: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];
/// The interval between checks whether the routing table has become empty.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The interval at which the contacts are saved to the peer cache.
const SAVE_INTERVAL: Duration = Duration::from_secs(3600);

/// The task that joins. It does not keep its node running.
pub(crate) struct Bootstrapper {
    node: Weak<Inner>,
    addresses: Vec<Multiaddr>,
}

impl Bootstrapper {
    pub(crate) fn new(node: &Node, addresses: Vec<Multiaddr>) -> Self {
        let node = Arc::downgrade(&node.inner);
        Self { node, addresses }
    }

    /// Awaits `began`, the report of the join at start-up, and sends its result to `joined`. Then
    /// joins again until a peer answers: the peer or the network may come up later than this node.
    pub(crate) async fn run(
        self,
        began: oneshot::Receiver<JoinReport>,
        joined: oneshot::Sender<JoinReport>,
    ) -> Option<()> {
        let mut report = self.complete(began).await?;
        // There may be no caller that waits for it.
        let _ = joined.send(report.clone());
        loop {
            let mut addresses = self.addresses.clone();
            let mut failures = 0;
            while report.contacts == 0 {
                // A peer that was reached under an address without an id is connected already.
                let failed = |it: &Multiaddr| report.failures.iter().any(|(at, _)| at == it);
                addresses.retain(|it| peer_id_of(it).is_some() || failed(it));
                if addresses.is_empty() {
                    return None;
                }
                sleep(backoff::delay(RETRY_BACKOFF[0], failures, RETRY_BACKOFF[1])).await;
                failures += 1;
                report = self.complete(self.begin(&addresses).await?).await?;
            }
            self.save_contacts_until_isolated().await?;
            report = self.complete(self.begin(&self.addresses).await?).await?;
        }
    }

    async fn begin(&self, addresses: &[Multiaddr]) -> Option<oneshot::Receiver<JoinReport>> {
        let (reply, answer) = oneshot::channel();
        let addresses = addresses.to_vec();
        let request = Request::Join { addresses, reply };
        self.node()?.send(request).await.ok().map(|()| answer)
    }

    /// Waits for a join through the entry peers, and also dials cached peers if no entry peer
    /// answers.
    async fn complete(&self, mut began: oneshot::Receiver<JoinReport>) -> Option<JoinReport> {
        let early = timeout(HEAD_START, &mut began).await.ok();
        let peer_cache = self.node()?.inner.peer_cache.clone();
        let remembered = match peer_cache {
            Some(peer_cache) if self.contacts().await? == 0 => peer_cache.sample().await,
            _ => Vec::new(),
        };
        let fallback = match remembered.is_empty() {
            true => None,
            false => Some(self.begin(&remembered).await?.await.ok()?),
        };
        let mut report = match early {
            Some(report) => report.ok()?,
            None => began.await.ok()?,
        };
        report.contacts = fallback.map_or(report.contacts, |it| it.contacts);
        Some(report)
    }

    /// Saves the contacts periodically, and returns when all of them have failed, as after an
    /// outage. Without a peer cache it returns `None` at once: Kademlia then joins again by itself.
    async fn save_contacts_until_isolated(&self) -> Option<()> {
        self.node()?.inner.peer_cache.as_ref()?;
        let mut due = Instant::now();
        while self.contacts().await? > 0 {
            if Instant::now() >= due {
                self.node()?.remember_contacts().await;
                due = Instant::now() + SAVE_INTERVAL;
            }
            sleep(CHECK_INTERVAL).await;
        }
        Some(())
    }

    async fn contacts(&self) -> Option<usize> {
        Some(self.node()?.status().await.ok()?.contacts)
    }

    fn node(&self) -> Option<Node> {
        Node::upgrade(&self.node)
    }
}
