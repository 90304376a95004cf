//! [`Journal`]: numbers records, builds the requested ones and passes them to a recorder. Both
//! drivers use it.
//!
//! The buffer for a record's contents is reused, so a recorder only borrows each record.

use std::io;

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::{Describe, Fields, Peer, Time, Told};

use crate::{Capture, Described, Record, Recorder, What};

/// A record's number plus one, so that zero can stand for none: pending events carry their cause in
/// eight bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cause(u64);

impl Cause {
    /// Nothing that was recorded.
    pub const NONE: Cause = Cause(0);

    /// Returns the number of the record.
    #[doc(hidden)]
    #[must_use]
    pub fn record(self) -> Option<u64> {
        self.0.checked_sub(1)
    }
}

/// Tells what things are, as fully as is wanted.
#[derive(Debug)]
pub struct Words {
    capture: Capture,
    /// Memory of earlier contents.
    spare: Vec<Fields>,
}

/// How many things one record describes at most; more memory is not kept.
const SPARE: usize = 2;

impl Words {
    /// `thing` with its contents, or its name alone.
    #[inline]
    pub fn describe(&mut self, thing: &impl Describe) -> Described {
        let mut described = Described {
            fields: self.spare.pop().unwrap_or_default(),
            ..Described::name_of(thing)
        };
        described.fields.clear();
        if self.capture.contents() {
            thing.fields(&mut described.fields);
        }
        described
    }

    /// `thing` in a line of text: its name and, if wanted, what it holds.
    pub fn in_words(&mut self, thing: &impl Describe) -> String {
        let mut described = self.describe(thing);
        let words = described
            .fields
            .iter()
            .fold(described.name.to_owned(), |words, field| {
                format!("{words} {}={}", field.name, field.value)
            });
        self.keep(&mut described.fields);
        words
    }

    /// Whether the bytes of messages on the wire are wanted.
    #[must_use]
    pub fn wants_wire(&self) -> bool {
        self.capture.wire()
    }

    /// Keeps the memory of `fields`, as they are: they are emptied when they are taken again, long
    /// after they were written.
    #[inline]
    fn keep(&mut self, fields: &mut Fields) {
        if self.spare.len() < SPARE {
            self.spare.push(core::mem::take(fields));
        }
    }
}

/// Writes records into a recorder.
#[derive(Debug)]
pub struct Journal<R: ?Sized> {
    /// The number of the next record.
    next: u64,
    words: Words,
    /// The commonest kinds of record are filled in here, in place, because moving a record takes
    /// longer than building it.
    step: Record,
    sent: Record,
    received: Record,
    /// Where the records go.
    pub recorder: R,
}

impl<R: Recorder> Journal<R> {
    /// A journal that has written nothing yet.
    pub fn new(recorder: R) -> Self {
        Self::from(recorder, 0)
    }

    fn from(recorder: R, next: u64) -> Self {
        let words = Words {
            capture: recorder.wants(),
            spare: Vec::new(),
        };
        let Told { operation, step } = Told::default();
        let blank = |what| Record {
            seq: 0,
            time: Time::ZERO,
            peer: Peer(0),
            cause: None,
            what,
        };
        Self {
            recorder,
            next,
            words,
            step: blank(What::Step { operation, step }),
            sent: blank(What::Sent {
                to: Peer(0),
                message: Described::default(),
                bytes: 0,
            }),
            received: blank(What::Received {
                from: Peer(0),
                message: Described::default(),
                bytes: 0,
            }),
        }
    }

    /// A journal that goes on in another recorder.
    pub fn with<S: Recorder>(&self, recorder: S) -> Journal<S> {
        Journal::from(recorder, self.next)
    }
}

/// What writes needs no type of the recorder: a simulator's engine is compiled once for all of them.
impl<R: Recorder + ?Sized> Journal<R> {
    /// Asks the recorder once more how much it wants, when that may have changed.
    pub fn ask_again(&mut self) {
        self.words.capture = self.recorder.wants();
    }

    /// How many records were written.
    pub fn records(&self) -> u64 {
        self.next
    }

    /// Whether nothing is recorded.
    #[inline]
    pub fn is_off(&self) -> bool {
        self.words.capture == Capture::Off
    }

    /// Whether the bytes of messages on the wire are wanted.
    pub fn watches_wire(&self) -> bool {
        self.words.wants_wire()
    }

    /// Whether the steps of operations are wanted.
    #[inline]
    pub fn watches_steps(&self) -> bool {
        self.words.capture.contents()
    }

    /// Records what `what` builds; builds nothing when recording is off. Gives the cause for what
    /// follows.
    #[inline]
    pub fn note(
        &mut self,
        time: Time,
        peer: Peer,
        cause: Cause,
        what: impl FnOnce(&mut Words) -> What,
    ) -> Cause {
        if self.is_off() {
            return Cause::NONE;
        }
        let what = what(&mut self.words);
        self.write(time, peer, cause, what)
    }

    /// The same for messages and timers. Where they are not wanted, what follows has the cause that
    /// they would have had.
    #[inline]
    pub fn note_traffic(
        &mut self,
        time: Time,
        peer: Peer,
        cause: Cause,
        what: impl FnOnce(&mut Words) -> What,
    ) -> Cause {
        if !self.words.capture.messages() {
            return cause;
        }
        let what = what(&mut self.words);
        self.write(time, peer, cause, what)
    }

    /// Records that `packet` is sent, as [`Journal::note_traffic`] would, but faster.
    #[doc(hidden)]
    #[inline]
    pub fn note_sent<M: Describe>(
        &mut self,
        packet: &PacketView<'_, M>,
        codec: Option<&dyn Codec<Message = M>>,
        cause: Cause,
    ) -> Cause {
        let capture = self.words.capture;
        if !capture.messages() {
            return cause;
        }
        if let What::Sent { to, message, bytes } = &mut self.sent.what {
            (*to, *bytes) = (packet.to, packet.bytes);
            (message.protocol, message.name) = (packet.message.protocol(), packet.message.name());
            message.fields.clear();
            message.wire.clear();
            if capture.contents() {
                packet.message.fields(&mut message.fields);
            }
            if let Some(codec) = codec.filter(|_| capture.wire()) {
                codec.capture(packet, &mut message.wire);
            }
        }
        self.sent
            .stamp(&mut self.next, packet.time, packet.from, cause);
        self.recorder.record(&self.sent);
        Cause(self.next)
    }

    /// Records that `packet` is received. Its fields are left out: they are in its cause.
    #[doc(hidden)]
    #[inline]
    pub fn note_received(&mut self, packet: &PacketView<'_, impl Describe>, cause: Cause) -> Cause {
        if !self.words.capture.messages() {
            return cause;
        }
        if let What::Received {
            from,
            message,
            bytes,
        } = &mut self.received.what
        {
            (*from, *bytes) = (packet.from, packet.bytes);
            (message.protocol, message.name) = (packet.message.protocol(), packet.message.name());
        }
        self.received
            .stamp(&mut self.next, packet.time, packet.to, cause);
        self.recorder.record(&self.received);
        Cause(self.next)
    }

    /// Records a step, and leaves no more than its memory.
    pub fn note_step(&mut self, time: Time, peer: Peer, cause: Cause, told: &mut Told) {
        if !self.is_off()
            && let What::Step { operation, step } = &mut self.step.what
        {
            *operation = told.operation;
            core::mem::swap(step, &mut told.step);
            self.step.stamp(&mut self.next, time, peer, cause);
            self.recorder.record(&self.step);
        }
        told.step.fields.clear();
    }

    /// Takes no closure, so that it is compiled once and not for each caller.
    fn write(&mut self, time: Time, peer: Peer, cause: Cause, what: What) -> Cause {
        let mut record = Record {
            seq: self.next,
            time,
            peer,
            cause: cause.0.checked_sub(1),
            what,
        };
        self.recorder.record(&record);
        if let Some(fields) = record.what.fields_mut() {
            self.words.keep(fields);
        }
        self.next += 1;
        Cause(self.next)
    }

    /// Writes out what is still in memory.
    pub fn finish(&mut self) -> io::Result<()> {
        self.recorder.finish()
    }
}

impl Record {
    /// Sets everything but `what`, and advances the number `next`.
    #[inline]
    fn stamp(&mut self, next: &mut u64, time: Time, peer: Peer, cause: Cause) {
        (self.seq, self.time, self.peer, self.cause) = (*next, time, peer, cause.record());
        *next += 1;
    }
}
