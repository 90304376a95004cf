//! Third-party programs from system packages, which read our output or create networks for tests.
//!
//! On a developer's machine nothing is installed: a test that lacks a program is skipped, and
//! prints the command that installs it. In CI (`CI=true`), where nothing may be skipped, they are
//! installed if the system is Debian-based and permits it.

use std::process::{Command, Stdio};

use crate::tools::{self, Failure};

/// Each program, its version argument, and its Debian package.
const PROGRAMS: [(&str, &str, &str); 12] = [
    ("tshark", "--version", "tshark"),
    ("dot", "-V", "graphviz"),
    ("ip", "-Version", "iproute2"),
    ("nft", "--version", "nftables"),
    ("ethtool", "--version", "ethtool"),
    ("faketime", "--version", "faketime"),
    ("chromium", "--version", "chromium"),
    ("java", "-version", "default-jre-headless"),
    ("mkfs.exfat", "-V", "exfatprogs"),
    ("mount.exfat-fuse", "-V", "exfat-fuse"),
    ("openssl", "version", "openssl"),
    ("tmux", "-V", "tmux"),
];

/// Installs the missing programs in CI. If that fails, the tests that need them report it.
pub(crate) fn set_up() {
    if !tools::in_ci() {
        return;
    }
    let missing: Vec<&str> = PROGRAMS
        .iter()
        .filter(|(program, version, _)| !is_there(program, version))
        .map(|(.., package)| *package)
        .collect();
    if missing.is_empty() {
        return;
    }
    println!("== programs of others: {}", missing.join(", "));
    match install(&missing) {
        Ok(()) => println!("installed"),
        Err(why) => println!("not installed, so what needs them fails: {why}"),
    }
}

/// Returns whether `program` can be started with the argument `version`.
pub(crate) fn is_there(program: &str, version: &str) -> bool {
    Command::new(program)
        .arg(version)
        .stdin(Stdio::null())
        .output()
        .is_ok()
}

fn install(packages: &[&str]) -> Result<(), Failure> {
    tools::quiet(Command::new("apt-get").arg("update"))?;
    let mut command = Command::new("apt-get");
    command
        .args(["install", "--yes", "--no-install-recommends"])
        .args(packages)
        .env("DEBIAN_FRONTEND", "noninteractive");
    tools::quiet(&mut command).map(|_| ())
}
