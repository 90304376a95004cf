//! The scenario keys of the radio, and the parameters that stations share.

use std::f64::consts::PI;
use std::time::Duration;

use peerglass_core::internal::quantity::{Notation, Quantity};
use peerglass_lab::Scenario;
use peerglass_lab::units::{Rate, Size, Span};
use peerglass_sim::Link;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::mobility::{Mobility, Point};

/// The mean number of peers in a disc whose radius is the radio's range. It determines the default
/// size of the square.
const DEFAULT_DENSITY: f64 = 10.0;

/// The radio's keys in a scenario file. `docs/reference/protocols.md` lists them.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Radio {
    /// The side of the square in which peers move. The default grows with their number.
    side: Option<Metres>,
    range: Metres,
    speed: MetresPerSecond,
    /// The time for which a peer rests at each waypoint.
    pause: Span,
    /// The positions of the first peers, which do not move, in metres.
    fixed: Vec<[f64; 2]>,
    mtu: Size,
    rate: Rate,
    buffer: Size,
    /// The maximum number of links that a station dials. It accepts twice as many.
    links: u8,
    /// The interval at which a station dials, and closes links that are out of range.
    scan: Span,
}

impl Default for Radio {
    fn default() -> Self {
        Self {
            side: None,
            range: Metres(30.0),
            speed: MetresPerSecond(1.4),
            pause: Span(Duration::ZERO),
            fixed: Vec::new(),
            mtu: Size(512),
            rate: Rate(250e3 / 8.0),
            buffer: Size(64 << 10),
            links: 6,
            scan: Span(Duration::from_secs(1)),
        }
    }
}

impl Radio {
    /// Validates the keys against `scenario`, and returns the error message if one is invalid.
    #[must_use]
    pub fn mistake(&self, scenario: &Scenario) -> Option<String> {
        let zeros = [
            ("range", self.range.0 == 0.0),
            ("side", self.side.is_some_and(|side| side.0 == 0.0)),
            ("mtu", self.mtu.0 == 0),
            ("rate", self.rate.0 == 0.0),
            ("links", self.links == 0),
            ("scan", self.scan.is_zero()),
        ];
        if let Some((key, _)) = zeros.iter().find(|(_, is_zero)| *is_zero) {
            return Some(format!("the radio's `{key}` must be more than zero"));
        }
        let side = self.side(scenario);
        let is_inside = |at: &&[f64; 2]| at.iter().all(|it| (0.0..=side).contains(it));
        let outside = self.fixed.iter().find(|at| !is_inside(at))?;
        Some(format!(
            "the `fixed` position {outside:?} is outside the square: coordinates run from 0 to the \
             radio's `side`, which is {side:.1} m"
        ))
    }

    /// Returns the maximum size of a packet in bytes.
    #[must_use]
    pub fn mtu(&self) -> usize {
        usize::try_from(self.mtu.0).unwrap_or(usize::MAX)
    }

    /// Returns how many seconds a station takes to transmit `bytes`.
    #[must_use]
    pub fn airtime(&self, bytes: u64) -> f64 {
        bytes as f64 / self.rate.0
    }

    fn side(&self, scenario: &Scenario) -> f64 {
        let discs = f64::from(scenario.peers.max(1)) / DEFAULT_DENSITY;
        let default = self.range.0 * (PI * discs).sqrt();
        self.side.map_or(default, |side| side.0)
    }
}

/// The parameters that all stations share, with those of their protocol.
#[derive(Debug)]
pub struct Config<C> {
    pub(super) peers: u32,
    pub(super) mobility: Mobility,
    /// The radio's range, as a fraction of the square's side.
    pub(super) range: f64,
    pub(super) mtu: usize,
    pub(super) transmitter: Link,
    /// The maximum number of links that a station dials. It accepts twice as many.
    pub(super) links: usize,
    /// The interval at which a station dials, and closes links that are out of range.
    pub(super) scan: Duration,
    pub(super) protocol: C,
}

impl<C> Config<C> {
    /// Combines a radio that has passed [validation](Radio::mistake) with a protocol's parameters.
    #[must_use]
    pub fn new(radio: &Radio, scenario: &Scenario, protocol: C) -> Self {
        let side = radio.side(scenario);
        let point = |[x, y]: &[f64; 2]| Point(x / side, y / side);
        Self {
            peers: scenario.peers,
            mobility: Mobility {
                speed: radio.speed.0 / side,
                pause: radio.pause.0.as_secs_f64(),
                fixed: radio.fixed.iter().map(point).collect(),
            },
            range: radio.range.0 / side,
            mtu: radio.mtu(),
            transmitter: Link {
                rate: Some((radio.rate.0 * 8.0).round().max(1.0) as u64),
                buffer: radio.buffer.0,
            },
            links: radio.links.into(),
            scan: radio.scan.0,
            protocol,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Metres(f64);

impl<'de> Deserialize<'de> for Metres {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        quantity(deserializer, "length", [("m", 1.0), ("km", 1000.0)]).map(Self)
    }
}

#[derive(Clone, Copy, Debug)]
struct MetresPerSecond(f64);

impl<'de> Deserialize<'de> for MetresPerSecond {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        quantity(deserializer, "speed", [("m/s", 1.0), ("km/h", 1.0 / 3.6)]).map(Self)
    }
}

/// Reads a number that is not negative, followed by one of `units`.
fn quantity<'de, D: Deserializer<'de>>(
    deserializer: D,
    what: &str,
    units: [(&str, f64); 2],
) -> Result<f64, D::Error> {
    let [(first, _), (second, _)] = units;
    let invalid = || {
        D::Error::custom(format!(
            "invalid {what}: write a number and its unit in quotes, such as \"30 {first}\" or \
             \"1.5 {second}\""
        ))
    };
    let text = String::deserialize(deserializer).map_err(|_| invalid())?;
    let quantity = Quantity::split(text.trim(), Notation::Strict);
    let unit = units.iter().find(|(name, _)| *name == quantity.unit());
    let value = quantity.real().zip(unit).map(|(real, unit)| real * unit.1);
    value.filter(|value| value.is_finite()).ok_or_else(invalid)
}
