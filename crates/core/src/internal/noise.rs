//! Sets up a handshake of the Noise Protocol Framework without the system's RNG.
//!
//! The ephemeral key is the only randomness in a handshake. The caller supplies it, so that a
//! seeded run is reproducible.

use snow::Builder;
use snow::params::{CipherChoice, DHChoice, HashChoice};
#[cfg(not(feature = "_ring"))]
use snow::resolvers::DefaultResolver as Ciphers;
#[cfg(feature = "_ring")]
use snow::resolvers::RingResolver as Ciphers;
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};

/// Returns a builder with these static and ephemeral X25519 private keys, or `None` if the pattern
/// is invalid. `ephemeral` must be secret and new, unless this side writes no message.
pub fn builder<'a>(
    pattern: &str,
    prologue: &'a [u8],
    local: &'a [u8; 32],
    ephemeral: [u8; 32],
) -> Option<Builder<'a>> {
    let builder = Builder::with_resolver(pattern.parse().ok()?, Box::new(Ephemeral(ephemeral)));
    let builder = builder.prologue(prologue).ok()?;
    builder.local_private_key(local).ok()
}

/// The default primitives, with an RNG that returns this key.
struct Ephemeral([u8; 32]);

impl Random for Ephemeral {
    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), snow::Error> {
        let key: &mut [u8; 32] = dest.try_into().map_err(|_| snow::Error::Rng)?;
        *key = self.0;
        Ok(())
    }
}

impl CryptoResolver for Ephemeral {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(Self(self.0)))
    }
    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }
    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }
    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        Ciphers.resolve_cipher(choice)
    }
}
