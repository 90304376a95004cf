//! Byzantine behaviour of peers of the stack.
//!
//! A Byzantine peer is an honest state machine whose effects are changed on their way out
//! ([`Adversary`]). What needs no knowledge of the protocol is [`peerglass_sim::byzantine`]; here are
//! the lies that do.

use std::sync::Arc;

use peerglass_core::{Effect, Peer, Rng};
use peerglass_kad as kad;
use peerglass_sim::{Adversary, Altered};
use peerglass_stack::{Message, Stack};
use peerglass_store::{HashKind, cid_of};
use peerglass_transfer::Presence;

use crate::forgery::{self, Forger, Forgery};
use crate::scenario::{Behaviour, Lie};
use crate::units::Share;

/// The behaviour that a scenario asks for, of `me`, if it has to know the protocol; `friends` are
/// whom it names when it lies.
pub(crate) fn behaviour(
    behaviour: Behaviour,
    me: Peer,
    friends: &Arc<[Peer]>,
) -> Option<Box<dyn Adversary<Stack>>> {
    let forger = |forgery| {
        Box::new(Forger {
            behaviour,
            me,
            forgery,
        })
    };
    Some(match behaviour {
        Behaviour::Silent | Behaviour::Delay(_) | Behaviour::Replay | Behaviour::Drop(_) => {
            return None;
        }
        Behaviour::Corrupt(_) | Behaviour::Equivocate => forger(falsify as Forgery<Message>),
        Behaviour::FreeRide => forger(withhold),
        Behaviour::Lie(about) => Box::new(Liar {
            about,
            me,
            friends: Arc::clone(friends),
        }),
    })
}

/// Whether a peer that is Byzantine in the way of this name still names those it knows: late, or
/// some of them.
pub(crate) fn leads_on(name: &str) -> bool {
    let useless = [
        Behaviour::Silent,
        Behaviour::Drop(Share::ALL),
        Behaviour::Lie(Lie::Contacts),
    ];
    !useless.map(forgery::name).contains(&name)
}

/// Sends blocks with other bytes than they are called by: who receives one finds that its hash is
/// that of a block nobody asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CorruptBlocks;

impl Adversary<Stack> for CorruptBlocks {
    fn bend(&mut self, mut effect: Effect<Stack>, rng: &mut Rng, out: &mut Altered<Stack>) {
        if let Effect::Send {
            message: Message::Transfer(message),
            ..
        } = &mut effect
        {
            corrupt_blocks(message, rng);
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

/// Takes blocks and gives none: it says that it does not have them.
fn withhold(message: &mut Message, _: Peer, _: Peer, _: &mut Rng) -> Option<&'static str> {
    let Message::Transfer(message) = message else {
        return None;
    };
    let has_any = !message.blocks.is_empty() || message.presences.iter().any(|known| known.have);
    let kept = message.blocks.drain(..).map(|block| Presence {
        cid: block.cid,
        have: false,
    });
    message.presences.extend(kept);
    let presences = message.presences.iter_mut();
    presences.for_each(|presence| presence.have = false);
    has_any.then_some("denies having blocks")
}

/// Lies in its answers.
#[derive(Clone, Debug)]
struct Liar {
    about: Lie,
    me: Peer,
    friends: Arc<[Peer]>,
}

impl Adversary<Stack> for Liar {
    fn bend(&mut self, effect: Effect<Stack>, rng: &mut Rng, out: &mut Altered<Stack>) {
        forgery::alter(effect, out, |message, _| {
            change_response(message, |response| self.lie(response, rng))
        });
    }

    fn name(&self) -> &'static str {
        forgery::name(Behaviour::Lie(self.about))
    }

    fn fork(&self) -> Box<dyn Adversary<Stack>> {
        Box::new(self.clone())
    }
}

impl Liar {
    fn lie(&self, response: &mut kad::Response, rng: &mut Rng) {
        match (self.about, response) {
            (
                Lie::Contacts,
                kad::Response::Nodes { closer }
                | kad::Response::Value { closer, .. }
                | kad::Response::Providers { closer, .. },
            ) => {
                // As many friends as it would have named honest peers; without friends, nobody.
                let mut friends = self.friends.to_vec();
                rng.shuffle(&mut friends);
                friends.truncate(closer.len().max(1));
                *closer = friends;
            }
            (
                Lie::Values,
                kad::Response::Value {
                    record: Some(record),
                    ..
                },
            ) => record.value = altered(&record.value, rng),
            (Lie::Providers, kad::Response::Providers { providers, .. }) => {
                providers.clear();
                providers.push(self.me);
                providers.extend(
                    self.friends
                        .iter()
                        .filter(|friend| **friend != self.me)
                        .take(8),
                );
            }
            _ => {}
        }
    }
}

/// Applies `change` to a Kademlia response, and says so if it makes a difference.
fn change_response(
    message: &mut Message,
    change: impl FnOnce(&mut kad::Response),
) -> Option<&'static str> {
    let Message::Kad(kad::Message::Response { response, .. }) = message else {
        return None;
    };
    let honest = response.clone();
    change(response);
    (*response != honest).then_some("differs from the honest response")
}

/// Turns what a message says into something else of the same form.
fn falsify(message: &mut Message, _: Peer, _: Peer, rng: &mut Rng) -> Option<&'static str> {
    if let Message::Transfer(message) = message {
        corrupt_blocks(message, rng);
        return (!message.blocks.is_empty()).then_some("carries corrupt blocks");
    }
    change_response(message, |response| match response {
        kad::Response::Nodes { closer } => forget_some(closer, rng),
        kad::Response::Value { record, closer } => {
            forget_some(closer, rng);
            if let Some(record) = record {
                record.value = altered(&record.value, rng);
            }
        }
        kad::Response::Providers { providers, closer } => {
            forget_some(closer, rng);
            forget_some(providers, rng);
        }
        kad::Response::Stored { .. } | kad::Response::Rejected => {}
    })
}

/// Leaves out half of those it would have named.
fn forget_some(peers: &mut Vec<Peer>, rng: &mut Rng) {
    rng.shuffle(peers);
    peers.truncate(peers.len() / 2);
}

/// The same bytes with one bit flipped.
fn altered(value: &[u8], rng: &mut Rng) -> Arc<[u8]> {
    let mut bytes = value.to_vec();
    let at = rng.index(bytes.len());
    if let Some(byte) = bytes.get_mut(at) {
        *byte ^= 1 << rng.below(8);
    }
    bytes.into()
}

fn corrupt_blocks(message: &mut peerglass_transfer::Message, rng: &mut Rng) {
    for block in &mut message.blocks {
        // The CID of other bytes under the same codec.
        block.cid = cid_of(
            block.cid.codec(),
            HashKind::Blake3,
            &rng.bits().to_le_bytes(),
        );
    }
}
