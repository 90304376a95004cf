//! Turns faults into scheduled events by resolving their scopes, durations and repetitions.
//!
//! A repeated fault affects the same peers each time, so that a flapping link is always the same
//! link. Only restarts select their peers anew, among those that are down at the time.

use peerglass_core::{Peer, Rng, Time};
use peerglass_sim::{LinkFault, LinkRule, PeerSet};

use super::Planner;
use super::groups::{Members, RngStream, rng_for};
use super::intervals::FaultInterval;
use super::outages::{Outage, Restart};
use super::strike::{PeerStrike, Strike};
use crate::interface::PlanError;
use crate::scenario::{Fault, FaultSpec, PeerFaultSpec, Scope, fixed_members};
use crate::units::Span;

impl Planner<'_> {
    /// Plans all faults except restarts and Sybil attacks. Peer selection does not depend on churn,
    /// so this may run before or after churn is planned.
    pub(super) fn plan_faults(&mut self, faults: &[FaultSpec]) -> Result<(), PlanError> {
        for (number, fault) in faults.iter().enumerate() {
            match &fault.what {
                Fault::Peers {
                    what: PeerFaultSpec::Restart { .. },
                    ..
                }
                | Fault::Swarm { .. } => {}
                Fault::Peers { who, what } => self.plan_peers(number, fault, who, *what),
                Fault::Links { from, to, what } => {
                    let rng = &mut rng_for(self.seed, RngStream::Faults, number);
                    let (from, to) = (self.set(from, rng), self.set(to, rng));
                    self.plan_rules(
                        fault,
                        &[LinkRule {
                            from,
                            to,
                            what: (*what).into(),
                        }],
                    );
                }
                Fault::Partition {
                    sides,
                    one_way,
                    bridge,
                } => {
                    let rules = self.partition(number, sides, *one_way, bridge.as_ref())?;
                    self.plan_rules(fault, &rules);
                }
            }
            self.check_size()?;
        }
        Ok(())
    }

    fn plan_peers(&mut self, number: usize, fault: &FaultSpec, who: &Scope, what: PeerFaultSpec) {
        // Only peers that have joined can crash or freeze, so sample among those.
        let must_have_joined = matches!(what, PeerFaultSpec::Crash { .. } | PeerFaultSpec::Freeze);
        let eligible = |members: Members| {
            if must_have_joined {
                self.joined_by(&members, fault.at)
            } else {
                members
            }
        };
        let rng = &mut rng_for(self.seed, RngStream::Faults, number);
        let targets = self.targets(fault, who, rng, eligible);
        for moment in fault.moments(self.scenario.duration) {
            if self.check_size().is_err() {
                return;
            }
            for (i, peer) in targets.iter().enumerate() {
                let from = Time::ZERO
                    + moment.0
                    + super::spread(fault.within, i as u32, targets.len() as u32);
                let until = fault.lasting.map_or(Time::MAX, |lasting| from + lasting.0);
                self.plan_one(*peer, from, until, what);
            }
        }
    }

    /// Returns the peers of `who` in the order in which `fault` strikes them, which the seed decides.
    fn targets(
        &self,
        fault: &FaultSpec,
        who: &Scope,
        rng: &mut Rng,
        eligible: impl FnOnce(Members) -> Members,
    ) -> Vec<Peer> {
        let mut targets = self.groups.select_among(who, rng, eligible);
        let is_drawn = matches!(who, Scope::Fraction(..) | Scope::Count(..));
        if !(is_drawn || fault.within.is_zero() || self.scenario.origin.breaks_ties_by_number) {
            rng.shuffle(&mut targets);
        }
        targets
    }

    fn plan_one(&mut self, peer: Peer, from: Time, until: Time, what: PeerFaultSpec) {
        match what {
            PeerFaultSpec::Crash { keep_state } => self.outages.downtimes.push(Outage {
                peer,
                from,
                until,
                fresh: !keep_state,
            }),
            PeerFaultSpec::Freeze => self.fault_events.push((
                from,
                Strike::Peer {
                    peer,
                    what: PeerStrike::Freeze(until.since(from)),
                },
            )),
            _ => self.intervals.push(FaultInterval {
                peer,
                from,
                until,
                what,
            }),
        }
    }

    /// Plans restarts in chronological order. They apply to peers that are down, so all crashes and
    /// churn must be planned first.
    pub(super) fn plan_restarts(&mut self, faults: &[FaultSpec]) {
        let mut restarts: Vec<(Span, usize, &FaultSpec)> = Vec::new();
        for (number, fault) in faults.iter().enumerate() {
            if let Fault::Peers {
                what: PeerFaultSpec::Restart { .. },
                ..
            } = &fault.what
            {
                restarts.extend(
                    fault
                        .moments(self.scenario.duration)
                        .map(|moment| (moment, number, fault)),
                );
            }
        }
        restarts.sort_by_key(|(moment, number, _)| (*moment, *number));
        self.outages.sort();
        for (moment, number, fault) in restarts {
            let Fault::Peers {
                who,
                what: PeerFaultSpec::Restart { keep_state },
            } = &fault.what
            else {
                continue;
            };
            let at = Time::ZERO + moment.0;
            // Each occurrence has its own RNG stream.
            let rng = &mut rng_for(self.seed ^ at.as_nanos(), RngStream::Faults, number);
            let targets = self.targets(fault, who, rng, |members| self.down(&members, at));
            for (i, peer) in targets.iter().enumerate() {
                let at = at + super::spread(fault.within, i as u32, targets.len() as u32);
                self.outages.restarts.push(Restart {
                    peer: *peer,
                    at,
                    fresh: !keep_state,
                });
            }
            self.outages.sort();
        }
    }

    /// Returns those of `members` that are down at `at`.
    fn down(&self, members: &Members, at: Time) -> Members {
        let affected_peers = self.outages.affected_peers();
        Members::of(
            affected_peers
                .into_iter()
                .filter(|peer| {
                    members.contains(*peer) && self.outages.is_down(*peer, self.joined(*peer), at)
                })
                .collect(),
        )
    }

    /// Resolves `scope` to the set of peers at one end of a link rule.
    fn set(&self, scope: &Scope, rng: &mut Rng) -> PeerSet {
        if scope.is_all() {
            PeerSet::All
        } else {
            self.groups.members(scope, rng).set()
        }
    }

    /// Returns the link rules that separate `sides`. The peers of `bridge` stay connected to all.
    fn partition(
        &self,
        number: usize,
        sides: &[Scope],
        one_way: bool,
        bridge: Option<&Scope>,
    ) -> Result<Vec<LinkRule>, PlanError> {
        let rng = &mut rng_for(self.seed, RngStream::Faults, number);
        let bridge = bridge.map_or(Members::Range(0, 0), |bridge| {
            self.groups.members(bridge, rng)
        });
        // A side that samples its peers avoids those already taken, but a named group was sampled
        // without regard to the sides. Explicit overlaps were rejected by validation. If `--peers`
        // has created one since, the peer belongs to the first side.
        let mut taken: Vec<Members> = vec![bridge];
        for side in sides {
            let free = |members: Members| members.without(&taken.iter().collect::<Vec<_>>());
            let members = self.groups.members_among(side, rng, free);
            let on_two = |peer: &Peer| taken[1..].iter().any(|other| other.contains(*peer));
            let both: Vec<u32> = members.iter().filter(on_two).map(|peer| peer.0).collect();
            if !both.is_empty() && fixed_members(self.scenario, side).is_none() {
                let both = Scope::Peers(both);
                return Err(PlanError::TwoSides { both });
            }
            taken.push(free(members));
        }
        if sides.len() == 1 {
            taken.push(
                Members::Range(0, self.scenario.numbered_peers())
                    .without(&taken.iter().collect::<Vec<_>>()),
            );
        }
        let sets: Vec<PeerSet> = taken[1..].iter().map(Members::set).collect();
        let cut = |from: &PeerSet, to: &PeerSet| LinkRule {
            from: from.clone(),
            to: to.clone(),
            what: LinkFault::Cut,
        };
        let pairs = (0..sets.len())
            .flat_map(|i| (0..sets.len()).map(move |j| (i, j)))
            .filter(|(i, j)| if one_way { (*i, *j) == (0, 1) } else { i != j });
        Ok(pairs.map(|(i, j)| cut(&sets[i], &sets[j])).collect())
    }

    fn plan_rules(&mut self, fault: &FaultSpec, rules: &[LinkRule]) {
        for moment in fault.moments(self.scenario.duration) {
            let from = Time::ZERO + moment.0;
            for rule in rules {
                let number = self.rules;
                self.rules += 1;
                self.fault_events.push((
                    from,
                    Strike::Rule {
                        number,
                        rule: Box::new(rule.clone()),
                    },
                ));
                if let Some(lasting) = fault.lasting {
                    self.fault_events
                        .push((from + lasting.0, Strike::Lift { number }));
                }
            }
        }
    }
}
