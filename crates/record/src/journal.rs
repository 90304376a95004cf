//! [`Journal`]: numbers records, builds the requested ones and passes them to a recorder. Both
//! drivers use it.
//!
//! The buffer for a record's contents is reused, so a recorder only borrows each record.

use std::io;

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::describe::Step;
use peerglass_core::show::STATE;
use peerglass_core::{Describe, Fields, Operation, Peer, Time, Told};

use crate::operation_times::OperationTimes;
use crate::{Capture, Described, Record, Recorder, What};

/// A record's sequence number plus one, with zero for none, so that a pending event stores its
/// cause in eight bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cause(u64);

impl Cause {
    /// No recorded cause.
    pub const NONE: Cause = Cause(0);

    /// Returns the number of the record.
    #[must_use]
    pub(crate) fn record(self) -> Option<u64> {
        self.0.checked_sub(1)
    }
}

/// The view for which a run is recorded. Frequent records that the view does not need are never
/// built, so such a run is nearly as fast as an unrecorded one. Its sequence numbers differ from
/// those of a full recording.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Focus {
    /// Every view.
    #[default]
    All,
    /// The topology: sent messages without their contents, links and roles. The times of operations
    /// are tracked too. The records that are built have about the numbers that they have under
    /// `Frames`: only the order within one handler differs.
    Topology,
    /// The frames of many peers: all records except the state that protocols show. The state of
    /// hosts and the corrections take no number: each carries that of the next record.
    Frames,
    /// The operations of one peer: its records, its messages, and what those cause at other peers.
    Peer(Peer),
}

impl Focus {
    /// Returns whether a message between these peers is recorded at both ends, with its contents.
    #[inline]
    fn includes(self, from: Peer, to: Peer) -> bool {
        match self {
            Focus::All | Focus::Frames => true,
            Focus::Topology => false,
            Focus::Peer(peer) => peer == from || peer == to,
        }
    }

    /// Returns whether a command or an event of `peer` is recorded.
    #[inline]
    fn includes_local(self, peer: Peer, cause: Cause) -> bool {
        self.includes(peer, peer) || (self != Focus::Topology && cause != Cause::NONE)
    }
}

/// Describes messages, commands, events and timers, in as much detail as the capture level needs.
#[derive(Debug)]
pub struct Words {
    capture: Capture,
    /// Field buffers of earlier records, for reuse.
    spare: Vec<Fields>,
}

/// The maximum number of spare buffers, which is enough for any one record.
const MAX_SPARE: usize = 2;

impl Words {
    /// Describes `item`: its name, and its fields if contents are captured.
    #[inline]
    pub fn describe(&mut self, item: &impl Describe) -> Described {
        let mut described = Described {
            fields: self.spare.pop().unwrap_or_default(),
            ..Described::name_of(item)
        };
        described.fields.clear();
        if self.capture.contents() {
            item.fields(&mut described.fields);
        }
        described
    }

    /// Formats `item` as one line: its name, and its fields if contents are captured.
    pub fn in_words(&mut self, item: &impl Describe) -> String {
        let mut described = self.describe(item);
        let words = described
            .fields
            .iter()
            .fold(described.name.to_owned(), |words, field| {
                format!("{words} {}={}", field.name, field.value)
            });
        self.recycle(&mut described.fields);
        words
    }

    /// Returns whether the wire bytes of messages are captured.
    #[must_use]
    pub fn wants_wire(&self) -> bool {
        self.capture.wire()
    }

    /// Keeps the buffer of `fields` for reuse. Clearing it is deferred until that reuse, long after
    /// it was written.
    #[inline]
    fn recycle(&mut self, fields: &mut Fields) {
        if self.spare.len() < MAX_SPARE {
            self.spare.push(core::mem::take(fields));
        }
    }
}

/// Writes records into a recorder.
#[derive(Debug)]
pub struct Journal<R: ?Sized> {
    /// The sequence number of the next record.
    next: u64,
    words: Words,
    focus: Focus,
    /// The role last passed to [`Journal::note_role`], indexed by peer.
    roles: Vec<Option<&'static str>>,
    /// The version last passed to [`Journal::is_new_version`], indexed by peer.
    versions: Vec<u64>,
    operations: OperationTimes,
    /// The most common kinds of record are filled in place in these fields, because moving a record
    /// takes longer than building it.
    step: Record,
    sent: Record,
    received: Record,
    /// The sink for the records.
    pub recorder: R,
}

impl<R: Recorder> Journal<R> {
    /// Creates a journal whose first record has number 0.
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
            focus: Focus::All,
            roles: Vec::new(),
            versions: Vec::new(),
            operations: OperationTimes::default(),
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

    /// Returns a journal that continues this one's numbering and focus in another recorder.
    pub fn with<S: Recorder>(&self, recorder: S) -> Journal<S> {
        Journal {
            focus: self.focus,
            roles: self.roles.clone(),
            versions: self.versions.clone(),
            ..Journal::from(recorder, self.next)
        }
    }
}

/// These methods accept an unsized recorder, so that the simulator's engine is compiled once for
/// all recorder types.
impl<R: Recorder + ?Sized> Journal<R> {
    /// Reads the recorder's capture level again. Call it when the level may have changed.
    pub fn ask_again(&mut self) {
        self.words.capture = self.recorder.wants();
    }

    /// Restricts later records to those that `focus` needs.
    pub(crate) fn set_focus(&mut self, focus: Focus) {
        self.focus = focus;
    }

    /// Returns the view for which the run is recorded.
    #[inline]
    pub(crate) fn focus(&self) -> Focus {
        self.focus
    }

    /// Returns the number of records written.
    pub fn records(&self) -> u64 {
        self.next
    }

    /// Returns whether recording is off.
    #[inline]
    pub fn is_off(&self) -> bool {
        self.words.capture == Capture::Off
    }

    /// Returns whether recording is on and unfocused, so that sequence numbers are those users see.
    pub(crate) fn is_whole(&self) -> bool {
        !self.is_off() && self.focus == Focus::All
    }

    /// Returns whether the wire bytes of messages are captured.
    pub fn watches_wire(&self) -> bool {
        self.words.wants_wire()
    }

    /// Returns whether the steps of operations are captured.
    #[inline]
    pub fn watches_steps(&self) -> bool {
        self.words.capture.contents() && self.focus != Focus::Topology
    }

    /// Writes the record that `what` builds, and returns it as the cause of its effects. Does not
    /// call `what` if recording is off.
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

    /// Like `note`, for messages and timers. If those are not captured, returns `cause`, so that
    /// their effects inherit it.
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

    /// Records a [correction](crate::reserved#corrections), unless only one peer's operations are
    /// recorded.
    pub(crate) fn note_correction(&mut self, time: Time, peer: Peer, what: &dyn Fn() -> What) {
        if !matches!(self.focus, Focus::Peer(_)) {
            let next = self.next;
            self.note_traffic(time, peer, Cause::NONE, |_| what());
            self.rewind(next);
        }
    }

    /// Counts records that are not built, if the focus numbers them. Returns them as a cause.
    #[inline]
    pub(crate) fn skip(&mut self, records: u64) -> Cause {
        if self.focus == Focus::Topology {
            self.next += records;
        }
        Cause::NONE
    }

    /// Takes back the numbers of the state records from `next` on, if the focus gives those none.
    fn rewind(&mut self, next: u64) {
        if matches!(self.focus, Focus::Topology | Focus::Frames) {
            self.next = next;
        }
    }

    /// Returns whether the `version` of a peer's state differs from the last one, at first 0.
    #[inline]
    pub(crate) fn is_new_version(&mut self, peer: Peer, version: u64) -> bool {
        let is_new = self.versions.get(peer.index()).copied().unwrap_or(0) != version;
        if is_new {
            self.versions
                .resize(self.versions.len().max(peer.index() + 1), 0);
            self.versions[peer.index()] = version;
        }
        is_new
    }

    /// Records that a timer fires.
    #[inline]
    pub(crate) fn note_timer(
        &mut self,
        time: Time,
        peer: Peer,
        cause: Cause,
        timer: &impl Describe,
    ) -> Cause {
        if !self.focus.includes(peer, peer) {
            return self.skip(1);
        }
        self.note_traffic(time, peer, cause, |words| {
            What::Timer(words.describe(timer))
        })
    }

    /// Records a command or an event. `kind` is [`What::Command`] or [`What::Event`].
    #[inline]
    pub(crate) fn note_local(
        &mut self,
        time: Time,
        peer: Peer,
        cause: Cause,
        kind: fn(Described) -> What,
        local: &impl Describe,
    ) -> Cause {
        // The `mode` event is always recorded, because topology views take roles from it.
        if !self.focus.includes_local(peer, cause) && local.name() != "mode" {
            return self.skip(1);
        }
        self.note(time, peer, cause, |words| kind(words.describe(local)))
    }

    /// Extends the time span of `operation` to `time`, for a run whose steps are not recorded.
    pub(crate) fn note_operation(&mut self, time: Time, peer: Peer, operation: Operation) {
        self.operations.add(time, peer, operation);
    }

    /// Removes and returns the time spans that [`Journal::note_operation`] has collected.
    pub(crate) fn take_operation_times(&mut self) -> OperationTimes {
        core::mem::take(&mut self.operations)
    }

    /// Records the role of `peer` if it has changed, for a run whose other state is not recorded.
    #[inline]
    pub(crate) fn note_role(&mut self, time: Time, peer: Peer, role: Option<&'static str>) {
        if self.roles.get(peer.index()).copied().flatten() != role {
            self.change_role(time, peer, role);
        }
    }

    #[cold]
    fn change_role(&mut self, time: Time, peer: Peer, role: Option<&'static str>) {
        self.roles
            .resize(self.roles.len().max(peer.index() + 1), None);
        self.roles[peer.index()] = role;
        if let Some(role) = role {
            let step = Step::new("role").with("field", "role").with("value", role);
            let operation = STATE;
            self.write(time, peer, Cause::NONE, What::Step { operation, step });
            self.rewind(self.next - 1);
        }
    }

    /// Records that `packet` is sent, as [`Journal::note_traffic`] would, but faster.
    #[inline]
    pub(crate) fn note_sent<M: Describe>(
        &mut self,
        packet: &PacketView<'_, M>,
        codec: Option<&dyn Codec<Message = M>>,
        cause: Cause,
    ) -> Cause {
        let capture = self.words.capture;
        if !capture.messages() {
            return cause;
        }
        let is_included = self.focus.includes(packet.from, packet.to);
        if !is_included && self.focus != Focus::Topology {
            return Cause::NONE;
        }
        if let What::Sent { to, message, bytes } = &mut self.sent.what {
            (*to, *bytes) = (packet.to, packet.bytes);
            if is_included {
                message.protocol = packet.message.protocol();
                message.name = packet.message.name();
                message.fields.clear();
                message.wire.clear();
                if capture.contents() {
                    packet.message.fields(&mut message.fields);
                }
                if let Some(codec) = codec.filter(|_| capture.wire()) {
                    codec.capture(packet, &mut message.wire);
                }
            }
        }
        self.sent
            .set_header(&mut self.next, packet.time, packet.from, cause);
        self.recorder.record(&self.sent);
        Cause(self.next)
    }

    /// Records that `packet` is received. Its fields are left out: they are in the `sent` record,
    /// which is its cause.
    #[inline]
    pub(crate) fn note_received(
        &mut self,
        packet: &PacketView<'_, impl Describe>,
        cause: Cause,
    ) -> Cause {
        if !self.words.capture.messages() {
            return cause;
        }
        if !self.focus.includes(packet.from, packet.to) {
            return self.skip(1);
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
            .set_header(&mut self.next, packet.time, packet.to, cause);
        self.recorder.record(&self.received);
        Cause(self.next)
    }

    /// Records a step, which `Told` pairs with its operation. Leaves `reported` with an empty field
    /// buffer for reuse.
    pub fn note_step(&mut self, time: Time, peer: Peer, cause: Cause, reported: &mut Told) {
        if !self.is_off()
            && let What::Step { operation, step } = &mut self.step.what
        {
            *operation = reported.operation;
            core::mem::swap(step, &mut reported.step);
            self.step.set_header(&mut self.next, time, peer, cause);
            self.recorder.record(&self.step);
            if self.focus != Focus::All && reported.operation == STATE {
                self.rewind(self.step.seq);
            }
        }
        reported.step.fields.clear();
    }

    /// Numbers and writes a record. It takes no closure, so that it is compiled once for all
    /// callers.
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
            self.words.recycle(fields);
        }
        self.next += 1;
        Cause(self.next)
    }

    /// Flushes the recorder, and returns its first error.
    pub fn finish(&mut self) -> io::Result<()> {
        self.recorder.finish()
    }
}

impl Record {
    /// Sets everything but `what`, and advances the number `next`.
    #[inline]
    fn set_header(&mut self, next: &mut u64, time: Time, peer: Peer, cause: Cause) {
        (self.seq, self.time, self.peer, self.cause) = (*next, time, peer, cause.record());
        *next += 1;
    }
}
