//! [`Host`]: a protocol on the system's clock, with what each call of a handler needs.
//!
//! Every event loop of this crate starts its protocol, calls it and waits for its timers through a
//! host. The loops differ in what runs them, and therefore in how they write saves:
//!
//! | loop | runs in | writes |
//! |---|---|---|
//! | messaging | a task | once for all ready inputs, and later if no output depends on it |
//! | mesh | its owner's `poll` | in the background, after the owner has seen the events |
//! | chat | its caller | blocking, because its synchronous methods return the error |
//! | mixnet | a task | nothing |

use std::future::pending;

use peerglass_core::{Acquaintances, Cx, Peer, Protocol, Rng, Saved, Time};
use peerglass_record::Cause;
use peerglass_wired::runtime::{Batch, Environment, Output, Runtime};

use crate::clock::Clock;

pub(crate) struct Host<P: Protocol> {
    pub(crate) runtime: Runtime<P>,
    pub(crate) config: P::Config,
    pub(crate) rng: Rng,
    /// The saves and effects that the loop has not taken yet.
    pub(crate) batch: Batch<P>,
    /// Whether the outputs include the steps of algorithms.
    pub(crate) watches_steps: bool,
    me: Peer,
    clock: Clock,
}

impl<P: Protocol> Host<P> {
    pub(crate) fn new(protocol: P, me: Peer, config: P::Config, seed: u64) -> Self {
        Self {
            runtime: Runtime::new(protocol),
            config,
            rng: Rng::new(seed),
            batch: Batch::default(),
            watches_steps: false,
            me,
            clock: Clock::new(),
        }
    }

    pub(crate) fn now(&mut self) -> Time {
        self.clock.now()
    }

    pub(crate) fn protocol(&self) -> &P {
        self.runtime.protocol()
    }

    /// Waits until the protocol's next timer is due, or the loop's own `deadline` if it is earlier.
    pub(crate) fn due(&mut self, deadline: Option<Time>) -> impl Future<Output = ()> + use<P> {
        let due = self.runtime.next_timer().into_iter().chain(deadline).min();
        let now = self.now();
        async move {
            match due {
                Some(due) if due <= now => {}
                Some(due) => tokio::time::sleep(due.since(now)).await,
                None => pending().await,
            }
        }
    }

    /// Calls a handler, and appends its saves and effects to the batch.
    pub(crate) fn call<R>(
        &mut self,
        cause: Cause,
        handler: impl FnOnce(&mut P, &mut Cx<'_, P>) -> R,
    ) -> R {
        let env = Environment {
            now: self.clock.now(),
            me: self.me,
            config: &self.config,
            acquaintances: Acquaintances::derived(0),
            rng: &mut self.rng,
            cause,
            watches_steps: self.watches_steps,
        };
        self.runtime.call(&mut self.batch, env, handler)
    }

    /// Returns the next output of the batch. There is none until its saves have been taken.
    pub(crate) fn next_output(&mut self) -> Option<(Output<P>, Cause)> {
        self.runtime.next_output(&mut self.batch)
    }
}

/// Starts `peer`, or replaces it with the one in `saved`. Returns false if that cannot be read.
pub(crate) fn start_or_restore<P: Protocol>(
    peer: &mut P,
    saved: &Saved,
    cx: &mut Cx<'_, P>,
) -> bool {
    if saved.is_empty() {
        peer.start(cx);
        return true;
    }
    P::restore(saved, cx).map(|it| *peer = it).is_some()
}
