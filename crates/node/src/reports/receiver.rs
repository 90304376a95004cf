//! The receiver's side: sends progress in the background, and repeats the outcome until it is
//! acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt};
use peerglass_store::Cid;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::driver::requests::Request;
use crate::node::{Node, PeerInfo};
use crate::streams::opening::StreamRequest;
use crate::streams::reports::claim::Claim;
use crate::streams::reports::wire::{Report, Stage};
use crate::streams::reports::{ACK_SHARE_ENDED, PROTOCOL};
use crate::swarm::{OpenError, Substream};

/// The maximum number of open streams of a node. A peer refuses more than 32 per connection.
pub(crate) const MAX_STREAMS: usize = 24;
/// The number of those streams that are reserved for outcomes.
const RESERVED: usize = 8;
/// The interval between progress reports.
const INTERVAL: Duration = Duration::from_millis(200);
/// The delay before a broken stream is replaced.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The timeout for an acknowledgement on the stream of the progress reports. Its connection
/// may be dead, and replaced already.
const ACK_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for retransmitting an outcome, which may include finding and dialling the sender.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Replaces `TIMEOUT` once a progress report has been written. The connection to a killed sender
/// looks alive for longer than this, so waiting for it to close would be slower.
const REACHED_TIMEOUT: Duration = Duration::from_secs(5);

/// The sender's reply to an outcome. For a code with several items, the maximum by `Ord` applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Reply {
    /// The sender has recorded the outcome, or does not support reports.
    Noted,
    /// The sender may still be waiting for the outcome.
    Missing,
    /// The sender has all the outcomes that it waited for, and has ended the share.
    Ended,
}

/// The reports about one fetch. Dropping it ends them without an outcome.
#[derive(Debug)]
pub struct Reporting {
    /// The number of verified bytes, shared with the task.
    done: Arc<AtomicU64>,
    outcome: oneshot::Sender<Stage>,
    task: JoinHandle<Reply>,
}

impl Node {
    /// Starts to report to `sender` about its share `root`.
    #[must_use]
    pub fn report_to(&self, sender: PeerInfo, root: Cid, claim: Option<Claim>) -> Reporting {
        let done = Arc::default();
        let (outcome, ended) = oneshot::channel();
        let task = Task {
            node: self.clone(),
            sender,
            report: Report {
                root,
                stage: Stage::Fetching,
                done: 0,
                claim,
            },
            done: Arc::clone(&done),
            stream: None,
            was_reached: false,
        };
        Reporting {
            done,
            outcome,
            task: tokio::spawn(task.run(ended)),
        }
    }
}

impl Reporting {
    /// Sets the number of verified bytes.
    pub fn set_progress(&self, done: u64) {
        self.done.store(done, Ordering::Relaxed);
    }

    /// Sends the outcome.
    pub async fn finish(self, outcome: Stage) -> Reply {
        // The task has ended already if the sender lacks the protocol.
        let _ = self.outcome.send(outcome);
        self.task.await.unwrap_or(Reply::Missing)
    }
}

struct Task {
    node: Node,
    sender: PeerInfo,
    report: Report,
    /// The number of verified bytes, as set by `Reporting::set_progress`.
    done: Arc<AtomicU64>,
    stream: Option<(Substream, OwnedSemaphorePermit)>,
    /// Whether a report has been written.
    was_reached: bool,
}

impl Task {
    async fn run(mut self, ended: oneshot::Receiver<Stage>) -> Reply {
        let outcome = tokio::select! {
            biased;
            outcome = ended => outcome,
            () = self.send_progress() => return Reply::Noted,
        };
        let Ok(outcome) = outcome else {
            return Reply::Missing;
        };
        self.report.stage = outcome;
        // A failure gets the shortest timeout: its likely cause is an unresponsive sender, for
        // which the fetch has already waited.
        let limit = match outcome {
            Stage::Failed => ACK_TIMEOUT,
            _ if self.was_reached => REACHED_TIMEOUT,
            _ => TIMEOUT,
        };
        timeout(limit, self.send_outcome())
            .await
            .unwrap_or(Reply::Missing)
    }

    /// Sends progress periodically, and returns only if the sender lacks the protocol. It leaves
    /// dialling to the fetch.
    async fn send_progress(&mut self) {
        loop {
            sleep(INTERVAL).await;
            let has_spare_stream = self.node.inner.report_streams.available_permits() > RESERVED;
            if self.stream.is_some() || has_spare_stream && self.is_connected().await {
                match self.write().await {
                    Ok(()) => {}
                    Err(OpenError::Unsupported) => return,
                    Err(_) => sleep(RETRY_DELAY).await,
                }
            }
        }
    }

    async fn send_outcome(&mut self) -> Reply {
        if self.stream.is_some()
            && let Ok(Ok(reply)) = timeout(ACK_TIMEOUT, self.exchange()).await
        {
            return reply;
        }
        // Dial only the sender of a code, which waits for the outcome. The peer in a plain ticket
        // may have left long ago.
        while self.report.claim.is_some() || self.is_connected().await {
            match self.exchange().await {
                Ok(reply) => return reply,
                Err(OpenError::Unsupported) => return Reply::Noted,
                Err(OpenError::Unreachable(_)) => break,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
        Reply::Missing
    }

    /// Writes the report. If this fails or is cancelled, the next one uses a new stream.
    async fn write(&mut self) -> Result<(), OpenError> {
        let (mut stream, permit) = match self.stream.take() {
            Some(open) => open,
            None => self.open().await?,
        };
        self.report.done = self.done.load(Ordering::Relaxed);
        let closed = |_| OpenError::Closed;
        stream
            .write_all(&self.report.frame())
            .await
            .map_err(closed)?;
        stream.flush().await.map_err(closed)?;
        (self.stream, self.was_reached) = (Some((stream, permit)), true);
        Ok(())
    }

    /// Writes the outcome, reads the acknowledgement, and closes the stream.
    async fn exchange(&mut self) -> Result<Reply, OpenError> {
        self.write().await?;
        let (mut stream, _permit) = self.stream.take().ok_or(OpenError::Closed)?;
        let mut byte = [0];
        let read = stream.read_exact(&mut byte).await;
        // If closing fails, the sender's wait for it times out.
        let _ = timeout(RETRY_DELAY, stream.close()).await;
        match (read, byte) {
            (Ok(()), [ACK_SHARE_ENDED]) => Ok(Reply::Ended),
            (Ok(()), _) => Ok(Reply::Noted),
            (Err(_), _) => Err(OpenError::Closed),
        }
    }

    async fn open(&mut self) -> Result<(Substream, OwnedSemaphorePermit), OpenError> {
        let permit = Arc::clone(&self.node.inner.report_streams).acquire_owned();
        let permit = permit.await.map_err(|_| OpenError::Closed)?;
        let peer = self.sender.clone();
        let opened = self.node.request(|reply| Request::Open {
            peer,
            opening: StreamRequest::new(PROTOCOL, reply),
        });
        Ok((opened.await.map_err(|_| OpenError::Closed)??, permit))
    }

    async fn is_connected(&mut self) -> bool {
        let status = self.node.status().await;
        status.is_ok_and(|status| status.ways.contains_key(&self.sender.id))
    }
}
