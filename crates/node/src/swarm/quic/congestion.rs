//! A congestion controller that tolerates random loss and shares a link with TCP.
//!
//! Reno and Cubic take every loss for congestion, so Wi-Fi that loses one packet in a hundred keeps
//! their window at a dozen packets. BBR ignores such loss and sizes its window by a model of the
//! path, but then its share beside TCP depends on the size of the queue. Like Compound TCP, this
//! controller keeps two windows. It uses the larger one:
//!
//! | window | size | is the larger one when |
//! |---|---|---|
//! | model | a little over the measured bandwidth-delay product (BDP) | loss is random |
//! | Reno | one packet more each round trip, 30 % less after a loss | TCP flows fill the queue |
//!
//! The model window yields by itself. When other flows make a round trip longer than `gain` times
//! the minimum, the same window delivers less, the measured rate falls, and the window with it.
//!
//! ```text
//!   Startup, gain 2 ── the rate stops growing, or heavy loss ──▶ Steady, gain 0.8 … 1.1
//!      ▲                                                           │  ▲        │ heavy loss, or
//!      └────────────── persistent congestion (RFC 9002) ───────────┘  └────────┘ every 32 rounds
//! ```
//!
//! Each return to 0.8 drains our part of the queue. That relieves a short queue, and lets a flow
//! that started behind a full one measure the true minimum round-trip time.
//!
//! A node that downloads keeps its queues short, as LEDBAT does (RFC 6817): the acknowledgements of
//! its download wait behind its uploads, and on an ADSL line that costs more throughput than the
//! uploads contribute.
//!
//! There is no pacing rate, because quinn derives that from the window.

#[cfg(test)]
mod bottleneck;
mod path;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use peerglass_core::internal::quic::{
    BETA, CHANCE_PACKETS, FLAT_ROUNDS, INITIAL_PACKETS, MIN_PACKETS, RANDOM_LOSS, STEADY_GAIN,
};
use quinn::congestion::{Controller, ControllerFactory};
use quinn_proto::RttEstimator;

use self::path::{Path, Round};

/// Doubles the window each round, and never queues more than one BDP.
const STARTUP_GAIN: f64 = 2.0;
/// Startup ends after `FLAT_ROUNDS` in which the rate grew by less than this factor.
const STARTUP_GROWTH: f64 = 1.25;

/// The gain rises from `DRAIN_GAIN` to `STEADY_GAIN` by `GAIN_STEP` each round. The part above 1
/// probes for free capacity, and makes up for lost packets.
const DRAIN_GAIN: f64 = 0.8;
const GAIN_STEP: f64 = 0.1;
const ROUNDS_BETWEEN_DRAINS: u32 = 32;

/// The queueing delay above which the uploads of a node that downloads yield. LEDBAT's target.
const TARGET_DELAY: Duration = Duration::from_millis(100);
/// A node counts as downloading if it reads more than a connection's acknowledged bytes divided by
/// this. Block requests alone stay below that.
const DOWNLOAD_DIVISOR: u64 = 4;
/// A window that never blocks, and for which quinn does not pace.
const UNLIMITED: u64 = 1 << 32;

/// Makes a [`Compound`] for each connection.
#[derive(Default)]
pub(super) struct Factory {
    /// The bytes that all connections of the node have read.
    pub(super) read: Arc<AtomicU64>,
}

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let read = Arc::clone(&self.read);
        Box::new(Compound::new(now, mtu.into(), INITIAL_PACKETS, read))
    }
}

/// Makes the congestion window of a closed connection unlimited. Returns whether it has bulk data
/// in flight.
///
/// quinn 0.11 holds CONNECTION_CLOSE back while stream data waits for the window. A closed
/// connection ignores acknowledgements, so a full window never opens again.
pub(super) fn remove_window_limit(closed: &quinn::Connection) -> bool {
    let state = closed.congestion_state().into_any().downcast::<Compound>();
    state.is_ok_and(|state| {
        state.is_closed.store(true, Ordering::Relaxed);
        state.in_flight > 2 * state.mtu
    })
}

/// The state of one connection. Windows are in bytes.
#[derive(Clone)]
struct Compound {
    mtu: u64,
    path: Path,
    phase: Phase,
    model_window: u64,
    reno_window: f64,
    /// When the Reno window was last reduced. Packets sent before that do not change it again.
    recovery: Instant,
    /// The bytes in flight, without short packets since the last acknowledgement.
    in_flight: u64,
    /// Shared with clones, because quinn exposes only a clone of the controller.
    is_closed: Arc<AtomicBool>,
    /// [`Factory::read`], and its value when this round began.
    read: Arc<AtomicU64>,
    read_before: u64,
}

/// In `Startup`, `flat_rounds` counts the rounds since `best_rate` last grew by `STARTUP_GROWTH`.
#[derive(Clone, Copy)]
enum Phase {
    Startup { best_rate: f64, flat_rounds: u32 },
    Steady { rounds: u32 },
}

impl Compound {
    fn new(now: Instant, mtu: u64, packets: u64, read: Arc<AtomicU64>) -> Self {
        Self {
            mtu,
            path: Path::new(now),
            phase: Phase::Startup {
                best_rate: 0.0,
                flat_rounds: 0,
            },
            model_window: packets * mtu,
            reno_window: 0.0,
            recovery: now,
            in_flight: 0,
            is_closed: Arc::default(),
            read_before: read.load(Ordering::Relaxed),
            read,
        }
    }

    fn end_round(&mut self, round: &Round) {
        let rate = self.path.rate();
        match &mut self.phase {
            Phase::Startup { .. } if round.is_app_limited() => {}
            Phase::Startup {
                best_rate,
                flat_rounds,
            } => {
                *flat_rounds += 1;
                if rate > *best_rate * STARTUP_GROWTH {
                    (*best_rate, *flat_rounds) = (rate, 0);
                } else if *flat_rounds >= FLAT_ROUNDS {
                    self.drain();
                }
            }
            Phase::Steady { rounds } if *rounds < ROUNDS_BETWEEN_DRAINS => *rounds += 1,
            Phase::Steady { .. } => self.drain(),
        }
    }

    /// Drains the bottleneck queue if this node is downloading and the queueing delay exceeds
    /// `TARGET_DELAY`.
    fn yield_to_downloads(&mut self, round: &Round) {
        let before = std::mem::replace(&mut self.read_before, self.read.load(Ordering::Relaxed));
        let is_downloading = self.read_before - before > round.acked / DOWNLOAD_DIVISOR;
        if is_downloading && !round.is_app_limited() && self.path.delay() > TARGET_DELAY {
            self.drain();
            self.reno_window /= 2.0;
        }
    }

    fn drain(&mut self) {
        if let Phase::Startup { .. } = self.phase {
            // Reno has no slow start of its own, which would overflow the queue.
            self.reno_window = self.path.bdp() * BETA;
        }
        self.phase = Phase::Steady { rounds: 0 };
    }

    /// The size towards which the model window grows.
    fn target(&self) -> u64 {
        // The allowance covers the gaps between bursts of acknowledgements. A standing queue keeps
        // the link busy just as well, so it is subtracted. Without the subtraction, a TCP flow
        // beside us at 5 ms keeps a fifth of the link instead of a third.
        let allowance = (self.path.burst() - self.path.queue()).max(0.0);
        let window = |gain: f64| (gain * self.path.bdp() + allowance) as u64;
        match self.phase {
            Phase::Startup { .. } => window(STARTUP_GAIN).max(self.initial_window()),
            Phase::Steady { rounds } => {
                window(STEADY_GAIN.min(DRAIN_GAIN + GAIN_STEP * f64::from(rounds)))
            }
        }
    }
}

impl Controller for Compound {
    fn on_sent(&mut self, _: Instant, bytes: u64, _: u64) {
        // A short packet may be an acknowledgement, which is never acknowledged itself.
        if bytes >= self.mtu {
            self.in_flight += bytes;
        }
    }

    fn on_ack(
        &mut self,
        _: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        _: &RttEstimator,
    ) {
        self.path.on_ack(sent, bytes, app_limited);
        if app_limited {
            return;
        }
        if sent > self.recovery {
            self.reno_window += (self.mtu * bytes) as f64 / self.window() as f64;
        }
        self.model_window += bytes;
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, _: bool, _: Option<u64>) {
        self.in_flight = in_flight;
        if let Some(round) = self.path.on_end_acks(now) {
            self.end_round(&round);
            self.yield_to_downloads(&round);
        }
        self.model_window = self.model_window.min(self.target());
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost: u64) {
        if is_persistent {
            *self = Self::new(now, self.mtu, MIN_PACKETS, Arc::clone(&self.read));
            return;
        }
        // A router's ECN mark comes without lost bytes, and is never random.
        let is_marked = lost == 0;
        // The loss per round that still counts as random. More than that is heavy loss.
        let tolerated_loss =
            (self.window() as f64 * RANDOM_LOSS) as u64 + CHANCE_PACKETS * self.mtu;
        if is_marked || self.path.on_loss(lost) > tolerated_loss {
            self.path.forget_bursts();
            self.drain();
        }
        if sent > self.recovery {
            self.recovery = now;
            self.reno_window *= BETA;
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.mtu = mtu.into();
    }

    fn window(&self) -> u64 {
        if self.is_closed.load(Ordering::Relaxed) {
            return UNLIMITED;
        }
        let larger = self.model_window.max(self.reno_window as u64);
        larger.max(MIN_PACKETS * self.mtu)
    }

    fn initial_window(&self) -> u64 {
        INITIAL_PACKETS * self.mtu
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
