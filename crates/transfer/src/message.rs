//! [`Message`]: a Bitswap message (Bitswap 1.2, section "Bitswap 1.2.0: wire format").
//!
//! Bitswap is not a request-response protocol. Each side sends the changes to its wantlist (a
//! *delta*, or occasionally the *full* list), and the other side sends blocks and presences
//! whenever it has them. One message may carry all of these.

use peerglass_core::{Describe, Fields, Value};
use peerglass_store::Cid;

use crate::cid_text::cid_text;
use crate::wire::{Load, Signal};

/// A Bitswap message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// Whether `wants` replaces the sender's whole wantlist.
    pub full: bool,
    /// The sender's new, changed and cancelled wants.
    pub wants: Vec<Want>,
    /// The blocks in this message. The driver handles their data.
    pub blocks: Vec<Block>,
    /// The HAVE and DONT_HAVE responses to the receiver's wants.
    pub presences: Vec<Presence>,
    /// The bytes of block data that the sender still has queued for the receiver.
    pub pending_bytes: u32,
}

/// A wantlist entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Want {
    /// The wanted block.
    pub cid: Cid,
    /// The priority. Higher values are served first.
    pub priority: i32,
    /// Whether this is a want-block or a want-have.
    pub kind: WantKind,
    /// Whether this entry cancels an earlier want.
    pub cancel: bool,
    /// Whether to respond with DONT_HAVE if the block is missing.
    pub send_dont_have: bool,
}

/// The response that a want requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WantKind {
    /// A want-block: requests the block.
    Block,
    /// A want-have: asks whether the peer has the block.
    Have,
}

/// A reference to a block. The sender's driver reads the data when the stream is writable. The
/// receiver's driver verifies and stores it before notifying the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    /// The block's CID. The receiver computes it from the data.
    pub cid: Cid,
    /// The block's size in bytes.
    pub size: u32,
}

/// A HAVE or DONT_HAVE response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Presence {
    /// The block's CID.
    pub cid: Cid,
    /// `true` for HAVE, `false` for DONT_HAVE.
    pub have: bool,
}

impl Want {
    /// Returns whether the priority marks the sender as a member of a swarm.
    pub(crate) fn is_of_member(&self) -> bool {
        Signal::of(self) == Signal::Member
    }
}

impl Message {
    /// Returns whether `pending_bytes` has the reserved value that marks a busy message.
    pub(crate) fn is_busy(&self) -> bool {
        self.pending_bytes == Load::Busy.pending_bytes()
    }

    /// Returns whether the message has no wants, blocks or presences, and is not a full wantlist.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.full && self.wants.is_empty() && self.blocks.is_empty() && self.presences.is_empty()
    }

    /// Returns the total size of the blocks in bytes.
    #[must_use]
    pub fn block_bytes(&self) -> u64 {
        self.blocks.iter().map(|block| u64::from(block.size)).sum()
    }
}

impl Describe for Message {
    /// Names the message by its most significant content, so statistics separate wants and blocks.
    fn name(&self) -> &'static str {
        let wants = |kind| self.wants.iter().any(|it| !it.cancel && it.kind == kind);
        let contents = [
            (!self.blocks.is_empty(), "BLOCK"),
            (wants(WantKind::Block), "WANT_BLOCK"),
            (wants(WantKind::Have), "WANT_HAVE"),
            (self.presences.iter().any(|it| it.have), "HAVE"),
            (!self.presences.is_empty(), "DONT_HAVE"),
            (!self.wants.is_empty(), "CANCEL"),
        ];
        let first = contents.into_iter().find(|(is_present, _)| *is_present);
        first.map_or("WANTLIST", |(_, name)| name)
    }

    fn fields(&self, fields: &mut Fields) {
        let mut list = |name, cids: Vec<Value>| {
            if !cids.is_empty() {
                fields.add(name, cids);
            }
        };
        // A cancel has no kind.
        let wanted = |kind: Option<WantKind>| {
            let wants = (self.wants.iter()).filter(|it| (!it.cancel).then_some(it.kind) == kind);
            wants.map(|it| text(&it.cid)).collect()
        };
        let presences = |have| {
            let presences = self.presences.iter().filter(|it| it.have == have);
            presences.map(|it| text(&it.cid)).collect()
        };
        list("want_block", wanted(Some(WantKind::Block)));
        list("want_have", wanted(Some(WantKind::Have)));
        list("cancel", wanted(None));
        let blocks = self.blocks.iter().map(|it| text(&it.cid));
        list("blocks", blocks.collect());
        list("have", presences(true));
        list("dont_have", presences(false));
        if self.full {
            fields.add("full", true);
        }
        if self.is_busy() {
            fields.add("busy", true);
        }
        if !self.blocks.is_empty() {
            fields.add("bytes", self.block_bytes());
        }
    }
}

fn text(cid: &Cid) -> Value {
    Value::Text(cid_text(cid))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::leaf;

    #[test]
    fn a_message_is_named_by_its_most_significant_entry() {
        let want = |kind, cancel| Want {
            cid: leaf(1),
            priority: 1,
            kind,
            cancel,
            send_dont_have: true,
        };
        let mut message = Message {
            full: true,
            ..Message::default()
        };
        assert_eq!(message.name(), "WANTLIST");
        message.wants.push(want(WantKind::Block, true));
        assert_eq!(message.name(), "CANCEL");
        message.presences.push(Presence {
            cid: leaf(1),
            have: false,
        });
        assert_eq!(message.name(), "DONT_HAVE");
        message.presences.push(Presence {
            cid: leaf(2),
            have: true,
        });
        assert_eq!(message.name(), "HAVE");
        message.wants.push(want(WantKind::Have, false));
        assert_eq!(message.name(), "WANT_HAVE");
        message.wants.push(want(WantKind::Block, false));
        assert_eq!(message.name(), "WANT_BLOCK");
        message.blocks.push(Block {
            cid: leaf(3),
            size: 5,
        });
        assert_eq!(message.name(), "BLOCK");
        assert_eq!(Fields::of(&message).get("bytes"), Some(Value::Number(5)));
    }
}
