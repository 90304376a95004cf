//! Most of these tests read the repository, so that a rule cannot outlive the files that it names.

use std::sync::LazyLock;

use super::super::members::members;
use super::super::selection::Scope;
use super::super::selection::tests::only;
use super::*;

static MEMBERS: LazyLock<Vec<Member>> = LazyLock::new(|| members().unwrap());

fn selected(tier: Tier, add: impl FnOnce(&mut Changes<'_>) -> Result<(), Failure>) -> Selection {
    let mut selection = Selection {
        tier,
        ..Selection::default()
    };
    add(&mut Changes::new(&mut selection, &MEMBERS).unwrap()).unwrap();
    selection
}

fn edited(file: &str) -> Selection {
    selected(Tier::Default, |it| it.add(" M ", file))
}

/// Returns the scope of these files in `python/tests`.
fn python(names: &[&str]) -> Scope {
    let path = |name| format!("python/tests/test_{name}.py");
    Scope::Only(names.iter().map(path).collect())
}

fn packages_with_functions(selection: &Selection) -> Vec<&str> {
    selection.functions.keys().map(String::as_str).collect()
}

#[test]
fn dependants_are_followed_to_the_end_but_not_through_a_dev_dependency() {
    let graph = [
        ("a", "", "c"),
        ("b", "a", ""),
        ("c", "b", ""),
        ("tests-b", "", "b"),
        ("uses-tests-b", "tests-b", ""),
        ("tests-tests-b", "", "tests-b"),
    ];
    let members = graph.map(|(name, on, dev_on)| Member {
        name: name.to_owned(),
        folder: name.into(),
        dependencies: vec![on.to_owned()],
        dev_dependencies: vec![dev_on.to_owned()],
    });
    let found = |name| Vec::from_iter(dependants(&members, name));
    assert_eq!(found("a"), ["a", "b", "c", "tests-b"]);
    assert_eq!(found("c"), ["a", "c"]);
}

#[test]
fn a_library_selects_the_program_and_python_but_its_tests_do_not() {
    for name in ["transfer", "kad", "store"] {
        let Selection { crates, python, .. } = edited(&format!("crates/{name}/src/lib.rs"));
        assert!(
            crates.contains("peerglass") && python == Scope::All,
            "{name}"
        );
        let unaffected = ["peerglass-history", HACK, MOBILE];
        assert!(!unaffected.iter().any(|it| crates.contains(it)), "{name}");
    }
    for file in [
        "tests/a.rs",
        "examples/a.rs",
        "src/a/tests.rs",
        "src/a/tests/b.rs",
    ] {
        let Selection { crates, python, .. } = edited(&format!("crates/kad/{file}"));
        assert_eq!((crates, python), (only(&["peerglass-kad"]), only(&[])));
    }
}

#[test]
fn features_and_unknown_files_select_everything() {
    for file in ["Cargo.lock", "crates/workspace-hack/Cargo.toml"] {
        let Selection { crates, python, .. } = edited(file);
        assert_eq!((crates, python), (Scope::All, Scope::All), "{file}");
    }
}

#[test]
fn files_that_no_test_reads_select_nothing() {
    for file in [
        ".gitignore",
        "CHANGELOG.md",
        "LICENSE-MIT",
        "THIRD-PARTY-NOTICES.txt",
        "beds/platforms/journeys.py",
        "crates/core/LICENSE-MIT",
        "docs/player.png",
        "docs/transfers.svg",
        "python/README.md",
        "python/tests/test_deleted.py",
        "viewer/README.md",
        "viewer/lint/package.json",
    ] {
        assert!(edited(file).is_empty(), "{file}");
    }
}

#[test]
fn mobile_is_selected_only_with_the_beds() {
    for file in [
        "crates/net/src/lib.rs",
        "docs/mobile.md",
        "beds/kotlin/run.sh",
        "beds/debian.txt",
    ] {
        let beds = selected(Tier::Beds, |it| it.add(" M ", file));
        assert!(beds.crates.contains(MOBILE), "{file}");
        assert!(!edited(file).crates.contains(MOBILE), "{file}");
    }
}

#[test]
fn a_file_selects_its_readers_in_other_crates() {
    for (file, reader) in [
        ("crates/trace/tests/readers/otlp.py", "peerglass"),
        ("crates/cli/src/commands/demo/swarm.toml", "peerglass-runs"),
        ("crates/maelstrom/tests/nodes/nodes.py", "peerglass"),
        ("beds/tor-net.sh", "peerglass-net"),
    ] {
        assert_eq!(packages_with_functions(&edited(file)), [reader], "{file}");
    }
    let axe = edited("crates/trace/tests/readers/package.json");
    assert_eq!(axe.python, python(&["live_server", "viewer_drawings"]));
    let example = edited("python/examples/jobs.py");
    assert_eq!(
        example.python,
        python(&["bittorrent", "net_services", "world"])
    );
}

#[test]
fn a_lab_selects_only_the_python_tests_that_read_labs() {
    let selected = edited("labs/leader.toml").python;
    assert!(selected.covers(&python(&["guides", "run", "tutorials", "viewer"])));
    assert!(!selected.contains("python/tests/test_net.py"));
}

#[test]
fn a_page_selects_only_the_tests_that_read_it() {
    let history = edited("docs/history.md");
    assert!(history.crates.is_empty());
    assert_eq!(packages_with_functions(&history), ["peerglass"]);
    assert_eq!(history.python, python(&["history"]));
}

#[test]
fn a_page_runs_its_own_case_in_any_tier() {
    for (page, file, cases) in [
        ("hunting", "guides", &["[hunting.md]"][..]),
        (
            "checking",
            "guides",
            &["[checking.md]", "[reference/checking.md]"],
        ),
        ("reference/chat", "sharing_guides", &["[reference/chat.md]"]),
        ("tutorials/teach-a-week", "tutorials", &["[teach-a-week]"]),
        ("api/net", "manual", &["[net]"]),
    ] {
        let selection = edited(&format!("docs/{page}.md"));
        assert!(selection.python.covers(&python(&[file])), "{page}");
        assert_eq!(Vec::from_iter(selection.wanted), cases);
    }
}

#[test]
fn the_viewer_selects_its_browser_tests_and_no_doctests() {
    let viewer = edited("viewer/player.js");
    assert!(viewer.crates.is_empty());
    assert_eq!(packages_with_functions(&viewer), ["peerglass-trace"]);
    assert!(
        viewer
            .python
            .covers(&python(&["live_server", "viewer", "widget"]))
    );
    assert!(!viewer.python.contains("python/tests/test_files_web.py"));
    assert_eq!(Vec::from_iter(viewer.wanted), ["browser"]);
}

#[test]
fn a_notebook_selects_rust_only_if_it_is_added_or_deleted() {
    const FILE: &str = "notebooks/2-churn.ipynb";
    let edit = edited(FILE);
    assert!(!edit.has_rust() && edit.wanted.contains(FILE));
    assert_eq!(edit.python, only(&[FILE, "python/tests/test_notebooks.py"]));
    for status in ["?? ", "A  ", " D ", "D  "] {
        let selection = selected(Tier::Default, |it| it.add(status, "notebooks/a.ipynb"));
        assert_eq!(
            Vec::from_iter(&selection.functions["peerglass"]),
            [NOTEBOOKS_TEST]
        );
    }
    let source = words::read(Path::new("crates/cli/tests/examples.rs"));
    assert!(source.unwrap().unwrap().contains(NOTEBOOKS_TEST));
}

#[test]
fn a_notebook_of_the_course_runs_with_the_solutions_of_its_week() {
    const SOLUTIONS: &str = "notebooks/solutions/test_week01.py";
    let selection = edited("notebooks/course/01-failures.ipynb");
    assert!(selection.python.contains(SOLUTIONS));
    assert!(
        selection
            .python
            .covers(&python(&["book", "course_syllabus"]))
    );
    assert_eq!(Vec::from_iter(selection.wanted), [SOLUTIONS]);
}

#[test]
fn a_test_file_runs_whole_and_its_importers_keep_their_tier() {
    const FILE: &str = "python/tests/test_viewer_drawings.py";
    let selection = edited(FILE);
    assert!(
        selection
            .python
            .covers(&python(&["live_server", "viewer_drawings"]))
    );
    assert_eq!(Vec::from_iter(selection.wanted), [FILE]);
}

#[test]
fn a_helper_selects_its_users_unless_all_tests_can_reach_it() {
    for (helper, users) in [
        ("guide", python(&["guides", "sharing_guides"])),
        ("forking", python(&["net_fork"])),
        ("conftest", Scope::All),
        ("sizes", Scope::All),
        ("released_pickles", Scope::All),
    ] {
        let selection = edited(&format!("python/tests/{helper}.py"));
        assert_eq!(selection.python, users, "{helper}");
    }
}

#[test]
fn every_rule_applies_to_a_file_and_selects_tests_that_exist() {
    let files = words::files().unwrap();
    let first_rule = |file: &str| RULES.iter().position(|(it, _)| file.starts_with(it));
    let used = BTreeSet::from_iter(files.iter().filter_map(|it| first_rule(it.to_str()?)));
    for (index, (start, tests)) in RULES.iter().enumerate() {
        assert!(used.contains(&index), "{start}");
        for tests in *tests {
            let exists = match *tests {
                Tests::Crate(name) => MEMBERS.iter().any(|it| it.name == name),
                Tests::Python(path) => tools::root().join(path).exists(),
                Tests::Using(fixture) => {
                    let conftest = words::read(Path::new(CONFTEST)).unwrap().unwrap();
                    conftest.contains(&format!("def {fixture}("))
                }
                _ => !selected(Tier::Default, |it| it.add_tests(tests)).is_empty(),
            };
            assert!(exists, "{start}");
        }
    }
}
