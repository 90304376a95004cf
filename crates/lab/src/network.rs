//! Builds the simulator's network from a scenario's `[network]` and `[[nat]]` tables.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_core::Peer;
use peerglass_sim::internal::MatrixExt;
use peerglass_sim::network::{Geographic, LastMile, Matrix, Places, Plane, Rows};
use peerglass_sim::{
    Access, Impairment, Jitter, Latency, Link, Loss, NatKind, Network, SetupError, Spread,
};

use crate::Scenario;
use crate::interface::{LatencyTableError, RunError};
use crate::planner::Throttle;
use crate::scenario::{self, BandwidthSpec, LatencySpec, LossSpec, SpreadSpec};
use crate::table::Table;
use crate::units::{Rate, Share};

/// With `bandwidth = "max-min"`, messages of this size or more travel on streams.
const BULK_THRESHOLD: u64 = 16 << 10;
/// With `bandwidth = "queue"`, only messages too large for a datagram travel on streams.
const DATAGRAM_LIMIT: u64 = 64 << 10;

/// An error in building the network of a scenario.
pub(crate) enum NetworkError {
    Setup(SetupError),
    Latencies(LatencyTableError),
}

impl From<NetworkError> for RunError {
    fn from(error: NetworkError) -> Self {
        match error {
            NetworkError::Setup(error) => RunError::Network(error),
            NetworkError::Latencies(error) => RunError::Latencies(error),
        }
    }
}

impl From<SetupError> for NetworkError {
    fn from(error: SetupError) -> Self {
        NetworkError::Setup(error)
    }
}

impl From<LatencyTableError> for NetworkError {
    fn from(error: LatencyTableError) -> Self {
        NetworkError::Latencies(error)
    }
}

/// Builds the network of `scenario`. Streams restrict a run to one thread, so they are enabled only
/// if the scenario requires them or `sends_bulk` is true.
pub(crate) fn of(scenario: &Scenario, sends_bulk: bool) -> Result<Network, NetworkError> {
    let spec = &scenario.network;
    let spread = match spec.spread {
        SpreadSpec::PerPair => Spread::PerPair,
        SpreadSpec::PerPacket => Spread::PerPacket,
    };
    let (reorder, hold) = spec.reorder.map_or((0.0, Duration::ZERO), |reorder| {
        (reorder.share.0, reorder.within.0)
    });
    Ok(Network {
        latency: latency(scenario)?,
        spread,
        jitter: spec
            .jitter
            .map_or(Jitter::None, |up_to| Jitter::Uniform { up_to: up_to.0 }),
        loss: loss(spec.loss),
        impairment: Impairment {
            reorder,
            hold,
            duplicate: spec.duplicate.0,
            corrupt: spec.corrupt.0,
        },
        bulk: (sends_bulk || spec.bandwidth == BandwidthSpec::MaxMin)
            .then(|| stream_threshold(spec.bandwidth)),
        access: Access {
            up: link(spec.up, spec.buffer.0),
            down: link(spec.down, spec.buffer.0),
        },
        ..Network::default()
    })
}

/// Returns the size in bytes from which messages travel on streams, if the network has any.
#[must_use]
pub const fn stream_threshold(bandwidth: BandwidthSpec) -> u64 {
    match bandwidth {
        BandwidthSpec::MaxMin => BULK_THRESHOLD,
        BandwidthSpec::Queue => DATAGRAM_LIMIT,
    }
}

/// Overrides the latencies of `links`, which are keyed by sender and receiver.
///
/// # Errors
/// Fails if one of them or the network's latency is invalid.
pub fn set_link_latencies(
    scenario: &mut Scenario,
    links: BTreeMap<(Peer, Peer), Duration>,
) -> Result<(), RunError> {
    let table = Matrix::sparse(links, latency(scenario)?)?;
    scenario.origin.latency = Some(Latency::Matrix(table));
    Ok(())
}

pub(crate) fn latency(scenario: &Scenario) -> Result<Latency, NetworkError> {
    if let Some(latency) = &scenario.origin.latency {
        return Ok(latency.clone());
    }
    Ok(match &scenario.network.latency {
        LatencySpec::Constant { mean } => Latency::Constant(mean.0),
        LatencySpec::Uniform { min, max } => Latency::Uniform {
            from: min.0,
            to: max.0,
        },
        LatencySpec::Normal {
            mean,
            deviation,
            min,
        } => Latency::Normal {
            mean: mean.0,
            deviation: deviation.0,
            least: min.0,
        },
        LatencySpec::LogNormal { median, sigma, min } => Latency::LogNormal {
            median: median.0,
            sigma: *sigma,
            least: min.0,
        },
        // `across` is the diagonal of the unit square, which is √2 times its side.
        LatencySpec::Plane { across, last_mile } => {
            let per_unit = across.0.div_f64(std::f64::consts::SQRT_2);
            Latency::Plane(Plane {
                base: last_mile.0 * 2,
                per_unit,
                places: Places::Square(1.0),
            })
        }
        LatencySpec::Cities { detour, last_mile } => {
            let last_mile = LastMile {
                median: last_mile.0,
                ..LastMile::default()
            };
            Latency::Geographic(Geographic::new(*detour, last_mile)?)
        }
        LatencySpec::Matrix { path } => {
            let file = scenario.resolve(path);
            let read = Table::read(&file).and_then(|table| {
                // Twice as many columns as rows suggests a square matrix with decimal commas.
                let ambiguity = table.ambiguity(2 * table.rows.len());
                ambiguity.map_or(Ok(table), Err)
            });
            let table = read.map_err(|source| LatencyTableError::Read {
                file: file.clone(),
                source,
            })?;
            let matrix = Matrix::parse(&table.to_csv())
                .map_err(|source| LatencyTableError::Table { file, source })?;
            // Each peer gets a random row, derived from the seed.
            Latency::Matrix(matrix.with_rows(Rows::ByDice))
        }
    })
}

fn loss(spec: LossSpec) -> Loss {
    match spec {
        LossSpec::Bernoulli(Share(0.0)) => Loss::None,
        LossSpec::Bernoulli(share) => Loss::Bernoulli(share.0),
        LossSpec::GilbertElliott {
            to_bad,
            to_good,
            loss_good,
            loss_bad,
        } => Loss::GilbertElliott {
            to_bad: to_bad.0,
            to_good: to_good.0,
            loss_good: loss_good.0,
            loss_bad: loss_bad.0,
        },
    }
}

/// Returns `access` with those of `rates` that are set.
pub(crate) fn with_rates(access: Access, rates: Option<&Throttle>) -> Access {
    let changed = |own: Link, rate: Option<Rate>| rate.map_or(own, |_| link(rate, own.buffer));
    rates.map_or(access, |rates| Access {
        up: changed(access.up, rates.up),
        down: changed(access.down, rates.down),
    })
}

/// Builds a link, converting `rate` from bytes to bits per second.
pub(crate) fn link(rate: Option<Rate>, buffer: u64) -> Link {
    Link {
        rate: rate.map(|rate| (rate.0 * 8.0).round().max(1.0) as u64),
        buffer,
    }
}

/// Converts a scenario's NAT type to the simulator's.
pub(crate) fn nat_kind(kind: scenario::NatKind) -> NatKind {
    match kind {
        scenario::NatKind::FullCone => NatKind::FullCone,
        scenario::NatKind::Restricted => NatKind::RestrictedCone,
        scenario::NatKind::PortRestricted => NatKind::PortRestrictedCone,
        scenario::NatKind::Symmetric => NatKind::Symmetric,
    }
}
