//! `--changed`: the tests that uncommitted changes can affect.
//!
//! | a change to | selects |
//! |---|---|
//! | a crate | its tests, and those of its dependants unless only tests or examples changed |
//! | a module in `python/tests` | the test files that import or run it, directly or not |
//! | a page | the test files that name it |
//! | a path in [`RULES`] | what the rule says |
//! | any other file | everything |
//!
//! The selection stays in its tier, with three exceptions: a changed Python test file or notebook
//! runs whole, a page runs its own case, and the viewer runs its browser tests.

mod rules;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;

use super::members::{EXTENSION, HACK, MOBILE, Member, dependants, owner, rust_sources};
use super::selection::{Selection, Tier, is_python_test};
use super::{regressions, sources};
use crate::check::words;
use crate::tools::{self, Failure};
use rules::{RULES, Tests};

const CONFTEST: &str = "python/tests/conftest.py";
/// The test in `cli` that compares the program's list of notebooks with the folder.
const NOTEBOOKS_TEST: &str = "every_lab_and_notebook_is_copied";

/// Adds the tests of every file that differs from the last commit, new files included, and prints
/// the selection.
pub(super) fn select(selection: &mut Selection, members: &[Member]) -> Result<(), Failure> {
    let status = ["status", "-z", "--no-renames", "--untracked-files=all"];
    let status = tools::quiet(&mut tools::git(&status))?;
    if status.is_empty() {
        return Err(
            "no file differs from the last commit: give names instead of --changed".to_owned(),
        );
    }
    let mut changes = Changes::new(selection, members)?;
    let mut entries = status.split('\0').filter_map(|it| it.split_at_checked(3));
    entries.try_for_each(|(status, file)| changes.add(status, file))?;
    print!("{selection}");
    Ok(())
}

/// A selection that grows by the tests of each changed file.
struct Changes<'a> {
    selection: &'a mut Selection,
    members: &'a [Member],
    /// The path and the text of each Python file in `python/tests`.
    modules: Vec<(String, String)>,
}

impl<'a> Changes<'a> {
    fn new(selection: &'a mut Selection, members: &'a [Member]) -> Result<Self, Failure> {
        let mut modules = Vec::new();
        for file in words::files()? {
            if let Some(name) = file.to_str().filter(|it| module_name(it).is_some()) {
                modules.extend(words::read(&file)?.map(|text| (name.to_owned(), text)));
            }
        }
        Ok(Self {
            selection,
            members,
            modules,
        })
    }

    /// Adds the tests of `file`, which has this `status` in `git status`.
    fn add(&mut self, status: &str, file: &str) -> Result<(), Failure> {
        let is_page = file.ends_with(".md");
        if is_page {
            self.add_page(file)?;
        } else if is_python_test(file) && !file.starts_with("notebooks/course/") {
            self.selection.add_whole(file);
        }
        if file.starts_with("notebooks/") && file.ends_with(".ipynb") {
            self.add_notebook(status, file);
        }
        if file == regressions::FILE {
            regressions::select(self.selection)?;
        } else if module_name(file).is_some() {
            self.add_users(file);
        } else if let Some((_, tests)) = RULES.iter().find(|(start, _)| file.starts_with(start)) {
            tests.iter().try_for_each(|it| self.add_tests(it))?;
        } else if let Some(member) = owner(self.members, Path::new(file)) {
            self.add_crate(member, Path::new(file));
        } else if !is_page {
            let remedy = match status.starts_with('?') {
                true => "; if it is no part of your change, add it to .gitignore",
                false => "",
            };
            println!("any test may depend on {file}{remedy}");
            self.selection.add_all();
        }
        Ok(())
    }

    fn add_tests(&mut self, tests: &Tests) -> Result<(), Failure> {
        match *tests {
            Tests::Crate(name) => self.add_package(name),
            Tests::Rust(file) => {
                let file = Path::new(file);
                if let Some(member) = owner(self.members, file) {
                    self.add_source(&member.name, &words::read(file)?.unwrap_or_default());
                }
            }
            Tests::Python(path) => self.selection.python.add(path),
            Tests::Reading(text) => self.add_readers(text),
            Tests::Using(fixture) => self.want(fixture),
        }
        Ok(())
    }

    fn add_crate(&mut self, member: &Member, file: &Path) {
        let is_private = file.starts_with(member.folder.join("examples"))
            || file.iter().any(|it| it == "tests" || it == "tests.rs");
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with("LICENSE-") {
            return;
        }
        if member.name == HACK {
            self.selection.add_all();
        } else if is_private {
            self.add_package(&member.name);
        } else {
            for name in dependants(self.members, &member.name) {
                self.add_package(name);
            }
        }
    }

    fn add_package(&mut self, name: &str) {
        if name != HACK && (name != MOBILE || self.selection.tier == Tier::Beds) {
            self.selection.add_package(name);
        }
    }

    /// Adds the tests of one Rust file. Unlike a whole crate, they compile no doctests.
    fn add_source(&mut self, package: &str, source: &str) {
        match package {
            // Its shared library is built only if the whole crate is selected.
            MOBILE => self.add_package(MOBILE),
            _ => (self.selection).add_functions(package, sources::tests(source)),
        }
    }

    /// Adds the tests of each file that names `page` in a string. Python may leave out `docs/`.
    fn add_page(&mut self, page: &str) -> Result<(), Failure> {
        let in_rust = [format!("page(\"{page}\")"), format!("../{page}\"")];
        for (package, source) in rust_sources(self.members)? {
            if in_rust.iter().any(|it| source.contains(it)) {
                self.add_source(package, &source);
            }
        }
        let Some(short) = page.strip_prefix("docs/") else {
            self.add_readers(&format!("ROOT / \"{page}\""));
            return Ok(());
        };
        self.add_readers(&format!("{page}\""));
        self.add_readers(&format!("\"{short}\""));
        // The tests of these two folders name a case by the stem alone.
        let case = match short.split_once('/') {
            Some(("api" | "tutorials", name)) => name.trim_end_matches(".md"),
            _ => short,
        };
        self.want(&format!("[{case}]"));
        // `guide.py` runs the examples of a guide before those of a reference that continues it.
        let reference = words::read(&Path::new("docs/reference").join(short))?.unwrap_or_default();
        let reference = Vec::from_iter(reference.split_whitespace()).join(" ");
        if reference.contains("continue the guide's") {
            self.want(&format!("[reference/{short}]"));
        }
        Ok(())
    }

    fn add_notebook(&mut self, status: &str, file: &str) {
        if status.contains(['?', 'A', 'D']) {
            (self.selection).add_functions("peerglass", vec![NOTEBOOKS_TEST.to_owned()]);
        }
        // A week's notebook runs with the solutions of its exercises.
        if let Some(name) = file.strip_prefix("notebooks/course/")
            && let Some((week, _)) = name.split_once('-')
            && let solutions = format!("notebooks/solutions/test_week{week}.py")
            && is_python_test(&solutions)
        {
            self.selection.add_whole(&solutions);
        }
    }

    /// Adds the test files that import or run the module `file`, directly or not.
    fn add_users(&mut self, file: &str) {
        let (mut found, mut pending) = (BTreeSet::new(), vec![file]);
        while let Some(file) = pending.pop() {
            if found.insert(file) {
                let users = self.modules.iter().filter(|(_, text)| uses(text, file));
                pending.extend(users.map(|(user, _)| user.as_str()));
            }
        }
        // Tests can load a helper in other ways too, such as through a pickle.
        let is_unknown = found.len() == 1 && !file.starts_with("python/tests/test_");
        if is_unknown || found.contains(CONFTEST) {
            self.selection.add_package(EXTENSION);
        }
        for test in found.into_iter().filter(|it| is_python_test(it)) {
            self.selection.python.add(test);
        }
    }

    /// Adds the Python test files that contain `text`.
    fn add_readers(&mut self, text: &str) {
        for (file, source) in &self.modules {
            if source.contains(text) && is_python_test(file) {
                self.selection.python.add(file);
            }
        }
    }

    fn want(&mut self, name: &str) {
        self.selection.wanted.insert(name.to_owned());
    }
}

/// Returns whether the Python code `source` imports the module in `file`, or runs it as a script.
fn uses(source: &str, file: &str) -> bool {
    let name = module_name(file).unwrap_or_default();
    let imports = |line: &str| {
        let mut words = line.split_whitespace();
        matches!(words.next(), Some("from" | "import")) && words.next() == Some(name)
    };
    let runs = || source.contains(&format!("with_name(\"{name}.py\")"));
    // The first test spares most files the slow reading of their lines.
    source.contains(name) && (source.lines().any(imports) || runs())
}

/// Returns `guide` for `python/tests/guide.py`, and `None` for files in other folders.
fn module_name(file: &str) -> Option<&str> {
    let name = file.strip_prefix("python/tests/")?.strip_suffix(".py")?;
    (!name.contains('/')).then_some(name)
}
