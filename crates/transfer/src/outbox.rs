//! What there is to say to each peer, put together into few messages.
//!
//! Wants become one message a peer. Blocks larger than the target go one a message, so that the
//! driver can stream each from where it lies; small ones and presences are put together up to the
//! target of 16 KiB.
//!
//! The driver answers lookups one by one, and each answer may add a want or a block to a message.
//! So while lookups are under way a message that has room is held back: until the last is answered,
//! or it is full, or [`Config::coalesce`] is over. Nagle's algorithm (RFC 896) waits for the
//! network in the same way; here only our own store is waited for, which takes microseconds.
//!
//! ```text
//!   WANT a b c d ─▶ Lookup a..d ─▶ Local a │ Local b │ Local c │ Local d ─▶ one BLOCK a b c d
//!                                    held      held      held      none under way
//! ```

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Peer};
use peerglass_store::Cid;

use crate::wire::{Load, Signal};
use crate::{Block, Config, Message, Presence, Transfer, Want, WantKind};

/// About how many bytes a presence takes on the wire, and a want, and what a block takes beyond its
/// own.
pub(crate) const LINE: usize = 44;

#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    /// Messages that are complete, in order.
    ready: Vec<(Peer, Message)>,
    /// Messages that have room.
    open: BTreeMap<Peer, Letter>,
}

#[derive(Clone, Debug, Default)]
struct Letter {
    message: Message,
    /// The blocks of its wants, of which a swarm sends hundreds at once.
    wanted: BTreeSet<Cid>,
    bytes: usize,
    /// Cancels do not wait: until they arrive, a block may be sent for nothing.
    urgent: bool,
}

impl Outbox {
    /// Wants `cid` of `peer`. `fresh` says that this is the first thing said since the peer was
    /// reached, so its list of our wants is replaced.
    pub(crate) fn want(
        &mut self,
        peer: Peer,
        cid: Cid,
        kind: WantKind,
        priority: i32,
        fresh: bool,
    ) {
        let letter = self.open.entry(peer).or_default();
        // Of two lines about a block only the last counts, and only a cancel withdraws a queued one.
        let is_cancel = |line: &Want| line.cancel && line.cid == cid;
        if kind == WantKind::Have
            && letter.wanted.contains(&cid)
            && letter.message.wants.iter().any(is_cancel)
        {
            self.ready.push((peer, core::mem::take(letter).message));
        }
        letter.message.full |= fresh;
        letter.line(Want {
            cid,
            priority,
            kind,
            cancel: false,
            send_dont_have: true,
        });
    }

    /// Asks `peer`, which has said DONT_HAVE, only for a HAVE once it has `cid`.
    pub(crate) fn watch(&mut self, peer: Peer, cid: Cid, priority: i32) {
        let want = Want {
            cid,
            priority,
            kind: WantKind::Have,
            cancel: false,
            send_dont_have: false,
        };
        self.open.entry(peer).or_default().line(want);
    }

    pub(crate) fn cancel(&mut self, peer: Peer, cid: Cid) {
        self.cancel_with(peer, cid, Signal::None);
    }

    pub(crate) fn cancel_with(&mut self, peer: Peer, cid: Cid, signal: Signal) {
        let want = Want {
            cid,
            priority: signal.cancel_priority(),
            kind: WantKind::Block,
            cancel: true,
            send_dont_have: false,
        };
        self.open.entry(peer).or_default().line(want);
    }

    /// Whether a want or a cancel for `cid` waits to be sent to `peer`.
    pub(crate) fn holds(&self, peer: Peer, cid: &Cid) -> bool {
        (self.open.get(&peer)).is_some_and(|letter| letter.wanted.contains(cid))
    }

    /// How many wants are in the message to `peer` that has room.
    pub(crate) fn wants(&self, peer: Peer) -> usize {
        self.open
            .get(&peer)
            .map_or(0, |letter| letter.message.wants.len())
    }

    pub(crate) fn block(&mut self, peer: Peer, block: Block, config: &Config) {
        let bytes = block.size as usize;
        if bytes > config.message_target {
            self.ready.push((
                peer,
                Message {
                    blocks: vec![block],
                    ..Message::default()
                },
            ));
        } else {
            self.room(peer, bytes + LINE, false, config)
                .blocks
                .push(block);
        }
    }

    pub(crate) fn presence(
        &mut self,
        peer: Peer,
        presence: Presence,
        is_busy: bool,
        config: &Config,
    ) {
        self.room(peer, LINE, is_busy, config)
            .presences
            .push(presence);
    }

    /// The open message to `peer`, [busy](Message::is_busy) or not, with room for `bytes` more.
    fn room(&mut self, peer: Peer, bytes: usize, is_busy: bool, config: &Config) -> &mut Message {
        let letter = self.open.entry(peer).or_default();
        let is_unfit =
            letter.bytes + bytes > config.message_target || letter.message.is_busy() != is_busy;
        if letter.bytes > 0 && is_unfit {
            self.ready.push((peer, core::mem::take(letter).message));
        }
        if is_busy {
            letter.message.pending_bytes = Load::Busy.pending_bytes();
        }
        letter.bytes += bytes;
        &mut letter.message
    }

    /// How many bytes wait for `peer` after what is in its messages.
    pub(crate) fn pending(&mut self, peer: Peer, bytes: u64) {
        let pending = Load::Queued(bytes).pending_bytes();
        let ready = self
            .ready
            .iter_mut()
            .filter(|(to, _)| *to == peer)
            .map(|(_, message)| message);
        let open = self.open.get_mut(&peer).map(|letter| &mut letter.message);
        for message in ready.chain(open).filter(|it| !it.is_busy()) {
            message.pending_bytes = pending;
        }
    }

    /// Nothing more is said to `peer`.
    pub(crate) fn forget(&mut self, peer: Peer) {
        self.open.remove(&peer);
        self.ready.retain(|(to, _)| *to != peer);
    }

    /// Sends what there is; with `hold`, not what may still be added to. Says whether anything was
    /// held back.
    pub(crate) fn flush(&mut self, hold: bool, cx: &mut Cx<'_, Transfer>) -> bool {
        for (peer, message) in self.ready.drain(..) {
            cx.send(peer, message);
        }
        let target = cx.config().message_target;
        self.open.retain(|peer, letter| {
            let keep = hold && letter.bytes < target && !letter.urgent;
            if !keep {
                cx.send(*peer, core::mem::take(&mut letter.message));
            }
            keep
        });
        !self.open.is_empty()
    }
}

impl Letter {
    /// Adds a want or a cancel. What was to be said before about the same block is not said any
    /// more.
    fn line(&mut self, want: Want) {
        match self.wanted.insert(want.cid) {
            true => self.bytes += LINE,
            false => self.message.wants.retain(|line| line.cid != want.cid),
        }
        self.urgent |= want.cancel;
        self.message.wants.push(want);
    }
}
