//! Records the fields that a protocol and its host [show](Protocol::show), whenever a handler
//! changes them.
//!
//! The last shown fields survive a crash, so a restart records only the differences.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use peerglass_core::{Peer, PeerKeys, Protocol, Show, Shown, Time};
use peerglass_record::internal::JournalExt;
use peerglass_record::{Cause, Journal, Recorder};

use crate::Host;
use crate::shard::Executor;

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Records what the handler of the input `cause` changed in the fields of `peer`, whose clock
    /// reads `clock`. A panic in `show` crashes the peer.
    #[cold]
    #[inline(never)]
    pub(crate) fn show(&mut self, peer: Peer, clock: Time, cause: Cause) {
        // A host's panic may have taken the peer down, and a peer that is down records nothing.
        if !self.is_up(peer) {
            return;
        }
        let at = peer.index() >> self.shard.bits;
        let slot = &self.shard.slots[at];
        let config = &*self.world.config;
        let has_protocol = !self.shard.effects.links;
        let outcome = record_state(
            self.log,
            (self.shard.now, peer, cause),
            shown_at(&mut self.shard.shown, at),
            clock,
            self.world.peer_keys(),
            &|show| {
                show.set_peers(self.world.peers as usize);
                if has_protocol {
                    slot.protocol.show(config, show);
                }
                slot.host.show(show);
            },
        );
        if let Err(panic) = outcome {
            self.panicked(peer, cause, &*panic);
        }
    }

    /// Records only a change of the role (such as "leader") of `peer`
    /// ([`Protocol::REPORTS_TOPOLOGY`]), and of the fields of its host.
    #[inline]
    pub(crate) fn show_host(&mut self, peer: Peer, clock: Time) {
        if self.is_up(peer) {
            let slot = self.shard.expect_slot(peer);
            let role = slot.protocol.shown_role(peer, &self.world.config);
            let role = role.or_else(|| slot.host.shown_role());
            let version = role.map_or(0, |_| slot.host.shown_version());
            self.log.note_role(self.shard.now, peer, role);
            if self.log.is_new_version(peer, version) {
                self.show(peer, clock, Cause::NONE);
            }
        }
    }
}

pub(crate) fn shown_at(all: &mut Vec<Shown>, at: usize) -> &mut Shown {
    if all.len() <= at {
        all.resize_with(at + 1, Shown::default);
    }
    &mut all[at]
}

/// Records how `fields` differ from `shown`, with the given time, peer and cause. `clock` is the
/// time on the peer's clock. Returns the panic of `fields`, if any.
pub fn record_state(
    log: &mut Journal<dyn Recorder + '_>,
    (now, peer, cause): (Time, Peer, Cause),
    shown: &mut Shown,
    clock: Time,
    peer_keys: PeerKeys<'_>,
    fields: &dyn Fn(&mut Show<'_>),
) -> thread::Result<()> {
    let mut outcome = Ok(());
    shown.update(
        clock,
        peer,
        peer_keys,
        // Caught inside the update, so that `shown` still agrees with the records afterwards.
        |show| outcome = catch_unwind(AssertUnwindSafe(|| fields(show))),
        |mut step| log.note_step(now, peer, cause, &mut step),
    );
    outcome
}
