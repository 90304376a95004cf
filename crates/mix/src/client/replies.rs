//! Both ends of a conversation with a hidden sender.
//!
//! ```text
//!   hidden sender                                  receiver
//!   ReplyKeys ────── message, 2 reply blocks ────▶ HiddenSenders
//!             ◀───── reply, "I need more" ──────── uses one block for each reply
//!             ────── 5 reply blocks ─────────────▶
//! ```

use core::num::NonZeroU128;
use std::collections::{BTreeMap, VecDeque};

use peerglass_core::Time;

use crate::address::{Mailbox, Pseudonym};
use crate::config::Config;
use crate::epochs;
use crate::rng::SecretRng;
use crate::sphinx::{Hop, Payload, ReplyBlock, ReplyKey};

/// The maximum number of repliers that get new blocks after a node's restart. Each takes a packet.
const MAX_RESUPPLIED: usize = 16;

/// The keys of the reply blocks that a client has issued, the oldest first.
#[derive(Default)]
pub(super) struct ReplyKeys {
    /// The identifier of the latest reply block.
    issued: u128,
    /// The mailbox of the replier and the key, by the block's identifier.
    keys: BTreeMap<u128, (Mailbox, ReplyKey)>,
}

impl ReplyKeys {
    /// Builds a block for `replier`, and keeps its key.
    pub(super) fn issue(
        &mut self,
        replier: Mailbox,
        route: &[Hop],
        config: &Config,
        rng: &mut SecretRng,
    ) -> Option<ReplyBlock> {
        self.issued += 1;
        let (block, key) = ReplyBlock::new(route, NonZeroU128::new(self.issued)?, rng).ok()?;
        self.keys.insert(self.issued, (replier, key));
        if self.keys.len() > config.reply_keys {
            self.keys.pop_first();
        }
        Some(block)
    }

    /// Returns the clients that were last given blocks, the latest first.
    pub(super) fn latest_repliers(&self) -> Vec<Mailbox> {
        let mut repliers = Vec::new();
        for (replier, _) in self.keys.values().rev() {
            if repliers.len() < MAX_RESUPPLIED && !repliers.contains(replier) {
                repliers.push(*replier);
            }
        }
        repliers
    }

    /// Decrypts a reply, once. Any sender can name an identifier, so only success uses up the key.
    pub(super) fn open(
        &mut self,
        identifier: u128,
        payload: Payload,
    ) -> Option<(Mailbox, Vec<u8>)> {
        let (_, key) = self.keys.get(&identifier)?;
        let message = key.open(payload).ok()?;
        let (replier, _) = self.keys.remove(&identifier)?;
        Some((replier, message))
    }
}

/// The unused reply blocks that a client has received.
#[derive(Default)]
pub(super) struct HiddenSenders(BTreeMap<Pseudonym, Sender>);

#[derive(Default)]
struct Sender {
    last_seen: Time,
    /// The blocks with the epoch of their keys, the oldest first.
    blocks: VecDeque<(u64, ReplyBlock)>,
}

impl HiddenSenders {
    pub(super) fn insert(
        &mut self,
        from: Pseudonym,
        epoch: u64,
        blocks: Vec<ReplyBlock>,
        now: Time,
        config: &Config,
    ) {
        let sender = self.0.entry(from).or_default();
        sender.last_seen = now;
        sender
            .blocks
            .extend(blocks.into_iter().map(|block| (epoch, block)));
        let excess = sender.blocks.len().saturating_sub(config.reply_blocks);
        sender.blocks.drain(..excess);
        if self.0.len() > config.hidden_senders
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, sender)| sender.last_seen)
        {
            self.0.remove(&oldest);
        }
    }

    /// Returns the number of blocks for a sender.
    pub(super) fn blocks(&self, pseudonym: &Pseudonym) -> usize {
        self.0
            .get(pseudonym)
            .map_or(0, |sender| sender.blocks.len())
    }

    /// Takes the newest block, whose mixes are the least likely to have restarted.
    pub(super) fn take(&mut self, pseudonym: &Pseudonym) -> Option<ReplyBlock> {
        self.0
            .get_mut(pseudonym)?
            .blocks
            .pop_back()
            .map(|(_, block)| block)
    }

    /// Deletes the blocks that no mix can decrypt any more.
    pub(super) fn expire(&mut self, now: Time, config: &Config) {
        self.0.retain(|_, Sender { blocks, .. }| {
            blocks.retain(|(epoch, _)| *epoch >= epochs::oldest(now, &config.directory));
            !blocks.is_empty()
        });
    }
}
