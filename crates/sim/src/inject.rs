//! The API for injecting faults ([`crate::fault`]): peer faults, link rules, scheduled callbacks
//! and packet interception.

use std::sync::Arc;

use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::Recorder;

use crate::engine::{Action, Scheduled};
use crate::fault::{LinkRule, PeerFault};
use crate::link_rules::RuleId;
use crate::shard::{Executor, Input};
use crate::world::Tap;
use crate::{ControlError, Host, Simulation};

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Crashes `peer` at `time`, or now if that is past. The crash is ignored if the peer is not up
    /// then.
    pub fn crash_at(&mut self, time: Time, peer: Peer) -> Result<(), ControlError> {
        self.fault_at(time, peer, PeerFault::Crash)
    }

    /// Applies a fault to `peer` at `time`, or now if that is past.
    pub fn fault_at(
        &mut self,
        time: Time,
        peer: Peer,
        fault: PeerFault<P, H>,
    ) -> Result<(), ControlError> {
        self.check_peer(peer)?;
        fault.check()?;
        self.schedule_input(time, peer, Input::Fault(Box::new(fault)));
        Ok(())
    }

    /// Applies a fault to `peer` immediately, before the next event.
    pub fn fault_now(&mut self, peer: Peer, fault: PeerFault<P, H>) -> Result<(), ControlError> {
        self.check_peer(peer)?;
        fault.check()?;
        let at = peer.index() & (self.shards.len() - 1);
        let shard = &mut self.shards[at];
        shard.now = self.now;
        Executor::new(&self.world, shard, &mut self.log).apply_peer_fault(peer, fault);
        self.exchange();
        Ok(())
    }

    /// Sets a link rule at `time`, or now if that is past. It applies until it is lifted.
    pub fn rule_at(&mut self, time: Time, rule: LinkRule) -> Result<RuleId, ControlError> {
        rule.check()?;
        self.rules += 1;
        let id = RuleId(self.rules);
        self.schedule_action(time, Scheduled::SetRule(id, rule));
        Ok(id)
    }

    /// Lifts a rule at `time`, or now if that is past. Does nothing if the rule is not active then.
    pub fn lift_at(&mut self, time: Time, rule: RuleId) {
        self.schedule_action(time, Scheduled::LiftRule(rule));
    }

    /// Calls `callback` with the simulation at `time`, or now if that is past, before any event at
    /// that instant.
    ///
    /// ```text
    /// sim.do_at(Time::from_secs(5), |sim| crash every peer with fewer than five contacts)
    /// ```
    pub fn do_at(&mut self, time: Time, callback: impl Fn(&mut Self) + Send + Sync + 'static) {
        let callback: Action<P, H, R> = Arc::new(callback);
        self.schedule_action(time, Scheduled::Call(callback));
    }

    /// Sends `message` from `from` to `to` at `time`, or now if that is past, like an attacker who
    /// has the sender's keys. It is ignored if `from` is not up then. Taps do not see it.
    pub fn inject_at(
        &mut self,
        time: Time,
        from: Peer,
        to: Peer,
        message: P::Message,
    ) -> Result<(), ControlError> {
        self.check_peer(from)?;
        self.schedule_input(time, from, Input::Injected(Box::new((to, message))));
        Ok(())
    }

    /// Installs `tap`, which intercepts every packet that peers send from now on. Its actions
    /// ([`Interception`](crate::Interception)) apply in addition to link rules, the network model
    /// and other taps. Replacement and injected messages are not intercepted.
    ///
    /// ```text
    /// sim.tap(Arc::new(|packet| match packet.message {
    ///     Message::Vote { term, .. } if packet.from == traitor => vec![Interception::Replace(Message::Vote { term: *term, yes: packet.to.0 % 2 == 0 })],
    ///     _ => Vec::new(),
    /// }));
    /// ```
    pub fn tap(&mut self, tap: Tap<P>) {
        self.world.taps.push(tap);
    }

    /// Like [`Simulation::tap`]. From now on, every message that a tap drops, delays or duplicates
    /// also gets a fault record named `intercepted`, whose cause is the message's sent record.
    pub(crate) fn tap_on_record(&mut self, tap: Tap<P>) {
        self.world.records_taps = true;
        self.tap(tap);
    }
}
