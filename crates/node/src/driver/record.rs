//! [`Log`]: the same records, in the same order and with the same causes, as the simulator writes.
//!
//! An input's record names its cause as far as this node knows it: for a timer the input that set
//! it, for a response the request. External inputs have no cause here. Totals are counted even when
//! recording is off.

use std::{fmt, io};

use peerglass_core::{Describe, Peer, Time, Told};
use peerglass_trace::{
    Capture, Cause, Described, DropCause, Journal, Recorder, Totals, What, Words,
};
use tokio::sync::mpsc;

use super::clock::Clock;
use super::watchers::{Recorders, Watched};
use crate::options::BoxedRecorder;
use crate::status::RecordingStatus;
use crate::streams::link::OnWire;

/// A message that was recorded as sent, and may still be dropped.
pub(crate) struct Sent {
    pub(crate) to: Peer,
    pub(crate) cause: Cause,
    message: Described,
    bytes: u64,
}

pub(crate) struct Log {
    clock: Clock,
    me: Peer,
    journal: Journal<Recorders>,
    totals: Totals,
    /// Set once the recorder's failure has been reported.
    has_reported_failure: bool,
}

impl Log {
    pub(crate) fn new(recorder: BoxedRecorder, me: Peer) -> Self {
        Self {
            clock: Clock::start(),
            me,
            journal: Journal::new(Recorders::new(recorder)),
            totals: Totals::new(),
            has_reported_failure: false,
        }
    }

    pub(crate) fn clock(&self) -> Clock {
        self.clock
    }

    pub(crate) fn now(&self) -> Time {
        self.clock.now()
    }

    /// Returns whether the steps of operations are recorded.
    pub(crate) fn watches_steps(&self) -> bool {
        self.journal.watches_steps()
    }

    /// Returns whether the wire bytes of messages are recorded.
    pub(crate) fn watches_wire(&self) -> bool {
        self.journal.watches_wire()
    }

    /// Writes a record, and returns it as a cause for later ones. `what` builds its content with a
    /// formatter (`Words`), and is not called when recording is off.
    pub(crate) fn note(&mut self, cause: Cause, what: impl FnOnce(&mut Words) -> What) -> Cause {
        self.note_at(self.now(), cause, what)
    }

    pub(crate) fn fault(&mut self, name: &'static str, detail: fmt::Arguments<'_>) -> Cause {
        self.note(Cause::NONE, |_| What::Fault {
            name,
            detail: detail.to_string().into(),
        })
    }

    pub(crate) fn note_at(
        &mut self,
        time: Time,
        cause: Cause,
        what: impl FnOnce(&mut Words) -> What,
    ) -> Cause {
        self.journal.note(time, self.me, cause, what)
    }

    /// Records a step of an algorithm.
    pub(crate) fn step(&mut self, time: Time, cause: Cause, step: &mut Told) {
        self.journal.note_step(time, self.me, cause, step);
    }

    pub(crate) fn timer(&mut self, time: Time, cause: Cause, timer: &impl Describe) -> Cause {
        self.journal.note_traffic(time, self.me, cause, |words| {
            What::Timer(words.describe(timer))
        })
    }

    pub(crate) fn sent(
        &mut self,
        time: Time,
        cause: Cause,
        to: Peer,
        message: &impl Describe,
        wire: OnWire,
    ) -> Sent {
        let kind = self.totals.kind(message.name());
        let bytes = wire.bytes;
        self.totals.sent(kind, bytes);
        let cause = self.journal.note_traffic(time, self.me, cause, |words| {
            let mut message = words.describe(message);
            message.wire = wire.kept;
            What::Sent { to, bytes, message }
        });
        Sent {
            to,
            cause,
            message: Described::name_of(message),
            bytes,
        }
    }

    pub(crate) fn received(
        &mut self,
        time: Time,
        cause: Cause,
        from: Peer,
        message: &impl Describe,
        wire: OnWire,
    ) -> Cause {
        let kind = self.totals.kind(message.name());
        self.totals.delivered(kind, wire.bytes);
        // Unlike in the simulator, the sender's record is on another node, so include the fields.
        self.journal
            .note_traffic(time, self.me, cause, |words| What::Received {
                from,
                bytes: wire.bytes,
                message: Described {
                    wire: wire.kept,
                    ..words.describe(message)
                },
            })
    }

    pub(crate) fn dropped(&mut self, time: Time, sent: Sent, why: DropCause) {
        let kind = self.totals.kind(sent.message.name);
        self.totals.dropped(kind, why);
        self.journal
            .note_traffic(time, self.me, sent.cause, |_| What::Dropped {
                to: sent.to,
                message: sent.message,
                bytes: sent.bytes,
                why,
            });
    }

    pub(crate) fn command(&mut self, time: Time, cause: Cause, command: &impl Describe) -> Cause {
        self.note_at(time, cause, |words| What::Command(words.describe(command)))
    }

    pub(crate) fn event(&mut self, time: Time, cause: Cause, event: &impl Describe) -> Cause {
        self.totals.event(event.name());
        self.note_at(time, cause, |words| What::Event(words.describe(event)))
    }

    /// Adds a watcher ([`Recorders::watch`]).
    pub(crate) fn watch(&mut self, wants: Capture) -> Option<mpsc::Receiver<Watched>> {
        let watching = self.journal.recorder.watch(wants);
        // The journal must read the capture level again.
        self.journal.ask_again();
        watching
    }

    /// Stops building records for watchers that have disconnected.
    pub(crate) fn clean_up(&mut self) {
        if self.journal.recorder.remove_closed() {
            self.journal.ask_again();
        }
    }

    /// Returns the error that ended the recording, only once.
    pub(crate) fn take_failure(&mut self) -> Option<String> {
        let why = self
            .journal
            .recorder
            .error()
            .filter(|_| !self.has_reported_failure)?
            .to_string();
        self.has_reported_failure = true;
        Some(why)
    }

    /// Returns the status of the recording.
    pub(crate) fn recording(&self) -> RecordingStatus {
        let recorders = &self.journal.recorder;
        RecordingStatus {
            records: self.journal.records(),
            watchers: recorders.watchers(),
            lost_to_watchers: recorders.lost(),
            error: recorders.error().map(ToString::to_string),
        }
    }

    pub(crate) fn totals(&self) -> &Totals {
        &self.totals
    }

    /// Flushes the recorder. Returns the first write error, if any.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.journal.finish()
    }
}
