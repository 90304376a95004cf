//! Pings: answers the remote's, and detects a dead connection.
//!
//! A machine that is switched off or changes its network does not close its connections. The system
//! times a TCP connection out only after about 15 minutes, and everything sent until then is lost.
//! So an idle connection is probed:
//!
//! ```text
//!   quiet for 15 s ──▶ ping ──▶ answered within 10 s ──▶ quiet …
//!      ▲                 │ no
//!      └── bytes moved ──┤
//!                        └──▶ ping again ──▶ not answered either: the connection is closed
//! ```
//!
//! When the same peer opens another connection, it may have been restarted. Its older connections
//! are then pinged immediately, with a timeout of 1.5 s.
//!
//! The receiver of blocks pings too. On a slow link the sender's own pings queue behind the blocks,
//! so it would otherwise receive nothing for minutes.
//!
//! These count as an answer: the echo, any other byte or ping that arrives meanwhile, and a refusal
//! of the ping protocol, which js-libp2p peers may send. (After such a refusal, `libp2p-ping` stops
//! answering the remote's pings; hence this module.)
//!
//! The protocol is `/ipfs/ping/1.0.0`: 32 bytes are echoed, any number of times per stream.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, FutureExt};
use libp2p::StreamProtocol;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::activity::Activity;

/// The protocol's id.
pub(super) const PING: StreamProtocol = StreamProtocol::new("/ipfs/ping/1.0.0");
/// Idle time after which the remote is pinged.
const INTERVAL: Duration = Duration::from_secs(15);
/// The ping timeout.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The ping timeout after the peer has opened another connection.
const SHORT_TIMEOUT: Duration = Duration::from_millis(1500);
/// Number of unanswered pings after which the connection is considered dead.
const MAX_UNANSWERED: u32 = 2;
/// Maximum number of concurrent inbound ping streams. js-libp2p opens one for each ping.
const MAX_INBOUND: usize = 8;
/// The idle timeout of an inbound ping stream.
const IDLE: Duration = Duration::from_secs(120);
/// The number of bytes read between two checks that indicates incoming blocks.
const BULK_BYTES: u64 = 64 << 10;
const LENGTH: usize = 32;

/// An action or result for the handler.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Open a stream for a ping, and report the outcome.
    Open,
    /// The remote answered.
    Alive(Duration),
    /// The remote no longer answers.
    Dead,
}

/// The pings of one connection.
pub(super) struct Pings {
    activity: Arc<Activity>,
    /// The connection's traffic counter (`Activity::liveness_counter`) at the last check.
    seen: u64,
    /// Set if the remote has pinged since the last check. Pings do not count as activity.
    was_pinged: bool,
    /// The next check: at the end of an idle period, or at the ping timeout.
    timer: Pin<Box<Sleep>>,
    /// The current ping timeout.
    timeout: Duration,
    /// The time at which the pending ping began.
    sent_at: Option<Instant>,
    /// The exchange of the pending outbound ping.
    outbound: Option<BoxFuture<'static, io::Result<()>>>,
    /// The number of consecutive pings that have timed out.
    unanswered: u32,
    inbound: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl Pings {
    pub(super) fn new(activity: Arc<Activity>) -> Self {
        Self {
            activity,
            seen: 0,
            was_pinged: false,
            timer: Box::pin(sleep(INTERVAL)),
            timeout: TIMEOUT,
            sent_at: None,
            outbound: None,
            unanswered: 0,
            inbound: FuturesUnordered::new(),
        }
    }

    /// Pings immediately with a short timeout, because the peer has opened another connection.
    pub(super) fn ping_now(&mut self) {
        self.reset();
        (self.seen, self.was_pinged) = (self.activity.liveness_counter(), false);
        self.timeout = SHORT_TIMEOUT;
        self.timer.as_mut().reset(Instant::now());
    }

    /// Serves an inbound ping stream.
    pub(super) fn answer<S>(&mut self, stream: S)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        self.was_pinged = true;
        if self.inbound.len() < MAX_INBOUND {
            self.inbound.push(echo(stream).boxed());
        }
    }

    /// Sends the pending ping on the requested stream.
    pub(super) fn opened<S>(&mut self, stream: S)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        if self.sent_at.is_some() {
            self.outbound = Some(send_ping(stream).boxed());
        }
    }

    /// Handles a refusal of the ping protocol, which also counts as an answer.
    pub(super) fn refused(&mut self) {
        self.outbound = Some(std::future::ready(Ok(())).boxed());
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Next> {
        while let Poll::Ready(Some(())) = self.inbound.poll_next_unpin(cx) {}
        if let Some(outbound) = &mut self.outbound
            && let Poll::Ready(result) = outbound.poll_unpin(cx)
        {
            self.outbound = None;
            // A stream may fail for many reasons. Only the timeout, already set, counts as failure.
            if result.is_ok()
                && let Some(sent_at) = self.sent_at.take()
            {
                self.reset();
                return Poll::Ready(Next::Alive(sent_at.elapsed()));
            }
        }
        while self.timer.as_mut().poll(cx).is_ready() {
            let counter = self.activity.liveness_counter();
            let increase = counter - std::mem::replace(&mut self.seen, counter);
            if increase > 0 {
                self.reset();
                if increase < BULK_BYTES {
                    continue;
                }
            }
            if std::mem::take(&mut self.was_pinged) {
                self.reset();
            }
            if self.sent_at.is_some() {
                self.unanswered += 1;
                if self.unanswered >= MAX_UNANSWERED {
                    self.reset();
                    return Poll::Ready(Next::Dead);
                }
            }
            self.outbound = None;
            self.sent_at = Some(Instant::now());
            self.timer.as_mut().reset(Instant::now() + self.timeout);
            return Poll::Ready(Next::Open);
        }
        Poll::Pending
    }

    /// Resets the state, and schedules the next check after the idle period.
    fn reset(&mut self) {
        (self.sent_at, self.outbound, self.unanswered) = (None, None, 0);
        self.timeout = TIMEOUT;
        self.timer.as_mut().reset(Instant::now() + INTERVAL);
    }
}

/// Echoes pings until the stream ends or is idle.
async fn echo<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) {
    let mut bytes = [0; LENGTH];
    while let Ok(Ok(())) = timeout(IDLE, stream.read_exact(&mut bytes)).await {
        let answered = async { stream.write_all(&bytes).await.and(stream.flush().await) };
        if !matches!(timeout(TIMEOUT, answered).await, Ok(Ok(()))) {
            return;
        }
    }
    let _ = timeout(TIMEOUT, stream.close()).await;
}

/// Sends one ping on a fresh stream, and checks the echo.
async fn send_ping<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) -> io::Result<()> {
    // Any payload works, as long as it differs from the previous ping's.
    let now = std::time::SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_nanos();
    let mut sent = [0; LENGTH];
    sent[..16].copy_from_slice(&now.to_le_bytes());
    stream.write_all(&sent).await?;
    stream.flush().await?;
    let mut answer = [0; LENGTH];
    stream.read_exact(&mut answer).await?;
    // The remote may have ended its side already.
    let _ = stream.close().await;
    if answer == sent {
        Ok(())
    } else {
        Err(io::ErrorKind::InvalidData.into())
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    /// Polls the pings until the remote counts as dead, or `most` events have occurred.
    async fn run(
        activity: &Arc<Activity>,
        most: usize,
        mut on_ping: impl FnMut(&mut Pings),
    ) -> (Vec<Next>, Duration) {
        let began = Instant::now();
        let mut pings = Pings::new(Arc::clone(activity));
        let mut actions = Vec::new();
        loop {
            let next = poll_fn(|cx| pings.poll(cx)).await;
            if next == Next::Open {
                on_ping(&mut pings);
            }
            let over = next == Next::Dead || actions.len() + 1 == most;
            actions.push(next);
            if over {
                return (actions, began.elapsed());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_remote_times_out_within_a_minute() {
        let (actions, after) = run(&Arc::new(Activity::new()), 100, |_| {}).await;
        assert_eq!(actions, [Next::Open, Next::Open, Next::Dead]);
        assert!(after < Duration::from_secs(60), "{after:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_dead_connection_times_out_quickly_after_its_peer_reconnects() {
        let began = Instant::now();
        let mut pings = Pings::new(Arc::new(Activity::new()));
        pings.ping_now();
        let mut actions = Vec::new();
        while actions.last() != Some(&Next::Dead) {
            actions.push(poll_fn(|cx| pings.poll(cx)).await);
        }
        assert_eq!(actions, [Next::Open, Next::Open, Next::Dead]);
        assert_eq!(began.elapsed(), 2 * SHORT_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn a_remote_that_does_not_serve_pings_is_alive() {
        let (actions, _) = run(&Arc::new(Activity::new()), 100, Pings::refused).await;
        assert!(
            actions.iter().all(|next| *next != Next::Dead),
            "{actions:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn while_bytes_arrive_a_slow_pong_does_no_harm() {
        let activity = Arc::new(Activity::new());
        let moving = Arc::clone(&activity);
        let (actions, _) = run(&activity, 100, |_| moving.read(1000)).await;
        assert!(actions.iter().all(|next| *next == Next::Open));
    }

    #[tokio::test(start_paused = true)]
    async fn the_receiver_of_blocks_pings_and_the_sender_counts_that_as_an_answer() {
        let activity = Arc::new(Activity::new());
        let (_, after) = run(&activity, 5, |_| activity.read(100_000)).await;
        assert_eq!(after, INTERVAL + 4 * TIMEOUT, "a ping at each look");
        let pinged = |pings: &mut Pings| pings.answer(futures::io::Cursor::new(Vec::new()));
        let (actions, _) = run(&Arc::new(Activity::new()), 100, pinged).await;
        assert!(actions.iter().all(|next| *next == Next::Open));
    }

    #[tokio::test(start_paused = true)]
    async fn small_writes_do_not_prove_liveness() {
        let activity = Arc::new(Activity::new());
        let moving = Arc::clone(&activity);
        let (actions, _) = run(&activity, 100, |_| moving.written(1000)).await;
        assert_eq!(actions.last(), Some(&Next::Dead));
    }
}
