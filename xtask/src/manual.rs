//! `cargo xtask manual`: the pages of `docs/` as a site, with the Python and Rust references.
//!
//! MkDocs builds the pages, as `mkdocs.yml` and the scripts in `xtask/manual` configure it.

use std::path::Path;
use std::process::Command;

use crate::test::readers;
use crate::tools::{self, Failure};

/// Packages that are not libraries for users.
const INTERNAL: [&str; 4] = ["xtask", "test-support", "peerglass-fuzz", "peerglass-py"];

/// Runs `cargo xtask manual`.
pub(crate) fn run(arguments: &[String]) -> Result<(), Failure> {
    if let Some(argument) = arguments.first() {
        return Err(format!("`manual` takes no arguments: remove `{argument}`"));
    }
    let site = tools::target_dir().join("manual");
    build(&site)?;
    check_links(&site, &["play"])?;
    println!(
        "to read the manual: python3 -m http.server -b 127.0.0.1 -d {}",
        site.display()
    );
    Ok(())
}

/// Replaces the contents of `site` with the pages, and rustdoc in `rust/`.
pub(crate) fn build(site: &Path) -> Result<(), Failure> {
    readers::set_up_python();
    println!("== the manual");
    build_pages(site)?;
    println!("== rustdoc");
    build_rustdoc(&site.join("rust"))
}

/// Replaces the contents of `site` with the pages. Compiles nothing, and fails on any warning.
pub(crate) fn build_pages(site: &Path) -> Result<(), Failure> {
    tools::quiet(python(&["-m", "mkdocs", "build", "--site-dir"]).arg(site)).map(drop)
}

/// Checks the links of the built pages, except those into the subfolders `absent`.
pub(crate) fn check_links(site: &Path, absent: &[&str]) -> Result<(), Failure> {
    tools::quiet(python(&["xtask/manual/links.py"]).arg(site).args(absent)).map(drop)
}

fn build_rustdoc(folder: &Path) -> Result<(), Failure> {
    // `cargo xtask check docs` leaves the pages of private items there.
    tools::quiet(&mut tools::cargo(&["clean", "--doc"]))?;
    let mut doc = tools::cargo(&["doc", "--workspace", "--no-deps"]);
    doc.args(INTERNAL.iter().flat_map(|name| ["--exclude", name]));
    tools::quiet(&mut doc)?;
    tools::copy_folder(&tools::target_dir().join("doc"), folder)
        .map_err(|why| format!("cannot copy rustdoc to {}: {why}", folder.display()))
}

fn python(arguments: &[&str]) -> Command {
    tools::at_root(&tools::python(), arguments)
}
