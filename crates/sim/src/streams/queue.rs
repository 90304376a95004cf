//! [`Queue`]: the router's queue in front of an access link that streams fill.
//!
//! Flows have no packets, so the queue is derived from what their congestion controllers do to it.
//! Each Reno window grows until the buffer overflows, and then shrinks by 30 %:
//!
//! ```text
//!   delay
//!   buffer ┤   ╱│   ╱│   ╱│      the bytes in flight range from 70 to 100 % of
//!          ┤  ╱ │  ╱ │  ╱ │      what the path and the buffer hold together
//!        0 ┼────────────────▶ time
//! ```
//!
//! The buffer follows the usual rule: one round trip of the link, and at least 50 ms. Random loss
//! can keep the windows too small to fill it.

use core::time::Duration;

use peerglass_core::Rng;
use peerglass_core::internal::quic::{BETA, STEADY_GAIN};

use super::window::reno_packets;
use crate::network::flow::Bottleneck;
use crate::network::transport::{MIN_PACKETS, PACKET};
use crate::world::Route;

/// The minimum delay of a full buffer.
const SMALLEST_BUFFER: Duration = Duration::from_millis(50);

/// The delay and the loss rate of a router's queue. The default is the queue of a link with spare
/// capacity.
#[derive(Clone, Copy, Default)]
pub(super) struct Queue {
    /// The delay after a loss.
    shortest: Duration,
    /// The delay of the full buffer.
    longest: Duration,
    /// The fraction of packets that find the buffer full.
    pub(super) loss: f64,
}

impl Queue {
    /// Returns the queue of a link whose streams take routes like this one.
    pub(super) fn of(link: Bottleneck, route: Route) -> Self {
        let Route {
            round_trip, loss, ..
        } = route;
        let packets_a_second = link.share / 8.0 / PACKET as f64;
        let reno = reno_packets(loss).max(MIN_PACKETS) / packets_a_second;
        let in_flight =
            Duration::try_from_secs_f64(reno.max(STEADY_GAIN * round_trip.as_secs_f64()));
        let max_delay = in_flight.map_or(Duration::MAX, |it| it.saturating_sub(round_trip));
        let [shortest, longest] = delays(round_trip).map(|it| it.min(max_delay));
        // The buffer adds drops until the total loss is that at which Reno keeps its share.
        let round = round_trip.saturating_add(mean_delay(round_trip));
        let sqrt_total_loss =
            reno_packets(1.0) / (packets_a_second * round.as_secs_f64()).max(MIN_PACKETS);
        Self {
            shortest,
            longest,
            loss: (sqrt_total_loss * sqrt_total_loss - loss).max(0.0),
        }
    }

    /// Returns the sum of two queues on one path.
    pub(super) fn and(self, other: Self) -> Self {
        Self {
            shortest: self.shortest.saturating_add(other.shortest),
            longest: self.longest.saturating_add(other.longest),
            loss: self.loss + other.loss - self.loss * other.loss,
        }
    }

    pub(super) fn mean(self) -> Duration {
        self.shortest / 2 + self.longest / 2
    }

    /// Draws the delay of one packet.
    pub(super) fn draw(self, rng: &mut Rng) -> Duration {
        match self.shortest == self.longest {
            true => self.longest,
            false => rng.duration(self.shortest, self.longest),
        }
    }
}

/// Returns the mean delay in a buffer that streams with this `round_trip` fill.
pub(super) fn mean_delay(round_trip: Duration) -> Duration {
    let [shortest, longest] = delays(round_trip);
    shortest / 2 + longest / 2
}

/// Returns the queueing delay just after a loss, and that of the full buffer.
fn delays(round_trip: Duration) -> [Duration; 2] {
    let buffer = round_trip.max(SMALLEST_BUFFER);
    let after_loss = round_trip.saturating_add(buffer).mul_f64(BETA);
    [after_loss.saturating_sub(round_trip), buffer]
}
