//! [`Level`]: what each isolation level forbids.

use crate::names::Consistency;
use crate::search::Order;

/// Anomalies that are always forbidden together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// G0, `duplicate-elements` and `garbage-read`.
    DirtyWrite,
    /// G1a, G1b, G1c, `future-read` and `incompatible-order`.
    DirtyRead,
    /// Two transactions read the same version of a key, and both change it.
    LostUpdate,
    /// A read contradicts its own transaction.
    Internal,
    /// A transaction sees one write of another, and then misses a second.
    FracturedLater,
    /// Like `FracturedLater`, with the reads in either order.
    Fractured,
    /// G-single: a cycle with exactly one anti-dependency. It includes fractured reads.
    GSingle,
    /// G-nonadjacent: a cycle with several anti-dependencies, of which no two are consecutive.
    Nonadjacent,
    /// G2-item.
    WriteSkew,
}

#[derive(Clone, Copy)]
pub(crate) struct Level {
    classes: &'static [Class],
    /// The order of transactions that counts as a dependency too.
    pub(super) order: Option<Order>,
}

impl Level {
    /// Returns the level for `consistency`, or `None` if it is not an isolation level.
    pub(crate) fn of(consistency: Consistency) -> Option<Self> {
        use Class::{
            DirtyRead, DirtyWrite, Fractured, FracturedLater, GSingle, Internal, LostUpdate,
            Nonadjacent, WriteSkew,
        };
        use Consistency as C;
        /// The classes in the order in which successively stronger levels forbid them.
        const CHAIN: &[Class] = &[
            DirtyWrite,
            DirtyRead,
            LostUpdate,
            Internal,
            GSingle,
            Nonadjacent,
            WriteSkew,
        ];
        let session = Some(Order::Program);
        let strong = Some(Order::RealTime);
        let uncommitted = &CHAIN[..1];
        let committed = &CHAIN[..2];
        let snapshot = &CHAIN[..6];
        let (classes, order): (&[Class], _) = match consistency {
            C::ReadUncommitted => (uncommitted, None),
            C::StrongSessionReadUncommitted => (uncommitted, session),
            C::StrongReadUncommitted => (uncommitted, strong),
            C::ReadCommitted => (committed, None),
            C::StrongSessionReadCommitted => (committed, session),
            C::StrongReadCommitted => (committed, strong),
            C::CursorStability => (&CHAIN[..3], None),
            C::MonotonicAtomicView => (&[DirtyWrite, DirtyRead, FracturedLater], None),
            C::ReadAtomic => (&[DirtyWrite, DirtyRead, Internal, Fractured], None),
            C::UpdateAtomic => (
                &[DirtyWrite, DirtyRead, Internal, Fractured, LostUpdate],
                None,
            ),
            C::ConsistentView | C::ParallelSnapshotIsolation => (&CHAIN[..5], None),
            C::SnapshotIsolation => (snapshot, None),
            C::StrongSessionSnapshotIsolation => (snapshot, session),
            C::StrongSnapshotIsolation => (snapshot, strong),
            // They differ only in reads by predicate, which these histories do not have.
            C::RepeatableRead | C::Serializable => (CHAIN, None),
            C::StrongSessionSerializable => (CHAIN, session),
            C::StrictSerializable => (CHAIN, strong),
            C::Linearizable
            | C::Sequential
            | C::ReadYourWrites
            | C::Eventual
            | C::NoOverdraft
            | C::ConstantTotal => return None,
        };
        Some(Self { classes, order })
    }

    pub(super) fn forbids(self, class: Class) -> bool {
        self.classes.contains(&class)
    }
}
