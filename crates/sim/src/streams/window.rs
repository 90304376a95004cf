//! [`Window`]: the real node's congestion window once slow start is over.
//!
//! The node uses the larger of two windows: a little more than its recent rate times the round trip
//! *without* queues, and Reno's. Both matter in a swarm:
//!
//! - A receiver that uploads has a queue on its uplink, in which its acknowledgements wait. The
//!   same window then delivers less, and falls with the measured rate, down to Reno's.
//! - A stream that has shared a link needs some round trips to fill it alone.
//!
//! The node updates its windows with each acknowledgement. Here that happens after each segment.
//! A window-limited segment lasts [`ROUNDS`] round trips, and is sent at the mean of its windows.
//!
//! The *model* window is the rate-based one. The constants are those of the node's
//! controller. Windows are in bytes, and times in seconds.

use peerglass_core::internal::quic::{BETA, FLAT_ROUNDS, PEAK_ROUNDS, STEADY_GAIN};

use crate::network::transport::{MIN_PACKETS, PAYLOAD};

/// The round trips for which the node remembers its highest rate.
pub(super) const ROUNDS: f64 = PEAK_ROUNDS as f64;
/// The round trips at full rate that end slow start: one that saturates a link, and then
/// `FLAT_ROUNDS` without growth.
const FULL_ROUNDS: f64 = 1.0 + FLAT_ROUNDS as f64;
const MSS: f64 = PAYLOAD as f64;

#[derive(Clone, Copy)]
pub(super) enum Window {
    /// [`Transport::window`](crate::Transport::window) alone applies.
    SlowStart {
        /// The number of round trips so far in which the stream has saturated a link.
        full_rounds: f64,
    },
    Steady {
        model: f64,
        reno: f64,
    },
}

/// The round-trip times of a segment, in seconds.
#[derive(Clone, Copy)]
pub(super) struct RoundTripTimes {
    /// The RTT without any queueing delay.
    pub(super) min_rtt: f64,
    /// `min_rtt` plus the queueing delay of the acknowledgements on the return path.
    pub(super) acknowledged: f64,
    /// `acknowledged` plus the queueing delay that the segment causes if it saturates a link.
    pub(super) full: f64,
}

/// The measurements of a completely transmitted segment.
pub(super) struct Sample {
    pub(super) rtts: RoundTripTimes,
    /// The congestion window with which the segment was sent.
    pub(super) window: f64,
    /// Its size, including retransmissions.
    pub(super) bytes: f64,
    /// How long it took to leave.
    pub(super) seconds: f64,
    /// The random loss of its path.
    pub(super) loss: f64,
}

impl Window {
    pub(super) const NEW: Self = Self::SlowStart { full_rounds: 0.0 };

    /// Returns the mean window of the next [`ROUNDS`] if no link limits the stream, or `None` in
    /// slow start.
    pub(super) fn mean(self, rtts: RoundTripTimes) -> Option<f64> {
        let Self::Steady { model, reno } = self else {
            return None;
        };
        let model = model * libm::pow(rtts.growth().max(1.0), ROUNDS / 2.0);
        let reno = reno + ROUNDS / 2.0 * MSS;
        Some(model.max(reno).max(MIN_PACKETS * MSS))
    }

    pub(super) fn update(&mut self, sample: &Sample) {
        let Sample { rtts, .. } = *sample;
        let rate = sample.bytes / sample.seconds;
        let count = sample.seconds / rtts.acknowledged;
        // Leave room for the growth that `Window::mean` adds for the next segment.
        let max_reno = (reno_packets(sample.loss) - ROUNDS / 2.0).max(0.0) * MSS;
        let bdp = rate * rtts.min_rtt;
        let is_full = STEADY_GAIN * rate * rtts.acknowledged < sample.window;
        match self {
            Self::SlowStart { .. } if !is_full => {}
            Self::SlowStart { full_rounds } => {
                *full_rounds += sample.seconds / rtts.full;
                if *full_rounds >= FULL_ROUNDS {
                    let model = STEADY_GAIN * bdp;
                    let reno = max_reno.min(BETA * bdp);
                    *self = Self::Steady { model, reno };
                }
            }
            Self::Steady { model, reno } => {
                let measured = STEADY_GAIN * bdp;
                *model = if !is_full && rtts.growth() > 1.0 {
                    // Growth starts from the window that the segment used, which flow control or
                    // heavy loss may have kept below `model` and `reno`.
                    model.max(*reno).min(sample.window)
                        * libm::pow(rtts.growth(), count.min(ROUNDS))
                } else {
                    measured.max(*model + (measured - *model) * (count / ROUNDS).min(1.0))
                };
                *reno = (*reno + count * MSS).min(max_reno);
                if is_full {
                    *reno = reno.min(rate * rtts.full);
                }
            }
        }
    }
}

impl RoundTripTimes {
    /// Returns the factor by which a round changes the model window, if that limits the stream.
    fn growth(self) -> f64 {
        STEADY_GAIN * self.min_rtt / self.acknowledged
    }
}

/// Returns Reno's mean window in packets at this `loss` (Mathis et al., 1997, with [`BETA`]).
pub(super) fn reno_packets(loss: f64) -> f64 {
    ((1.0 + BETA) / (2.0 * (1.0 - BETA) * loss)).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: RoundTripTimes = RoundTripTimes {
        min_rtt: 0.1,
        acknowledged: 0.1,
        full: 0.17,
    };

    /// Sends a segment on a link that leaves the stream `share` bytes a second. Returns its rate.
    fn send(window: &mut Window, share: f64) -> f64 {
        let allowed = window.mean(IDLE).unwrap_or(f64::INFINITY);
        let rate = share.min(allowed / IDLE.min_rtt);
        let seconds = ROUNDS * IDLE.min_rtt;
        window.update(&Sample {
            rtts: IDLE,
            window: allowed,
            bytes: rate * seconds,
            seconds,
            loss: 0.0,
        });
        rate
    }

    #[test]
    fn a_window_that_another_cap_limits_stays_within_one_segment_of_growth() {
        let mut window = Window::Steady {
            model: 1e5,
            reno: 0.0,
        };
        let sample = Sample {
            rtts: IDLE,
            window: 1e5,
            bytes: 6e5,
            seconds: 0.6,
            loss: 0.01,
        };
        (0..2000).for_each(|_| window.update(&sample));
        let mean = window.mean(IDLE).unwrap();
        assert!(
            (mean / 1e5 - libm::pow(1.1, 6.0 + 3.0)).abs() < 1e-6,
            "{mean}"
        );
    }

    #[test]
    fn a_stream_that_has_shared_a_link_gains_a_tenth_in_each_round_trip() {
        let mut window = Window::NEW;
        assert_eq!([(); 3].map(|()| send(&mut window, 1e6)), [1e6; 3]);
        for rounds in [4.0, 10.0, 16.0] {
            let rate = send(&mut window, 1e7);
            assert!((rate / 1e6 - libm::pow(1.1, rounds)).abs() < 1e-6, "{rate}");
        }
    }
}
