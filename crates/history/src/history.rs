//! [`History`]: operations, and the order of their invocations and completions.
//!
//! A history has no clock. Checkers only need to know whether one operation ended before another
//! began (Herlihy and Wing 1990, section 2), so events have positions instead of times.

use core::fmt;

use serde_json::Value;

/// The operations of a run. Calls of [`invoke`](Self::invoke) and [`complete`](Self::complete)
/// must follow real time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub(crate) operations: Vec<Operation>,
    /// The number of invocations and completions so far, which is the position of the next.
    events: usize,
    /// Whether a check fails if the history has nothing to check.
    pub(crate) needs_evidence: bool,
}

/// One request of a client, from its invocation to its completion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// The name of the operation in explanations: `line 12`, `ask 3` or `operation 5`.
    pub label: String,
    /// The client. Its operations may overlap.
    pub process: u64,
    /// The function, such as `read` or `cas`.
    pub f: String,
    /// The object that the operation works on, or null if there is only one.
    pub key: Value,
    /// The argument: null if there is none, and a list if there are several.
    pub value: Value,
    /// The outcome of the operation.
    pub outcome: Outcome,
    /// The position of its invocation among all events of the history.
    pub start: usize,
    /// The position of its completion, unless the outcome is [`Outcome::Info`].
    pub end: Option<usize>,
    /// Whether its completion in a file has no field for the result.
    pub(crate) lacks_result: bool,
}

/// The outcome of an operation, in Jepsen's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The operation took effect, and returned this value.
    Ok(Value),
    /// The operation certainly had no effect.
    Fail,
    /// Unknown, as after a timeout: the operation may take effect at any later time, or never.
    Info,
}

impl History {
    /// Returns a history without operations.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Begins an operation and returns its index. Its outcome is [`Outcome::Info`] until it is
    /// completed.
    pub fn invoke(&mut self, process: u64, f: &str, key: Value, value: Value) -> usize {
        let index = self.operations.len();
        self.operations.push(Operation {
            label: format!("operation {}", index + 1),
            process,
            f: f.to_owned(),
            key: canonical(key),
            value: canonical(value),
            outcome: Outcome::Info,
            start: self.events,
            end: None,
            lacks_result: false,
        });
        self.events += 1;
        index
    }

    /// Ends the operation with this index. Does nothing if there is none, or if it has ended.
    pub fn complete(&mut self, operation: usize, outcome: Outcome) {
        let open = self.operations.get_mut(operation);
        let Some(operation) = open.filter(|operation| operation.end.is_none()) else {
            return;
        };
        operation.outcome = match outcome {
            Outcome::Ok(result) => Outcome::Ok(canonical(result)),
            Outcome::Fail => Outcome::Fail,
            Outcome::Info => return,
        };
        operation.end = Some(self.events);
        self.events += 1;
    }

    /// Sets the name that explanations use for the operation with this index.
    pub fn set_label(&mut self, operation: usize, label: impl Into<String>) {
        if let Some(operation) = self.operations.get_mut(operation) {
            operation.label = label.into();
        }
    }

    /// Makes checks refuse this history if it has nothing to check, as they refuse such a file.
    #[doc(hidden)]
    pub fn require_evidence(&mut self) {
        self.needs_evidence = true;
    }

    /// Returns the operations in the order of their invocations.
    #[must_use]
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }
}

impl Operation {
    /// Returns what the operation returned, if it is known to have taken effect.
    #[must_use]
    pub fn result(&self) -> Option<&Value> {
        match &self.outcome {
            Outcome::Ok(result) => Some(result),
            Outcome::Fail | Outcome::Info => None,
        }
    }

    /// Returns whether this operation ended before `other` began.
    #[must_use]
    pub fn precedes(&self, other: &Self) -> bool {
        self.end.is_some_and(|end| end < other.start)
    }

    /// Returns the call as one short line: `put("x", 1)`.
    #[must_use]
    pub fn call(&self) -> String {
        let arguments = [&self.key, &self.value].into_iter();
        let arguments = arguments.filter(|value| !value.is_null()).map(shown);
        let arguments = arguments.collect::<Vec<_>>().join(", ");
        format!("{}({arguments})", printable(&self.f))
    }

    /// Returns the outcome as one short line: the result, `ok`, `failed` or `unknown`.
    #[must_use]
    pub fn answer(&self) -> String {
        match &self.outcome {
            // Some tests put the result of a read into its invocation too.
            Outcome::Ok(result) if self.f == "read" => shown(result),
            // Jepsen repeats the argument of a write as its result.
            Outcome::Ok(result) if !self.value.is_null() && *result == self.value => "ok".into(),
            Outcome::Ok(Value::Null) if !self.value.is_null() => "ok".into(),
            Outcome::Ok(result) => shown(result),
            Outcome::Fail => "failed".into(),
            Outcome::Info => "unknown".into(),
        }
    }
}

/// Formats as `line 12: p3 read() → 1`.
impl fmt::Display for Operation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let call = self.call();
        let answer = self.answer();
        write!(out, "{}: p{} {call} → {answer}", self.label, self.process)
    }
}

/// Returns the list that a read returned. Null is the empty list.
pub(crate) fn elements(read: &Value) -> &[Value] {
    read.as_array().map_or(&[], Vec::as_slice)
}

/// Returns a value as one short line.
pub(crate) fn shown(value: &Value) -> String {
    printable(&value.to_string())
}

/// Shortens text from a history, and escapes what a terminal would interpret. It keeps more of the
/// end, where lists that grow by appending differ.
pub(crate) fn printable(text: &str) -> String {
    const HEAD: usize = 40;
    const TAIL: usize = 80;
    let omitted = HEAD..text.chars().count().saturating_sub(TAIL);
    let mut line = String::new();
    for (at, ch) in text.chars().enumerate() {
        if omitted.contains(&at) {
            line.extend((at == HEAD).then_some('…'));
        } else if ch.is_control() {
            line.extend(ch.escape_default());
        } else {
            line.push(ch);
        }
    }
    line
}

/// Turns whole numbers into integers, so that `1.0` equals `1`.
pub(crate) fn canonical(mut value: Value) -> Value {
    const EXACT: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let mut open = vec![&mut value];
    while let Some(part) = open.pop() {
        let real = part.as_f64().filter(|_| part.is_f64());
        if let Some(whole) = real.filter(|real| real.fract() == 0.0 && real.abs() <= EXACT) {
            *part = (whole as i64).into();
        }
        match part {
            Value::Array(items) => open.extend(items),
            Value::Object(entries) => open.extend(entries.values_mut()),
            _ => {}
        }
    }
    value
}
