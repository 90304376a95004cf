//! [`Host`]: the local application of one simulated peer.
//!
//! On a real node, the application is a user, a file store or a control API. In the simulator it is
//! a value beside the protocol that receives its events in order, at the instant they occur, and
//! issues commands:
//!
//! ```text
//!   Protocol ──event──▶ Host::on_event ──command──▶ the same peer's on_command, at the same instant, as an event of its own in the queue
//! ```
//!
//! `()` is the host that ignores all events.

use core::time::Duration;

use peerglass_core::{Key, Peer, PeerKeys, Protocol, Rng, Show, Time};

use crate::Disk;

/// The local application of one simulated peer.
pub trait Host<P: Protocol> {
    /// Called when the peer comes up, after its protocol has started.
    fn on_start(&mut self, _world: &mut HostCx<'_, P>) {}

    /// Called when the peer restarts without being wiped, after its protocol has restarted.
    fn on_restart(&mut self, world: &mut HostCx<'_, P>) {
        self.on_start(world);
    }

    /// Called when a restart replaces this application with `fresh`. Move any data that must
    /// survive, such as measurements, into `fresh`.
    fn hand_over(&mut self, _fresh: &mut Self)
    where
        Self: Sized,
    {
    }

    /// Notes a command that was issued to the peer while it was up, by this host or from outside.
    fn on_issued(&mut self, _command: &P::Command) {}

    /// Called when the health of the peer's disk changes.
    fn on_disk(&mut self, _disk: Disk, _world: &mut HostCx<'_, P>) {}

    /// Lists the fields that the replay viewer displays after those of [`Protocol::show`], such as
    /// the blocks in the application's store.
    fn show(&self, _show: &mut Show<'_>) {}

    /// Returns the first role (such as "leader") that [`Host::show`] lists
    /// ([`Protocol::REPORTS_TOPOLOGY`]).
    #[doc(hidden)]
    fn shown_role(&self) -> Option<&'static str> {
        None
    }

    /// Returns a number that changes whenever the fields of [`Host::show`] do, and is 0 without
    /// any. A run that is not fully recorded lists them only then, for a peer that has a role.
    #[doc(hidden)]
    fn shown_version(&self) -> u64 {
        0
    }

    /// Returns the time at which the peer leaves permanently: it goes down and cannot restart. A
    /// host sets this time in a call that has a [`HostCx`], and never changes it.
    #[doc(hidden)]
    fn leaves_at(&self) -> Option<Time> {
        None
    }

    /// Handles an event that the protocol emitted.
    fn on_event(&mut self, event: P::Event, world: &mut HostCx<'_, P>);
}

impl<P: Protocol> Host<P> for () {
    fn on_event(&mut self, _: P::Event, _: &mut HostCx<'_, P>) {}
}

/// The context of a call to a host.
pub struct HostCx<'a, P: Protocol> {
    pub(crate) now: Time,
    pub(crate) me: Peer,
    pub(crate) peer_keys: PeerKeys<'a>,
    pub(crate) rng: Rng,
    pub(crate) has_left: &'a dyn Fn(Peer) -> bool,
    pub(crate) config: &'a P::Config,
    pub(crate) commands: &'a mut Vec<(Duration, P::Command)>,
}

impl<P: Protocol> HostCx<'_, P> {
    /// Returns the virtual time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the peer's handle.
    #[must_use]
    pub fn me(&self) -> Peer {
        self.me
    }

    /// Returns the protocol's shared parameters.
    #[must_use]
    pub fn config(&self) -> &P::Config {
        self.config
    }

    /// Returns the key of `peer`.
    #[must_use]
    pub fn key(&self, peer: Peer) -> Key {
        self.peer_keys.key(peer)
    }

    /// Returns whether another peer has left ([`Host::leaves_at`]). Always false in a network
    /// without streams, whose peers may run on other threads.
    #[must_use]
    pub(crate) fn has_left(&self, peer: Peer) -> bool {
        (self.has_left)(peer)
    }

    /// Returns the RNG of this call, which is independent of the protocol's.
    pub fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Issues a command to the protocol at this instant.
    pub fn command(&mut self, command: P::Command) {
        self.command_in(Duration::ZERO, command);
    }

    /// Issues a command to the protocol after `delay`. It is discarded if the peer goes down first.
    pub fn command_in(&mut self, delay: Duration, command: P::Command) {
        self.commands.push((delay, command));
    }
}
