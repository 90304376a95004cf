//! Deprecated functions of earlier releases. Their behaviour is unchanged.

use peerglass_core::codec::Codec;
use peerglass_core::layout::Format;

use crate::{Message, Wire};

/// Returns the size of `message` on the wire, in bytes.
#[deprecated(note = "use `Wire`, the codec: `Wire.wire_len(message)`")]
#[must_use]
pub fn wire_len(message: &Message) -> u64 {
    Wire.wire_len(message)
}

/// Returns the field layout of `protocol`'s messages, if the stack contains that protocol.
#[deprecated(note = "use `Wire`, the codec: `Wire.formats()`")]
#[must_use]
pub fn wire_format(protocol: &str) -> Option<&'static Format> {
    let known = Wire.formats().iter().find(|(name, _)| *name == protocol);
    known.map(|(_, format)| *format)
}
