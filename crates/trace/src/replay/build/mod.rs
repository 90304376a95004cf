//! [`Builder`]: turns a stream of records into a [`Replay`], or into live rows.
//!
//! Each table has a component that holds its *open* rows, which have begun but not ended, and hands
//! them to the [`Store`] when they end. The store discards what lies outside the window, so memory
//! depends on the selection and not on the length of the run. With an [`index`], most records
//! before the window are not even read.
//!
//! ```text
//!   record ─▶ attribution ─▶ messages, states, links, timers, ─▶ store ─┬─▶ Replay
//!             (which operation?)   faults, notes, operations            └─▶ live rows
//! ```
//!
//! The *window* is the selected time range, and a `Cursor` is a time with a record number. A peer
//! *shows* its state and its *drawings* (shapes for the pictures) in state records; one named
//! `gone` removes a field. A *note* is a sentence about one record, and an *ask* is an application
//! request.
//!
//! *Live rows* are streamed as JSON Lines while a node runs. The store's `show` streams a new or
//! changed row, `keep` stores a final row for the replay, and `put` does both.

mod attribution;
mod drawings;
mod faults;
mod fields;
pub mod index;
mod links;
pub(crate) mod logged;
mod lookup;
mod messages;
mod notes;
mod operation_id;
mod operations;
mod peers;
mod selection;
mod states;
mod store;
mod timers;

use peerglass_core::Time;
use peerglass_core::show::DRAWING;

pub(super) use drawings::drawing;
pub use selection::{ReplayError, Selection};

use self::attribution::Attribution;
use self::drawings::Drawings;
use self::faults::Faults;
use self::links::Links;
use self::messages::Messages;
use self::notes::{NoteClassifier, Notes};
use self::operation_id::{OperationId, OperationIds};
use self::operations::{Operations, Step};
use self::peers::Peers;
use self::selection::Problem;
use self::states::States;
use self::store::{Store, seconds};
use self::timers::Timers;
use super::model::{Layout, Replay, Source};
use super::tables::{COUNTEREXAMPLE, Correction, Cursor, LAW_BROKEN, StateValue};
use crate::filter::Look;
use crate::{Kind, Record, RunHeader};

/// The number of records read after the window, to learn when its rows end. Records of shown state
/// do not count, so that a [`logged`] run, which lacks most of them, is read equally far.
const LOOKAHEAD: u32 = 500_000;

/// The time that a replay of one operation waits for responses after the operation's end, in
/// seconds.
const LATE_RESPONSES: f64 = 10.0;

/// Builds a [`Replay`] from the records of a run, given in order.
///
/// ```
/// use peerglass_trace::replay::{Builder, Cursor, Selection};
/// use peerglass_trace::{Row, RunHeader};
///
/// let mut builder = Builder::new(&RunHeader::sim("one message", 1), Selection::default());
/// for line in [
///     r#"{"seq":0,"t_ns":"0","peer":0,"kind":"sent","other":1,"name":"PING"}"#,
///     r#"{"seq":1,"t_ns":"2000000000","peer":1,"cause":0,"kind":"received","other":0}"#,
/// ] {
///     builder.add(&Row::from_json(line)?)?;
/// }
/// let replay = builder.finish()?;
/// assert!(replay.at(Cursor::new(1.0, None)).to_json().contains("PING"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Builder {
    selection: Selection,
    store: Store,
    /// The time of the run's start. Real nodes use Unix time, so their runs start at the first
    /// record.
    origin: Option<Time>,
    now: Cursor,
    /// The number of records read after the window.
    read_ahead: u32,
    /// Whether the selected operation has ended, so that the window ends with its last message.
    has_ended: bool,
    seen: Seen,
    peers: Peers,
    operation_ids: OperationIds,
    note_classifier: NoteClassifier,
    attribution: Attribution,
    messages: Messages,
    states: States,
    drawings: Drawings,
    links: Links,
    timers: Timers,
    faults: Faults,
    notes: Notes,
    operations: Operations,
}

/// A summary of the run's contents, for its description and the warnings.
#[derive(Debug, Default)]
struct Seen {
    protocols: Vec<String>,
    messages: bool,
    contents: bool,
    states: bool,
    /// Whether a record passed the filter.
    passing: bool,
    /// The text of the violation with which the run ended.
    violation: Option<String>,
}

impl Builder {
    /// Starts the replay of the selected part of the run that `header` describes.
    #[must_use]
    pub fn new(header: &RunHeader, selection: Selection) -> Self {
        let is_real = header.source == crate::Source::Node;
        let replay = Replay {
            title: header.scenario.clone(),
            source: if is_real { Source::Node } else { Source::Sim },
            corrections: (!is_real).then(Vec::new),
            ..Replay::default()
        };
        Self {
            store: Store::new(replay, &selection),
            selection,
            origin: (!is_real).then_some(Time::ZERO),
            now: Cursor::new(0.0, Some(0)),
            read_ahead: 0,
            has_ended: false,
            seen: Seen::default(),
            peers: Peers::new(header.seed),
            operation_ids: OperationIds::default(),
            note_classifier: NoteClassifier::default(),
            attribution: Attribution::new(is_real),
            messages: Messages::new(is_real),
            states: States::default(),
            drawings: Drawings::default(),
            links: Links::default(),
            timers: Timers::default(),
            faults: Faults::default(),
            notes: Notes::default(),
            operations: Operations::default(),
        }
    }

    /// Takes the next record.
    ///
    /// # Errors
    ///
    /// Fails as soon as the selection is known to exceed a limit of `docs/reference/replay.md`.
    pub fn add(&mut self, record: &dyn Look) -> Result<(), ReplayError> {
        self.read(record);
        let open = self.messages.len().max(self.states.len());
        let open = open.max(self.links.len()).max(self.operations.len());
        let open = open.max(self.drawings.len()).max(self.peers.len());
        self.store.check(open)
    }

    /// Returns whether enough records have been read past the window, so that further records are
    /// ignored.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.read_ahead >= LOOKAHEAD
    }

    /// Returns the replay.
    ///
    /// # Errors
    ///
    /// Fails if the selection exceeds a limit, or names a window or operation that the run lacks.
    pub fn finish(mut self) -> Result<Replay, ReplayError> {
        let mut warnings = self.warnings();
        self.store.replay.gaps = self.gaps().collect();
        let store = &mut self.store;
        if self.messages.finish(store) {
            warnings.push(messages::ONE_ENDED.to_owned());
        }
        self.states.finish(store);
        warnings.extend(self.drawings.finish(store));
        self.links.finish(store);
        self.faults.finish(store);
        self.notes.finish(store);
        self.operations.finish(store);
        if let Some(name) = &self.selection.operation {
            let missing = || Problem::NoOperation(name.clone());
            store.narrow_to_operation(name).ok_or_else(missing)?;
        }
        let mut replay = self.store.finish(self.now.time)?;
        replay.protocol = self.seen.protocols.join(", ");
        replay.warnings = warnings;
        replay.is_partial = self.selection.recorded.is_some();
        replay
            .corrections
            .take_if(|_| !self.selection.has_all_messages());
        if let Some(text) = &self.seen.violation {
            replay.explain_violation(text);
        }
        self.peers.finish(&mut replay, &self.selection);
        Ok(replay)
    }

    fn read(&mut self, record: &dyn Look) {
        let (Some(kind), false) = (record.which(), self.is_complete()) else {
            return;
        };
        self.advance(kind, record);
        self.seen.passing = self.seen.passing || self.selection.passes(record);
        match kind {
            Kind::Sent => self.sent(record),
            Kind::Received | Kind::Dropped => self.arrived(record),
            Kind::Timer => self.timer(record),
            Kind::Unreachable => {}
            Kind::Step if record.is_correction() => self.correction(record),
            Kind::Step if record.is_state() => self.state(record),
            _ => self.other(kind, record),
        }
        if timers::is_input(kind) {
            self.timers.input(self.now, &self.store);
        }
    }

    /// Advances the cursor to `record`, and registers the peers that it names.
    fn advance(&mut self, kind: Kind, record: &dyn Look) {
        let origin = *self.origin.get_or_insert(record.time());
        // Keep time monotonic, so that rows stay ordered even if a file's timestamps go backwards.
        let time = seconds(record.time().since(origin)).max(self.now.time);
        self.now = Cursor::new(time, Some(record.seq()));
        let is_ahead = self.store.is_after(time) || self.is_operation_over();
        self.read_ahead = if is_ahead {
            self.read_ahead + u32::from(!record.is_state())
        } else {
            0
        };
        self.peers.observe(record, &mut self.store);
        if kind == Kind::Up {
            self.messages.peer_starts(record.seq());
        }
        self.links.advance(self.now, &mut self.store);
    }

    /// Returns whether the selected operation and all its messages have ended.
    fn is_operation_over(&self) -> bool {
        self.has_ended && self.messages.len() == 0
    }

    /// Returns whether `record`, which belongs to `operation`, is selected.
    fn wants(&self, record: &dyn Look, operation: Option<OperationId>) -> bool {
        self.selection.is_of(operation, &self.operation_ids) && self.selection.passes(record)
    }

    fn sent(&mut self, record: &dyn Look) {
        self.observe_message(record);
        if self.store.is_after(self.now.time) {
            return;
        }
        let operation = self.attribution.sent(record);
        self.message(record, operation);
    }

    fn message(&mut self, record: &dyn Look, operation: Option<OperationId>) {
        if self.wants(record, operation) {
            let operation = operation.map(|name| self.operation_ids.text(name));
            let store = &mut self.store;
            self.messages.sent(record, self.now, operation, store);
        }
    }

    fn arrived(&mut self, record: &dyn Look) {
        if !self.store.is_after(self.now.time) {
            self.attribution.arrived(record);
        }
        if record.cause().is_some() {
            let store = &mut self.store;
            if let Some(message) = self.messages.arrived(record, self.now, store) {
                self.links.add_transfer(record, message, store);
            }
            return;
        }
        if self.wants(record, None) {
            self.messages
                .arrived_unmatched(record, self.now, &mut self.store);
        }
        self.observe_message(record);
    }

    fn observe_message(&mut self, record: &dyn Look) {
        /// The maximum number of protocols named. More would not fit a heading.
        const NAMED: usize = 4;
        let seen = &mut self.seen;
        seen.messages = true;
        seen.contents = seen.contents || record.fields(&mut |_, _| true);
        if let Some(protocol) = record.protocol()
            && seen.protocols.len() < NAMED
            && !seen.protocols.iter().any(|known| known == protocol)
        {
            seen.protocols.push(protocol.to_owned());
        }
    }

    fn correction(&mut self, record: &dyn Look) {
        let correction = Correction {
            from: record.peer().0,
            to: record.other().unwrap_or(record.peer()).0,
            bytes: record.bytes_left(),
        };
        self.store.correct(self.now, correction);
    }

    fn timer(&mut self, record: &dyn Look) {
        let owner = self.selection.owner();
        if self.selection.passes(record) && owner.is_none_or(|owner| owner == record.peer()) {
            self.timers.fired(record, self.now, &mut self.store);
        }
    }

    fn state(&mut self, record: &dyn Look) {
        (self.seen.states, self.seen.contents) = (true, true);
        let is_drawing = record.name() == Some(DRAWING);
        if is_drawing || record.name() == Some("gone") {
            self.drawings
                .add(record, self.now, &mut self.messages, &mut self.store);
        }
        if is_drawing {
            return;
        }
        let position = states::position(record, self.now.time);
        if let Some(position) = position {
            self.peers.locate(record.peer(), position, &self.store);
        }
        let is_always_kept = position.is_some() || record.name() == Some("role");
        if !is_always_kept
            && !self
                .selection
                .keeps_state_of(record.peer(), self.peers.len())
        {
            return;
        }
        let value = self.states.add(record, self.now, &mut self.store);
        if let Some(StateValue::Buckets { .. }) = value {
            self.links.observe_bucket(record, self.now, &mut self.store);
        }
    }

    /// Takes a record that may become a note.
    fn other(&mut self, kind: Kind, record: &dyn Look) {
        let is_restart = kind == Kind::Up && self.faults.is_down(record.peer());
        self.apply_lasting_effects(kind, record);
        let name = self.operation_ids.of(record, kind, self.store.is_real());
        if self.store.is_after(self.now.time) {
            return self.step(record, name, false);
        }
        let operation = self.attribution.other(record, kind, name);
        let is_wanted = self.wants(record, operation);
        self.step(record, name, is_wanted);
        let has_sentence = self.note_classifier.observe(kind, record);
        if kind == Kind::Step && !is_wanted {
            return;
        }
        let is_single_operation = self.selection.operation.is_some();
        let note = self
            .note_classifier
            .kind(record, has_sentence, is_restart, is_single_operation);
        if let Some(note) = note.filter(|note| is_wanted || note.is_always_shown()) {
            let operation = || operation.map(|name| self.operation_ids.text(name));
            self.notes
                .add(record, note, operation, self.now, &mut self.store);
        }
    }

    /// Applies a record's lasting effects on the peers, their faults and their links.
    fn apply_lasting_effects(&mut self, kind: Kind, record: &dyn Look) {
        let now = self.now;
        let store = &mut self.store;
        self.seen.contents |= kind == Kind::Step;
        // Most records here are steps, and of those only a lookup's first can give a peer's DHT
        // key.
        if kind != Kind::Step || record.name() == Some("begin") {
            self.peers.learn(record, store);
        }
        match kind {
            Kind::Up | Kind::Down | Kind::Fault => {
                self.faults.add(&record.as_row(), now, &self.peers, store);
            }
            Kind::Command => self.notes.command(record),
            _ => {}
        }
        if kind == Kind::Fault
            && let Some(name @ (LAW_BROKEN | COUNTEREXAMPLE)) = record.name()
        {
            self.seen.violation = record.why().map(str::to_owned);
            if name == COUNTEREXAMPLE {
                store.replay.source = Source::Counterexample;
            }
        }
        if kind == Kind::Fault
            && let Some(recorded) = crate::partial::selection(record)
        {
            store.narrow_to_recorded(&recorded.bounds().time);
            self.selection.recorded = Some(recorded);
        }
        if self
            .selection
            .keeps_state_of(record.peer(), self.peers.len())
        {
            self.links.add(record, now, store);
        }
    }

    /// Passes `record` to the operation that it names.
    fn step(&mut self, record: &dyn Look, name: Option<OperationId>, is_wanted: bool) {
        let now = self.now;
        let store = &mut self.store;
        let is_single_operation = self.selection.operation.is_some();
        if is_wanted && is_single_operation {
            store.start_at_operation(now.time);
        }
        let step = Step {
            record,
            name,
            now,
            operation_ids: &self.operation_ids,
            peers: &self.peers,
        };
        if self.operations.add(&step, is_wanted, store) && is_single_operation {
            self.has_ended = true;
            store.end_by(now.time + LATE_RESPONSES);
        }
    }

    /// Returns a warning for each kind of record that the run lacks.
    fn gaps(&self) -> impl Iterator<Item = String> {
        let seen = &self.seen;
        applicable([
            (
                !seen.messages && self.selection.recorded.is_none(),
                "The run has no messages: none were sent, or it was recorded with `--capture \
                 operations`.",
            ),
            (
                seen.messages && !seen.contents,
                "The run has no contents, steps or peer state: record it with `--capture full`.",
            ),
            (
                seen.contents && !seen.states,
                "The run has no peer state: an older release recorded it, or its protocol shows \
                 no fields.",
            ),
        ])
    }

    fn warnings(&self) -> Vec<String> {
        let of_selection = applicable([
            (
                !self.seen.passing && self.selection.is_partial(),
                "No record passes the filter: `peerglass inspect RUN --by type` lists the types.",
            ),
            (self.notes.omits_steps(), notes::OMITTED),
        ]);
        let partial = self
            .selection
            .recorded
            .iter()
            .map(|it| format!("The run is partial: only `{it}` was recorded."));
        partial.chain(self.gaps()).chain(of_selection).collect()
    }
}

fn applicable<const N: usize>(warnings: [(bool, &str); N]) -> impl Iterator<Item = String> {
    warnings
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, text)| text.to_owned())
}

/// Turns the records of a running node into live rows: JSON Lines that add up to its replay.
#[doc(hidden)]
#[derive(Debug)]
pub struct LiveRows(Builder);

impl LiveRows {
    /// Starts a stream. Its first line is the replay's JSON document, with empty tables.
    #[must_use]
    pub fn new(header: &RunHeader, selection: Selection) -> Self {
        let mut builder = Builder::new(header, selection);
        builder.store.replay.layout = Layout::Ring;
        builder.store.replay.warnings = vec![messages::ONE_ENDED.to_owned()];
        builder.store.go_live();
        Self(builder)
    }

    /// Takes the next record.
    ///
    /// # Errors
    ///
    /// Fails if too many rows are open.
    pub fn add(&mut self, record: &Record) -> Result<(), ReplayError> {
        self.0.add(&record.view())
    }

    /// Returns the lines since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        self.0.store.take_lines()
    }
}
