//! `cargo xtask explore`: runs the generated tests on new seeds, round after round.
//!
//! Each round adds one offset to all seeds. The offset is the time in microseconds. No test tries
//! more than one seed a microsecond, so later rounds repeat no seed, and no record of earlier
//! rounds is needed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use super::members::{MOBILE, members, rust_sources};
use super::report::Report;
use super::selection::{Selection, Tier};
use super::tally::Tally;
use super::{prepare, regressions, run_tests, sources};
use crate::tools::Failure;

const USAGE: &str = "`explore` needs a whole number of minutes first: cargo xtask explore 10 net";

/// Starts rounds until the time is over. The build does not count.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    let (minutes, names) = arguments.split_first().ok_or(USAGE)?;
    let minutes: u32 = minutes.parse().map_err(|_| USAGE)?;
    let mut selection = generated(Selection::parse(names)?)?;
    let mut report = Report::default();
    report.phase("install and build", || prepare(&selection));
    if !report.has_failed() {
        let end = Instant::now() + Duration::from_mins(minutes.into());
        report.phase("explore", || rounds(&mut selection, end));
    }
    report.finish()
}

/// Narrows `selection` to the tests that take seeds.
fn generated(mut selection: Selection) -> Result<Selection, Failure> {
    if selection.seed_offset != 0 || selection.only_builds || selection.tier == Tier::Coverage {
        return Err(
            "`explore` takes only names, -k, --changed and a tier: give the other flags \
                    to `cargo xtask test`"
                .to_owned(),
        );
    }
    let crates = std::mem::take(&mut selection.crates);
    selection.functions.clear();
    selection.is_exploring = true;
    for (package, source) in rust_sources(&members()?)? {
        if crates.contains(package) && package != MOBILE {
            selection.add_functions(package, sources::generated_tests(&source));
        }
    }
    Ok(selection)
}

fn rounds(selection: &mut Selection, end: Instant) -> Result<Tally, Failure> {
    let mut total = Tally::default();
    let mut kept = BTreeMap::new();
    for round in 1.. {
        let now = UNIX_EPOCH
            .elapsed()
            .map_err(|why| format!("the clock is wrong: {why}"))?;
        selection.seed_offset = now.as_micros() as u64;
        println!("== round {round}: --seed {}", selection.seed_offset);
        let tally = run_tests(selection)?;
        if tally.passed + tally.failed == 0 {
            return Err("no selected test calls `seeds` or is a property test".to_owned());
        }
        for test in &tally.failed_tests {
            // One seed is enough for each test: further ones probably show the same fault.
            if !kept.contains_key(test.function()) {
                let advice = regressions::advice(&regressions::keep(test, selection)?);
                println!("{advice}");
                kept.insert(test.function().to_owned(), advice);
            }
        }
        // A failure outside the tests, such as a syntax error, would recur in every round.
        let is_broken = tally.failed > tally.failed_tests.len();
        total.add(tally);
        if is_broken || Instant::now() >= end {
            break;
        }
    }
    total.advice.extend(kept.into_values());
    Ok(total)
}

#[cfg(test)]
mod tests {
    use super::super::selection::tests::selection;
    use super::*;

    #[test]
    fn only_the_generated_tests_of_the_named_crates_are_explored() {
        let explored = generated(selection("kad").unwrap()).unwrap();
        assert!(explored.crates.is_empty() && explored.python.is_empty());
        assert_eq!(Vec::from_iter(explored.functions.keys()), ["peerglass-kad"]);
        assert!(generated(selection("kad --seed 4").unwrap()).is_err());
    }

    #[test]
    fn every_file_that_takes_seeds_has_a_test_that_is_explored() {
        for (package, source) in rust_sources(&members().unwrap()).unwrap() {
            let imports = |line: &str| line.contains("test_support::") && line.contains("seeds");
            if package != "xtask" && source.lines().any(imports) {
                assert!(
                    !sources::generated_tests(&source).is_empty(),
                    "{package}: call `seeds` in the test's own file, not in this one:\n{source:.200}"
                );
            }
        }
    }
}
