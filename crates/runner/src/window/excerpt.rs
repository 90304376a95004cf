//! [`Excerpt`]: selects the records of a window, and numbers them without gaps.

use std::io;

use peerglass_core::{Peer, Time};
use peerglass_record::{Capture, Record, Recorder, View, What};
use peerglass_trace::filter::Look;
use peerglass_trace::internal::PARTIAL;

use super::Phases;
use super::state::{State, is_state};

/// The maximum number of records buffered before the window. Beyond it they are written although
/// they may still be superseded, which costs disk space instead of memory.
const MAX_BUFFERED: usize = 1 << 21;

pub(super) struct Excerpt {
    phases: Phases,
    inner: Box<dyn Recorder>,
    /// The buffered state from before the window. `None` once the window has begun.
    earlier: Option<State>,
    /// Whether the window is over and its end marker is written.
    has_ended: bool,
    /// The number of the next record.
    next: u64,
    /// The window's records that were kept.
    kept: Vec<KeptRange>,
}

/// A range of `len` consecutive records. The first has the sequence number `old` in the simulator,
/// and `new` in the recording.
struct KeptRange {
    old: u64,
    new: u64,
    len: u64,
}

impl Excerpt {
    pub(super) fn new(phases: Phases, inner: Box<dyn Recorder>) -> Self {
        Self {
            phases,
            inner,
            earlier: Some(State::default()),
            has_ended: false,
            next: 0,
            kept: Vec::new(),
        }
    }

    /// Returns whether `record` is kept regardless of the filter.
    fn is_needed(&self, record: &Record) -> bool {
        let is_selected = || self.phases.peers.contains(record.peer.0.into());
        is_state(record) && (!matches!(record.what, What::Event(_)) || is_selected())
    }

    /// Returns whether `record` passes the filter. A message passes if its sending or its receipt
    /// does, so that both ends are recorded.
    fn passes(&self, record: &Record) -> bool {
        let filter = &self.phases.selection;
        let view = record.view();
        let receipt = |peer| View {
            peer,
            other: Some(record.peer),
            kind: "received",
            ..view
        };
        filter.matches(&view)
            || matches!(record.what, What::Sent { to, .. } if filter.matches(&receipt(to)))
            || view.is_correction() && view.other.is_some_and(|to| filter.matches(&receipt(to)))
    }

    fn buffer(&mut self, record: &Record) {
        if let (Some(state), Some(record)) = (&mut self.earlier, self.phases.capture.of(record)) {
            state.add(record);
            if state.len() >= MAX_BUFFERED {
                self.write_state();
            }
        }
    }

    /// Writes the buffered state, and the end marker if `time` is past the window. `time` must not
    /// be before the window.
    fn catch_up(&mut self, time: Time) {
        if self.earlier.is_some() {
            self.write_state();
            self.earlier = None;
        }
        if time > self.phases.end && !self.has_ended {
            self.has_ended = true;
            self.mark(self.phases.end);
        }
    }

    fn write_state(&mut self) {
        // The marker is not written in `new`: the first record replaces an earlier run in the
        // directory, and at that point this run may still fail to start.
        if self.next == 0 {
            self.mark(Time::ZERO);
        }
        for record in self.earlier.as_mut().map(State::take).into_iter().flatten() {
            self.write(record.time, record.peer, None, record.what);
        }
    }

    /// Writes a record that marks the run as partial.
    fn mark(&mut self, time: Time) {
        let name = PARTIAL;
        let detail = self.phases.selection.to_string().into();
        self.write(time, Peer(0), None, What::Fault { name, detail });
    }

    fn keep(&mut self, record: &Record, cause: Option<u64>) {
        let (old, new) = (record.seq, self.next);
        match self.kept.last_mut() {
            Some(last) if (last.old + last.len, last.new + last.len) == (old, new) => last.len += 1,
            _ => self.kept.push(KeptRange { old, new, len: 1 }),
        }
        self.write(record.time, record.peer, cause, record.what.clone());
    }

    fn write(&mut self, time: Time, peer: Peer, cause: Option<u64>, what: What) {
        let seq = self.next;
        self.inner.record(&Record {
            seq,
            time,
            peer,
            cause,
            what,
        });
        self.next += 1;
    }

    fn renumbered(&self, old: u64) -> Option<u64> {
        let after = self.kept.partition_point(|range| range.old <= old);
        let range = self.kept[..after].last()?;
        let offset = old - range.old;
        (offset < range.len).then_some(range.new + offset)
    }
}

impl Recorder for Excerpt {
    fn wants(&self) -> Capture {
        self.phases.level.get()
    }

    fn record(&mut self, record: &Record) {
        if record.time < self.phases.start {
            if self.is_needed(record) {
                self.buffer(record);
            }
            return;
        }
        self.catch_up(record.time);
        let cause = record.cause.and_then(|cause| self.renumbered(cause));
        let is_outcome = match record.what {
            What::Received { .. } | What::Dropped { .. } => self.phases.capture.messages(),
            What::Fault { .. } => !self.has_ended,
            _ => false,
        };
        if (is_outcome && cause.is_some())
            || (!self.has_ended && (self.passes(record) || self.is_needed(record)))
        {
            self.keep(record, cause);
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.inner.error()
    }

    fn finish(&mut self) -> io::Result<()> {
        self.catch_up(Time::MAX);
        self.inner.finish()
    }
}
