//! [`Flips`]: bit errors in a frame.

use core::ops::Range;
use std::borrow::Cow;
use std::collections::BTreeSet;

use super::{Codec, PacketView, SimulatedPeers};
use crate::Rng;
use crate::wire::take_frame;

/// The maximum number of bit errors in one message.
const MAX_FLIPS: u32 = 8;

/// A set of bit errors, as bit offsets from the start of a frame.
///
/// The number of errors is geometrically distributed: one with probability 1/2, two with 1/4, and
/// so on, up to eight. Their positions are uniform.
#[derive(Clone, Debug)]
pub struct Flips(BTreeSet<u64>);

impl Flips {
    /// Draws a random number of bit errors for a frame of `bytes` bytes.
    #[must_use]
    pub fn draw(bytes: u64, rng: &mut Rng) -> Self {
        let count = 1 + rng.bits().trailing_zeros().min(MAX_FLIPS - 1);
        Self::exactly(count, bytes, rng)
    }

    /// Draws `count` distinct bit errors for a frame of `bytes` bytes. If the frame has fewer bits,
    /// all of them flip.
    #[must_use]
    pub fn exactly(count: u32, bytes: u64, rng: &mut Rng) -> Self {
        let bits = bytes.saturating_mul(8);
        let mut flips = BTreeSet::new();
        while (flips.len() as u64) < u64::from(count).min(bits) {
            flips.insert(rng.below(bits));
        }
        Self(flips)
    }

    /// Flips the bits in `frame`, ignoring those beyond its end.
    pub fn apply(&self, frame: &mut [u8]) {
        for bit in &self.0 {
            if let Some(byte) = usize::try_from(bit / 8)
                .ok()
                .and_then(|at| frame.get_mut(at))
            {
                *byte ^= 1 << (bit % 8);
            }
        }
    }

    /// Returns the number of bit errors.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether there are no bit errors, as for an empty frame.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of bit errors in a byte range of the frame.
    #[must_use]
    pub fn count(&self, bytes: &Range<usize>) -> usize {
        self.0
            .range(bytes.start as u64 * 8..bytes.end as u64 * 8)
            .count()
    }

    /// Returns whether a byte range of the frame contains a bit error.
    #[must_use]
    pub fn hit(&self, bytes: &Range<usize>) -> bool {
        self.count(bytes) > 0
    }
}

impl FromIterator<u64> for Flips {
    fn from_iter<T: IntoIterator<Item = u64>>(bits: T) -> Self {
        Self(bits.into_iter().collect())
    }
}

/// The default of [`Codec::damage`], for codecs that override it for some messages only.
pub fn flip_bits<C: Codec + ?Sized>(
    codec: &C,
    packet: &PacketView<'_, C::Message>,
    rng: &mut Rng,
) -> Result<C::Message, Cow<'static, str>> {
    let mut frame = Vec::new();
    codec.capture(packet, &mut frame);
    Flips::draw(frame.len() as u64, rng).apply(&mut frame);
    let body = take_frame(&mut &frame[..], frame.len()).map_err(|error| error.to_string())?;
    let mut peers = SimulatedPeers::between(packet.from, packet.to);
    let message = codec.decode(body, &mut peers);
    message.map_err(|error| error.to_string().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_draws_flip_one_bit_and_none_more_than_eight() {
        let mut counts = [0u32; 9];
        (0..10_000).for_each(|seed| counts[Flips::draw(1000, &mut Rng::new(seed)).len()] += 1);
        assert!(
            counts[0] == 0
                && counts[1].abs_diff(5000) < 200
                && counts[2].abs_diff(2500) < 200
                && counts[8] > 0,
            "{counts:?}"
        );
        assert_eq!(
            Flips::exactly(8, 0, &mut Rng::new(1)).len(),
            0,
            "an empty frame has no bits to flip"
        );
    }
}
