//! Unpacks Debian packages into a folder. Nothing is installed, so no daemon starts and root is
//! not needed.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::tools::{self, Failure};

/// Unpacks the packages that `list` names, and those of their dependencies that this machine lacks.
pub(crate) fn unpack(folder: &Path, list: &Path) -> Result<(), Failure> {
    let blame = |why| format!("cannot unpack into {}: {why}", folder.display());
    let list = fs::read_to_string(list).map_err(blame)?;
    let named: Vec<&str> = list.lines().filter(|line| !line.starts_with('#')).collect();
    if tools::in_ci() {
        // A fresh machine has no package lists, or lists of versions that are gone.
        tools::quiet(Command::new("apt-get").arg("update"))?;
    }
    let mut plan = Command::new("apt-get");
    plan.args(["install", "--simulate", "--no-install-recommends"]);
    let plan = tools::quiet(plan.args(&named).env("LC_ALL", "C"))?;

    if folder.exists() {
        fs::remove_dir_all(folder).map_err(blame)?;
    }
    let archives = folder.join("archives");
    fs::create_dir_all(&archives).map_err(blame)?;
    let mut download = Command::new("apt-get");
    download.arg("download").args(&named).args(missing(&plan));
    tools::quiet(download.current_dir(&archives))?;
    for archive in fs::read_dir(&archives).map_err(blame)? {
        let archive = archive.map_err(blame)?.path();
        let mut extract = Command::new("dpkg-deb");
        tools::quiet(extract.arg("--extract").arg(archive).arg(folder))?;
    }
    fs::remove_dir_all(archives).map_err(blame)
}

/// Returns the packages that a plan of `apt-get` installs. An upgrade has its old version in
/// brackets, and is not needed.
fn missing(plan: &str) -> impl Iterator<Item = &str> {
    plan.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("Inst ")?.split_once(' ')?;
        (!rest.starts_with('[')).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn upgrades_and_other_lines_are_not_missing_packages() {
        let plan = "Reading package lists...\nInst tor (0.4.9 Debian:12 [amd64])\n\
                    Inst libc6 [2.36-8] (2.36-9 Debian:12 [amd64])\nConf tor (0.4.9)\n";
        assert_eq!(super::missing(plan).collect::<Vec<_>>(), ["tor"]);
    }
}
