//! The allowed dependencies between crates. The table encodes the diagram in ARCHITECTURE.md.
//!
//! ```text
//! 8  py -> cli
//! 7  cli -> runs, workbench, net, files, maelstrom
//!    fuzz -> catalog, files, maelstrom, net   mobile -> net
//! 6  runs -> runner, node                       workbench -> runner, catalog
//! 5  runner -> lab, archive, history            maelstrom -> sim, archive, history
//!    files -> node, archive              catalog -> lab
//!    net -> node, ble, sim, and tokio
//! 4  lab -> sim, stack, trace, wired, check     node -> stack, trace, store, wired, offers, and tokio, libp2p     archive -> trace
//!    ble -> mesh
//! 3  sim -> core, record                 stack -> every protocol crate
//! 2  transfer -> core, store             chat -> core      trace, wired -> core, record
//! 1  kad overlay agree mesh mix mail offers check -> core         store, record, history -> core
//! 0  core                             -> derive, which only runs at compile time (rank -1)
//! ```
//!
//! A dependency is allowed if it is in the table's transitive closure: a crate that may use `stack`
//! may also name the types of `kad` that `stack` exposes. That preserves the rules that matter:
//! protocol crates never depend on each other, the simulator depends on no protocol, and neither
//! `lab` nor `node` depends on the other. Tests may depend on any crate of the same rank or below,
//! and those of protocols also on the simulator.

use std::collections::BTreeSet;

use cargo_metadata::Metadata;

use super::dependencies::{self, Graph, Package};
use super::{Verdict, imports, python_layers};
use crate::tools::Failure;

/// A crate's layer: its name without the prefix, its rank, and the crates that it may depend on.
struct Row {
    name: &'static str,
    rank: i8,
    below: &'static [&'static str],
}

const fn row(name: &'static str, rank: i8, below: &'static [&'static str]) -> Row {
    Row { name, rank, below }
}

const TABLE: [Row; 34] = [
    row("derive", -1, &[]),
    row("core", 0, &["derive"]),
    row("kad", 1, &["core"]),
    row("overlay", 1, &["core"]),
    row("agree", 1, &["core"]),
    row("mesh", 1, &["core"]),
    row("mix", 1, &["core"]),
    row("mail", 1, &["core"]),
    row("store", 1, &["core"]),
    row("record", 1, &["core"]),
    row("history", 1, &["core"]),
    row("transfer", 2, &["core", "store"]),
    row("chat", 2, &["core"]),
    row("offers", 1, &["core"]),
    row("trace", 2, &["core", "record"]),
    row("wired", 2, &["core", "record"]),
    row("sim", 3, &["core", "record"]),
    row(
        "stack",
        3,
        &[
            "kad", "overlay", "agree", "mesh", "mix", "mail", "transfer", "chat",
        ],
    ),
    row("lab", 4, &["sim", "stack", "trace", "wired", "check"]),
    row("node", 4, &["stack", "trace", "store", "wired", "offers"]),
    row("ble", 4, &["mesh"]),
    row("net", 5, &["node", "ble", "sim"]),
    row("archive", 4, &["trace"]),
    row("runner", 5, &["lab", "archive", "history"]),
    row("catalog", 5, &["lab"]),
    row("maelstrom", 5, &["sim", "archive", "history"]),
    row("files", 5, &["node", "archive"]),
    row("runs", 6, &["runner", "node"]),
    row("workbench", 6, &["runner", "catalog"]),
    row(
        "cli",
        7,
        &["runs", "workbench", "net", "files", "catalog", "maelstrom"],
    ),
    row("py", 8, &["cli"]),
    row("mobile", 7, &["net"]),
    row("check", 1, &["core"]),
    row("fuzz", 7, &["catalog", "files", "maelstrom", "net"]),
];

/// The crate that every test may use. It has no rank, so no library may.
const TEST_SUPPORT: &str = "test-support";
/// The members of the workspace that have no rank.
const TOOLING: [&str; 3] = ["xtask", "workspace-hack", TEST_SUPPORT];

/// The lowest rank that may use sockets, clocks and executors.
pub(crate) const FIRST_IO_RANK: i8 = 4;

/// Crates that provide sockets, a clock, an executor or an RNG, and so are banned in ranks 0 to 3.
/// `libp2p` covers every crate of that family.
const IO_CRATES: [&str; 8] = [
    "tokio",
    "libp2p",
    "mio",
    "quinn",
    "async-std",
    "smol",
    "async-io",
    "rand",
];

/// Returns the rank of the workspace's package called `package`, if the table lists it.
pub(crate) fn rank(package: &str) -> Option<i8> {
    find(package).map(|row| row.rank)
}

fn find(package: &str) -> Option<&'static Row> {
    // The binary's package carries the project's name.
    let name = if package == "peerglass" {
        "cli"
    } else {
        package.strip_prefix("peerglass-")?
    };
    TABLE.iter().find(|row| row.name == name)
}

pub(crate) fn check(metadata: &Metadata) -> Result<Verdict, Failure> {
    let graph = dependencies::graph(metadata)?;
    let ours = graph.values().filter(|package| package.ours).count();
    Ok(Verdict::new(
        format!(
            "{ours} crates and the Python package depend only downwards, and ranks 0 to 3 on no \
             socket, executor or RNG"
        ),
        [judge(&graph), imports::check()?, python_layers::check()?].concat(),
    ))
}

/// Returns the crate `name` and all that it may depend on, by their names without the prefix.
pub(crate) fn up_to(name: &'static str) -> BTreeSet<&'static str> {
    let top = TABLE.iter().find(|row| row.name == name);
    let mut all = top.map(downwards).unwrap_or_default();
    all.insert(name);
    all
}

/// Returns a problem for each forbidden dependency.
fn judge(graph: &Graph) -> Vec<String> {
    let mut problems = Vec::new();
    for (key, package) in graph
        .iter()
        .filter(|(_, package)| package.ours && !TOOLING.contains(&&*package.name))
    {
        match find(&package.name) {
            None => problems.push(format!(
                "{} has no rank: add it to the table of xtask/src/check/layers.rs",
                package.name
            )),
            Some(row) => {
                problems.extend(forbidden_edges(graph, package, row));
                problems.extend(tests(graph, package, row));
                problems.extend(io_dependencies(graph, key, row));
            }
        }
    }
    problems
}

fn ours<'a>(graph: &'a Graph, keys: &'a BTreeSet<String>) -> impl Iterator<Item = &'a str> {
    keys.iter()
        .filter_map(|key| graph.get(key))
        .filter(|package| package.ours)
        .map(|package| package.name.as_str())
}

fn forbidden_edges(graph: &Graph, package: &Package, from: &Row) -> Vec<String> {
    let allowed = downwards(from);
    let forbidden = ours(graph, &package.linked)
        .filter(|to| find(to).is_none_or(|to| !allowed.contains(to.name)));
    forbidden
        .map(|to| {
            format!(
                "{} -> {to}: the table lets {} depend on {}",
                package.name,
                from.name,
                list(&allowed)
            )
        })
        .collect()
}

/// Returns the crates that `from` may depend on, directly or transitively.
fn downwards(from: &Row) -> BTreeSet<&'static str> {
    let mut reached = BTreeSet::new();
    let mut open: Vec<&'static str> = from.below.to_vec();
    while let Some(name) = open.pop() {
        if reached.insert(name) {
            open.extend(
                TABLE
                    .iter()
                    .filter(|row| row.name == name)
                    .flat_map(|row| row.below),
            );
        }
    }
    reached
}

fn list(names: &BTreeSet<&'static str>) -> String {
    if names.is_empty() {
        "nothing of ours".to_owned()
    } else {
        format!(
            "{} only",
            names.iter().copied().collect::<Vec<_>>().join(", ")
        )
    }
}

fn tests(graph: &Graph, package: &Package, from: &Row) -> Vec<String> {
    let allowed = |to: &Row| to.rank <= from.rank || to.name == "sim" && from.rank > 0;
    let above = ours(graph, &package.tests)
        .filter(|to| *to != TEST_SUPPORT && !find(to).is_some_and(allowed));
    above
        .map(|to| {
            format!(
                "{} -> {to} in tests: tests may depend on rank {} and below, a protocol's also on sim",
                package.name, from.rank
            )
        })
        .collect()
}

fn io_dependencies(graph: &Graph, key: &str, from: &Row) -> Vec<String> {
    if from.rank >= FIRST_IO_RANK {
        return Vec::new();
    }
    // Each chain is reported once: from our last crate in it to the first banned crate.
    let leads_there = |chain: &Vec<String>| match chain.split_last() {
        Some((last, before)) => {
            is_io_crate(last)
                && !before
                    .iter()
                    .skip(1)
                    .any(|name| is_io_crate(name) || find(name).is_some())
        }
        None => false,
    };
    let chains = dependencies::reach(graph, key)
        .into_values()
        .filter(leads_there);
    chains
        .map(|chain| {
            format!(
                "{}: no crate below rank {FIRST_IO_RANK} may link sockets, executors or RNGs",
                chain.join(" -> ")
            )
        })
        .collect()
}

pub(super) fn is_io_crate(name: &str) -> bool {
    IO_CRATES.contains(&name) || name.starts_with("libp2p-") || name.starts_with("tokio-")
}

#[cfg(test)]
mod tests {
    use super::super::dependencies::fake;
    use super::*;

    #[test]
    fn the_documented_dependencies_pass() {
        let graph = fake::graph(&[
            ("peerglass-core", true, &["sha2"], &["proptest"]),
            ("peerglass-kad", true, &["peerglass-core"], &[]),
            (
                "peerglass-stack",
                true,
                &["peerglass-core", "peerglass-kad"],
                &[],
            ),
            (
                "peerglass-node",
                true,
                &["peerglass-stack", "peerglass-kad", "tokio"],
                &["peerglass-lab"],
            ),
            ("peerglass-lab", true, &["peerglass-stack"], &[]),
            (
                "peerglass",
                true,
                &["peerglass-node", "peerglass-lab", "peerglass-core"],
                &[],
            ),
            ("xtask", true, &["syn"], &[]),
            ("sha2", false, &[], &[]),
            ("syn", false, &[], &[]),
            ("tokio", false, &[], &[]),
            ("proptest", false, &["rand"], &[]),
            ("rand", false, &[], &[]),
        ]);
        assert_eq!(judge(&graph), Vec::<String>::new());
    }

    #[test]
    fn protocols_that_name_each_other_are_refused() {
        let graph = fake::graph(&[
            ("peerglass-transfer", true, &["peerglass-kad"], &[]),
            ("peerglass-kad", true, &[], &[]),
        ]);
        assert_eq!(
            judge(&graph),
            [
                "peerglass-transfer -> peerglass-kad: the table lets transfer depend on core, derive, store \
                 only"
            ]
        );
    }

    #[test]
    fn an_arrow_upwards_or_sideways_is_refused() {
        let graph = fake::graph(&[
            ("peerglass-core", true, &["peerglass-sim"], &[]),
            ("peerglass-sim", true, &["peerglass-stack"], &[]),
            ("peerglass-stack", true, &[], &[]),
            ("peerglass-lab", true, &["peerglass-node"], &[]),
            ("peerglass-node", true, &["xtask"], &[]),
            ("xtask", true, &[], &[]),
        ]);
        let problems = judge(&graph);
        for edge in [
            "core -> peerglass-sim",
            "sim -> peerglass-stack",
            "lab -> peerglass-node",
            "node -> xtask",
        ] {
            assert!(
                problems.iter().any(|problem| problem.contains(edge)),
                "{edge} is missing in {problems:#?}"
            );
        }
        assert_eq!(problems.len(), 4);
    }

    #[test]
    fn an_executor_below_rank_4_is_refused_however_deep_it_hides() {
        let graph = fake::graph(&[
            ("peerglass-kad", true, &["handy"], &[]),
            ("handy", false, &["handier"], &[]),
            ("handier", false, &["tokio"], &[]),
            ("tokio", false, &[], &[]),
        ]);
        let problems = judge(&graph);
        assert_eq!(
            problems,
            [
                "peerglass-kad -> handy -> handier -> tokio: no crate below rank 4 may link \
                 sockets, executors or RNGs"
            ]
        );
    }

    #[test]
    fn a_forbidden_chain_is_told_once() {
        let graph = fake::graph(&[
            ("peerglass-core", true, &["tokio"], &[]),
            ("peerglass-kad", true, &["peerglass-core"], &[]),
            ("tokio", false, &["mio"], &[]),
            ("mio", false, &[], &[]),
        ]);
        assert_eq!(
            judge(&graph),
            ["peerglass-core -> tokio: no crate below rank 4 may link sockets, executors or RNGs"]
        );
    }

    #[test]
    fn the_whole_libp2p_family_counts() {
        let graph = fake::graph(&[
            ("peerglass-store", true, &["libp2p-identity"], &[]),
            ("libp2p-identity", false, &[], &[]),
        ]);
        assert_eq!(judge(&graph).len(), 1);
    }

    #[test]
    fn tests_may_lean_sideways_but_not_up() {
        let side = fake::graph(&[
            ("peerglass-sim", true, &[], &["peerglass-stack", "tokio"]),
            ("peerglass-stack", true, &[], &[]),
            ("tokio", false, &[], &[]),
        ]);
        assert_eq!(judge(&side), Vec::<String>::new());
        let up = fake::graph(&[
            ("peerglass-kad", true, &[], &["peerglass-stack"]),
            ("peerglass-stack", true, &[], &[]),
        ]);
        assert_eq!(
            judge(&up),
            [
                "peerglass-kad -> peerglass-stack in tests: tests may depend on rank 1 and below, \
                 a protocol's also on sim"
            ]
        );
    }

    #[test]
    fn protocols_are_tested_in_the_simulator() {
        let graph = fake::graph(&[
            ("peerglass-kad", true, &[], &["peerglass-sim"]),
            ("peerglass-core", true, &[], &["peerglass-sim"]),
            ("peerglass-sim", true, &[], &[]),
        ]);
        assert_eq!(
            judge(&graph),
            [
                "peerglass-core -> peerglass-sim in tests: tests may depend on rank 0 and below, \
                 a protocol's also on sim"
            ]
        );
    }

    #[test]
    fn a_crate_without_a_place_is_refused() {
        assert_eq!(
            judge(&fake::graph(&[("peerglass-attic", true, &[], &[])])).len(),
            1
        );
    }

    #[test]
    fn every_name_in_the_table_has_a_place_of_lower_rank() {
        for from in &TABLE {
            for name in from.below {
                let to = TABLE.iter().find(|row| row.name == *name).expect("a place");
                assert!(to.rank < from.rank, "{} -> {name}", from.name);
            }
        }
    }
}
