//! [`MockTransport`]: an in-process transport that records what is sent.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::transports::{Hub, Plug};
use crate::{Address, Signal, Tier, Transport, TransportInfo};

/// A transport named `mock` that records the frames it is given. Clones are handles to the same
/// one: give one to the peer, and keep one for the test.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::Settings;
/// use peerglass_net::testing::MockTransport;
///
/// let (mock, folder) = (MockTransport::default(), tempfile::tempdir()?);
/// let alice = Settings::new(folder.path().join("a.db")).carrier(mock.clone()).start().await?;
/// let bob = Settings::new(folder.path().join("b.db")).carrier(mock.peer()).start().await?;
/// bob.add(alice.card());
/// alice.send(alice.add(bob.card()), "secret").await?.delivered().await?;
/// assert!(mock.sent().iter().all(|(_, frame)| !frame.windows(6).any(|it| it == b"secret")));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct MockTransport(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    hub: Hub,
    plug: Plug,
    sent: Vec<(Address, Bytes)>,
    injected: VecDeque<Signal>,
    failure: Option<String>,
    waker: Option<Waker>,
}

impl Default for MockTransport {
    fn default() -> Self {
        Self::on(Hub::like(TransportInfo::new("mock", Tier::Direct)))
    }
}

impl MockTransport {
    fn on(hub: Hub) -> Self {
        Self(Arc::new(Mutex::new(State {
            plug: hub.plug(),
            hub,
            sent: Vec::new(),
            injected: VecDeque::new(),
            failure: None,
            waker: None,
        })))
    }

    /// Creates a transport for another peer, which is connected to this one and its other peers.
    #[must_use]
    pub fn peer(&self) -> Self {
        Self::on(self.lock().hub.clone())
    }

    /// Returns the address and the bytes of each frame that was accepted so far.
    #[must_use]
    pub fn sent(&self) -> Vec<(Address, Bytes)> {
        self.lock().sent.clone()
    }

    /// Makes the transport report `signal`, such as a frame or a lost address.
    pub fn inject(&self, signal: Signal) {
        let mut state = self.lock();
        state.injected.push_back(signal);
        let waker = state.waker.take();
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }

    /// Makes every send fail with this reason, or succeed again with `None`.
    pub fn set_failure(&self, reason: Option<&str>) {
        self.lock().failure = reason.map(str::to_owned);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transport for MockTransport {
    fn about(&self) -> TransportInfo {
        self.lock().plug.about()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        let mut state = self.lock();
        state.waker = Some(cx.waker().clone());
        match state.injected.pop_front() {
            Some(signal) => Poll::Ready(signal),
            None => state.plug.poll(cx),
        }
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let mut state = self.lock();
        if let Some(reason) = &state.failure {
            return Err(reason.clone());
        }
        state.plug.send(to, frame.clone())?;
        state.sent.push((Arc::clone(to), frame.into()));
        Ok(())
    }
}
