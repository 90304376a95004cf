//! The stack's messages and timers, which wrap those of its child protocols.

use peerglass_core::{Describe, Fields};
use peerglass_kad as kad;
use peerglass_transfer as transfer;

/// A message of any of the stack's protocols.
#[derive(Clone, Debug)]
pub enum Message {
    /// A Kademlia message.
    Kad(kad::Message),
    /// A block exchange message. These are rare and large, so boxing them keeps the enum small for
    /// the many Kademlia messages.
    Transfer(Box<transfer::Message>),
}

impl Describe for Message {
    #[inline]
    fn name(&self) -> &'static str {
        match self {
            Message::Kad(message) => message.name(),
            Message::Transfer(message) => message.name(),
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Message::Kad(message) => message.fields(fields),
            Message::Transfer(message) => message.fields(fields),
        }
    }

    fn protocol(&self) -> &'static str {
        match self {
            Message::Kad(_) => kad::PROTOCOL,
            Message::Transfer(_) => transfer::PROTOCOL,
        }
    }
}

/// A timer of any of the stack's protocols.
#[derive(Clone, Copy, Debug)]
pub enum Timer {
    /// A Kademlia timer.
    Kad(kad::Timer),
    /// A block exchange timer.
    Transfer(transfer::Timer),
}

impl Describe for Timer {
    fn name(&self) -> &'static str {
        match self {
            Timer::Kad(timer) => timer.name(),
            Timer::Transfer(timer) => timer.name(),
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match self {
            Timer::Kad(timer) => timer.fields(fields),
            Timer::Transfer(timer) => timer.fields(fields),
        }
    }

    fn protocol(&self) -> &'static str {
        match self {
            Timer::Kad(_) => kad::PROTOCOL,
            Timer::Transfer(_) => transfer::PROTOCOL,
        }
    }
}
