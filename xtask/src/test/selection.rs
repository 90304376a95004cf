//! The selection of tests by the arguments of `cargo xtask test` and `cargo xtask explore`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

use super::changes;
use super::members::{EXTENSION, Member, members};
use crate::tools::{self, Failure};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Tier {
    #[default]
    Default,
    Beds,
    Long,
    /// The default tier, and the slow tests at their small sizes. Their lines are counted.
    Coverage,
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
                    (selection.tier, selection.python) = (Tier::Coverage, Scope::All);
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
                name => selection.add_name(name, Path::new("."), &members)?,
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

    /// Adds a crate, a language or a test file. A path starts at the root or in the folder `here`.
    fn add_name(&mut self, name: &str, here: &Path, members: &[Member]) -> Result<(), Failure> {
        let typed = name.trim_start_matches("./").trim_end_matches('/');
        let resolved = from_root(name, here);
        for name in [Some(typed), resolved.as_deref()].into_iter().flatten() {
            let is_named = |it: &&Member| it.name == name || it.folder.ends_with(name);
            match members.iter().find(is_named).filter(|_| !name.is_empty()) {
                Some(member) => self.add_package(&member.name),
                None if ["python", "python/tests"].contains(&name) => self.add_package(EXTENSION),
                None if name == "rust" => self.crates = Scope::All,
                None if is_python_test(name) => self.add_whole(name),
                None => continue,
            }
            return Ok(());
        }
        Err(format!(
            "`{name}` is no crate and no Python test file: give a name such as `kad`, `python` or \
             python/tests/test_net.py. For the tests of another file, edit it and give --changed"
        ))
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

/// Lists what is selected, a line for each kind.
impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partly = self.functions.keys().filter(|it| !self.crates.contains(it));
        let partly = Scope::Only(partly.cloned().collect());
        for (kind, scope) in [
            ("crates", &self.crates),
            ("some tests of", &partly),
            ("Python tests", &self.python),
        ] {
            match scope {
                Scope::All => writeln!(f, "selected {kind}: all")?,
                Scope::Only(names) if names.is_empty() => {}
                Scope::Only(names) => {
                    let names = Vec::from_iter(names.iter().map(String::as_str));
                    writeln!(f, "selected {kind}: {}", names.join(", "))?;
                }
            }
        }
        Ok(())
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
            Self::Only(names) => (names.iter())
                .all(|it| self.contains(file_of(it)) || self.contains(function_of(it))),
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

/// Returns the path `name`, which starts in the folder `here`, as a path from the root.
fn from_root(name: &str, here: &Path) -> Option<String> {
    let (file, test) = name.split_at(file_of(name).len());
    let file = here.join(file).canonicalize().ok()?;
    let file = file.strip_prefix(tools::root().canonicalize().ok()?).ok()?;
    Some(file.to_str()?.replace('\\', "/") + test)
}

fn function_of(test: &str) -> &str {
    test.split_once('[').map_or(test, |(function, _)| function)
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
    fn a_path_may_start_in_the_current_folder() {
        let members = members().unwrap();
        let found = |here: &str, name: &str| {
            let mut selection = Selection::default();
            let added = selection.add_name(name, &tools::root().join(here), &members);
            added.map(|()| selection.to_string())
        };
        let file = Ok(format!("selected Python tests: {TEST}::test_a\n"));
        let absolute = format!("{}/{TEST}::test_a", tools::root().display());
        assert_eq!(found("python/tests", "test_net.py::test_a"), file);
        assert_eq!(found("crates", &format!("../{TEST}::test_a")), file);
        assert_eq!(found("crates", &absolute), file);
        let kad = Ok("selected crates: peerglass-kad\n".to_owned());
        assert_eq!(found("crates/kad", "."), kad);
        assert_eq!(found("python", "kad"), kad);
        assert!(found("", ".").is_err() && found("", "viewer").is_err());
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
        assert_eq!(
            parse("--python-coverage"),
            Ok((Tier::Coverage, only(&[]), Scope::All))
        );
        assert_eq!(parse("--long rust python"), parse("--long"));
        assert_eq!(parse("rust"), Ok((Tier::Default, Scope::All, only(&[]))));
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
