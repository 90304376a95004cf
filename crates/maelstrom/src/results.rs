//! Turns the [`Observations`] of a run into verdicts, and into results with Maelstrom's keys.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::challenge::Measurements;
use crate::engine::Lateness;
use crate::network::Counts;
use crate::node::Misbehaviour;
use crate::report::Judgement;
use crate::workloads::{Findings, Operation};
use crate::{Report, Test, Verdict};

/// The version of `results.json`.
const VERSION: u32 = 1;

/// The numbers of `ok`, `fail` and `info` of each kind of operation.
pub(crate) type OperationCounts = BTreeMap<&'static str, [u64; 3]>;

/// The operations that got no reply in time.
#[derive(Debug, Default)]
pub(crate) struct Timeouts {
    /// The counts by operation name.
    by_f: BTreeMap<&'static str, u64>,
    final_reads: u64,
}

#[derive(Debug)]
pub(crate) struct Observations {
    /// `None` if a node's misbehaviour ended the run.
    pub(crate) findings: Option<Findings>,
    pub(crate) misbehaviour: Option<Misbehaviour>,
    pub(crate) counts: OperationCounts,
    pub(crate) timeouts: Timeouts,
    /// The message counts of clients, and those between servers.
    pub(crate) messages: [Counts; 2],
    /// The delays with which this machine handled events in real time.
    pub(crate) lateness: Lateness,
    /// A hash of all messages and their times, in virtual time.
    pub(crate) digest: u64,
    pub(crate) warnings: Vec<String>,
}

impl Timeouts {
    pub(crate) fn add(&mut self, operation: &Operation) {
        *self.by_f.entry(operation.f).or_default() += 1;
        self.final_reads += u64::from(operation.is_final);
    }

    fn total(&self) -> u64 {
        self.by_f.values().sum()
    }

    fn warning(&self) -> Option<String> {
        let each = Vec::from_iter(self.by_f.iter().map(|(f, count)| format!("{count} `{f}`")));
        let finals = match self.final_reads {
            0 => String::new(),
            count => format!(
                "; {count} of them were final reads, so what seems lost may only not have been read"
            ),
        };
        (!each.is_empty()).then(|| format!("operations timed out: {}{finals}", each.join(", ")))
    }
}

impl Observations {
    pub(crate) fn report(mut self, test: &Test) -> Report {
        let mut results = json!({"version": VERSION, "seed": test.seed, "net": self.net()});
        let mut maelstrom = Judgement::default();
        if let Some(it) = &self.misbehaviour {
            maelstrom.reject(format!("node {} {}", it.node, it.problem));
            results["node_failure"] =
                json!({"node": it.node, "problem": it.problem, "line": it.line, "log": it.log});
        }
        let mut findings = self.findings.take().unwrap_or_default();
        if self.misbehaviour.is_none() {
            let judgements = [&mut findings.maelstrom, &mut findings.strict];
            for (judgement, depends_on_time) in judgements.into_iter().zip(findings.depend_on_time)
            {
                if depends_on_time {
                    self.qualify(judgement, self.timeouts.final_reads, "of the final reads");
                }
            }
            results["workload"] = findings.details.take();
            results["workload"]["valid"] = findings.maelstrom.verdict.to_json();
            maelstrom.include(&findings.maelstrom);
            results["stats"] = self.stats(&mut maelstrom);
            results["availability"] = self.availability(test, &mut maelstrom);
            self.warnings.extend(findings.note.map(str::to_owned));
            self.warnings.extend(self.timeouts.warning());
        }
        self.add_timing(test, &mut results);
        self.warnings.extend(mistyped_flag(test));
        let strict = findings.strict.combined_with(&maelstrom);
        let challenge = test.challenge.map(|challenge| {
            let thresholds = challenge.judge(test, self.measures(&results));
            (challenge, thresholds.combined_with(&maelstrom))
        });
        let mut outcome = if test.strict { &strict } else { &maelstrom }.verdict;
        // Scripts search results.edn for `:valid?`, so the further verdicts have another key.
        let passed =
            |it: &Judgement| json!({"passed": it.verdict.to_json(), "problems": it.problems});
        results["strict"] = passed(&strict);
        if let Some((challenge, judgement)) = &challenge {
            results["challenge"] = passed(judgement);
            results["challenge"]["name"] = challenge.to_string().into();
            outcome = outcome.max(judgement.verdict);
        }
        results["valid"] = maelstrom.verdict.to_json();
        results["problems"] = json!(maelstrom.problems);
        results["notes"] = json!(self.warnings);
        Report {
            maelstrom,
            strict,
            challenge,
            outcome,
            misbehaviour: self.misbehaviour,
            warnings: self.warnings,
            results,
            seed: test.seed,
            directory: None,
            is_repeated: None,
        }
    }

    /// Adds the number of `timeouts` to the first reason, and changes `Invalid` to `Unknown` if the
    /// machine was slow.
    fn qualify(&self, judgement: &mut Judgement, timeouts: u64, among: &str) {
        if timeouts > 0 {
            judgement.remark(&format!("{timeouts} {among} timed out"));
        }
        judgement.downgrade_if(self.lateness.is_high());
    }

    fn totals(&self) -> [u64; 3] {
        [0, 1, 2].map(|outcome| self.counts.values().map(|it| it[outcome]).sum())
    }

    fn per_operation(&self, messages: u64) -> f64 {
        match self.totals().iter().sum::<u64>() {
            0 => 0.0,
            operations => messages as f64 / operations as f64,
        }
    }

    fn stats(&self, maelstrom: &mut Judgement) -> Value {
        let entry = |[ok, fail, info]: [u64; 3], verdict: Verdict| {
            json!({"count": ok + fail + info, "ok_count": ok, "fail_count": fail,
                   "info_count": info, "valid": verdict.to_json()})
        };
        let mut judgement = Judgement::default();
        let mut by_f = json!({});
        for (f, counts @ [ok, fail, info]) in &self.counts {
            let mut own = Judgement::default();
            if *ok == 0 {
                own.reject(format!("no `{f}` succeeded: {fail} fail, {info} info"));
            }
            let timeouts = self.timeouts.by_f.get(f).copied().unwrap_or(0);
            self.qualify(&mut own, timeouts, "of them");
            judgement.include(&own);
            by_f[f] = entry(*counts, own.verdict);
        }
        if self.counts.is_empty() {
            judgement.mark_unknown("there were no operations: raise the rate".to_owned());
        }
        maelstrom.include(&judgement);
        let mut stats = entry(self.totals(), judgement.verdict);
        stats["by_f"] = by_f;
        stats
    }

    fn availability(&self, test: &Test, maelstrom: &mut Judgement) -> Value {
        let [ok, fail, info] = self.totals();
        let all = ok + fail + info;
        let fraction = if all == 0 {
            1.0
        } else {
            ok as f64 / all as f64
        };
        let mut judgement = Judgement::default();
        if let Some(required) = test.availability.filter(|required| fraction < *required) {
            let problem =
                format!("{ok} of {all} operations succeeded, a fraction below {required}");
            judgement.reject(problem);
        }
        self.qualify(&mut judgement, self.timeouts.total(), "of all");
        maelstrom.include(&judgement);
        json!({"ok_fraction": fraction, "valid": judgement.verdict.to_json()})
    }

    fn net(&self) -> Value {
        let [clients, servers] = self.messages;
        let all = Counts {
            sent: clients.sent + servers.sent,
            received: clients.received + servers.received,
        };
        let mut net = json!({"valid": true});
        for (name, Counts { sent, received }) in
            [("all", all), ("clients", clients), ("servers", servers)]
        {
            net[name] = json!({"send_count": sent, "recv_count": received, "msg_count": sent});
            if name != "clients" {
                net[name]["msgs_per_op"] = self.per_operation(sent).into();
            }
        }
        net
    }

    fn add_timing(&mut self, test: &Test, results: &mut Value) {
        if test.virtual_time {
            results["digest"] = format!("{:016x}", self.digest).into();
            return;
        }
        let [median, p99, max] = [50, 99, 100].map(|percent| self.lateness.percentile(percent));
        let too_slow = self.lateness.is_high();
        results["lateness"] =
            json!({"median_ms": median, "p99_ms": p99, "max_ms": max, "too_slow": too_slow});
        if too_slow && self.misbehaviour.is_none() {
            self.warnings.push(format!(
                "this machine was too slow to judge latency: 1 % of events were {p99} ms late or \
                 more, and the latest {max} ms; use an idle machine, or --virtual-time"
            ));
        }
    }

    fn measures(&self, results: &Value) -> Measurements {
        let latency = |quantile: &str| results["workload"]["stable_latencies"][quantile].as_u64();
        Measurements {
            messages_per_operation: self.per_operation(self.messages[1].sent),
            latencies: latency("0.5").zip(latency("1")).map(Into::into),
            is_late: self.lateness.is_high(),
        }
    }
}

/// Warns of a flag whose hyphens an editor has replaced, which makes it an argument of the node.
fn mistyped_flag(test: &Test) -> Option<String> {
    let mut arguments = test.args.iter().map(|it| it.to_string_lossy());
    let flag = arguments.find(|it| it.starts_with(['–', '—', '−']))?;
    Some(format!(
        "`{flag}` begins with a dash that is no hyphen, so it was passed to the node: if it is a \
         flag of the test, retype it with `--`"
    ))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Challenge, Workload};

    /// Returns the observations of a valid run of challenge 3d with 100 operations.
    fn observations(messages: u64, median: u64) -> Observations {
        let findings = Findings {
            details: json!({"stable_latencies": {"0.5": median, "1": 599}}),
            ..Findings::default()
        };
        let counts = |sent| Counts { sent, received: 0 };
        Observations {
            findings: Some(findings),
            misbehaviour: None,
            counts: [("broadcast", [50, 0, 0]), ("read", [49, 1, 0])].into(),
            timeouts: Timeouts::default(),
            messages: [counts(200), counts(messages)],
            lateness: Lateness::default(),
            digest: 0,
            warnings: Vec::new(),
        }
    }

    fn report(messages: u64, median: u64) -> Report {
        observations(messages, median).report(&"3d".parse::<Challenge>().unwrap().test(""))
    }

    #[test]
    fn a_slow_machine_downgrades_only_time_dependent_violations() {
        let verdict = |depend_on_time, lateness| {
            let mut observations = observations(0, 0);
            observations.lateness.add(Duration::from_millis(lateness));
            let findings = observations.findings.as_mut().unwrap();
            findings.maelstrom.reject("wrong".to_owned());
            findings.depend_on_time = [depend_on_time; 2];
            observations
                .report(&Test::new(Workload::Broadcast, ""))
                .verdict()
        };
        assert_eq!(verdict(true, 10), Verdict::Unknown);
        assert_eq!(verdict(true, 9), Verdict::Invalid);
        assert_eq!(verdict(false, 1000), Verdict::Invalid);
    }

    #[test]
    fn missed_operations_name_their_timeouts_and_are_unknown_on_a_slow_machine() {
        for (lateness, expected) in [(9, Verdict::Invalid), (10, Verdict::Unknown)] {
            let mut observations = observations(0, 0);
            observations.lateness.add(Duration::from_millis(lateness));
            observations.counts.insert("read", [0, 7, 0]);
            observations.timeouts.by_f.insert("read", 5);
            let mut test = Test::new(Workload::Broadcast, "");
            test.availability = Some(1.0);
            let report = observations.report(&test);
            let text = report.to_string();
            assert_eq!(report.verdict(), expected);
            assert_eq!(text.contains("Note: this machine"), lateness == 10);
            for words in [
                "(5 of them timed out)",
                "(5 of all timed out)",
                "timed out: 5 `read`",
            ] {
                assert!(text.contains(words), "{text}");
            }
        }
    }

    #[test]
    fn a_missed_threshold_changes_the_outcome_but_not_the_verdict() {
        assert_eq!(report(2999, 399).outcome(), Verdict::Valid);
        for missed in [report(3000, 399), report(2999, 400)] {
            assert_eq!(missed.verdict(), Verdict::Valid);
            assert_eq!(missed.outcome(), Verdict::Invalid);
            assert!(!missed.to_string().contains(":valid? false"));
        }
    }
}
