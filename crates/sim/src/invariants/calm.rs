//! A fault-free fork of a simulation.
//!
//! Some invariants are liveness properties: stored data is readable *once the network has healed*.
//! Such a check does not wait for a fault-free period, but creates one in a fork. Only the check
//! sees the fork, and the run itself is unaffected.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Journal, Off};

use super::View;
use crate::disk::PeerDisk;
use crate::fault::PeerFault;
use crate::link_rules::LinkRules;
use crate::shard::CALLER;
use crate::{Disk, Host, Impairment, Loss, Simulation};

impl<P, H> View<'_, P, H>
where
    P: Protocol<Command: Clone> + Clone,
    H: Host<P> + Clone,
{
    /// Returns a fault-free fork, which is not recorded.
    ///
    /// No packet is lost, duplicated, reordered or corrupted. Link rules and taps are removed, and
    /// pauses, slowdowns, throttles and disk faults end. Peers that are down stay down, and
    /// Byzantine behaviour, NATs and clock errors remain. The faults, commands and joins that the
    /// caller had scheduled are cancelled.
    #[must_use]
    pub fn calm(&self) -> Simulation<P, H, Off> {
        let mut world = self.world.clone();
        world.network.loss = Loss::None;
        world.network.impairment = Impairment::default();
        world.link_rules = LinkRules::default();
        world.taps = Vec::new();
        let shards = self.shards.to_vec();
        let actions = VecDeque::new();
        let next_action_at = Time::MAX;
        let log = Journal::new(Off);
        let mut calm = Simulation {
            world,
            shards,
            log,
            actions,
            next_action_at,
            now: self.now,
            sequence: self.sequence,
            rules: self.rules,
        };
        calm.retain_pending(&|stamp, _| stamp.source != CALLER);
        calm.end_transient_faults();
        calm
    }
}

impl<P: Protocol, H: Host<P>> Simulation<P, H, Off> {
    /// Ends the transient faults of all peers: pauses, slowdowns, throttles and disk faults.
    fn end_transient_faults(&mut self) {
        for peer in (0..self.world.peers).map(Peer) {
            let disk = self.shard_of(peer).disks.get(&peer);
            if disk.is_some_and(PeerDisk::is_faulty) {
                let result = self.fault_now(peer, PeerFault::Disk(Disk::Sound));
                debug_assert!(result.is_ok(), "the peers of a simulation are known to it");
            }
            if self.shard_of(peer).expect_slot(peer).condition.is_none() {
                continue;
            }
            for fault in [
                PeerFault::Access(None),
                PeerFault::Slow {
                    each: Duration::ZERO,
                },
            ] {
                let result = self.fault_now(peer, fault);
                debug_assert!(result.is_ok(), "the peers of a simulation are known to it");
            }
            let now = self.now;
            let mut executor = self.executor_of(peer);
            if let Some(condition) = executor.shard.expect_slot(peer).condition.as_deref_mut() {
                condition.thaw(now);
            }
            executor.retime_links(peer);
            executor.resume(peer);
        }
        self.reroute_streams();
        self.exchange();
    }
}
