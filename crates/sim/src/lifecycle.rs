//! The lifecycle of a peer: joins, crashes, restarts and other faults. A panic is a crash.
//!
//! ```text
//!   Waiting ──join──▶ Up ──crash, panic──▶ Down ──restart──▶ Up …
//! ```
//!
//! After a crash, a peer's protocol and host remain available for inspection. Messages that have
//! left it still arrive, those in its links are lost, and its timers never fire. A restart rebuilds
//! the protocol from its saved state ([`crate::disk`]).

use core::any::Any;
use std::borrow::Cow;

use peerglass_core::internal::stored_text::PANIC;
use peerglass_core::{Peer, Protocol, Time};
use peerglass_record::internal::{JournalExt, SYBIL};
use peerglass_record::{Cause, Recorder, What};

use crate::clock::Clock;
use crate::fault::PeerFault;
use crate::queue::Stamp;
use crate::shard::{CALLER, Executor, Input, Pending};
use crate::slot::State;
use crate::{Host, Simulation};

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Starts a peer that has not joined yet: first its protocol, then its host.
    pub(crate) fn join(&mut self, peer: Peer) {
        self.prepare_start(peer, State::Waiting);
        let Some(slot) = self
            .shard
            .slot_mut(peer)
            .filter(|slot| slot.state == State::Waiting)
        else {
            self.shard.counts.ignored += 1;
            return;
        };
        slot.state = State::Up;
        self.shard.counts.up += 1;
        let cause = self
            .log
            .note(self.shard.now, peer, Cause::NONE, |_| What::Up);
        if let Some(key) = self.world.chosen_keys.chosen(peer) {
            // Record a key that an attacker chose. Readers of the trace derive all other keys from
            // the seed.
            (self.log).note(self.shard.now, peer, Cause::NONE, |_| What::Fault {
                name: SYBIL,
                detail: key.to_string().into(),
            });
        }
        self.reroute_streams(Some(peer));
        self.handle(peer, cause, |protocol, cx| protocol.start(cx));
        if self.is_up(peer) {
            self.with_host(peer, cause, |host, world| host.on_start(world));
        }
    }

    /// Closes the connections that others still have to `peer`, if it is in `state`.
    fn prepare_start(&mut self, peer: Peer, state: State) {
        if self.shard.slot(peer).is_some_and(|it| it.state == state) {
            self.reset_streams(peer);
        }
    }

    /// Crashes a peer. The crash is counted as ignored if the peer is not up.
    pub(crate) fn crash(&mut self, peer: Peer, cause: Cause, why: Cow<'static, str>) {
        let Some(slot) = self
            .shard
            .slot_mut(peer)
            .filter(|slot| slot.state == State::Up)
        else {
            self.shard.counts.ignored += 1;
            return;
        };
        slot.state = State::Down;
        slot.incarnation += 1;
        slot.connections = None;
        self.shard.counts.up -= 1;
        self.shard.counts.crashes += 1;
        self.log
            .note(self.shard.now, peer, cause, |_| What::Down { why });
        self.discard_waiting(peer);
        self.empty_links(peer);
        self.reroute_streams(Some(peer));
    }

    /// Schedules the departure of `peer`, before its other events at `time`.
    pub(crate) fn schedule_leave(&mut self, peer: Peer, time: Time) {
        let stamp = Stamp {
            time,
            dest: peer.0,
            source: CALLER,
            order: 0,
        };
        let cause = Cause::NONE;
        let input = Input::Fault(Box::new(PeerFault::Crash));
        self.shard.push(stamp, Pending { cause, input });
    }

    /// Restarts a peer that is down, either with a fresh state and an empty disk or from its saved
    /// state. A protocol that saves nothing keeps its in-memory state.
    fn restart(&mut self, peer: Peer, fresh: Option<Box<(P, H)>>) {
        self.prepare_start(peer, State::Down);
        let saved = self.saved(peer);
        let Some(slot) = self
            .shard
            .slot_mut(peer)
            .filter(|slot| slot.state == State::Down)
        else {
            self.shard.counts.ignored += 1;
            return;
        };
        slot.state = State::Up;
        let is_fresh = fresh.is_some();
        if let Some(mut fresh) = fresh {
            slot.host.hand_over(&mut fresh.1);
            (slot.protocol, slot.host) = *fresh;
            self.wipe(peer);
        }
        self.shard.counts.up += 1;
        let cause = self
            .log
            .note(self.shard.now, peer, Cause::NONE, |_| What::Up);
        match saved {
            _ if is_fresh => self.handle(peer, cause, |protocol, cx| protocol.start(cx)),
            Ok(saved) => self.handle(peer, cause, |protocol, cx| match P::restore(&saved, cx) {
                Some(restored) => *protocol = restored,
                None => protocol.restart(cx),
            }),
            Err(why) => self.crash(peer, cause, why.into()),
        }
        if self.is_up(peer) {
            self.with_host(peer, cause, |host, world| {
                if is_fresh {
                    host.on_start(world)
                } else {
                    host.on_restart(world)
                }
            });
        }
    }

    /// Applies a fault to `peer`.
    pub(crate) fn apply_peer_fault(&mut self, peer: Peer, fault: PeerFault<P, H>) {
        if self.shard.slot(peer).is_none() {
            self.shard.counts.ignored += 1;
            return;
        }
        let now = self.shard.now;
        let name = fault.name();
        let detail = fault.detail();
        let has_left = self.shard.expect_slot(peer).has_left(now);
        match fault {
            PeerFault::Crash if has_left => return self.crash(peer, Cause::NONE, "leave".into()),
            PeerFault::Restart { .. } if has_left => return,
            // Crashes and restarts need no `fault` record: they write `down` and `up` records.
            PeerFault::Crash => return self.crash(peer, Cause::NONE, "crash".into()),
            PeerFault::Restart { fresh } => return self.restart(peer, fresh),
            PeerFault::Freeze { lasting } => self.freeze(peer, lasting),
            PeerFault::Slow { each } => self.slow(peer, each),
            PeerFault::Clock { skew, drift } => self
                .condition(peer)
                .clock
                .get_or_insert(Clock::accurate(now))
                .change(now, skew, drift),
            PeerFault::Access(access) => self.condition(peer).access = access,
            PeerFault::Bend(adversary) => self.condition(peer).adversary = adversary,
            PeerFault::Disk(disk) => {
                self.set_disk(peer, disk);
                let cause = self
                    .log
                    .note(now, peer, Cause::NONE, |_| What::Fault { name, detail });
                if self.is_up(peer) {
                    self.with_host(peer, cause, |host, world| host.on_disk(disk, world));
                }
                return;
            }
        }
        self.clear_idle_condition(peer);
        self.log
            .note(now, peer, Cause::NONE, |_| What::Fault { name, detail });
        self.retime_links(peer);
        self.reroute_streams(Some(peer));
    }
}

/// Returns the message of a panic, if its payload is a string.
#[must_use]
pub fn said(panic: &(dyn Any + Send)) -> Option<&str> {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
}

/// The maximum number of panics to keep. Later ones rarely add information.
const MAX_PANICS: usize = 16;

/// A panic in a handler, which crashed its peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panic {
    /// The virtual time of the panic.
    pub time: Time,
    /// The peer whose handler panicked.
    pub peer: Peer,
    /// The number of the record of the crash, if the run is recorded.
    pub record: Option<u64>,
    /// The panic message.
    pub message: String,
}

impl<P: Protocol, H: Host<P>> Executor<'_, P, H> {
    /// Crashes `peer` after a handler panicked on the input that is recorded as `cause`.
    pub(crate) fn panicked(&mut self, peer: Peer, cause: Cause, panic: &(dyn Any + Send)) {
        let message = said(panic).unwrap_or("no message").to_owned();
        let why = format!("{PANIC}{message}").into();
        if self.shard.panics.len() < MAX_PANICS {
            let record = self.log.is_whole().then(|| self.log.records());
            self.shard.panics.push(Panic {
                time: self.shard.now,
                peer,
                record,
                message,
            });
        }
        self.crash(peer, cause, why);
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Returns the first sixteen handler panics. Each crashed its peer, and is a bug in a protocol
    /// or local application.
    #[must_use]
    pub fn panics(&self) -> Vec<Panic> {
        let mut panics: Vec<Panic> = self
            .shards
            .iter()
            .flat_map(|shard| shard.panics.iter().cloned())
            .collect();
        panics.sort_by_cached_key(|panic| (panic.time, panic.peer));
        panics.truncate(MAX_PANICS);
        panics
    }
}
