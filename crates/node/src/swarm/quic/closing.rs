//! Closing a connection so that the peer learns of it, and why.
//!
//! A TCP peer that has exited refuses the next connection at once. Over UDP it is only silent, so
//! its peers would wait for an idle timeout and then for a handshake timeout. A node that stops
//! therefore waits for its CONNECTION_CLOSE to be sent, with an error code that signals the
//! shutdown.

use std::io;
use std::iter::successors;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quinn::{ConnectionError, VarInt};
use tokio::time::{sleep, timeout};

use super::congestion::remove_window_limit;

/// libp2p's error code for a node that shuts down.
const SHUTDOWN: VarInt = VarInt::from_u32(0x1006);
/// The minimum and maximum timeout for CONNECTION_CLOSE to be sent, or to be answered.
const WAIT: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];
/// The polling interval for a closing connection. quinn has no event for either condition.
const POLL: Duration = Duration::from_millis(1);

/// A flag that is set when this node shuts down. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shutdown(Arc<AtomicBool>);

impl Shutdown {
    /// Makes all further closes carry the shutdown code.
    pub(crate) fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Returns whether a connection has ended because the other node shuts down.
    pub(crate) fn is_cause_of(error: &libp2p::swarm::ConnectionError) -> bool {
        let libp2p::swarm::ConnectionError::IO(error) = error else {
            return false;
        };
        // libp2p wraps the error once for each box around the muxer.
        let wrappers = successors(Some(error), |it| it.get_ref()?.downcast_ref::<io::Error>());
        let error = wrappers.last().and_then(|it| it.get_ref()?.downcast_ref());
        matches!(error, Some(ConnectionError::ApplicationClosed(it)) if it.error_code == SHUTDOWN)
    }
}

/// Closes a connection, and waits until the peer is likely to know.
///
/// Behind bulk data, CONNECTION_CLOSE may be lost in a full queue. quinn repeats it for each packet
/// that still arrives (RFC 9000, section 10.2.1), so such a connection waits for the peer's close.
pub(super) async fn close(quic: quinn::Connection, shutdown: Shutdown) {
    if quic.close_reason().is_some() {
        return;
    }
    let code = match shutdown.0.load(Ordering::Relaxed) {
        true => SHUTDOWN,
        false => VarInt::default(),
    };
    let sent = quic.stats().udp_tx.datagrams;
    quic.close(code, &[]);
    // A full congestion window would hold CONNECTION_CLOSE back, so remove that limit.
    let is_busy = remove_window_limit(&quic);
    // Wakes quinn's task, which may have seen the old window.
    quic.close(code, &[]);
    let is_done = || match is_busy {
        true => quic.stats().frame_rx.connection_close > 0,
        false => quic.stats().udp_tx.datagrams > sent,
    };
    let waiting = async {
        tokio::task::yield_now().await;
        while !is_done() {
            sleep(POLL).await;
        }
    };
    // The peer may be gone, and need not answer a close.
    let _ = timeout((3 * quic.rtt()).clamp(WAIT[0], WAIT[1]), waiting).await;
}
