//! The frames that stations exchange, and their wire format.
//!
//! A frame is a protobuf message with one field, so that `peerglass inspect` can dissect it. Its
//! three to five bytes around a packet stand in for the headers of a real link layer.

use std::marker::PhantomData;

use peerglass_core::codec::Codec;
use peerglass_core::layout::{Format, Holds, Kind, Known};
use peerglass_core::wire::{
    Directory, FieldReader, WireError, put_bytes_field, put_varint_field, varint_len,
};
use peerglass_core::{Describe, Fields};
use peerglass_sim::Frames;

use super::Linked;

/// The name of the link layer in records.
pub(super) const RADIO: &str = "radio";

const CONTROLS: [&str; 3] = ["CONNECT", "ACCEPT", "DISCONNECT"];

const FORMAT: Format = Format(&[
    Known(1, "control", Holds::Choice(&CONTROLS)),
    Known(2, "packet", Holds::Bytes(Kind::Plain)),
]);

/// A message between two stations.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Frame<M> {
    /// A message of the link layer.
    Control(Control),
    /// A packet of the protocol.
    Packet(M),
}

/// A message of the link layer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Control {
    /// Asks for a link. A station that has its maximum number of inbound links does not answer.
    Connect,
    /// Confirms a link.
    Accept,
    /// Tells the receiver that the sender has no link to it.
    Disconnect,
}

impl<M: Describe> Describe for Frame<M> {
    fn name(&self) -> &'static str {
        match self {
            Self::Control(control) => CONTROLS[*control as usize],
            Self::Packet(packet) => packet.name(),
        }
    }

    fn fields(&self, fields: &mut Fields) {
        if let Self::Packet(packet) = self {
            packet.fields(fields);
        }
    }

    fn protocol(&self) -> &'static str {
        match self {
            Self::Control(_) => RADIO,
            Self::Packet(packet) => packet.protocol(),
        }
    }
}

/// Returns the frames of stations that run `P`, for
/// [`Subject::frames`](peerglass_lab::subject::Subject::frames).
#[must_use]
pub fn frames<P: Linked>() -> Frames<Frame<P::Message>> {
    Frames::of(Wire::<P>(PhantomData))
}

/// Returns the size of `frame` on the air, in bytes.
pub(super) fn wire_len<P: Linked>(frame: &Frame<P::Message>) -> u64 {
    let delimited = |len: u64| varint_len(len) as u64 + len;
    match frame {
        Frame::Control(_) => delimited(2),
        Frame::Packet(packet) => delimited(1 + delimited(P::encode(packet).len() as u64)),
    }
}

struct Wire<P>(PhantomData<fn() -> P>);

impl<P: Linked> Codec for Wire<P> {
    type Message = Frame<P::Message>;

    fn name(&self) -> &'static str {
        P::NAME
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        const { &[(RADIO, &FORMAT), (P::NAME, &FORMAT)] }
    }

    fn encode(&self, frame: &Self::Message, _: &dyn Directory, out: &mut Vec<u8>) {
        match frame {
            Frame::Control(control) => put_varint_field(out, 1, *control as u64),
            Frame::Packet(packet) => put_bytes_field(out, 2, P::encode(packet)),
        }
    }

    fn decode(&self, body: &[u8], _: &mut dyn Directory) -> Result<Self::Message, WireError> {
        let frame = match FieldReader::new(body).next()? {
            Some((1, value)) => match value.varint()? {
                0 => Some(Frame::Control(Control::Connect)),
                1 => Some(Frame::Control(Control::Accept)),
                2 => Some(Frame::Control(Control::Disconnect)),
                _ => None,
            },
            Some((2, value)) => P::decode(value.bytes()?).map(Frame::Packet),
            _ => None,
        };
        frame.ok_or(WireError::Invalid("the radio frame is malformed"))
    }

    fn wire_len(&self, frame: &Self::Message) -> u64 {
        wire_len::<P>(frame)
    }
}
