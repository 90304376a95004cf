//! The QUIC settings that the node applies and the simulator models.
//!
//! A change here also changes the records of simulations that use the QUIC model. The congestion
//! controller is described in `crates/node/src/swarm/quic/congestion.rs`.

use core::time::Duration;

/// A connection is closed if nothing is received on it for this long.
pub const IDLE_TIMEOUT_MS: u32 = 10_000;
/// The maximum duration of a handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The initial estimate of the round-trip time. A lost first packet is retransmitted after three
/// times this; quinn's default waits a second.
pub const INITIAL_RTT: Duration = Duration::from_millis(100);
/// The flow control window of a stream, in bytes.
pub const STREAM_WINDOW: u32 = 12 << 20;

/// The initial congestion window in packets, as in Chromium and quic-go.
pub const INITIAL_PACKETS: u64 = 32;
/// The minimum congestion window in packets.
pub const MIN_PACKETS: u64 = 4;
/// Startup ends after this number of round trips in which the delivery rate has hardly grown.
pub const FLAT_ROUNDS: u32 = 2;
/// The number of round trips for which a peak of the delivery rate is remembered.
pub const PEAK_ROUNDS: usize = 6;
/// The rate-based congestion window in the steady state, as a multiple of the bandwidth-delay
/// product.
pub const STEADY_GAIN: f64 = 1.1;
/// The Reno window's decrease factor. It is Cubic's: with one half, competing Cubic flows would
/// starve ours.
pub const BETA: f64 = 0.7;
/// Loss is heavy once a round trip loses this fraction of the window plus [`CHANCE_PACKETS`].
pub const RANDOM_LOSS: f64 = 0.05;
/// The number of lost packets per round trip that are tolerated beyond [`RANDOM_LOSS`].
pub const CHANCE_PACKETS: u64 = 3;
