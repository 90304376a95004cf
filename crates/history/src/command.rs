//! Operations as a simulated application issues them: a command such as `["put", "x", 1]`, and a
//! result. Requests from Python and the records of a run have this form.

use serde_json::Value;

use crate::history::{History, Outcome};
use crate::names::Datatype;

impl History {
    /// Begins the operation that `command` stands for: a function's name, or a list of the name and
    /// the arguments. For [`Datatype::Kv`], the first argument is the key. Anything else is taken
    /// for a transaction's list of reads and writes.
    #[doc(hidden)]
    pub fn invoke_command(&mut self, process: u64, datatype: Datatype, command: &Value) -> usize {
        let (f, mut arguments) = match (command, &command[0]) {
            (Value::String(f), _) => (&**f, Vec::new()),
            (Value::Array(parts), Value::String(f)) => (&**f, parts[1..].to_vec()),
            _ => ("txn", vec![command.clone()]),
        };
        let key = match datatype == Datatype::Kv && !arguments.is_empty() {
            true => arguments.remove(0),
            false => Value::Null,
        };
        let value = match arguments.len() {
            0 | 1 => arguments.pop().unwrap_or_default(),
            _ => Value::Array(arguments),
        };
        self.invoke(process, &f.to_lowercase(), key, value)
    }

    /// Ends an operation with the result of its command. `":fail"` and `":info"` stand for those
    /// outcomes, and a transaction that returns `false` has aborted.
    #[doc(hidden)]
    pub fn complete_command(&mut self, operation: usize, datatype: Datatype, result: Value) {
        let outcome = match result.as_str() {
            Some(":fail") => Outcome::Fail,
            Some(":info") => Outcome::Info,
            _ if datatype.has_transactions() && result == false => Outcome::Fail,
            _ => Outcome::Ok(result),
        };
        self.complete(operation, outcome);
    }
}
