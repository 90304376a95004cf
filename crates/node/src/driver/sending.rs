//! The queues of block exchange: one sending task for each peer.
//!
//! A peer's cancel reaches the blocks in its queue ([`Owed`]).
//!
//! A second connection changes nothing by itself, so it causes no repeated requests. If the older
//! connection is dead, pings close it within seconds, and its task then repeats the unanswered
//! wants. If the peer starts to *send* on the newer connection, it may have been restarted. The
//! blocks that it still wants then move to a new task, which uses the best connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use peerglass_core::{Peer, Time};
use peerglass_stack::Stack;
use peerglass_trace::{Cause, DropCause};
use peerglass_transfer::{Block, Message, wire};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::connections::Connection;
use super::env::Env;
use crate::disk::Disk;
use crate::profile::BITSWAP;
use crate::streams::bitswap_out;
use crate::streams::link::OnWire;
use crate::streams::owed::Owed;

/// The sending tasks, by peer.
pub(super) struct Sending {
    disk: Arc<Disk>,
    queues: BTreeMap<Peer, Outbound>,
    /// Whether what is being fed is a cancellation by the user.
    giving_up: bool,
}

/// The driver's end of a sending task.
struct Outbound {
    queue: mpsc::Sender<Message>,
    owed: Owed,
    since: Time,
    /// Whether the peer has opened a stream on a connection that is newer than the task.
    is_stale: bool,
}

impl Sending {
    pub(super) fn new(disk: Arc<Disk>) -> Self {
        Self {
            disk,
            queues: BTreeMap::new(),
            giving_up: false,
        }
    }

    pub(super) fn set_giving_up(&mut self, giving_up: bool) {
        self.giving_up = giving_up;
    }

    /// Returns whether a task takes messages for `peer`.
    pub(super) fn is_open(&self, peer: Peer) -> bool {
        let outbound = self.queues.get(&peer);
        outbound.is_some_and(|it| !it.queue.is_closed())
    }

    pub(super) fn peers(&self) -> impl ExactSizeIterator<Item = Peer> {
        self.queues.keys().copied()
    }

    pub(super) fn forget(&mut self, peer: Peer) {
        self.queues.remove(&peer);
    }

    pub(super) fn forget_closed(&mut self) {
        self.queues.retain(|_, it| !it.queue.is_closed());
    }

    pub(super) fn send(
        &mut self,
        env: &mut Env,
        stack: &mut Stack,
        to: Peer,
        message: Box<Message>,
        cause: Cause,
    ) {
        let kept = if env.log.watches_wire() {
            wire::head(&message)
        } else {
            Vec::new()
        };
        let bytes = wire::wire_len(&message) as u64;
        self.disk.asked().sent(to, &message, self.giving_up);
        let message = peerglass_stack::Message::Transfer(message);
        let on_wire = OnWire { bytes, kept };
        let sent = env.log.sent(env.log.now(), cause, to, &message, on_wire);
        let peerglass_stack::Message::Transfer(message) = message else {
            return;
        };
        if let Err(why) = self.enqueue(env, stack, to, *message) {
            env.log.dropped(env.log.now(), sent, why);
        }
    }

    /// `peer` has opened a block exchange stream on `connection`, one of `all` that it has.
    pub(super) fn expect_wants(
        &mut self,
        env: &mut Env,
        peer: Peer,
        connection: ConnectionId,
        all: &[Connection],
    ) {
        let link = all.iter().find(|link| link.id == connection);
        let since = link.filter(|_| all.len() > 1).map(|link| link.since);
        // A new task opens its stream while the first want is on its way, which saves a round trip.
        let outbound = self.outbound(env, peer);
        outbound.is_stale |= since.is_some_and(|since| since > outbound.since);
    }

    /// Takes the blocks that `message` cancels out of the queue to its sender.
    pub(super) fn apply_cancels(
        &mut self,
        env: &mut Env,
        stack: &mut Stack,
        from: Peer,
        message: &Message,
    ) {
        let Some(Outbound { owed, is_stale, .. }) = self.queues.get(&from) else {
            return;
        };
        let cancels = message.wants.iter().filter(|want| want.cancel);
        let cancelled = match message.full {
            true => owed.take_all(),
            false => cancels.filter_map(|want| owed.take(&want.cid)).collect(),
        };
        for block in cancelled {
            stack.on_unsent(from, block);
        }
        if *is_stale {
            let blocks = owed.take_all();
            self.queues.remove(&from);
            let moved = Message {
                blocks,
                ..Message::default()
            };
            // The queue of a new task has room.
            let _ = self.enqueue(env, stack, from, moved);
        }
    }

    fn enqueue(
        &mut self,
        env: &mut Env,
        stack: &mut Stack,
        to: Peer,
        mut message: Message,
    ) -> Result<(), DropCause> {
        if env.remote_id(to).is_none() {
            return Err(DropCause::NoSuchPeer);
        }
        let mut reserve = || self.outbound(env, to).queue.clone().try_reserve_owned();
        let place = match reserve() {
            // The task has just ended. Its successor does so only if the runtime shuts down.
            Err(TrySendError::Closed(_)) => reserve(),
            place => place,
        };
        let place = place.map_err(|_| DropCause::QueueFull)?;
        let owed = &self.queues[&to].owed;
        message.blocks.retain(|block: &Block| {
            let is_new = owed.add(*block);
            if !is_new {
                stack.on_unsent(to, *block);
            }
            is_new
        });
        drop(place.send(message));
        Ok(())
    }

    /// Returns the task that sends to `peer`, after starting one if none is running.
    fn outbound(&mut self, env: &mut Env, peer: Peer) -> &mut Outbound {
        if !self.is_open(peer) {
            self.queues.remove(&peer);
        }
        self.queues.entry(peer).or_insert_with(|| {
            let (queue, messages) = mpsc::channel(bitswap_out::QUEUE);
            let (disk, owed) = (Arc::clone(&self.disk), Owed::default());
            let task = bitswap_out::run(env.link(peer), BITSWAP, disk, messages, owed.clone());
            env.tasks.spawn(task);
            Outbound {
                queue,
                owed,
                since: env.log.now(),
                is_stale: false,
            }
        })
    }
}
