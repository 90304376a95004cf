//! The messages of the built-in stack, as Byzantine peers alter them ([`super::attacker`]).

use peerglass_core::{Effect, Key, PeerKeys, Rng};
use peerglass_kad as kad;
use peerglass_sim::{Adversary, Altered};
use peerglass_stack::{Message, Stack};
use peerglass_store::{HashKind, cid_of};
use peerglass_transfer::Presence;

use super::attacker::{Messages, Response};
use crate::forgery;
use crate::scenario::{Behaviour, Lie};
use crate::units::Share;

/// Kademlia's and Bitswap's messages.
pub(super) struct StackMessages;

impl Messages<Message> for StackMessages {
    fn query(&self, message: &Message, keys: PeerKeys<'_>) -> Option<(u64, Key)> {
        let Message::Kad(kad::Message::Request { id, request }) = message else {
            return None;
        };
        let key = match request {
            kad::Request::FindNode { target } => target.key(keys),
            kad::Request::GetValue { key } | kad::Request::GetProviders { key } => key.key(),
            kad::Request::PutValue { .. } | kad::Request::AddProvider { .. } => return None,
        };
        Some((*id, key))
    }

    fn response(&self, message: &Message) -> Option<(u64, Response)> {
        let Message::Kad(kad::Message::Response { id, response }) = message else {
            return None;
        };
        let (value, providers) = match response {
            kad::Response::Nodes { .. } => (None, None),
            kad::Response::Value { record, .. } => {
                (record.as_ref().map(|it| it.value.to_vec()), None)
            }
            kad::Response::Providers { providers, .. } => (None, Some(providers.to_vec())),
            kad::Response::Stored { .. } | kad::Response::Rejected => return None,
        };
        let response = Response {
            closer: response.closer().to_vec(),
            value,
            providers,
        };
        Some((*id, response))
    }

    fn set_response(&self, message: &mut Message, forged: Response) {
        let Message::Kad(kad::Message::Response { response, .. }) = message else {
            return;
        };
        match response {
            kad::Response::Nodes { closer } => *closer = forged.closer,
            kad::Response::Value { record, closer } => {
                *closer = forged.closer;
                if let (Some(record), Some(value)) = (record, forged.value) {
                    record.value = value.into();
                }
            }
            kad::Response::Providers { providers, closer } => {
                (**providers, *closer) = (forged.providers.unwrap_or_default(), forged.closer);
            }
            kad::Response::Stored { .. } | kad::Response::Rejected => {}
        }
    }

    /// Changes each CID, so that the receiver sees a block that it did not request.
    fn corrupt_blocks(&self, message: &mut Message, rng: &mut Rng) -> bool {
        let Message::Transfer(message) = message else {
            return false;
        };
        for block in &mut message.blocks {
            let other_bytes = rng.bits().to_le_bytes();
            block.cid = cid_of(block.cid.codec(), HashKind::Blake3, &other_bytes);
        }
        !message.blocks.is_empty()
    }

    fn withhold_blocks(&self, message: &mut Message) -> bool {
        let Message::Transfer(message) = message else {
            return false;
        };
        let has_any = !message.blocks.is_empty() || message.presences.iter().any(|it| it.have);
        let withheld = message.blocks.drain(..).map(|block| Presence {
            cid: block.cid,
            have: false,
        });
        message.presences.extend(withheld);
        let presences = message.presences.iter_mut();
        presences.for_each(|presence| presence.have = false);
        has_any
    }
}

/// Returns whether a peer with the named Byzantine behaviour still reveals honest contacts, even if
/// late or only in part.
pub(crate) fn reveals_contacts(name: &str) -> bool {
    let useless = [
        Behaviour::Silent,
        Behaviour::Drop(Share::ALL),
        Behaviour::Lie(Lie::Contacts),
    ];
    !useless.map(forgery::name).contains(&name)
}

/// Corrupts every block, and no DHT response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CorruptBlocks;

impl Adversary<Stack> for CorruptBlocks {
    fn bend(&mut self, mut effect: Effect<Stack>, rng: &mut Rng, out: &mut Altered<Stack>) {
        if let Effect::Send { message, .. } = &mut effect {
            StackMessages.corrupt_blocks(message, rng);
        }
        out.push(effect);
    }

    fn name(&self) -> &'static str {
        "corrupt blocks"
    }

    fn fork(&self) -> Box<dyn Adversary<Stack>> {
        Box::new(*self)
    }
}
