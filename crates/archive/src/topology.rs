//! The topology (overlay graph) of a run at one moment.
//!
//! *Corrections* are steps that adjust the count of bytes sent. A file's *root and index blocks*
//! only list its other blocks, and do not count as transfers.

use std::collections::BTreeSet;

use peerglass_core::Time;
use peerglass_trace::internal::{CORRECTIONS, ROLES};
use peerglass_trace::topology::draw::History;
use peerglass_trace::topology::{Topology, is_index_block};

use crate::recorded::internal_filter;
use crate::{Recorded, RecordedError};

impl Recorded {
    /// Advances an empty `topology` to the time `at`, or to the end, and records its changes in
    /// `history`. With the run's index most records need not be read, unless a history or traffic
    /// is wanted.
    ///
    /// # Errors
    ///
    /// When the records cannot be read.
    #[doc(hidden)]
    pub fn topology(
        &self,
        at: Option<Time>,
        mut topology: Topology,
        mut history: Option<&mut History>,
    ) -> Result<Topology, RecordedError> {
        let at = at.unwrap_or(Time::from_nanos(u64::MAX));
        let from = match self {
            Recorded::Run(run) if history.is_none() => run.resume_topology(at, &mut topology)?,
            _ => 0,
        };
        let rest = format!("seq >= {from} && time <= {}ns", at.as_nanos());
        let changes = format!(
            "{rest} && kind in {{step, up, down, link_up, link_down, fault}} && !{CORRECTIONS}"
        );
        let index_blocks = self.index_blocks(&rest)?;
        self.each(internal_filter(&changes).as_ref(), |row| {
            if !index_blocks.contains(&row.seq())
                && let Some((change, history)) = topology.add(row).zip(history.as_mut())
            {
                history.add(change, &topology);
            }
            Ok::<_, RecordedError>(())
        })?;
        if topology.counts_traffic() {
            let traffic = format!(
                "time <= {}ns && (kind == sent || {CORRECTIONS})",
                at.as_nanos()
            );
            self.each(internal_filter(&traffic).as_ref(), |row| {
                topology.add(row);
                Ok::<_, RecordedError>(())
            })?;
        }
        // Only these few records are read with their contents.
        let roles = format!("{rest} && {ROLES}");
        for row in self.rows(internal_filter(&roles).as_ref())? {
            topology.add(&row?);
        }
        Ok(topology)
    }

    /// Returns the numbers of the steps that pass `condition` and are about a root or index block.
    /// A topology must skip them if it gets records without their contents.
    ///
    /// # Errors
    ///
    /// When the records cannot be read.
    pub(crate) fn index_blocks(&self, condition: &str) -> Result<BTreeSet<u64>, RecordedError> {
        let blocks = format!("{condition} && kind == step && type == block");
        let mut found = BTreeSet::new();
        for row in self.rows(internal_filter(&blocks).as_ref())? {
            let row = row?;
            found.extend(is_index_block(&row).then_some(row.seq));
        }
        Ok(found)
    }
}
