//! Schedules the faults of a plan in the simulator.
//!
//! A [`Strike`] is a scheduled fault event. [`FaultScheduler::schedule`] translates one into the
//! engine's peer faults and link rules.

use std::collections::BTreeMap;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_sim::byzantine::{Delay, Drop, Replay, Silent};
use peerglass_sim::{Access, Adversary, ControlError, Disk, PeerFault, RuleId, Simulation};
use peerglass_trace::Recorder;

use crate::adapter::{Adapter, CommandOf};
use crate::network::with_rates;
use crate::planner::{PeerStrike, Schedule, Strike};
use crate::scenario::{Behaviour, DiskState, Join};

/// The number of its own messages that a replaying peer remembers.
const REPLAYED_MESSAGES: usize = 64;

/// Schedules a plan's fault events in a simulation. They must be passed in the plan's order.
pub(crate) struct FaultScheduler<'a, S: Adapter> {
    adapter: &'a S,
    plan: &'a Schedule<CommandOf<S>>,
    operations: &'a S::Operations,
    /// The network's access links, whose rates a group or a throttle overrides.
    access: Access,
    /// The engine's id of each link rule, by its number in the plan.
    rules: BTreeMap<u32, RuleId>,
}

impl<'a, S: Adapter> FaultScheduler<'a, S> {
    pub(crate) fn new(
        adapter: &'a S,
        plan: &'a Schedule<CommandOf<S>>,
        operations: &'a S::Operations,
        access: Access,
    ) -> Self {
        Self {
            adapter,
            plan,
            operations,
            access,
            rules: BTreeMap::new(),
        }
    }

    /// Schedules one fault event for the time `at`.
    pub(crate) fn schedule<R: Recorder>(
        &mut self,
        simulation: &mut Simulation<S::Protocol, S::Host, R>,
        at: Time,
        strike: &Strike,
    ) -> Result<(), ControlError> {
        match strike {
            Strike::Peer { peer, what } => self.peer(simulation, at, *peer, what),
            Strike::Rule { number, rule } => {
                let id = simulation.rule_at(at, rule.as_ref().clone())?;
                self.rules.insert(*number, id);
                Ok(())
            }
            Strike::Lift { number } => {
                if let Some(id) = self.rules.remove(number) {
                    simulation.lift_at(at, id);
                }
                Ok(())
            }
        }
    }

    fn peer<R: Recorder>(
        &self,
        simulation: &mut Simulation<S::Protocol, S::Host, R>,
        at: Time,
        peer: Peer,
        what: &PeerStrike,
    ) -> Result<(), ControlError> {
        let fault = match what {
            PeerStrike::Crash => PeerFault::Crash,
            PeerStrike::Restart { fresh } => {
                let fresh = fresh.then(|| {
                    Box::new((
                        self.adapter.peer(simulation.config(), peer),
                        self.adapter.host(self.operations, peer),
                    ))
                });
                simulation.fault_at(at, peer, PeerFault::Restart { fresh })?;
                return match rejoin_command(self.adapter, self.plan, (peer, what), at) {
                    Some(command) => simulation.command_at(at, peer, command),
                    None => Ok(()),
                };
            }
            PeerStrike::Freeze(lasting) => PeerFault::Freeze { lasting: *lasting },
            PeerStrike::Slow(each) => PeerFault::Slow { each: *each },
            PeerStrike::Clock { skew, drift } => PeerFault::Clock {
                skew: *skew,
                drift: *drift,
            },
            PeerStrike::Access(throttle) => {
                let own = with_rates(self.access, self.plan.links.get(&peer));
                PeerFault::Access(throttle.as_deref().map(|it| with_rates(own, Some(it))))
            }
            PeerStrike::Disk(state) => PeerFault::Disk(disk(*state)),
            PeerStrike::Bend(behaviour) => PeerFault::Bend(behaviour.and_then(|behaviour| {
                general_adversary(behaviour).or_else(|| self.adapter.adversary(behaviour, peer))
            })),
        };
        simulation.fault_at(at, peer, fault)
    }
}

/// Returns the command with which a peer rejoins at `at`, if `what` restarts it without contacts. It
/// has those of its first join. The first peer had none and would stay isolated, so it gets its
/// *followers*, the peers that join through it.
pub(crate) fn rejoin_command<S: Adapter>(
    adapter: &S,
    plan: &Schedule<CommandOf<S>>,
    (peer, what): (Peer, &PeerStrike),
    at: Time,
) -> Option<CommandOf<S>> {
    if !matches!(what, PeerStrike::Restart { fresh } if *fresh || S::JOINS_AT_RESTART) {
        return None;
    }
    let joins = &plan.joins;
    let first = joins.get(peer.index()).map_or(&[][..], |it| &it.contacts);
    if !first.is_empty() {
        return adapter.join(first.to_vec());
    }
    let others = (0..).map(Peer).zip(joins);
    let followers = others.filter(|(_, join)| join.contacts.contains(&peer));
    // In protocols such as CAN, only a peer without contacts creates the network. It must do so
    // again if it has admitted no follower. A file-sharing DHT needs no creator.
    let was_admitted = |join: &Join| join.at < at && plan.is_online(peer, join.at);
    let members = followers.filter(|(_, join)| S::HAS_FILE_WORKLOADS || was_admitted(join));
    adapter.join(members.map(|(follower, _)| follower).collect())
}

/// Returns the adversary for a protocol-independent behaviour, or `None` for any other.
fn general_adversary<P: Protocol<Message: Send + 'static>>(
    behaviour: Behaviour,
) -> Option<Box<dyn Adversary<P>>> {
    Some(match behaviour {
        Behaviour::Silent => Box::new(Silent),
        Behaviour::Delay(by) => Box::new(Delay { by: by.0 }),
        Behaviour::Replay => Box::new(Replay::new(REPLAYED_MESSAGES)),
        Behaviour::Drop(share) => Box::new(Drop {
            share: share.0,
            only: Vec::new(),
        }),
        Behaviour::Corrupt(_) | Behaviour::Equivocate | Behaviour::FreeRide | Behaviour::Lie(_) => {
            return None;
        }
    })
}

fn disk(state: Option<DiskState>) -> Disk {
    match state {
        None => Disk::Sound,
        Some(DiskState::Full) => Disk::Full,
        Some(DiskState::Broken) => Disk::Broken,
        Some(DiskState::Corrupt) => Disk::Corrupt,
    }
}
