//! [`Sent`]: a message in a search, which travels on a stream if it would in a simulation.

use std::hash::{Hash, Hasher};

use super::ClassSystem;
use crate::data::Data;
use crate::protocol::ClassMessage;
use crate::subject::wire_len;

/// A message, and whether it travels on a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    pub(crate) data: Data,
    pub(super) is_streamed: bool,
}

/// The hash seeds a handler's RNG, and saved counterexamples rely on it covering only `data`.
impl Hash for Sent {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.data.hash(hasher);
    }
}

impl ClassSystem {
    /// Returns a message to another peer, which a handler has sent with this `size`.
    pub(super) fn sent(&self, data: Data, size: u32) -> Sent {
        let is_streamed = data.is_streamed().unwrap_or_else(|| {
            let is_large = wire_len(&data, size) >= self.stream_threshold;
            // Record that its size alone exempts the message from a fault that affects only
            // packets, such as loss.
            if let Some(fault) = self.packet_only_fault.filter(|_| is_large) {
                (self.class.ledger).note_spared(ClassMessage::name_of(&data), fault);
            }
            is_large
        });
        Sent { data, is_streamed }
    }
}
