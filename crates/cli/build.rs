//! Sets `EMBEDDED` to the folder that contains `labs/` and `notebooks/`, relative to this crate.
//!
//! The build script of `peerglass-trace` explains why there are two candidates.

fn main() {
    let has_files = std::path::Path::new("labs").is_dir();
    let folder = if has_files { "/" } else { "/../../" };
    println!("cargo::rustc-env=EMBEDDED={folder}");
    println!("cargo::rerun-if-changed=build.rs");
}
