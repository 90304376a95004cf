//! Frames on routes: at their sender, at each gateway, and at their receiver.
//!
//! A peer takes frames of other senders only from gateways that it uses. A gateway forwards only
//! between its clients. Each hop moves one key from `ahead` to `behind`, so no frame can circle.

use peerglass_core::{Cx, Peer};

use super::adverts::is_loop_free;
use super::wire::{Packet, RoutedFrame};
use super::{Host, Layer, OPERATION};
use crate::envelope::Channel;
use crate::frame::{Frame, Message, UNIT, units};
use crate::headers::Priority;
use crate::keys::PublicKey;
use crate::ledger::FORWARDED;
use crate::mail::pacer::{Sender, TrafficClass};
use crate::paths::{Path, is_route};

impl<P: Host> Layer<'_, P> {
    /// Sends a frame of the delivery layer, through a gateway if its path is a route.
    pub(crate) fn route(&mut self, to: Peer, message: Message, cx: &mut Cx<'_, P>) {
        if !is_route(message.carrier) {
            if let Some(frame) = self
                .mail
                .identity
                .encrypt_announcement(message.frame, cx.rng())
            {
                cx.send(to, Message { frame, ..message });
            }
            return;
        }
        let Some(known) = self.mail.routed.known().get(&to) else {
            return;
        };
        let gateway = known.hops[0];
        let (label, traffic_class) = self.mail.metadata(known, &message.frame);
        // The frame would be dropped, or use up the credit that an earlier, refused frame is
        // waiting for.
        if traffic_class.priority != Priority::Urgent && self.state.is_refused(gateway, cx.now()) {
            return;
        }
        let routed = RoutedFrame {
            behind: Vec::new(),
            ahead: known.hops[1..].to_vec(),
            label,
            priority: traffic_class.priority,
            is_transient: traffic_class.is_transient,
            frame: message.frame,
        };
        if let Some(path) = self.with_mail(cx, |mail, cx| mail.direct_path(gateway, cx)) {
            self.send_routed_frame(gateway, path, routed, cx);
        }
    }

    /// Handles a routed frame of `bytes` bytes from a neighbour.
    pub(super) fn on_routed_frame(
        &mut self,
        from: PublicKey,
        mut routed: RoutedFrame,
        bytes: usize,
        cx: &mut Cx<'_, P>,
    ) {
        let me = self.mail.identity.key();
        let is_relayed = !routed.behind.is_empty();
        routed.behind.push(from);
        let outcome = if is_relayed && !self.state.uplinks.contains_key(&from) {
            Err("unknown_gateway")
        } else if !is_loop_free(&[&routed.behind, &[me], &routed.ahead]) {
            Err("loop")
        } else if !routed.ahead.is_empty() {
            self.forward(from, routed, bytes as u64, cx)
        } else if is_relayed {
            self.deliver(routed, cx)
        } else {
            Err("no_route")
        };
        if let Err(reason) = outcome {
            *self.state.dropped.entry(reason).or_default() += 1;
            cx.step(OPERATION, |step| {
                let step = step.named("drop").with("who", from.short());
                step.with("why", reason)
            });
        }
    }

    fn forward(
        &mut self,
        from: PublicKey,
        mut routed: RoutedFrame,
        bytes: u64,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), &'static str> {
        let gateway = self.state.gateway.as_ref();
        let gateway = gateway.filter(|gateway| gateway.clients.contains_key(&from));
        let gateway = gateway.ok_or("unknown_client")?;
        let ends = (routed.behind[0], routed.ahead[routed.ahead.len() - 1]);
        let next = routed.ahead.remove(0);
        let path = gateway.clients.get(&next).ok_or("no_route")?.path;
        if let Some((policy, is_inside)) = gateway.border(from, next)
            && !policy.passes(is_inside, ends, routed.label.as_ref())
        {
            return Err("policy");
        }
        if !self.mail.pacer.has_room(path, routed.traffic_class()) {
            self.mail.note_overflow("frame", cx);
            return Err("queue_full");
        }
        // The neighbour pays, because it alone is authenticated here.
        if let Err(wait) = self.mail.charge(from, FORWARDED, bytes, cx) {
            self.refuse(from, wait, cx);
            return Err("credits");
        }
        if !self.send_routed_frame(next, path, routed, cx) {
            return Err("queue_full");
        }
        self.state.forwarded_frames += 1;
        self.state.forwarded_bytes += bytes;
        Ok(())
    }

    /// Hands a frame that has reached its destination to the delivery layer.
    fn deliver(&mut self, routed: RoutedFrame, cx: &mut Cx<'_, P>) -> Result<(), &'static str> {
        let mut hops = routed.behind;
        let label = routed.label;
        let frame = routed.frame;
        if let Frame::Here { card, .. } = &frame
            && ![hops[0], self.mail.identity.key()].contains(&card.key)
        {
            return Err("wrong_sender");
        }
        hops.reverse();
        self.with_mail(cx, |mail, cx| mail.receive_routed(&hops, label, frame, cx));
        Ok(())
    }

    /// Sends a routed frame over one link. Returns whether all of it was queued.
    ///
    /// A part that is too large for the link's transport becomes several parts. The receiver then
    /// reports which of them are missing, and one lost frame does not cost the whole part.
    fn send_routed_frame(
        &mut self,
        to: PublicKey,
        path: Path,
        routed: RoutedFrame,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        self.expect_reply(to, cx);
        let size = self.mail.pacer.frame_size(path, cx.config());
        // One unit is left for the route and the encryption.
        let frames = split(&routed.frame, (units(size) - 1).max(1));
        frames.into_iter().all(|frame| {
            let packet = Packet::RoutedFrame(RoutedFrame {
                behind: routed.behind.clone(),
                ahead: routed.ahead.clone(),
                label: routed.label.clone(),
                priority: routed.priority,
                is_transient: routed.is_transient,
                frame,
            });
            self.send_packet(to, path, &packet, cx)
        })
    }

    /// Sends a packet by the best path to a neighbour that is not a route.
    pub(super) fn send_directly(&mut self, to: PublicKey, packet: &Packet, cx: &mut Cx<'_, P>) {
        if let Some(path) = self.with_mail(cx, |mail, cx| mail.direct_path(to, cx)) {
            self.send_packet(to, path, packet, cx);
        }
    }

    /// Sends a packet to a neighbour. Returns whether it was queued.
    pub(super) fn send_packet(
        &mut self,
        to: PublicKey,
        path: Path,
        packet: &Packet,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        // Control packets are urgent, so that keepalives do not time out on a congested link.
        let traffic_class = match packet {
            Packet::RoutedFrame(routed) => routed.traffic_class(),
            _ => Priority::Urgent.into(),
        };
        let body = packet.encode().into();
        self.with_mail(cx, |mail, cx| {
            mail.send_control_on(to, Channel::Gateways, body, path, traffic_class, cx)
        })
    }
}

impl RoutedFrame {
    fn traffic_class(&self) -> TrafficClass {
        let sender = match (self.behind.first(), self.ahead.last()) {
            (Some(origin), _) => Sender::Forwarded(*origin),
            (None, Some(destination)) if self.is_transient => Sender::Stream(*destination),
            (None, _) => Sender::Own,
        };
        TrafficClass {
            is_transient: self.is_transient,
            priority: self.priority,
            sender,
        }
    }
}

/// Splits a part into parts of at most `units` units. Other frames are small.
fn split(frame: &Frame, units: usize) -> Vec<Frame> {
    let Frame::Part {
        parcel,
        whole,
        unit,
        bytes,
        asks,
    } = frame
    else {
        return vec![frame.clone()];
    };
    let part = |start: usize| {
        let end = bytes.len().min(start + units * UNIT);
        Frame::Part {
            parcel: *parcel,
            whole: *whole,
            unit: unit.saturating_add((start / UNIT) as u32),
            bytes: bytes.slice(start..end),
            asks: *asks && end == bytes.len(),
        }
    };
    (0..bytes.len()).step_by(units * UNIT).map(part).collect()
}
