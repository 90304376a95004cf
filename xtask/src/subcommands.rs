//! Third-party cargo subcommands, installed below the target folder when they are first needed.

use std::env::consts::EXE_EXTENSION;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools::{self, Failure};

/// The name and version of a subcommand.
pub(crate) struct Subcommand(&'static str, &'static str);

pub(crate) const DENY: Subcommand = Subcommand("deny", "0.19.0");
pub(crate) const LLVM_COV: Subcommand = Subcommand("llvm-cov", "0.9.4");
pub(crate) const NEXTEST: Subcommand = Subcommand("nextest", "0.9.132");
/// This version understands the rustdoc output of the compilers that we support.
pub(crate) const SEMVER_CHECKS: Subcommand = Subcommand("semver-checks", "0.52.0");

impl Subcommand {
    /// Returns the equivalent of `cargo NAME` at the root.
    pub(crate) fn command(&self) -> Result<Command, Failure> {
        Ok(tools::at_root(&self.program()?, &[self.0]))
    }

    /// Returns the path of `cargo-NAME`.
    pub(crate) fn program(&self) -> Result<PathBuf, Failure> {
        let Self(name, version) = self;
        let package = format!("cargo-{name}");
        let folder = tools::target_dir().join(format!("tools/{name}-{version}"));
        let program = folder.join("bin").join(&package);
        let program = program.with_extension(EXE_EXTENSION);
        if !program.exists() {
            println!("installing {package} {version} into {}", folder.display());
            let binary =
                tools::quiet(tools::micromamba(&folder).arg(format!("{package}={version}")));
            if binary.is_err() || !program.exists() {
                compile(&package, version, &folder)?;
            }
        }
        Ok(program)
    }
}

fn compile(package: &str, version: &str, folder: &Path) -> Result<(), Failure> {
    let mut install = tools::cargo(&["install", package, "--version", version, "--locked"]);
    // Even unoptimised, none of them computes for a minute, so their build time matters more.
    install.env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0");
    install.env("CARGO_PROFILE_RELEASE_LTO", "off");
    match tools::stream(install.arg("--root").arg(folder), |_| ())? {
        true => Ok(()),
        false => Err(format!("cannot install {package} {version}: see above")),
    }
}
