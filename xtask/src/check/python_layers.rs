//! The layers of the Python package: no import points up, and `Scenario` keeps its private members.
//!
//! Only imports that start a line count. Those in functions and for type checkers do not run when
//! a module is loaded. A scenario is recognised by a variable's name that ends in `scenario`.

use super::words;
use crate::tools::Failure;

const PACKAGE: &str = "python/peerglass/";

/// The top-level modules and packages, one level in each string, from the bottom.
const LEVELS: &[&str] = &[
    "_features _guesses _interrupt _moved _native _owner _platform _secrets \
     _values _warn interception progress show units",
    "_forgery _outcome _scenario _swarm bittorrent discovery faults kademlia keys protocol slips \
     swarm",
    "_drawing _records frame pictures replay run table topology",
    "_live_peers _models history request",
    "_global_rngs _search _world found",
    "_source_file simulation",
    "scenario",
    "experiment maelstrom node workers",
    ROOT,
    "assignment files net world",
    "_live course live widget",
    "__main__ _command _search_command playground",
];
const ROOT: &str = "__init__";

/// The files that may use the private members of `Scenario`.
const OWNERS: [&str; 2] = ["scenario.py", "_scenario/resolved.py"];

/// Returns the problems of the package.
pub(super) fn check() -> Result<Vec<String>, Failure> {
    let mut problems = Vec::new();
    for file in words::files()? {
        let name = file.to_string_lossy().replace('\\', "/");
        if let Some(inner) = name.strip_prefix(PACKAGE)
            && inner.ends_with(".py")
            // Tasks are programs that use the package.
            && !inner.starts_with("assignment/tasks/")
            && let Some(text) = words::read(&file)?
        {
            problems.extend(judge(inner, &text));
        }
    }
    Ok(problems)
}

/// Returns the problems of a file, given its path in the package.
fn judge(file: &str, text: &str) -> Vec<String> {
    let Some(own) = level(first_name(file)) else {
        return vec![format!(
            "{PACKAGE}{file} has no level: move it into a private package, or add it to the table \
             of xtask/src/check/python_layers.rs"
        )];
    };
    // A name without a level is a member of the root.
    let is_above = |name: &&str| level(name).or_else(|| level(ROOT)) > Some(own);
    let upward = imported(text).into_iter().filter(is_above).map(|name| {
        format!("{PACKAGE}{file} imports `{name}`, which is above it: move what they share down")
    });
    let mut problems = Vec::from_iter(upward);
    let mut members = text.split("scenario._").skip(1);
    if members.any(|it| !it.starts_with('_')) && !OWNERS.contains(&file) {
        problems.push(format!(
            "{PACKAGE}{file} uses a private member of `Scenario`: read `resolve(scenario)` instead"
        ));
    }
    problems
}

fn level(name: &str) -> Option<usize> {
    let has_it = |level: &&str| level.split_whitespace().any(|it| it == name);
    LEVELS.iter().position(has_it)
}

/// Returns the top-level names of the package that `text` imports.
fn imported(text: &str) -> Vec<&str> {
    let mut names = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let starts = ["from peerglass", "import peerglass"];
        let Some(rest) = starts.iter().find_map(|it| line.strip_prefix(it)) else {
            continue;
        };
        match rest.strip_prefix(" import ") {
            Some("(") => names.extend(lines.by_ref().take_while(|it| *it != ")").map(first_name)),
            Some(list) => names.extend(list.split(',').map(first_name)),
            None => names.push(rest.strip_prefix('.').map_or(ROOT, first_name)),
        }
    }
    names
}

fn first_name(text: &str) -> &str {
    let mut parts = text.trim_start().split(['.', '/', ',', ' ']);
    parts.next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upward_import_is_found_in_every_form() {
        for text in [
            "from peerglass.scenario import Scenario",
            "from peerglass._live.feed import Feed",
            "from peerglass import units, scenario as other",
            "from peerglass import (\n    units,\n    Scenario,\n)",
            "import peerglass.scenario",
            "import peerglass as pg",
        ] {
            assert_eq!(judge("_search/case.py", text).len(), 1, "{text}");
            assert!(judge("playground/_site.py", text).is_empty(), "{text}");
        }
    }

    #[test]
    fn a_new_top_level_module_needs_a_level() {
        assert!(judge("_new.py", "")[0].contains("has no level"));
        assert!(judge("_search/new.py", "").is_empty());
    }

    #[test]
    fn only_its_owners_use_the_private_members_of_a_scenario() {
        let text = "keys = scenario._keys";
        assert!(judge("live.py", text)[0].contains("private member"));
        assert!(judge("live.py", "scenario.__name__").is_empty());
        assert!(judge("_scenario/resolved.py", text).is_empty());
    }
}
