//! The models of registers, counters, queues, locks and sets.

mod queue;
pub(crate) mod set;
mod state;

use serde_json::Value;

use crate::history::{Operation, printable, shown};
use crate::names::Datatype;

/// A datatype without transactions, and its initial state. It implements `Machine`, the search's
/// interface to a model, which applies operations in place and can undo them.
pub(crate) struct Builtin {
    datatype: Datatype,
    initial: Value,
}

/// The decoded function and arguments of an operation.
#[derive(Clone, Copy)]
pub(crate) enum Request<'h> {
    Read,
    Write(&'h Value),
    /// Appends to a register, enqueues, or adds to a set.
    Append(&'h Value),
    Cas {
        from: &'h Value,
        to: &'h Value,
    },
    Add(i64),
    Dequeue,
    /// Acquires (`true`) or releases a lock.
    Lock(bool),
}

impl Builtin {
    /// Creates a model. A null `initial` selects the datatype's default initial state.
    pub(crate) fn new(datatype: Datatype, initial: &Value) -> Result<Self, String> {
        let initial = match (datatype, initial) {
            (Datatype::Counter, Value::Null) => 0.into(),
            (Datatype::Queue, Value::Null) => Value::Array(Vec::new()),
            (Datatype::Lock, Value::Null) => false.into(),
            (Datatype::Counter, _) if !initial.is_i64() => return Err("an integer".into()),
            (Datatype::Queue, _) if !initial.is_array() => return Err("a list".into()),
            (Datatype::Lock, _) if !initial.is_boolean() => return Err("true or false".into()),
            _ => initial.clone(),
        };
        Ok(Self { datatype, initial })
    }

    /// Decodes an operation, or explains why this datatype does not support it.
    pub(crate) fn request<'h>(&self, operation: &'h Operation) -> Result<Request<'h>, String> {
        use Datatype::{Counter, Kv, Lock, Queue, Register, Set};
        let value = &operation.value;
        Ok(match (self.datatype, &*operation.f) {
            (Set, "read" | "get") => match operation.result() {
                None | Some(Value::Null | Value::Array(_)) => Request::Read,
                Some(other) => return Err(format!("`read` returns a list, not {}", shown(other))),
            },
            (Set, "add" | "broadcast") => Request::Append(value),
            (Register | Kv | Counter, "read" | "get") => Request::Read,
            (Register | Kv, "write" | "put") => Request::Write(value),
            (Register | Kv, "append") | (Queue, "enqueue") => Request::Append(value),
            (Register | Kv, "cas") => match value.as_array().map(Vec::as_slice) {
                Some([from, to]) => Request::Cas { from, to },
                _ => return Err(format!("`cas` takes [from, to], not {}", shown(value))),
            },
            (Counter, "add") => match value.as_i64() {
                Some(amount) => Request::Add(amount),
                None => return Err(format!("`add` takes an integer, not {}", shown(value))),
            },
            (Queue, "dequeue") => Request::Dequeue,
            (Lock, "acquire") => Request::Lock(true),
            (Lock, "release") => Request::Lock(false),
            (datatype, f) => {
                let known = match datatype {
                    Counter | Set => "add and read",
                    Queue => "enqueue and dequeue",
                    Lock => "acquire and release",
                    _ => "read (or get), write (or put), append and cas",
                };
                let f = printable(f);
                return Err(format!(
                    "the model `{datatype}` has {known}, but no `{f}`: choose another model"
                ));
            }
        })
    }

    /// Returns whether the observed value `seen` is consistent with `state`.
    pub(crate) fn matches(&self, state: &Value, seen: &Value) -> bool {
        let is_empty = || seen == "" || seen.as_array().is_some_and(Vec::is_empty);
        state == seen || (self.datatype == Datatype::Kv && state.is_null() && is_empty())
    }
}

/// Returns whether a `cas`, an `acquire` or a `release` reported that it did nothing.
pub(crate) fn is_refused(operation: &Operation) -> bool {
    operation.result() == Some(&Value::Bool(false))
}
