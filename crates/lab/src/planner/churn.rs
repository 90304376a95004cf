//! Turns churn models into *outages*: the intervals during which each peer is offline.
//!
//! ```text
//!   with downtimes        a ───────┐   ┌──────────┐     ┌──     each peer alternates,
//!                         b ─┐  ┌─────────┐             ┌──     with its own RNG
//!
//!   with interarrivals    a ───────┐        ┌───────────        one arrival process;
//!                         b ─┐              ╵        ┌──        each brings back an offline peer
//!                         arrivals ╵        ╵        ╵
//! ```
//!
//! In equilibrium, a peer's first session or downtime is the remainder of one that is already in
//! progress ([`Distribution::residual`]).
//!
//! Diurnal variation changes how soon peers return. It uses thinning (Lewis and Shedler,
//! *Simulation of Nonhomogeneous Poisson Processes by Thinning*, 1979): arrivals are generated at
//! the peak rate, and each is accepted with the ratio of the current rate to the peak rate.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::path::PathBuf;

use peerglass_core::{Peer, Rng, Time};

use super::groups::{Members, RngStream, rng_for};
use super::outages::Outage;
use super::{Planner, trace};
use crate::distribution::{Distribution, Trace, span};
use crate::interface::PlanError;
use crate::scenario::{ChurnSpec, DistributionSpec, DiurnalSpec, Scenario, Start};

/// The maximum number of planned faults and offline intervals, and of operations per workload. The
/// limit exists because the whole plan is kept in memory.
pub const MOST: usize = 50_000_000;

/// An optional periodic modulation of a rate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Diurnal(Option<DiurnalSpec>);

impl Diurnal {
    pub(super) fn new(spec: Option<DiurnalSpec>) -> Self {
        Self(spec.filter(|spec| !spec.period.is_zero()))
    }

    /// Returns the ratio of the peak rate to the mean rate.
    pub(super) fn peak_ratio(self) -> f64 {
        1.0 + self.0.map_or(0.0, |spec| spec.amplitude.0)
    }

    /// Decides at random whether to accept an arrival at `at` that was generated at the peak rate.
    pub(super) fn accepts(self, at: Time, rng: &mut Rng) -> bool {
        let Some(spec) = self.0 else { return true };
        let phase = (at.as_nanos() as f64 - spec.peak.nanos() as f64) / spec.period.nanos() as f64;
        let now = 1.0 + spec.amplitude.0 * libm::cos(core::f64::consts::TAU * phase);
        rng.chance(now / self.peak_ratio())
    }
}

/// A churn model with its defaults and its session distribution resolved.
struct Churn {
    session: Distribution,
    from: Time,
    until: Time,
    start: Start,
    /// Whether a peer returns without its state.
    fresh: bool,
    diurnal: Diurnal,
}

impl Planner<'_> {
    pub(super) fn plan_churn(&mut self) -> Result<(), PlanError> {
        for (number, spec) in self.scenario.churn.iter().enumerate() {
            let members = self
                .groups
                .members(&spec.who, &mut rng_for(self.seed, RngStream::Churn, number));
            let churn = self.churn(spec)?;
            // A peer's RNG stream does not depend on the other members of the group.
            let seed = self.seed ^ (number as u64 + 1) << 40 ^ RngStream::Churn as u64;
            match (&spec.downtime, &spec.interarrival) {
                (Some(downtime), _) => {
                    let downtime = self.distribution(downtime)?;
                    for peer in members.iter() {
                        self.alternate(&churn, &downtime, peer, &mut Rng::for_step(seed, peer, 0));
                        self.check_size()?;
                    }
                }
                (None, Some(interarrival)) => {
                    let interarrival = self.distribution(interarrival)?;
                    self.plan_replacements(
                        &churn,
                        &interarrival,
                        &members,
                        &mut Rng::for_step(seed, Peer(u32::MAX), 0),
                    )?;
                }
                (None, None) => {}
            }
        }
        Ok(())
    }

    fn churn(&self, spec: &ChurnSpec) -> Result<Churn, PlanError> {
        let end = self.scenario.duration;
        Ok(Churn {
            session: self.distribution(&spec.session)?,
            from: Time::ZERO + self.scenario.churn_from(spec).0,
            until: Time::ZERO + spec.until.unwrap_or(end).0.min(end.0),
            start: spec.start,
            fresh: !spec.keep_state,
            diurnal: Diurnal::new(spec.diurnal),
        })
    }

    /// Plans the alternating sessions and downtimes of one peer.
    fn alternate(&mut self, churn: &Churn, downtime: &Distribution, peer: Peer, rng: &mut Rng) {
        let mut now = churn.from.max(self.joined(peer));
        let up = churn.session.mean() / (churn.session.mean() + downtime.mean());
        let mut starts_online = Some(churn.start)
            .filter(|start| *start == Start::Equilibrium)
            .map(|_| rng.chance(up));
        while now < churn.until {
            let session = match starts_online {
                Some(true) => churn.session.residual(rng),
                Some(false) => 0.0,
                None => churn.session.sample(rng),
            };
            let from = if starts_online == Some(false) {
                now
            } else {
                now + span(session)
            };
            if from >= churn.until {
                return;
            }
            let until = self.return_time(churn, downtime, from, starts_online == Some(false), rng);
            self.outages.downtimes.push(Outage {
                peer,
                from,
                until,
                fresh: churn.fresh,
            });
            (now, starts_online) = (until, None);
        }
    }

    /// Samples the time at which a peer that left at `from` returns. Returns `Time::MAX` if that is
    /// after the churn ends. `is_in_progress` means that the downtime began before `from`.
    fn return_time(
        &self,
        churn: &Churn,
        downtime: &Distribution,
        from: Time,
        is_in_progress: bool,
        rng: &mut Rng,
    ) -> Time {
        let mut at = from;
        let mut offline = if is_in_progress {
            downtime.residual(rng)
        } else {
            downtime.sample(rng)
        };
        loop {
            at += span(offline / churn.diurnal.peak_ratio());
            if at > churn.until {
                return Time::MAX;
            }
            if churn.diurnal.accepts(at, rng) {
                return at;
            }
            offline = downtime.sample(rng);
        }
    }

    /// Plans a single arrival process for `members`. Each arrival brings back a random offline
    /// peer.
    fn plan_replacements(
        &mut self,
        churn: &Churn,
        interarrival: &Distribution,
        members: &Members,
        rng: &mut Rng,
    ) -> Result<(), PlanError> {
        // The mean number of online peers, by Little's law.
        let population = (churn.session.mean() / interarrival.mean())
            .round()
            .min(members.len() as f64) as usize;
        let shuffled = members.draw(members.len(), rng);
        let staying = if churn.start == Start::Fresh {
            shuffled.len()
        } else {
            population
        };
        let (up, down) = shuffled.split_at(staying.min(shuffled.len()));
        let mut offline: Vec<(Time, Peer)> = down
            .iter()
            .map(|peer| (churn.from.max(self.joined(*peer)), *peer))
            .collect();
        let mut leaving = BinaryHeap::new();
        for peer in up {
            let left = if churn.start == Start::Fresh {
                churn.session.sample(rng)
            } else {
                churn.session.residual(rng)
            };
            leaving.push(Reverse((
                churn.from.max(self.joined(*peer)) + span(left),
                *peer,
            )));
        }
        let mut arrival = churn.from;
        loop {
            arrival += span(interarrival.sample(rng) / churn.diurnal.peak_ratio());
            while let Some(Reverse((at, _))) = leaving.peek()
                && *at <= arrival.min(churn.until)
            {
                offline.extend(leaving.pop().map(|Reverse(gone)| gone));
            }
            if arrival > churn.until {
                break;
            }
            if !churn.diurnal.accepts(arrival, rng) || offline.is_empty() {
                continue;
            }
            let (from, peer) = offline.swap_remove(rng.index(offline.len()));
            // A peer that has not joined yet cannot return.
            if from < arrival {
                self.outages.downtimes.push(Outage {
                    peer,
                    from,
                    until: arrival,
                    fresh: churn.fresh,
                });
                leaving.push(Reverse((arrival + span(churn.session.sample(rng)), peer)));
            } else {
                offline.push((from, peer));
            }
            self.check_size()?;
        }
        let never_returning = offline.into_iter().map(|(from, peer)| Outage {
            peer,
            from,
            until: Time::MAX,
            fresh: churn.fresh,
        });
        self.outages.downtimes.extend(never_returning);
        self.check_size()
    }

    /// Fails if the plan exceeds `MOST` entries, which bounds its memory use.
    pub(super) fn check_size(&self) -> Result<(), PlanError> {
        let planned = self.outages.downtimes.len() + self.intervals.len() + self.fault_events.len();
        if planned <= MOST {
            Ok(())
        } else {
            Err(PlanError::TooMuch {
                what: "faults, departures and returns",
                most: MOST,
            })
        }
    }

    /// Builds the distribution for `spec`. Reads a trace file unless it was loaded in advance.
    pub(super) fn distribution(&self, spec: &DistributionSpec) -> Result<Distribution, PlanError> {
        let DistributionSpec::Trace { path } = spec else {
            return Ok(of(spec));
        };
        let mut known = self.scenario.origin.traces.iter();
        let trace = match known.find(|(other, _)| other == path) {
            Some((_, trace)) => trace.clone(),
            None => trace::read(&self.scenario.resolve(path))?,
        };
        Ok(Distribution::Trace(trace))
    }
}

/// Reads all traces that `scenario` names.
pub(crate) fn traces(scenario: &Scenario) -> Result<Vec<(PathBuf, Trace)>, PlanError> {
    let mut traces = Vec::new();
    for (.., path) in scenario.trace_paths() {
        traces.push((path.clone(), trace::read(&scenario.resolve(path))?));
    }
    Ok(traces)
}

/// Builds the distribution for `spec` without reading files. A trace yields an infinite constant.
pub(crate) fn of(spec: &DistributionSpec) -> Distribution {
    match spec {
        DistributionSpec::Constant { value } => Distribution::Constant(value.0.as_secs_f64()),
        DistributionSpec::Exponential { mean } => Distribution::Exponential(mean.0.as_secs_f64()),
        DistributionSpec::Weibull { shape, scale } => {
            Distribution::Weibull(*shape, scale.0.as_secs_f64())
        }
        DistributionSpec::Pareto { shape, scale } => {
            Distribution::Pareto(*shape, scale.0.as_secs_f64())
        }
        DistributionSpec::Trace { .. } => Distribution::Constant(f64::INFINITY),
    }
}
