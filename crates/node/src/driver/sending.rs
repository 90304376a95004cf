//! The queues of block exchange: one sending task for each peer.
//!
//! A task holds only the blocks that it is about to write. The others wait in the protocol, which
//! applies cancels and priorities.
//!
//! A second connection changes nothing by itself, so it causes no repeated requests. If the older
//! connection is dead, pings close it within seconds, and its task then repeats the unanswered
//! wants. If the peer starts to *send* on the newer connection, it may have been restarted. Further
//! messages then go to a new task, which uses the best connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use peerglass_core::{Peer, Time};
use peerglass_trace::{Cause, DropCause};
use peerglass_transfer::{Message, wire};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::connections::Connection;
use super::env::Env;
use crate::disk::Disk;
use crate::profile::BITSWAP;
use crate::streams::bitswap_out;
use crate::streams::link::OnWire;

/// The sending tasks, by peer.
pub(super) struct Sending {
    disk: Arc<Disk>,
    queues: BTreeMap<Peer, Outbound>,
    /// Set while the stack aborts an operation, so that blocks that are already in flight when
    /// their wants are cancelled are not stored.
    is_aborting: bool,
}

/// The driver's end of a sending task.
struct Outbound {
    queue: mpsc::Sender<Message>,
    /// The record of the last message with blocks, which the trace names as the cause of the next
    /// one.
    last_block: Cause,
    /// When the task was started.
    since: Time,
    /// Whether the peer has opened a stream on a connection that is newer than the task.
    is_stale: bool,
}

impl Sending {
    pub(super) fn new(disk: Arc<Disk>) -> Self {
        Self {
            disk,
            queues: BTreeMap::new(),
            is_aborting: false,
        }
    }

    pub(super) fn set_aborting(&mut self, is_aborting: bool) {
        self.is_aborting = is_aborting;
    }

    /// Returns whether a sending task is running for `peer`.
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

    pub(super) fn last_block(&self, peer: Peer) -> Cause {
        let outbound = self.queues.get(&peer);
        outbound.map_or(Cause::NONE, |it| it.last_block)
    }

    /// Queues `message` for the peer's sending task. Returns `false` if it was dropped.
    pub(super) fn send(
        &mut self,
        env: &mut Env,
        to: Peer,
        mut message: Box<Message>,
        cause: Cause,
    ) -> bool {
        // The `pending_bytes` hint would need an extra frame beside each block.
        if !message.blocks.is_empty() {
            message.pending_bytes = 0;
        }
        // The trace keeps the frame's bytes up to the data of its first block.
        let kept = if env.log.watches_wire() {
            wire::head(&message)
        } else {
            Vec::new()
        };
        let bytes = wire::wire_len(&message) as u64;
        self.disk.wants().sent(to, &message, self.is_aborting);
        let message = peerglass_stack::Message::Transfer(message);
        let on_wire = OnWire { bytes, kept };
        let sent = env.log.sent(env.log.now(), cause, to, &message, on_wire);
        let peerglass_stack::Message::Transfer(message) = message else {
            return false;
        };
        let queued = self.enqueue(env, to, *message, sent.cause);
        queued
            .map_err(|why| env.log.dropped(env.log.now(), sent, why))
            .is_ok()
    }

    /// Handles a block exchange stream that `peer` opened on `connection`, one of `all` its
    /// connections.
    pub(super) fn expect_wants(
        &mut self,
        env: &mut Env,
        peer: Peer,
        connection: ConnectionId,
        all: &[Connection],
    ) {
        let link = all.iter().find(|link| link.id == connection);
        let since = link.filter(|_| all.len() > 1).map(|link| link.since);
        // A new task opens its stream while the first want is in flight, which saves a round trip.
        let outbound = self.outbound(env, peer);
        outbound.is_stale |= since.is_some_and(|since| since > outbound.since);
    }

    /// Detaches the task of a peer that has moved to a newer connection, and returns whether it
    /// did. The task still tries to write the messages in its queue.
    pub(super) fn retire_stale(&mut self, peer: Peer) -> bool {
        let is_stale = self.queues.get(&peer).is_some_and(|it| it.is_stale);
        is_stale && self.queues.remove(&peer).is_some()
    }

    fn enqueue(
        &mut self,
        env: &mut Env,
        to: Peer,
        message: Message,
        sent: Cause,
    ) -> Result<(), DropCause> {
        if env.remote_id(to).is_none() {
            return Err(DropCause::NoSuchPeer);
        }
        let mut reserve = || self.outbound(env, to).queue.clone().try_reserve_owned();
        let permit = match reserve() {
            // The task has just ended. A new task ends this early only if the runtime shuts down.
            Err(TrySendError::Closed(_)) => reserve(),
            permit => permit,
        };
        let permit = permit.map_err(|_| DropCause::QueueFull)?;
        if !message.blocks.is_empty() {
            self.outbound(env, to).last_block = sent;
        }
        drop(permit.send(message));
        Ok(())
    }

    /// Returns the task that sends to `peer`, after starting one if none is running.
    fn outbound(&mut self, env: &mut Env, peer: Peer) -> &mut Outbound {
        if !self.is_open(peer) {
            self.queues.remove(&peer);
        }
        self.queues.entry(peer).or_insert_with(|| {
            let (queue, messages) = mpsc::channel(bitswap_out::QUEUE);
            let disk = Arc::clone(&self.disk);
            let task = bitswap_out::run(env.link(peer), BITSWAP, disk, messages);
            env.tasks.spawn(task);
            Outbound {
                queue,
                last_block: Cause::NONE,
                since: env.log.now(),
                is_stale: false,
            }
        })
    }
}
