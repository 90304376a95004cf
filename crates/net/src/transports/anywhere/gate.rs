//! [`Gate`]: admits only peers that prove knowledge of a secret from a card.
//!
//! The dialler sends its proof as a request, and the other peer responds with its own. Both prove
//! knowledge of the dialled peer's secret. A proof is an HMAC of its role (`call` or `answer`) and
//! both peer IDs. The connection authenticates those, so a proof is of no use to a third peer.

use std::collections::VecDeque;
use std::sync::Arc;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use crate::transport::Address;

/// Maximum number of admitted peers, and of remembered requests. The oldest are evicted.
const CAPACITY: usize = 1_024;
/// The length of a proof in bytes.
const PROOF_LEN: usize = 32;

pub(super) struct Gate {
    me: String,
    secret: String,
    /// The peers that were sent a request, each with the secret that it has to prove.
    requested: VecDeque<(Address, Address)>,
    admitted: VecDeque<Address>,
}

/// The classification of a received frame.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// A proof of this peer's secret, which needs this response.
    Request(Vec<u8>),
    /// The response to a request with this secret.
    Response(Address),
    /// Any other frame of an admitted peer.
    Pass,
    Drop,
}

impl Gate {
    pub(super) fn new(me: String, secret: String) -> Self {
        Self {
            me,
            secret,
            requested: VecDeque::new(),
            admitted: VecDeque::new(),
        }
    }

    /// Returns the proof for a peer that claims to own `secret`.
    pub(super) fn request(&mut self, peer: Address, secret: Address) -> Vec<u8> {
        let proof = proof(&secret, "call", &self.me, &peer);
        remember(&mut self.requested, (peer, secret));
        proof
    }

    pub(super) fn admits(&self, peer: &Address) -> bool {
        self.admitted.contains(peer)
    }

    /// Classifies a frame, and admits its sender if it is a valid proof.
    pub(super) fn check(&mut self, from: &Address, frame: &[u8]) -> Verdict {
        let proves = |secret: &str, role| {
            frame.len() == PROOF_LEN && bool::from(proof(secret, role, from, &self.me).ct_eq(frame))
        };
        let mut requested = self.requested.iter().filter(|(peer, _)| peer == from);
        let verdict = match requested.find(|(_, secret)| proves(secret, "answer")) {
            Some((_, secret)) => Verdict::Response(Arc::clone(secret)),
            None if proves(&self.secret, "call") => {
                Verdict::Request(proof(&self.secret, "answer", &self.me, from))
            }
            None if self.admits(from) => return Verdict::Pass,
            None => return Verdict::Drop,
        };
        remember(&mut self.admitted, Arc::clone(from));
        verdict
    }
}

fn proof(secret: &str, role: &str, from: &str, to: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes());
    let mut mac = mac.expect("HMAC takes keys of any length");
    mac.update(format!("peerglass/anywhere/1/{role}{from}{to}").as_bytes());
    mac.finalize().into_bytes().to_vec()
}

fn remember<T: PartialEq>(latest: &mut VecDeque<T>, item: T) {
    latest.retain(|other| *other != item);
    latest.truncate(CAPACITY - 1);
    latest.push_front(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(name: &str) -> (Address, Gate) {
        let id = format!("/p2p/{name}");
        (id.as_str().into(), Gate::new(id, name.to_owned()))
    }

    #[test]
    fn one_card_admits_both_peers() {
        let [(a, mut anna), (b, mut ben)] = ["anna", "ben"].map(peer);
        let request = anna.request(b.clone(), "ben".into());
        assert_eq!(anna.check(&b, b"early"), Verdict::Drop);
        let Verdict::Request(answer) = ben.check(&a, &request) else {
            panic!("the call is refused");
        };
        assert_eq!(anna.check(&b, &answer), Verdict::Response("ben".into()));
        assert_eq!(anna.check(&b, b"frame"), Verdict::Pass);
        assert_eq!(ben.check(&a, b"frame"), Verdict::Pass);
    }

    #[test]
    fn a_false_provider_can_neither_reflect_nor_forward_a_proof() {
        let [(_, mut anna), (b, mut ben), (e, mut eve)] = ["anna", "ben", "eve"].map(peer);
        let request = anna.request(e.clone(), "ben".into());
        assert_eq!(anna.check(&e, &request), Verdict::Drop);
        assert_eq!(ben.check(&e, &request), Verdict::Drop);
        assert_eq!(
            ben.check(&e, &eve.request(b, "guess".into())),
            Verdict::Drop
        );
        assert!(!anna.admits(&e) && !ben.admits(&e));
    }
}
