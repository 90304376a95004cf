//! [`Attacker`]: the Byzantine behaviours of file sharing, for every implementation of it.
//!
//! | behaviour | DHT responses | blocks |
//! |---|---|---|
//! | lie about contacts | name the accomplices closest to the key | |
//! | lie about values | carry an altered value | |
//! | lie about providers | name the attacker and some accomplices as providers | |
//! | corrupt, equivocate | omit half of the peers, alter the value | fail their hash check |
//! | free ride | | are withheld |
//!
//! An implementation only gives access to these parts of its messages ([`Messages`]), so the
//! built-in stack and a Python class misbehave alike.
//!
//! An *accomplice* is a colluding peer: a Sybil attacker, or any other peer while it has the
//! Byzantine behaviour `lie`.

use std::collections::VecDeque;
use std::sync::Arc;

use peerglass_core::{Effect, Key, Peer, PeerKeys, Protocol, Rng};
use peerglass_sim::internal::AlteredExt;
use peerglass_sim::{Adversary, Altered};

use crate::forgery;
use crate::scenario::{Behaviour, Lie};

/// The maximum number of accomplices that an attacker names as providers.
const FALSE_PROVIDERS: usize = 8;
/// The maximum number of unanswered queries whose keys an attacker remembers.
const MAX_PENDING: usize = 256;

/// Access to the parts of an implementation's messages that Byzantine peers alter.
pub trait Messages<M>: Send + Sync {
    /// Returns the id and the key of a DHT query, if `message` is one.
    fn query(&self, message: &M, keys: PeerKeys<'_>) -> Option<(u64, Key)>;

    /// Returns whether the query `message` of `from` is for providers. The default suits an
    /// implementation in which only the responses to such queries list providers.
    fn seeks_providers(&self, _from: Peer, _message: &M) -> bool {
        true
    }

    /// Returns the id of a DHT query and its response, if `message` is one.
    fn response(&self, message: &M) -> Option<(u64, Response)>;

    /// Replaces the response in `message`. A changed value must fail authentication.
    fn set_response(&self, message: &mut M, response: Response);

    /// Makes the blocks in `message` fail their hash check. Returns whether it has any.
    fn corrupt_blocks(&self, message: &mut M, rng: &mut Rng) -> bool;

    /// Removes blocks, and offers of blocks, from `message`. Returns whether it had any.
    fn withhold_blocks(&self, message: &mut M) -> bool;
}

/// The contents of a DHT response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The contacts that are closest to the key.
    pub closer: Vec<Peer>,
    /// The stored value, if there is one.
    pub value: Option<Vec<u8>>,
    /// The providers, if this kind of response lists them.
    pub providers: Option<Vec<Peer>>,
}

/// A Byzantine peer with one of the behaviours that depend on the protocol.
pub(crate) struct Attacker<M> {
    behaviour: Behaviour,
    me: Peer,
    messages: Arc<dyn Messages<M>>,
    /// The requester, id and key of each unanswered query, because responses do not repeat the key.
    pending: VecDeque<(Peer, u64, Key)>,
}

impl<P: Protocol<Message: 'static>> Adversary<P> for Attacker<P::Message> {
    fn observe(&mut self, from: Peer, message: &P::Message, keys: PeerKeys<'_>) {
        let lies_about_providers = self.behaviour == Behaviour::Lie(Lie::Providers);
        if let Some((id, key)) = self.messages.query(message, keys)
            && (!lies_about_providers || self.messages.seeks_providers(from, message))
        {
            self.pending.truncate(MAX_PENDING - 1);
            self.pending.push_front((from, id, key));
        }
    }

    fn bend(&mut self, effect: Effect<P>, rng: &mut Rng, out: &mut Altered<P>) {
        let me = self.me;
        forgery::alter(effect, out, |message, to, out| {
            let answer = self.answer(message, to);
            let accomplices = |key, count| {
                let others = out.accomplices(key).filter(|it| ![me, to].contains(it));
                others.take(count).collect()
            };
            forgery::with_rng(self.behaviour, me, to, rng, |rng| match answer {
                Some((key, honest)) => {
                    let forged = self.forge(honest.clone(), &|count| accomplices(key, count), rng);
                    (forged != honest).then(|| self.messages.set_response(message, forged))?;
                    Some("differs from the honest response")
                }
                None => self.alter_blocks(message, rng),
            })
        });
    }

    fn name(&self) -> &'static str {
        forgery::name(self.behaviour)
    }

    fn fork(&self) -> Box<dyn Adversary<P>> {
        Box::new(Self {
            messages: Arc::clone(&self.messages),
            pending: self.pending.clone(),
            ..*self
        })
    }
}

impl<M> Attacker<M> {
    pub(crate) fn new(behaviour: Behaviour, me: Peer, messages: Arc<dyn Messages<M>>) -> Self {
        Self {
            behaviour,
            me,
            messages,
            pending: VecDeque::new(),
        }
    }

    /// Returns the requested key and the response, if `message` answers a pending query of `to`.
    fn answer(&mut self, message: &M, to: Peer) -> Option<(Key, Response)> {
        let (id, response) = self.messages.response(message)?;
        let at = self
            .pending
            .iter()
            .position(|&(requester, query_id, _)| (requester, query_id) == (to, id))?;
        let (_, _, key) = self.pending.remove(at)?;
        Some((key, response))
    }

    /// Forges a response. `accomplices(n)` returns up to `n` colluding peers, those closest to the
    /// requested key.
    fn forge(
        &self,
        mut response: Response,
        accomplices: &dyn Fn(usize) -> Vec<Peer>,
        rng: &mut Rng,
    ) -> Response {
        let Response {
            closer,
            value,
            providers,
        } = &mut response;
        match self.behaviour {
            // Keep the length of the honest response, so that it does not reveal the forgery.
            Behaviour::Lie(Lie::Contacts) => *closer = accomplices(closer.len().max(1)),
            Behaviour::Lie(Lie::Values) => value.iter_mut().for_each(|it| flip_a_bit(it, rng)),
            Behaviour::Lie(Lie::Providers) => {
                if let Some(providers) = providers {
                    *providers = [vec![self.me], accomplices(FALSE_PROVIDERS)].concat();
                }
            }
            Behaviour::Corrupt(_) | Behaviour::Equivocate => {
                omit_half(closer, rng);
                value.iter_mut().for_each(|it| flip_a_bit(it, rng));
                providers.iter_mut().for_each(|it| omit_half(it, rng));
            }
            _ => {}
        }
        response
    }

    fn alter_blocks(&self, message: &mut M, rng: &mut Rng) -> Option<&'static str> {
        match self.behaviour {
            Behaviour::Corrupt(_) | Behaviour::Equivocate => {
                (self.messages.corrupt_blocks(message, rng)).then_some("carries corrupt blocks")
            }
            Behaviour::FreeRide => {
                (self.messages.withhold_blocks(message)).then_some("denies having blocks")
            }
            _ => None,
        }
    }
}

fn omit_half(peers: &mut Vec<Peer>, rng: &mut Rng) {
    rng.shuffle(peers);
    peers.truncate(peers.len() / 2);
}

/// Flips a random bit. An empty value is first extended to one byte.
fn flip_a_bit(value: &mut Vec<u8>, rng: &mut Rng) {
    value.resize(value.len().max(1), 0);
    let at = rng.index(value.len());
    value[at] ^= 1 << rng.below(8);
}
