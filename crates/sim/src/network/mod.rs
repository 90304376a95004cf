//! The network model: the path of a packet between two peers.
//!
//! ```text
//!   sender ──▶ uplink queue ──▶ loss ──▶ latency + jitter ──▶ impairment ──▶ downlink queue ──▶ receiver
//!              first come,     ╰─────────── Network::verdict ───────────╯    first come,
//!              first served             from the packet's own RNG            first served
//! ```
//!
//! The network decides a packet's outcome when its last byte leaves the uplink. A packet's RNG is
//! derived from (seed, sender, the sender's counter), so it does not depend on the order in which
//! peers are computed.
//!
//! The models are small and independent: [`Loss`], [`Latency`], [`Jitter`], [`Impairment`],
//! [`Link`]. A peer's messages to itself bypass them and take [`Network::loopback`]. In addition,
//! [`Nat`] determines which peers can reach each other, and [`Flows`] moves bulk data without
//! packets.
//!
//! The model maps a [`Packet`] to a [`Verdict`]. To add another effect, wrap [`Network::verdict`]
//! in a function of the same shape.

mod backlog;
mod check;
pub mod flow;
pub mod impairment;
pub mod jitter;
pub mod latency;
pub mod link;
pub mod loss;
pub mod nat;
mod normal;
#[cfg(test)]
mod tests;
pub(crate) mod transport;

use core::time::Duration;

use peerglass_core::{Peer, Rng};
use peerglass_record::DropCause;

pub use check::LONGEST;
pub use flow::{Flow, Flows};
pub use impairment::Impairment;
pub use jitter::Jitter;
pub use latency::{
    Geographic, LastMile, Latency, Matrix, MatrixError, Places, Plane, Rows, Spread,
};
pub use link::{Access, Link};
pub use loss::Loss;
pub use nat::{Nat, NatKind, Source};
pub use transport::Transport;

pub(crate) use backlog::Backlog;
pub(crate) use latency::QuantileTable;

use crate::SetupError;

/// The parameters of the network between all peers.
#[derive(Clone, Debug, PartialEq)]
pub struct Network {
    /// The one-way delay between peers.
    pub latency: Latency,
    /// Whether the latency is drawn for each packet or once for each pair of peers.
    pub spread: Spread,
    /// The random extra delay of each packet.
    pub jitter: Jitter,
    /// The model of packet loss.
    pub loss: Loss,
    /// The probabilities of reordering, duplication and corruption.
    pub impairment: Impairment,
    /// The default access links of a peer.
    pub access: Access,
    /// The minimum size in bytes of a message that travels on a stream. Smaller ones do too if the
    /// protocol [asks](peerglass_core::Protocol::streamed). Each direction of a pair of peers has
    /// one ordered, reliable stream, and streams share access links max-min fairly ([`flow`]). With
    /// `None` there are no streams, and every message is a packet.
    pub bulk: Option<u64>,
    /// The delay until a sender is notified that a receiver is down.
    pub detection: Detection,
    /// The delay of a message from a peer to itself.
    pub loopback: Duration,
}

impl Default for Network {
    /// 50 ms between any two peers, no loss, links that are never the bottleneck.
    fn default() -> Self {
        Self {
            latency: Latency::Constant(Duration::from_millis(50)),
            spread: Spread::PerPacket,
            jitter: Jitter::None,
            loss: Loss::None,
            impairment: Impairment::default(),
            access: Access::default(),
            bulk: None,
            detection: Detection::RoundTrip,
            loopback: Duration::from_micros(10),
        }
    }
}

/// The delay until a sender is notified that a receiver is down or does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detection {
    /// Never: the receiver's machine is off, and only the protocol's timeouts detect that.
    Never,
    /// One round trip after sending: the receiver's process is dead, and its machine refuses the
    /// packet.
    #[default]
    RoundTrip,
    /// This long after the packet's failed arrival.
    After(Duration),
}

/// A packet, as the network sees it.
#[derive(Clone, Copy, Debug)]
pub struct Packet {
    /// Its sender.
    pub from: Peer,
    /// Its receiver.
    pub to: Peer,
    /// The sender's counter for it, which seeds its RNG.
    pub order: u64,
}

/// The outcome of a packet in the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The packet arrives.
    Arrives {
        /// The delay after it left its sender's access link; never below [`Network::min_latency`].
        after: Duration,
        /// The delay of an uncorrupted duplicate, if any, measured from the same instant. The
        /// duplicate is a separate event and needs its own position in the order: it may arrive
        /// with the original, or before it.
        copy: Option<Duration>,
        /// Whether the packet is corrupted.
        corrupt: bool,
    },
    /// The packet is lost.
    Lost(DropCause),
}

/// Separates the RNGs of packets from those of handlers.
const PACKET_SALT: u64 = 0x7061_636b_6574_7321;
const REFUSAL_SALT: u64 = 0x7265_7475_726e_7321;
const DISTANCE_SALT: u64 = 0x6469_7374_616e_6365;

impl Network {
    /// Checks all parameters.
    pub fn check(&self) -> Result<(), SetupError> {
        self.latency.check()?;
        self.jitter.check()?;
        self.loss.check()?;
        self.impairment.check()?;
        if let Detection::After(delay) = self.detection {
            check::delay("delay of detection", delay)?;
        }
        check::delay("loopback", self.loopback)?;
        self.access.check()
    }

    /// Returns the minimum latency between two different peers. It bounds packets, duplicates and
    /// refusals; only [`Detection::After`] can be shorter.
    #[must_use]
    pub fn min_latency(&self) -> Duration {
        self.latency.min()
    }

    /// Returns the width for the event queue's windows, in nanoseconds: the minimum latency, but at
    /// least 1/64 of the typical one, so that few packets arrive within the window they were sent
    /// in.
    #[must_use]
    pub fn window(&self) -> u64 {
        let min = self.latency.min().as_nanos();
        let typical = (self.latency.typical() + self.jitter.typical()).as_nanos();
        u64::try_from(min.max(typical / 64)).unwrap_or(u64::MAX)
    }

    /// Returns the outcome of `packet` between the two access links.
    ///
    /// Normal and log-normal latencies are exact here. A simulation interpolates them, to within
    /// two ten-thousandths of their standard deviation.
    ///
    /// `bad` is the state of the sender's link under [`Loss::GilbertElliott`]. It starts as false,
    /// and must be passed for each of the sender's packets in sending order.
    #[must_use]
    #[inline]
    pub fn verdict(&self, seed: u64, packet: &Packet, bad: &mut bool) -> Verdict {
        self.verdict_with(None, seed, packet, Some(bad))
    }

    /// Like `verdict`, with precomputed quantiles. If `bad` is `None`, no loss is applied.
    pub(crate) fn verdict_with(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
        bad: Option<&mut bool>,
    ) -> Verdict {
        let mut rng = Rng::for_step(seed ^ PACKET_SALT, packet.from, packet.order);
        if bad.is_some_and(|bad| self.loss.lose(bad, &mut rng)) {
            return Verdict::Lost(DropCause::Loss);
        }
        let after = self.transit(quantiles, seed, packet, &mut rng);
        if self.impairment.is_none() {
            Verdict::Arrives {
                after,
                copy: None,
                corrupt: false,
            }
        } else {
            self.impaired(quantiles, seed, packet, after, &mut rng)
        }
    }

    /// Returns the delay of a packet in a network without impairment, or `None` if it is lost.
    #[inline]
    pub(crate) fn delay_unless_lost(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
        bad: &mut bool,
    ) -> Option<Duration> {
        let mut rng = Rng::for_step(seed ^ PACKET_SALT, packet.from, packet.order);
        if self.loss.lose(bad, &mut rng) {
            None
        } else {
            Some(self.transit(quantiles, seed, packet, &mut rng))
        }
    }

    /// Returns the latency of a packet that is neither lost nor impaired.
    pub(crate) fn latency_of(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
    ) -> Duration {
        let mut rng = Rng::for_step(seed ^ PACKET_SALT, packet.from, packet.order);
        self.transit(quantiles, seed, packet, &mut rng)
    }

    /// Applies the impairment. It is a separate function to keep the common path short.
    #[cold]
    fn impaired(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
        after: Duration,
        rng: &mut Rng,
    ) -> Verdict {
        let after = after.saturating_add(self.impairment.hold(rng));
        let copy = self.impairment.duplicates(rng).then(|| {
            self.transit(quantiles, seed, packet, rng)
                .saturating_add(self.impairment.hold(rng))
        });
        Verdict::Arrives {
            after,
            copy,
            corrupt: self.impairment.corrupts(rng),
        }
    }

    /// Draws the latency and the jitter of a packet.
    #[inline]
    fn transit(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
        rng: &mut Rng,
    ) -> Duration {
        self.spread
            .draw(&self.latency, quantiles, seed, packet, rng)
            .saturating_add(self.jitter.draw(rng))
    }

    /// Returns the latency from one peer to another, without jitter or queueing.
    pub(crate) fn distance(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        from: Peer,
        to: Peer,
    ) -> Duration {
        let packet = Packet { from, to, order: 0 };
        let mut rng = Rng::for_step(seed ^ DISTANCE_SALT, from, u64::from(to.0));
        self.spread
            .draw(&self.latency, quantiles, seed, &packet, &mut rng)
    }

    /// Returns the delay between the failed arrival of `packet` and the notification of its sender,
    /// or `None` if there is none.
    #[must_use]
    pub fn refusal(&self, seed: u64, packet: &Packet) -> Option<Duration> {
        self.refuse(None, seed, packet)
    }

    /// Like `refusal`, with precomputed quantiles.
    pub(crate) fn refuse(
        &self,
        quantiles: Option<&QuantileTable>,
        seed: u64,
        packet: &Packet,
    ) -> Option<Duration> {
        match self.detection {
            Detection::Never => None,
            Detection::After(delay) => Some(delay),
            Detection::RoundTrip => {
                let mut rng = Rng::for_step(seed ^ REFUSAL_SALT, packet.from, packet.order);
                let (from, to) = (packet.to, packet.from);
                Some(self.transit(
                    quantiles,
                    seed,
                    &Packet {
                        from,
                        to,
                        ..*packet
                    },
                    &mut rng,
                ))
            }
        }
    }
}
