//! Sets `EMBEDDED` to the folder that contains `viewer/`, relative to this crate.
//!
//! `cargo package` follows the link `viewer`, so the published crate has its own copy. Git for
//! Windows checks a link out as a text file; the files then come from the repository's root.

fn main() {
    let has_files = std::path::Path::new("viewer").is_dir();
    let folder = if has_files { "/" } else { "/../../" };
    println!("cargo::rustc-env=EMBEDDED={folder}");
    println!("cargo::rerun-if-changed=build.rs");
}
