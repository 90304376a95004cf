//! Values that scenarios put into the DHT, and the rule that tells right ones from wrong ones.
//!
//! Anybody can send anything under any key, so a DHT takes only what the rule of a namespace allows
//! ([`peerglass_kad::validator`]). Values of scenarios stand in a namespace of their own whose rule
//! is that of IPNS on the real network: an author replaces a value by a newer *version*, the newest
//! wins, and nobody else can make one, because it is sealed.
//!
//! ```text
//!   key      /lab/ITEMS/BYTES/NUMBER        the NUMBER-th of so many items of so many bytes
//!            /lab/key/KEY                   a key that a caller has chosen
//!   value    │ version, 8 bytes │ seal, 8 bytes │ filling … │
//! ```
//!
//! The version is the moment at which it was put, in nanoseconds of the run: who puts later has the
//! newer one, whoever it is. The seal is a digest of key, version and filling. It stands for a
//! signature: anybody could compute it, but the liars of a simulation do not, they flip bits
//! ([`crate::scenario::Lie::Values`]).

use peerglass_core::{Key, Time};
use peerglass_kad::Name;
use peerglass_kad::validator::{Invalid, Validator};

use crate::units::Size;

/// The namespace.
pub(crate) const NAMESPACE: &str = "lab";
/// What version and seal take: no value is shorter.
pub(crate) const HEAD: usize = 16;
/// The most bytes that a caller can put. Version and seal come on top.
pub(crate) const LARGEST: usize = 64 << 10;

/// Under which name the `number`-th of so many items of `size` is put.
pub(crate) fn name(items: u32, size: Size, number: usize) -> Option<Name> {
    Name::new(format!("/{NAMESPACE}/{items}/{}/{number}", size.0).as_bytes())
}

/// The value that is put under `name` at `at`.
pub(crate) fn value(name: &Name, at: Time, size: Size) -> Vec<u8> {
    sealed(name.bytes(), at, &filling(size))
}

/// Returns the bytes that make a sealed value `size` long.
pub(crate) fn filling(size: Size) -> Vec<u8> {
    vec![0; (size.0 as usize).saturating_sub(HEAD)]
}

/// Returns `bytes` as the value that is put under `key` at `at`.
pub(crate) fn sealed(key: &[u8], at: Time, bytes: &[u8]) -> Vec<u8> {
    let mut value = [&at.as_nanos().to_be_bytes()[..], &[0; 8], bytes].concat();
    let seal = seal(key, &value);
    value[8..HEAD].copy_from_slice(&seal);
    value
}

/// Returns the version of a value, and the bytes that were sealed in it.
pub(crate) fn open(value: &[u8]) -> Option<(Time, Vec<u8>)> {
    Some((version(value)?, value.get(HEAD..)?.to_vec()))
}

/// When this value was put, if it is one.
pub(crate) fn version(value: &[u8]) -> Option<Time> {
    value
        .first_chunk()
        .map(|version| Time::from_nanos(u64::from_be_bytes(*version)))
}

/// A digest of everything but the seal itself.
fn seal(key: &[u8], value: &[u8]) -> [u8; 8] {
    let sealed = [key, &value[..8], &value[HEAD..]].concat();
    Key::of(&sealed).high().to_be_bytes()
}

/// The rule of the namespace.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sealed;

impl Validator for Sealed {
    fn validate(&self, key: &[u8], value: &[u8], _now: Time) -> Result<(), Invalid> {
        if value.len() < HEAD || value[8..HEAD] != seal(key, value) {
            return Err(Invalid::Value("its seal is broken"));
        }
        Ok(())
    }

    fn select(&self, _key: &[u8], values: &[&[u8]], _now: Time) -> usize {
        // Of equals the first: `max_by_key` takes the last, hence the reversal.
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
    fn a_value_stands_under_its_own_key_and_with_no_bit_changed() {
        let validators = Validators::none().with(NAMESPACE, Sealed);
        let (one, other) = (
            name(5, Size(100), 0).unwrap(),
            name(5, Size(100), 1).unwrap(),
        );
        let sound = value(&one, Time::from_secs(7), Size(100));
        assert_eq!(
            (sound.len(), version(&sound)),
            (100, Some(Time::from_secs(7)))
        );
        assert_eq!(validators.validate(one.bytes(), &sound, Time::ZERO), Ok(()));
        assert!(
            validators
                .validate(other.bytes(), &sound, Time::ZERO)
                .is_err()
        );
        for bit in 0..800 {
            let mut bent = sound.clone();
            bent[bit / 8] ^= 1 << (bit % 8);
            assert!(
                validators.validate(one.bytes(), &bent, Time::ZERO).is_err(),
                "bit {bit}"
            );
        }
        assert!(
            validators
                .validate(one.bytes(), &sound[..HEAD - 1], Time::ZERO)
                .is_err()
        );
    }

    #[test]
    fn what_was_put_later_is_preferred() {
        let validators = Validators::none().with(NAMESPACE, Sealed);
        let name = name(5, Size(16), 0).unwrap();
        let [old, new] = [1, 300].map(|secs| value(&name, Time::from_secs(secs), Size(16)));
        assert!(validators.prefers(name.bytes(), &new, &old, Time::ZERO));
        assert!(!validators.prefers(name.bytes(), &old, &new, Time::ZERO));
        assert!(!validators.prefers(name.bytes(), &new, &new, Time::ZERO));
    }
}
