//! The record that marks a run of which only a time window, or the records that passed a filter,
//! were kept.
//!
//! It is a `fault` with a reserved name, so that older releases still read the run. Its `why` is the
//! selection in the filter language. It is the first record, and is repeated at the window's end.

use crate::filter::Look;
use crate::{Filter, Kind};

/// The name of the record.
pub const PARTIAL: &str = "partial";

/// Returns the filter with which the run was recorded, if `record` marks a partial run.
#[must_use]
pub fn selection(record: &dyn Look) -> Option<Filter> {
    let is_mark = record.which()? == Kind::Fault && record.name()? == PARTIAL;
    is_mark.then(|| record.why()?.parse().ok())?
}
