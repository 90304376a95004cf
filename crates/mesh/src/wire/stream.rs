//! [`Stream`]: extracts packets from the bytes that arrive on one link.
//!
//! We write exactly one packet at a time, as the Android app requires. The iOS app treats
//! notifications as a byte stream, so a packet may span several, and several may share one.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::Time;

use super::Packet;
use super::packet::{encoded_len, length_width};

/// The timeout for the rest of an incomplete packet.
const TIMEOUT: Duration = Duration::from_millis(250);
/// The longest packet that may span writes, in bytes. Senders fragment far below this.
const MAX_LEN: usize = 64 << 10;

/// The incomplete packet of one link.
#[derive(Clone, Debug, Default)]
pub struct Stream {
    pending: Vec<u8>,
    /// The arrival time of the first pending byte.
    started: Time,
}

impl Stream {
    /// Adds one write or notification, and returns the valid packets that it completes.
    pub fn push(&mut self, now: Time, bytes: Bytes) -> Vec<Packet> {
        // A write that is one whole packet discards any pending bytes, whose remainder was lost.
        if is_one_packet(&bytes) {
            self.pending = Vec::new();
            return Packet::decode(&bytes).into_iter().collect();
        }
        if self.pending.is_empty() || now.since(self.started) > TIMEOUT {
            self.pending.clear();
            self.started = now;
        }
        self.pending.extend_from_slice(&bytes);
        let mut packets = Vec::new();
        let mut rest = &self.pending[..];
        while let Some(&version) = rest.first() {
            let len = encoded_len(rest);
            // Padding is skipped too: its bytes are at least 16, which is not a valid version.
            if length_width(version).is_none() || len > Some(MAX_LEN) {
                rest = &rest[1..];
            } else if let Some((packet, after)) = len.and_then(|len| rest.split_at_checked(len)) {
                packets.extend(Packet::decode(&Bytes::copy_from_slice(packet)));
                self.started = now;
                rest = after;
            } else {
                break;
            }
        }
        self.pending.drain(..self.pending.len() - rest.len());
        packets
    }
}

/// Returns whether `bytes` is one packet, with or without padding.
fn is_one_packet(bytes: &[u8]) -> bool {
    let padding = encoded_len(bytes).and_then(|len| bytes.get(len..));
    padding.is_some_and(|padding| padding.iter().all(|&it| usize::from(it) == padding.len()))
}
