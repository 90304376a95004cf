//! The packages of the workspace, and their source files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cargo_metadata::{DependencyKind, MetadataCommand, Package};

use crate::check::words;
use crate::tools::{self, Failure};

/// The crate whose tests are those of the Python package.
pub(super) const EXTENSION: &str = "peerglass-py";
/// Its few tests need UniFFI's generator, which is slow to build, so they run with the beds.
pub(crate) const MOBILE: &str = "peerglass-mobile";
/// It has no tests, and sets the features of every build.
pub(super) const HACK: &str = "workspace-hack";

/// A package of the workspace.
pub(super) struct Member {
    pub(super) name: String,
    /// Relative to the root.
    pub(super) folder: PathBuf,
    /// The normal and the build dependencies.
    pub(super) dependencies: Vec<String>,
    pub(super) dev_dependencies: Vec<String>,
}

pub(super) fn members() -> Result<Vec<Member>, Failure> {
    let metadata = MetadataCommand::new()
        .current_dir(tools::root())
        .no_deps()
        .exec();
    let metadata = metadata.map_err(|why| format!("cannot read the workspace: {why}"))?;
    let member = |package: &Package| {
        let manifest = package.manifest_path.strip_prefix(&metadata.workspace_root);
        let names = |is_dev: bool| {
            let all = package.dependencies.iter();
            let chosen = all.filter(|it| (it.kind == DependencyKind::Development) == is_dev);
            chosen.map(|it| it.name.clone()).collect()
        };
        Some(Member {
            name: package.name.to_string(),
            folder: manifest.ok()?.parent()?.into(),
            dependencies: names(false),
            dev_dependencies: names(true),
        })
    };
    Ok(metadata.packages.iter().filter_map(member).collect())
}

/// Returns the member that contains `file`.
pub(super) fn owner<'a>(members: &'a [Member], file: &Path) -> Option<&'a Member> {
    members.iter().find(|it| file.starts_with(&it.folder))
}

/// Returns the package `name`, and those whose library or tests link it, directly or not.
pub(super) fn dependants<'a>(members: &'a [Member], name: &'a str) -> BTreeSet<&'a str> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![name]);
    while let Some(name) = pending.pop() {
        if found.insert(name) {
            let uses_it = |it: &&Member| it.dependencies.iter().any(|on| on == name);
            pending.extend(members.iter().filter(uses_it).map(|it| it.name.as_str()));
        }
    }
    // A dev-dependency is not linked into the library, so it reaches no further.
    let tests_it = |it: &&Member| (it.dev_dependencies.iter()).any(|on| found.contains(&on[..]));
    let testers = members.iter().filter(tests_it).map(|it| it.name.as_str());
    testers.chain(found.iter().copied()).collect()
}

/// Returns the package and the text of each Rust file.
pub(super) fn rust_sources(members: &[Member]) -> Result<Vec<(&str, String)>, Failure> {
    let mut sources = Vec::new();
    for file in words::files()? {
        if file.extension().is_some_and(|it| it == "rs")
            && let Some(member) = owner(members, &file)
        {
            sources.extend(words::read(&file)?.map(|text| (member.name.as_str(), text)));
        }
    }
    Ok(sources)
}
