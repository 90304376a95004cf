//! Random faults: generates a fault schedule for a scenario from a seed.
//!
//! A generated fault looks hand-written: exact peers, round times and realistic magnitudes. Every
//! fault names its peers by number or as a range, and does not use the run's RNG, so removing one
//! leaves the others unchanged. Peers have random keys, so peers with adjacent numbers are not
//! otherwise related.
//!
//! Attackers that join are the exception. The fault gives their number and target key, and the
//! run's RNG chooses the rest of their IDs and their bootstrap peers. The targets include the keys
//! of stored items, if the scenario has any.

use std::time::Duration;

use peerglass_core::{Key, Peer, Rng};

use super::kinds::FaultKind;
use crate::files::value;
use crate::scenario::{
    Behaviour, ContentSpec, DiskState, Fault, FaultSpec, Lie, LinkTrouble, Near, Operation,
    PeerRange, PeerTrouble, Scenario, Scope, WorkloadSpec,
};
use crate::units::{Rate, Share, Skew, Span};

/// Separates the RNG stream for generated faults from all other streams.
const RNG_SALT: u64 = 0x6875_6e74_6564_2121;
/// The maximum number of attempts to draw a fault that is consistent with the earlier ones.
const TRIES: usize = 10;

/// The limits on the random faults that a hunt injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drawing {
    /// The maximum number of faults to add. With 0, only the scenario's own faults occur.
    pub most: usize,
    /// If set, peers may turn Byzantine, and attackers may join.
    pub byzantine: bool,
}

impl Drawing {
    /// Returns a copy of `scenario` with `seed`, and with that seed's random faults appended.
    #[must_use]
    pub fn draw(self, scenario: &Scenario, seed: u64) -> Scenario {
        self.draw_among(None, scenario, seed)
    }

    /// Like `draw`, but restricted to `kinds` if given.
    pub(super) fn draw_among(
        self,
        kinds: Option<&[FaultKind]>,
        scenario: &Scenario,
        seed: u64,
    ) -> Scenario {
        let benign = match kinds {
            None => Vec::from(BENIGN),
            Some(kinds) => kinds
                .iter()
                .flat_map(|kind| Draw::of(*kind))
                .copied()
                .collect(),
        };
        let mut drawn = scenario.clone();
        drawn.seed = seed;
        let has_kinds = self.byzantine || !benign.is_empty();
        if !has_kinds || scenario.peers == 0 || self.most == 0 || scenario.duration.is_zero() {
            return drawn;
        }
        let mut rng = Rng::for_step(seed ^ RNG_SALT, Peer(0), 0);
        let own = drawn.fault.len();
        for _ in 0..=rng.index(self.most) {
            for _ in 0..TRIES {
                let fault = FaultGenerator {
                    scenario: &drawn,
                    own,
                    keeps_disks: kinds.is_some_and(|kinds| !kinds.contains(&FaultKind::Disk)),
                    rng: &mut rng,
                }
                .fault(&benign, self.byzantine);
                drawn.fault.push(fault);
                if super::is_valid(&drawn) {
                    break;
                }
                drawn.fault.pop();
            }
        }
        drawn
    }
}

/// The faults that can be drawn. Listing one several times raises its probability.
#[derive(Clone, Copy)]
enum Draw {
    Crash,
    Restart,
    Freeze,
    Slow,
    Clock,
    Throttle,
    Disk,
    Partition,
    HealingPartition,
    Loss,
    Delay,
    Duplicate,
    Byzantine,
    Sybils,
}

impl Draw {
    /// Returns the draws of a kind, unless that is Byzantine.
    const fn of(kind: FaultKind) -> &'static [Self] {
        match kind {
            FaultKind::Lost => &[Self::Loss],
            FaultKind::Copied => &[Self::Duplicate],
            FaultKind::Crash => &[Self::Crash, Self::Restart],
            FaultKind::Early => &[Self::Delay],
            FaultKind::Partition => &[Self::Partition],
            FaultKind::HealingPartition => &[Self::HealingPartition],
            FaultKind::Freeze => &[Self::Freeze],
            FaultKind::Slow => &[Self::Slow],
            FaultKind::Clock => &[Self::Clock],
            FaultKind::Throttle => &[Self::Throttle],
            FaultKind::Disk => &[Self::Disk],
            FaultKind::Byzantine => &[],
        }
    }
}

/// The default draws: faults in which no peer is Byzantine.
const BENIGN: [Draw; 12] = [
    Draw::Crash,
    Draw::Crash,
    Draw::Restart,
    Draw::Freeze,
    Draw::Slow,
    Draw::Clock,
    Draw::Throttle,
    Draw::Disk,
    Draw::Partition,
    Draw::Loss,
    Draw::Delay,
    Draw::Duplicate,
];

struct FaultGenerator<'a> {
    scenario: &'a Scenario,
    /// The number of the scenario's own faults. Those from this index on were drawn.
    own: usize,
    /// If set, saved state survives every crash, as in the model checker.
    keeps_disks: bool,
    rng: &'a mut Rng,
}

impl FaultGenerator<'_> {
    fn fault(&mut self, benign: &[Draw], byzantine: bool) -> FaultSpec {
        // With Byzantine peers, a third of the faults are malicious, and a quarter of those are
        // attackers that join.
        let byzantine_kinds = [
            Draw::Byzantine,
            Draw::Byzantine,
            Draw::Byzantine,
            Draw::Sybils,
        ];
        let kind = if benign.is_empty() || (byzantine && self.rng.below(3) == 0) {
            self.pick(&byzantine_kinds)
        } else {
            self.pick(benign)
        };
        let what = match kind {
            Draw::Crash => PeerTrouble::Crash {
                keep_state: self.coin() || self.keeps_disks,
            },
            Draw::Restart => return self.restart(),
            Draw::Freeze => PeerTrouble::Freeze,
            Draw::Slow => PeerTrouble::Slow {
                each: self.millis(&[5, 20, 100, 500]),
            },
            Draw::Clock => {
                let skew = self.pick(&[0i64, 200, 5_000, 60_000])
                    * if self.coin() { 1_000_000 } else { -1_000_000 };
                PeerTrouble::Clock {
                    skew: Skew(skew),
                    drift_ppm: self.pick(&[0.0, -500.0, 500.0, 100_000.0]),
                }
            }
            Draw::Throttle => {
                let rate = Rate(self.pick(&[1_250.0, 12_500.0, 125_000.0]));
                let (up, down) = self.pick(&[(true, false), (false, true), (true, true)]);
                PeerTrouble::Throttle {
                    up: up.then_some(rate),
                    down: down.then_some(rate),
                }
            }
            Draw::Disk => PeerTrouble::Disk {
                state: self.pick(&[DiskState::Full, DiskState::Broken, DiskState::Corrupt]),
            },
            Draw::Byzantine => PeerTrouble::Byzantine {
                behaviour: self.behaviour(),
            },
            Draw::Sybils => return self.sybils(),
            Draw::Partition => return self.partition(),
            Draw::HealingPartition => {
                let mut fault = self.partition();
                // The partition begins within the first 90 % of the run, so this ends in time.
                fault.lasting = fault.lasting.or_else(|| Some(self.percent_of_run(1, 9)));
                return fault;
            }
            Draw::Loss => return self.links(|this| LinkTrouble::Loss(this.share())),
            Draw::Delay => {
                return self
                    .links(|this| LinkTrouble::Delay(this.millis(&[100, 500, 2_000, 15_000])));
            }
            Draw::Duplicate => return self.links(|this| LinkTrouble::Duplicate(this.share())),
        };
        let within = if self.rng.below(4) == 0 {
            self.percent_of_run(0, 20)
        } else {
            Span::default()
        };
        let who = self.who();
        self.at_random_time(within, Fault::Peers { who, what })
    }

    /// Restarts the peers of a permanent crash drawn earlier. If there is none, draws a crash
    /// instead.
    fn restart(&mut self) -> FaultSpec {
        let is_permanent_crash = |fault: &&FaultSpec| {
            matches!(
                fault.what,
                Fault::Peers {
                    what: PeerTrouble::Crash { .. },
                    ..
                }
            ) && fault.lasting.is_none()
        };
        let crashes: Vec<&FaultSpec> = self.scenario.fault[self.own..]
            .iter()
            .filter(is_permanent_crash)
            .collect();
        let keep_state = self.coin() || self.keeps_disks;
        match self.rng.pick(&crashes) {
            Some(FaultSpec {
                at,
                within,
                what: Fault::Peers { who, .. },
                ..
            }) => {
                let after = Span(at.0 + within.0 + self.percent_of_run(1, 40).0);
                let what = Fault::Peers {
                    who: who.clone(),
                    what: PeerTrouble::Restart { keep_state },
                };
                FaultSpec {
                    at: after,
                    within: Span::default(),
                    lasting: None,
                    every: None,
                    times: None,
                    what,
                }
            }
            _ => {
                let who = self.who();
                self.at_random_time(
                    Span::default(),
                    Fault::Peers {
                        who,
                        what: PeerTrouble::Crash { keep_state },
                    },
                )
            }
        }
    }

    fn partition(&mut self) -> FaultSpec {
        let peers = self.scenario.peers;
        let sides = if peers >= 4 && self.coin() {
            let cut = 1 + self.rng.below(u64::from(peers) - 1) as u32;
            vec![range(0, cut), range(cut, peers)]
        } else {
            vec![self.who()]
        };
        let one_way = self.rng.below(3) == 0;
        self.at_random_time(
            Span::default(),
            Fault::Partition {
                sides,
                one_way,
                bridge: None,
            },
        )
    }

    /// Draws a Sybil or eclipse attack with k/2, k or 2k attackers, where a lookup returns k peers.
    fn sybils(&mut self) -> FaultSpec {
        let k = self.scenario.kademlia.k.unwrap_or(20) as u32;
        let count = self.pick(&[k.div_ceil(2), k, 2 * k]);
        let behaviour = (self.rng.below(4) > 0).then(|| self.behaviour());
        let what = Fault::Swarm {
            count,
            near: self.target(),
            bits: None,
            behaviour,
        };
        let within = if self.coin() {
            self.percent_of_run(0, 20)
        } else {
            Span::default()
        };
        // Attackers join only once.
        FaultSpec {
            every: None,
            times: None,
            ..self.at_random_time(within, what)
        }
    }

    /// Picks a target: the key of some content or value, or a random key.
    fn target(&mut self) -> Near {
        let content = |content: &ContentSpec| Near::Content(content.name.clone());
        let value = |workload: &WorkloadSpec| match &workload.what {
            Operation::Put(values) => value::name(values.items, values.size, 0)
                .map(|name| Near::Key(name.key().to_string())),
            _ => None,
        };
        let mut targets: Vec<Near> = self
            .scenario
            .content
            .iter()
            .map(content)
            .chain(self.scenario.workload.iter().filter_map(value))
            .collect();
        let mut random = [0; 32];
        self.rng.fill(&mut random);
        targets.push(Near::Key(Key::from_bytes(random).to_string()));
        let which = self.rng.index(targets.len());
        targets.swap_remove(which)
    }

    fn links(&mut self, what: impl FnOnce(&mut Self) -> LinkTrouble) -> FaultSpec {
        let what = what(self);
        let (from, to) = match self.rng.below(3) {
            0 => (self.who(), Scope::all()),
            1 => (Scope::all(), self.who()),
            _ => (Scope::all(), Scope::all()),
        };
        self.at_random_time(Span::default(), Fault::Links { from, to, what })
    }

    fn behaviour(&mut self) -> Behaviour {
        let share = self.share();
        let extra = self.millis(&[100, 1_000, 8_000]);
        self.pick(&[
            Behaviour::Silent,
            Behaviour::Delay(extra),
            Behaviour::Replay,
            Behaviour::Corrupt(share),
            Behaviour::Equivocate,
            Behaviour::Lie(Lie::Contacts),
            Behaviour::Lie(Lie::Values),
            Behaviour::Lie(Lie::Providers),
            Behaviour::Drop(share),
        ])
    }

    /// Schedules a fault at a random time. It usually has an end, and sometimes repeats.
    fn at_random_time(&mut self, within: Span, what: Fault) -> FaultSpec {
        let at = self.percent_of_run(0, 90);
        let left = self.scenario.duration.0.saturating_sub(at.0 + within.0);
        let lasting = (self.rng.below(5) > 0)
            .then(|| self.percent_of_run(1, 40))
            .filter(|lasting| lasting.0 <= left);
        let mut fault = FaultSpec {
            at,
            within,
            lasting,
            every: None,
            times: None,
            what,
        };
        if let Some(lasting) = lasting
            && self.rng.below(4) == 0
        {
            let every = Span(lasting.0 + within.0 + self.percent_of_run(1, 10).0);
            let rounds = (left.saturating_sub(lasting.0).as_nanos() / every.0.as_nanos().max(1))
                .min(5) as u32;
            if rounds > 0 {
                (fault.every, fault.times) = (Some(every), Some(1 + rounds));
            }
        }
        fault
    }

    /// Picks one peer or a range of consecutive peers.
    fn who(&mut self) -> Scope {
        let peers = self.scenario.peers;
        if peers < 3 || self.rng.below(3) == 0 {
            return Scope::Peers(vec![self.rng.below(u64::from(peers)) as u32]);
        }
        let count = 2 + self.rng.below(u64::from(peers / 2).max(1)) as u32;
        let from = self.rng.below(u64::from(peers.saturating_sub(count)) + 1) as u32;
        range(from, (from + count).min(peers))
    }

    /// Returns a round duration between `from` and `to` percent of the scenario's duration.
    fn percent_of_run(&mut self, from: u64, to: u64) -> Span {
        let whole = self.scenario.duration.nanos();
        let unit = [1_000_000_000, 100_000_000, 1_000_000, 1_000]
            .into_iter()
            .find(|unit| whole / 100 >= *unit)
            .unwrap_or(1);
        let at = |hundredths: u64| {
            (u128::from(whole) * u128::from(hundredths) / 100 / u128::from(unit)) as u64
        };
        let from = at(from);
        let to = at(to);
        Span(Duration::from_nanos(
            (from + self.rng.below(to.saturating_sub(from) + 1)).max(u64::from(from > 0)) * unit,
        ))
    }

    fn share(&mut self) -> Share {
        Share(self.pick(&[0.1, 0.25, 0.5, 0.75, 1.0]))
    }

    fn millis(&mut self, of: &[u64]) -> Span {
        Span(Duration::from_millis(self.pick(of)))
    }

    fn coin(&mut self) -> bool {
        self.rng.below(2) == 0
    }

    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.rng.index(of.len())]
    }
}

fn range(from: u32, to: u32) -> Scope {
    if to - from == 1 {
        Scope::Peers(vec![from])
    } else {
        Scope::Range(PeerRange { from, to })
    }
}
