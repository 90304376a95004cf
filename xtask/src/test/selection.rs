//! The selection of tests by the arguments of `cargo xtask test` and `cargo xtask explore`.

use std::collections::{BTreeMap, BTreeSet};

use super::changes;
use super::members::{EXTENSION, Member, members};
use crate::tools::{self, Failure};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Tier {
    #[default]
    Default,
    Beds,
    Long,
}

/// A set of packages or of Python files.
#[derive(Debug, PartialEq)]
pub(super) enum Scope {
    All,
    Only(BTreeSet<String>),
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Selection {
    pub(super) tier: Tier,
    /// The packages whose tests all run.
    pub(super) crates: Scope,
    /// Single test functions, by package.
    pub(super) functions: BTreeMap<String, BTreeSet<String>>,
    pub(super) python: Scope,
    /// The selected Python tests that run even if their marks put them in another tier. Each entry
    /// is a file, a test, a case such as `[chat.md]`, or a fixture.
    pub(super) wanted: BTreeSet<String>,
    /// A text that the name of each test must contain.
    pub(super) keyword: Option<String>,
    /// What generated tests add to their fixed seeds.
    pub(super) seed_offset: u64,
    pub(super) is_exploring: bool,
    pub(super) measures_coverage: bool,
    pub(super) only_builds: bool,
}

impl Selection {
    pub(super) fn parse(arguments: &[String]) -> Result<Self, Failure> {
        let members = members()?;
        let mut selection = Self::default();
        let mut is_changed = false;
        let count = arguments.len();
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--beds" | "--long" if selection.tier != Tier::Default => {
                    return Err("--beds and --long are separate runs: give one of them".to_owned());
                }
                "--beds" => selection.tier = Tier::Beds,
                "--long" => selection.tier = Tier::Long,
                "--no-run" => selection.only_builds = true,
                "--changed" => is_changed = true,
                "--python-coverage" if count > 1 => {
                    return Err(
                        "--python-coverage needs all Python tests: give it alone".to_owned()
                    );
                }
                "--python-coverage" => {
                    selection.measures_coverage = true;
                    selection.python = Scope::All;
                }
                "-k" => {
                    let keyword = arguments.next().ok_or("-k needs a part of a test's name")?;
                    selection.keyword = Some(keyword.clone());
                }
                "--seed" => {
                    let offset = arguments.next().and_then(|it| it.parse().ok());
                    selection.seed_offset = offset.ok_or("--seed needs a whole number")?;
                }
                flag if flag.starts_with('-') => {
                    return Err(format!(
                        "there is no flag `{flag}`: `cargo xtask` lists them"
                    ));
                }
                name => selection.add_name(name, &members)?,
            }
        }
        if is_changed {
            changes::select(&mut selection, &members)?;
        } else if selection.is_empty() {
            selection.add_all();
        }
        Ok(selection)
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_rust() && self.python.is_empty()
    }

    pub(super) fn has_rust(&self) -> bool {
        !self.crates.is_empty() || !self.functions.is_empty()
    }

    /// Returns whether all tests of the selected crates and files run, with their fixed seeds.
    pub(super) fn is_unfiltered(&self) -> bool {
        self.keyword.is_none() && self.seed_offset == 0
    }

    /// Returns the variables that give tests in both languages their sizes and seeds.
    pub(super) fn environment(&self) -> Vec<(&'static str, String)> {
        let mut variables = vec![("PEERGLASS_SEED_OFFSET", self.seed_offset.to_string())];
        variables.extend((self.tier == Tier::Long).then(|| ("PEERGLASS_LONG", "1".to_owned())));
        variables
    }

    pub(super) fn add_name(&mut self, name: &str, members: &[Member]) -> Result<(), Failure> {
        let name = name.trim_start_matches("./").trim_end_matches('/');
        let is_named = |it: &&Member| it.name == name || it.folder.ends_with(name);
        match members.iter().find(is_named) {
            Some(member) => self.add_package(&member.name),
            None if name == "python" => self.add_package(EXTENSION),
            None if is_python_test(name) => self.add_whole(name),
            None => {
                return Err(format!(
                    "`{name}` selects no tests: give a crate such as `kad`, `python`, a file such \
                     as python/tests/test_net.py, or -k and a part of a test's name"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn add_package(&mut self, name: &str) {
        match name {
            EXTENSION => self.python = Scope::All,
            _ => self.crates.add(name),
        }
    }

    /// Adds a Python test file or notebook with its tests of every tier.
    pub(super) fn add_whole(&mut self, file: &str) {
        self.python.add(file);
        self.wanted.insert(file.to_owned());
    }

    pub(super) fn add_functions(&mut self, package: &str, names: Vec<String>) {
        for name in names {
            let functions = self.functions.entry(package.to_owned()).or_default();
            functions.insert(name);
        }
    }

    pub(super) fn add_all(&mut self) {
        (self.crates, self.python) = (Scope::All, Scope::All);
    }
}

impl Default for Scope {
    fn default() -> Self {
        Self::Only(BTreeSet::new())
    }
}

impl Scope {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Only(names) if names.is_empty())
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        !matches!(self, Self::Only(names) if !names.contains(name))
    }

    /// Returns whether this scope has every package, file or test of `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        match other {
            Self::All => *self == Self::All,
            Self::Only(names) => names.iter().all(|it| self.contains(file_of(it))),
        }
    }

    /// Grows until it [covers](Self::covers) `other`.
    pub(super) fn cover(&mut self, other: &Self) {
        match other {
            Self::All => *self = Self::All,
            Self::Only(names) => names.iter().for_each(|it| self.add(file_of(it))),
        }
    }

    pub(super) fn add(&mut self, name: &str) {
        if let Self::Only(names) = self {
            names.insert(name.to_owned());
        }
    }
}

/// Returns whether `name` is a test file, a notebook, or pytest's `FILE::TEST`.
pub(super) fn is_python_test(name: &str) -> bool {
    let file = file_of(name);
    let prefixes = ["python/tests/test_", "notebooks/solutions/test_"];
    (prefixes.iter().any(|it| file.starts_with(it)) || file.ends_with(".ipynb"))
        && tools::root().join(file).is_file()
}

fn file_of(test: &str) -> &str {
    test.split_once("::").map_or(test, |(file, _)| file)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::test) const TEST: &str = "python/tests/test_net.py";

    pub(in crate::test) fn only(names: &[&str]) -> Scope {
        Scope::Only(names.iter().map(|name| name.to_string()).collect())
    }

    pub(in crate::test) fn selection(line: &str) -> Result<Selection, Failure> {
        Selection::parse(&shlex::split(line).unwrap())
    }

    fn parse(line: &str) -> Result<(Tier, Scope, Scope), Failure> {
        selection(line).map(|it| (it.tier, it.crates, it.python))
    }

    #[test]
    fn names_narrow_a_tier_and_a_misspelt_one_is_refused() {
        assert_eq!(parse(""), Ok((Tier::Default, Scope::All, Scope::All)));
        assert_eq!(parse("--long"), Ok((Tier::Long, Scope::All, Scope::All)));
        let two = only(&["peerglass", "peerglass-kad"]);
        assert_eq!(
            parse("cli --beds peerglass-kad"),
            Ok((Tier::Beds, two, only(&[])))
        );
        assert_eq!(parse("python"), Ok((Tier::Default, only(&[]), Scope::All)));
        assert_eq!(parse(TEST), Ok((Tier::Default, only(&[]), only(&[TEST]))));
        for wrong in [
            "kadd",
            "--bed",
            "--beds --long",
            "python/tests/test_.py",
            "-k",
            "--seed x",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
