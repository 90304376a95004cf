//! Consistency checkers for histories of operations.
//!
//! A [`History`] lists what clients asked of a system, what they got back, and which operations
//! ended before which others began. A [`Checker`] decides whether a correct system could have
//! produced it. It needs nothing but the history, so it works for any system.
//!
//! ```
//! use peerglass_history::{Checker, Consistency, Datatype, History, Outcome, Value};
//!
//! // p0 writes 1. After that has ended, p1 still reads the initial value.
//! let mut history = History::new();
//! let write = history.invoke(0, "write", Value::Null, 1.into());
//! history.complete(write, Outcome::Ok(Value::Null));
//! let read = history.invoke(1, "read", Value::Null, Value::Null);
//! history.complete(read, Outcome::Ok(Value::Null));
//!
//! let register = Checker::new(Datatype::Register);
//! assert_eq!(register.check(&history)?.anomalies()[0].operations, [write, read]);
//! assert!(register.consistency(Consistency::Sequential).check(&history)?.is_valid());
//! # Ok::<(), peerglass_history::CheckError>(())
//! ```
//!
//! Deciding linearizability is NP-complete, so every check has a budget. It is counted in steps,
//! not seconds: the verdict is the same on every machine. A check that spends its budget is
//! [`Verdict::Undecided`].
//!
//! A *process* is a client, and an *object* is the data under one key. Internally, an *entry* is an
//! operation that may have had an effect or a result, with its index in the history. To *place* an
//! entry is to append it to the sequential order that a check is building.
//!
//! | module | contents |
//! |---|---|
//! | `history`, `command` | operations, and their form as a command with a result |
//! | `read` | Jepsen's EDN and logs, and JSON Lines |
//! | `checker`, `names`, `verdict` | what to check, and the answer |
//! | `evidence` | whether a file has anything to check |
//! | `model`, `datatypes` | sequential specifications |
//! | `order`, `search` | linearizability and sequential consistency |
//! | `session` | read-your-writes |
//! | `bank` | the total of a bank's accounts |
//! | `transactions` | isolation levels |

mod bank;
mod checker;
mod command;
mod datatypes;
mod evidence;
mod fingerprint;
mod history;
mod model;
mod names;
mod order;
mod read;
mod search;
mod session;
mod transactions;
mod verdict;

pub use checker::{CheckError, Checker, DEFAULT_STEPS, check_model};
pub use history::{History, Operation, Outcome};
pub use model::{Model, Step};
pub use names::{Consistency, Datatype, UnknownName};
pub use read::ParseError;
pub use serde_json::Value;
pub use verdict::{Anomaly, Verdict};
