//! Records the fields that a protocol [shows](Protocol::show), whenever a handler changes them.
//!
//! What a peer showed last outlives its crashes, so a restart records only the differences.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use peerglass_core::{Acquaintances, Peer, Protocol, Show, Shown, Time};
use peerglass_record::{Cause, Journal, Recorder};

use crate::Host;
use crate::shard::Stage;

impl<P: Protocol, H: Host<P>> Stage<'_, P, H> {
    /// Records what the handler of the input `cause` changed in the fields of `peer`, whose clock
    /// reads `clock`. A panic in `show` is the peer's crash.
    #[cold]
    #[inline(never)]
    pub(crate) fn show(&mut self, peer: Peer, clock: Time, cause: Cause) {
        // A host's panic may have taken the peer down, and a peer that is down records nothing.
        if !self.is_up(peer) {
            return;
        }
        let at = peer.index() >> self.shard.bits;
        let protocol = &self.shard.slots[at].protocol;
        let update = Update {
            now: self.shard.now,
            clock,
            peer,
            cause,
            acquaintances: self.world.acquaintances(),
        };
        let config = &*self.world.config;
        let shown = shown_at(&mut self.shard.shown, at);
        if let Err(panic) = update.record(shown, self.log, &|show| protocol.show(config, show)) {
            self.panicked(peer, cause, &*panic);
        }
    }
}

fn shown_at(all: &mut Vec<Shown>, at: usize) -> &mut Shown {
    if all.len() <= at {
        all.resize_with(at + 1, Shown::default);
    }
    &mut all[at]
}

/// The part of [`Stage::show`] that is compiled once for all protocols.
struct Update<'a> {
    now: Time,
    clock: Time,
    peer: Peer,
    cause: Cause,
    acquaintances: Acquaintances<'a>,
}

impl Update<'_> {
    fn record(
        self,
        shown: &mut Shown,
        log: &mut Journal<dyn Recorder + '_>,
        fields: &dyn Fn(&mut Show<'_>),
    ) -> thread::Result<()> {
        let mut outcome = Ok(());
        shown.update(
            self.clock,
            self.peer,
            self.acquaintances,
            // Caught inside the update, so that `shown` still agrees with the records afterwards.
            |show| outcome = catch_unwind(AssertUnwindSafe(|| fields(show))),
            |mut told| log.note_step(self.now, self.peer, self.cause, &mut told),
        );
        outcome
    }
}
