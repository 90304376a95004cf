//! Adding up what test runners say.

use std::fmt;

/// How many tests ended how.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
    /// What failed, to be repeated at the end of a long log.
    pub(crate) failures: Vec<String>,
}

impl Tally {
    /// Counts a failure that no test runner reports.
    pub(crate) fn fail(&mut self, why: String) {
        println!("FAIL {why}");
        self.failed += 1;
        self.failures.push(why);
    }

    /// Adds another.
    pub(crate) fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
        self.failures.extend(other.failures);
    }

    /// Hears a line of `cargo test`: `test result: ok. 3 passed; 0 failed; 1 ignored; ...` counts,
    /// and `---- NAME stdout ----` names a failed test.
    pub(crate) fn hear(&mut self, line: &str) {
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

    /// Hears a line of pytest: the last, `1 failed, 12 passed, 2 skipped in 3.21s`, counts.
    pub(crate) fn hear_pytest(&mut self, line: &str) {
        let name = line.strip_prefix("FAILED ");
        self.failures.extend(name.map(str::to_owned));
        let Some((counts, _)) = line.rsplit_once(" in ") else {
            return;
        };
        let mut heard = Self::default();
        for part in counts.split(", ") {
            let Some((Ok(number), what)) = part
                .split_once(' ')
                .map(|(number, what)| (number.parse::<usize>(), what))
            else {
                return;
            };
            match what {
                "passed" => heard.passed = number,
                "failed" | "error" | "errors" => heard.failed += number,
                "skipped" => heard.skipped = number,
                _ => {}
            }
        }
        self.add(heard);
    }

    /// Takes the tests that said they could not run (`name: why`) out of those that passed. Where
    /// `required`, they have failed.
    pub(crate) fn set_aside(&mut self, skips: &[&str], required: bool) {
        self.passed = self.passed.saturating_sub(skips.len());
        for skip in skips {
            if required {
                self.fail(format!("(may not be skipped in CI) {skip}"));
            } else {
                println!("skipped {skip}");
                self.skipped += 1;
            }
        }
    }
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
        tally.hear("running 4 tests");
        tally.hear(
            "test result: ok. 4 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; \
                    finished in 0.01s",
        );
        tally.hear("---- chat::says_hello stdout ----");
        tally.hear(
            "test result: FAILED. 1 passed; 2 failed; 3 ignored; 0 measured; 9 filtered \
                    out; finished in 1.50s",
        );
        assert_eq!(
            tally,
            Tally {
                passed: 5,
                failed: 2,
                skipped: 3,
                failures: vec!["chat::says_hello".to_owned()]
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
        tally.hear_pytest("python/tests/test_run.py ....F.  [100%]");
        tally.hear_pytest("a test that runs in 3 parts");
        tally.hear_pytest("1 failed, 12 passed, 2 skipped, 1 error in 3.21s");
        assert_eq!(tally.to_string(), "12 passed, 2 failed, 2 skipped");
    }

    #[test]
    fn a_skip_is_no_pass_and_in_ci_a_failure() {
        let ran = Tally {
            passed: 3,
            ..Tally::default()
        };
        let (mut here, mut there) = (ran.clone(), ran);
        here.set_aside(&["interop: no such program"], false);
        assert_eq!(here.to_string(), "2 passed, 0 failed, 1 skipped");
        there.set_aside(&["interop: no such program"], true);
        assert_eq!(there.to_string(), "2 passed, 1 failed");
        assert!(there.failures[0].contains("interop"));
    }
}
