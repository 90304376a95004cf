//! Connections to peers. Each frame has a two-byte, big-endian length prefix.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::socket::{Socket, Stream};
use super::{Report, socks};
use crate::failure::DialFailure;
use crate::transport::Address;
use crate::transports::queue;
use crate::transports::tcp::Tcp;

/// The largest frame, in bytes. Larger ones would hold up urgent messages on a slow circuit.
pub(super) const MAX_FRAME: usize = 8 << 10;
/// The timeout of a dial or a write. Tor gives up on a dial after two minutes itself.
const TIMEOUT: Duration = Duration::from_secs(130);
/// A link is closed after this long without a frame. Peers announce themselves every minute.
const IDLE: Duration = Duration::from_secs(300);
/// The pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) enum Event {
    Connected,
    Frame(Bytes),
    /// The link has ended, with the reason if it was never connected.
    Closed(Option<DialFailure>),
}

/// The frames that a link has to send.
pub(super) type Queue = queue::Receiver;

/// The task that runs one link, and reports to the transport.
pub(super) struct LinkTask {
    pub(super) address: Address,
    pub(super) number: u64,
    pub(super) reports: mpsc::Sender<Report>,
}

/// Accepts inbound connections from tor, and passes them to the transport.
pub(super) async fn accept(listener: TcpListener, reports: mpsc::Sender<Report>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(reports.send(Report::Accepted(stream)).await),
            Err(_) => sleep(ACCEPT_PAUSE).await,
        }
    }
}

impl LinkTask {
    pub(super) async fn dial(self, socks: Socket, user: Arc<str>, queue: Queue) {
        let dialled = tokio::select! {
            dialled = timeout(TIMEOUT, socks::connect(&socks, &user, &self.address)) => dialled,
            () = self.reports.closed() => return,
        };
        let late = |_| Err(("timeout", "tor did not answer: read its log".to_owned()));
        match dialled.unwrap_or_else(late) {
            Ok(stream) => {
                self.report(Event::Connected).await;
                self.run(stream, queue).await;
            }
            Err((cause, why)) => {
                let failure = DialFailure::new(Arc::clone(&self.address), cause, why);
                self.report(Event::Closed(Some(failure))).await;
            }
        }
    }

    pub(super) async fn serve(self, stream: TcpStream, queue: Queue) {
        self.run(Box::new(Tcp::new(stream)), queue).await;
    }

    /// Moves frames until the connection ends. When the transport is dropped, the frames that it
    /// has accepted are still written.
    async fn run(self, stream: Stream, mut queue: Queue) {
        let (reader, mut writer) = tokio::io::split(stream);
        let read = async {
            let mut reader = BufReader::new(reader);
            while let Ok(Ok(frame)) = timeout(IDLE, read_frame(&mut reader)).await {
                self.report(Event::Frame(frame)).await;
            }
        };
        let write = async {
            while let Some(frame) = queue.recv().await {
                let Ok(Ok(())) = timeout(TIMEOUT, writer.write_all(&encode(&frame))).await else {
                    return;
                };
            }
        };
        tokio::select! {
            () = read => {}
            () = write => {}
        }
        self.report(Event::Closed(None)).await;
    }

    async fn report(&self, event: Event) {
        let report = Report::Link(Arc::clone(&self.address), self.number, event);
        // The transport may have been dropped.
        let _ = self.reports.send(report).await;
    }
}

pub(super) fn encode(frame: &[u8]) -> Vec<u8> {
    [&(frame.len() as u16).to_be_bytes(), frame].concat()
}

pub(super) async fn read_frame(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let length = usize::from(from.read_u16().await?);
    if length > MAX_FRAME {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut frame = vec![0; length];
    from.read_exact(&mut frame).await?;
    Ok(frame.into())
}
