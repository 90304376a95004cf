//! One WebSocket connection, dialled or accepted, and its frames.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use peerglass_core::internal::backoff;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, interval, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, accept_async_with_config};

use super::MAX_LINKS;
use super::covert::record;
use super::dial::{DialError, Dialler};
use super::slots::Slots;
use crate::transport::Address;
use crate::transports::backpressure::Backpressure;
use crate::transports::queue;
use crate::transports::tcp::Tcp;

/// The size of frames on a slow link: 2 KiB of a message, and headers. A frame in transmission
/// cannot be preempted, and one of this size takes a quarter of a second at 64 kbit/s.
pub(super) const SHORT_FRAME: usize = 3 << 10;
/// The bytes that are collected for one write, if more frames are waiting.
const WRITE_BUFFER: usize = 2 << 10;
/// Maximum size of one read. tungstenite zeroes this many bytes at every poll, by default 128 KiB.
const READ_BUFFER: usize = 16 << 10;
/// Maximum number of frames that wait for one link, while another link has capacity and therefore
/// no back-pressure applies.
const QUEUE: usize = 32 << 10;
/// Maximum size of a frame, in bytes.
pub(super) const MAX_FRAME: usize = 64 << 10;
/// The timeout for opening a link.
pub(super) const DIAL_TIMEOUT: Duration = Duration::from_secs(15);
/// The first and the longest delay before a broken link is redialled.
const REDIAL_DELAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(60)];
/// The time for which a broken link is redialled.
pub(super) const REDIAL_PERIOD: Duration = Duration::from_secs(24 * 3600);
/// The time for which a link that was never open is retried. After that, the next frame for its
/// address starts a new link.
pub(super) const FIRST_DIAL_PERIOD: Duration = Duration::from_secs(60);
/// The interval between pings.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// The timeout of a read or write, after which a link counts as dead.
const IO_TIMEOUT: Duration = Duration::from_secs(55);
/// The answer of a listener that has no free slot.
pub(super) const FULL: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n";

/// An event of a link.
#[derive(Debug)]
pub(super) enum LinkEvent {
    /// An inbound connection was accepted.
    Accepted(Address, queue::Sender),
    /// The link is connected.
    Open(Address),
    Frame(Address, Bytes),
    /// Dialling failed. `Lost` or `Ended` follows.
    Failed(Address, DialError),
    /// The link is disconnected, and may reconnect.
    Lost(Address),
    /// The link has ended, and is not redialled automatically.
    Ended(Address),
}

/// The state that the tasks of all links share with the transport.
#[derive(Clone, Debug)]
pub(super) struct Shared {
    pub(super) event_sender: mpsc::Sender<LinkEvent>,
    /// Wakes the driver when a full queue has room again.
    pub(super) backpressure: Backpressure,
    /// The limit on open connections.
    pub(super) slots: Slots,
}

impl Shared {
    /// Creates the queue of a link. For a covert link it has room for at least a full record,
    /// because shorter records are padded.
    pub(super) fn queue(&self, is_covert: bool) -> (queue::Sender, queue::Receiver) {
        let min_bytes = if is_covert {
            record::CAPACITY
        } else {
            WRITE_BUFFER
        };
        queue::channel(QUEUE, min_bytes, &self.backpressure)
    }
}

pub(super) fn limits() -> WebSocketConfig {
    let limits = WebSocketConfig::default();
    limits
        .read_buffer_size(READ_BUFFER)
        .write_buffer_size(WRITE_BUFFER)
        .max_message_size(Some(MAX_FRAME))
        .max_frame_size(Some(MAX_FRAME))
}

/// Accepts links until the transport is dropped.
pub(super) async fn accept(listener: Weak<TcpListener>, shared: Shared) {
    let mut number = 0u64;
    let permits = Arc::new(Semaphore::new(MAX_LINKS));
    while let Some((stream, from, permit)) = next_stream(&listener, &permits, &shared).await {
        let Some(slot) = shared.slots.take() else {
            // A refused client can report the reason; one left in the accept backlog cannot.
            tokio::spawn(refuse(stream, permit));
            continue;
        };
        number += 1;
        let shared = shared.clone();
        let address = Address::from(format!("{from}#{number}"));
        tokio::spawn(async move {
            let _permits = (permit, slot);
            let event_sender = &shared.event_sender;
            let accepting = accept_async_with_config(Tcp::new(stream), Some(limits()));
            let Ok(Ok(link)) = timeout(DIAL_TIMEOUT, accepting).await else {
                return;
            };
            let (frames, mut out) = shared.queue(false);
            let event = LinkEvent::Accepted(Arc::clone(&address), frames);
            if event_sender.send(event).await.is_ok() {
                pump_frames(link, &address, None, &mut out, &shared).await;
                // If the transport was dropped, the report is not needed.
                let _ = event_sender.send(LinkEvent::Ended(address)).await;
            }
        });
    }
}

/// Waits for a permit and then for a connection. `None`: the transport is gone.
pub(super) async fn next_stream(
    listener: &Weak<TcpListener>,
    permits: &Arc<Semaphore>,
    shared: &Shared,
) -> Option<(TcpStream, SocketAddr, OwnedSemaphorePermit)> {
    let next = async {
        let permit = Arc::clone(permits).acquire_owned().await.ok()?;
        loop {
            let accepted = poll_fn(|cx| {
                let listener = listener.upgrade();
                listener.map_or(Poll::Pending, |it| it.poll_accept(cx))
            });
            match accepted.await {
                Ok((stream, from)) => return Some((stream, from, permit)),
                // For example, out of file descriptors: some may be free later.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    };
    tokio::select! {
        next = next => next,
        () = shared.event_sender.closed() => None,
    }
}

/// Answers a connection beyond the limit with 503, after its request: closing with unread bytes
/// would reset the connection and lose the answer.
async fn refuse(mut stream: TcpStream, _permit: OwnedSemaphorePermit) {
    let answer = async {
        let _ = stream.read(&mut [0; 2048]).await?;
        stream.write_all(FULL).await
    };
    // The client fails either way.
    let _ = timeout(Duration::from_secs(1), answer).await;
}

/// Dials an address and carries its frames. Redials when the dial fails or the link breaks.
pub(super) async fn keep_connected(
    dialler: Dialler,
    address: Address,
    mut out: queue::Receiver,
    shared: Shared,
) {
    let event_sender = &shared.event_sender;
    let mut first = None;
    let mut retries = 0;
    let mut until = Instant::now() + FIRST_DIAL_PERIOD;
    loop {
        let dialled = timeout(DIAL_TIMEOUT, async {
            let slot = shared.slots.take().ok_or(DialError::Limit)?;
            Ok((dialler.connect(&address).await?, slot))
        });
        let dialled = dialled.await;
        match dialled.unwrap_or(Err(DialError::Timeout(DIAL_TIMEOUT.as_secs()))) {
            Ok((link, _slot)) => {
                if event_sender
                    .send(LinkEvent::Open(Arc::clone(&address)))
                    .await
                    .is_err()
                {
                    return;
                }
                pump_frames(link, &address, first.take(), &mut out, &shared).await;
                (retries, until) = (0, Instant::now() + REDIAL_PERIOD);
            }
            // If the transport was dropped, the next report ends this task.
            Err(why) => drop(
                event_sender
                    .send(LinkEvent::Failed(Arc::clone(&address), why))
                    .await,
            ),
        }
        // Discard the frames queued for the failed connection: the layer above retransmits.
        while out.try_recv().is_some() {}
        if Instant::now() >= until || out.is_closed() {
            // If the transport was dropped, the report is not needed.
            let _ = event_sender.send(LinkEvent::Ended(address)).await;
            return;
        }
        if event_sender
            .send(LinkEvent::Lost(Arc::clone(&address)))
            .await
            .is_err()
        {
            return;
        }
        let wait = backoff::delay(REDIAL_DELAYS[0], retries, REDIAL_DELAYS[1]);
        retries = retries.saturating_add(1);
        first = tokio::select! {
            () = tokio::time::sleep(wait) => None,
            frame = out.recv() => match frame {
                Some(frame) => Some(frame),
                None => return,
            },
        };
    }
}

/// Carries frames over an open link until it is closed or dead. Reading and writing run
/// concurrently, because two peers that each wait for the other to read would deadlock.
async fn pump_frames<S: AsyncRead + AsyncWrite + Unpin>(
    link: WebSocketStream<S>,
    address: &Address,
    mut first: Option<Vec<u8>>,
    out: &mut queue::Receiver,
    Shared { event_sender, .. }: &Shared,
) {
    let (mut sink, mut stream) = link.split();
    let write = async {
        let mut ping = interval(PING_INTERVAL);
        loop {
            let message = match first.take() {
                Some(frame) => Message::Binary(frame.into()),
                None => tokio::select! {
                    frame = out.recv() => Message::Binary(frame?.into()),
                    _ = ping.tick() => Message::Ping(Bytes::new()),
                },
            };
            let ends_write = out.is_empty() || message.len() >= WRITE_BUFFER;
            let written = async {
                if ends_write {
                    sink.send(message).await
                } else {
                    sink.feed(message).await
                }
            };
            // A peer that reads nothing would otherwise exert back-pressure for ever.
            if !matches!(timeout(IO_TIMEOUT, written).await, Ok(Ok(()))) {
                return Some(());
            }
        }
    };
    let read = async {
        while let Ok(Some(Ok(message))) = timeout(IO_TIMEOUT, stream.next()).await {
            if let Message::Binary(frame) = message
                && event_sender
                    .send(LinkEvent::Frame(Arc::clone(address), frame))
                    .await
                    .is_err()
            {
                break;
            }
        }
    };
    tokio::select! {
        // The link is closed whatever the cause.
        _ = write => {}
        () = read => {}
    }
    // The close frame is sent on a best-effort basis.
    let _ = timeout(Duration::from_secs(1), sink.close()).await;
}
