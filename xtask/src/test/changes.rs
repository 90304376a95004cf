//! `--changed`: the tests that uncommitted changes can affect.
//!
//! A file that no rule knows selects everything.

use std::path::Path;

use super::members::{MOBILE, Member, owner, rust_sources};
use super::selection::{Selection, is_python_test};
use super::{regressions, sources};
use crate::check::words;
use crate::tools::{self, Failure};

/// The start of a path, what it selects by name, and texts by which Python tests refer to it.
type Rule = (
    &'static str,
    &'static [&'static str],
    &'static [&'static str],
);

/// The first rule that matches applies.
const RULES: &[Rule] = &[
    (".ci/", &[], &[]),
    (".github/", &["xtask"], &[]),
    (
        "beds/",
        &["cli", "maelstrom", "mesh", "mobile", "net", "node"],
        &["beds/"],
    ),
    ("clippy.toml", &[], &[]),
    (
        "crates/maelstrom/launchers/",
        &["cli", "maelstrom"],
        &["maelstrom"],
    ),
    ("deny.toml", &[], &[]),
    ("docs/api/", &[], &["docs/api"]),
    ("docs/pictures/", &[], &["docs/pictures"]),
    ("docs/tutorials/", &[], &["import tutorial"]),
    ("fuzz/corpus/", &["fuzz", "net"], &["fuzz/corpus"]),
    ("labs/", &["catalog", "cli", "lab", "runner", "python"], &[]),
    ("mkdocs.yml", &[], &["mkdocs"]),
    ("notebooks/", &[], &["notebooks"]),
    ("playground/", &[], &["playground"]),
    ("pyproject.toml", &["python"], &[]),
    ("python/examples/", &[], &["examples"]),
    ("python/", &["python"], &[]),
    (
        "viewer/",
        &["trace"],
        &["player_page", "Browser", "widget", "Peerglass.mount"],
    ),
    ("xtask/bench/", &[], &["xtask/bench"]),
    ("xtask/manual/", &[], &["xtask/manual"]),
    ("xtask/release/", &[], &["xtask/release"]),
    (
        "xtask/requirements.txt",
        &["cli", "net", "trace", "python"],
        &[],
    ),
    ("xtask/test_python.py", &["python"], &[]),
];

/// Adds the tests of every file that differs from the last commit, new files included.
pub(super) fn select(selection: &mut Selection, members: &[Member]) -> Result<(), Failure> {
    let status = ["status", "-z", "--no-renames", "--untracked-files=all"];
    let status = tools::quiet(&mut tools::git(&status))?;
    if status.is_empty() {
        return Err(
            "no file differs from the last commit: give names instead of --changed".to_owned(),
        );
    }
    let mut files = status.split('\0').filter_map(|entry| entry.get(3..));
    files.try_for_each(|file| add(selection, file, members))
}

fn add(selection: &mut Selection, file: &str, members: &[Member]) -> Result<(), Failure> {
    if file.starts_with("notebooks/") && file.ends_with(".ipynb") {
        // The course's notebooks run with the solutions of their exercises.
        if file.starts_with("notebooks/course/") {
            selection.python.add("notebooks/solutions");
        } else if is_python_test(file) {
            selection.add_whole(file);
        }
    } else if is_python_test(file) {
        selection.add_whole(file);
        return add_with_importers(selection, file);
    } else if file == regressions::FILE {
        return regressions::select(selection);
    } else if file.starts_with("notebooks/solutions/") {
        selection.python.add("notebooks/solutions");
    }
    if let Some((_, names, texts)) = RULES.iter().find(|(start, ..)| file.starts_with(start)) {
        (names.iter()).try_for_each(|name| selection.add_name(name, members))?;
        add_python_readers(selection, texts)?;
    } else if let Some(member) = owner(members, Path::new(file)) {
        add_crate(selection, member, Path::new(file), members);
    } else if file.ends_with(".md") {
        add_page(selection, file, members)?;
    } else {
        selection.add_all();
    }
    Ok(())
}

/// Dependants of dependants are left to the full run, because they always include the program.
fn add_crate(selection: &mut Selection, member: &Member, file: &Path, members: &[Member]) {
    selection.add_package(&member.name);
    let is_private = |folder| file.starts_with(member.folder.join(folder));
    if !["tests", "examples"].into_iter().any(is_private) && !file.ends_with("tests.rs") {
        let uses_it = |it: &&Member| it.dependencies.contains(&member.name) && it.name != MOBILE;
        for dependant in members.iter().filter(uses_it) {
            selection.add_package(&dependant.name);
        }
    }
}

/// Adds the tests of each file that names `page` in a string. Python may leave out `docs/`.
fn add_page(selection: &mut Selection, page: &str, members: &[Member]) -> Result<(), Failure> {
    let in_rust = [format!("page(\"{page}\")"), format!("../{page}\"")];
    for (package, source) in rust_sources(members)? {
        if package != MOBILE && in_rust.iter().any(|it| source.contains(it)) {
            selection.add_functions(package, sources::tests(&source));
        }
    }
    match page.strip_prefix("docs/") {
        Some(short) => {
            add_python_readers(selection, &[&format!("{page}\""), &format!("\"{short}\"")])
        }
        None => add_python_readers(selection, &[&format!("ROOT / \"{page}\"")]),
    }
}

fn add_with_importers(selection: &mut Selection, file: &str) -> Result<(), Failure> {
    selection.python.add(file);
    let module = Path::new(file).file_stem().unwrap_or_default().display();
    let mut importers = python_readers(&[&format!("\nfrom {module} import")])?;
    importers.retain(|it| !selection.python.contains(it));
    (importers.iter()).try_for_each(|it| add_with_importers(selection, it))
}

fn add_python_readers(selection: &mut Selection, texts: &[&str]) -> Result<(), Failure> {
    for file in python_readers(texts)? {
        selection.python.add(&file);
    }
    Ok(())
}

/// Returns the Python test files that contain one of `texts`.
fn python_readers(texts: &[&str]) -> Result<Vec<String>, Failure> {
    let mut readers = Vec::new();
    for file in words::files()? {
        if let Some(name) = file
            .to_str()
            .filter(|it| it.ends_with(".py") && is_python_test(it))
            && let Some(source) = words::read(&file)?
            && texts.iter().any(|it| source.contains(it))
        {
            readers.push(name.to_owned());
        }
    }
    Ok(readers)
}

#[cfg(test)]
mod tests {
    use super::super::members::{EXTENSION, members};
    use super::super::selection::Scope;
    use super::super::selection::tests::only;
    use super::*;

    fn changed(file: &str, members: &[Member]) -> Selection {
        let mut selection = Selection::default();
        add(&mut selection, file, members).unwrap();
        selection
    }

    #[test]
    fn a_change_selects_its_crate_and_direct_dependants_or_else_everything() {
        const TEST: &str = "python/tests/test_csv.py";
        let members = [("a", ""), ("ab", "a"), (EXTENSION, "ab")].map(|(name, on)| Member {
            name: name.to_owned(),
            folder: name.into(),
            dependencies: vec![on.to_owned()],
        });
        for (file, crates, python) in [
            ("a/src/lib.rs", only(&["a", "ab"]), only(&[])),
            ("a/tests/main.rs", only(&["a"]), only(&[])),
            ("ab/Cargo.toml", only(&["ab"]), Scope::All),
            (TEST, only(&[]), only(&[TEST])),
            ("python/tests/conftest.py", only(&[]), Scope::All),
            ("Cargo.lock", Scope::All, Scope::All),
        ] {
            let selection = changed(file, &members);
            assert_eq!((selection.crates, selection.python), (crates, python));
        }
    }

    #[test]
    fn a_page_selects_only_the_tests_that_read_it() {
        let members = members().unwrap();
        let history = changed("docs/history.md", &members);
        assert!(history.crates.is_empty());
        assert_eq!(Vec::from_iter(history.functions.keys()), ["peerglass"]);
        assert_eq!(history.python, only(&["python/tests/test_history.py"]));
        assert!(changed("CHANGELOG.md", &members).is_empty());
    }

    #[test]
    fn every_rule_names_files_and_tests_that_exist() {
        let members = members().unwrap();
        for (start, _, texts) in RULES {
            assert!(tools::root().join(start).exists(), "{start}");
            assert_ne!(changed(start, &members).crates, Scope::All, "{start}");
            for text in *texts {
                assert!(!python_readers(&[text]).unwrap().is_empty(), "{text}");
            }
        }
    }
}
