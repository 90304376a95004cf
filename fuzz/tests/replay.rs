//! Replays the committed corpus through every decoder, on any machine: each input as it is, with
//! every cut, every flipped bit, and every byte at its extremes. The default tier samples the
//! positions in all but short inputs. Seeded random mutations reach inputs further from the corpus.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::path::{Path, PathBuf};

use peerglass_core::Rng;
use peerglass_fuzz::TARGETS;
use peerglass_fuzz::allocator::LimitedAllocator;
use test_support::{seeds, sized};

#[global_allocator]
static ALLOCATOR: LimitedAllocator = LimitedAllocator;

fn corpus() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus")
}

/// The inputs of a target, in the order of their names.
fn inputs(target: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(corpus().join(target))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    files
        .into_iter()
        .map(|file| (file.clone(), std::fs::read(file).unwrap()))
        .collect()
}

/// `bytes` and everything near it.
fn around(bytes: &[u8], mut feed: impl FnMut(&[u8])) {
    feed(bytes);
    // Longer inputs are mutated at intervals only, so that the whole corpus takes seconds.
    let dense = sized(16, 512);
    for at in (0..bytes.len()).step_by(1 + bytes.len() / dense) {
        feed(&bytes[..at]);
        let mut changed = bytes.to_vec();
        for value in (0..8)
            .map(|bit| bytes[at] ^ 1 << bit)
            .chain([0x00, 0x7f, 0x80, 0xff])
        {
            changed[at] = value;
            feed(&changed);
        }
    }
}

/// Values at the limits of integers, of varints and of decimal numbers.
const BOUNDARIES: &[&[u8]] = &[
    &[0x00],
    &[0x7f],
    &[0x80],
    &[0xff],
    &[0xff; 2],
    &[0x00; 4],
    &[0xff; 4],
    &[0xff; 8],
    b"\x7f\xff\xff\xff",
    b"\xff\xff\xff\x7f",
    b"\xff\xff\xff\xff\x0f",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"0",
    b"-1",
    b"4294967296",
    b"18446744073709551615",
    b"1e999",
];

/// Returns an input of `corpus` after one to eight random changes.
fn mutated(corpus: &[(PathBuf, Vec<u8>)], rng: &mut Rng) -> Vec<u8> {
    let mut bytes = rng.pick(corpus).unwrap().1.clone();
    for _ in 0..1_u32 << rng.below(4) {
        let at = rng.index(bytes.len() + 1);
        let length = 1 + rng.index(8);
        let boundary: &[u8] = BOUNDARIES[rng.index(BOUNDARIES.len())];
        let (removed, inserted): (usize, Vec<u8>) = match rng.below(8) {
            0..3 if at < bytes.len() => (1, vec![bytes[at] ^ (1_u8 << rng.below(8))]),
            3 => (0, rng.bits().to_le_bytes()[..length].to_vec()),
            4 => (length, Vec::new()),
            5 => (boundary.len(), boundary.to_vec()),
            6 => (1, boundary.to_vec()),
            _ => {
                let other = &rng.pick(corpus).unwrap().1;
                let tail = &other[rng.index(other.len() + 1)..];
                let piece = &tail[..rng.index(tail.len() + 1)];
                (rng.index(bytes.len() + 1), piece.to_vec())
            }
        };
        let end = bytes.len().min(at + removed);
        bytes.splice(at..end, inserted);
    }
    bytes
}

#[test]
fn every_target_has_a_corpus_and_every_corpus_a_target() {
    let mut folders: Vec<String> = std::fs::read_dir(corpus())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    folders.sort();
    assert_eq!(
        folders,
        TARGETS.iter().map(|(name, _)| *name).collect::<Vec<_>>(),
        "rows of TARGETS, in order, and folders of corpus/ differ"
    );
    for (name, _) in TARGETS {
        assert!(
            !inputs(name).is_empty(),
            "corpus/{name} is empty: put a few honest inputs there"
        );
    }
}

#[test]
fn decoders_hold_against_the_corpus_and_everything_near_it() {
    for (name, feed) in TARGETS {
        for (file, bytes) in inputs(name) {
            around(&bytes, |input| {
                let held = std::panic::catch_unwind(|| feed(input));
                assert!(
                    held.is_ok(),
                    "{name} broke on an input near {}: {}",
                    file.display(),
                    data_encoding::HEXLOWER.encode(input)
                );
            });
        }
    }
}

#[test]
fn decoders_hold_against_random_mutations_of_the_corpus() {
    for (name, feed) in TARGETS {
        let corpus = inputs(name);
        for seed in seeds(0..sized(250, 1000)) {
            let input = mutated(&corpus, &mut Rng::new(seed));
            let held = std::panic::catch_unwind(|| feed(&input));
            assert!(
                held.is_ok(),
                "{name} broke with seed {seed} on {}",
                data_encoding::HEXLOWER.encode(&input)
            );
        }
    }
}

#[test]
fn memory_on_a_strangers_word_is_refused() {
    let mut claimed = Vec::<u8>::new();
    assert!(
        claimed
            .try_reserve_exact(peerglass_fuzz::allocator::MAX_ALLOCATION + 1)
            .is_err()
    );
    assert!(claimed.try_reserve_exact(1 << 20).is_ok());
}
