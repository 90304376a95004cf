//! What crosses the network between two peers, and what comes back to one peer from its clock.

use peerglass_core::{Describe, Fields};
use peerglass_kad as kad;
use peerglass_transfer as transfer;

/// A message of any of the stack's protocols.
#[derive(Clone, Debug)]
pub enum Message {
    /// Of Kademlia.
    Kad(kad::Message),
    /// Of block exchange. Boxed, as there are few of them and they are large: messages of Kademlia,
    /// of which there are many, stay small.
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
    /// Of Kademlia.
    Kad(kad::Timer),
    /// Of block exchange.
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
