//! The sender's task that reads the reports of receivers into the table.
//!
//! A *report* states the progress or outcome of a download. Its *claim*, if it has one, proves that
//! the receiver has redeemed a short code.

use std::time::{Duration, Instant};

use peerglass_node::internal::NodeExt;
use peerglass_node::reports::{Incoming, PeerId, Report, Stage};
use peerglass_store::Cid;
use peerglass_store::disk::{Root, RootKind};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::anywhere::warn_of_missing_path;
use crate::offer::name_of;
use crate::service::Service;
use crate::transfers::address_of;
use crate::transfers::table::Item;

/// The maximum number of streams that are read at once. Further ones are dropped.
const MAX_STREAMS: usize = 1024;
/// The timeout for the first report of a stream.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The idle timeout of a stream after its first report.
const IDLE: Duration = Duration::from_secs(30);
/// The maximum wait for another task to record the redemption that a claim refers to.
const REDEMPTION_WAIT: Duration = Duration::from_secs(1);

impl Service {
    /// Reads reports until the node stops.
    pub(crate) async fn read_reports(&self) {
        let Ok(mut accepted) = self.node.accept_reports().await else {
            return;
        };
        let mut streams = JoinSet::new();
        while let Some(incoming) = accepted.recv().await {
            while streams.try_join_next().is_some() {}
            if streams.len() < MAX_STREAMS {
                streams.spawn(self.clone().read_stream(incoming));
            }
        }
    }

    async fn read_stream(self, mut incoming: Incoming) {
        let Some(mut report) = incoming.next(FIRST_REPORT_TIMEOUT).await else {
            return;
        };
        let peer = incoming.peer();
        let Some(stream) = self.open_stream(peer, &report).await else {
            // Acknowledge a final report anyway, or the receiver would resend it.
            if report.stage != Stage::Fetching {
                incoming.acknowledge(false).await;
            }
            return;
        };
        loop {
            if report.stage != Stage::Fetching
                && let Ok(status) = self.node.status().await
            {
                self.update_bytes_sent(&status);
            }
            self.update(|table| table.report(stream, &report));
            if report.stage != Stage::Fetching {
                let ends_share = self.transfers.borrow().ends_with(stream);
                incoming.acknowledge(ends_share).await;
                break;
            }
            match incoming.next(IDLE).await {
                Some(next) => report = next,
                None => break,
            }
        }
        self.update(|table| table.close(stream, Instant::now()));
        if matches!(report.stage, Stage::Fetching | Stage::Failed) && self.node.is_anywhere() {
            warn_of_missing_path(&self.node, peer, &self.reporter).await;
        }
    }

    /// Returns the number of a new stream, or `None` if `first` is not about shared content.
    async fn open_stream(&self, peer: PeerId, first: &Report) -> Option<u64> {
        if first.claim.is_some() {
            let mut table = self.transfers.subscribe();
            let is_known = table.wait_for(|table| table.knows_claim(first));
            // The code may be from before a restart. Its ticket still works then.
            if timeout(REDEMPTION_WAIT, is_known).await.is_ok() {
                return self.update(|table| table.open_for_code(peer, first));
            }
        }
        let item = self.served_item(first.root).await?;
        let address = address_of(&self.node, &peer).await;
        Some(self.update(|table| table.open_for_ticket(peer, address, item)))
    }

    async fn served_item(&self, cid: Cid) -> Option<Item> {
        let store = self.node.store().clone();
        let roots = tokio::task::spawn_blocking(move || store.roots());
        let roots = roots.await.ok()?.ok()?;
        let is_share = |root: &&Root| matches!(root.kind, RootKind::Shared | RootKind::Downloaded);
        let root = roots.iter().filter(is_share).find(|root| root.cid == cid)?;
        // Prefer the name in a code's offer, which the user chose.
        let name = self.transfers.borrow().name_of(&cid);
        let name = name.unwrap_or_else(|| name_of(&root.path));
        self.serves(&cid).then(|| Item::new(name, cid, root.size))
    }
}
