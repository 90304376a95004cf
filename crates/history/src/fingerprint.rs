//! 128-bit hashes, by which the search recognizes visited states.
//!
//! Keeping hashes instead of states makes the memory per step constant. The chance that two of ten
//! million are equal by accident is below 10⁻²⁴.

use core::hash::{Hash, Hasher};

/// The hash of a value, and the work that it took in steps.
#[derive(Clone, Copy)]
pub(crate) struct Fingerprint {
    pub(crate) hash: u128,
    pub(crate) cost: usize,
}

/// The number of hashed words that count as one step.
const WORDS_PER_STEP: usize = 32;

impl Fingerprint {
    pub(crate) fn of(value: &impl Hash) -> Self {
        let mut hasher = Hasher128::default();
        value.hash(&mut hasher);
        Self {
            hash: u128::from(hasher.high) << 64 | u128::from(hasher.low),
            cost: 1 + hasher.words / WORDS_PER_STEP,
        }
    }
}

/// A hasher with two 64-bit lanes, which also counts the words that it has hashed.
#[derive(Default)]
pub(crate) struct Hasher128 {
    high: u64,
    low: u64,
    words: usize,
}

impl Hasher for Hasher128 {
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.write_u64(u64::from_le_bytes(*word));
        }
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        last[7] = rest.len() as u8;
        self.write_u64(u64::from_le_bytes(last));
    }

    fn write_u64(&mut self, word: u64) {
        self.high = mix((self.high ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15));
        self.low = mix(self.low.wrapping_add(word) ^ 0x5851_f42d_4c95_7f2d);
        self.words += 1;
    }

    // Hash as `u64`, so that hashes and budgets are the same on 32-bit machines.
    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    fn finish(&self) -> u64 {
        self.low
    }
}

/// The finalizer of SplitMix64.
fn mix(mut x: u64) -> u64 {
    x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ x >> 31
}
