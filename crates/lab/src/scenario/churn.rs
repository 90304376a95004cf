//! Churn models (`[churn]`): peers repeatedly leave and return.
//!
//! ```toml
//! [churn]                                             # or several [[churn]], for several groups
//! session = { kind = "weibull", preset = "debian" }   # time online
//! downtime = { kind = "exponential", mean = "30 min" }  # time offline; or set `interarrival`
//! diurnal = { period = "24 h", amplitude = 0.5, peak = "20 h" }
//! ```
//!
//! With `downtime`, each peer alternates independently, and is online for the fraction
//! `E[session] / (E[session] + E[downtime])` of the time. With `interarrival`, a single arrival
//! process brings back random offline peers. By Little's law, `E[session] / E[interarrival]` peers
//! are then online on average.

use std::fmt;
use std::path::PathBuf;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::Scope;
use crate::units::{Share, Span};

/// A churn model (`[churn]`): peers repeatedly leave and return.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ChurnSpec {
    /// The affected peers.
    #[serde(default, skip_serializing_if = "Scope::is_all")]
    pub who: Scope,
    /// The distribution of session lengths.
    pub session: DistributionSpec,
    /// The distribution of the time that a peer is offline between sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downtime: Option<DistributionSpec>,
    /// The distribution of the time between returns of any peers, as an alternative to `downtime`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interarrival: Option<DistributionSpec>,
    /// The start of the churn. Default: the end of the initialisation phase or, without one, when
    /// all peers have joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Span>,
    /// The end of the churn, after which each peer stays online or offline. Default: the end of the
    /// run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Span>,
    /// The initial state of the churn process.
    #[serde(default)]
    pub start: Start,
    /// Whether peers come back with the state they had.
    #[serde(default = "yes")]
    pub keep_state: bool,
    /// The daily variation of the rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diurnal: Option<DiurnalSpec>,
}

fn yes() -> bool {
    true
}

/// The initial state of a churn process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Start {
    /// The process starts in its steady state, so it needs no warm-up: some peers leave
    /// immediately, and the others are partway through a session.
    #[default]
    Equilibrium,
    /// Every peer starts its first session.
    Fresh,
}

/// A cosine modulation of a rate that preserves its mean.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DiurnalSpec {
    /// The time between peaks.
    pub period: Span,
    /// The peak's height above the mean rate, as a fraction of the mean.
    pub amplitude: Share,
    /// The time of one peak.
    #[serde(default)]
    pub peak: Span,
}

/// A probability distribution of durations.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(try_from = "DistributionKeys", into = "DistributionKeys")]
pub enum DistributionSpec {
    /// A constant duration.
    Constant {
        /// The duration of every sample.
        value: Span,
    },
    /// The exponential distribution, which is memoryless.
    Exponential {
        /// The mean duration.
        mean: Span,
    },
    /// The Weibull distribution. With a shape below 1, many samples are short and a few very long.
    Weibull {
        /// The shape parameter. Below 1, the expected remaining time grows with the elapsed time.
        shape: f64,
        /// The scale parameter. About 63 % of the samples are below it.
        scale: Span,
    },
    /// The Pareto distribution, which is heavy-tailed.
    Pareto {
        /// The shape parameter. The mean is finite if it is above 1.
        shape: f64,
        /// The scale parameter: the minimum duration.
        scale: Span,
    },
    /// An empirical distribution of measured durations.
    Trace {
        /// A CSV file with one duration per line, by default in seconds and in the first column.
        /// The path is relative to the scenario file.
        path: PathBuf,
    },
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
enum DistributionKind {
    Constant,
    Exponential,
    Weibull,
    Pareto,
    Trace,
}

/// Session lengths of BitTorrent swarms as Weibull distributions (Stutzbach and Rejaie,
/// *Understanding Churn in Peer-to-Peer Networks*, IMC 2006): shape, and scale in minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Preset {
    /// A Debian image.
    Debian,
    /// A Red Hat image.
    Redhat,
    /// A demo of the game FlatOut.
    Flatout,
}

impl Preset {
    /// Returns the preset's distribution of session lengths.
    #[must_use]
    pub fn sessions(self) -> DistributionSpec {
        // The scale is in tenths of a minute.
        let (shape, scale) = match self {
            Preset::Debian => (0.38, 424),
            Preset::Redhat => (0.34, 213),
            Preset::Flatout => (0.59, 419),
        };
        DistributionSpec::Weibull {
            shape,
            scale: Span(std::time::Duration::from_secs(scale * 6)),
        }
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct DistributionKeys {
    kind: DistributionKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mean: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shape: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scale: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    preset: Option<Preset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<PathBuf>,
}

impl TryFrom<DistributionKeys> for DistributionSpec {
    type Error = &'static str;
    fn try_from(keys: DistributionKeys) -> Result<Self, &'static str> {
        let DistributionKeys {
            kind,
            value,
            mean,
            shape,
            scale,
            preset,
            path,
        } = keys;
        match (kind, value, mean, shape, scale, preset, path) {
            (DistributionKind::Constant, Some(value), None, None, None, None, None) => {
                Ok(Self::Constant { value })
            }
            (DistributionKind::Exponential, None, Some(mean), None, None, None, None) => {
                Ok(Self::Exponential { mean })
            }
            (DistributionKind::Weibull, None, None, Some(shape), Some(scale), None, None) => {
                Ok(Self::Weibull { shape, scale })
            }
            (DistributionKind::Weibull, None, None, None, None, Some(preset), None) => {
                Ok(preset.sessions())
            }
            (DistributionKind::Pareto, None, None, Some(shape), Some(scale), None, None) => {
                Ok(Self::Pareto { shape, scale })
            }
            (DistributionKind::Trace, None, None, None, None, None, Some(path)) => {
                Ok(Self::Trace { path })
            }
            (DistributionKind::Constant, ..) => {
                Err("a constant length has the key value and no other")
            }
            (DistributionKind::Exponential, ..) => {
                Err("an exponential distribution has the key mean and no other")
            }
            (DistributionKind::Weibull, ..) => Err(
                "a Weibull distribution has the keys shape and scale, or instead of them a \
                 preset: \"debian\", \"redhat\" or \"flatout\"",
            ),
            (DistributionKind::Pareto, ..) => {
                Err("a Pareto distribution has the keys shape and scale and no other")
            }
            (DistributionKind::Trace, ..) => {
                Err("a trace has the key path, a CSV file of lengths in seconds, and no other")
            }
        }
    }
}

impl From<DistributionSpec> for DistributionKeys {
    fn from(spec: DistributionSpec) -> Self {
        let of = |kind| Self {
            kind,
            value: None,
            mean: None,
            shape: None,
            scale: None,
            preset: None,
            path: None,
        };
        match spec {
            DistributionSpec::Constant { value } => Self {
                value: Some(value),
                ..of(DistributionKind::Constant)
            },
            DistributionSpec::Exponential { mean } => Self {
                mean: Some(mean),
                ..of(DistributionKind::Exponential)
            },
            DistributionSpec::Weibull { shape, scale } => Self {
                shape: Some(shape),
                scale: Some(scale),
                ..of(DistributionKind::Weibull)
            },
            DistributionSpec::Pareto { shape, scale } => Self {
                shape: Some(shape),
                scale: Some(scale),
                ..of(DistributionKind::Pareto)
            },
            DistributionSpec::Trace { path } => Self {
                path: Some(path),
                ..of(DistributionKind::Trace)
            },
        }
    }
}

impl fmt::Display for DistributionSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DistributionSpec::Constant { value } => write!(f, "always {value}"),
            DistributionSpec::Exponential { mean } => write!(f, "exponential, mean {mean}"),
            DistributionSpec::Weibull { shape, scale } => {
                write!(f, "Weibull, shape {shape}, scale {scale}")
            }
            DistributionSpec::Pareto { shape, scale } => {
                write!(f, "Pareto, shape {shape}, scale {scale}")
            }
            DistributionSpec::Trace { path } => write!(f, "as in {}", path.display()),
        }
    }
}

impl fmt::Display for ChurnSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "churn of {}: sessions {}", self.who, self.session)?;
        self.downtime
            .iter()
            .try_for_each(|downtime| write!(f, "; away {downtime}"))?;
        self.interarrival
            .iter()
            .try_for_each(|gap| write!(f, "; between arrivals {gap}"))?;
        self.diurnal
            .iter()
            .try_for_each(|day| write!(f, "; ± {} every {}", day.amplitude, day.period))?;
        f.write_str(if self.keep_state {
            ""
        } else {
            "; without their state"
        })
    }
}

/// Deserializes a single `[churn]` table or a `[[churn]]` array as a list.
pub(super) fn one_or_many<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<ChurnSpec>, D::Error> {
    struct Either;
    impl<'de> Visitor<'de> for Either {
        type Value = Vec<ChurnSpec>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a table, or a list of tables")
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
            ChurnSpec::deserialize(MapAccessDeserializer::new(map)).map(|churn| vec![churn])
        }

        fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Self::Value, A::Error> {
            Vec::deserialize(SeqAccessDeserializer::new(seq))
        }
    }
    deserializer.deserialize_any(Either)
}
