//! Reassembly of fragmented envelopes. Fragments are unauthenticated, so their memory is bounded,
//! both in total and per path.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use peerglass_core::{Peer, Time};

use crate::envelope::{Id, Refusal};
use crate::frame::UNIT;
use crate::keys::PublicKey;
use crate::paths::Path;

/// The maximum total size of incomplete envelopes, in bytes.
const MAX_BYTES: usize = 16 << 20;
/// The maximum size of the incomplete envelopes from one path, in bytes.
pub(crate) const MAX_BYTES_PER_PATH: usize = 2 << 20;
/// The maximum number of incomplete envelopes, however short their parts are.
const MAX_ENVELOPES: usize = MAX_BYTES / UNIT;
/// An envelope that has not grown for this long is abandoned.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The number of reassembled envelopes that are remembered.
const MAX_COMPLETED: usize = 256;

/// The received units of an incomplete envelope.
#[derive(Clone, Debug, Default)]
struct Partial {
    units: BTreeMap<u32, Bytes>,
    bytes: usize,
    /// The value of `Reassembly::parts` at the latest fragment, for LRU eviction.
    last_used: u64,
}

/// The acknowledgements for an envelope, each with its refusal if it is one.
pub(crate) type Acks = Vec<(Id, Option<Refusal>)>;

/// An envelope's sender, and the acknowledgements sent for it.
type Acknowledged = (PublicKey, Acks);

/// The result of adding a fragment.
#[derive(Debug, PartialEq)]
pub(crate) enum Assembled {
    /// The envelope is complete.
    Whole(Bytes),
    /// The envelope is incomplete. Holds a bitmap of the received units.
    Units(Vec<u8>),
    /// The fragment is invalid.
    Invalid,
}

/// The reassembly buffer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reassembly {
    /// The incomplete envelopes, by path and envelope number.
    envelopes: BTreeMap<(Path, u64), Partial>,
    bytes: usize,
    /// The number of fragments received, which serves as a logical clock.
    parts: u64,
    /// The time of the last sweep, and `parts` then.
    last_sweep: (Time, u64),
    /// The number of envelopes that were dropped for lack of room, and are not reported yet.
    pub(crate) evicted: usize,
    /// The most recently completed envelopes, with their senders and acknowledgements.
    completed: VecDeque<((Path, u64), Acknowledged)>,
}

impl Reassembly {
    /// Remembers the acknowledgements of a completed envelope.
    pub(crate) fn finish(&mut self, from: Path, envelope_id: u64, peer: PublicKey, acks: Acks) {
        self.completed
            .push_back(((from, envelope_id), (peer, acks)));
        if self.completed.len() > MAX_COMPLETED {
            self.completed.pop_front();
        }
    }

    /// Returns the acknowledgements of a completed envelope, to repeat if its sender retransmits.
    pub(crate) fn finished(&self, from: Path, envelope_id: u64) -> Option<&Acknowledged> {
        let mut completed = self.completed.iter();
        completed.find_map(|(key, acks)| (*key == (from, envelope_id)).then_some(acks))
    }

    /// Adds a fragment that starts at `unit`. `whole` is the envelope's length in bytes.
    pub(crate) fn add(
        &mut self,
        from: Path,
        envelope_id: u64,
        whole: u32,
        unit: u32,
        bytes: Bytes,
    ) -> Assembled {
        let whole = whole as usize;
        let start = (unit as usize).saturating_mul(UNIT);
        let end = start.saturating_add(bytes.len());
        let is_aligned = end == whole || end < whole && bytes.len().is_multiple_of(UNIT);
        if whole > MAX_BYTES_PER_PATH || bytes.is_empty() || !is_aligned {
            return Assembled::Invalid;
        }
        if start == 0 && end == whole {
            self.remove((from, envelope_id));
            return Assembled::Whole(bytes);
        }
        self.parts += 1;
        let partial = self.envelopes.entry((from, envelope_id)).or_default();
        partial.last_used = self.parts;
        for (at, start) in (unit..).zip((0..bytes.len()).step_by(UNIT)) {
            let bytes = bytes.slice(start..bytes.len().min(start + UNIT));
            let length = bytes.len();
            // A unit's length changes if fragments disagree about that of the envelope.
            let replaced = partial.units.insert(at, bytes).map_or(0, |old| old.len());
            partial.bytes = partial.bytes - replaced + length;
            self.bytes = self.bytes - replaced + length;
        }
        if partial.bytes >= whole {
            return match self.remove((from, envelope_id)) {
                Some(partial) => join(&partial, whole),
                None => Assembled::Invalid,
            };
        }
        let mut received = vec![0; whole.div_ceil(UNIT).div_ceil(8)];
        for unit in partial.units.keys() {
            if let Some(byte) = received.get_mut(*unit as usize / 8) {
                *byte |= 1 << (unit % 8);
            }
        }
        self.make_room(from);
        Assembled::Units(received)
    }

    /// Forgets the abandoned envelopes.
    pub(crate) fn sweep(&mut self, now: Time) {
        let (last, parts) = self.last_sweep;
        if last + ABANDON_TIMEOUT <= now {
            self.last_sweep = (now, self.parts);
            for (_, partial) in self.envelopes.extract_if(.., |_, it| it.last_used <= parts) {
                self.bytes -= partial.bytes;
            }
        }
    }

    /// Visits the peers of the incomplete and the recently completed envelopes.
    pub(crate) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.envelopes.keys().for_each(|(path, _)| visit(path.peer));
        self.completed
            .iter()
            .for_each(|((path, _), _)| visit(path.peer));
    }

    fn remove(&mut self, key: (Path, u64)) -> Option<Partial> {
        let partial = self.envelopes.remove(&key)?;
        self.bytes -= partial.bytes;
        Some(partial)
    }

    /// Evicts the least recently updated envelopes until the limits hold.
    fn make_room(&mut self, from: Path) {
        let path_bytes = |this: &Self| -> usize {
            let all = this.envelopes.range((from, 0)..=(from, u64::MAX));
            all.map(|(_, partial)| partial.bytes).sum()
        };
        while path_bytes(self) > MAX_BYTES_PER_PATH {
            let all = self.envelopes.range((from, 0)..=(from, u64::MAX));
            let oldest = all.min_by_key(|(_, partial)| partial.last_used);
            let Some(oldest) = oldest.map(|(key, _)| *key) else {
                return;
            };
            self.remove(oldest);
            self.evicted += 1;
        }
        while self.bytes > MAX_BYTES || self.envelopes.len() > MAX_ENVELOPES {
            let oldest = self
                .envelopes
                .iter()
                .min_by_key(|(_, partial)| partial.last_used);
            let Some(oldest) = oldest.map(|(key, _)| *key) else {
                return;
            };
            self.remove(oldest);
            self.evicted += 1;
        }
    }
}

/// Concatenates the units. Fails if the fragments disagreed about the envelope's length.
fn join(partial: &Partial, whole: usize) -> Assembled {
    let mut bytes = Vec::with_capacity(partial.bytes);
    for (at, unit) in (0..).zip(&partial.units) {
        if *unit.0 != at {
            return Assembled::Invalid;
        }
        bytes.extend_from_slice(unit.1);
    }
    if bytes.len() == whole {
        Assembled::Whole(bytes.into())
    } else {
        Assembled::Invalid
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::{Peer, Rng};
    use proptest::prelude::*;

    use super::*;

    fn path(peer: u32) -> Path {
        Path {
            carrier: 0,
            peer: Peer(peer),
        }
    }

    #[test]
    fn only_a_stalled_envelope_is_swept() {
        let mut reassembly = Reassembly::default();
        for day in 1..=2 {
            reassembly.add(path(1), day.into(), 5_000, 0, vec![0; UNIT].into());
            reassembly.sweep(Time::ZERO + ABANDON_TIMEOUT * day);
            assert_eq!(
                Vec::from_iter(reassembly.envelopes.keys()),
                [&(path(1), day.into())]
            );
            assert_eq!(reassembly.bytes, UNIT);
        }
    }

    #[test]
    fn a_replaced_unit_counts_with_its_new_length() {
        let mut reassembly = Reassembly::default();
        for length in [1, UNIT, 7] {
            let whole = (UNIT + length) as u32;
            reassembly.add(path(1), 1, whole, 1, vec![0; length].into());
            assert_eq!(reassembly.bytes, length);
        }
    }

    proptest! {
        #[test]
        fn reordered_and_duplicated_fragments_are_reassembled(length in 1usize..20_000, each in 1usize..9, seed: u64) {
            let whole: Vec<u8> = (0..length).map(|at| at as u8).collect();
            let whole = Bytes::from(whole);
            let starts = (0..length).step_by(each * UNIT);
            let mut parts: Vec<usize> = starts.clone().chain(starts).collect();
            Rng::new(seed).shuffle(&mut parts);
            let mut reassembly = Reassembly::default();
            let mut completed = 0;
            for start in parts {
                let bytes = whole.slice(start..length.min(start + each * UNIT));
                let unit = (start / UNIT) as u32;
                if let Assembled::Whole(bytes) = reassembly.add(path(1), 7, length as u32, unit, bytes) {
                    prop_assert_eq!(&bytes, &whole);
                    completed += 1;
                }
            }
            prop_assert!(completed >= 1);
        }

        #[test]
        fn invalid_fragments_keep_the_byte_count_exact(parts in proptest::collection::vec((0u32..9, any::<u32>(), any::<u32>(), 0usize..3000), 0..200)) {
            let mut reassembly = Reassembly::default();
            for (peer, whole, unit, length) in parts {
                reassembly.add(path(peer), 1, whole, unit, vec![0; length].into());
                let held: usize = reassembly.envelopes.values().map(|partial| partial.bytes).sum();
                prop_assert_eq!(held, reassembly.bytes);
            }
        }
    }

    #[test]
    fn a_flood_of_first_fragments_evicts_only_its_own_path() {
        let mut reassembly = Reassembly::default();
        let start = || Bytes::from(vec![0; 64 * UNIT]);
        let whole = 128 * UNIT as u32;
        reassembly.add(path(1), 1, whole, 0, start());
        for envelope_id in 0..99 {
            reassembly.add(path(2), envelope_id, whole, 0, start());
        }
        assert!(reassembly.bytes <= MAX_BYTES_PER_PATH + 64 * UNIT);
        std::assert_matches!(
            reassembly.add(path(1), 1, whole, 64, start()),
            Assembled::Whole(_)
        );
        for peer in 0..999 {
            reassembly.add(path(peer), 1, whole, 0, start());
        }
        assert!(reassembly.bytes <= MAX_BYTES);
    }
}
