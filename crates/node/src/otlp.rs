//! [`Otlp`]: sends a running node's traces to an OpenTelemetry collector, as OTLP over HTTP with
//! JSON.
//!
//! The exporter subscribes to the node's records ([`Node::watch`]), turns them into spans, and
//! posts finished spans in batches. It never blocks the node: while the collector is unavailable,
//! batches wait in a bounded queue, and any overflow is dropped and counted.
//!
//! Retries follow the OTLP specification (`retry_delay`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use peerglass_core::internal::backoff;
use peerglass_core::{Rng, Time};
use peerglass_trace::export::OtlpStream;
use peerglass_trace::{Capture, Row, RunHeader};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::driver::clock::unix_time;
use crate::driver::watchers::Watched;
use crate::error::Stopped;
use crate::http::{Failed, HttpError, Server};
use crate::node::Node;

/// The collector's endpoint for traces (OTLP 1.x, "OTLP/HTTP request").
const PATH: &str = "/v1/traces";
/// The number of spans at which a batch is sent immediately.
const BATCH: usize = 512;
/// The interval at which smaller batches are sent.
const INTERVAL: Duration = Duration::from_secs(2);
/// The maximum time that a span stays open without activity, waiting for its message's delivery
/// outcome or, if it is a root span, for further effects.
const SPAN_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of batches queued while the collector is unavailable.
const MAX_QUEUED: usize = 32;
/// The initial and maximum retry backoff.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// The upper bound on a collector's `Retry-After`.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);
/// The timeout for sending the last batches when the node stops.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// The status of the exporter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtlpStatus {
    /// The number of batches that the collector accepted.
    pub sent: u64,
    /// The number of batches dropped because the queue was full or the collector rejected them.
    pub lost: u64,
    /// The number of records dropped because they arrived too fast.
    pub records_lost: u64,
    /// The error of the latest attempt, or `None` if that succeeded.
    pub trouble: Option<String>,
}

/// A running trace exporter. It stops when this is dropped.
#[derive(Debug)]
pub struct Otlp {
    status: watch::Receiver<OtlpStatus>,
    losses: Arc<Losses>,
    task: JoinHandle<()>,
}

/// Counters of dropped batches and records.
#[derive(Debug, Default)]
struct Losses {
    batches: AtomicU64,
    records: AtomicU64,
}

impl Losses {
    fn copy_to(&self, status: &mut OtlpStatus) {
        status.lost = self.batches.load(Ordering::Relaxed);
        status.records_lost = self.records.load(Ordering::Relaxed);
    }
}

impl Otlp {
    /// Starts sending the traces of `node` to the collector at `http://HOST:PORT`. Returns `None`
    /// if the node already has too many watchers.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped. An unreachable collector is not an error: it may start later.
    pub async fn start(node: &Node, collector: Server) -> Result<Option<Self>, Stopped> {
        let Some(records) = node.watch(Capture::Full).await? else {
            return Ok(None);
        };
        // The name distinguishes the traces of different runs, whose record numbers all start at 0.
        let name = format!("{} {}", node.id(), node.inner.network);
        let epoch = unix_time().as_nanos();
        let header = RunHeader::node(&name, 0).with_scenario_hash(&format!("{epoch:x}"));
        let (status_sender, status) = watch::channel(OtlpStatus::default());
        let (batches, waiting) = mpsc::channel(MAX_QUEUED);
        let losses = Arc::new(Losses::default());
        // The set aborts the sender when the task below ends or is aborted.
        let mut sending = JoinSet::new();
        sending.spawn(send(collector, waiting, status_sender, Arc::clone(&losses)));
        let lost = Arc::clone(&losses);
        let task = tokio::spawn(async move {
            collect_spans(records, OtlpStream::new(&header), batches, &lost).await;
            // The remaining batches must not delay shutdown for long.
            let _ = timeout(FLUSH_TIMEOUT, sending.join_next()).await;
        });
        Ok(Some(Self {
            status,
            losses,
            task,
        }))
    }

    /// Returns a watch channel with the exporter's status.
    #[must_use]
    pub fn status(&self) -> watch::Receiver<OtlpStatus> {
        self.status.clone()
    }

    /// Waits until the node has stopped and the remaining batches are sent or abandoned. Returns
    /// the final status.
    pub async fn finish(&self) -> OtlpStatus {
        let mut status = self.status.clone();
        // The channel closes when the sending task ends.
        while status.changed().await.is_ok() {}
        let mut last = status.borrow().clone();
        self.losses.copy_to(&mut last);
        last
    }
}

impl Drop for Otlp {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Converts records to spans until the node stops.
async fn collect_spans(
    mut records: mpsc::Receiver<Watched>,
    mut spans: OtlpStream,
    batches: mpsc::Sender<Vec<u8>>,
    losses: &Losses,
) {
    let mut next = Instant::now() + INTERVAL;
    let flush = |spans: &mut OtlpStream| {
        if let Some(json) = spans.take()
            && batches.try_send(json).is_err()
        {
            losses.batches.fetch_add(1, Ordering::Relaxed);
        }
    };
    let mut newest = Time::ZERO;
    loop {
        tokio::select! {
            watched = records.recv() => match watched {
                Some(Watched::Record(record)) => {
                    newest = record.time;
                    spans.add(Row::from(&*record));
                }
                Some(Watched::Lost { records, .. }) => {
                    losses.records.fetch_add(records, Ordering::Relaxed);
                }
                None => break,
            },
            () = sleep_until(next) => {
                next = Instant::now() + INTERVAL;
                spans.end_before(Time::from_nanos(newest.as_nanos().saturating_sub(SPAN_TIMEOUT.as_nanos() as u64)));
                flush(&mut spans);
            }
        }
        if spans.waiting() >= BATCH {
            flush(&mut spans);
        }
    }
    spans.end();
    flush(&mut spans);
}

/// Posts batches in order until the queue closes.
async fn send(
    collector: Server,
    mut batches: mpsc::Receiver<Vec<u8>>,
    status_sender: watch::Sender<OtlpStatus>,
    losses: Arc<Losses>,
) {
    let mut rng = Rng::new(unix_time().as_nanos() as u64);
    while let Some(json) = batches.recv().await {
        for failures in 0.. {
            let posted = collector.try_json(PATH, json.clone()).await;
            let again = posted
                .as_ref()
                .err()
                .and_then(|failed| retry_delay(failed, failures, &mut rng));
            let is_lost = posted.is_err() && again.is_none();
            losses
                .batches
                .fetch_add(u64::from(is_lost), Ordering::Relaxed);
            status_sender.send_modify(|status| {
                status.sent += u64::from(posted.is_ok());
                losses.copy_to(status);
                status.trouble = posted.err().map(|failed| failed.why.to_string());
            });
            match again {
                Some(again) => sleep(again).await,
                None => break,
            }
        }
    }
}

/// Returns the delay before retrying a batch that had failed `failures` times before, or `None` if
/// it must not be retried.
///
/// "Retryable Response Codes" of the OTLP specification 1.x lists four; with any other, the batch
/// would fail again. A collector's `Retry-After` is honoured. Otherwise, and after connection
/// errors, the backoff is exponential with jitter, so that a network's nodes do not all retry at
/// once.
fn retry_delay(failed: &Failed, failures: u32, rng: &mut Rng) -> Option<Duration> {
    if let HttpError::Refused { status, .. } = failed.why
        && !matches!(status, 429 | 502 | 503 | 504)
    {
        return None;
    }
    let longest = backoff::delay(RETRY.0, failures, RETRY.1);
    let wanted = failed.retry_after.map(|after| after.min(MAX_RETRY_AFTER));
    Some(wanted.unwrap_or_else(|| rng.duration(longest / 2, longest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16, retry_after: Option<Duration>) -> Failed {
        let why = HttpError::Refused {
            address: String::new(),
            status,
            text: String::new(),
        };
        Failed { why, retry_after }
    }

    #[test]
    fn only_transient_failures_are_retried() {
        let mut rng = Rng::new(1);
        for (status, again) in [
            (400, false),
            (404, false),
            (408, false),
            (413, false),
            (429, true),
            (500, false),
            (501, false),
            (502, true),
            (503, true),
            (504, true),
        ] {
            let delay = retry_delay(&refused(status, None), 0, &mut rng);
            assert_eq!(delay.is_some(), again, "{status}");
        }
        let gone = HttpError::Broken {
            address: String::new(),
            why: String::new(),
        };
        assert!(retry_delay(&gone.into(), 0, &mut rng).is_some());
    }

    #[test]
    fn the_delay_follows_retry_after_or_doubles_with_jitter() {
        let mut rng = Rng::new(1);
        let seconds = Duration::from_secs;
        for (asked, waited) in [(7, 7), (0, 0), (1_000_000, 3600)] {
            let delay = retry_delay(&refused(503, Some(seconds(asked))), 9, &mut rng);
            assert_eq!(delay, Some(seconds(waited)));
        }
        for (failures, longest) in [(0, 1), (1, 2), (2, 4), (5, 32), (6, 60), (u32::MAX, 60)] {
            let mut wait = || retry_delay(&refused(429, None), failures, &mut rng).unwrap();
            let (one, other) = (wait(), wait());
            let spread = seconds(longest) / 2..=seconds(longest);
            assert!(spread.contains(&one) && spread.contains(&other));
            assert_ne!(one, other, "two collectors' clients would come at once");
        }
    }
}
