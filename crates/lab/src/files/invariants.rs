//! The invariants of file sharing, for routing tables, blocks and stored records.

mod blocks;
mod tables;
mod values;

use peerglass_sim::{Invariant, Watch};
use peerglass_stack::Stack;

use super::host::{Catalogue, LabHost};
use super::plan::Orders;
use crate::interface::Invariants;
use crate::run::Run;
use crate::scenario::Join;

pub use blocks::Blocks;
pub use tables::Tables;
pub use values::Values;

/// A run with invariant checking, recorded into `R`.
pub type WatchedRun<R> = Run<Watch<Stack, LabHost, R>>;

/// The names of the invariants.
pub(super) const NAMES: &[&str] = &["tables", "blocks", "values"];

/// Returns the name and the statement of each invariant.
pub(super) fn statements() -> Vec<(&'static str, &'static str)> {
    let statements = [Tables.says(), Blocks.says(), values::STATEMENT];
    NAMES.iter().copied().zip(statements).collect()
}

/// Builds the invariants that `invariants` selects.
pub(super) fn wanted(
    invariants: &Invariants,
    joins: &[Join],
    operations: &Orders,
    catalogue: &Catalogue,
) -> Vec<Box<dyn Invariant<Stack, LabHost>>> {
    let mut wanted: Vec<Box<dyn Invariant<Stack, LabHost>>> = Vec::new();
    if invariants.wants("tables") {
        wanted.push(Box::new(Tables));
    }
    if invariants.wants("blocks") {
        wanted.push(Box::new(Blocks));
    }
    if invariants.wants("values") {
        wanted.push(Box::new(Values::of(joins, operations, catalogue)));
    }
    wanted
}
