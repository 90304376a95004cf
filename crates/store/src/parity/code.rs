//! The parameters of the erasure code, and its encoder and decoder.

use std::fmt::{self, Display};
use std::str::FromStr;

use thiserror::Error;

/// Width in bytes of the columns that are coded at a time; whole shards would take twice the memory
/// of a stripe. Any multiple of 64 bytes gives the same parity as whole shards.
const COLUMN: usize = 64 << 10;

/// A Reed–Solomon erasure code: the number of data and parity shards in a stripe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(alias("erasure", "Reed-Solomon"))]
pub struct Code {
    /// The number of data shards per stripe.
    data: usize,
    /// The number of parity shards per stripe.
    spare: usize,
}

impl Default for Code {
    /// Any 4 of a stripe's 36 shards may be lost, for an eighth more space.
    fn default() -> Self {
        Self { data: 32, spare: 4 }
    }
}

/// Invalid parameters for an erasure code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "parity is given as two numbers, like 32+4: data blocks per stripe (1 to 128) and parity \
     blocks (2 to 64). With 32+4, any 4 blocks of a stripe may be lost"
)]
pub struct CodeError;

impl Code {
    /// Creates a code with `data` data shards (1 to 128) and `spare` parity shards (2 to 64). With
    /// one parity shard, the parity of a lone data shard would be that shard, with the same CID.
    pub fn new(data: usize, spare: usize) -> Result<Self, CodeError> {
        match (data, spare) {
            (1..=128, 2..=64) => Ok(Self { data, spare }),
            _ => Err(CodeError),
        }
    }

    /// Returns the number of data shards per stripe.
    #[must_use]
    pub const fn data(&self) -> usize {
        self.data
    }

    /// Returns the number of parity shards per stripe, which is how many shards may be lost.
    #[must_use]
    pub const fn spare(&self) -> usize {
        self.spare
    }

    /// Returns the concatenated parity shards of a stripe. `shards` are its data shards, each of
    /// `size` bytes. Returns `None` if the library rejects their sizes.
    pub(super) fn encode(&self, shards: &[Vec<u8>], size: usize) -> Option<Vec<u8>> {
        let mut parity = vec![0; self.spare * size];
        for start in (0..size).step_by(COLUMN) {
            let column = start..size.min(start + COLUMN);
            let columns = shards.iter().map(|shard| &shard[column.clone()]);
            let output = reed_solomon_simd::encode(self.data, self.spare, columns).ok()?;
            for (shard, output) in parity.chunks_exact_mut(size).zip(output) {
                shard[column.clone()].copy_from_slice(&output);
            }
        }
        Some(parity)
    }

    /// Reconstructs the lost data shards of a stripe, with their indices. Returns `None` if too
    /// many are lost.
    pub(super) fn decode<P: AsRef<[u8]>>(
        &self,
        shards: &[Option<Vec<u8>>],
        parity: &[Option<P>],
        size: usize,
    ) -> Option<Vec<(usize, Vec<u8>)>> {
        let lost = (0..self.data).filter(|number| shards[*number].is_none());
        let mut output: Vec<(usize, Vec<u8>)> =
            lost.map(|number| (number, vec![0; size])).collect();
        for start in (0..size).step_by(COLUMN) {
            let column = start..size.min(start + COLUMN);
            let present = shards.iter().enumerate();
            let present =
                present.filter_map(|(i, shard)| Some((i, &shard.as_ref()?[column.clone()])));
            let spare = parity.iter().enumerate();
            let spare = spare
                .filter_map(|(i, shard)| Some((i, shard.as_ref()?.as_ref().get(column.clone())?)));
            let found = reed_solomon_simd::decode(self.data, self.spare, present, spare).ok()?;
            for (number, shard) in &mut output {
                shard[column.clone()].copy_from_slice(found.get(number)?);
            }
        }
        Some(output)
    }
}

impl Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.data, self.spare)
    }
}

impl FromStr for Code {
    type Err = CodeError;

    fn from_str(text: &str) -> Result<Self, CodeError> {
        let (data, spare) = text.split_once('+').ok_or(CodeError)?;
        let number = |text: &str| text.trim().parse().map_err(|_| CodeError);
        Self::new(number(data)?, number(spare)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_code_is_two_numbers_within_bounds() {
        assert_eq!("32+4".parse(), Ok(Code::default()));
        assert_eq!(Code::default().to_string(), "32+4");
        for bad in ["", "32", "32-4", "0+4", "10+1", "129+4", "10+65", "a+b"] {
            assert_eq!(bad.parse::<Code>(), Err(CodeError), "{bad}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(test_support::sized(16, 64)))]
        /// Any 4 of the 36 shards may be lost, but not 5.
        #[test]
        fn as_many_shards_are_reconstructed_as_there_are_parity_shards(
            lost in proptest::sample::subsequence((0..36).collect::<Vec<usize>>(), 0..=5),
            seed: u8,
            columns in prop::sample::select(vec![64, COLUMN + 64]),
        ) {
            let code = Code::default();
            let byte = |shard: usize, at: usize| (at * 31 + shard * 7 + at / 251) as u8 ^ seed;
            let shards: Vec<Vec<u8>> = (0..32)
                .map(|shard| (0..columns).map(|at| byte(shard, at)).collect())
                .collect();
            let parity = code.encode(&shards, columns).unwrap();
            let left = |number: usize, shard: &[u8]| {
                (!lost.contains(&number)).then(|| shard.to_vec())
            };
            let data: Vec<_> = shards.iter().enumerate().map(|(i, shard)| left(i, shard)).collect();
            let spare = parity.chunks_exact(columns).enumerate();
            let spare: Vec<_> = spare.map(|(i, shard)| left(32 + i, shard)).collect();
            let output = code.decode(&data, &spare, columns);
            let lost_data = lost.iter().filter(|number| **number < 32);
            if lost.len() == 5 && lost[0] < 32 {
                prop_assert!(output.is_none());
            } else {
                let expected = lost_data.map(|number| (*number, shards[*number].clone()));
                prop_assert!(output.unwrap() == expected.collect::<Vec<_>>());
            }
        }
    }
}
