//! Jepsen's bank test: transfers move money between accounts, so all reads have the same total.
//!
//! Each read is checked on its own. That finds a read of half a transfer, and money that a lost
//! update creates or destroys. It does not find a stale read, or a transfer that was lost as a
//! whole.

use serde_json::Value;

use crate::checker::CheckError;
use crate::history::{Operation, printable, shown};
use crate::names::Consistency;
use crate::order::{by_key, entries};
use crate::search::Entry;
use crate::verdict::{Anomaly, Verdict};

const WRONG_TOTAL: (&str, &str) = (
    "wrong-total",
    "wrong-total: money has appeared or disappeared.",
);
const NEGATIVE: (&str, &str) = ("negative-value", "negative-value: an account is overdrawn.");
const NIL: (&str, &str) = ("nil-balance", "nil-balance: an account has no balance.");

/// Checks a bank history. Without a `total`, the first read of each key sets it.
pub(crate) fn check(
    operations: &[Operation],
    total: Option<i128>,
    consistency: Consistency,
) -> Result<Verdict, CheckError> {
    for operation in operations {
        validate(operation).map_err(|why| CheckError::at(operation, &why))?;
    }
    let mut anomalies = Vec::<Anomaly>::new();
    for entries in by_key(&entries(operations, &is_read)) {
        let mut first = None;
        for read in entries.iter().filter(|it| it.is_read) {
            let balances = read.operation.result().and_then(balances);
            let balances = balances.unwrap_or_default();
            let mut report = |kind: (&str, &str), why: &str, others: &[Entry<'_>]| {
                let (name, _) = kind;
                if anomalies.iter().all(|it| it.name != name) {
                    anomalies.push(Anomaly::at(kind, read, why, others));
                }
            };
            let Some(sum) = sum(&balances) else {
                report(NIL, "Every balance must be an integer.", &[]);
                continue;
            };
            let (first_sum, first_read) = *first.get_or_insert((sum, *read));
            let why = |total, end| format!("Its balances add up to {sum}, not {total}{end}");
            match total {
                Some(total) if sum != total => report(WRONG_TOTAL, &why(total, "."), &[]),
                None if sum != first_sum => {
                    report(WRONG_TOTAL, &why(first_sum, " as in:"), &[first_read]);
                }
                _ => {}
            }
            let lowest = balances.iter().flatten().min().filter(|it| **it < 0);
            if let Some(lowest) = lowest.filter(|_| consistency == Consistency::NoOverdraft) {
                let why = format!("Its lowest balance is {lowest}; `constant-total` allows that.");
                report(NEGATIVE, &why, &[]);
            }
        }
    }
    Ok(Verdict::of(anomalies))
}

/// Returns the total that an initial value stands for: an integer, or balances.
pub(crate) fn total(initial: &Value) -> Option<i128> {
    let number = initial.as_i64().map(i128::from);
    number.or_else(|| sum(&balances(initial)?))
}

pub(crate) fn is_read(operation: &Operation) -> bool {
    matches!(&*operation.f, "read" | "get")
}

fn validate(operation: &Operation) -> Result<(), String> {
    let value = &operation.value;
    let result = operation.result();
    if is_read(operation) {
        let wrong = result.filter(|result| balances(result).is_none());
        return wrong.map_or(Ok(()), |wrong| {
            let found = shown(wrong);
            Err(format!("`read` returns integer balances, not {found}"))
        });
    }
    match &*operation.f {
        "transfer" if value["amount"].is_number() || value[2].is_number() => Ok(()),
        "transfer" => Err(format!(
            "`transfer` takes `from`, `to` and `amount`, not {}",
            shown(value)
        )),
        f => Err(format!(
            "the model `bank` has transfer and read, but no `{}`: choose another model",
            printable(f)
        )),
    }
}

/// Reads a map by account, a list of `[account, balance]`, or a list of balances.
fn balances(read: &Value) -> Option<Vec<Option<i64>>> {
    let balance = |value: &Value| match value {
        Value::Null => Some(None),
        other => other.as_i64().map(Some),
    };
    match read {
        Value::Object(accounts) => accounts.values().map(balance).collect(),
        Value::Array(items) => {
            let values = items.iter().map(|it| it.get(1).unwrap_or(it));
            values.map(balance).collect()
        }
        _ => None,
    }
}

fn sum(balances: &[Option<i64>]) -> Option<i128> {
    balances.iter().map(|it| it.map(i128::from)).sum()
}
