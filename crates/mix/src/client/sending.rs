//! Builds the packet that a client sends when a timer fires (a *tick*): a loop, the oldest message
//! that can be sent, or drop cover.

use core::time::Duration;

use peerglass_core::Peer;

use super::content::Content;
use super::{Client, Outgoing};
use crate::address::{Mailbox, Pseudonym};
use crate::directory::Role;
use crate::event::{Event, Kind, Reason, Timer};
use crate::loopix::Context;
use crate::rng::hash;
use crate::sphinx::{Hop, Packet, ReplyBlock};
use crate::topology::{Problem, Route};
use crate::wire::Message;

/// The number of reply blocks that fit beside a message, and into a packet of their own.
const BLOCKS_WITH_MESSAGE: usize = 2;
const BLOCKS_ALONE: usize = 5;
/// A replier asks for more blocks when it would have fewer than this to spare.
const RESERVE: usize = 2;

/// A packet that is ready to send.
struct RoutedPacket(Kind, Route, Packet);

impl Client {
    pub(super) fn send(&mut self, timer: Timer, provider: Peer, cx: &mut Context<'_>) {
        let Some((RoutedPacket(kind, route, packet), queued)) = self.next_packet(timer, cx) else {
            return;
        };
        let first_hop = cx.config().directory.entries()[route.peers[0].index()]
            .key()
            .to_bytes();
        let (id, route, delays) = (packet.id(), route.peers, route.delays);
        cx.send(provider, Message::Submit { first_hop, packet });
        cx.emit(Event::Sent {
            packet: id,
            kind,
            route,
            delays,
            queued,
        });
    }

    /// Returns the packet for this tick, and how long its message has waited.
    fn next_packet(
        &mut self,
        timer: Timer,
        cx: &mut Context<'_>,
    ) -> Option<(RoutedPacket, Duration)> {
        let message = match self.status(cx).problem {
            None if timer == Timer::Send => self.next_message(cx),
            // Cover continues while the anonymity set is small, because that is how it grows.
            None | Some(Problem::SmallAnonymitySet { .. }) => None,
            Some(_) => return None,
        };
        let cover = match timer {
            _ if message.is_some() => return message,
            Timer::Loop => self.packet(Kind::Loop, self.mailbox, &Content::Loop, cx),
            _ => self.drop_cover(cx),
        };
        Some((cover?, Duration::ZERO))
    }

    fn next_message(&mut self, cx: &mut Context<'_>) -> Option<(RoutedPacket, Duration)> {
        let at = self.queue.iter().position(|(it, _)| self.can_send(it))?;
        let (outgoing, since) = self.queue.remove(at)?;
        let built = match outgoing {
            Outgoing::Addressed(to, body) => {
                let from = self.mailbox;
                self.packet(Kind::Payload, to, &Content::Addressed { from, body }, cx)
            }
            Outgoing::Hidden(to, body) => self.anonymous_packet(to, body, cx),
            Outgoing::Reply(to, body) => self.reply(to, body, cx),
        };
        if built.is_none() {
            cx.emit(Reason::NoRoute.into());
        }
        Some((built?, cx.now().since(since)))
    }

    fn anonymous_packet(
        &mut self,
        to: Mailbox,
        body: Option<Vec<u8>>,
        cx: &Context<'_>,
    ) -> Option<RoutedPacket> {
        let (kind, count) = match body {
            Some(_) => (Kind::Payload, BLOCKS_WITH_MESSAGE),
            None => (Kind::ReplyBlocks, BLOCKS_ALONE),
        };
        let blocks = (0..count)
            .map(|_| self.reply_block(to, cx))
            .collect::<Option<_>>()?;
        // Each receiver sees a different pseudonym, so that two receivers cannot link this sender.
        let from = *hash("pseudonym", &[&self.pseudonym_key, &to.to_bytes()]).first_chunk()?;
        let epoch = epoch(cx);
        self.packet(
            kind,
            to,
            &Content::Hidden {
                from,
                epoch,
                blocks,
                body,
            },
            cx,
        )
    }

    fn reply_block(&mut self, replier: Mailbox, cx: &Context<'_>) -> Option<ReplyBlock> {
        let route = self.route(self.mailbox, cx)?;
        self.reply_keys
            .issue(replier, &route.hops, cx.config(), &mut self.rng)
    }

    fn reply(&mut self, to: Pseudonym, body: Vec<u8>, cx: &Context<'_>) -> Option<RoutedPacket> {
        let block = self.hidden_senders.take(&to)?;
        let is_for_same = |it: &Outgoing| matches!(it, Outgoing::Reply(other, _) if *other == to);
        let waiting = self.queue.iter().filter(|(it, _)| is_for_same(it)).count();
        let wants_blocks = self.hidden_senders.blocks(&to) < waiting + RESERVE;
        let content = Content::Reply { wants_blocks, body };
        let (first_hop, packet) = block.reply(&content.encode()).ok()?;
        let peers = vec![cx.config().directory.find(&first_hop)?];
        Some(RoutedPacket(
            Kind::Reply,
            Route {
                peers,
                ..Route::default()
            },
            packet,
        ))
    }

    fn drop_cover(&mut self, cx: &Context<'_>) -> Option<RoutedPacket> {
        let config = Some(cx.config()).filter(|it| it.drop_cover)?;
        let epoch = epoch(cx);
        let providers = self
            .topology
            .usable(config.directory.with_role(Role::Provider), epoch);
        let provider = *self.rng.pick(&providers)?;
        let route = self
            .topology
            .route(provider, epoch, config, &mut self.rng)?;
        let packet = Packet::new(&route.hops, &[], &mut self.rng).ok()?;
        Some(RoutedPacket(Kind::Drop, route, packet))
    }

    fn packet(
        &mut self,
        kind: Kind,
        to: Mailbox,
        content: &Content,
        cx: &Context<'_>,
    ) -> Option<RoutedPacket> {
        let route = self.route(to, cx)?;
        let packet = Packet::new(&route.hops, &content.encode(), &mut self.rng).ok()?;
        Some(RoutedPacket(kind, route, packet))
    }

    /// Picks a random route whose last hop is the owner of a mailbox.
    fn route(&mut self, to: Mailbox, cx: &Context<'_>) -> Option<Route> {
        let config = cx.config();
        let provider = config.directory.find(&to.provider);
        let provider = provider.filter(|it| config.directory.has_role(*it, Role::Provider))?;
        let mut route = self
            .topology
            .route(provider, epoch(cx), config, &mut self.rng)?;
        route.hops.push(Hop::new(to.key, to.key, Duration::ZERO));
        Some(route)
    }
}

fn epoch(cx: &Context<'_>) -> u64 {
    cx.config().directory.epoch_at(cx.now())
}
