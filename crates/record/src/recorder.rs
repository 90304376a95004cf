//! [`Recorder`]: the sink for records, and the recorders that need no format.
//!
//! A driver calls [`Recorder::wants`] once, when the run starts, and builds only the requested
//! records: with [`Capture::Off`], none at all. A recorder that fails (on a full disk, for example)
//! keeps its first error, drops later records, and reports the error through [`Recorder::error`]
//! and [`Recorder::finish`]. The driver decides whether the run continues. No record is lost
//! silently.

use std::io;

use crate::reserved::corrected;
use crate::{Record, What};

/// The level of detail that a recorder captures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Capture {
    /// Records nothing.
    #[default]
    Off,
    /// Records commands, events, the steps of operations, and state changes of peers and links, but
    /// no messages or timers.
    Operations,
    /// Records everything except steps, without contents.
    Summary,
    /// Records everything except wire bytes.
    Full,
    /// Records everything, including the wire bytes of messages.
    Wire,
}

impl Capture {
    /// Returns whether messages and timers are recorded.
    #[must_use]
    pub const fn messages(self) -> bool {
        matches!(self, Capture::Summary | Capture::Full | Capture::Wire)
    }

    /// Returns whether steps are recorded, and records include their fields.
    #[must_use]
    pub const fn contents(self) -> bool {
        matches!(self, Capture::Operations | Capture::Full | Capture::Wire)
    }

    /// Returns whether the wire bytes of messages are recorded.
    #[must_use]
    pub const fn wire(self) -> bool {
        matches!(self, Capture::Wire)
    }

    /// Returns the part of `record` that this level includes, if any. The record may have been
    /// built for a higher level.
    #[must_use]
    pub fn of(self, record: &Record) -> Option<Record> {
        let wanted = match &record.what {
            What::Sent { .. } | What::Received { .. } | What::Dropped { .. } | What::Timer(_) => {
                self.messages()
            }
            // A step that corrects the count of bytes sent is captured with the messages.
            What::Step { .. } if corrected(&record.what).is_some() => self.messages(),
            What::Step { .. } => self.contents(),
            _ => self != Capture::Off,
        };
        let mut record = wanted.then(|| record.clone())?;
        if let Some(described) = record.what.described_mut() {
            if !self.contents() {
                described.fields.clear();
            }
            if !self.wire() {
                described.wire.clear();
            }
        }
        Some(record)
    }

    /// Returns the level's name in files and on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Capture::Off => "off",
            Capture::Operations => "operations",
            Capture::Summary => "summary",
            Capture::Full => "full",
            Capture::Wire => "wire",
        }
    }

    /// Returns the lowest level that includes both levels.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        match (
            self.messages() || other.messages(),
            self.contents() || other.contents(),
        ) {
            (true, true) if self.wire() || other.wire() => Capture::Wire,
            (true, true) => Capture::Full,
            (true, false) => Capture::Summary,
            (false, true) => Capture::Operations,
            (false, false) => Capture::Off,
        }
    }
}

/// A sink that receives records in sequence order.
pub trait Recorder {
    /// Returns the capture level. The driver reads it when the run starts, and after that only
    /// through `Journal::ask_again`.
    fn wants(&self) -> Capture;

    /// Handles one record. It is borrowed, because the driver reuses its buffers for the next one.
    fn record(&mut self, record: &Record);

    /// Returns the first error, if any. Later records were discarded.
    fn error(&self) -> Option<&io::Error> {
        None
    }

    /// Flushes buffered records, and returns the first error, including an earlier one. Call it
    /// before dropping the recorder.
    fn finish(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<R: Recorder + ?Sized> Recorder for Box<R> {
    fn wants(&self) -> Capture {
        (**self).wants()
    }
    fn record(&mut self, record: &Record) {
        (**self).record(record);
    }
    fn error(&self) -> Option<&io::Error> {
        (**self).error()
    }
    fn finish(&mut self) -> io::Result<()> {
        (**self).finish()
    }
}

/// Records nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Off;

impl Recorder for Off {
    fn wants(&self) -> Capture {
        Capture::Off
    }
    fn record(&mut self, _: &Record) {}
}

/// Keeps everything in memory.
impl Recorder for Vec<Record> {
    fn wants(&self) -> Capture {
        Capture::Full
    }
    fn record(&mut self, record: &Record) {
        self.push(record.clone());
    }
}

/// Passes every record to two recorders. Both receive records at the combined capture level, except
/// that a recorder at [`Capture::Off`] receives none.
#[derive(Clone, Debug, Default)]
pub struct Tee<A, B>(pub A, pub B);

impl<A: Recorder, B: Recorder> Recorder for Tee<A, B> {
    fn wants(&self) -> Capture {
        self.0.wants().with(self.1.wants())
    }

    fn record(&mut self, record: &Record) {
        if self.0.wants() != Capture::Off {
            self.0.record(record);
        }
        if self.1.wants() != Capture::Off {
            self.1.record(record);
        }
    }

    fn error(&self) -> Option<&io::Error> {
        self.0.error().or_else(|| self.1.error())
    }

    fn finish(&mut self) -> io::Result<()> {
        // Finish both, even if the first fails.
        let first = self.0.finish();
        first.and(self.1.finish())
    }
}

/// Counts records by kind and keeps none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counting {
    capture: Capture,
    counts: [u64; What::KINDS],
}

impl Counting {
    /// Creates a counter that requests the level `capture` from the driver.
    #[must_use]
    pub fn new(capture: Capture) -> Self {
        Self {
            capture,
            counts: [0; What::KINDS],
        }
    }

    /// Returns the number of records of a kind, such as `sent`, or 0 for an unknown name.
    #[must_use]
    pub fn count(&self, kind: &str) -> u64 {
        What::NAMES
            .iter()
            .position(|name| *name == kind)
            .map_or(0, |i| self.counts[i])
    }

    /// Returns the total number of records.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }
}

impl Recorder for Counting {
    fn wants(&self) -> Capture {
        self.capture
    }
    fn record(&mut self, record: &Record) {
        self.counts[record.what.index()] += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Described;
    use peerglass_core::{Peer, Time};

    fn up(seq: u64) -> Record {
        Record {
            seq,
            time: Time::ZERO,
            peer: Peer(1),
            cause: None,
            what: What::Up,
        }
    }

    #[test]
    fn each_recorder_gets_only_its_capture_level() {
        let mut fields = peerglass_core::Fields::new();
        fields.add("id", 3u64);
        let message = Described {
            protocol: "kad",
            name: "PING",
            fields,
            wire: vec![1],
        };
        let sent = Record {
            what: What::Sent {
                to: Peer(2),
                message,
                bytes: 1,
            },
            ..up(0)
        };
        let got = |capture: Capture| {
            let what = capture.of(&sent)?.what;
            if let What::Sent { message, .. } = what {
                Some((message.fields.is_empty(), message.wire.is_empty()))
            } else {
                None
            }
        };
        assert_eq!((got(Capture::Off), got(Capture::Operations)), (None, None));
        assert_eq!(
            (
                got(Capture::Summary),
                got(Capture::Full),
                got(Capture::Wire)
            ),
            (
                Some((true, true)),
                Some((false, true)),
                Some((false, false))
            )
        );
        assert!(Capture::Operations.of(&up(0)).is_some() && Capture::Off.of(&up(0)).is_none());
    }

    struct Broken;
    impl Recorder for Broken {
        fn wants(&self) -> Capture {
            Capture::Summary
        }
        fn record(&mut self, _: &Record) {}
        fn finish(&mut self) -> io::Result<()> {
            Err(io::Error::other("full"))
        }
    }

    #[test]
    fn a_tee_wants_the_most_and_feeds_both_but_not_one_that_is_off() {
        let mut tee = Tee(Vec::new(), Counting::new(Capture::Summary));
        assert_eq!(tee.wants(), Capture::Full);
        tee.record(&up(0));
        assert_eq!((tee.0.len(), tee.1.count("up"), tee.1.total()), (1, 1, 1));

        let mut half = Tee(Counting::new(Capture::Off), Counting::new(Capture::Summary));
        half.record(&up(0));
        assert_eq!((half.0.total(), half.1.total()), (0, 1));
    }

    #[test]
    fn a_tee_reports_the_failure_of_either_side() {
        assert!(Tee(Broken, Vec::new()).finish().is_err());
        assert!(Tee(Vec::new(), Broken).finish().is_err());
        assert!(Tee(Off, Off).finish().is_ok());
    }
}
