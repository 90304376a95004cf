//! [`SendQueue`]: the task that gives the chat's messages to the [`Net`], in order.
//!
//! [`Net::send`] waits for the disk, which the chat's handlers cannot. The order matters twice: for
//! the messages of a conversation, and because a received message must not be accepted before its
//! acknowledgement is saved.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_mail::{PublicKey, State};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout_at};

use crate::{Message, Net, Received, SendError, Sent};

/// Shutdown waits up to this long after the last send, so that the receiver or a relay can still
/// take the message.
const LINGER: Duration = Duration::from_secs(4);

/// Work for the task.
pub(super) enum Job {
    /// Sends a message. It has an entry in the history unless it is an acknowledgement.
    Send(PublicKey, Option<u64>, Message),
    /// Cancels the message of an entry.
    Cancel(PublicKey, u64),
    /// Removes a message from the inbox.
    Accept(Received),
}

/// The delivery outcome of a history entry's message.
pub(super) enum Report {
    /// The relay `by` has stored it for forwarding.
    Held {
        entry: u64,
        to: PublicKey,
        by: PublicKey,
    },
    /// The outbox has no room for it.
    Rejected { entry: u64, to: PublicKey },
}

pub(super) struct SendQueue {
    jobs: mpsc::UnboundedSender<Job>,
    pub(super) reports: mpsc::UnboundedReceiver<Report>,
    task: JoinHandle<()>,
}

impl SendQueue {
    pub(super) fn start(net: Net) -> Self {
        let (jobs, queue) = mpsc::unbounded_channel();
        let (report, reports) = mpsc::unbounded_channel();
        let task = tokio::spawn(run(net, queue, report));
        Self {
            jobs,
            reports,
            task,
        }
    }

    pub(super) fn push(&self, job: Job) {
        // The task ends only with the peer, and a restart repeats every job.
        let _ = self.jobs.send(job);
    }

    /// Completes all jobs, and waits up to [`LINGER`] for the latest messages to be delivered or
    /// stored at a relay.
    pub(super) async fn finish(self) {
        drop(self.jobs);
        let _ = self.task.await;
    }
}

async fn run(
    net: Net,
    mut jobs: mpsc::UnboundedReceiver<Job>,
    to_chat: mpsc::UnboundedSender<Report>,
) {
    let mut open = BTreeMap::<(PublicKey, u64), Sent>::new();
    let mut watchers = JoinSet::new();
    let mut last_sent = Instant::now();
    while let Some(job) = jobs.recv().await {
        while watchers.try_join_next().is_some() {}
        match job {
            Job::Send(to, entry, message) => match (net.send(to, message).await, entry) {
                (Ok(sent), entry) => {
                    open.extend(entry.map(|entry| ((to, entry), sent.clone())));
                    watchers.spawn(watch(sent, entry, to_chat.clone()));
                    last_sent = Instant::now();
                }
                (Err(SendError::Stopped(_)), _) => return,
                (Err(_), Some(entry)) => drop(to_chat.send(Report::Rejected { entry, to })),
                // The sender's message merely stays unacknowledged, which is safe.
                (Err(_), None) => {}
            },
            Job::Cancel(to, entry) => {
                if let Some(sent) = open.remove(&(to, entry)) {
                    net.cancel(&sent);
                }
            }
            Job::Accept(received) => received.accept(),
        }
    }
    // The remaining messages stay on disk for the next start.
    let _ = timeout_at(last_sent + LINGER, watchers.join_all()).await;
}

/// Waits until a message no longer needs this peer to be online, and reports the relay that stores
/// it, if any.
async fn watch(mut sent: Sent, entry: Option<u64>, to_chat: mpsc::UnboundedSender<Report>) {
    let has_left = |state: &State| state.is_final() || matches!(state, State::Held { .. });
    let state = sent.state.wait_for(has_left).await.map(|state| *state);
    if let (Ok(State::Held { by }), Some(entry)) = (state, entry) {
        let to = sent.to();
        // The chat may have ended.
        let _ = to_chat.send(Report::Held { entry, to, by });
    }
}
