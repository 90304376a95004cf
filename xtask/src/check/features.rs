//! `cargo run`, the tests of one crate and all tests compile each package with the same features.
//!
//! Otherwise the tests would compile that package again, and all above it. `crates/workspace-hack`
//! enables the features that a smaller selection would lack.

use std::collections::BTreeSet;

use cargo_metadata::Metadata;

use super::Verdict;
use crate::test::workspace::SAME_FEATURES;
use crate::tools::{self, Failure};

/// These are also built apart from the default tier: for every task, and for the beds.
const BUILT_APART: [&str; 2] = ["xtask", "peerglass-mobile"];

pub(super) fn check(metadata: &Metadata) -> Result<Verdict, Failure> {
    let tree = |selection: &[&str]| {
        let mut tree = tools::cargo(&["tree", "--prefix=none", "--format={p} [{f}]"]);
        tools::quiet(
            tree.arg("--target=x86_64-unknown-linux-gnu")
                .args(selection),
        )
    };
    let tests = tree(&["--workspace"])?;
    let mut problems = judge("cargo run", &tree(&["--edges=no-dev"])?, &tests);
    let names = metadata
        .workspace_packages()
        .into_iter()
        .map(|it| it.name.as_str());
    for name in names.filter(|it| !BUILT_APART.contains(it)) {
        let alone = tree(&[&["--package", name][..], &SAME_FEATURES].concat())?;
        problems.extend(judge(&format!("cargo xtask test {name}"), &alone, &tests));
    }
    Ok(Verdict::new(
        "`cargo run`, all tests and the tests of each crate share one build".to_owned(),
        problems,
    ))
}

fn judge(command: &str, program: &str, tests: &str) -> Vec<String> {
    let program = builds(program);
    let tests = builds(tests);
    let problem = |(package, features): &(&str, &str)| {
        let others = tests.iter().filter(|(other, _)| other == package);
        let others: Vec<&str> = others.map(|(_, features)| *features).collect();
        format!(
            "{package} has the features [{features}] in `{command}`, but [{}] in the tests: \
             enable the others in crates/workspace-hack/Cargo.toml",
            others.join("] or [")
        )
    };
    program.difference(&tests).map(problem).collect()
}

/// Returns each package with its features. One that macros use too may have two sets of them.
fn builds(tree: &str) -> BTreeSet<(&str, &str)> {
    let lines = tree.lines();
    lines
        .filter_map(|line| line.rsplit_once(']')?.0.rsplit_once(" ["))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shared_package_with_other_features_is_refused() {
        let program = "tokio v1.0.0 [rt]\nsyn v2.0.0 []\n\ntokio v1.0.0 [rt] (*)";
        let same = "tokio v1.0.0 [rt]\nsyn v2.0.0 []\nsyn v2.0.0 [full]\ninsta v1.0.0 []";
        assert_eq!(judge("cargo run", program, same), [""; 0]);
        let problems = judge(
            "cargo run",
            program,
            &same.replace("[rt]", "[rt,test-util]"),
        );
        assert_eq!(problems.len(), 1);
        assert!(problems[0].contains("[rt] in `cargo run`, but [rt,test-util] in the tests"));
    }
}
