//! [`Watch`]: a recorder that checks invariants against the records and the state of a run.

use core::time::Duration;

use peerglass_core::{Protocol, Time};
use peerglass_record::{Capture, Record, Recorder};

use super::{Breach, Invariant, View, Violation};
use crate::{Host, Simulation};

/// A recorder that wraps another and checks invariants. It forwards no records after the first
/// violation, so the output ends where the violation was detected.
pub struct Watch<P: Protocol, H, R> {
    inner: R,
    /// The minimum capture level that invariants need.
    min_capture: Capture,
    /// Whether the inner recorder wants records.
    forwards: bool,
    invariants: Vec<Box<dyn Invariant<P, H>>>,
    /// The interval between periodic state checks, if any.
    every: Option<Duration>,
    /// Whether an invariant needs a state check after every event.
    is_eager: bool,
    /// The time of the next state check.
    next: Time,
    seed: u64,
    /// The number of the last record.
    last: Option<u64>,
    violation: Option<Violation>,
}

impl<P: Protocol, H, R: Recorder> Watch<P, H, R> {
    /// Wraps `inner`, with no invariants yet. Pass [`Off`](peerglass_record::Off) to check a run
    /// without recording it.
    #[must_use]
    pub fn new(inner: R) -> Self {
        let forwards = inner.wants() != Capture::Off;
        Self {
            inner,
            // All records, without their contents.
            min_capture: Capture::Summary,
            forwards,
            invariants: Vec::new(),
            every: None,
            is_eager: false,
            next: Time::MAX,
            seed: 0,
            last: None,
            violation: None,
        }
    }

    /// Wraps `inner` for a run without invariants, at no extra cost. Runs with and without
    /// invariants then have the same type, so the engine is compiled once.
    #[must_use]
    pub fn under_no_law(inner: R) -> Self {
        Self {
            min_capture: Capture::Off,
            ..Self::new(inner)
        }
    }

    /// Adds an invariant, and returns the watch.
    #[must_use]
    pub fn with(mut self, invariant: impl Invariant<P, H> + 'static) -> Self {
        self.add(Box::new(invariant));
        self
    }

    /// Adds an invariant. Call it before the run starts, because an invariant must see every
    /// record.
    pub fn add(&mut self, invariant: Box<dyn Invariant<P, H>>) {
        self.is_eager |= invariant.looks_after_every_event();
        self.invariants.push(invariant);
    }

    /// Sets the interval between state checks. By default, the state is checked only at the end.
    #[must_use]
    pub fn every(mut self, interval: Duration) -> Self {
        self.every = Some(interval.max(Duration::from_nanos(1)));
        self.next = Time::ZERO + self.every.unwrap_or_default();
        self
    }

    /// Returns the first violation, if any.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Returns the inner recorder.
    #[must_use]
    pub fn inner(&self) -> &R {
        &self.inner
    }

    /// Consumes the watch and returns the inner recorder.
    #[must_use]
    pub fn into_inner(self) -> R {
        self.inner
    }

    /// Runs `check` on each invariant, and stores the first violation.
    fn check_all(
        &mut self,
        time: Time,
        at_look: bool,
        mut check: impl FnMut(&mut dyn Invariant<P, H>) -> Result<(), Breach>,
    ) {
        let violated = self.invariants.iter_mut().find_map(|invariant| {
            check(&mut **invariant)
                .err()
                .map(|breach| (invariant.name(), invariant.says(), breach))
        });
        self.violation = violated.map(
            |(
                invariant,
                says,
                Breach {
                    peer,
                    expected,
                    found,
                },
            )| Violation {
                law: invariant,
                says,
                seed: self.seed,
                time,
                record: self.last,
                at_look,
                peer,
                expected,
                found,
            },
        );
    }
}

impl<P: Protocol, H, R: Recorder> Recorder for Watch<P, H, R> {
    fn wants(&self) -> Capture {
        self.inner.wants().with(self.min_capture)
    }

    fn record(&mut self, record: &Record) {
        if self.violation.is_some() {
            return;
        }
        self.last = Some(record.seq);
        if !self.invariants.is_empty() {
            self.check_all(record.time, false, |invariant| invariant.on_record(record));
        }
        if self.forwards {
            self.inner.record(record);
        }
    }

    fn error(&self) -> Option<&std::io::Error> {
        self.inner.error()
    }

    fn finish(&mut self) -> std::io::Result<()> {
        self.inner.finish()
    }
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, Watch<P, H, R>> {
    /// Runs up to and including `time` like [`Simulation::run_until`], but stops after the event
    /// that violates an invariant. Returns the violation, if any. After one, further calls do
    /// nothing.
    pub fn run_watched(&mut self, time: Time) -> Option<&Violation> {
        while self.step_watched(time) {}
        self.log.recorder.violation()
    }

    /// Runs the state checks that are due, then the next event. Returns false after a violation, or
    /// if there is no event up to and including `limit`, in which case the clock advances to
    /// `limit`.
    pub(crate) fn step_watched(&mut self, limit: Time) -> bool {
        self.log.recorder.seed = self.world.seed;
        while self.log.recorder.violation.is_none() {
            let next_check = self.log.recorder.next;
            let until = next_check.min(limit);
            if self.step_until(until) {
                if self.log.recorder.is_eager {
                    self.check_state(false);
                }
                return true;
            }
            self.set_now(self.now.max(until));
            if next_check <= until {
                self.log.recorder.next =
                    next_check + self.log.recorder.every.unwrap_or(Duration::MAX);
                self.check_state(false);
            }
            if until >= limit {
                break;
            }
        }
        false
    }

    /// Executes the rules, joins, faults and commands that are scheduled for this instant, ahead of
    /// its messages and timers. Invariants see them as one event.
    pub(crate) fn carry_out_watched(&mut self) {
        self.log.recorder.seed = self.world.seed;
        self.execute_requests();
        if self.log.recorder.is_eager {
            self.check_state(false);
        }
    }

    /// Applies an intervention, such as dropping a message in flight. Invariants see it as one
    /// event. Returns false if its message, timer or partition does not exist.
    pub(crate) fn intervene_watched(
        &mut self,
        intervention: crate::intervene::Intervention,
    ) -> bool {
        self.log.recorder.seed = self.world.seed;
        let is_done = self.intervene(intervention);
        if is_done && self.log.recorder.is_eager {
            self.check_state(false);
        }
        is_done
    }

    /// Runs the final state check. Returns the first violation of the run, if any.
    pub fn end_watched(&mut self) -> Option<&Violation> {
        self.log.recorder.seed = self.world.seed;
        self.check_state(true);
        self.log.recorder.violation()
    }

    fn check_state(&mut self, end: bool) {
        let Simulation {
            world,
            shards,
            log,
            now,
            sequence,
            rules,
            ..
        } = self;
        if log.recorder.violation.is_none() {
            let view = View {
                world,
                shards,
                now: *now,
                peers: world.peers,
                sequence: *sequence,
                rules: *rules,
                end,
            };
            log.recorder
                .check_all(*now, true, |invariant| invariant.on_look(&view));
        }
    }
}
