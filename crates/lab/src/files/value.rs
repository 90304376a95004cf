//! The values that scenarios put into the DHT, and their validator.
//!
//! Any peer can send any value under any key, so a DHT accepts only what the namespace's validator
//! allows ([`peerglass_kad::validator`]). Scenario values have their own namespace, modelled on
//! IPNS: an author replaces a value with a newer *version*, the newest version wins, and a checksum
//! authenticates each one.
//!
//! ```text
//!   key      /lab/ITEMS/BYTES/NUMBER        item NUMBER of ITEMS items of BYTES bytes each
//!            /lab/key/KEY                   a key that a caller has chosen
//!   value    │ version, 8 bytes │ checksum, 8 bytes │ payload … │
//! ```
//!
//! The version is the time of the put in nanoseconds of virtual time, so a later put is newer
//! whichever peer issues it. The checksum covers the key, the version and the payload. It
//! stands in for a signature: any peer could compute it, but simulated attackers only flip bits
//! ([`crate::scenario::Lie::Values`]).

use peerglass_core::{Key, Time};
use peerglass_kad::Name;
use peerglass_kad::validator::{Invalid, Validator};

use crate::units::Size;

/// The DHT namespace of scenario values.
pub(crate) const NAMESPACE: &str = "lab";
/// The size of the version and the checksum in bytes, which is the minimum size of a value.
pub(crate) const HEADER_LEN: usize = 16;
/// The maximum payload that a caller can put, in bytes. It excludes the version and the checksum.
pub(crate) const MAX_SIZE: usize = 64 << 10;

/// Returns the key of item `number` in a library of `items` values of `size`.
pub(crate) fn name(items: u32, size: Size, number: usize) -> Option<Name> {
    Name::new(format!("/{NAMESPACE}/{items}/{}/{number}", size.0).as_bytes())
}

/// Generates the value of `size` that is put under `name` at `at`.
pub(crate) fn value(name: &Name, at: Time, size: Size) -> Vec<u8> {
    encode(name.bytes(), at, &padding(size))
}

/// Returns a zeroed payload that makes the encoded value `size` long.
pub(crate) fn padding(size: Size) -> Vec<u8> {
    vec![0; (size.0 as usize).saturating_sub(HEADER_LEN)]
}

/// Encodes the payload `bytes` as a value for `key`, with the version `at` and a checksum.
pub(crate) fn encode(key: &[u8], at: Time, bytes: &[u8]) -> Vec<u8> {
    let mut value = [&at.as_nanos().to_be_bytes()[..], &[0; 8], bytes].concat();
    let checksum = checksum(key, &value);
    value[8..HEADER_LEN].copy_from_slice(&checksum);
    value
}

/// Returns the version and the payload of a value, without verifying its checksum.
pub(crate) fn decode(value: &[u8]) -> Option<(Time, Vec<u8>)> {
    Some((version(value)?, value.get(HEADER_LEN..)?.to_vec()))
}

/// Returns the version of a value, or `None` if the value is too short to have one.
pub(crate) fn version(value: &[u8]) -> Option<Time> {
    value
        .first_chunk()
        .map(|version| Time::from_nanos(u64::from_be_bytes(*version)))
}

/// Computes the checksum of the key, the version and the payload.
fn checksum(key: &[u8], value: &[u8]) -> [u8; 8] {
    let input = [key, &value[..8], &value[HEADER_LEN..]].concat();
    Key::of(&input).high().to_be_bytes()
}

/// The namespace's validator. It verifies the checksum and selects the newest version.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChecksumValidator;

impl Validator for ChecksumValidator {
    fn validate(&self, key: &[u8], value: &[u8], _now: Time) -> Result<(), Invalid> {
        if value.len() < HEADER_LEN || value[8..HEADER_LEN] != checksum(key, value) {
            return Err(Invalid::Value("its checksum is missing or wrong"));
        }
        Ok(())
    }

    fn select(&self, _key: &[u8], values: &[&[u8]], _now: Time) -> usize {
        // Prefer the first of equal versions. `max_by_key` returns the last, hence `rev`.
        values
            .iter()
            .enumerate()
            .rev()
            .max_by_key(|(_, value)| version(value))
            .map_or(0, |(i, _)| i)
    }
}

#[cfg(test)]
mod tests {
    use peerglass_kad::validator::Validators;

    use super::*;

    #[test]
    fn a_value_is_valid_only_unchanged_and_under_its_own_key() {
        let validators = Validators::none().with(NAMESPACE, ChecksumValidator);
        let one = name(5, Size(100), 0).unwrap();
        let other = name(5, Size(100), 1).unwrap();
        let valid = value(&one, Time::from_secs(7), Size(100));
        assert_eq!(
            (valid.len(), version(&valid)),
            (100, Some(Time::from_secs(7)))
        );
        assert_eq!(validators.validate(one.bytes(), &valid, Time::ZERO), Ok(()));
        assert!(
            validators
                .validate(other.bytes(), &valid, Time::ZERO)
                .is_err()
        );
        for bit in 0..800 {
            let mut corrupted = valid.clone();
            corrupted[bit / 8] ^= 1 << (bit % 8);
            assert!(
                validators
                    .validate(one.bytes(), &corrupted, Time::ZERO)
                    .is_err(),
                "bit {bit}"
            );
        }
        assert!(
            validators
                .validate(one.bytes(), &valid[..HEADER_LEN - 1], Time::ZERO)
                .is_err()
        );
    }

    #[test]
    fn the_newer_version_is_preferred() {
        let validators = Validators::none().with(NAMESPACE, ChecksumValidator);
        let name = name(5, Size(16), 0).unwrap();
        let [old, new] = [1, 300].map(|secs| value(&name, Time::from_secs(secs), Size(16)));
        assert!(validators.prefers(name.bytes(), &new, &old, Time::ZERO));
        assert!(!validators.prefers(name.bytes(), &old, &new, Time::ZERO));
        assert!(!validators.prefers(name.bytes(), &new, &new, Time::ZERO));
    }
}
