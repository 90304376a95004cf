//! Third-party programs that read our exports.

use std::ffi::OsStr;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::target_dir;

/// Writes a file for another program to read, and returns its path. Name it after its test.
pub fn file(name: &str, content: &[u8]) -> PathBuf {
    let folder = target_dir().join("tmp");
    fs::create_dir_all(&folder).unwrap();
    let path = folder.join(name);
    fs::write(&path, content).unwrap();
    path
}

/// Runs `command`, which must succeed, and returns its output. Returns `None` if the program is not
/// installed.
pub fn said(command: &mut Command) -> Option<String> {
    let output = match command.output() {
        Err(why) if why.kind() == std::io::ErrorKind::NotFound => return None,
        output => output.unwrap(),
    };
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the path of a script that parses an export with a third-party library.
pub fn script(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("../trace/tests/readers")
        .join(name)
}

/// Returns a Python that has these modules: the one that `cargo xtask test` sets up, or the
/// system's.
pub fn python(modules: &str) -> Option<PathBuf> {
    let own = target_dir().join("python/bin/python");
    let has = |python: &PathBuf| {
        Command::new(python)
            .args(["-c", &format!("import {modules}")])
            .output()
            .is_ok_and(|output| output.status.success())
    };
    [own, PathBuf::from("python3")].into_iter().find(has)
}

/// Returns a Node.js command that runs the script `name` with these packages, which
/// `cargo xtask test` installs. Returns `None` if Node.js or a package is missing.
pub fn node(name: &str, packages: &[&str]) -> Option<Command> {
    let node = |arguments: &[&OsStr]| {
        let mut command = Command::new("node");
        command
            .env("NODE_PATH", target_dir().join("node/node_modules"))
            .args(arguments);
        command
    };
    let find: String = packages
        .iter()
        .map(|package| format!("require.resolve('{package}');"))
        .collect();
    let found = node(&["--eval".as_ref(), find.as_ref()])
        .output()
        .is_ok_and(|output| output.status.success());
    found.then(|| node(&[script(name).as_ref()]))
}
