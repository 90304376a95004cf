//! [`Otlp`]: sends a running node's traces to an OpenTelemetry collector, as OTLP over HTTP with
//! JSON.
//!
//! The exporter subscribes to the node's records ([`Node::watch`]), turns them into spans, and
//! posts finished spans in batches. It never blocks the node: while the collector is unavailable,
//! batches wait in a bounded queue, and any overflow is dropped and counted.
//!
//! Retries follow the OTLP specification (`waits`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use peerglass_core::{Rng, Time, backoff};
use peerglass_trace::export::OtlpStream;
use peerglass_trace::{Capture, Row, RunHeader};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::driver::clock::unix_time;
use crate::driver::watchers::Watched;
use crate::error::Stopped;
use crate::http::{Failed, HttpError, Server};
use crate::node::Node;

/// Where collectors take traces (OTLP 1.x, "OTLP/HTTP request").
const PATH: &str = "/v1/traces";
/// Spans that are sent at once without waiting for more.
const BATCH: usize = 512;
/// How long spans wait for others.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a message waits for its fate, and a root for what comes of it.
const OPEN: Duration = Duration::from_secs(30);
/// Batches that may wait for a collector that is away.
const WAITING: usize = 32;
/// How long to wait before trying again: the first time, and at most.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// A collector that wants to be left alone for longer is asked all the same.
const LONGEST: Duration = Duration::from_secs(3600);
/// How long the last batches may take when the node stops.
const FAREWELL: Duration = Duration::from_secs(3);

/// How sending goes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtlpStatus {
    /// Batches that the collector took.
    pub sent: u64,
    /// Batches that were let go because it was away for too long.
    pub lost: u64,
    /// Records that came too fast to be made into spans.
    pub records_lost: u64,
    /// Why the last batch was not taken, until one is.
    pub trouble: Option<String>,
}

/// Sends traces, as long as this is kept.
#[derive(Debug)]
pub struct Otlp {
    status: watch::Receiver<OtlpStatus>,
    losses: Arc<Losses>,
    task: JoinHandle<()>,
}

/// What was let go.
#[derive(Debug, Default)]
struct Losses {
    batches: AtomicU64,
    records: AtomicU64,
}

impl Losses {
    fn tell(&self, status: &mut OtlpStatus) {
        status.lost = self.batches.load(Ordering::Relaxed);
        status.records_lost = self.records.load(Ordering::Relaxed);
    }
}

impl Otlp {
    /// Sends the traces of `node` to the collector at `http://HOST:PORT`.
    ///
    /// # Errors
    ///
    /// When the node has stopped, or too many watch it already. That the collector is not there is
    /// no error: it may come.
    pub async fn start(node: &Node, collector: Server) -> Result<Option<Self>, Stopped> {
        let Some(records) = node.watch(Capture::Full).await? else {
            return Ok(None);
        };
        // The name tells apart the traces of runs: record numbers begin at 0 each time.
        let name = format!("{} {}", node.id(), node.inner.network);
        let epoch = unix_time().as_nanos();
        let header = RunHeader::node(&name, 0).with_scenario_hash(&format!("{epoch:x}"));
        let (told, status) = watch::channel(OtlpStatus::default());
        let (batches, waiting) = mpsc::channel(WAITING);
        let losses = Arc::new(Losses::default());
        let mut sending = tokio::spawn(send(collector, waiting, told, Arc::clone(&losses)));
        let lost = Arc::clone(&losses);
        let task = tokio::spawn(async move {
            gather(records, OtlpStream::new(&header), batches, &lost).await;
            // What is left must not hold up the end for long.
            if timeout(FAREWELL, &mut sending).await.is_err() {
                sending.abort();
            }
        });
        Ok(Some(Self {
            status,
            losses,
            task,
        }))
    }

    /// How it goes; the receiver is told of changes.
    #[must_use]
    pub fn status(&self) -> watch::Receiver<OtlpStatus> {
        self.status.clone()
    }

    /// Waits, once the node has stopped, until what is left was sent or given up, and tells how it
    /// went.
    pub async fn finish(&self) -> OtlpStatus {
        let mut status = self.status.clone();
        // It changes no more once nothing is sent any more.
        while status.changed().await.is_ok() {}
        let mut last = status.borrow().clone();
        self.losses.tell(&mut last);
        last
    }
}

impl Drop for Otlp {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Makes spans of records until the node stops.
async fn gather(
    mut records: mpsc::Receiver<Watched>,
    mut spans: OtlpStream,
    batches: mpsc::Sender<Vec<u8>>,
    losses: &Losses,
) {
    let mut next = Instant::now() + INTERVAL;
    let hand_over = |spans: &mut OtlpStream| {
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
                spans.end_before(Time::from_nanos(newest.as_nanos().saturating_sub(OPEN.as_nanos() as u64)));
                hand_over(&mut spans);
            }
        }
        if spans.waiting() >= BATCH {
            hand_over(&mut spans);
        }
    }
    spans.end();
    hand_over(&mut spans);
}

/// Posts batches, one after the other, until there will be no more.
async fn send(
    collector: Server,
    mut batches: mpsc::Receiver<Vec<u8>>,
    told: watch::Sender<OtlpStatus>,
    losses: Arc<Losses>,
) {
    let mut dice = Rng::new(unix_time().as_nanos() as u64);
    while let Some(json) = batches.recv().await {
        for failures in 0.. {
            let posted = collector.try_json(PATH, json.clone()).await;
            let again = posted
                .as_ref()
                .err()
                .and_then(|failed| waits(failed, failures, &mut dice));
            let is_lost = posted.is_err() && again.is_none();
            losses
                .batches
                .fetch_add(u64::from(is_lost), Ordering::Relaxed);
            told.send_modify(|status| {
                status.sent += u64::from(posted.is_ok());
                losses.tell(status);
                status.trouble = posted.err().map(|failed| failed.why.to_string());
            });
            match again {
                Some(again) => sleep(again).await,
                None => break,
            }
        }
    }
}

/// How long to wait before a batch is sent again that failed after so many earlier failures; `None`
/// when it must not be sent again.
///
/// "Retryable Response Codes" of the OTLP specification 1.x names four; with any other the same
/// batch would fail again. A collector may say when it wants to be asked. Otherwise, and when there
/// is no answer or no connection, the wait doubles each time, with jitter: the nodes of a network
/// whose collector was away do not come back all at once.
fn waits(failed: &Failed, failures: u32, dice: &mut Rng) -> Option<Duration> {
    if let HttpError::Refused { status, .. } = failed.why
        && !matches!(status, 429 | 502 | 503 | 504)
    {
        return None;
    }
    let longest = backoff::delay(RETRY.0, failures, RETRY.1);
    let wanted = failed.again_after.map(|after| after.min(LONGEST));
    Some(wanted.unwrap_or_else(|| dice.duration(longest / 2, longest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16, again_after: Option<Duration>) -> Failed {
        let why = HttpError::Refused {
            address: String::new(),
            status,
            text: String::new(),
        };
        Failed { why, again_after }
    }

    #[test]
    fn only_what_may_go_well_the_next_time_is_sent_again() {
        let mut dice = Rng::new(1);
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
            let waits = waits(&refused(status, None), 0, &mut dice);
            assert_eq!(waits.is_some(), again, "{status}");
        }
        let gone = HttpError::Broken {
            address: String::new(),
            why: String::new(),
        };
        assert!(waits(&gone.into(), 0, &mut dice).is_some());
    }

    #[test]
    fn the_collector_says_when_or_the_wait_doubles_with_jitter() {
        let (mut dice, seconds) = (Rng::new(1), Duration::from_secs);
        for (asked, waited) in [(7, 7), (0, 0), (1_000_000, 3600)] {
            let waits = waits(&refused(503, Some(seconds(asked))), 9, &mut dice);
            assert_eq!(waits, Some(seconds(waited)));
        }
        for (failures, longest) in [(0, 1), (1, 2), (2, 4), (5, 32), (6, 60), (u32::MAX, 60)] {
            let mut wait = || waits(&refused(429, None), failures, &mut dice).unwrap();
            let (one, other) = (wait(), wait());
            let spread = seconds(longest) / 2..=seconds(longest);
            assert!(spread.contains(&one) && spread.contains(&other));
            assert_ne!(one, other, "two collectors' clients would come at once");
        }
    }
}
