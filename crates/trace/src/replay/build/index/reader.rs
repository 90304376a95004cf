//! Reads a run from a keyframe on: chooses the keyframe, and builds the replay or topology.

use std::collections::BTreeSet;
use std::ops::Range;
use std::{panic, thread};

use peerglass_core::Time;

use super::super::operation_id::{OperationId, OperationIds};
use super::super::store::seconds;
use super::super::{Builder, LOOKAHEAD, ReplayError, Selection};
use super::codec::{Codec, each};
use super::entry::{Form, StoredRecord};
use super::indexer::cursor;
use super::lifetimes::Steps;
use super::restore::value_rows;
use super::states::InEffect;
use super::{Head, Indexed, Part, TOPOLOGY_KINDS};
use crate::filter::Look;
use crate::replay::model::Replay;
use crate::replay::tables::{Cursor, SHORTEST_TRANSFER};
use crate::topology::{Topology, is_index_block};
use crate::{Filter, Kind, Row, RunHeader};

/// Uses the index to build the same replay that a [`Builder`] builds from all records of `run`.
/// Returns `None` if the index is unreadable or has no suitable keyframe.
pub fn replay(
    run: &dyn Indexed,
    header: &RunHeader,
    selection: &Selection,
) -> Option<Result<Replay, ReplayError>> {
    let mut index = Reader::new(run);
    let mut skippable = index.plan(selection)?;
    loop {
        let keyframe = index.heads[..skippable]
            .iter()
            .rposition(|it| it.is_keyframe)?;
        let head = index.heads[keyframe];
        let log = index.state_log(keyframe)?;
        let InEffect { values, others } = InEffect::new(&log);
        let builder = Builder::new(header, selection.clone());
        let mut builder = index.restore(keyframe, &others, builder)?;
        let peers = builder.peers.len();
        let mut added = Ok(());
        let mut add = |record: &dyn Look| {
            let result = builder.add(record).map_err(|error| added = Err(error));
            result.is_ok() && !builder.is_complete()
        };
        // Restoring the state fields is a fifth of the work for one moment of 10,000 peers.
        let (rows, scanned) = in_parallel(
            || {
                value_rows(&values, &index.forms, |it| {
                    selection.keeps_state_of(it, peers)
                })
            },
            || run.scan(head.last + 1..=u64::MAX, None, &mut add),
        );
        // The plan has counted state records too, so the builder may have read further segments.
        if selection.operation.is_none() && index.load_rest(builder.now.record, head.last)? {
            skippable = index.plan(selection)?.min(skippable);
            continue;
        }
        builder
            .states
            .prepend(scanned.and(rows)?, &mut builder.store);
        if !builder.seen.passing {
            run.scan(0..=head.last, selection.condition(), &mut |_| {
                builder.seen.passing = true;
                false
            })?;
        }
        let replay = added.and_then(|()| builder.finish());
        // A transfer's row starts no earlier than the previous block's arrival. If that may precede
        // the keyframe, retry from an earlier one.
        let links = replay.iter().flat_map(|replay| &replay.links);
        let starts = links.filter(|row| row.rate.is_some()).map(|row| row.start);
        let start = starts.fold(f64::INFINITY, f64::min);
        if head.is_before(start) {
            return Some(replay);
        }
        skippable = index.heads.partition_point(|head| head.is_before(start));
    }
}

/// Calls both functions, the first on another thread if one can be started.
fn in_parallel<A: Send, B>(first: impl Fn() -> A + Sync, second: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let spawn = || thread::Builder::new().spawn_scoped(scope, &first);
        let spawned = cfg!(not(target_family = "wasm")).then(spawn);
        let second = second();
        let first = match spawned {
            Some(Ok(thread)) => thread.join().unwrap_or_else(|it| panic::resume_unwind(it)),
            _ => first(),
        };
        (first, second)
    })
}

/// Restores an empty topology to the last keyframe up to `at`, except for its traffic, and returns
/// it with the number of the next record. `None` if the index is unreadable or has no such
/// keyframe.
pub fn topology(run: &dyn Indexed, at: Time, mut topology: Topology) -> Option<(Topology, u64)> {
    let mut index = Reader::new(run);
    let segments = index.count(|head| head.time <= at.as_nanos())?;
    let head = index.heads[..segments].last()?;
    let non_leaf_steps = index.non_leaf_block_steps(head.last)?;
    for segment in 0..segments {
        for copy in each::<StoredRecord<'_>>(&index.part(segment, Part::History)?) {
            let entry = copy.entry(&index.forms)?;
            let kind = entry.form.kind;
            // Skip corrections of the bytes sent: the history omits most of them, so traffic is
            // counted from the run's records.
            let is_change = TOPOLOGY_KINDS.contains(&kind)
                && !entry.is_correction()
                && !non_leaf_steps.contains(&copy.seq);
            if is_change || (kind, entry.name()) == (Kind::Event, Some("mode")) {
                topology.add(&entry);
            }
        }
    }
    // Steps that change nothing still advance the topology's clock.
    topology.add(&Row {
        time: Time::from_nanos(head.changed),
        ..Row::default()
    });
    Some((topology, head.last + 1))
}

/// The segments of a run that are loaded so far. They are loaded lazily, because a run that is not
/// stored has to compute them.
pub(super) struct Reader<'a> {
    pub(super) run: &'a dyn Indexed,
    pub(super) heads: Vec<Head>,
    pub(super) forms: Vec<Form>,
    pub(super) operation_ids: OperationIds,
}

impl<'a> Reader<'a> {
    fn new(run: &'a dyn Indexed) -> Self {
        Self {
            run,
            heads: Vec::new(),
            forms: Vec::new(),
            operation_ids: OperationIds::default(),
        }
    }

    pub(super) fn part(&self, segment: usize, part: Part) -> Option<Vec<u8>> {
        self.parts(segment..segment + 1, part)
    }

    pub(super) fn parts(&self, mut segments: Range<usize>, part: Part) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        segments.try_for_each(|segment| self.run.read(segment, part, &mut bytes))?;
        Some(bytes)
    }

    /// Returns the record numbers, up to `last`, of the steps about non-leaf blocks of a file's
    /// Merkle DAG. A topology ignores them, but version 3 of the index kept them in its history.
    fn non_leaf_block_steps(&self, last: u64) -> Option<BTreeSet<u64>> {
        let mut found = BTreeSet::new();
        let is_block =
            |form: &Form| (form.kind, form.name.as_deref()) == (Kind::Step, Some("block"));
        if self.run.version() == 3 && self.forms.iter().any(is_block) {
            let blocks: Filter = "kind == step && type == block".parse().ok()?;
            self.run.scan(0..=last, Some(&blocks), &mut |step| {
                found.extend(is_index_block(step).then(|| step.seq()));
                true
            })?;
        }
        Some(found)
    }

    /// Returns the segment that holds `record`.
    pub(super) fn segment_of(&self, record: u64) -> usize {
        self.heads.partition_point(|head| head.last < record)
    }

    /// Returns how many segments may be skipped. For a window, it also loads the heads of the
    /// segments that will be read in any case.
    fn plan(&mut self, selection: &Selection) -> Option<usize> {
        let end = selection.end.map_or(f64::INFINITY, seconds);
        if selection.operation.is_some() {
            let mut segment = 0;
            while self.load(segment)?
                && self.heads[segment].is_before(end)
                && !each(&self.part(segment, Part::Begun)?)
                    .any(|name| selection.is_of(Some(name), &self.operation_ids))
            {
                segment += 1;
            }
            return Some(segment);
        }
        let start = seconds(selection.start?).min(end);
        let before = self.count(|head| head.is_before(start))?;
        self.heads[..before].last()?;
        let mut segment = self.count(|head| head.end().time <= end)? + 1;
        let mut ahead = 0;
        while ahead < u64::from(LOOKAHEAD) && self.load(segment)? {
            ahead += self.heads[segment].records;
            segment += 1;
        }
        // A duplicated message needs its `Sent` record, so that segment cannot be skipped.
        let duplicated = self.heads[before..].iter().filter_map(|it| it.duplicated);
        let originals = duplicated.map(|sent| self.segment_of(sent));
        Some(originals.fold(before, usize::min))
    }

    /// Loads the heads up to that of `record`. Returns whether a new one continues a message or an
    /// operation that was last recorded at or before `restored`.
    fn load_rest(&mut self, record: u64, restored: u64) -> Option<bool> {
        let known = self.heads.len();
        self.count(|head| head.last < record)?;
        let continued = self.parts(known..self.heads.len(), Part::Continued)?;
        let steps = each::<(OperationId, Steps)>(&continued).map(|(_, steps)| steps.last);
        let messages = self.heads[known..].iter().filter_map(|it| it.duplicated);
        let oldest = steps.chain(messages).min();
        Some(oldest.is_some_and(|it| it <= restored))
    }

    /// Counts the segments before the first that fails `test`.
    fn count(&mut self, test: impl Fn(&Head) -> bool) -> Option<usize> {
        let mut segment = 0;
        while self.load(segment)? && test(&self.heads[segment]) {
            segment += 1;
        }
        Some(segment)
    }

    /// Loads the heads up to that of `segment`, and returns whether it exists.
    fn load(&mut self, segment: usize) -> Option<bool> {
        while self.heads.len() <= segment && self.run.has(self.heads.len())? {
            let bytes = self.part(self.heads.len(), Part::Head)?;
            let (head, forms) = <(Head, Vec<Form>)>::take(&mut &bytes[..])?;
            for protocol in forms.iter().filter_map(|form| form.protocol.as_ref()) {
                self.operation_ids.number(protocol);
            }
            self.forms.extend(forms);
            self.heads.push(head);
        }
        Some(segment < self.heads.len())
    }
}

impl Head {
    pub(super) fn end(&self) -> Cursor {
        cursor(Time::from_nanos(self.time), self.last)
    }

    /// Returns whether the segment ends before `time`, by a margin. Blocks that arrive in quick
    /// succession share a transfer row, and the margin keeps a block that arrives at `time` from
    /// joining a transfer of this segment.
    fn is_before(&self, time: f64) -> bool {
        self.end().time + 2.0 * SHORTEST_TRANSFER < time
    }
}
