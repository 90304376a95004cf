//! Tools for testing applications and transports. `docs/testing.md` is the manual.
//!
//! | to | use |
//! |---|---|
//! | simulate a network | [`World`](crate::World), with [`for_each_seed`] |
//! | wait for a condition | [`assert_eventually`] |
//! | measure throughput and latency | [`Load`] |
//! | see what a peer sends, or make its transport fail | [`MockTransport`] |
//! | check a custom transport | [`Conformance`] |
//!
//! ```
//! use std::time::Duration;
//! use peerglass_net::World;
//! use peerglass_net::testing::{Load, assert_eventually, for_each_seed};
//!
//! for_each_seed(|seed| {
//!     let mut world = World::new(seed);
//!     let (alice, _bob) = (world.open("alice"), world.open("bob"));
//!     let bob = world.introduce("alice", "bob").key;
//!     let is_online = async || alice.people().await.unwrap()[0].is_here;
//!     world.run(assert_eventually(&alice, Duration::from_secs(5), is_online)).unwrap();
//!     let measured = world.run(Load::new(20).run(&alice, bob)).unwrap().unwrap();
//!     assert!(measured.latency(0.5) < Duration::from_millis(100));
//! });
//! ```

pub(crate) mod conformance;
mod load;
mod mock;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::time::Duration;

use peerglass_core::internal::backoff;

pub use peerglass_trace::replay::{Replay, Selection};

pub use self::conformance::{Conformance, Rule, Violation};
pub use self::load::{Load, LoadError, Measurement};
pub use self::mock::MockTransport;
use crate::Net;
pub use crate::world::{NoReplay, Packet, Packets};

// A released name.
pub use MockTransport as MockCarrier;

const SEED_VARIABLE: &str = "PEERGLASS_WORLD_SEED";

/// Runs `test` with the seed 0, or with those in the variable `PEERGLASS_WORLD_SEED`: one, such as
/// `7`, or a range, such as `0..100`.
///
/// # Panics
///
/// If the variable is invalid, or if `test` panics. The failing seed is printed first.
pub fn for_each_seed(mut test: impl FnMut(u64)) {
    let text = std::env::var(SEED_VARIABLE).unwrap_or_else(|_| "0".to_owned());
    let Some(seeds) = parse_seeds(&text) else {
        panic!("{SEED_VARIABLE} is {text:?}: give a seed such as 7, or a range such as 0..100");
    };
    for seed in seeds {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| test(seed))) {
            eprintln!("to repeat this run, set {SEED_VARIABLE}={seed}");
            resume_unwind(panic);
        }
    }
}

/// Refuses an empty range, with which a test would pass without running.
fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (first, end): (u64, u64) = match text.split_once("..") {
        Some((first, end)) => (first.parse().ok()?, end.parse().ok()?),
        None => {
            let seed: u64 = text.parse().ok()?;
            (seed, seed.checked_add(1)?)
        }
    };
    (first < end).then_some(first..end)
}

/// Waits until `condition` is true. Time is that of `net`, so it is virtual in a world.
///
/// The condition is checked at once, and then at growing intervals of up to a hundredth of
/// `timeout`.
///
/// # Panics
///
/// If the condition has not been true after `timeout`, or `net` has stopped.
#[track_caller]
pub fn assert_eventually(
    net: &Net,
    timeout: Duration,
    mut condition: impl AsyncFnMut() -> bool,
) -> impl Future<Output = ()> {
    const FIRST_INTERVAL: Duration = Duration::from_millis(1);
    let caller = Location::caller();
    let wait = async move {
        let mut interval = FIRST_INTERVAL;
        while !condition().await {
            assert!(net.now().await.is_ok(), "{caller}: {}", net.stopped());
            net.sleep(interval).await;
            interval = backoff::delay(interval, 1, timeout / 100).max(FIRST_INTERVAL);
        }
    };
    async move {
        let is_met = net.timeout(timeout, wait).await.is_ok();
        assert!(
            is_met,
            "{caller}: the condition was not met within {timeout:?}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_number_or_a_range_that_is_not_empty() {
        assert_eq!(parse_seeds("7"), Some(7..8));
        assert_eq!(parse_seeds("3..5"), Some(3..5));
        for invalid in ["", "x", "5..5", "5..", "-1"] {
            assert_eq!(parse_seeds(invalid), None, "{invalid}");
        }
    }
}
