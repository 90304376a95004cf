//! The network model: `[network]` and `[[nat]]`.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use peerglass_sim::network::Nat;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use super::Scope;
use crate::units::{Rate, Share, Size, Span};

/// The network model (`[network]`).
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct NetworkSpec {
    /// The distribution of one-way latency.
    pub latency: LatencySpec,
    /// Whether latency is sampled per pair of peers or per packet.
    pub spread: SpreadSpec,
    /// The maximum random delay added to each packet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jitter: Option<Span>,
    /// The packet loss model.
    pub loss: LossSpec,
    /// The fraction of packets that are duplicated.
    #[serde(skip_serializing_if = "is_none")]
    pub duplicate: Share,
    /// Packets that are held back, so that others overtake them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reorder: Option<ReorderSpec>,
    /// The fraction of packets that arrive with bit errors.
    #[serde(skip_serializing_if = "is_none")]
    pub corrupt: Share,
    /// The upload rate of each peer's access link. `None` is unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub up: Option<Rate>,
    /// The download rate of each peer's access link. `None` is unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<Rate>,
    /// The queue size of each access link in bytes. Packets that do not fit are dropped.
    pub buffer: Size,
    /// The model by which transfers share an access link.
    pub bandwidth: BandwidthSpec,
}

fn is_none(share: &Share) -> bool {
    share.0 == 0.0
}

impl Default for NetworkSpec {
    fn default() -> Self {
        Self {
            latency: LatencySpec::Constant {
                mean: Span(Duration::from_millis(50)),
            },
            spread: SpreadSpec::PerPair,
            jitter: None,
            loss: LossSpec::default(),
            duplicate: Share(0.0),
            reorder: None,
            corrupt: Share(0.0),
            up: None,
            down: None,
            buffer: Size(64 << 20),
            bandwidth: BandwidthSpec::Queue,
        }
    }
}

/// One-way delay between two peers.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum LatencySpec {
    /// A constant latency.
    Constant {
        /// The latency of every packet.
        mean: Span,
    },
    /// A uniform distribution.
    Uniform {
        /// The minimum latency.
        min: Span,
        /// The maximum latency.
        max: Span,
    },
    /// A normal distribution with a lower bound.
    Normal {
        /// The mean latency.
        mean: Span,
        /// The standard deviation.
        deviation: Span,
        /// The minimum latency.
        #[serde(default = "one_millisecond")]
        min: Span,
    },
    /// A log-normal distribution: as on the Internet, most latencies are near the median and some
    /// are far longer.
    LogNormal {
        /// The median latency.
        median: Span,
        /// The standard deviation of the logarithm: 0.5 is typical, and 1 is extreme.
        sigma: f64,
        /// The minimum latency.
        #[serde(default = "one_millisecond")]
        min: Span,
    },
    /// Peers are placed at random points of a square, and latency grows with distance.
    Plane {
        /// The latency across the square's diagonal.
        across: Span,
        /// The latency added at each end.
        #[serde(default = "one_millisecond")]
        last_mile: Span,
    },
    /// Peers are placed in the world's cities by population. Signals travel at the speed of light
    /// in fibre, along an indirect route.
    Cities {
        /// The ratio of the route's length to the great-circle distance: at least 1.
        #[serde(default = "default_detour")]
        detour: f64,
        /// The latency added at each end.
        #[serde(default = "five_milliseconds")]
        last_mile: Span,
    },
    /// Measured latencies. Each peer is assigned a random row of a square matrix.
    Matrix {
        /// A CSV file of one-way delays in milliseconds, relative to the scenario file.
        path: PathBuf,
    },
}

fn one_millisecond() -> Span {
    Span(Duration::from_millis(1))
}

fn five_milliseconds() -> Span {
    Span(Duration::from_millis(5))
}

fn default_detour() -> f64 {
    1.5
}

/// The granularity at which latency is sampled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SpreadSpec {
    /// Latency is sampled once per pair of peers, and is the same in both directions.
    #[default]
    PerPair,
    /// Latency is sampled for each packet, so packets can be reordered.
    PerPacket,
}

/// The model by which transfers share an access link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum BandwidthSpec {
    /// First come, first served, with a bounded buffer.
    #[default]
    Queue,
    /// Bulk transfers as flows that share links max-min fairly.
    MaxMin,
}

/// Packet reordering, caused by delaying some packets.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReorderSpec {
    /// The fraction of packets that are delayed.
    pub share: Share,
    /// The maximum additional delay.
    pub within: Span,
}

/// A packet loss model, written as a probability or as a table.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LossSpec {
    /// Each packet is lost independently with this probability.
    Bernoulli(Share),
    /// Packets are lost in bursts, following a two-state Markov chain (Gilbert 1960, Elliott 1963).
    GilbertElliott {
        /// The probability that the link changes from the good state to the bad state, per packet.
        to_bad: Share,
        /// The probability that the link changes from the bad state to the good state, per packet.
        to_good: Share,
        /// The probability that a packet is lost while the link is good.
        loss_good: Share,
        /// The probability that a packet is lost while the link is bad.
        loss_bad: Share,
    },
}

impl Default for LossSpec {
    fn default() -> Self {
        LossSpec::Bernoulli(Share(0.0))
    }
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
enum LossTable {
    Bernoulli {
        share: Share,
    },
    GilbertElliott {
        to_bad: Share,
        to_good: Share,
        #[serde(default)]
        loss_good: Share,
        #[serde(default = "everything")]
        loss_bad: Share,
    },
}

fn everything() -> Share {
    Share::ALL
}

impl<'de> Deserialize<'de> for LossSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = LossSpec;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "a share from 0.0 to 1.0, or { kind = \"gilbert-elliott\", to_bad, to_good }",
                )
            }

            fn visit_f64<E: de::Error>(self, share: f64) -> Result<LossSpec, E> {
                Share::deserialize(de::value::F64Deserializer::new(share)).map(LossSpec::Bernoulli)
            }

            fn visit_i64<E: de::Error>(self, share: i64) -> Result<LossSpec, E> {
                self.visit_f64(share as f64)
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<LossSpec, A::Error> {
                Ok(
                    match LossTable::deserialize(MapAccessDeserializer::new(map))? {
                        LossTable::Bernoulli { share } => LossSpec::Bernoulli(share),
                        LossTable::GilbertElliott {
                            to_bad,
                            to_good,
                            loss_good,
                            loss_bad,
                        } => LossSpec::GilbertElliott {
                            to_bad,
                            to_good,
                            loss_good,
                            loss_bad,
                        },
                    },
                )
            }
        }
        deserializer.deserialize_any(Either)
    }
}

impl Serialize for LossSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            LossSpec::Bernoulli(share) => share.serialize(serializer),
            LossSpec::GilbertElliott {
                to_bad,
                to_good,
                loss_good,
                loss_bad,
            } => LossTable::GilbertElliott {
                to_bad,
                to_good,
                loss_good,
                loss_bad,
            }
            .serialize(serializer),
        }
    }
}

/// Peers behind network address translators.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NatSpec {
    /// The type of NAT.
    pub kind: NatKind,
    /// The affected peers, each behind its own NAT.
    pub who: Scope,
    /// The idle time after which a mapping expires.
    #[serde(default = "default_timeout")]
    pub timeout: Span,
}

fn default_timeout() -> Span {
    Span(Nat::TIMEOUT)
}

/// The type of a network address translator (RFC 3489, section 5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum NatKind {
    /// Once a mapping exists, any host can send to the peer.
    FullCone,
    /// Only hosts that the peer has sent to can send to it.
    Restricted,
    /// Only the exact addresses and ports that the peer has sent to can send to it.
    PortRestricted,
    /// Every destination has a mapping of its own.
    Symmetric,
}
