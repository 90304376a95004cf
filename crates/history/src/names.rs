//! [`Datatype`] and [`Consistency`]: what a system stores, and what it promises.

use core::fmt;
use core::str::FromStr;

use crate::history::printable;
use crate::transactions::Level;

/// Other names of isolation levels, as in Adya's thesis and in Elle.
const SYNONYMS: [(&str, Consistency); 14] = [
    ("strong-serializable", Consistency::StrictSerializable),
    ("conflict-serializable", Consistency::Serializable),
    ("pl-1", Consistency::ReadUncommitted),
    ("pl-2", Consistency::ReadCommitted),
    ("pl-cs", Consistency::CursorStability),
    ("pl-2+", Consistency::ConsistentView),
    ("pl-2.99", Consistency::RepeatableRead),
    ("pl-si", Consistency::SnapshotIsolation),
    ("pl-3", Consistency::Serializable),
    ("pl-ss", Consistency::StrictSerializable),
    ("strong-pl-1", Consistency::StrongReadUncommitted),
    ("strong-pl-2", Consistency::StrongReadCommitted),
    (
        "strong-session-pl-1",
        Consistency::StrongSessionReadUncommitted,
    ),
    (
        "strong-session-pl-2",
        Consistency::StrongSessionReadCommitted,
    ),
];

/// Elle's levels whose own anomalies are not checked, each with a stronger and a weaker level.
const UNCHECKED: [(&[&str], Consistency, Consistency); 4] = [
    (
        &["causal-cerone", "prefix"],
        Consistency::SnapshotIsolation,
        Consistency::ReadAtomic,
    ),
    (
        &[
            "monotonic-view",
            "pl-2l",
            "monotonic-snapshot-read",
            "pl-msr",
        ],
        Consistency::SnapshotIsolation,
        Consistency::ReadCommitted,
    ),
    (
        &["forward-consistent-view", "pl-fcv"],
        Consistency::SnapshotIsolation,
        Consistency::ConsistentView,
    ),
    (
        &["update-serializable", "pl-3u"],
        Consistency::Serializable,
        Consistency::ConsistentView,
    ),
];

/// A built-in model of the data. Operations with different keys work on separate objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Datatype {
    /// `read`, `write` and `cas` (compare-and-set) with the argument `[from, to]`. A `cas` that
    /// returns `false` has seen another value.
    Register,
    /// A register for each key, with `get`, `put`, `cas` and `append`. Text is appended to text,
    /// and anything else to a list. A missing key reads as null, `""` or `[]`.
    Kv,
    /// `add` and `read` of an integer.
    Counter,
    /// `enqueue` and `dequeue`, first in, first out. An empty queue returns null.
    Queue,
    /// `acquire` and `release`. One that returns `false` had no effect.
    Lock,
    /// Transactions of `["r", key, list]` and `["append", key, element]`.
    ListAppend,
    /// Transactions of `["r", key, value]` and `["w", key, value]`.
    RwRegister,
    /// `add` of an element, and `read` of all elements in any order.
    Set,
    /// `transfer` between accounts, and `read` of all balances.
    Bank,
}

/// A consistency model, or an isolation level of transactions (Adya 1999).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Consistency {
    /// Each operation takes effect at one instant between its invocation and its completion.
    Linearizable,
    /// One order of all operations explains the results and keeps the order of each process.
    Sequential,
    /// A process never reads a value that its own writes have replaced.
    ReadYourWrites,
    /// Transactions write all keys in the same order.
    ReadUncommitted,
    /// Read uncommitted, and transactions read only the final values of committed transactions.
    ReadCommitted,
    /// Read committed, each transaction reads from one snapshot, and no update is lost.
    SnapshotIsolation,
    /// One order of the transactions explains the results.
    Serializable,
    /// Serializability whose order also respects real time.
    StrictSerializable,
    /// Adya's PL-2.99. Without reads by predicate, it equals [`Self::Serializable`].
    RepeatableRead,
    /// Read committed, and no update is lost.
    CursorStability,
    /// Read committed, and after seeing one write of a transaction, a reader sees all of them.
    MonotonicAtomicView,
    /// Read committed, and a reader sees all writes of a transaction or none.
    ReadAtomic,
    /// Read atomic, and no update is lost.
    UpdateAtomic,
    /// Adya's PL-2+: a transaction misses no write that it depends on.
    ConsistentView,
    /// Snapshot isolation in which readers may see independent writes in different orders.
    ParallelSnapshotIsolation,
    /// Serializability that respects the order of each process.
    StrongSessionSerializable,
    /// Snapshot isolation that respects real time.
    StrongSnapshotIsolation,
    /// Snapshot isolation that respects the order of each process.
    StrongSessionSnapshotIsolation,
    /// Read committed that respects real time.
    StrongReadCommitted,
    /// Read committed that respects the order of each process.
    StrongSessionReadCommitted,
    /// Read uncommitted that respects real time.
    StrongReadUncommitted,
    /// Read uncommitted that respects the order of each process.
    StrongSessionReadUncommitted,
    /// The last read of a set has every element that was added, and no read has another.
    Eventual,
    /// All reads of a bank have the same total, and no balance is negative.
    NoOverdraft,
    /// All reads of a bank have the same total.
    ConstantTotal,
}

/// An error for a name that is not a known [`Datatype`] or [`Consistency`].
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct UnknownName {
    message: String,
}

impl Datatype {
    /// All datatypes.
    pub const ALL: &[Self] = &[
        Self::Register,
        Self::Kv,
        Self::Counter,
        Self::Queue,
        Self::Lock,
        Self::ListAppend,
        Self::RwRegister,
        Self::Set,
        Self::Bank,
    ];

    /// Returns the datatype's name, such as `list-append`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Kv => "kv",
            Self::Counter => "counter",
            Self::Queue => "queue",
            Self::Lock => "lock",
            Self::ListAppend => "list-append",
            Self::RwRegister => "rw-register",
            Self::Set => "set",
            Self::Bank => "bank",
        }
    }

    /// Returns the datatype's main consistency models, strongest first: each implies the next. It
    /// [supports](Self::supports) others that do not fit into one order.
    #[must_use]
    pub fn consistencies(self) -> &'static [Consistency] {
        match self {
            Self::Register | Self::Kv => &Consistency::ALL[..3],
            Self::Counter | Self::Queue | Self::Lock | Self::Set => &Consistency::ALL[..2],
            Self::ListAppend | Self::RwRegister => &Consistency::ALL[3..8],
            Self::Bank => &[Consistency::NoOverdraft, Consistency::ConstantTotal],
        }
    }

    /// Returns whether the datatype can be checked for this consistency model.
    #[must_use]
    pub fn supports(self, consistency: Consistency) -> bool {
        self.consistencies().contains(&consistency)
            || (self.has_transactions() && Level::of(consistency).is_some())
            || (self == Self::Set && consistency == Consistency::Eventual)
    }

    pub(crate) const fn has_transactions(self) -> bool {
        matches!(self, Self::ListAppend | Self::RwRegister)
    }
}

impl Consistency {
    /// The main consistency models and isolation levels, each strongest first, and then all others.
    pub const ALL: &[Self] = &[
        Self::Linearizable,
        Self::Sequential,
        Self::ReadYourWrites,
        Self::StrictSerializable,
        Self::Serializable,
        Self::SnapshotIsolation,
        Self::ReadCommitted,
        Self::ReadUncommitted,
        Self::RepeatableRead,
        Self::CursorStability,
        Self::MonotonicAtomicView,
        Self::ReadAtomic,
        Self::UpdateAtomic,
        Self::ConsistentView,
        Self::ParallelSnapshotIsolation,
        Self::StrongSessionSerializable,
        Self::StrongSnapshotIsolation,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongReadCommitted,
        Self::StrongSessionReadCommitted,
        Self::StrongReadUncommitted,
        Self::StrongSessionReadUncommitted,
        Self::Eventual,
        Self::NoOverdraft,
        Self::ConstantTotal,
    ];

    /// Returns the consistency model's name, such as `read-your-writes`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Sequential => "sequential",
            Self::ReadYourWrites => "read-your-writes",
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict-serializable",
            Self::RepeatableRead => "repeatable-read",
            Self::CursorStability => "cursor-stability",
            Self::MonotonicAtomicView => "monotonic-atomic-view",
            Self::ReadAtomic => "read-atomic",
            Self::UpdateAtomic => "update-atomic",
            Self::ConsistentView => "consistent-view",
            Self::ParallelSnapshotIsolation => "parallel-snapshot-isolation",
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::StrongReadCommitted => "strong-read-committed",
            Self::StrongSessionReadCommitted => "strong-session-read-committed",
            Self::StrongReadUncommitted => "strong-read-uncommitted",
            Self::StrongSessionReadUncommitted => "strong-session-read-uncommitted",
            Self::Eventual => "eventual",
            Self::NoOverdraft => "no-overdraft",
            Self::ConstantTotal => "constant-total",
        }
    }
}

impl FromStr for Datatype {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        // Jepsen's names.
        let name = match name {
            "cas-register" => "register",
            "mutex" => "lock",
            other => other,
        };
        let known: Vec<_> = Self::ALL.iter().map(|it| it.name()).collect();
        Ok(Self::ALL[position("model", name, &known)?])
    }
}

impl FromStr for Consistency {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let plain = name.to_ascii_lowercase().replace('_', "-");
        if let Some((_, level)) = SYNONYMS.iter().find(|(synonym, _)| *synonym == plain) {
            return Ok(*level);
        }
        if let Some((_, stronger, weaker)) = UNCHECKED
            .iter()
            .find(|(names, ..)| names.contains(&&*plain))
        {
            let message = format!(
                "the level `{name}` cannot be checked: it holds if `{stronger}` does, and is \
                 violated if `{weaker}` is, so check those"
            );
            return Err(UnknownName { message });
        }
        let known: Vec<_> = Self::ALL.iter().map(|it| it.name()).collect();
        Ok(Self::ALL[position("consistency model", name, &known)?])
    }
}

fn position(what: &str, name: &str, known: &[&str]) -> Result<usize, UnknownName> {
    let found = known.iter().position(|it| *it == name.replace('_', "-"));
    found.ok_or_else(|| {
        let name = printable(name);
        let known = known.join(", ");
        let message = format!("unknown {what} `{name}`: choose from {known}");
        UnknownName { message }
    })
}

impl fmt::Display for Datatype {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}
