//! The generated bindings: Kotlin is compiled and run on the JVM, Swift is only generated.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::env::consts::{DLL_PREFIX, DLL_SUFFIX};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use uniffi::{GenerateOptions, TargetLanguage};

const MANUAL: &str = include_str!("../../../docs/mobile.md");

/// Returns the shared library, which Cargo builds beside this program.
fn library() -> PathBuf {
    let name = format!("{DLL_PREFIX}peerglass_mobile{DLL_SUFFIX}");
    std::env::current_exe().unwrap().with_file_name(name)
}

fn generate(language: TargetLanguage, folder: &Path) {
    let options = GenerateOptions {
        languages: vec![language],
        source: library().try_into().unwrap(),
        out_dir: folder.to_owned().try_into().unwrap(),
        ..GenerateOptions::default()
    };
    uniffi::generate(options).unwrap();
}

/// Reports that the test `name` cannot run on this machine; `cargo xtask test` counts it.
fn skip(name: &str, why: &str) {
    let line = format!("{name}: {why}\n");
    print!("skipped {line}");
    if let Some(file) = std::env::var_os("PEERGLASS_SKIPS") {
        let file = File::options().append(true).create(true).open(file);
        file.unwrap().write_all(line.as_bytes()).unwrap();
    }
}

#[test]
fn kotlin_peers_deliver_each_message_once_across_loss_and_a_suspension() {
    let name = "kotlin_peers_deliver_each_message_once_across_loss_and_a_suspension";
    let beds = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("beds");
    let needed = ["kotlin/libexec/kotlin", "debs/usr/share/java/jna.jar"].map(|it| beds.join(it));
    if let Some(missing) = needed.iter().find(|path| !path.exists()) {
        let remedy = "`cargo xtask test` installs it on Debian";
        return skip(name, &format!("{} is missing; {remedy}", missing.display()));
    }
    if Command::new("java").arg("-version").output().is_err() {
        return skip(name, "java is not on the path; install a JDK");
    }

    let folder = tempfile::tempdir().unwrap();
    generate(TargetLanguage::Kotlin, folder.path());
    let examples = MANUAL.split("```kotlin\n").skip(1);
    let examples: String = examples.filter_map(|it| it.split("```").next()).collect();
    fs::write(folder.path().join("Manual.kt"), examples).unwrap();
    let output = Command::new("bash")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../beds/kotlin/run.sh"
        ))
        .args([&beds, &library(), folder.path()])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    print!("{printed}");
    assert!(output.status.success(), "{errors}");
    assert!(printed.ends_with("all cases passed\n"), "{errors}");
}

/// No Swift compiler has ever seen the output.
#[test]
fn swift_bindings_are_generated() {
    let folder = tempfile::tempdir().unwrap();
    generate(TargetLanguage::Swift, folder.path());
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    let swift = read("peerglass.swift");
    for declaration in [
        "protocol Radio",
        "class Net",
        "func resume()",
        "enum NetError",
    ] {
        assert!(swift.contains(declaration), "{declaration}");
    }
    assert!(read("peerglassFFI.h").contains("constructor_net_open"));
    assert!(read("peerglassFFI.modulemap").contains("peerglassFFI.h"));
}
