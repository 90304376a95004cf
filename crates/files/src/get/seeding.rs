//! Serving other receivers after a download, on a node that would otherwise stop.
//!
//! *Lingering* is automatic, and lets the peers that are fetching from this node (`takers`) finish.
//! *Seeding* is requested by the user, and lasts until a time or an upload ratio is reached.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use peerglass_node::internal::NodeExt;
use peerglass_node::{Node, PeerInfo};
use peerglass_store::disk::RootKind;
use tokio::time::{sleep, timeout};

use crate::node::Lease;
use crate::options::get::Seeding;
use crate::report::Reporter;

/// The interval between checks of the uploads.
const POLL: Duration = Duration::from_millis(50);
/// While the sender is online, a finished download keeps serving for its duration divided by this,
/// clamped to `LINGER`.
const LINGER_DIVISOR: u32 = 4;
const LINGER: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(30)];
/// The longest wait that is not explained to the user.
const SILENT_WAIT: Duration = Duration::from_secs(5);
/// The time for a block to leave the transport's buffers.
const DRAIN: Duration = Duration::from_secs(2);
/// The maximum time spent serving before the next download of a code.
const LINGER_BETWEEN: Duration = Duration::from_millis(500);
/// The time within which an online sender answers, even on a saturated link.
const SENDER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of bytes that are uploaded once the sender is gone, as a multiple of the
/// content's size.
const MAX_LINGER_RATIO: u64 = 3;
/// The keep-alive interval of a seeder's connection to the sender, which introduces the seeder to
/// other receivers while it is connected.
const KEEP_ALIVE: Duration = Duration::from_secs(20);

/// The period after a download in which its node keeps serving the receivers that fetch from it.
pub(super) struct Lingering {
    pub(super) sender: Option<PeerInfo>,
    /// Whether no other download follows.
    pub(super) is_last: bool,
    /// The duration of the download, and its size in bytes.
    pub(super) took: Duration,
    pub(super) size: u64,
    /// The number of peers that have sent blocks.
    pub(super) sources: u32,
    /// The idle timeout: how long the node keeps running without uploading anything.
    pub(super) idle_timeout: Duration,
}

impl Lingering {
    /// Serves the other receivers: briefly while the sender answers, and longer otherwise, because
    /// this node may then have the only copy of a block.
    pub(super) async fn run(self, node: &Node, reporter: &Reporter) {
        let longest = if self.is_last {
            LINGER[1]
        } else {
            LINGER_BETWEEN
        };
        let linger = (self.took / LINGER_DIVISOR).clamp(LINGER[0], longest);
        if linger > SILENT_WAIT && node.uploads().await.is_ok_and(|it| it.takers > 0) {
            reporter.info(format_args!(
                "serving other receivers for up to {:.0} s; Ctrl-C ends that",
                linger.as_secs_f64()
            ));
        }
        let uploads_ended = uploads_end_within(node, linger).await;
        let uploaded = async || node.uploads().await.map_or(0, |it| it.bytes);
        let is_in_swarm = self.sources > 1 || uploaded().await > 0;
        if uploads_ended && !(is_in_swarm && self.is_last) {
            return;
        }
        // The connection to a sender that was killed looks alive for some seconds.
        let Some(sender) = self.sender else { return };
        if timeout(SENDER_TIMEOUT, node.connect(sender)).await == Ok(true) {
            return;
        }
        if uploads_ended && !uploads_resume(node).await {
            return;
        }
        reporter.info("the sender does not answer: serving the other receivers until they are done; Ctrl-C ends that");
        let mut uploaded_bytes = uploaded().await;
        let mut last_progress = Instant::now();
        let max_uploaded =
            uploaded_bytes.saturating_add(self.size.saturating_mul(MAX_LINGER_RATIO));
        while uploaded_bytes < max_uploaded
            && last_progress.elapsed() < self.idle_timeout
            && (!uploads_end_within(node, SILENT_WAIT).await || uploads_resume(node).await)
        {
            let bytes = uploaded().await;
            if bytes != uploaded_bytes {
                (uploaded_bytes, last_progress) = (bytes, Instant::now());
            }
        }
    }
}

/// Waits up to `time` until no receiver is fetching from `node` and the last block has had time to
/// drain. Returns whether no receiver is fetching any more.
async fn uploads_end_within(node: &Node, time: Duration) -> bool {
    let began = Instant::now();
    let mut drained = Instant::now();
    let mut bytes = 0;
    while let Ok(uploads) = node.uploads().await {
        if uploads.bytes > std::mem::replace(&mut bytes, uploads.bytes) {
            drained = Instant::now() + DRAIN;
        }
        if began.elapsed() >= time || uploads.takers == 0 && Instant::now() >= drained {
            return uploads.takers == 0;
        }
        sleep(POLL).await;
    }
    true
}

/// Returns whether a receiver begins to fetch from `node` within a few seconds. A receiver that has
/// asked another source for its last blocks requests nothing here until it loses that source.
async fn uploads_resume(node: &Node) -> bool {
    let began = Instant::now();
    while let Ok(uploads) = node.uploads().await
        && began.elapsed() < SILENT_WAIT
    {
        if uploads.takers > 0 {
            return true;
        }
        sleep(POLL).await;
    }
    false
}

/// Gives the receivers that are fetching from `node` a few seconds to finish.
pub(crate) async fn finish_uploads(node: &Node) {
    uploads_end_within(node, SILENT_WAIT).await;
}

impl Seeding {
    /// Serves what the node has downloaded until a limit is reached.
    pub(crate) async fn run(self, lease: &Lease) {
        let node = &lease.node;
        let reporter = &lease.dir.reporter;
        let mut roots = node.store().roots().unwrap_or_default();
        roots.retain(|root| root.kind == RootKind::Downloaded && node.gives(&root.cid));
        if roots.is_empty() {
            return reporter.warn("nothing is seeded, because no whole file or folder was saved");
        }
        let size: u64 = roots.iter().map(|root| root.size).sum();
        lease.seeded_bytes.get_or_init(|| size);
        let upload_goal = self.ratio.map(|ratio| (ratio * size as f64) as u64);
        let limits = [
            self.time
                .map(|time| format!("for {} s, or ", time.as_secs_f64())),
            (self.ratio).map(|it| format!("until the upload ratio is {it}, or ")),
        ];
        let limits: String = limits.into_iter().flatten().collect();
        reporter.info(format_args!("seeding {limits}until Ctrl-C"));
        let uploading = async {
            while (node.uploads().await).is_ok_and(|uploads| {
                upload_goal.is_none_or(|upload_goal| uploads.bytes < upload_goal)
            }) {
                sleep(POLL).await;
            }
            // Blocks that count as uploaded may still be in flight.
            finish_uploads(node).await;
        };
        let announcing = async {
            for root in &roots {
                // Without a provider record, peers still find this node by mDNS and through the
                // sender.
                let _ = node.announce(root.cid).await;
            }
            stay_connected(node).await
        };
        tokio::select! {
            _ = timeout(self.time.unwrap_or(Duration::MAX), uploading) => {}
            never = announcing => match never {},
        }
    }
}

/// Keeps the connections to the senders of what `node` has downloaded, while they answer.
async fn stay_connected(node: &Node) -> Infallible {
    let accounts = node.status().await.map(|it| it.accounts);
    let sources = accounts.into_iter().flatten();
    let sources = sources.filter(|(_, account)| account.bytes_received > 0);
    let mut ids = Vec::from_iter(sources.map(|(id, _)| id));
    loop {
        for id in std::mem::take(&mut ids) {
            let addresses = Vec::new();
            ids.extend(node.connect(PeerInfo { id, addresses }).await.then_some(id));
        }
        sleep(KEEP_ALIVE).await;
    }
}
