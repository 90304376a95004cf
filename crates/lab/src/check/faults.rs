//! Validation of `[[fault]]` and `[[crash]]`. A partition's *bridge* is a set of peers that belong
//! to no side and can reach all sides.

use super::Rules;
use super::contradictions::Contradictions;
use crate::scenario::{
    Behaviour, Fault, FaultSpec, Lie, LinkFaultSpec, MAX_PEERS, Near, PeerFaultSpec, PeerRange,
    ScenarioError, Scope, Table, fixed_members,
};
use crate::units::Share;

/// The maximum number of repetitions of one fault.
const MAX_REPETITIONS: usize = 100_000;
/// The maximum number of sides of a partition. Each pair of sides needs a link rule.
const MAX_SIDES: usize = 16;

/// The behaviours that a protocol has to define, as scenario files write them.
const PROTOCOL_SPECIFIC: [(Behaviour, &str); 6] = [
    (Behaviour::Equivocate, r#""equivocate""#),
    (Behaviour::Corrupt(Share::ALL), r#""corrupt""#),
    (Behaviour::FreeRide, r#""free-ride""#),
    (
        Behaviour::Lie(Lie::Contacts),
        r#""lie" with lie = "contacts""#,
    ),
    (Behaviour::Lie(Lie::Values), r#""lie" with lie = "values""#),
    (
        Behaviour::Lie(Lie::Providers),
        r#""lie" with lie = "providers""#,
    ),
];

impl Rules<'_> {
    pub(super) fn faults(&self) -> Result<(), ScenarioError> {
        let mut attackers = 0u64;
        for (table, fault) in self.scenario.faults() {
            self.timing(table, &fault)?;
            for (key, scope) in fault.scopes() {
                self.scope(table, key, scope)?;
            }
            match &fault.what {
                Fault::Peers { who, what } => self.peer_fault(table, &fault, who, *what)?,
                Fault::Links {
                    what: LinkFaultSpec::Delay(extra),
                    ..
                } => {
                    self.require(!extra.is_zero(), table, "extra", || {
                        "the `extra` delay must be above zero".into()
                    })?;
                }
                Fault::Links { .. } => {}
                Fault::Partition {
                    sides,
                    one_way,
                    bridge,
                } => {
                    self.partition(table, sides, *one_way)?;
                    self.disjoint_sides(table, sides, bridge.as_ref())?;
                }
                Fault::Swarm {
                    count,
                    near,
                    bits,
                    behaviour,
                } => {
                    attackers += u64::from(*count);
                    behaviour
                        .iter()
                        .try_for_each(|behaviour| self.behaviour(table, *behaviour))?;
                    self.sybils(table, attackers, near, *bits)?;
                }
            }
        }
        Contradictions::find(self)
    }

    /// Validates the start (`at`), duration (`for`), period (`every`) and repeat count (`times`).
    fn timing(&self, table: Table<'_>, fault: &FaultSpec) -> Result<(), ScenarioError> {
        let zero = [("for", fault.lasting), ("every", fault.every)]
            .into_iter()
            .find(|(_, span)| span.is_some_and(|span| span.is_zero()));
        self.require(
            zero.is_none(),
            table,
            zero.map_or("", |(key, _)| key),
            || {
                format!(
                    "`{}` must be above zero: leave it out for a fault that {}",
                    zero.map_or("", |(key, _)| key),
                    "is permanent, or occurs once"
                )
            },
        )?;
        self.require(
            fault.times.is_none() || fault.every.is_some(),
            table,
            "times",
            || "times needs every: the interval between repetitions".into(),
        )?;
        self.require(fault.times != Some(0), table, "times", || {
            "a fault occurs at least once: `times` must be 1 or more".into()
        })?;
        let ends_before_next = fault
            .lasting
            .zip(fault.every)
            .is_none_or(|(lasting, every)| lasting < every);
        self.require(ends_before_next, table, "every", || {
            "the fault would repeat before it is over: every must be longer than for".into()
        })?;
        let last = fault
            .every
            .unwrap_or_default()
            .0
            .saturating_mul(fault.times.unwrap_or(1) - 1);
        self.within_run(
            table,
            "at",
            fault
                .at
                .0
                .saturating_add(last)
                .saturating_add(fault.occurrence_length()),
        )?;
        let is_too_frequent = fault
            .moments(self.scenario.duration)
            .take(MAX_REPETITIONS + 1)
            .count()
            > MAX_REPETITIONS;
        self.require(!is_too_frequent, table, "every", || {
            format!(
                "it would occur more than {MAX_REPETITIONS} times: raise `every`, or set `times`"
            )
        })
    }

    fn peer_fault(
        &self,
        table: Table<'_>,
        fault: &FaultSpec,
        who: &Scope,
        what: PeerFaultSpec,
    ) -> Result<(), ScenarioError> {
        match what {
            PeerFaultSpec::Crash { .. } | PeerFaultSpec::Freeze => {
                self.have_joined(table, fault, who)
            }
            PeerFaultSpec::Restart { .. } => self.follows_a_crash(table, fault),
            PeerFaultSpec::Slow { each } => self.require(!each.is_zero(), table, "each", || {
                "`each`, the processing time of a slow peer, must be above zero".into()
            }),
            PeerFaultSpec::Clock { drift_ppm, .. } => self.require(
                (-999_999.0..=1e9).contains(&drift_ppm),
                table,
                "drift_ppm",
                || {
                    format!(
                        "a clock cannot drift by {drift_ppm} ppm: allowed is -999999 to \
                         1000000000, it never runs backwards"
                    )
                },
            ),
            PeerFaultSpec::Byzantine { behaviour } => self.behaviour(table, behaviour),
            PeerFaultSpec::Throttle { .. } | PeerFaultSpec::Disk { .. } => Ok(()),
        }
    }

    /// Checks that the protocol defines `behaviour`, if that is protocol-specific.
    fn behaviour(&self, table: Table<'_>, behaviour: Behaviour) -> Result<(), ScenarioError> {
        let is_protocol_specific = matches!(
            behaviour,
            Behaviour::Corrupt(_) | Behaviour::Equivocate | Behaviour::FreeRide | Behaviour::Lie(_)
        );
        let protocol = self.scenario.registry_entry();
        let is_defined = |behaviour| protocol.defines(self.scenario, behaviour);
        let is_valid = !is_protocol_specific || is_defined(behaviour);
        self.require(is_valid, table, "behaviour", || {
            let mut allowed = vec![r#""silent", "replay", "delay", "drop""#];
            let defined = PROTOCOL_SPECIFIC
                .iter()
                .filter(|(other, _)| is_defined(*other));
            allowed.extend(defined.map(|(_, words)| *words));
            format!(
                "`{}` does not define the Byzantine behaviour `{}`: allowed are {}",
                protocol.name(),
                crate::forgery::name(behaviour),
                allowed.join(", ")
            )
        })
    }

    /// Checks that explicitly named peers have joined by the time of the fault.
    fn have_joined(
        &self,
        table: Table<'_>,
        fault: &FaultSpec,
        who: &Scope,
    ) -> Result<(), ScenarioError> {
        if who.is_all() {
            return Ok(());
        }
        // Bootstrap peers join at the start, whatever their numbers.
        let bootstrap = self.scenario.origin.population.bootstrap.as_ref();
        let first = bootstrap.and_then(|scope| fixed_members(self.scenario, scope));
        let first = first.unwrap_or_default();
        let is_not_bootstrap = |peer: &u32| !first.iter().any(|it| (it.from..it.to).contains(peer));
        let named = fixed_members(self.scenario, who)
            .unwrap_or_default()
            .into_iter();
        let last = named
            .filter_map(|range| (range.from..range.to).rfind(is_not_bootstrap))
            .max();
        let joins = last.map(|last| (last, self.scenario.joins_at(last)));
        self.require(
            joins.is_none_or(|(_, joins)| joins <= fault.at),
            table,
            "at",
            || {
                let (last, joins) = joins.unwrap_or_default();
                format!(
                    "peer {last} has not joined yet at {}: it joins at {joins}",
                    fault.at
                )
            },
        )
    }

    fn follows_a_crash(&self, table: Table<'_>, restart: &FaultSpec) -> Result<(), ScenarioError> {
        let crashes = |fault: &FaultSpec| {
            matches!(
                fault.what,
                Fault::Peers {
                    what: PeerFaultSpec::Crash { .. },
                    ..
                }
            ) && fault.at <= restart.at
        };
        let has_crash = self.scenario.faults().any(|(_, fault)| crashes(&fault))
            || self
                .scenario
                .churn
                .iter()
                .any(|churn| self.scenario.churn_from(churn) <= restart.at);
        self.require(has_crash, table, "at", || {
            format!(
                "nobody has crashed by {}: a restart is for peers that are down",
                restart.at
            )
        })
    }

    fn partition(
        &self,
        table: Table<'_>,
        sides: &[Scope],
        one_way: bool,
    ) -> Result<(), ScenarioError> {
        let at = |is_valid, message: String| self.require(is_valid, table, "sides", || message);
        at(
            (1..=MAX_SIDES).contains(&sides.len()),
            format!("a partition has 1 to {MAX_SIDES} sides; one side is cut off from all others"),
        )?;
        at(
            !sides.iter().any(Scope::is_all),
            "one side contains all peers: leave some for another side".into(),
        )?;
        at(
            !one_way || sides.len() <= 2,
            "a one-way partition is from the first side to the second: it has 1 or 2 sides".into(),
        )?;
        let duplicate = (1..sides.len()).find(|i| {
            sides[..*i].contains(&sides[*i])
                && matches!(
                    sides[*i],
                    Scope::Group(_) | Scope::Peers(_) | Scope::Range(_)
                )
        });
        at(
            duplicate.is_none(),
            format!(
                "{} is on two sides",
                duplicate.map_or(String::new(), |i| sides[i].to_string())
            ),
        )
    }

    /// Checks that no peer is on two sides. Members of the bridge are exempt.
    fn disjoint_sides(
        &self,
        table: Table<'_>,
        sides: &[Scope],
        bridge: Option<&Scope>,
    ) -> Result<(), ScenarioError> {
        let Some(bridge) = bridge.map_or(Some(Vec::new()), |bridge| {
            fixed_members(self.scenario, bridge)
        }) else {
            return Ok(());
        };
        let on_bridge = |peer: &u32| {
            let mut ranges = bridge.iter();
            ranges.any(|range| (range.from..range.to).contains(peer))
        };
        let known = sides.iter().map(|side| fixed_members(self.scenario, side));
        let known: Vec<_> = sides.iter().zip(known).collect();
        for (i, (side, peers)) in known.iter().enumerate() {
            for (other, others) in &known[..i] {
                let (Some(peers), Some(others)) = (peers, others) else {
                    continue;
                };
                let both: Vec<u32> = intersection(peers, others)
                    .flat_map(|range| range.from..range.to)
                    .filter(|peer| !on_bridge(peer))
                    .collect();
                self.require(both.is_empty(), table, "sides", || {
                    let both = Scope::Peers(both);
                    format!("{both} is on two sides, {other} and {side}: sides must be disjoint")
                })?;
            }
        }
        Ok(())
    }

    /// Validates a Sybil attack. `attackers` counts its peers and those of the preceding tables.
    fn sybils(
        &self,
        table: Table<'_>,
        attackers: u64,
        near: &Near,
        bits: Option<u32>,
    ) -> Result<(), ScenarioError> {
        let peers = u64::from(self.scenario.peers) + attackers;
        self.require(peers <= u64::from(MAX_PEERS), table, "count", || {
            format!("with all attackers there are {peers} peers: allowed are up to {MAX_PEERS}")
        })?;
        self.require(bits.is_none_or(|bits| bits <= 256), table, "bits", || {
            "a key has 256 bits: `bits` must be 0 to 256".into()
        })?;
        if let Near::Content(name) = near {
            self.content_name(table, "content", name)
        } else {
            Ok(())
        }
    }

    /// Checks that the scenario has a content called `name`.
    pub(crate) fn content_name(
        &self,
        table: Table<'_>,
        key: &str,
        name: &str,
    ) -> Result<(), ScenarioError> {
        let names: Vec<&str> = self
            .scenario
            .content
            .iter()
            .map(|content| content.name.as_str())
            .collect();
        self.require(names.contains(&name), table, key, || match names[..] {
            [] => format!("there is no content `{name}`: the scenario has no [[content]]"),
            _ => format!(
                "there is no content `{name}`: there are {}",
                names.join(", ")
            ),
        })
    }
}

/// Returns the intersection of two ascending lists of ranges.
fn intersection<'a>(
    one: &'a [PeerRange],
    other: &'a [PeerRange],
) -> impl Iterator<Item = PeerRange> {
    let (mut i, mut j) = (0, 0);
    let next = move || {
        let (a, b) = (one.get(i)?, other.get(j)?);
        if a.to < b.to {
            i += 1
        } else {
            j += 1
        }
        Some((a.from.max(b.from), a.to.min(b.to)))
    };
    std::iter::from_fn(next)
        .filter(|(from, to)| from < to)
        .map(|(from, to)| PeerRange { from, to })
}
