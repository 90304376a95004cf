//! Building a replay from a [`FrameLog`], with only the records that its pictures depend on.
//!
//! The ordinary [`Builder`] runs once or twice. The key records alone give an *outline*: the peers,
//! their faults and blocks, the transfers, the decisions, and the span of each operation. That is
//! all of a swarm's grid. Other pictures also need some [`details`], which the outline selects.

mod details;

use self::details::Needs;
use super::store::seconds;
use super::{Builder, LATE_RESPONSES, LOOKAHEAD, Selection, messages, notes};
use crate::replay::model::Replay;
use crate::{Kind, Record, RunHeader, View, What, sentence};
use peerglass_core::Time;
use peerglass_record::internal::FrameLog;

/// Returns whether records like this one belong to an outline.
#[must_use]
pub fn is_key_record(record: &Record) -> bool {
    let view = record.view();
    match &record.what {
        What::Step { .. } => sentence::is_decision(&view),
        What::Event(it) => !notes::is_block_exchange(Kind::Event, it.name),
        What::Command(it) => !notes::is_block_exchange(Kind::Command, it.name),
        _ => view.name == Some("BLOCK"),
    }
}

/// A selected part of a logged run.
#[derive(Clone, Copy)]
pub(in crate::replay) struct Part<'a> {
    pub(in crate::replay) header: &'a RunHeader,
    pub(in crate::replay) selection: &'a Selection,
    pub(in crate::replay) log: &'a FrameLog,
}

impl Part<'_> {
    pub(in crate::replay) fn is_operation(self) -> bool {
        self.selection.operation.is_some()
    }

    /// Returns the replay of the key records, unless the selection has a filter or is refused.
    pub(in crate::replay) fn outline(self) -> Option<Replay> {
        self.selection.condition().is_none().then_some(())?;
        Feed::new(self).finish()
    }

    /// Returns the seconds for which the pictures of `outline` need details.
    pub(in crate::replay) fn span(self, outline: &Replay) -> (f64, f64) {
        // Without details, a log has neither the transfers nor the end of a download.
        let mut keys = self.log.keys().iter();
        let download = keys.find(|it| it.view().protocol == Some("transfer"));
        let starts = outline.operations.iter().map(|it| it.start);
        let starts = starts.chain(download.map(|it| time_of(it.time)));
        let late = if self.is_operation() {
            LATE_RESPONSES
        } else {
            0.0
        };
        (starts.fold(outline.start, f64::min), outline.end + late)
    }

    /// Returns the replay of the key records and of the details that its pictures need. `messages`
    /// are those of a window. The rows of messages lack their [`contents`].
    pub(in crate::replay) fn detailed(
        self,
        outline: &Replay,
        messages: &[u64],
        is_grid: bool,
    ) -> Option<Replay> {
        let mut needs = Needs::new(self, outline, messages, is_grid);
        let mut feed = Feed::new(self);
        for seq in needs.range() {
            let (detail, cause) = self.log.detail(seq);
            let Some(has_fields) = needs.wants(seq, &detail, cause) else {
                continue;
            };
            feed.keys_until(seq)?;
            if !detail.is_key {
                feed.add(&self.log.rebuild(seq, has_fields))?;
            }
            if self.is_operation() && feed.builder.messages.contains(seq) {
                needs.follow(seq);
            }
        }
        feed.finish()
    }
}

/// Returns the number of the first record that a replay does not read, if it ends at `end` seconds.
#[must_use]
pub fn horizon(log: &FrameLog, end: f64) -> u64 {
    log.first_at(&|time| time > end) + u64::from(LOOKAHEAD)
}

/// Returns the column `fields` of the message that the record `sent` begins.
pub(in crate::replay) fn contents(log: &FrameLog, sent: u64) -> String {
    messages::contents(&log.rebuild(sent, true).view())
}

pub(in crate::replay) fn time_of(time: Time) -> f64 {
    seconds(time.since(Time::ZERO))
}

/// A builder that gets some of a log's records, and stops where it would with all of them.
struct Feed<'a> {
    builder: Builder,
    log: &'a FrameLog,
    /// The key records that it has not got yet.
    keys: &'a [Record],
    /// The number of state records so far.
    states: u64,
    /// The number after that of the previous record.
    next: u64,
    /// The record since which the builder reads ahead.
    ahead_since: Option<u64>,
}

impl<'a> Feed<'a> {
    fn new(part: Part<'a>) -> Self {
        let mut builder = Builder::new(part.header, part.selection.clone());
        builder.links.are_in_states = true;
        Self {
            builder,
            log: part.log,
            keys: part.log.keys(),
            states: 0,
            next: 0,
            ahead_since: None,
        }
    }

    /// Adds the key records up to and including number `seq`.
    fn keys_until(&mut self, seq: u64) -> Option<()> {
        while let [key, rest @ ..] = self.keys
            && key.seq <= seq
        {
            self.keys = rest;
            self.add(key)?;
        }
        Some(())
    }

    fn add(&mut self, record: &Record) -> Option<()> {
        let builder = &mut self.builder;
        if builder.is_complete() {
            return Some(());
        }
        if record.is_state() {
            // The numbers of these rows only order them among each other.
            self.states += 1;
            let seq = self.states;
            return builder
                .add(&View {
                    seq,
                    ..record.view()
                })
                .ok();
        }
        let is_after = |time| builder.store.is_after(time);
        self.ahead_since = if builder.is_operation_over() {
            self.ahead_since.or(Some(self.next))
        } else if is_after(time_of(record.time)) {
            let first = || self.log.has_details().then(|| self.log.first_at(&is_after));
            self.ahead_since.or_else(first).or(Some(record.seq))
        } else {
            None
        };
        let ahead = self
            .ahead_since
            .map_or(0, |since| record.seq.saturating_sub(since));
        builder.read_ahead = u32::try_from(ahead).unwrap_or(LOOKAHEAD);
        self.next = record.seq + 1;
        builder.add(&record.view()).ok()
    }

    fn finish(mut self) -> Option<Replay> {
        self.keys_until(u64::MAX)?;
        // A log without details does not know the time of the run's last record.
        let last = if self.log.has_details() {
            self.log.last()
        } else {
            Time::MAX
        };
        self.builder.now.time = time_of(last);
        self.builder.finish().ok()
    }
}
