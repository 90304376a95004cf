//! [`AnyPeer`], a type-erased peer, and [`Wired`], which implements it for any protocol that has a
//! codec.

use core::any::Any;
use core::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use peerglass_core::codec::Codec;
use peerglass_core::wire::{WireError, put_frame};
use peerglass_core::{Acquaintances, Cx, Peer, Protocol, Save, Saved, Time};
use peerglass_record::Cause;

use crate::runtime::{Batch, Environment, Output, Runtime};
use crate::world::{Frame, Note, World};

/// What a call led to, as far as the driver has to see to it.
#[derive(Debug, PartialEq)]
#[must_use = "the peer makes no progress until its saves are written"]
pub enum Turn {
    /// All effects have taken hold.
    Done,
    /// This has to be on disk before any effect takes hold: write it, then call
    /// [`AnyPeer::saved`]. Nothing else may be called in between.
    Save(Vec<Save>),
    /// The frame holds no message of this protocol.
    Invalid(WireError),
    /// A handler panicked: the peer is as dead as after a crash. Its state can only be looked at.
    Panicked(String),
}

/// One peer of some protocol.
pub trait AnyPeer: Send {
    /// The protocol's name, as in its records.
    fn name(&self) -> &'static str;

    /// It comes up: anew, or after a crash with what it had saved.
    fn start(&mut self, saved: &Saved, world: &mut dyn World, cause: Cause) -> Turn;

    /// A frame arrived, of which this is the body.
    fn on_frame(&mut self, from: Peer, body: &[u8], world: &mut dyn World) -> Turn;

    /// The first timer that is due fires.
    fn on_timer(&mut self, world: &mut dyn World) -> Turn;

    /// The local application asks. A command of another protocol is a mistake of the caller, and
    /// nothing happens.
    fn on_command(&mut self, command: Box<dyn Any + Send>, world: &mut dyn World) -> Turn;

    /// A peer cannot be reached, or was lost.
    fn on_unreachable(&mut self, peer: Peer, world: &mut dyn World, cause: Cause) -> Turn;

    /// What it wanted saved is on disk: its effects take hold.
    fn saved(&mut self, world: &mut dyn World);

    /// When the next timer is due.
    fn next_timer(&self) -> Option<Time>;

    /// Shows every peer that it holds a handle of.
    fn peers(&self, visit: &mut dyn FnMut(Peer));

    /// The protocol's state, to be looked at by who knows its type.
    fn into_state(self: Box<Self>) -> Box<dyn Any + Send>;
}

impl fmt::Debug for dyn AnyPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AnyPeer").field(&self.name()).finish()
    }
}

/// Hears what a peer tells its local application.
pub type Listener<E> = Box<dyn FnMut(Time, E) + Send>;

/// A call of any handler, so that the code around it is compiled once and not for each handler.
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
    /// A peer on its first day, which tells `listener` of its events.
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

    /// Calls a handler. Its effects take hold at once, if nothing is to be saved before.
    fn call(
        &mut self,
        world: &mut dyn World,
        cause: Cause,
        run: impl FnOnce(&mut P, &mut Cx<'_, P>),
    ) -> Turn {
        self.call_erased(world, cause, Box::new(run))
    }

    fn call_erased(&mut self, world: &mut dyn World, cause: Cause, run: Call<'_, P>) -> Turn {
        let (now, mut rng) = (world.now(), world.dice());
        let env = Environment {
            now,
            me: world.me(),
            config: &*self.config,
            acquaintances: Acquaintances::Known(world.peers()),
            rng: &mut rng,
            cause,
            watches_steps: world.watches_steps(),
        };
        let mut batch = Batch::default();
        // After a panic the state is only inspected, so a partial update does no harm.
        let result = catch_unwind(AssertUnwindSafe(|| self.runtime.call(&mut batch, env, run)));
        if let Err(panic) = result {
            return Turn::Panicked(words_of(&*panic));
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
                    let (mut body, mut bytes) = (Vec::new(), Vec::new());
                    self.codec.encode(&message, world.peers(), &mut body);
                    put_frame(&mut bytes, &body);
                    let message = &message;
                    world.send(Frame { to, message, bytes }, cause);
                }
                Output::Event(at, event) => {
                    world.note(cause, Note::Event(&*event));
                    (self.listener)(at, *event);
                }
                Output::Step(_, mut told) => {
                    world.note(cause, Note::Step(&mut told));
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

/// What a panic said.
fn words_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".to_owned())
}

#[cfg(test)]
mod tests;
