//! Runs the handshake and a [`Session`] on a socket, for the client and the listener alike.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::SplitStream;
use futures::{SinkExt, StreamExt};
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};

use super::super::link::{LinkEvent, Shared, limits};
use super::noise::{Cipher, Handshake};
use super::session::Session;
use crate::transport::Address;
use crate::transports::queue;
use crate::transports::tcp::Tcp;

/// The time for which a session keeps its frames without a connection. Later they would be stale.
pub(super) const RESUME_TIMEOUT: Duration = Duration::from_secs(60);
/// Bounds of the random interval between keepalives. Web servers close a connection that is idle
/// for a minute.
const KEEPALIVE: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(30)];
/// The silence after which a connection counts as broken.
const IDLE_TIMEOUT: Duration = Duration::from_secs(70);
/// The timeout for flushing the queued frames after the transport is dropped.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of an HTTP request or response before its body, in bytes.
const MAX_HEAD_LEN: usize = 16 << 10;

pub(super) type Stream = MaybeTlsStream<Tcp>;
type Socket = WebSocketStream<Stream>;

/// A WebSocket whose other end has proved its key.
pub(super) struct Connection {
    socket: Socket,
    cipher: Cipher,
}

/// A session, with its queues from and to the transport.
pub(super) struct Link {
    pub(super) session: Session,
    pub(super) address: Address,
    pub(super) out: queue::Receiver,
    pub(super) shared: Shared,
    /// The file whose deletion ends the link: the listener's grant, or the user's line.
    pub(super) grant: Option<PathBuf>,
}

/// Reads an HTTP request or response. Nothing follows it until this side has answered.
pub(super) async fn read_head(stream: &mut Stream) -> io::Result<Vec<u8>> {
    let mut head = Vec::with_capacity(1_024);
    let mut searched = 0;
    while !head[searched..].windows(4).any(|end| end == b"\r\n\r\n") {
        searched = head.len().saturating_sub(3);
        if head.len() >= MAX_HEAD_LEN || stream.read_buf(&mut head).await? == 0 {
            return Err(io::Error::other("the HTTP header is cut short or too long"));
        }
    }
    Ok(head)
}

impl Connection {
    /// Runs the Noise handshake on a stream that was just upgraded.
    pub(super) async fn open(stream: Stream, role: Role, mut noise: Handshake) -> Option<Self> {
        let mut socket = WebSocketStream::from_raw_socket(stream, role, Some(limits())).await;
        while !noise.is_finished() {
            if noise.is_my_turn() {
                let message = noise.write(random() as usize)?;
                socket.send(Message::Binary(message.into())).await.ok()?;
            } else {
                noise.read(&next_binary(&mut socket).await?)?;
            }
        }
        let cipher = noise.finish()?;
        Some(Self { socket, cipher })
    }
}

impl Link {
    /// Reports an event to the transport. Returns `None` if the transport was dropped.
    pub(super) async fn report(&self, event: fn(Address) -> LinkEvent) -> Option<()> {
        let event = event(Arc::clone(&self.address));
        self.shared.event_sender.send(event).await.ok()
    }

    /// Moves queued frames into the session, for as long as `has_room` returns true.
    pub(super) fn fill(&mut self, has_room: fn(&Session) -> bool) {
        while has_room(&self.session)
            && let Some(frame) = self.out.try_recv()
        {
            self.session.push_frame(&frame);
        }
    }

    /// Carries frames until the connection ends. Cancelling this loses no frame.
    pub(super) async fn pump_frames(&mut self, Connection { socket, mut cipher }: Connection) {
        self.session.reconnect();
        let (mut sink, stream) = socket.split();
        let (records, mut queued) = mpsc::channel(1);
        // Reading must go on while a write is blocked, or both sides could wait for each other.
        let mut write = pin!(async {
            while let Some(record) = queued.recv().await {
                sink.send(Message::Binary(record)).await.ok()?;
            }
            sink.close().await.ok()
        });
        let ended = tokio::select! {
            _ = &mut write => None,
            ended = self.exchange(stream, &records, &mut cipher) => ended,
        };
        if ended.is_some() {
            let flush = self.flush(records, &mut cipher);
            // The peer is stopping, and could not act on a failure.
            let _ = timeout(CLOSE_TIMEOUT, async { tokio::join!(flush, write) }).await;
        }
    }

    /// Returns `None` when the connection is unusable, and `Some` when the transport is gone.
    async fn exchange(
        &mut self,
        mut stream: SplitStream<Socket>,
        records: &mpsc::Sender<Bytes>,
        cipher: &mut Cipher,
    ) -> Option<()> {
        let event_sender = self.shared.event_sender.clone();
        let next_keepalive = || Instant::now() + jitter(KEEPALIVE[0], KEEPALIVE[1]);
        let mut keepalive = next_keepalive();
        let mut idle_deadline = Instant::now() + IDLE_TIMEOUT;
        loop {
            tokio::select! {
                Some(frame) = self.out.recv(), if self.session.wants_frame() => {
                    self.session.push_frame(&frame);
                }
                Ok(permit) = records.reserve(), if self.session.has_record() => {
                    self.check_access()?;
                    self.fill(Session::wants_frame);
                    permit.send(cipher.encrypt(&self.session.pop_record())?.into());
                    keepalive = next_keepalive();
                }
                message = next_binary(&mut stream), if !self.session.has_frame() => {
                    self.check_access()?;
                    self.session.push_record(&cipher.decrypt(&message?)?)?;
                    // A peer that acknowledges nothing must not exert back-pressure for ever.
                    if self.session.has_room() {
                        idle_deadline = Instant::now() + IDLE_TIMEOUT;
                    }
                }
                Ok(permit) = event_sender.reserve(), if self.session.has_frame() => {
                    permit.send(LinkEvent::Frame(Arc::clone(&self.address), self.session.pop_frame()?));
                }
                () = sleep_until(keepalive.min(idle_deadline)) => {
                    if idle_deadline <= keepalive {
                        return None;
                    }
                    self.session.keep_alive();
                    keepalive = next_keepalive();
                }
                () = event_sender.closed() => return Some(()),
            }
        }
    }

    /// Sends the frames that were queued when the transport was dropped.
    async fn flush(&mut self, records: mpsc::Sender<Bytes>, cipher: &mut Cipher) -> Option<()> {
        self.check_access()?;
        self.fill(Session::has_room);
        while self.session.has_record() {
            let record = cipher.encrypt(&self.session.pop_record())?;
            records.send(record.into()).await.ok()?;
        }
        Some(())
    }

    /// Returns `None` if access was revoked. This costs one `stat` for each record, and makes a
    /// revocation by any process immediate.
    fn check_access(&self) -> Option<()> {
        let is_granted = self.grant.as_ref().is_none_or(|file| file.exists());
        is_granted.then_some(())
    }
}

/// Returns the next binary message, or `None` at the end. Proxies may add pings.
async fn next_binary<E>(
    stream: &mut (impl futures::Stream<Item = Result<Message, E>> + Unpin),
) -> Option<Bytes> {
    loop {
        if let Message::Binary(message) = stream.next().await?.ok()? {
            return Some(message);
        }
    }
}

pub(super) fn new_session() -> Session {
    Session::new(random().max(1))
}

/// Returns a random duration between the two.
pub(super) fn jitter(from: Duration, to: Duration) -> Duration {
    peerglass_core::Rng::new(random()).duration(from, to)
}

/// Returns an unpredictable number. It is not meant for key material.
fn random() -> u64 {
    RandomState::new().hash_one(())
}
