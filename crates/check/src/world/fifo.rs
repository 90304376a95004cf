//! FIFO links: each packet stores its *position*, the number of packets ahead of it on its link. On
//! links that reorder messages, only streamed packets have a position.
//!
//! A [`Row`] is a set of packet numbers, so the same message at another position is another packet,
//! and when the first packet of a link leaves, the others move up. Equal queues thus give equal
//! rows. Handlers see only packets at position 0, and are still called once for each message.
//!
//! Notices that a peer is unreachable come from the driver, and are on no link.

use super::{Effect, Packet, Step, World};
use crate::row::Row;
use crate::system::System;

impl<S: System> World<'_, S> {
    /// Returns whether any packet may have to wait for another.
    pub(super) fn has_queues(&self) -> bool {
        self.model.fifo || self.has_streams
    }

    /// Returns the link on which `packet` keeps its order, if it has to.
    pub(crate) fn queue_of(&self, packet: u32) -> Option<(usize, usize)> {
        let packet = self.packet(packet);
        let is_ordered = packet.is_streamed || (self.model.fifo && !packet.is_notice);
        is_ordered.then_some((packet.from, packet.to))
    }

    /// Returns whether a crash that cuts off `packet` also cuts off a `later` one of its queue.
    pub(crate) fn also_cuts_off(&self, packet: u32, later: u32) -> bool {
        self.packet(later).is_streamed || !self.packet(packet).is_streamed
    }

    /// Applies queue order to a step: the packets behind the removed one advance by one position,
    /// and newly sent packets join the back of their queue.
    pub(super) fn in_order(&mut self, row: &Row, mut step: Step) -> Step {
        let mut remaining = row.packets.clone();
        remaining.retain(|packet| Some(*packet) != step.removed);
        if let Some(removed) = step.removed {
            let position = self.packet(removed).position;
            let behind = self
                .on_link(&remaining, removed)
                .filter(|other| self.packet(*other).position > position);
            for packet in behind.collect::<Vec<_>>() {
                let moved = self.at_position(packet, self.packet(packet).position - 1);
                step.moved.push((packet, moved));
            }
        }
        let queue = |effect: &Effect| {
            let mut all = remaining.clone();
            for packet in effect.sent.iter().copied() {
                let ahead = self.on_link(&all, packet).count();
                all.push(self.at_position(packet, ahead as u32));
            }
            Effect {
                sent: all[remaining.len()..].into(),
                ..effect.clone()
            }
        };
        step.effects = step
            .effects
            .map(|effects| effects.iter().map(queue).collect());
        step
    }

    /// Returns whether no packet behind `packet` has to be cut off before it.
    pub(super) fn is_last(&self, row: &Row, packet: u32) -> bool {
        let position = self.packet(packet).position;
        self.on_link(&row.packets, packet).all(|other| {
            self.packet(other).position <= position || !self.also_cuts_off(packet, other)
        })
    }

    /// Returns the packets of `row` as a row in which equal messages have equal numbers.
    pub(super) fn without_positions(&self, row: &Row) -> Row {
        let mut unordered = Row::of(Vec::new());
        row.packets
            .iter()
            .for_each(|packet| unordered.add(self.at_head(*packet)));
        unordered
    }

    /// Returns those of `packets` that share a queue with `packet`.
    fn on_link(&self, packets: &[u32], packet: u32) -> impl Iterator<Item = u32> {
        let own = self.queue_of(packet);
        packets
            .iter()
            .copied()
            .filter(move |other| own.is_some() && self.queue_of(*other) == own)
    }

    /// Returns the packet with the same message at position 0.
    fn at_head(&self, packet: u32) -> u32 {
        self.heads.get(&packet).copied().unwrap_or(packet)
    }

    /// Returns the packet with the same message at `position`.
    fn at_position(&mut self, packet: u32, position: u32) -> u32 {
        let head = self.at_head(packet);
        if let Some(known) = self.positions.get(&(head, position)) {
            return *known;
        }
        let moved = Packet {
            position,
            ..self.packet(head).clone()
        };
        let moved = self.packets.intern(moved);
        self.positions.insert((head, position), moved);
        self.heads.insert(moved, head);
        moved
    }
}
