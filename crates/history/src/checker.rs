//! [`Checker`] and [`check_model`]: the entry points.

use serde_json::Value;

use crate::datatypes::Builtin;
use crate::history::{History, Operation, canonical, shown};
use crate::model::Model;
use crate::names::{Consistency, Datatype};
use crate::verdict::Verdict;
use crate::{order, session, transactions};

/// The default budget: a few seconds, and a few hundred megabytes at most.
pub const DEFAULT_STEPS: u64 = 10_000_000;

/// Checks histories of a built-in datatype.
#[derive(Clone, Debug)]
#[must_use]
pub struct Checker {
    datatype: Datatype,
    consistency: Consistency,
    steps: u64,
    initial: Value,
}

/// Why a history cannot be checked as requested.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CheckError(String);

impl Checker {
    /// Checks for linearizability, or transactions for strict serializability.
    pub fn new(datatype: Datatype) -> Self {
        Self {
            datatype,
            consistency: datatype.consistencies()[0],
            steps: DEFAULT_STEPS,
            initial: Value::Null,
        }
    }

    /// Checks for one of [`Datatype::consistencies`].
    pub fn consistency(mut self, consistency: Consistency) -> Self {
        self.consistency = consistency;
        self
    }

    /// Sets the budget. A step is about one operation that is tried in one state; large states
    /// count as several. Time and memory are proportional to the steps.
    pub fn steps(mut self, steps: u64) -> Self {
        self.steps = steps;
        self
    }

    /// Sets the value of every key before the first operation. By default, a register is null, a
    /// counter 0, a queue empty and a lock free.
    pub fn initial(mut self, value: Value) -> Self {
        self.initial = canonical(value);
        self
    }

    /// Checks a history.
    ///
    /// # Errors
    ///
    /// If the datatype lacks the consistency model or an operation of the history, or if two
    /// transactions write the same value to a key.
    pub fn check(&self, history: &History) -> Result<Verdict, CheckError> {
        let (datatype, consistency) = (self.datatype, self.consistency);
        let known = datatype.consistencies();
        if !known.contains(&consistency) {
            let model = format!("the model `{datatype}`");
            return Err(CheckError::lacks(&model, consistency, known));
        }
        let bad_initial = |expected: &str| {
            let initial = shown(&self.initial);
            CheckError(format!(
                "the initial value of the model `{datatype}` must be {expected}, not {initial}"
            ))
        };
        let (operations, budget) = (history.operations(), Budget(self.steps));
        if datatype == Datatype::ListAppend && !self.initial.is_null() {
            return Err(bad_initial("null"));
        }
        if datatype.has_transactions() {
            return transactions::check(operations, datatype, &self.initial, consistency, budget);
        }
        let model = Builtin::new(datatype, &self.initial).map_err(|why| bad_initial(&why))?;
        for operation in operations {
            let request = model.request(operation);
            request.map_err(|why| CheckError::at(operation, &why))?;
        }
        match consistency {
            Consistency::ReadYourWrites => Ok(session::check(operations, &model, budget)),
            _ => check_model(history, &model, consistency, self.steps),
        }
    }
}

/// Checks a history against the caller's model, with a budget of [`steps`](Checker::steps).
///
/// # Errors
///
/// If `consistency` is neither linearizable nor sequential.
pub fn check_model<M: Model>(
    history: &History,
    model: &M,
    consistency: Consistency,
    steps: u64,
) -> Result<Verdict, CheckError> {
    let (operations, known) = (history.operations(), &Consistency::ALL[..2]);
    match consistency {
        Consistency::Linearizable => Ok(order::linearizable(operations, model, &mut Budget(steps))),
        Consistency::Sequential => Ok(order::sequential(operations, model, Budget(steps))),
        _ => Err(CheckError::lacks("a custom model", consistency, known)),
    }
}

impl CheckError {
    pub(crate) fn at(operation: &Operation, why: &str) -> Self {
        Self(format!("{}: {why}", operation.label))
    }

    fn lacks(model: &str, consistency: Consistency, known: &[Consistency]) -> Self {
        let known: Vec<_> = known.iter().map(|it| it.name()).collect();
        Self(format!(
            "{model} cannot be checked for `{consistency}`: choose from {}",
            known.join(", ")
        ))
    }
}

/// The steps that a check may still take.
pub(crate) struct Budget(pub(crate) u64);

impl Budget {
    pub(crate) fn spend(&mut self, steps: usize) {
        self.0 = self.0.saturating_sub(steps as u64);
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.0 == 0
    }
}
