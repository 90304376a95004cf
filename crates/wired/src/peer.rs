//! [`AnyPeer`], a type-erased peer, and [`Wired`], which implements it for any protocol that has a
//! codec.

use core::any::Any;
use core::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use peerglass_core::codec::Codec;
use peerglass_core::wire::{WireError, put_frame};
use peerglass_core::{Cx, Peer, PeerKeys, Protocol, Save, Saved, Time};
use peerglass_record::Cause;

use crate::runtime::{Batch, Environment, Output, Runtime};
use crate::world::{Frame, Note, World};

/// The result of a call, which tells the driver what to do next.
#[derive(Debug, PartialEq)]
#[must_use = "the peer makes no progress until its saves are written"]
pub enum Turn {
    /// All effects have been carried out.
    Done,
    /// These saves must be on disk before any effect is carried out. Write them, then call
    /// [`AnyPeer::saved`]. No other method may be called in between.
    Save(Vec<Save>),
    /// The frame is not a valid message of this protocol.
    Invalid(WireError),
    /// A handler panicked with this message. The peer counts as crashed, and its state may only be
    /// inspected.
    Panicked(String),
}

/// A peer whose protocol type is erased.
pub trait AnyPeer: Send {
    /// Returns the protocol's name, as used in records.
    fn name(&self) -> &'static str;

    /// Starts the peer. After a crash, restores it from `saved`.
    fn start(&mut self, saved: &Saved, world: &mut dyn World, cause: Cause) -> Turn;

    /// Handles the body of a received frame.
    fn on_frame(&mut self, from: Peer, body: &[u8], world: &mut dyn World) -> Turn;

    /// Fires the earliest timer, if it is due.
    fn on_timer(&mut self, world: &mut dyn World) -> Turn;

    /// Handles a command from the local application. A command of another protocol's type is a bug
    /// in the caller, and is ignored.
    fn on_command(&mut self, command: Box<dyn Any + Send>, world: &mut dyn World) -> Turn;

    /// Notifies the protocol that `peer` is unreachable or was disconnected.
    fn on_unreachable(&mut self, peer: Peer, world: &mut dyn World, cause: Cause) -> Turn;

    /// Carries out the held effects. Call it once the requested saves are on disk.
    fn saved(&mut self, world: &mut dyn World);

    /// Returns the deadline of the next timer.
    fn next_timer(&self) -> Option<Time>;

    /// Visits every peer handle that is still in use.
    fn peers(&self, visit: &mut dyn FnMut(Peer));

    /// Returns the protocol's state, which the caller can downcast to inspect.
    fn into_state(self: Box<Self>) -> Box<dyn Any + Send>;
}

impl fmt::Debug for dyn AnyPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AnyPeer").field(&self.name()).finish()
    }
}

/// A callback for the events that a peer emits to its local application.
pub type Listener<E> = Box<dyn FnMut(Time, E) + Send>;

/// A type-erased handler call, so that the code around it is compiled once for all handlers.
type Call<'a, P> = Box<dyn FnOnce(&mut P, &mut Cx<'_, P>) + 'a>;

/// A peer of the protocol `P`.
pub struct Wired<P: Protocol> {
    runtime: Runtime<P>,
    config: Arc<P::Config>,
    codec: Arc<dyn Codec<Message = P::Message>>,
    /// Effects that wait until their saves are on disk.
    held: Option<Batch<P>>,
    listener: Listener<P::Event>,
}

impl<P: Protocol> Wired<P> {
    /// Creates a peer that has not been started, and passes its events to `listener`.
    pub fn new(
        protocol: P,
        config: Arc<P::Config>,
        codec: Arc<dyn Codec<Message = P::Message>>,
        listener: Listener<P::Event>,
    ) -> Self {
        Self {
            runtime: Runtime::new(protocol),
            config,
            codec,
            held: None,
            listener,
        }
    }

    /// Calls a handler. Carries out its effects immediately if there is nothing to save first.
    fn call(
        &mut self,
        world: &mut dyn World,
        cause: Cause,
        run: impl FnOnce(&mut P, &mut Cx<'_, P>),
    ) -> Turn {
        self.call_erased(world, cause, Box::new(run))
    }

    fn call_erased(&mut self, world: &mut dyn World, cause: Cause, run: Call<'_, P>) -> Turn {
        let now = world.now();
        let mut rng = world.dice();
        let env = Environment {
            now,
            me: world.me(),
            config: &*self.config,
            acquaintances: PeerKeys::Known(world.peers()),
            rng: &mut rng,
            cause,
            watches_steps: world.watches_steps(),
        };
        let mut batch = Batch::default();
        // After a panic the state is only inspected, so a partial update does no harm.
        let result = catch_unwind(AssertUnwindSafe(|| self.runtime.call(&mut batch, env, run)));
        if let Err(panic) = result {
            return Turn::Panicked(panic_message(&*panic));
        }
        let Some(saves) = batch.take_saves() else {
            self.apply(batch, world);
            return Turn::Done;
        };
        self.held = Some(batch);
        Turn::Save(saves)
    }

    fn apply(&mut self, mut batch: Batch<P>, world: &mut dyn World) {
        while let Some((output, cause)) = self.runtime.next_output(&mut batch) {
            match output {
                Output::Send(to, message) => {
                    let mut body = Vec::new();
                    let mut bytes = Vec::new();
                    self.codec.encode(&message, world.peers(), &mut body);
                    put_frame(&mut bytes, &body);
                    let message = &message;
                    world.send(Frame { to, message, bytes }, cause);
                }
                Output::Event(at, event) => {
                    world.note(cause, Note::Event(&*event));
                    (self.listener)(at, *event);
                }
                Output::Step(_, mut step) => {
                    world.note(cause, Note::Step(&mut step));
                }
            }
        }
    }
}

impl<P> AnyPeer for Wired<P>
where
    P: Protocol<Config: Send + Sync, Message: Send, Timer: Send, Command: 'static, Event: Send>
        + Send
        + 'static,
{
    fn name(&self) -> &'static str {
        self.codec.name()
    }

    fn start(&mut self, saved: &Saved, world: &mut dyn World, cause: Cause) -> Turn {
        self.call(world, cause, |protocol, cx| {
            let restored = if saved.is_empty() {
                None
            } else {
                P::restore(saved, cx)
            };
            match restored {
                Some(restored) => *protocol = restored,
                None => protocol.start(cx),
            }
        })
    }

    fn on_frame(&mut self, from: Peer, body: &[u8], world: &mut dyn World) -> Turn {
        let message = match self.codec.decode(body, world.peers_mut()) {
            Ok(message) => message,
            Err(error) => return Turn::Invalid(error),
        };
        let received = Note::Received {
            from,
            message: &message,
            body,
        };
        let cause = world.note(Cause::NONE, received);
        self.call(world, cause, |protocol, cx| {
            protocol.on_message(from, message, cx)
        })
    }

    fn on_timer(&mut self, world: &mut dyn World) -> Turn {
        let Some((timer, cause)) = self.runtime.due_timer(world.now()) else {
            return Turn::Done;
        };
        let cause = world.note(cause, Note::Timer(&timer));
        self.call(world, cause, |protocol, cx| protocol.on_timer(timer, cx))
    }

    fn on_command(&mut self, command: Box<dyn Any + Send>, world: &mut dyn World) -> Turn {
        let Ok(command) = command.downcast::<P::Command>() else {
            return Turn::Done;
        };
        let cause = world.note(Cause::NONE, Note::Command(&*command));
        self.call(world, cause, |protocol, cx| {
            protocol.on_command(*command, cx)
        })
    }

    fn on_unreachable(&mut self, peer: Peer, world: &mut dyn World, cause: Cause) -> Turn {
        let cause = world.note(cause, Note::Unreachable(peer));
        self.call(world, cause, |protocol, cx| {
            protocol.on_unreachable(peer, cx)
        })
    }

    fn saved(&mut self, world: &mut dyn World) {
        if let Some(batch) = self.held.take() {
            self.apply(batch, world);
        }
    }

    fn next_timer(&self) -> Option<Time> {
        self.runtime.next_timer()
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.runtime.protocol().peers(visit);
        // Effects that wait for the disk may be for peers that the protocol has forgotten.
        self.held.iter().flat_map(Batch::receivers).for_each(visit);
    }

    fn into_state(self: Box<Self>) -> Box<dyn Any + Send> {
        Box::new(self.runtime.into_protocol())
    }
}

/// Returns the message of a panic.
fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".to_owned())
}

#[cfg(test)]
mod tests;
