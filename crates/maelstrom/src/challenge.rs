//! [`Challenge`]: the parameters and thresholds of Fly.io's Gossip Glomers.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use crate::options::position;
use crate::report::Judgement;
use crate::{Concurrency, Consistency, Error, Nemesis, Test, Workload};

/// The name, workload, number of nodes and rate of each challenge, and whether it has partitions.
const CHALLENGES: [(&str, Workload, usize, u16, bool); 14] = [
    ("1", Workload::Echo, 1, 5, false),
    ("2", Workload::UniqueIds, 3, 1000, true),
    ("3a", Workload::Broadcast, 1, 10, false),
    ("3b", Workload::Broadcast, 5, 10, false),
    ("3c", Workload::Broadcast, 5, 10, true),
    ("3d", Workload::Broadcast, 25, 100, false),
    ("3e", Workload::Broadcast, 25, 100, false),
    ("4", Workload::GCounter, 3, 100, true),
    ("5a", Workload::Kafka, 1, 1000, false),
    ("5b", Workload::Kafka, 2, 1000, false),
    ("5c", Workload::Kafka, 2, 1000, false),
    ("6a", Workload::TxnRwRegister, 1, 1000, false),
    ("6b", Workload::TxnRwRegister, 2, 1000, true),
    ("6c", Workload::TxnRwRegister, 2, 1000, true),
];

/// A Gossip Glomers challenge, parsed from its name: `1`, `2`, `3a` to `3e`, `4`, `5a` to `5c`, or
/// `6a` to `6c`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Challenge(usize);

/// A run's measurements of the quantities that challenges limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Measurements {
    pub(crate) messages_per_operation: f64,
    /// The median and the maximum stable latency, in milliseconds: the time from when a broadcast
    /// value is first known to the last read that lacks it.
    pub(crate) latencies: Option<[u64; 2]>,
    /// Whether the machine delayed messages noticeably.
    pub(crate) is_late: bool,
}

impl Challenge {
    /// Returns the challenge's test of `bin`. Faults may be added to it, but a run refuses a change
    /// to the challenge's own parameters.
    pub fn test(self, bin: impl Into<PathBuf>) -> Test {
        let (name, workload, nodes, rate, has_partitions) = CHALLENGES[self.0];
        let mut test = Test::new(workload, bin);
        test.challenge = Some(self);
        test.set_node_count(nodes);
        test.rate = rate.into();
        test.time_limit = Duration::from_secs(match name {
            "1" => 10,
            "2" => 30,
            _ => 20,
        });
        test.nemesis = Vec::from_iter(has_partitions.then_some(Nemesis::Partition));
        if self.thresholds().is_some() {
            test.latency = Duration::from_millis(100);
        }
        if matches!(workload, Workload::Kafka | Workload::TxnRwRegister) {
            test.concurrency = Some(Concurrency::PerNode(2));
        }
        if matches!(workload, Workload::UniqueIds | Workload::TxnRwRegister) {
            test.availability = Some(1.0);
        }
        match name {
            "6a" | "6b" => test.consistency_models = vec![Consistency::ReadUncommitted],
            "6c" => test.consistency_models = vec![Consistency::ReadCommitted],
            _ => {}
        }
        test
    }

    /// Rejects a test that changes the challenge's parameters or omits its faults.
    pub(crate) fn validate(self, test: &Test) -> Result<(), String> {
        let own = self.test("");
        let parameters = |test: &Test| {
            let load = (test.workload, test.nodes.len(), test.workers(), test.rate);
            let network = (test.latency, test.latency_distribution);
            let rules = (test.availability, test.consistency_models.clone());
            let keys = (test.key_count, test.max_txn_length, test.max_writes_per_key);
            (
                load,
                test.time_limit,
                test.recovery_time,
                network,
                rules,
                keys,
            )
        };
        let has_faults = own.nemesis.iter().all(|kind| test.nemesis.contains(kind));
        if has_faults && parameters(test) == parameters(&own) {
            return Ok(());
        }
        Err(format!(
            "challenge {self} fixes the workload, nodes, time limit, recovery time, rate, \
             concurrency, latency, keys, transactions, availability and consistency model: leave \
             them out, or test without the challenge"
        ))
    }

    /// Judges the thresholds, which apply to a network without faults.
    pub(crate) fn judge(self, test: &Test, measures: Measurements) -> Judgement {
        let mut judgement = Judgement::default();
        let has_faults = !test.nemesis.is_empty() || test.loss > 0.0 || test.duplication > 0.0;
        let Some((max_messages, max_latencies)) = self.thresholds().filter(|_| !has_faults) else {
            return judgement;
        };
        let messages = measures.messages_per_operation;
        if messages >= max_messages {
            judgement.reject(format!(
                "{messages:.1} messages per operation between servers, not below {max_messages}"
            ));
        }
        if measures.latencies.is_none() {
            judgement.mark_unknown("no latency was measured".to_owned());
        }
        let limits = measures.latencies.into_iter().flatten().zip(max_latencies);
        for (name, (latency, max)) in ["median", "maximum"].into_iter().zip(limits) {
            if latency >= max {
                judgement.reject(format!(
                    "the {name} stable latency is {latency} ms, not below {max} ms"
                ));
            }
        }
        // Delays also raise the count of messages: they cause retries, and fewer operations.
        judgement.downgrade_if(measures.is_late);
        judgement
    }

    /// Returns the limits on messages per operation, and on the median and maximum latency in ms.
    fn thresholds(self) -> Option<(f64, [u64; 2])> {
        match CHALLENGES[self.0].0 {
            "3d" => Some((30.0, [400, 600])),
            "3e" => Some((20.0, [1000, 2000])),
            _ => None,
        }
    }
}

impl FromStr for Challenge {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        position(text, "challenge", &CHALLENGES.map(|row| row.0)).map(Self)
    }
}

impl fmt::Display for Challenge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(CHALLENGES[self.0].0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;

    fn verdict(name: &str, messages: f64, latencies: [u64; 2], is_late: bool) -> Verdict {
        let challenge: Challenge = name.parse().unwrap();
        let measures = Measurements {
            messages_per_operation: messages,
            latencies: Some(latencies),
            is_late,
        };
        challenge.judge(&challenge.test(""), measures).verdict
    }

    #[test]
    fn each_threshold_is_exclusive() {
        assert_eq!(verdict("3d", 29.9, [399, 599], false), Verdict::Valid);
        assert_eq!(verdict("3d", 30.0, [399, 599], false), Verdict::Invalid);
        assert_eq!(verdict("3d", 29.9, [400, 599], false), Verdict::Invalid);
        assert_eq!(verdict("3d", 29.9, [399, 600], false), Verdict::Invalid);
        assert_eq!(verdict("3e", 19.9, [999, 1999], false), Verdict::Valid);
        assert_eq!(verdict("3e", 20.0, [999, 1999], false), Verdict::Invalid);
    }

    #[test]
    fn a_slow_machine_makes_a_missed_threshold_unknown() {
        assert_eq!(verdict("3d", 20.0, [300, 700], true), Verdict::Unknown);
        assert_eq!(verdict("3d", 31.0, [300, 500], true), Verdict::Unknown);
        assert_eq!(verdict("3d", 20.0, [300, 500], true), Verdict::Valid);
    }

    #[test]
    fn an_easier_test_is_not_the_challenge() {
        let challenge: Challenge = "3c".parse().unwrap();
        let mut test = challenge.test("");
        test.nemesis.push(Nemesis::Pause);
        assert_eq!(challenge.validate(&test), Ok(()));
        test.nemesis.remove(0);
        assert!(challenge.validate(&test).is_err());
        let mut test = challenge.test("");
        test.rate = 1.0;
        assert!(challenge.validate(&test).is_err());
        let mut test = challenge.test("");
        test.recovery_time *= 2;
        assert!(challenge.validate(&test).is_err());
    }
}
