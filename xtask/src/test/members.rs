//! The packages of the workspace, and their source files.

use std::path::{Path, PathBuf};

use cargo_metadata::{MetadataCommand, Package};

use crate::check::words;
use crate::tools::{self, Failure};

/// The crate whose tests are those of the Python package.
pub(super) const EXTENSION: &str = "peerglass-py";
/// Its few tests need UniFFI's generator, which is slow to build, so they run with the beds.
pub(crate) const MOBILE: &str = "peerglass-mobile";

/// A package of the workspace.
pub(super) struct Member {
    pub(super) name: String,
    /// Relative to the root.
    pub(super) folder: PathBuf,
    pub(super) dependencies: Vec<String>,
}

pub(super) fn members() -> Result<Vec<Member>, Failure> {
    let metadata = MetadataCommand::new()
        .current_dir(tools::root())
        .no_deps()
        .exec();
    let metadata = metadata.map_err(|why| format!("cannot read the workspace: {why}"))?;
    let member = |package: &Package| {
        let manifest = package.manifest_path.strip_prefix(&metadata.workspace_root);
        Some(Member {
            name: package.name.to_string(),
            folder: manifest.ok()?.parent()?.into(),
            dependencies: package
                .dependencies
                .iter()
                .map(|it| it.name.clone())
                .collect(),
        })
    };
    Ok(metadata.packages.iter().filter_map(member).collect())
}

/// Returns the member that contains `file`.
pub(super) fn owner<'a>(members: &'a [Member], file: &Path) -> Option<&'a Member> {
    members.iter().find(|it| file.starts_with(&it.folder))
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
