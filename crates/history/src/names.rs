//! [`Datatype`] and [`Consistency`]: what a system stores, and what it promises.

use core::fmt;
use core::str::FromStr;

use crate::history::printable;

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
    /// Also, they read only the final values of committed transactions.
    ReadCommitted,
    /// Also, each reads from one snapshot, and no update is lost.
    SnapshotIsolation,
    /// One order of the transactions explains the results.
    Serializable,
    /// That order also respects real time.
    StrictSerializable,
}

/// A name that is no [`Datatype`] or no [`Consistency`].
#[derive(Debug, thiserror::Error)]
#[error("unknown {what} `{}`: choose from {}", printable(.name), .known.join(", "))]
pub struct UnknownName {
    what: &'static str,
    name: String,
    known: Vec<&'static str>,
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
    ];

    /// Returns its name: `list-append`.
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
        }
    }

    /// Returns the consistency models that can be checked for it, strongest first.
    #[must_use]
    pub fn consistencies(self) -> &'static [Consistency] {
        match self {
            Self::Register | Self::Kv => &Consistency::ALL[..3],
            Self::Counter | Self::Queue | Self::Lock => &Consistency::ALL[..2],
            Self::ListAppend | Self::RwRegister => &Consistency::ALL[3..],
        }
    }

    pub(crate) const fn has_transactions(self) -> bool {
        matches!(self, Self::ListAppend | Self::RwRegister)
    }
}

impl Consistency {
    /// All consistency models and then all isolation levels, each strongest first.
    pub const ALL: &[Self] = &[
        Self::Linearizable,
        Self::Sequential,
        Self::ReadYourWrites,
        Self::StrictSerializable,
        Self::Serializable,
        Self::SnapshotIsolation,
        Self::ReadCommitted,
        Self::ReadUncommitted,
    ];

    /// Returns its name: `read-your-writes`.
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
        let known = Self::ALL.iter().map(|it| it.name()).collect();
        Ok(Self::ALL[position("model", name, known)?])
    }
}

impl FromStr for Consistency {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let known = Self::ALL.iter().map(|it| it.name()).collect();
        Ok(Self::ALL[position("consistency model", name, known)?])
    }
}

fn position(
    what: &'static str,
    name: &str,
    known: Vec<&'static str>,
) -> Result<usize, UnknownName> {
    let name = name.to_owned();
    let found = known.iter().position(|it| *it == name.replace('_', "-"));
    found.ok_or(UnknownName { what, name, known })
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
