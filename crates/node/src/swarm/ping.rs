//! Pings: answers those of the remote, and notices when it is gone.
//!
//! A machine that is switched off, or changes its network, closes nothing. The system gives up a
//! TCP connection only after a quarter of an hour, and all that is said on it until then is lost.
//! So a quiet connection is asked for a sign of life:
//!
//! ```text
//!   quiet for 15 s ──▶ ping ──▶ answered within 10 s ──▶ quiet …
//!      ▲                 │ no
//!      └── bytes moved ──┤
//!                        └──▶ ping again ──▶ not answered either: the connection is closed
//! ```
//!
//! When the same peer comes on another connection, it may have been killed and started again: then
//! the older ones are asked at once, and an answer may take 1.5 s.
//!
//! Who receives blocks pings too. On a slow link the sender's own pings wait behind them, and it
//! would hear nothing for minutes.
//!
//! What counts as an answer: the same bytes, any other byte or ping that arrives meanwhile, and "I do
//! not serve ping", which js-libp2p peers may say. (`libp2p-ping` takes that for a reason not to answer
//! the remote's pings any more; hence this module.)
//!
//! The protocol is `/ipfs/ping/1.0.0`: 32 bytes that come back, any number of times on a stream.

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
/// How long a connection may be quiet before the remote is asked.
const QUIET: Duration = Duration::from_secs(15);
/// How long an answer may take.
const ANSWER: Duration = Duration::from_secs(10);
/// The same when the peer has come on another connection.
const HURRIED: Duration = Duration::from_millis(1500);
/// Pings without an answer after which the remote is gone.
const UNANSWERED: u32 = 2;
/// Streams on which the remote may ping at once. js-libp2p opens one for each ping.
const ANSWERING: usize = 8;
/// How long such a stream may be silent.
const IDLE: Duration = Duration::from_secs(120);
/// So many signs of life between two looks are blocks that come in.
const BLOCKS: u64 = 64 << 10;
const LENGTH: usize = 32;

/// What the handler has to do.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Open a stream for a ping, and tell how that went.
    Open,
    /// The remote answered.
    Alive(Duration),
    /// The remote is gone.
    Gone,
}

/// The pings of one connection.
pub(super) struct Pings {
    activity: Arc<Activity>,
    seen: u64,
    /// Whether the remote has pinged since the last look. That is no use of the connection.
    was_pinged: bool,
    /// When to look next: at the end of a quiet time, or of the wait for an answer.
    alarm: Pin<Box<Sleep>>,
    /// How long an answer may take.
    patience: Duration,
    /// Since when an answer is waited for.
    asked: Option<Instant>,
    asking: Option<BoxFuture<'static, io::Result<()>>>,
    unanswered: u32,
    answering: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl Pings {
    pub(super) fn new(activity: Arc<Activity>) -> Self {
        Self {
            activity,
            seen: 0,
            was_pinged: false,
            alarm: Box::pin(sleep(QUIET)),
            patience: ANSWER,
            asked: None,
            asking: None,
            unanswered: 0,
            answering: FuturesUnordered::new(),
        }
    }

    /// The peer has come on another connection: is there anybody on this one?
    pub(super) fn hurry(&mut self) {
        self.rest();
        (self.seen, self.was_pinged) = (self.activity.signs_of_life(), false);
        self.patience = HURRIED;
        self.alarm.as_mut().reset(Instant::now());
    }

    /// The remote opened a stream to ping on.
    pub(super) fn answer<S>(&mut self, stream: S)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        self.was_pinged = true;
        if self.answering.len() < ANSWERING {
            self.answering.push(echo(stream).boxed());
        }
    }

    /// The stream asked for is open.
    pub(super) fn opened<S>(&mut self, stream: S)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        if self.asked.is_some() {
            self.asking = Some(ask(stream).boxed());
        }
    }

    /// The remote does not serve pings: that too is an answer.
    pub(super) fn refused(&mut self) {
        self.asking = Some(std::future::ready(Ok(())).boxed());
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Next> {
        while let Poll::Ready(Some(())) = self.answering.poll_next_unpin(cx) {}
        if let Some(asking) = &mut self.asking
            && let Poll::Ready(result) = asking.poll_unpin(cx)
        {
            self.asking = None;
            // A stream may end for many reasons. Only silence says something, and the alarm is set.
            if result.is_ok()
                && let Some(asked) = self.asked.take()
            {
                self.rest();
                return Poll::Ready(Next::Alive(asked.elapsed()));
            }
        }
        while self.alarm.as_mut().poll(cx).is_ready() {
            let signs = self.activity.signs_of_life();
            let more = signs - std::mem::replace(&mut self.seen, signs);
            if more > 0 {
                self.rest();
                if more < BLOCKS {
                    continue;
                }
            }
            if std::mem::take(&mut self.was_pinged) {
                self.rest();
            }
            if self.asked.is_some() {
                self.unanswered += 1;
                if self.unanswered >= UNANSWERED {
                    self.rest();
                    return Poll::Ready(Next::Gone);
                }
            }
            self.asking = None;
            self.asked = Some(Instant::now());
            self.alarm.as_mut().reset(Instant::now() + self.patience);
            return Poll::Ready(Next::Open);
        }
        Poll::Pending
    }

    /// All is well: nothing is asked for a while.
    fn rest(&mut self) {
        (self.asked, self.asking, self.unanswered) = (None, None, 0);
        self.patience = ANSWER;
        self.alarm.as_mut().reset(Instant::now() + QUIET);
    }
}

/// Gives back what comes, until nothing does.
async fn echo<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) {
    let mut bytes = [0; LENGTH];
    while let Ok(Ok(())) = timeout(IDLE, stream.read_exact(&mut bytes)).await {
        let answered = async { stream.write_all(&bytes).await.and(stream.flush().await) };
        if !matches!(timeout(ANSWER, answered).await, Ok(Ok(()))) {
            return;
        }
    }
    let _ = timeout(ANSWER, stream.close()).await;
}

/// One ping on a fresh stream.
async fn ask<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) -> io::Result<()> {
    // Any bytes do, as long as they differ from those of the ping before.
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

    /// Runs the pings of a remote until it counts as gone, or answered `most` times.
    async fn run(
        activity: &Arc<Activity>,
        most: usize,
        mut on_ping: impl FnMut(&mut Pings),
    ) -> (Vec<Next>, Duration) {
        let (began, mut pings) = (Instant::now(), Pings::new(Arc::clone(activity)));
        let mut told = Vec::new();
        loop {
            let next = poll_fn(|cx| pings.poll(cx)).await;
            if next == Next::Open {
                on_ping(&mut pings);
            }
            let over = next == Next::Gone || told.len() + 1 == most;
            told.push(next);
            if over {
                return (told, began.elapsed());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_remote_that_is_silent_is_gone_within_a_minute() {
        let (told, after) = run(&Arc::new(Activity::new()), 100, |_| {}).await;
        assert_eq!(told, [Next::Open, Next::Open, Next::Gone]);
        assert!(after < Duration::from_secs(60), "{after:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_came_back_on_another_connection_is_soon_gone_from_this_one() {
        let (began, mut pings) = (Instant::now(), Pings::new(Arc::new(Activity::new())));
        pings.hurry();
        let mut told = Vec::new();
        while told.last() != Some(&Next::Gone) {
            told.push(poll_fn(|cx| pings.poll(cx)).await);
        }
        assert_eq!(told, [Next::Open, Next::Open, Next::Gone]);
        assert_eq!(began.elapsed(), 2 * HURRIED);
    }

    #[tokio::test(start_paused = true)]
    async fn a_remote_that_does_not_serve_pings_is_alive() {
        let (told, _) = run(&Arc::new(Activity::new()), 100, Pings::refused).await;
        assert!(told.iter().all(|next| *next != Next::Gone), "{told:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn while_bytes_arrive_a_slow_pong_does_no_harm() {
        let activity = Arc::new(Activity::new());
        let moving = Arc::clone(&activity);
        let (told, _) = run(&activity, 100, |_| moving.read(1000)).await;
        assert!(told.iter().all(|next| *next == Next::Open));
    }

    #[tokio::test(start_paused = true)]
    async fn who_receives_blocks_pings_and_its_sender_takes_that_for_an_answer() {
        let activity = Arc::new(Activity::new());
        let (_, after) = run(&activity, 5, |_| activity.read(100_000)).await;
        assert_eq!(after, QUIET + 4 * ANSWER, "a ping at each look");
        let pinged = |pings: &mut Pings| pings.answer(futures::io::Cursor::new(Vec::new()));
        let (told, _) = run(&Arc::new(Activity::new()), 100, pinged).await;
        assert!(told.iter().all(|next| *next == Next::Open));
    }

    #[tokio::test(start_paused = true)]
    async fn writing_a_little_into_the_void_is_no_sign_of_life() {
        let activity = Arc::new(Activity::new());
        let moving = Arc::clone(&activity);
        let (told, _) = run(&activity, 100, |_| moving.written(1000)).await;
        assert_eq!(told.last(), Some(&Next::Gone));
    }
}
