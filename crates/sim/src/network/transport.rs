//! [`Transport`]: the overhead of connections, beyond that of their links.
//!
//! Every constant here is a setting of the real node's QUIC transport, or comes from RFC 9002.
//! None is fitted to a measurement.

use core::time::Duration;

use peerglass_core::internal::quic::{self, HANDSHAKE_TIMEOUT};
use peerglass_core::{Rng, Time};

/// The model of connections between peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Transport {
    /// Connections cost nothing. Streams are reliable, and all other messages are datagrams.
    #[default]
    Ideal,
    /// The real node's transport: handshakes, slow start and packet headers, and lost packets are
    /// retransmitted.
    Quic,
}

/// An IPv4 packet with quinn's largest datagram, 1452 bytes.
pub(crate) const PACKET: u64 = 1480;
/// The payload of such a packet, without the headers of IP and UDP (28), QUIC (11), the stream
/// frame (7) and the authentication tag (16).
pub(crate) const PAYLOAD: u64 = 1418;
/// The bytes on the return path per packet. Every second packet is acknowledged (RFC 9000, section
/// 13.2.2), with the headers of a packet (55) and a frame that has ECN counts (12).
pub(crate) const ACKNOWLEDGEMENT: f64 = (55.0 + 12.0) / 2.0;
/// A connection on which nothing is acknowledged for this long is closed.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_millis(quic::IDLE_TIMEOUT_MS as u64);
/// A receiver may delay an acknowledgement by this long (`max_ack_delay`).
const ACK_DELAY: Duration = Duration::from_millis(25);

/// The time until a lost packet of the QUIC handshake is retransmitted: three times the node's
/// initial estimate of the round trip (RFC 9002, section 6.2.2).
pub(crate) const HANDSHAKE_PROBE: Duration = quic::INITIAL_RTT.saturating_mul(3);
/// After this many samples of the round trip, the first estimate of its variation has decayed to
/// less than a ten-thousandth.
const SETTLED: u8 = 32;

/// The first congestion window in bytes. quinn sends datagrams of 1200 bytes until it has
/// discovered the path's MTU.
const INITIAL_WINDOW: u64 = quic::INITIAL_PACKETS * 1200;
/// The smallest congestion window, in packets.
pub(crate) const MIN_PACKETS: f64 = quic::MIN_PACKETS as f64;

impl Transport {
    /// Returns the bytes on a link for each byte of a stream, without retransmissions.
    pub(crate) fn overhead(self) -> f64 {
        match self {
            Transport::Ideal => 1.0,
            Transport::Quic => PACKET as f64 / PAYLOAD as f64,
        }
    }

    /// Returns how many bytes a stream may have in flight once it has sent `sent`, on a path that
    /// loses the fraction `loss` of all packets. In slow start, the window grows by one byte for
    /// each byte sent.
    pub(crate) fn window(self, sent: u64, loss: f64) -> f64 {
        let tolerated = quic::CHANCE_PACKETS as f64 / (loss - quic::RANDOM_LOSS).max(0.0);
        let congestion = tolerated.max(MIN_PACKETS) * PAYLOAD as f64;
        match self {
            Transport::Ideal => congestion,
            Transport::Quic => {
                congestion.min((INITIAL_WINDOW + sent).min(quic::STREAM_WINDOW.into()) as f64)
            }
        }
    }

    /// Returns when a stream resumes after its path was broken from `since` until `now`. QUIC
    /// detects the recovery with its next probe, and doubles the interval between probes.
    pub(crate) fn resumption(self, since: Time, now: Time, round_trip: Duration) -> Time {
        let mut probe = since;
        let mut interval = probe_timeout(round_trip, SETTLED);
        while self == Transport::Quic && probe < now {
            probe += interval;
            interval = interval.saturating_mul(2);
        }
        probe.min(since + IDLE_TIMEOUT).max(now)
    }

    /// Returns the minimum time to detect that a peer is down. A closed port resets a TCP
    /// connection at once, whereas QUIC has to time out.
    pub(crate) fn detection(self, is_connected: bool) -> Duration {
        match self {
            Transport::Ideal => Duration::ZERO,
            Transport::Quic if is_connected => IDLE_TIMEOUT,
            Transport::Quic => HANDSHAKE_TIMEOUT,
        }
    }
}

/// Returns the number of packets that `bytes` take.
pub(crate) fn packets(bytes: u64) -> f64 {
    bytes.div_ceil(PAYLOAD) as f64
}

/// Draws the time until the last of `packets` at the end of a stream has been retransmitted, if
/// each is lost with the probability `loss`. Returns `None` if the connection times out first.
pub(crate) fn retransmission(
    packets: f64,
    loss: f64,
    round_trip: Duration,
    rng: &mut Rng,
) -> Option<Duration> {
    let mut attempts = Attempts::new(packets);
    let timeout = || probe_timeout(round_trip, SETTLED);
    while !attempts.next(loss, &timeout, rng)?.is_zero() {}
    Some(attempts.delay)
}

/// The transmissions of one message.
#[derive(Clone, Copy)]
pub(crate) struct Attempts {
    /// The expected number of its packets that are still missing.
    packets: f64,
    /// The last timeout.
    interval: Duration,
    /// The sum of all timeouts so far.
    delay: Duration,
}

impl Attempts {
    pub(crate) fn new(packets: f64) -> Self {
        let (interval, delay) = Default::default();
        Self {
            packets,
            interval,
            delay,
        }
    }

    /// Samples the outcome of one transmission. Returns the time until the retransmission, zero if
    /// none is needed, and `None` if the connection times out first.
    pub(crate) fn next(
        &mut self,
        loss: f64,
        timeout: &dyn Fn() -> Duration,
        rng: &mut Rng,
    ) -> Option<Duration> {
        if loss == 0.0 || rng.chance(libm::pow(1.0 - loss, self.packets.max(1.0))) {
            return Some(Duration::ZERO);
        }
        self.interval = timeout().max(2 * self.interval);
        self.delay += self.interval;
        self.packets *= loss;
        (self.delay < IDLE_TIMEOUT).then_some(self.interval)
    }
}

/// Returns the time until an unacknowledged packet is sent again, after this many `samples` of the
/// round trip on a path without jitter (RFC 9002, sections 5.3 and 6.2.1). The variation starts at
/// half of the first sample, shrinks by a quarter with each further one, and counts four times.
pub(crate) fn probe_timeout(round_trip: Duration, samples: u8) -> Duration {
    let variation = match samples {
        SETTLED.. => Duration::ZERO,
        _ => (1..samples).fold(round_trip / 2, |it, _| it - it / 4),
    };
    (round_trip.saturating_add(variation.saturating_mul(4))).saturating_add(ACK_DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(75);

    #[test]
    fn a_lost_packet_is_retransmitted_at_doubling_intervals() {
        let rng = &mut Rng::new(1);
        let draws = (0..20_000).flat_map(|_| retransmission(1.0, 0.1, ROUND_TRIP, rng));
        let mean = draws.sum::<Duration>().as_secs_f64() / 20_000.0;
        let expected: f64 = (1..7).map(|n| 0.1_f64.powi(n) * 0.05 * 2_f64.powi(n)).sum();
        assert!((mean / expected - 1.0).abs() < 0.05, "{mean}");
        assert_eq!(retransmission(1.0, 1.0, ROUND_TRIP, rng), None);
    }

    #[test]
    fn the_probe_timeout_follows_the_estimator_of_the_rfc() {
        let sample = ROUND_TRIP.as_secs_f64();
        let mut smoothed = sample;
        let mut variation = sample / 2.0;
        for samples in 1..=u8::MAX {
            let timeout = probe_timeout(ROUND_TRIP, samples).as_secs_f64();
            assert!((timeout - (smoothed + 4.0 * variation + 0.025)).abs() < 1e-4);
            variation = 0.75 * variation + 0.25 * (smoothed - sample).abs();
            smoothed = 0.875 * smoothed + 0.125 * sample;
        }
    }

    #[test]
    fn probes_after_an_outage_follow_at_doubling_intervals() {
        let after = |transport: Transport, ms| {
            transport.resumption(Time::ZERO, Time::from_millis(ms), ROUND_TRIP)
        };
        let probes = [100, 300, 300, 700, 3100].map(Time::from_millis);
        assert_eq!(
            [1, 101, 300, 301, 2000].map(|ms| after(Transport::Quic, ms)),
            probes
        );
        assert_eq!(after(Transport::Ideal, 2000), Time::from_millis(2000));
    }
}
