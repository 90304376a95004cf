//! A run whose records also feed the metrics of [`crate::watch`].

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use peerglass_core::Time;
use peerglass_sim::{Panic, Stats, Violation};
use peerglass_trace::{Capture, Record, Recorder, Totals};

use crate::interface::{Controls, Runner};
use crate::outcomes::Outcomes;
use crate::summary::Findings;
use crate::watch::{Counts, WatchSpec};

/// A recorder that counts every record, and forwards to `inner` the part that it requested.
struct Counting {
    counts: Rc<RefCell<Counts>>,
    inner: Box<dyn Recorder>,
    /// The capture level of `inner`.
    inner_capture: Capture,
    wants: Capture,
}

impl Recorder for Counting {
    fn wants(&self) -> Capture {
        self.wants
    }

    fn record(&mut self, record: &Record) {
        self.counts.borrow_mut().observe(record);
        if self.inner_capture == self.wants {
            self.inner.record(record);
        } else if let Some(record) = self.inner_capture.of(record) {
            self.inner.record(&record);
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.inner.error()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.inner.finish()
    }
}

/// Calls `start` with a counting recorder, and returns a run that reports the `[watch]` metrics.
pub(super) fn run<E>(
    spec: WatchSpec,
    inner: Box<dyn Recorder>,
    start: impl FnOnce(Box<dyn Recorder>) -> Result<Box<dyn Runner>, E>,
) -> Result<Box<dyn Runner>, E> {
    let counts = Counts::new(spec);
    let inner_capture = inner.wants();
    let wants = counts.wants().with(inner_capture);
    let counts = Rc::new(RefCell::new(counts));
    let run = start(Box::new(Counting {
        counts: Rc::clone(&counts),
        inner,
        inner_capture,
        wants,
    }))?;
    Ok(Box::new(WatchedRun { run, counts }))
}

/// A run whose findings include the `[watch]` metrics.
struct WatchedRun {
    run: Box<dyn Runner>,
    counts: Rc<RefCell<Counts>>,
}

impl Runner for WatchedRun {
    fn run(&mut self, threads: usize, progress: &mut dyn FnMut(Time) -> bool) -> Option<Violation> {
        self.run.run(threads, progress)
    }

    fn findings(&self) -> Findings {
        self.run.findings().with(self.counts.borrow().report())
    }

    fn outcomes(&self) -> Option<Outcomes> {
        self.run.outcomes()
    }

    fn now(&self) -> Time {
        self.run.now()
    }

    fn stats(&self) -> Stats {
        self.run.stats()
    }

    fn totals(&self) -> Totals {
        self.run.totals()
    }

    fn panics(&self) -> Vec<Panic> {
        self.run.panics()
    }

    fn is_recorded(&self) -> bool {
        self.run.is_recorded()
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        self.run.finish()
    }

    fn controls(&mut self) -> Option<&mut dyn Controls> {
        self.run.controls()
    }
}
