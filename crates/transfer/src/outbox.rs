//! Batches the output for each peer into few messages.
//!
//! The wants for a peer form one message. A block larger than the target size gets its own message,
//! so that the driver can stream it from storage. Small blocks and presences are batched up to the
//! target, 16 KiB by default.
//!
//! The driver answers lookups one by one, and each result may add a want or a block to a message. A
//! partly filled message is therefore held while lookups are pending, until the last one completes,
//! the message is full, or [`Config::coalesce`] expires. Nagle's algorithm (RFC 896) is similar,
//! but this waits only for the local store, which takes microseconds.
//!
//! ```text
//!   WANT a b c d ─▶ Lookup a..d ─▶ Local a │ Local b │ Local c │ Local d ─▶ one BLOCK a b c d
//!                                    held      held      held      none pending
//! ```

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Peer};
use peerglass_store::Cid;

use crate::cancels::{Delay, DelayedCancels};
use crate::wire::{ENTRY_BYTES, Load, Signal};
use crate::{Block, Config, Message, Presence, Transfer, Want, WantKind};

#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    /// Complete messages, in sending order.
    ready: Vec<(Peer, Message)>,
    /// The partly filled message for each peer.
    open: BTreeMap<Peer, Batch>,
    delayed: DelayedCancels,
}

#[derive(Clone, Debug, Default)]
struct Batch {
    message: Message,
    /// An index of the CIDs in `message.wants`. A swarm sends hundreds of wants at once.
    wanted: BTreeSet<Cid>,
    bytes: usize,
    /// Whether the message holds a cancel. Delaying a cancel may cause a needless block transfer.
    urgent: bool,
}

impl Outbox {
    /// Queues a want for `peer`. `is_full_list` marks the first want since the peer was reached,
    /// which replaces its copy of our wantlist.
    pub(crate) fn want(
        &mut self,
        peer: Peer,
        cid: Cid,
        kind: WantKind,
        priority: i32,
        is_full_list: bool,
    ) {
        let batch = self.open.entry(peer).or_default();
        // Only the last entry per block counts, and only a cancel withdraws a queued block.
        let is_cancel = |entry: &Want| entry.cancel && entry.cid == cid;
        if kind == WantKind::Have
            && batch.wanted.contains(&cid)
            && batch.message.wants.iter().any(is_cancel)
        {
            self.ready.push((peer, core::mem::take(batch).message));
        }
        batch.message.full |= is_full_list;
        batch.push(Want {
            cid,
            priority,
            kind,
            cancel: false,
            send_dont_have: true,
        });
    }

    /// Asks `peer`, which has sent DONT_HAVE, to send HAVE once it has `cid`.
    pub(crate) fn watch(&mut self, peer: Peer, cid: Cid, priority: i32) {
        let want = Want {
            cid,
            priority,
            kind: WantKind::Have,
            cancel: false,
            send_dont_have: false,
        };
        self.open.entry(peer).or_default().push(want);
    }

    pub(crate) fn cancel(&mut self, peer: Peer, cid: Cid) {
        self.cancel_with(peer, cid, Signal::None);
    }

    /// Queues a cancel whose priority field carries `signal`, such as the acknowledgement of a
    /// block.
    pub(crate) fn cancel_with(&mut self, peer: Peer, cid: Cid, signal: Signal) {
        self.open.entry(peer).or_default().push(cancel(cid, signal));
    }

    /// Queues a cancel that [can wait](crate::cancels) for another message to `peer`.
    pub(crate) fn cancel_later(&mut self, peer: Peer, cid: Cid, signal: Signal, delay: Delay) {
        if self.open.contains_key(&peer) {
            self.cancel_with(peer, cid, signal);
        } else if self.delayed.push(peer, cancel(cid, signal), delay) {
            self.release(peer);
        }
    }

    /// Answers an offer of `cid`, if its cancel was delayed.
    pub(crate) fn decline(&mut self, peer: Peer, cid: &Cid) {
        if self.delayed.contains(peer, cid) {
            self.release(peer);
        }
    }

    /// Makes the next flush send all delayed cancels.
    pub(crate) fn release_all(&mut self) {
        for peer in Vec::from_iter(self.delayed.peers()) {
            self.release(peer);
        }
    }

    /// Makes the next flush send a message to `peer`, which carries its delayed cancels.
    fn release(&mut self, peer: Peer) {
        self.open.entry(peer).or_default().urgent = true;
    }

    /// Returns whether a want or a cancel for `cid` is in the open message to `peer`.
    pub(crate) fn holds(&self, peer: Peer, cid: &Cid) -> bool {
        (self.open.get(&peer)).is_some_and(|batch| batch.wanted.contains(cid))
    }

    /// Returns the number of wants in the open message to `peer`.
    pub(crate) fn wants(&self, peer: Peer) -> usize {
        self.open
            .get(&peer)
            .map_or(0, |batch| batch.message.wants.len())
    }

    pub(crate) fn block(&mut self, peer: Peer, block: Block, config: &Config) {
        let bytes = block.size as usize;
        if bytes > config.message_target {
            let mut message = Message::default();
            message.blocks.push(block);
            self.ready.push((peer, message));
        } else {
            let message = self.reserve(peer, bytes + ENTRY_BYTES, false, config);
            message.blocks.push(block);
        }
    }

    pub(crate) fn presence(
        &mut self,
        peer: Peer,
        presence: Presence,
        is_busy: bool,
        config: &Config,
    ) {
        self.reserve(peer, ENTRY_BYTES, is_busy, config)
            .presences
            .push(presence);
    }

    /// Returns an open message to `peer`, [busy](Message::is_busy) or not, with room for `bytes`.
    fn reserve(
        &mut self,
        peer: Peer,
        bytes: usize,
        is_busy: bool,
        config: &Config,
    ) -> &mut Message {
        let batch = self.open.entry(peer).or_default();
        let needs_new_message =
            batch.bytes + bytes > config.message_target || batch.message.is_busy() != is_busy;
        if batch.bytes > 0 && needs_new_message {
            self.ready.push((peer, core::mem::take(batch).message));
        }
        if is_busy {
            batch.message.pending_bytes = Load::Busy.pending_bytes();
        }
        batch.bytes += bytes;
        &mut batch.message
    }

    /// Sets `pending_bytes` in all non-busy messages to `peer`.
    pub(crate) fn pending(&mut self, peer: Peer, bytes: u64) {
        let pending = Load::Queued(bytes).pending_bytes();
        let ready = self
            .ready
            .iter_mut()
            .filter(|(to, _)| *to == peer)
            .map(|(_, message)| message);
        let open = self.open.get_mut(&peer).map(|batch| &mut batch.message);
        for message in ready.chain(open).filter(|it| !it.is_busy()) {
            message.pending_bytes = pending;
        }
    }

    /// Discards all messages to `peer`.
    pub(crate) fn forget(&mut self, peer: Peer) {
        self.open.remove(&peer);
        self.delayed.forget(peer);
        self.ready.retain(|(to, _)| *to != peer);
    }

    /// Sends the queued messages. With `hold`, keeps those that may still grow. Returns whether any
    /// were kept.
    pub(crate) fn flush(&mut self, hold: bool, cx: &mut Cx<'_, Transfer>) -> bool {
        for (peer, mut message) in self.ready.drain(..) {
            // A cancel must not follow a newer want, and should not wait for a large block.
            if !message.wants.is_empty() {
                self.delayed.attach(peer, &mut message);
            }
            cx.send(peer, message);
        }
        for peer in self.delayed.due(cx) {
            self.release(peer);
        }
        let target = cx.config().message_target;
        let is_due = |_: &Peer, it: &mut Batch| !hold || it.bytes >= target || it.urgent;
        let mut due = Vec::from_iter(self.open.extract_if(.., is_due));
        // The first message leaves the uplink first, which must not favour low peer numbers.
        cx.rng().shuffle(&mut due);
        for (peer, mut batch) in due {
            self.delayed.attach(peer, &mut batch.message);
            cx.send(peer, batch.message);
        }
        !self.open.is_empty()
    }
}

fn cancel(cid: Cid, signal: Signal) -> Want {
    Want {
        cid,
        priority: signal.cancel_priority(),
        kind: WantKind::Block,
        cancel: true,
        send_dont_have: false,
    }
}

impl Batch {
    /// Adds a want or a cancel, replacing any earlier entry for the same block.
    fn push(&mut self, want: Want) {
        match self.wanted.insert(want.cid) {
            true => self.bytes += ENTRY_BYTES,
            false => self.message.wants.retain(|entry| entry.cid != want.cid),
        }
        self.urgent |= want.cancel;
        self.message.wants.push(want);
    }
}
