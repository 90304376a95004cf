//! Proofs that a peer knows a CID, which do not disclose the CID.
//!
//! ```text
//!   key   = BLAKE3 derive_key("peerglass proof 1: knows a CID", multihash)
//!   proof = BLAKE3 keyed_hash(key, prover's peer id ‖ verifier's peer id)
//! ```
//!
//! The connection has authenticated both ids, so a proof is valid only from its prover to its
//! verifier: a peer that receives one can neither send it back nor pass it on. No nonce is needed,
//! because only the prover can repeat a proof, and the prover has known the CID.

use libp2p::PeerId;
use peerglass_store::Cid;

const CONTEXT: &str = "peerglass proof 1: knows a CID";

/// A proof as it is sent.
pub(crate) type Proof = [u8; blake3::OUT_LEN];

/// The two ends of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerPair {
    pub(crate) local: PeerId,
    pub(crate) remote: PeerId,
}

impl PeerPair {
    /// Returns the local peer's proof that it knows `cid`.
    pub(crate) fn prove(&self, cid: &Cid) -> Proof {
        mac(cid, self.local, self.remote).into()
    }

    /// Returns whether `proof` shows that the remote peer knows `cid`. Compares in constant time.
    pub(crate) fn verify(&self, cid: &Cid, proof: &Proof) -> bool {
        mac(cid, self.remote, self.local) == *proof
    }
}

fn mac(cid: &Cid, prover: PeerId, verifier: PeerId) -> blake3::Hash {
    let key = blake3::derive_key(CONTEXT, &cid.hash().to_bytes());
    // Peer ids are multihashes, which state their length, so the concatenation is unambiguous.
    blake3::keyed_hash(&key, &[prover.to_bytes(), verifier.to_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use peerglass_store::{HashKind, cid_of};

    use super::*;

    #[test]
    fn a_proof_is_valid_only_for_its_cid_prover_and_verifier() {
        let ids = [(); 3].map(|()| PeerId::random());
        let cids = [b"one", b"two"].map(|bytes| cid_of(0x55, HashKind::Blake3, bytes));
        let (local, remote) = (ids[0], ids[1]);
        let proof = PeerPair { local, remote }.prove(&cids[0]);
        let mut accepted = Vec::new();
        for cid in cids {
            for local in ids {
                let valid = |remote: &PeerId| {
                    let remote = *remote;
                    PeerPair { local, remote }.verify(&cid, &proof)
                };
                accepted.extend(ids.into_iter().filter(valid).map(|from| (cid, from, local)));
            }
        }
        assert_eq!(accepted, [(cids[0], ids[0], ids[1])]);
    }
}
