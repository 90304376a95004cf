//! `peerglass chat --mesh` with an independent BitChat client, on Linux and BlueZ in a virtual
//! machine. `beds/ble-chat.py` has the conversation.
#![cfg(all(target_os = "linux", feature = "bluetooth"))]

use std::path::Path;
use std::process::Command;

use crate::support::skip;

/// The exit code of a bed that cannot run on this machine.
const CANNOT_RUN: i32 = 77;

#[test]
fn chat_talks_to_an_independent_bitchat_client() {
    let beds = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("beds");
    let python = beds.join("python/bin/python");
    if !python.exists() || !beds.join("debs/usr/bin/qemu-system-x86_64").exists() {
        let why = "qemu or Bumble is missing; `cargo xtask test` installs them on Debian";
        return skip("bluetooth", why);
    }
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../beds");
    let state = tempfile::tempdir().unwrap();
    let output = Command::new(scripts.join("ble-vm.sh"))
        .args([&beds, state.path(), &python, &scripts.join("ble-chat.py")])
        .arg(env!("CARGO_BIN_EXE_peerglass"))
        .output()
        .unwrap();
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    if output.status.code() == Some(CANNOT_RUN) {
        return skip("bluetooth", &err.trim().replace('\n', " "));
    }
    println!("{out}{err}");
    assert!(output.status.success() && out.contains("the conversation is complete"));
}
