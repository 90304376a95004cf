//! The same world on a calm day: how it would go on if nothing more went wrong.
//!
//! Some laws promise something for later: what was stored can be read again *once the network is
//! whole*. Such a law does not wait for a quiet hour of the run; it makes one, in a fork. The
//! fork's future is nobody's but the law's, and the run goes on as if it had never been.

use core::time::Duration;
use std::collections::VecDeque;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::{Journal, Off};

use super::View;
use crate::fault::PeerFault;
use crate::link_rules::LinkRules;
use crate::shard::RUN;
use crate::{Host, Impairment, Loss, Simulation};

impl<P, H> View<'_, P, H>
where
    P: Protocol<Command: Clone> + Clone,
    H: Host<P> + Clone,
{
    /// A fork in which nothing more goes wrong. No packet is lost, doubled, held back or damaged,
    /// no rule of links or tap is in force, and nobody stands still, is slow or has narrowed links;
    /// who is down stays down, and who is Byzantine, behind a NAT or has a wrong clock remains so.
    /// What the run was still to do by plan, faults and commands alike, is off. It is recorded
    /// nowhere.
    #[must_use]
    pub fn calm(&self) -> Simulation<P, H, Off> {
        let mut world = self.world.clone();
        world.network.loss = Loss::None;
        world.network.impairment = Impairment::default();
        world.link_rules = LinkRules::default();
        world.taps = Vec::new();
        let shards = self.shards.to_vec();
        let (agenda, horizon) = (VecDeque::new(), Time::MAX);
        let log = Journal::new(Off);
        let mut calm = Simulation {
            world,
            shards,
            log,
            agenda,
            horizon,
            now: self.now,
            asked: self.asked,
            rules: self.rules,
        };
        calm.retain_pending(&|stamp, _| stamp.source != RUN);
        calm.mend();
        calm
    }
}

impl<P: Protocol, H: Host<P>> Simulation<P, H, Off> {
    /// Ends what passes by itself: standing still, being slow, narrow links.
    fn mend(&mut self) {
        for peer in (0..self.world.peers).map(Peer) {
            if self.shard_of(peer).own(peer).condition.is_none() {
                continue;
            }
            for fault in [
                PeerFault::Access(None),
                PeerFault::Slow {
                    each: Duration::ZERO,
                },
            ] {
                let known = self.fault_now(peer, fault);
                debug_assert!(known.is_ok(), "the peers of a simulation are known to it");
            }
            let now = self.now;
            let mut stage = self.stage_of(peer);
            if let Some(condition) = stage.shard.own(peer).condition.as_deref_mut() {
                condition.thaw(now);
            }
            stage.retime_links(peer);
            stage.resume(peer);
        }
        self.reroute_streams();
        self.exchange();
    }
}
