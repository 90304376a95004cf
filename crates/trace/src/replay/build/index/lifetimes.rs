//! [`Lifetimes`]: the positions of the steps of every operation that a builder may still track.
//!
//! With a filter, an operation's row begins with the first step that passes. So an operation counts
//! as open here from any step that could begin an open row, until a step that ends its row under
//! every filter.

use peerglass_core::{Peer, Time};
use rustc_hash::FxHashMap;

use super::super::operation_id::OperationId;
use super::super::operations::is_idle;
use super::codec::Codec;
use super::indexer::{Class, cursor};
use super::{Part, Segment};
use crate::filter::Look;
use crate::{Kind, Outline};

/// The numbers of an operation's records so far.
#[derive(Clone, Copy, Debug)]
pub(super) struct Steps {
    pub(super) first: u64,
    /// The first record that ends the operation or reports its success.
    pub(super) outcome: Option<u64>,
    pub(super) last: u64,
    /// Whether the operation's rows depend on more than these three records, even without a filter.
    pub(super) needs_all_steps: bool,
}

/// The lifetime of one operation so far.
#[derive(Debug)]
struct Lifetime {
    steps: Steps,
    /// The time of its last record.
    time: Time,
    /// The name of the step that means success, if the first step gives one.
    aim: Option<Box<str>>,
    is_open: bool,
}

#[derive(Debug, Default)]
pub(super) struct Lifetimes {
    all: FxHashMap<OperationId, Lifetime>,
    /// The operations that were open at some point in this segment.
    opened: Vec<OperationId>,
    /// The record with which each peer last went down.
    downs: FxHashMap<Peer, u64>,
    /// The last record of the previous segment.
    previous: Option<u64>,
    /// The number of operations left by the last sweep.
    swept: usize,
}

impl Lifetimes {
    pub(super) fn went_down(&mut self, peer: Peer, record: u64) {
        self.downs.insert(peer, record);
    }

    pub(super) fn add(
        &mut self,
        name: OperationId,
        record: &impl Look,
        class: Class,
        out: &mut Segment,
    ) {
        let seq = record.seq();
        let time = record.time();
        let lifetime = match self.all.get_mut(&name) {
            Some(lifetime) if !lifetime.has_expired(name, &self.downs, time, seq) => lifetime,
            _ if class.kind == Kind::Event => return,
            _ => {
                name.put(out.part(Part::Begun));
                let lifetime = Lifetime::new(record, class);
                self.all.entry(name).insert_entry(lifetime).into_mut()
            }
        };
        if Some(lifetime.steps.last) <= self.previous {
            (name, lifetime.steps).put(out.part(Part::Continued));
        }
        // After an idle period a builder may have evicted the operation, and would then begin a new
        // row at this step.
        lifetime.steps.needs_all_steps =
            lifetime.steps.needs_all_steps || lifetime.is_idle(time, seq);
        (lifetime.steps.last, lifetime.time) = (seq, time);
        if class.ends || (lifetime.aim.is_some() && lifetime.aim.as_deref() == record.name()) {
            lifetime.steps.outcome.get_or_insert(seq);
        }
        if class.ends {
            lifetime.is_open = false;
        } else if class.opens && !std::mem::replace(&mut lifetime.is_open, true) {
            self.opened.push(name);
        }
    }

    /// Ends a segment with the record `seq`, and returns the open operations.
    #[allow(
        clippy::disallowed_methods,
        reason = "the order of removal has no effect"
    )]
    pub(super) fn cut(&mut self, time: Time, seq: u64) -> Vec<(OperationId, Steps)> {
        self.previous = Some(seq);
        let is_alive = |name: OperationId, lifetime: &Lifetime| {
            !lifetime.has_expired(name, &self.downs, time, seq)
        };
        if self.all.len() > 2 * self.swept {
            self.all.retain(|name, lifetime| is_alive(*name, lifetime));
            self.swept = self.all.len();
        }
        let open = self.opened.drain(..).filter_map(|name| {
            let lifetime = self.all.get(&name)?;
            (lifetime.is_open && is_alive(name, lifetime)).then_some((name, lifetime.steps))
        });
        let mut open: Vec<_> = open.collect();
        open.sort_by_key(|(_, steps)| steps.first);
        open.dedup_by_key(|(name, _)| *name);
        self.opened.extend(open.iter().map(|(name, _)| name));
        open
    }
}

impl Lifetime {
    fn new(first: &impl Look, class: Class) -> Self {
        let aim = first.field("aim").filter(|_| class.kind == Kind::Step);
        Self {
            steps: Steps {
                first: first.seq(),
                outcome: None,
                last: first.seq(),
                // Each step of a lookup adds to its progress.
                needs_all_steps: matches!(first.name(), Some("begin" | "find")),
            },
            time: first.time(),
            aim: aim.and_then(|_| Outline::aim(&first.as_row()).map(Box::from)),
            is_open: false,
        }
    }

    /// Returns whether the operation's peer has gone down since its last step, or the operation is
    /// closed and idle.
    #[inline]
    fn has_expired(
        &self,
        name: OperationId,
        downs: &FxHashMap<Peer, u64>,
        time: Time,
        seq: u64,
    ) -> bool {
        name.peer.and_then(|peer| downs.get(&peer)) > Some(&self.steps.last)
            || (!self.is_open && self.is_idle(time, seq))
    }

    fn is_idle(&self, time: Time, seq: u64) -> bool {
        is_idle(cursor(self.time, self.steps.last), cursor(time, seq), false)
    }
}
