//! The HTTP server of a link: admission, connection limits and timeouts. A request without the
//! token gets an empty 404.
//!
//! Each connection carries one request. A browser sends no receipt, but if it gives up, its OS
//! resets the connection: at once if there are unread bytes, and otherwise when more arrive. So a
//! download counts as complete only if both sides close the connection gracefully.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use peerglass_node::internal::interfaces::ipv4_networks;
use peerglass_node::scope::is_global;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::listener::{Listener, Token};
use super::response::{Response, empty, protect};

/// The maximum number of connections in total (further ones wait), and from one address.
const CONNECTIONS: usize = 256;
const PER_ADDRESS: usize = 16;
/// The timeout for reading a request, and its maximum size.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_BYTES: usize = 128 << 10;
/// The idle timeout of a browser's connection. Some browsers stall while they ask where to save a
/// file.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// The maximum wait for a connection reset.
const RESET_WAIT: Duration = Duration::from_secs(2);
/// The time limit for draining a refused upload. Closing before its end resets the connection,
/// which can keep the browser from showing the refusal.
const LINGER: Duration = Duration::from_secs(2);
/// The interval between polls of a socket.
const POLL: Duration = Duration::from_millis(20);

/// A response, and what to call once the browser has read all of it.
pub(super) type Answer = (Response, Option<Box<dyn Fn() + Send + Sync>>);

/// The request handler of a link.
pub(super) trait Handler: Send + Sync + 'static {
    /// Answers a request that has the token. `segments` are the rest of its path, decoded.
    fn answer(
        self: &Arc<Self>,
        browser: IpAddr,
        segments: Vec<String>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Answer> + Send;
}

/// Accepts connections until the link is `closed`, which ends them too.
pub(super) async fn serve(
    listener: &Listener,
    handler: &Arc<impl Handler>,
    closed: impl Future<Output = ()>,
) {
    let mut tasks = JoinSet::new();
    let mut owners = BTreeMap::new();
    let mut closed = pin!(closed);
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut closed => return tasks.shutdown().await,
            Some(ended) = tasks.join_next_with_id() => {
                owners.remove(&ended.map_or_else(|panic| panic.id(), |(id, ())| id));
                continue;
            }
            accepted = listener.socket.accept(), if owners.len() < CONNECTIONS => accepted,
        };
        let Ok((stream, from)) = accepted else {
            // File descriptors have run out; wait for other connections to end.
            sleep(POLL).await;
            continue;
        };
        let ip = from.ip();
        if owners.values().filter(|it| **it == ip).count() < PER_ADDRESS
            && is_on_lan(ip, listener.address.ip())
        {
            let connection =
                serve_connection(stream, ip, listener.token.clone(), Arc::clone(handler));
            owners.insert(tasks.spawn(connection).id(), ip);
        }
    }
}

/// Returns whether `ip` is private, or in the same network as `own`. A machine with a public
/// address is reachable from the Internet, but a link is only for the LAN.
fn is_on_lan(ip: IpAddr, own: IpAddr) -> bool {
    match (ip, own) {
        _ if !is_global(ip) => true,
        (IpAddr::V4(ip), IpAddr::V4(own)) => {
            let mut networks = ipv4_networks().unwrap_or_default().into_iter();
            networks.any(|(at, mask)| at == own && at & mask == ip & mask)
        }
        (IpAddr::V6(ip), IpAddr::V6(own)) => ip.segments()[..4] == own.segments()[..4],
        _ => false,
    }
}

async fn serve_connection(
    stream: TcpStream,
    from: IpAddr,
    token: Token,
    handler: Arc<impl Handler>,
) {
    let mut stream = WriteTimeout::new(stream);
    let after_response = OnceLock::new();
    let service = service_fn(|request: Request<Incoming>| async {
        let has_body = !request.body().is_end_stream();
        let (response, confirm) = answer(&token, &handler, from, request).await;
        after_response.get_or_init(|| (confirm, has_body));
        Ok::<_, Infallible>(response)
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT)
        .max_buf_size(REQUEST_BYTES)
        .keep_alive(false)
        .serve_connection(TokioIo::new(&mut stream), service);
    let is_served = served.await.is_ok();
    let mut stream = stream.stream;
    let Some((confirm, has_body)) = after_response.get().filter(|_| is_served) else {
        return;
    };
    if *has_body && confirm.is_none() {
        let mut sink = tokio::io::sink();
        drop(timeout(LINGER, tokio::io::copy(&mut stream, &mut sink)).await);
    } else if let Some(confirm) = confirm
        && timeout(STALL_TIMEOUT, closes_gracefully(stream)).await == Ok(true)
    {
        confirm();
    }
}

async fn answer(
    token: &Token,
    handler: &Arc<impl Handler>,
    browser: IpAddr,
    request: Request<Incoming>,
) -> Answer {
    let mut segments = request.uri().path().split('/').filter(|it| !it.is_empty());
    if !segments.next().is_some_and(|first| token.is(first)) {
        return (empty(StatusCode::NOT_FOUND), None);
    }
    let decode = |name| percent_decode_str(name).decode_utf8_lossy().into_owned();
    let segments = segments.map(decode).collect();
    let (mut response, confirm) = handler.answer(browser, segments, request).await;
    protect(&mut response);
    (response, confirm)
}

/// Waits until the browser has closed `stream` and its OS has acknowledged all data. Returns
/// whether the close was graceful.
async fn closes_gracefully(mut stream: TcpStream) -> bool {
    if !matches!(stream.read(&mut [0]).await, Ok(0)) {
        return false;
    }
    let closed = Instant::now();
    // `peer_addr` fails only once the connection is fully closed. On Windows it keeps working, so
    // wait a fixed time for a reset instead.
    while stream.peer_addr().is_ok() && !(cfg!(windows) && closed.elapsed() >= RESET_WAIT) {
        sleep(POLL).await;
    }
    matches!(stream.take_error(), Ok(None))
}

/// A stream whose writes fail after [`STALL_TIMEOUT`] without progress.
struct WriteTimeout<S> {
    stream: S,
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<S> WriteTimeout<S> {
    fn new(stream: S) -> Self {
        let deadline = None;
        Self { stream, deadline }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(cx, bytes) {
            self.deadline = None;
            return Poll::Ready(written);
        }
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(sleep(STALL_TIMEOUT)));
        ready!(deadline.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_is_served_and_one_that_stops_is_not() {
        let (ours, mut theirs) = tokio::io::duplex(1);
        let mut ours = WriteTimeout::new(ours);
        let slowly = async {
            for _ in 0..3 {
                sleep(STALL_TIMEOUT - Duration::from_secs(1)).await;
                theirs.read_u8().await.unwrap();
            }
        };
        tokio::join!(ours.write_all(b"1234"), slowly).0.unwrap();
        let error = ours.write_all(b"5").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn a_public_address_of_another_network_is_refused() {
        for (ip, own, expected) in [
            ("10.9.0.1", "192.168.1.2", true),
            ("11.0.0.1", "127.0.0.1", false),
            ("2a00:0:0:1::5", "2a00:0:0:1::1", true),
            ("2a00:0:0:2::1", "2a00:0:0:1::1", false),
        ] {
            let found = is_on_lan(ip.parse().unwrap(), own.parse().unwrap());
            assert_eq!(found, expected, "{ip}");
        }
    }
}
