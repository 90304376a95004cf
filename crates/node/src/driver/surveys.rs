//! Surveys: asking peers which blocks they have, without fetching them.
//!
//! A survey sends *want-have* in batches, bypassing the stack. It discloses CIDs as a fetch does,
//! so it asks only the peers that a fetch may ask ([`super::proofs`]).

use std::collections::{BTreeMap, BTreeSet};

use libp2p::PeerId;
use peerglass_stack::Tag;
use peerglass_store::Cid;
use peerglass_transfer::{Message, Want, WantKind};

use super::requests::{Answer, Waiters};

/// The number of wants outstanding at a peer: far below the size of any server's wantlist.
const BATCH: usize = 128;

/// The running surveys.
#[derive(Debug, Default)]
pub(super) struct Surveys(BTreeMap<Tag, Survey>);

#[derive(Debug)]
struct Survey {
    blocks: Vec<Cid>,
    /// For each peer, the number of its current batch and the unanswered blocks of it.
    batches: BTreeMap<PeerId, (usize, BTreeSet<Cid>)>,
}

impl Surveys {
    pub(super) fn begin(&mut self, tag: Tag, blocks: Vec<Cid>) {
        let batches = BTreeMap::new();
        self.0.insert(tag, Survey { blocks, batches });
    }

    pub(super) fn contains(&self, tag: Tag) -> bool {
        self.0.contains_key(&tag)
    }

    /// Forgets the surveys that have ended.
    pub(super) fn retain(&mut self, is_running: impl Fn(Tag) -> bool) {
        self.0.retain(|tag, _| is_running(*tag));
    }

    /// Returns the first batch for a peer, unless the survey has asked it already.
    pub(super) fn first_batch(&mut self, tag: Tag, id: PeerId) -> Option<Message> {
        let is_new = |survey: &&mut Survey| !survey.batches.contains_key(&id);
        self.0
            .get_mut(&tag)
            .filter(is_new)?
            .start_batch(id, 0, false)
    }

    /// Passes the answers in `message` to the surveys that asked for them. Returns the batches to
    /// send next.
    pub(super) fn note_presences(
        &mut self,
        id: PeerId,
        message: &Message,
        is_fetching: bool,
        waiters: &Waiters,
    ) -> Vec<Message> {
        if self.0.is_empty() {
            return Vec::new();
        }
        // A server answers a want-have for a small block with the block.
        let blocks = message.blocks.iter().map(|block| (block.cid, true));
        let presences = message.presences.iter().map(|one| (one.cid, one.have));
        let answers: Vec<_> = presences.chain(blocks).collect();
        let mut batches = Vec::new();
        for (tag, survey) in &mut self.0 {
            let Some((number, unanswered)) = survey.batches.get_mut(&id) else {
                continue;
            };
            let mut next = None;
            for &(cid, have) in &answers {
                if !unanswered.remove(&cid) {
                    continue;
                }
                waiters.answer(*tag, Answer::Presence { id, cid, have });
                next = unanswered.is_empty().then_some(*number + 1);
            }
            batches.extend(next.and_then(|next| survey.start_batch(id, next, is_fetching)));
        }
        batches
    }
}

impl Survey {
    fn batch(&self, number: usize) -> &[Cid] {
        self.blocks.chunks(BATCH).nth(number).unwrap_or_default()
    }

    /// Returns the message with batch `number`. It also cancels the previous batch, which servers
    /// would otherwise keep on their wantlists.
    fn start_batch(&mut self, id: PeerId, number: usize, is_fetching: bool) -> Option<Message> {
        let want = |cid: &Cid, cancel| Want {
            cid: *cid,
            priority: 1,
            kind: WantKind::Have,
            cancel,
            send_dont_have: !cancel,
        };
        // A cancel would also withdraw a running fetch's want of the same block.
        let before = number.checked_sub(1).filter(|_| !is_fetching);
        let before = before.map_or(&[][..], |before| self.batch(before));
        let batch = self.batch(number);
        let cancels = before.iter().map(|cid| want(cid, true));
        let wants = cancels.chain(batch.iter().map(|cid| want(cid, false)));
        let message = Message {
            wants: wants.collect(),
            ..Message::default()
        };
        let unanswered = batch.iter().copied().collect();
        self.batches.insert(id, (number, unanswered));
        (!message.is_empty()).then_some(message)
    }
}
