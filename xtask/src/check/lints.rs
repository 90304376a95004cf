//! Per-crate rules: the workspace's lints everywhere, and below rank 4 the strict lints and no I/O.
//!
//! Clippy uses the nearest `clippy.toml` at or above a crate. The one at the root bans clocks,
//! system randomness and hash order, so a crate is strict unless it has its own, which only the
//! tools and crates from rank 4 up may. Clippy cannot tell tests from other code, so this check
//! searches the source outside tests for `std::fs`, `std::net`, `std::process` and `std::env`.
//! Below rank 4, only `store` and [`VIEWER`] may use them.

use std::path::Path;

use cargo_metadata::{Metadata, Package};

use super::layers::{FIRST_IO_RANK, rank};
use super::{Verdict, words};
use crate::tools::{self, Failure};

/// The modules of the standard library that access the operating system.
const IO_MODULES: [&str; 4] = ["std::fs", "std::net", "std::process", "std::env"];

/// It reads the player's files from disk in development. No record depends on them.
const VIEWER: &str = "crates/trace/src/replay/viewer.rs";

pub(crate) fn check(metadata: &Metadata) -> Result<Verdict, Failure> {
    let mut problems = Vec::new();
    let packages = metadata.workspace_packages();
    for package in &packages {
        problems.extend(crate_problems(package)?);
    }
    Ok(Verdict::new(
        format!(
            "{} crates keep the workspace's lints, and ranks 0 to 3 the strict ones",
            packages.len()
        ),
        problems,
    ))
}

fn crate_problems(package: &Package) -> Result<Vec<String>, Failure> {
    let folder = package
        .manifest_path
        .parent()
        .ok_or("a manifest without a folder")?
        .as_std_path();
    let manifest = std::fs::read_to_string(&package.manifest_path)
        .map_err(|why| format!("cannot read {}: {why}", package.manifest_path))?;
    let mut problems = manifest_problems(&package.name, &manifest);
    if rank(&package.name).is_some_and(|rank| rank < FIRST_IO_RANK) {
        problems.extend(own_clippy(
            &package.name,
            folder.join("clippy.toml").exists(),
        ));
        if package.name != "peerglass-store" {
            problems.extend(io_uses_in(folder)?);
        }
    }
    Ok(problems)
}

fn manifest_problems(name: &str, manifest: &str) -> Vec<String> {
    let inherits = toml::from_str::<toml::Table>(manifest).is_ok_and(|table| {
        table
            .get("lints")
            .and_then(|lints| lints.get("workspace"))
            .and_then(toml::Value::as_bool)
            .unwrap_or(false)
    });
    if inherits {
        Vec::new()
    } else {
        vec![format!(
            "{name} does not take the workspace's lints: add `[lints] workspace = true` to its \
             Cargo.toml"
        )]
    }
}

fn own_clippy(name: &str, exists: bool) -> Option<String> {
    exists.then(|| {
        format!(
            "{name} has a clippy.toml, which hides the strict one at the root: \
                            only ranks from 4 up and the tools may have one"
        )
    })
}

fn io_uses_in(folder: &Path) -> Result<Vec<String>, Failure> {
    let mut problems = Vec::new();
    for file in words::files()?
        .iter()
        .filter(|file| tools::root().join(file).starts_with(folder.join("src")) && is_source(file))
        .filter(|file| *file != Path::new(VIEWER))
    {
        let text = words::read(file)?.unwrap_or_default();
        problems.extend(io_uses(&file.display().to_string(), &text));
    }
    Ok(problems)
}

/// Returns whether `file` is Rust source other than `tests.rs`.
fn is_source(file: &Path) -> bool {
    file.extension().is_some_and(|end| end == "rs")
        && file.file_stem().is_some_and(|stem| stem != "tests")
}

/// Returns a problem for each line of `text`, above its tests, that accesses the operating system.
fn io_uses(file: &str, text: &str) -> Vec<String> {
    let code = text
        .lines()
        .enumerate()
        .take_while(|(_, line)| line.trim() != "#[cfg(test)]")
        .filter(|(_, line)| !line.trim_start().starts_with("//"));
    code.filter_map(|(index, line)| {
        let line = match line.trim().strip_prefix("use std::{") {
            Some(group) => format!("std::{}", group.replace(", ", " std::")),
            None => line.to_owned(),
        };
        let module = IO_MODULES.iter().find(|module| line.contains(**module))?;
        Some(format!(
            "{file}:{}: {module} below rank {FIRST_IO_RANK}: take what is needed as an argument, \
                      or move the code to node or lab",
            index + 1
        ))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_without_the_workspace_lints_is_refused() {
        assert_eq!(
            manifest_problems("x", "[lints]\nworkspace = true\n").len(),
            0
        );
        assert_eq!(manifest_problems("x", "[package]\nname = 'x'\n").len(), 1);
        assert_eq!(
            manifest_problems("x", "[lints]\nworkspace = false\n").len(),
            1
        );
    }

    #[test]
    fn a_strict_crate_may_not_hide_the_strict_lints() {
        assert!(own_clippy("kad", true).is_some());
        assert!(own_clippy("kad", false).is_none());
    }

    #[test]
    fn files_and_sockets_are_found_but_not_in_comments_or_tests() {
        assert_eq!(io_uses("a.rs", "use std::{fmt, fs};").len(), 1);
        assert_eq!(
            io_uses(
                "a.rs",
                "use std::fs;\nlet s = std::net::UdpSocket::bind(x);\n"
            )
            .len(),
            2
        );
        assert_eq!(
            io_uses(
                "a.rs",
                "// std::fs is for others\n#[cfg(test)]\nmod tests { use std::fs; }\n"
            )
            .len(),
            0
        );
    }
}
