//! The generated bindings: Kotlin is compiled and run on the JVM, Swift is only generated.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::env::consts::{DLL_PREFIX, DLL_SUFFIX};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use uniffi::{GenerateOptions, TargetLanguage};

/// Returns the shared library, which `cargo xtask test` builds first.
fn library() -> PathBuf {
    let name = format!("{DLL_PREFIX}peerglass_mobile{DLL_SUFFIX}");
    test_support::target_dir().join("debug").join(name)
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

#[test]
fn kotlin_peers_deliver_each_message_once_across_loss_and_a_suspension() {
    let needed = ["kotlin/libexec/kotlin", "debs/usr/share/java/jna.jar"];
    if !needed.iter().all(|part| test_support::bed(part).is_some()) {
        return;
    }
    if Command::new("java").arg("-version").output().is_err() {
        return test_support::skip("java is not on the path; install a JDK");
    }

    let folder = tempfile::tempdir().unwrap();
    generate(TargetLanguage::Kotlin, folder.path());
    let manual = test_support::page("docs/mobile.md");
    let examples = manual.split("```kotlin\n").skip(1);
    let examples: String = examples.filter_map(|it| it.split("```").next()).collect();
    fs::write(folder.path().join("Manual.kt"), examples).unwrap();
    let output = Command::new("bash")
        .arg(test_support::bed_script("kotlin/run.sh"))
        .arg(test_support::target_dir().join("beds"))
        .args([&library(), folder.path()])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    print!("{printed}");
    assert!(output.status.success(), "{errors}");
    assert!(printed.ends_with("all cases passed\n"), "{errors}");
    let (_, rest) = manual.split_once("```text\n").unwrap();
    let (shown, _) = rest.split_once("```").unwrap();
    assert!(printed.contains(&format!(" ms\n{shown}theManualRuns")));
}

/// The output is not compiled.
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
