//! Scaffolding that the tests of several crates share: sizes, seeds, skips, test beds and
//! third-party programs.
//!
//! A *test bed* is a scripted environment with real third-party software, such as Tor or BlueZ.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

pub mod allocations;
pub mod outside;

use std::fs::File;
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io, thread};

/// The root of the repository.
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The exit code of a script that cannot run on this machine.
const CANNOT_RUN: i32 = 77;

/// Returns whether tests run at their full size, as in `cargo xtask test --long`.
pub fn is_long() -> bool {
    env::var_os("PEERGLASS_LONG").is_some()
}

/// Returns `full` in the long tier, and otherwise `small`.
pub fn sized<T>(small: T, full: T) -> T {
    if is_long() { full } else { small }
}

/// Returns the seeds of a generated test: `fixed`, or as many new ones in `cargo xtask explore`.
///
/// The test must pass with any seeds. `explore` finds the test by this call, which must be in the
/// test or in a function of the same file.
pub fn seeds(fixed: Range<u64>) -> Range<u64> {
    let offset = env::var("PEERGLASS_SEED_OFFSET").map_or(0, |it| it.parse().unwrap());
    fixed.start + offset..fixed.end + offset
}

/// Returns the text of a page such as `docs/filters.md`. With `include_str!`, editing the page
/// would compile the test again.
pub fn page(path: &str) -> String {
    std::fs::read_to_string(Path::new(ROOT).join(path)).unwrap()
}

/// Reports that the calling test cannot run on this machine. The test should then return.
///
/// # Panics
///
/// In CI, where every prerequisite must be installed.
#[track_caller]
pub fn skip(why: &str) {
    let line = format!("{}: {}\n", test_name(), why.trim().replace('\n', " "));
    let is_ci = env::var("CI").is_ok_and(|value| value == "true" || value == "1");
    assert!(!is_ci, "no test may be skipped in CI: {line}");
    print!("skipped {line}");
    // The harness counts the test as passed, and `cargo xtask test` corrects that from this file.
    if let Some(file) = env::var_os("PEERGLASS_SKIPS") {
        let file = File::options().append(true).create(true).open(file);
        file.unwrap().write_all(line.as_bytes()).unwrap();
    }
}

/// The harness names each test's thread after the test.
fn test_name() -> String {
    thread::current().name().unwrap_or("a test").to_owned()
}

/// Returns Cargo's target directory, where `cargo xtask test` installs third-party programs.
pub fn target_dir() -> PathBuf {
    Path::new(ROOT).join(env::var_os("CARGO_TARGET_DIR").unwrap_or("target".into()))
}

/// Returns the path of an installed part of the test beds, such as `debs/usr/bin/tor`, or skips
/// the test.
#[track_caller]
pub fn bed(part: &str) -> Option<PathBuf> {
    let path = target_dir().join("beds").join(part);
    if !path.exists() {
        let remedy = "`cargo xtask test --beds` installs it on Debian";
        skip(&format!("{} is missing; {remedy}", path.display()));
        return None;
    }
    Some(path)
}

/// Returns the path of a script in the repository's `beds/`.
pub fn bed_script(name: &str) -> PathBuf {
    Path::new(ROOT).join("beds").join(name)
}

/// Returns a command that runs its arguments in a virtual machine with BlueZ, or skips the test.
#[track_caller]
pub fn bluetooth_guest(state: &Path) -> Option<Command> {
    bed("debs/usr/bin/qemu-system-x86_64")?;
    bed("python/bin/python")?;
    let mut command = Command::new(bed_script("ble-vm.sh"));
    command.arg(target_dir().join("beds")).arg(state);
    Some(command)
}

/// Returns a command that runs its arguments as root of a network namespace with no way out.
pub fn namespace() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net"]);
    command
}

/// Runs a bed or a [`namespace`] and returns its output, or skips the test if this machine cannot
/// run it.
///
/// # Panics
///
/// If the command fails otherwise.
#[track_caller]
pub fn run(command: &mut Command) -> Option<String> {
    let output = match command.output() {
        Err(why) if why.kind() == io::ErrorKind::NotFound => {
            skip(&format!("{}: {why}", command.get_program().display()));
            return None;
        }
        output => output.unwrap(),
    };
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let lacks_namespaces = !output.status.success() && text.contains("unshare: ");
    if output.status.code() == Some(CANNOT_RUN) || lacks_namespaces {
        skip(&text);
        return None;
    }
    println!("{text}");
    assert!(output.status.success(), "{command:?}: {}", output.status);
    Some(text)
}

/// Runs the calling test again, as the last arguments of `wrapper`. Returns `false` if it was
/// skipped.
///
/// # Panics
///
/// If the test does not pass there.
#[track_caller]
pub fn rerun_in(wrapper: &mut Command) -> bool {
    wrapper.arg(env::current_exe().unwrap());
    let Some(text) = run(wrapper.args(["--exact", "--nocapture", &test_name()])) else {
        return false;
    };
    assert!(text.contains("ok. 1 passed"), "the test did not run");
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_is_listed_by_name_and_fails_in_ci() {
        const CHILD: &str = "PEERGLASS_TEST_SKIPPING";
        if env::var_os(CHILD).is_some() {
            return skip("no\ntor");
        }
        let list = target_dir().join("test-support-skips.txt");
        std::fs::write(&list, "").unwrap();
        for (ci, passes) in [("false", true), ("true", false)] {
            let mut child = Command::new(env::current_exe().unwrap());
            child.arg(test_name()).env(CHILD, "1").env("CI", ci);
            let output = child.env("PEERGLASS_SKIPS", &list).output().unwrap();
            assert_eq!(output.status.success(), passes);
        }
        let listed = std::fs::read_to_string(list).unwrap();
        assert_eq!(listed, format!("{}: no tor\n", test_name()));
    }
}
