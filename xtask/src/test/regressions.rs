//! The seeds with which `cargo xtask explore` found a failure, which then run as tests.
//!
//! Each line of [`FILE`] has the arguments of `cargo xtask test` that repeat one failure.

use std::fs;

use super::run_tests;
use super::selection::{Selection, Tier};
use super::tally::{Tally, Test};
use crate::tools::{self, Failure};

pub(super) const FILE: &str = "xtask/seeds.txt";

/// Adds a failure to the file, and returns its line.
pub(super) fn keep(test: &Test, selection: &Selection) -> Result<String, Failure> {
    let line = line(test, selection)?;
    let text = format!("{}\n{line}\n", read()?.trim_end());
    fs::write(tools::root().join(FILE), text)
        .map_err(|why| format!("cannot add `{line}` to {FILE}: {why}"))?;
    Ok(line)
}

/// Tells where a failing `line` is kept, and how to repeat it.
pub(super) fn advice(line: &str) -> String {
    format!(
        "kept in {FILE}, where a renamed test needs its new name; to repeat: \
         cargo xtask test {line}"
    )
}

/// Runs the lines whose tests are part of `selection`.
pub(super) fn run(selection: &Selection) -> Result<Tally, Failure> {
    let mut total = Tally::default();
    for (line, kept) in lines()? {
        if !is_part(&kept, selection) {
            continue;
        }
        let mut tally = run_tests(&kept)?;
        if tally.failed > 0 {
            tally.advice.push(advice(&line));
        } else if tally.passed + tally.skipped == 0 {
            tally.fail(format!(
                "`{line}` in {FILE} selects no test: correct the name"
            ));
        }
        total.add(tally);
    }
    Ok(total)
}

/// Adds the crate or the file of every line to `selection`, so that all lines run.
pub(super) fn select(selection: &mut Selection) -> Result<(), Failure> {
    for (_, kept) in lines()? {
        selection.crates.cover(&kept.crates);
        selection.python.cover(&kept.python);
    }
    Ok(())
}

/// Returns each line with its selection. Fails if a line's crate or file does not exist.
pub(super) fn lines() -> Result<Vec<(String, Selection)>, Failure> {
    lines_of(&read()?)
}

fn lines_of(text: &str) -> Result<Vec<(String, Selection)>, Failure> {
    let parsed = |line: &str| match parse(line) {
        Ok(kept) => Ok((line.to_owned(), kept)),
        Err(why) => Err(format!(
            "correct or delete the line `{line}` in {FILE}. As arguments of `cargo xtask test`, it \
             gives: {why}"
        )),
    };
    let is_test = |line: &&str| !line.is_empty() && !line.starts_with('#');
    let lines = text.lines().map(str::trim);
    lines.filter(is_test).map(parsed).collect()
}

fn is_part(kept: &Selection, whole: &Selection) -> bool {
    let mut names = kept.keyword.iter().chain(&kept.wanted);
    kept.tier == whole.tier
        && whole.crates.covers(&kept.crates)
        && whole.python.covers(&kept.python)
        && (whole.keyword.as_ref()).is_none_or(|text| names.any(|it| it.contains(text)))
}

fn line(test: &Test, selection: &Selection) -> Result<String, Failure> {
    let seed = selection.seed_offset.to_string();
    let mut words = match test {
        Test::Rust { package, name } => vec![package, "-k", name],
        Test::Python(id) => vec![id.as_str()],
    };
    words.extend(["--seed", &seed]);
    match selection.tier {
        Tier::Default | Tier::Coverage => {}
        Tier::Beds => words.push("--beds"),
        Tier::Long => words.push("--long"),
    }
    shlex::try_join(words).map_err(|why| format!("cannot quote {test}: {why}"))
}

fn parse(line: &str) -> Result<Selection, Failure> {
    Selection::parse(&shlex::split(line).ok_or("a quote is not closed")?)
}

fn read() -> Result<String, Failure> {
    let text = fs::read_to_string(tools::root().join(FILE));
    let text = text.map_err(|why| format!("cannot read {FILE}: {why}"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::selection::tests::{TEST, only};
    use super::*;

    fn kept(test: &Test, arguments: &str) -> Selection {
        parse(&line(test, &parse(arguments).unwrap()).unwrap()).unwrap()
    }

    #[test]
    fn a_kept_rust_failure_runs_with_its_crate_in_its_tier() {
        let test = Test::Rust {
            package: "peerglass-kad".to_owned(),
            name: "a::b".to_owned(),
        };
        let kept = kept(&test, "--long --seed 7");
        assert_eq!(kept, parse("kad -k a::b --seed 7 --long").unwrap());
        let wholes = ["--long", "--long kad", "kad", "--long net", "--long python"];
        let runs = wholes.map(|it| is_part(&kept, &parse(it).unwrap()));
        assert_eq!(runs, [true, true, false, false, false]);
    }

    #[test]
    fn a_kept_python_failure_runs_with_its_file() {
        let id = format!("{TEST}::test_a[it's 7]");
        let kept = kept(&Test::Python(id.clone()), "--seed 7");
        assert_eq!((&kept.python, kept.seed_offset), (&only(&[&id]), 7));
        let wholes = ["", TEST, "python/tests/test_run.py", "kad"];
        let runs = wholes.map(|it| is_part(&kept, &parse(it).unwrap()));
        assert_eq!(runs, [true, true, false, false]);
    }

    #[test]
    fn a_line_of_a_deleted_file_is_refused_with_its_own_remedy() {
        let line = "python/tests/test_gone.py::test_a --seed 7";
        let why = lines_of(&format!("# seeds\r\nkad --seed 1\r\n{line}")).unwrap_err();
        assert!(why.starts_with(&format!("correct or delete the line `{line}` in {FILE}")));
    }

    #[test]
    fn a_kept_failure_runs_when_its_test_is_named() {
        for (line, whole, runs) in [
            ("kad -k a::bucket", "kad -k bucket", true),
            ("kad -k a::bucket", "-k bucket", true),
            ("kad -k a::bucket", "kad -k lookup", false),
            ("FILE::test_a[7]", "FILE -k test_a", true),
            ("FILE::test_a[7]", "FILE -k test_b", false),
            ("FILE::test_a[7]", "FILE::test_a", true),
            ("FILE::test_a[7]", "FILE::test_b", false),
        ] {
            let [kept, selection] =
                [line, whole].map(|it| parse(&it.replace("FILE", TEST)).unwrap());
            assert_eq!(is_part(&kept, &selection), runs, "{line} in {whole}");
        }
    }
}
