//! [`SignatureCache`]: signature checks shared by the peers of a simulation.
//!
//! Every peer in range checks every announce, and those checks are most of a simulation's work.
//! Verification is a pure function, so sharing its results changes no run.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sha2::{Digest, Sha256};

use crate::Config;
use crate::wire::Packet;

/// The cache is emptied when it has this many entries.
const CAPACITY: usize = 1 << 16;

/// A bounded set of signatures that were found valid. Clones share it.
#[derive(Clone, Default)]
pub struct SignatureCache(Arc<Mutex<HashSet<[u8; 32]>>>);

impl SignatureCache {
    fn entries(&self) -> MutexGuard<'_, HashSet<[u8; 32]>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether `packet` has a valid signature by `key`.
pub(crate) fn verify(packet: &Packet, key: &[u8; 32], config: &Config) -> bool {
    let Some(cache) = &config.signatures else {
        return packet.is_signed_by(key);
    };
    let mut covered = packet.clone();
    (covered.ttl, covered.is_sync_reply) = (0, false);
    let hash = Sha256::new().chain_update(key);
    let entry = hash.chain_update(covered.encode()).finalize().into();
    if cache.entries().contains(&entry) {
        return true;
    }
    let is_valid = packet.is_signed_by(key);
    if is_valid {
        let mut entries = cache.entries();
        if entries.len() >= CAPACITY {
            entries.clear();
        }
        entries.insert(entry);
    }
    is_valid
}
