//! [`Env`]: the shared context that the driver's components borrow for a call.
//!
//! It holds neither the swarm nor the stack, so a component cannot cause further events through it,
//! except by a task that reports an [`Input`].

use std::time::Duration;

use libp2p::PeerId;
use peerglass_core::{Peer, Rng};
use peerglass_trace::Off;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::record::Log;
use crate::book::Book;
use crate::options::Options;
use crate::rate::Rates;
use crate::streams::frame::Budget;
use crate::streams::inputs::{DelayedAction, Input};
use crate::streams::link::Link;

/// The address book, the log, tasks and randomness.
pub(super) struct Env {
    pub(super) id: PeerId,
    pub(super) book: Book,
    pub(super) log: Log,
    pub(super) tasks: JoinSet<()>,
    pub(super) inputs: mpsc::Sender<Input>,
    budget: Budget,
    pub(super) rates: Rates,
    seed: u64,
    /// The number of calls of `next_rng`, which gives each a different RNG.
    calls: u64,
}

impl Env {
    /// Creates the context, taking the recorder out of `options`.
    pub(super) fn new(
        options: &mut Options,
        id: PeerId,
        seed: u64,
        inputs: mpsc::Sender<Input>,
    ) -> Self {
        let scope = options.network.scope();
        let limits = options.limits;
        let book = Book::of_group(id, &options.group, scope, limits.book);
        let recorder = options.recorder.take().unwrap_or_else(|| Box::new(Off));
        Self {
            id,
            log: Log::new(recorder, book.me()),
            book,
            tasks: JoinSet::new(),
            inputs,
            budget: Budget::new(limits.stream_memory),
            rates: options.rates.clone(),
            seed,
            calls: 0,
        }
    }

    /// Returns the id of `peer`, unless it is unknown or this node.
    pub(super) fn remote_id(&self, peer: Peer) -> Option<PeerId> {
        self.book.id_of(peer).filter(|_| peer != self.book.me())
    }

    /// Returns a new RNG for one call of a protocol's handler.
    pub(super) fn next_rng(&mut self) -> Rng {
        self.calls += 1;
        self.rng(self.book.me(), self.calls)
    }

    pub(super) fn rng(&self, peer: Peer, step: u64) -> Rng {
        Rng::for_step(self.seed, peer, step)
    }

    /// Returns the handle through which a stream task for `peer` reaches the driver.
    pub(super) fn link(&self, peer: Peer) -> Link {
        Link {
            peer,
            inputs: self.inputs.clone(),
            budget: self.budget.clone(),
            rates: self.rates.clone(),
            keeps_bytes: self.log.watches_wire(),
        }
    }

    /// Schedules `action` for the driver after `delay`.
    pub(super) fn schedule(&mut self, delay: Duration, action: DelayedAction) {
        let inputs = self.inputs.clone();
        self.tasks.spawn(async move {
            tokio::time::sleep(delay).await;
            // If the driver is gone, there is nothing to do.
            let _ = inputs.send(Input::Delayed(action)).await;
        });
    }
}
