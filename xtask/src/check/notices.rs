//! The committed third-party notices match the dependencies.

use cargo_metadata::Metadata;

use super::{Verdict, words};
use crate::notices::{FILE, generate};
use crate::tools::Failure;

pub(super) fn check(metadata: &Metadata) -> Result<Verdict, Failure> {
    let is_stale = words::read(FILE.as_ref())? != Some(generate(metadata)?);
    let problem = is_stale.then(|| format!("{FILE} is out of date: run `cargo xtask notices`"));
    Ok(Verdict::new(
        format!("{FILE} covers every linked crate"),
        Vec::from_iter(problem),
    ))
}
