//! Capturing, dropping and injecting frames, as an attacker on the wire could.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peerglass_core::{Describe, Time};
use peerglass_mail::{Frame, Message};
use peerglass_sim::{Interception, LinkFault};

use super::World;

/// A frame on a simulated transport.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packet {
    /// The virtual time at which it was sent.
    pub time: Duration,
    /// The sender's name.
    pub from: String,
    /// The receiver's name.
    pub to: String,
    /// The transport's name.
    pub carrier: String,
    /// The type of frame: `HERE` (an announcement), `PART` (encrypted data) or `GOT` (a fragment
    /// acknowledgement).
    pub kind: &'static str,
    /// The frame as it would be on the wire.
    pub bytes: Vec<u8>,
}

/// The frames that [`World::capture`] has collected.
#[derive(Clone, Debug, Default)]
pub struct Packets(Arc<Mutex<Vec<Packet>>>);

impl Packets {
    /// Removes and returns the frames sent since the last call, including those that were lost.
    #[must_use]
    pub fn take(&self) -> Vec<Packet> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl World {
    /// Collects every frame that is sent from now on.
    pub fn capture(&mut self) -> Packets {
        let packets = Packets::default();
        let all = Arc::downgrade(&packets.0);
        self.drop_if(move |packet| {
            if let Some(all) = all.upgrade() {
                let mut all = all.lock().unwrap_or_else(PoisonError::into_inner);
                all.push(packet.clone());
            }
            false
        });
        packets
    }

    /// Calls `is_dropped` for every frame that is sent from now on, and drops the frame if it
    /// returns true.
    pub fn drop_if(&mut self, is_dropped: impl FnMut(&Packet) -> bool + Send + 'static) {
        let topology = self.topology.clone();
        let is_dropped = Mutex::new(is_dropped);
        self.sim.tap(Arc::new(move |view| {
            let packet = Packet {
                time: view.time.since(Time::ZERO),
                from: topology.name(view.from),
                to: topology.name(view.to),
                carrier: topology.link(view.message.carrier).about.name,
                kind: view.message.name(),
                bytes: view.message.frame.encode(),
            };
            let mut is_dropped = is_dropped.lock().unwrap_or_else(PoisonError::into_inner);
            Vec::from_iter(is_dropped(&packet).then_some(Interception::Fault(LinkFault::Cut)))
        }));
    }

    /// Sends a captured frame again, possibly with changed fields. It bypasses the transport's
    /// delay and faults, but not cuts or partitions, and its sender must be running. A receiver
    /// ignores bytes that are not a frame.
    pub fn inject(&mut self, packet: &Packet) {
        let (from, to) = (self.peer(&packet.from), self.peer(&packet.to));
        let transport = self.topology.transport(&packet.carrier);
        if let Ok(frame) = Frame::decode(&packet.bytes) {
            let message = Message {
                carrier: transport,
                frame,
            };
            let known = self.sim.inject_at(self.sim.now(), from, to, message);
            debug_assert!(known.is_ok(), "names lead to simulated peers");
        }
    }
}
