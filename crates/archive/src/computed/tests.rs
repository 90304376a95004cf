use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use peerglass_core::{Peer, Time};
use peerglass_trace::{Capture, Record, Recorder, RunHeader, What};

use super::{Segment, Source};
use crate::Run;

const SEGMENTS: u64 = 100;
const BUDGET: u64 = 400_000;

/// Yields one record a segment. Only record 50 is of kind `down`.
#[derive(Clone, Default)]
struct Counter {
    next: u64,
    has_checkpoints: bool,
    computed: Arc<AtomicU64>,
    peer: Arc<AtomicU64>,
}

impl Source for Counter {
    fn advance(&mut self, mut segment: Segment) -> Result<Segment, String> {
        segment.record(&Record {
            seq: self.next,
            time: Time::from_nanos(self.next / 2),
            peer: Peer(self.peer.load(Relaxed) as u32),
            cause: None,
            what: match self.next {
                50 => What::Down { why: "left".into() },
                _ => What::Up,
            },
        });
        self.next += 1;
        self.computed.fetch_add(1, Relaxed);
        Ok(segment)
    }

    fn is_over(&self) -> bool {
        self.next == SEGMENTS
    }

    fn checkpoint(&self) -> Option<Box<dyn Source>> {
        self.has_checkpoints.then(|| Box::new(self.clone()) as _)
    }

    fn memory(&self) -> u64 {
        8_000
    }
}

impl Counter {
    fn open(&self) -> Run {
        let this = self.clone();
        let start = Box::new(move || Ok(Box::new(this.clone()) as _));
        Run::computed(RunHeader::sim("", 1), Capture::Full, start, BUDGET, || {
            false
        })
    }

    /// Returns how many records pass, and how many segments were computed for that.
    fn query(&self, run: &Run, filter: &str) -> (u64, u64) {
        let passed = run.count(&filter.parse().unwrap()).unwrap();
        assert!(run.memory() <= BUDGET);
        (passed, self.computed.swap(0, Relaxed))
    }
}

#[test]
fn the_first_pass_goes_only_one_segment_further_than_a_query_needs() {
    let source = Counter::default();
    let run = source.open();
    assert_eq!(source.query(&run, "seq == 2"), (1, 4));
    assert_eq!(source.query(&run, "time <= 2ns"), (6, 4));
    assert_eq!(run.known_len(), None);
    assert_eq!(run.count_all().unwrap(), SEGMENTS);
}

#[test]
fn an_evicted_segment_is_computed_from_the_nearest_checkpoint_or_the_start() {
    for (has_checkpoints, cost) in [(true, 2..=9), (false, 52..=52)] {
        let source = Counter {
            has_checkpoints,
            ..Counter::default()
        };
        let run = source.open();
        for _ in 0..2 {
            assert_eq!(source.query(&run, "seq >= 0"), (SEGMENTS, SEGMENTS));
        }
        let (passed, computed) = source.query(&run, "kind == down");
        assert!(passed == 1 && cost.contains(&computed), "{computed}");
        assert_eq!(source.query(&run, "seq == 50"), (1, 0));
    }
}

#[test]
fn a_segment_that_differs_from_its_first_computation_is_refused() {
    let source = Counter::default();
    let run = source.open();
    run.count_all().unwrap();
    source.peer.store(1, Relaxed);
    let error = run.rows(None).next().unwrap().unwrap_err().to_string();
    assert!(error.starts_with("the records differ"), "{error}");
}
