//! The adapter between a Python `Transport` and the [`Transport`] trait.
//!
//! ```text
//!   driver ── send ──▶ outgoing ── next ──▶ asyncio ──▶ Transport.send
//!   driver ◀── poll ── signals ◀─────────── Transport.received, lost, …
//! ```
//!
//! The two sides share only queues. The driver never takes the GIL, and no Python code runs under
//! the lock, so a slow or broken transport cannot stall the peer.
//!
//! `TransportInfo` holds a transport's properties: its `Tier` (direct, relayed, or slow like a
//! mixnet), its maximum frame size, its `typical` round-trip time, and the timeout for a first
//! response (`patience`). A `Signal` is an event for the driver. `Hints` are this peer's own
//! addresses, and `Places` those to which it sends announcements.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::task::AtomicWaker;
use peerglass_net::{Address, DialFailure, Signal, Tier, Transport, TransportInfo};
use pyo3::prelude::*;

use crate::call::{Call, Done, Executor};
use crate::error::PeerglassError;
use crate::net::seconds;

/// The number of unsent frames from which the transport exerts back-pressure.
const BACKLOG: usize = 32;
/// The backlog limit of the slow tier, where a backlog would delay urgent frames by many seconds.
const SLOW_BACKLOG: usize = 2;
/// The capacity of each queue.
const QUEUE: usize = 4_096;

#[derive(Default)]
struct Queues {
    signals: VecDeque<Signal>,
    failures: BTreeMap<Address, DialFailure>,
    /// The frames that Python has not taken yet, each with its destination address.
    outgoing: Vec<(String, Vec<u8>)>,
    /// The frames in `outgoing`, and those that Python has taken but not yet sent or dropped.
    unsent: usize,
    /// The rate that the transport has reported, in bytes per second.
    rate: Option<u64>,
    /// Whether [`NetLink::transport`] has already created the driver's end.
    is_attached: bool,
}

struct Shared {
    about: TransportInfo,
    is_mesh: bool,
    queues: Mutex<Queues>,
    on_signal: AtomicWaker,
    /// Woken when Python has sent or dropped frames, which lowers `unsent`.
    on_capacity: AtomicWaker,
    on_outgoing: AtomicWaker,
}

impl Shared {
    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Python's end of a custom transport.
#[pyclass(frozen, module = "peerglass._native")]
pub(crate) struct NetLink(Arc<Shared>);

#[pymethods]
impl NetLink {
    #[new]
    fn new(
        name: &str,
        tier: &str,
        is_private: bool,
        is_mesh: bool,
        frame: usize,
        round_trip: f64,
    ) -> PyResult<Self> {
        let tier = match tier {
            "direct" => Tier::Direct,
            "relayed" => Tier::Relayed,
            _ => Tier::Slow,
        };
        let typical = seconds(round_trip, "set the round trip")?;
        let defaults = TransportInfo::new(name, tier);
        let about = TransportInfo {
            is_private,
            frame,
            typical,
            patience: defaults.patience.max(typical.saturating_mul(4)),
            ..defaults
        };
        Ok(Self(Arc::new(Shared {
            about,
            is_mesh,
            queues: Mutex::default(),
            on_signal: AtomicWaker::new(),
            on_capacity: AtomicWaker::new(),
            on_outgoing: AtomicWaker::new(),
        })))
    }

    /// Waits for frames to send, and returns them with their addresses.
    fn next(&self, done: Done) -> PyResult<Call> {
        let shared = Arc::clone(&self.0);
        let frames = poll_fn(move |cx| {
            shared.on_outgoing.register(cx.waker());
            let frames = std::mem::take(&mut shared.queues().outgoing);
            if frames.is_empty() {
                Poll::Pending
            } else {
                Poll::Ready(Ok(frames))
            }
        });
        Executor::Runtime.spawn(done, frames)
    }

    /// Notes that this number of frames was sent or dropped.
    fn finished(&self, frames: usize) {
        let mut queues = self.0.queues();
        queues.unsent = queues.unsent.saturating_sub(frames);
        drop(queues);
        self.0.on_capacity.wake();
    }

    /// Waits until no frame is unsent. For use after the peer has stopped.
    fn flushed(&self, done: Done) -> PyResult<Call> {
        let shared = Arc::clone(&self.0);
        let flushed = poll_fn(move |cx| {
            shared.on_capacity.register(cx.waker());
            match shared.queues().unsent {
                0 => Poll::Ready(Ok(())),
                _ => Poll::Pending,
            }
        });
        Executor::Runtime.spawn(done, flushed)
    }

    fn received(&self, from: &str, frame: &[u8]) {
        // Drop a frame that exceeds the declared maximum size or finds the queue full. Transports
        // are allowed to lose frames.
        if frame.len() <= self.0.about.frame && self.0.queues().signals.len() < QUEUE {
            let from = from.into();
            let frame = Bytes::copy_from_slice(frame);
            self.signal(Signal::Frame { from, frame });
        }
    }

    fn lost(&self, address: &str, reason: Option<String>) {
        let address = Address::from(address);
        let mut queues = self.0.queues();
        if queues.signals.len() >= QUEUE {
            return;
        }
        if let Some(reason) = reason {
            let failure = DialFailure::new(Arc::clone(&address), "connect", reason);
            queues.failures.insert(Arc::clone(&address), failure);
        }
        drop(queues);
        self.signal(Signal::Lost(address));
    }

    fn set_addresses(&self, addresses: Vec<String>) {
        self.signal(Signal::Hints(addresses));
    }

    fn set_neighbors(&self, addresses: Vec<String>) {
        let places = addresses.into_iter().map(Address::from);
        self.signal(Signal::Places(places.collect()));
    }

    fn set_down(&self, reason: String) {
        self.signal(Signal::Down(reason));
    }

    fn set_rate(&self, rate: Option<u64>) {
        self.0.queues().rate = rate;
        self.0.on_signal.wake();
    }
}

impl NetLink {
    /// Returns the driver's end. There is only one.
    pub(crate) fn transport(&self) -> PyResult<impl Transport + use<>> {
        if std::mem::replace(&mut self.0.queues().is_attached, true) {
            let why = "the transport is in use: give each peer its own";
            return Err(PeerglassError::new_err(why));
        }
        Ok(Adapter(Arc::clone(&self.0)))
    }

    fn signal(&self, signal: Signal) {
        self.0.queues().signals.push_back(signal);
        self.0.on_signal.wake();
    }
}

struct Adapter(Arc<Shared>);

impl Transport for Adapter {
    fn about(&self) -> TransportInfo {
        self.0.about.clone()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        self.0.on_signal.register(cx.waker());
        let signal = self.0.queues().signals.pop_front();
        signal.map_or(Poll::Pending, Poll::Ready)
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let mut queues = self.0.queues();
        if queues.unsent >= QUEUE {
            return Err(format!("{QUEUE} frames wait for the transport already"));
        }
        queues.unsent += 1;
        queues.outgoing.push((to.to_string(), frame));
        drop(queues);
        self.0.on_outgoing.wake();
        Ok(())
    }

    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        self.0.queues().failures.remove(address)
    }

    fn rate(&self) -> Option<u64> {
        self.0.queues().rate
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.0.on_capacity.register(cx.waker());
        let is_slow = self.0.about.tier == Tier::Slow;
        let backlog = if is_slow { SLOW_BACKLOG } else { BACKLOG };
        if self.0.queues().unsent < backlog {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    fn is_mesh(&self) -> bool {
        self.0.is_mesh
    }
}
