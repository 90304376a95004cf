//! Which tests read a file, where neither Cargo's dependencies nor Python's imports say so.
//!
//! A rule replaces the default for its files, so it also lists the tests of the crate that contains
//! them. A rule without tests is for files that only `cargo xtask check` or `--platforms` reads.

use super::{EXTENSION, MOBILE};
use Tests::{Crate, Python, Reading, Rust, Using};

/// Tests that a rule selects.
pub(super) enum Tests {
    /// All tests of a package.
    Crate(&'static str),
    /// The tests in one Rust file.
    Rust(&'static str),
    /// The tests in one Python file or folder.
    Python(&'static str),
    /// The files in `python/tests` that contain this text. Quotes keep it from matching prose.
    Reading(&'static str),
    /// The tests in the selected files that use this fixture, whatever their tier.
    Using(&'static str),
}

const CLI: Tests = Crate("peerglass");
const NET: Tests = Crate("peerglass-net");
const FUZZ: Tests = Crate("peerglass-fuzz");
const TRACE: Tests = Crate("peerglass-trace");
const PYTHON: Tests = Crate(EXTENSION);
/// The scripts in `beds/ipfs` and `beds/lan` use each other.
const NETWORKS: &[Tests] = &[
    Rust("crates/cli/tests/lan.rs"),
    Rust("crates/cli/tests/nat.rs"),
    Reading("\"beds/ipfs/"),
];

/// The start of a path, and the tests that read such a file. The first rule that matches applies.
#[rustfmt::skip]
pub(super) const RULES: &[(&str, &[Tests])] = &[
    (".ci/", &[]),
    (".gitattributes", &[]),
    (".github/", &[Crate("xtask")]),
    (".gitignore", &[]),
    ("LICENSE-", &[]),
    ("THIRD-PARTY-NOTICES.txt", &[]),
    ("beds/ble-", &[Rust("crates/cli/tests/bluetooth.rs"), Rust("crates/net/tests/bluetooth.rs")]),
    ("beds/conda.txt", &[Crate(MOBILE)]),
    ("beds/ipfs/", NETWORKS),
    ("beds/kotlin/", &[Crate(MOBILE)]),
    ("beds/lan/", NETWORKS),
    ("beds/maelstrom-node.txt", &[Rust("crates/maelstrom/tests/examples.rs")]),
    ("beds/platforms/programs/", &[Reading("\"beds/platforms/programs/")]),
    ("beds/platforms/", &[]),
    ("beds/tor-net.sh", &[Rust("crates/net/tests/tor/network.rs")]),
    ("beds/web-", &[Rust("crates/net/tests/covert/nginx.rs")]),
    ("beds/windows-rules.c", &[]),
    ("beds/", &[CLI, NET, Crate("peerglass-mesh"), Crate(MOBILE)]),
    ("clippy.toml", &[]),
    ("crates/cli/src/commands/demo/swarm.toml", &[
        CLI, PYTHON, Rust("crates/runs/tests/replay.rs"),
    ]),
    ("crates/maelstrom/tests/nodes/", &[
        Crate("peerglass-maelstrom"), Rust("crates/cli/tests/maelstrom.rs"),
    ]),
    ("crates/trace/tests/readers/", &[
        TRACE, Rust("crates/cli/tests/live.rs"), Rust("crates/cli/tests/readers.rs"),
        Reading("axe-core"),
    ]),
    ("deny.toml", &[]),
    ("docs/api/", &[Reading("\"docs/api/")]),
    ("docs/pictures/", &[Reading("\"docs/pictures")]),
    ("docs/tutorials/", &[Reading("import tutorial")]),
    ("docs/", &[]),
    ("fuzz/corpus/net_payload/", &[FUZZ, NET, Reading("\"fuzz/corpus/")]),
    ("fuzz/corpus/", &[FUZZ]),
    ("labs/", &[
        CLI, Crate("peerglass-catalog"), Crate("peerglass-lab"), Crate("peerglass-runner"),
        Reading("labs/"), Reading("\"labs\""), Reading("ROOT / \"README.md\""),
    ]),
    ("mkdocs.yml", &[Reading("\"mkdocs.yml\"")]),
    ("notebooks/course/", &[Reading("\"notebooks/course")]),
    ("notebooks/papers/", &[Reading("\"notebooks/papers"), Reading("from test_papers import")]),
    ("notebooks/solutions/test_", &[Reading("\"notebooks/solutions/")]),
    ("notebooks/solutions/", &[Python("notebooks/solutions"), Reading("\"notebooks/solutions/")]),
    ("notebooks/", &[Python("python/tests/test_notebooks.py")]),
    ("playground/", &[Reading("\"playground/")]),
    ("pyproject.toml", &[PYTHON]),
    ("python/README.md", &[]),
    ("python/examples/", &[Reading("\"examples/"), Reading("\"python/examples/")]),
    ("python/", &[PYTHON]),
    ("viewer/README.md", &[]),
    ("viewer/lint/", &[]),
    ("viewer/", &[
        Rust("crates/trace/src/replay/html.rs"), Rust("crates/trace/src/replay/viewer.rs"),
        Using("browser"), Reading("import Browser"), Reading("player_page"), Reading("widget"),
        Reading("Peerglass.mount"),
    ]),
    ("xtask/bench/", &[Reading("\"xtask/bench/")]),
    ("xtask/manual/", &[Reading("\"xtask/manual/")]),
    ("xtask/release/README.md", &[]),
    ("xtask/release/", &[Reading("\"xtask/release/")]),
    ("xtask/requirements.txt", &[CLI, NET, TRACE, PYTHON]),
    ("xtask/test_python.py", &[PYTHON]),
];
