//! [`Passthrough`]: the protocol that a node runs to carry frames.

use std::collections::VecDeque;

use bytes::Bytes;
use peerglass_core::codec::Codec;
use peerglass_core::wire::{Directory, WireError};
use peerglass_core::{Cx, Describe, Fields, Peer, Protocol};

/// Maximum number of peers whose handles stay valid. The least recently used is evicted.
const MAX_HANDLES: usize = 1_024;

/// A protocol that sends frames and reports received ones.
#[derive(Debug, Default)]
pub(super) struct Passthrough {
    /// The peers whose handles are held, the most recently used last.
    held: VecDeque<Peer>,
}

/// A frame in transit between two nodes.
#[derive(Clone, Debug)]
pub(super) struct RawFrame(Bytes);

/// The command to send a frame.
#[derive(Debug)]
pub(super) struct SendFrame {
    pub(super) to: Peer,
    /// `None`: only keep the peer's handle valid.
    pub(super) frame: Option<Bytes>,
}

#[derive(Debug)]
pub(super) enum Event {
    Received {
        from: Peer,
        frame: Bytes,
    },
    /// The peer is unreachable.
    Lost(Peer),
    /// The peer's handle was evicted, and must not be used any more.
    Forgotten(Peer),
}

impl Passthrough {
    /// Marks a handle as the most recently used, and evicts the least recently used at the limit.
    fn touch(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if self.held.back() == Some(&peer) {
            return;
        }
        self.held.retain(|held| *held != peer);
        self.held.push_back(peer);
        if self.held.len() > MAX_HANDLES
            && let Some(oldest) = self.held.pop_front()
        {
            cx.emit(Event::Forgotten(oldest));
        }
    }
}

impl Protocol for Passthrough {
    type Config = ();
    type Message = RawFrame;
    type Timer = ();
    type Command = SendFrame;
    type Event = Event;

    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    fn on_message(&mut self, from: Peer, RawFrame(frame): RawFrame, cx: &mut Cx<'_, Self>) {
        self.touch(from, cx);
        cx.emit(Event::Received { from, frame });
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<'_, Self>) {}

    fn on_command(&mut self, SendFrame { to, frame }: SendFrame, cx: &mut Cx<'_, Self>) {
        self.touch(to, cx);
        if let Some(frame) = frame {
            cx.send(to, RawFrame(frame));
        }
    }

    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        cx.emit(Event::Lost(peer));
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.held.iter().for_each(|peer| visit(*peer));
    }
}

impl Describe for RawFrame {
    fn name(&self) -> &'static str {
        "FRAME"
    }

    fn fields(&self, fields: &mut Fields) {
        fields.add("length", self.0.len());
    }
}

impl Describe for SendFrame {
    fn name(&self) -> &'static str {
        "ship"
    }
}

impl Describe for Event {
    fn name(&self) -> &'static str {
        match self {
            Event::Received { .. } => "came",
            Event::Lost(_) => "lost",
            Event::Forgotten(_) => "forgotten",
        }
    }
}

/// A codec that passes frames through unchanged, and is named after their kind.
pub(super) struct Frames(pub(super) &'static str);

impl Codec for Frames {
    type Message = RawFrame;

    fn name(&self) -> &'static str {
        self.0
    }

    fn encode(&self, RawFrame(frame): &RawFrame, _: &dyn Directory, out: &mut Vec<u8>) {
        out.extend_from_slice(frame);
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<RawFrame, WireError> {
        Ok(RawFrame(Bytes::copy_from_slice(body)))
    }
}
