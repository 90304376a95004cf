//! Who knows the words of a code, proved without telling them.
//!
//! SPAKE2 (Michel Abdalla and David Pointcheval: *Simple Password-Based Encrypted Key Exchange
//! Protocols*, 2005) turns a short secret that both sides know into a key that nobody else has.
//! Whoever does not know the secret gets another key, learns nothing from what is said, and has to
//! ask again for every guess.
//!
//! The variant is that of the `spake2` crate, which follows python-spake2 over Ed25519. It predates
//! RFC 9382 and does not interoperate with it. By its own documentation, the crate has not been
//! audited and is probably not constant-time.
//!
//! ```text
//!   taker                                  giver
//!     ── X = xB + wM ──────────────────────▶
//!     ◀────────────────────── Y = yB + wN ──       w: the words; x, y: drawn for this exchange
//!     key = H(w, taker, giver, X, Y, xyB)          the same on both sides, if the words are
//!     ── HMAC(key, "taker") ───────────────▶       the taker proves first: who only guesses
//!     ◀────────────── HMAC(key, "giver") ──        hears no more than that it was wrong
//! ```
//!
//! The names of both peers are in the key. Somebody in between, with a connection to each, is another
//! peer to both of them, and so has two keys that are good for nothing.

use hmac::{Hmac, KeyInit, Mac};
use peerglass_core::Key;
use rand_core::{CryptoRng, RngCore};
use sha2::Sha256;
use spake2::{Ed25519Group, Identity, Password, Spake2};

/// What is said in the first two messages: the side, and a point of the curve.
pub(crate) const ELEMENT: usize = 33;
/// The length of a proof.
pub(crate) const PROOF: usize = 32;

/// Who is who in an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// Whoever was told the code, and wants what it is for.
    Taker,
    /// Whoever made the code.
    Giver,
}

/// One side of one exchange. It follows from these, so nothing has to be kept but them.
#[derive(Clone, Copy)]
pub(crate) struct Exchange<'a> {
    pub(crate) side: Side,
    /// The words of the code.
    pub(crate) words: &'a str,
    pub(crate) taker: Key,
    pub(crate) giver: Key,
    /// Random bytes that no other exchange uses: see [`secret_of`].
    pub(crate) secret: [u8; 32],
}

impl Exchange<'_> {
    /// What this side says first.
    pub(crate) fn element(self) -> Vec<u8> {
        self.start().1
    }

    /// What both sides can prove now, given what the other one said. `None` if that is nothing that
    /// the protocol says.
    pub(crate) fn proofs(self, theirs: &[u8]) -> Option<Proofs> {
        let key = self.start().0.finish(theirs).ok()?;
        Some(Proofs {
            taker: proof(&key, Side::Taker)?,
            giver: proof(&key, Side::Giver)?,
        })
    }

    fn start(self) -> (Spake2<Ed25519Group>, Vec<u8>) {
        let password = Password::new(self.words);
        let [taker, giver] = [self.taker, self.giver].map(|key| Identity::new(&key.to_bytes()));
        let dice = Stream::new(self.secret);
        match self.side {
            Side::Taker => Spake2::start_a_with_rng(&password, &taker, &giver, dice),
            Side::Giver => Spake2::start_b_with_rng(&password, &taker, &giver, dice),
        }
    }
}

/// What each side says to prove that it knows the words.
#[derive(Clone)]
pub(crate) struct Proofs {
    taker: Hmac<Sha256>,
    giver: Hmac<Sha256>,
}

impl Proofs {
    /// The proof of this side.
    pub(crate) fn of(&self, side: Side) -> Vec<u8> {
        self.on(side).clone().finalize().into_bytes().to_vec()
    }

    /// Whether `proof` is that of this side. How long the answer takes does not depend on it.
    pub(crate) fn is(&self, side: Side, proof: &[u8]) -> bool {
        self.on(side).clone().verify_slice(proof).is_ok()
    }

    fn on(&self, side: Side) -> &Hmac<Sha256> {
        match side {
            Side::Taker => &self.taker,
            Side::Giver => &self.giver,
        }
    }
}

impl core::fmt::Debug for Proofs {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Proofs(…)")
    }
}

fn proof(key: &[u8], side: Side) -> Option<Hmac<Sha256>> {
    let mut proof = Hmac::<Sha256>::new_from_slice(key).ok()?;
    proof.update(match side {
        Side::Taker => b"peerglass code 1: taker",
        Side::Giver => b"peerglass code 1: giver",
    });
    Some(proof)
}

/// The secret of the exchange with this number, of all that follow from `seed`.
pub(crate) fn secret_of(seed: &[u8; 32], exchange: u32) -> [u8; 32] {
    Key::of(&[&seed[..], b"exchange", &exchange.to_be_bytes()].concat()).to_bytes()
}

/// The random numbers that follow from a secret: SHA-256 of it and a counter.
struct Stream {
    secret: [u8; 32],
    counter: u32,
}

impl Stream {
    fn new(secret: [u8; 32]) -> Self {
        Self { secret, counter: 0 }
    }
}

impl RngCore for Stream {
    fn next_u32(&mut self) -> u32 {
        let mut bytes = [0; 4];
        self.fill_bytes(&mut bytes);
        u32::from_le_bytes(bytes)
    }

    fn next_u64(&mut self) -> u64 {
        let mut bytes = [0; 8];
        self.fill_bytes(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(32) {
            let block = [&self.secret[..], b"stream", &self.counter.to_be_bytes()].concat();
            chunk.copy_from_slice(&Key::of(&block).to_bytes()[..chunk.len()]);
            self.counter += 1;
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand_core::Error> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

impl CryptoRng for Stream {}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(side: Side, words: &str, giver: u8) -> Exchange<'_> {
        Exchange {
            side,
            words,
            taker: Key::of(b"taker"),
            giver: Key::of(&[giver]),
            secret: secret_of(&[7; 32], side as u32),
        }
    }

    /// Whether each side believes the other.
    fn believe(taker: Exchange<'_>, giver: Exchange<'_>) -> [bool; 2] {
        let at_taker = taker.proofs(&giver.element()).unwrap();
        let at_giver = giver.proofs(&taker.element()).unwrap();
        [
            at_giver.is(Side::Taker, &at_taker.of(Side::Taker)),
            at_taker.is(Side::Giver, &at_giver.of(Side::Giver)),
        ]
    }

    #[test]
    fn both_sides_prove_the_same_words_and_no_others() {
        let words = "ocean-violin";
        let (taker, giver) = (side(Side::Taker, words, 1), side(Side::Giver, words, 1));
        assert_eq!(believe(taker, giver), [true, true]);
        assert_eq!(
            believe(taker, side(Side::Giver, "ocean-victory", 1)),
            [false; 2]
        );
    }

    /// Who stands in between is a peer of its own to each side.
    #[test]
    fn a_go_between_who_passes_everything_on_is_not_believed() {
        let words = "ocean-violin";
        let taker = side(Side::Taker, words, 1);
        assert_eq!(believe(taker, side(Side::Giver, words, 2)), [false; 2]);
    }

    #[test]
    fn one_side_cannot_prove_by_saying_what_the_other_has_said() {
        let words = "ocean-violin";
        let (taker, giver) = (side(Side::Taker, words, 1), side(Side::Giver, words, 1));
        let proofs = giver.proofs(&taker.element()).unwrap();
        assert!(!proofs.is(Side::Giver, &proofs.of(Side::Taker)));
        // Its own element, sent back, is refused.
        assert!(taker.proofs(&taker.element()).is_none());
        for nonsense in [&[][..], &[0x42; 5], &[0xff; ELEMENT]] {
            assert!(taker.proofs(nonsense).is_none(), "{nonsense:?}");
        }
    }

    #[test]
    fn exchanges_have_nothing_in_common() {
        let mut all: Vec<_> = (0..100).map(|n| secret_of(&[1; 32], n)).collect();
        all.dedup();
        assert_eq!(all.len(), 100);
        let element = |secret| {
            Exchange {
                secret,
                ..side(Side::Taker, "a-b", 1)
            }
            .element()
        };
        assert_ne!(element(all[0]), element(all[1]));
        assert_eq!(element(all[0]).len(), ELEMENT);
    }
}
