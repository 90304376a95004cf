//! Counts test results from the output of test runners.

use std::collections::BTreeMap;
use std::fmt;
use std::process::Command;
use std::time::Duration;

use crate::tools::{self, Failure};

/// Number of lines that are repeated from the end of a failed test's output.
const EXCERPT: usize = 60;

/// A test, as its runner names it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Test {
    Rust {
        package: String,
        name: String,
    },
    /// pytest's node id.
    Python(String),
}

impl Test {
    /// Returns the name without the parameters, which may include a seed.
    pub(crate) fn function(&self) -> &str {
        let (Self::Rust { name, .. } | Self::Python(name)) = self;
        name.split_once('[').map_or(name, |(function, _)| function)
    }
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rust { package, name } => write!(f, "{package} {name}"),
            Self::Python(id) => f.write_str(id),
        }
    }
}

/// The numbers of passed, failed and skipped tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
    /// The failures, which are repeated at the end of a long log.
    pub(crate) failures: Vec<String>,
    /// The failures that are single tests.
    pub(crate) failed_tests: Vec<Test>,
    /// Lines that say what to do about the failures.
    pub(crate) advice: Vec<String>,
    /// The time of each test, with its fixtures.
    times: BTreeMap<Test, Duration>,
    /// The output of each failed test, by its status line in nextest.
    pub(crate) outputs: BTreeMap<String, Vec<String>>,
    /// The latest status line of nextest, if it reports a failure.
    failing: Option<String>,
}

impl Tally {
    /// Counts a failure that no test runner reports.
    pub(crate) fn fail(&mut self, why: String) {
        println!("FAIL {why}");
        self.failed += 1;
        self.failures.push(why);
    }

    /// Adds another tally.
    pub(crate) fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
        self.failures.extend(other.failures);
        self.failed_tests.extend(other.failed_tests);
        self.advice.extend(other.advice);
        self.times.extend(other.times);
        self.outputs.extend(other.outputs);
    }

    /// Returns the tests that took a second or more, the slowest first.
    pub(crate) fn costliest(&self) -> Vec<(Duration, &Test)> {
        let times = self.times.iter().map(|(test, time)| (*time, test));
        let mut times = Vec::from_iter(times.filter(|(time, _)| time.as_secs() > 0));
        times.sort_by(|a, b| b.cmp(a));
        times
    }

    /// Parses a line of `cargo test`: `test result: ok. 3 passed; 0 failed; 1 ignored; ...` counts,
    /// and `---- NAME stdout ----` names a failed test.
    pub(crate) fn read_cargo(&mut self, line: &str) {
        let heading = line.strip_prefix("---- ");
        let name = heading.and_then(|rest| rest.strip_suffix(" stdout ----"));
        self.failures.extend(name.map(str::to_owned));
        let Some(counts) = line.strip_prefix("test result: ") else {
            return;
        };
        for part in counts.split(['.', ';']) {
            let mut words = part.split_whitespace();
            let (Some(Ok(number)), Some(what)) =
                (words.next().map(str::parse::<usize>), words.next())
            else {
                continue;
            };
            match what {
                "passed" => self.passed += number,
                "failed" => self.failed += number,
                "ignored" => self.skipped += number,
                _ => {}
            }
        }
    }

    /// Parses a line of pytest: the last, `1 failed, 12 passed, 2 skipped in 3.21s`, counts.
    pub(crate) fn read_pytest(&mut self, line: &str) {
        if let Some(failure) = line.strip_prefix("FAILED ").or(line.strip_prefix("ERROR ")) {
            let test = pytest_failure(failure);
            // pytest cuts the message at the width of a terminal, which can leave two letters.
            let name = test.as_ref().filter(|_| failure.ends_with("..."));
            (self.failures).push(name.map_or_else(|| failure.to_owned(), Test::to_string));
            self.failed_tests.extend(test);
        } else if let Some((test, time)) = pytest_duration(line) {
            *self.times.entry(test).or_default() += time;
        } else if let Some((counts, _)) = line.rsplit_once(" in ") {
            self.count(counts);
        }
    }

    /// Parses the last lines of nextest: `Summary [ 1.2s] 3 tests run: 2 passed (1 slow), 1 failed,
    /// 9 skipped`, and then one for each failure. Its skipped tests are those of other tiers.
    pub(crate) fn read_nextest(&mut self, line: &str) {
        let line = line.trim();
        if line.starts_with("Summary [")
            && let Some((_, counts)) = line.split_once(" run: ")
        {
            self.count(counts);
            self.skipped = 0;
        } else if self.failed > 0 && line.contains("s] ") {
            self.failures.push(line.to_owned());
            self.failed_tests
                .extend(nextest_status(line).map(|(test, _)| test));
        } else if self.failed == 0 && !line.is_empty() {
            self.keep_output(line);
        }
    }

    /// Keeps the lines between a status such as `FAIL [ 0.1s] NAME` and the next status.
    fn keep_output(&mut self, line: &str) {
        let status = line.split_once(" [").filter(|(word, rest)| {
            word.bytes().all(|it| it.is_ascii_uppercase()) && rest.contains("s] ")
        });
        if let Some((word, _)) = status {
            self.times.extend(nextest_status(line));
            self.failing = (!["PASS", "SLOW", "LEAK"].contains(&word)).then(|| line.to_owned());
        } else if let Some(test) = self.failing.clone() {
            self.outputs.entry(test).or_default().push(line.to_owned());
        }
    }

    /// Adds counts such as `1 failed, 12 passed`, and ignores any other text.
    fn count(&mut self, counts: &str) {
        let mut heard = Self::default();
        for part in counts.split(", ") {
            let Some((Ok(number), what)) = part
                .split_once(' ')
                .map(|(number, what)| (number.parse::<usize>(), what))
            else {
                return;
            };
            match what.split(' ').next().unwrap_or_default() {
                "passed" => heard.passed = number,
                "failed" | "timed" | "error" | "errors" => heard.failed += number,
                "skipped" => heard.skipped = number,
                _ => {}
            }
        }
        self.add(heard);
    }

    /// Counts the tests that reported a skip (`name: why`) as skipped instead of passed.
    pub(crate) fn set_aside(&mut self, skips: &str) {
        let skips: BTreeMap<_, _> = skips.lines().filter_map(|it| it.split_once(": ")).collect();
        self.passed = self.passed.saturating_sub(skips.len());
        self.skipped += skips.len();
        for (name, why) in skips {
            println!("skipped {name}: {why}");
        }
    }

    /// Runs a test runner, and adds up its lines with `read`.
    pub(crate) fn of(command: &mut Command, read: fn(&mut Self, &str)) -> Result<Self, Failure> {
        Self::with_exit_codes(command, &[0], read)
    }

    /// Like [`Self::of`], for a runner with several `passing` exit codes.
    pub(crate) fn with_exit_codes(
        command: &mut Command,
        passing: &[i32],
        read: fn(&mut Self, &str),
    ) -> Result<Self, Failure> {
        let mut tally = Self::default();
        let status = tools::stream_status(command, |line| read(&mut tally, line))?;
        if !status.code().is_some_and(|it| passing.contains(&it)) && tally.failed == 0 {
            tally.fail(format!("`{}`: see above", tools::shown(command)));
        }
        Ok(tally)
    }

    pub(crate) fn one_passed() -> Self {
        Self {
            passed: 1,
            ..Self::default()
        }
    }

    pub(crate) fn one_skipped(why: &str) -> Self {
        println!("skipped: {why}");
        Self {
            skipped: 1,
            ..Self::default()
        }
    }
}

/// Parses `PASS [ 1.5s] (2/6) PACKAGE::PROGRAM NAME`.
fn nextest_status(line: &str) -> Option<(Test, Duration)> {
    let (time, rest) = line.split_once(" [")?.1.split_once("s] ")?;
    let mut words = rest.rsplit(' ');
    let name = words.next()?.to_owned();
    let package = words.next()?.split("::").next()?.to_owned();
    Some((Test::Rust { package, name }, seconds(time)?))
}

/// Parses `1.50s call     FILE::TEST`.
fn pytest_duration(line: &str) -> Option<(Test, Duration)> {
    let (time, rest) = line.split_once("s ")?;
    let phases = ["setup ", "call ", "teardown "];
    let id = phases.iter().find_map(|it| rest.strip_prefix(it))?;
    Some((Test::Python(id.trim().to_owned()), seconds(time)?))
}

/// Parses `FILE::TEST[PARAMETERS] - MESSAGE`. A file that cannot be imported is no test.
fn pytest_failure(line: &str) -> Option<Test> {
    let mut ids = line.match_indices(" - ").map(|(end, _)| &line[..end]);
    let id = ids
        .find(|it| !it.contains('[') || it.ends_with(']'))
        .unwrap_or(line);
    id.contains("::").then(|| Test::Python(id.to_owned()))
}

fn seconds(text: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(text.trim().parse().ok()?).ok()
}

/// Returns the end of a test's output.
pub(crate) fn excerpt(lines: &[String]) -> String {
    lines[lines.len().saturating_sub(EXCERPT)..].join("\n")
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)?;
        if self.skipped > 0 {
            write!(f, ", {} skipped", self.skipped)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_cargo_are_added_up() {
        let mut tally = Tally::default();
        tally.read_cargo("running 4 tests");
        tally.read_cargo(
            "test result: ok. 4 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; \
                    finished in 0.01s",
        );
        tally.read_cargo("---- chat::says_hello stdout ----");
        tally.read_cargo(
            "test result: FAILED. 1 passed; 2 failed; 3 ignored; 0 measured; 9 filtered \
                    out; finished in 1.50s",
        );
        assert_eq!(
            tally,
            Tally {
                passed: 5,
                failed: 2,
                skipped: 3,
                failures: vec!["chat::says_hello".to_owned()],
                ..Tally::default()
            }
        );
        assert_eq!(tally.to_string(), "5 passed, 2 failed, 3 skipped");
        assert_eq!(
            Tally {
                passed: 7,
                ..Tally::default()
            }
            .to_string(),
            "7 passed, 0 failed"
        );
    }

    #[test]
    fn the_last_line_of_pytest_counts() {
        let mut tally = Tally::default();
        tally.read_pytest("python/tests/test_run.py ....F.  [100%]");
        tally.read_pytest("a test that runs in 3 parts");
        tally.read_pytest("1 failed, 12 passed, 2 skipped, 1 error in 3.21s");
        assert_eq!(tally.to_string(), "12 passed, 2 failed, 2 skipped");
    }

    #[test]
    fn the_summary_of_nextest_counts_and_a_skip_is_no_pass() {
        let mut tally = Tally::default();
        tally.read_nextest("   FAIL [ 0.1s] (1/6) kad a");
        tally.read_nextest("   test result: FAILED. 0 passed; 1 failed; 0 ignored");
        tally.read_nextest(
            " Summary [ 9.0s] 6 tests run: 4 passed (1 slow, 2 leaky), 1 failed, 1 timed out, 7 skipped",
        );
        tally.read_nextest("   FAIL [ 0.1s] (1/6) kad a");
        assert_eq!(tally.to_string(), "4 passed, 2 failed");
        assert_eq!(tally.failures, ["FAIL [ 0.1s] (1/6) kad a"]);
        tally.set_aside("a::b: no tor\na::b: no nginx\n");
        assert_eq!(tally.to_string(), "3 passed, 2 failed, 1 skipped");
    }

    #[test]
    fn the_end_of_the_output_of_a_failed_test_is_kept() {
        let mut tally = Tally::default();
        let mut total = Tally::default();
        tally.read_nextest("   FAIL [ 0.1s] (1/2) kad a");
        (1..=100).for_each(|n| tally.read_nextest(&format!("    {n}")));
        tally.read_nextest("   PASS [ 0.1s] (2/2) kad b");
        tally.read_nextest("────────────");
        total.add(tally);
        assert_eq!(total.outputs.len(), 1);
        let kept = excerpt(&total.outputs["FAIL [ 0.1s] (1/2) kad a"]);
        assert!(kept.starts_with("41\n") && kept.ends_with("\n100"));
    }

    #[test]
    fn the_costliest_tests_of_both_runners_come_first() {
        let mut tally = Tally::default();
        tally.read_nextest("   PASS [   0.900s] (1/2) kad quick");
        tally.read_nextest("   SLOW [> 60.000s] (───) kad::main a::b");
        tally.read_nextest("   PASS [  61.500s] (2/2) kad::main a::b");
        tally.read_pytest("60.00s call     a.py::test[1 in 2]");
        tally.read_pytest("2.00s setup    a.py::test[1 in 2]");
        let costliest = tally.costliest().into_iter();
        let costliest = Vec::from_iter(costliest.map(|(time, test)| format!("{time:?} {test}")));
        assert_eq!(costliest, ["62s a.py::test[1 in 2]", "61.5s kad a::b"]);
    }

    #[test]
    fn failed_tests_are_named_without_their_messages() {
        let mut tally = Tally::default();
        tally.read_nextest(" Summary [ 9.0s] 1 test run: 0 passed, 1 timed out");
        tally.read_nextest(" TIMEOUT [ 9.0s] (1/1) kad::main a::b");
        tally.read_pytest("FAILED a.py::test[1 - 2] - assert [1] - 2");
        tally.read_pytest("ERROR a.py::other");
        tally.read_pytest("ERROR b.py - SyntaxError");
        let names = Vec::from_iter(tally.failed_tests.iter().map(Test::to_string));
        assert_eq!(names, ["kad a::b", "a.py::test[1 - 2]", "a.py::other"]);
    }

    #[test]
    fn a_message_that_pytest_has_cut_is_left_out() {
        let mut tally = Tally::default();
        tally.read_pytest("FAILED a.py::cut - as...");
        tally.read_pytest("FAILED a.py::whole - assert 0");
        assert_eq!(tally.failures, ["a.py::cut", "a.py::whole - assert 0"]);
    }

    #[test]
    fn a_runner_that_fails_without_a_count_is_a_failure() {
        let tally = Tally::of(&mut tools::cargo(&["--no-such-flag"]), Tally::read_cargo);
        assert_eq!(tally.unwrap().to_string(), "0 passed, 1 failed");
    }
}
