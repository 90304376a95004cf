//! `peerglass config`. SKELETON

use std::process::ExitCode;

use clap::Args;

use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, Args)]
#[command(after_help = "SKELETON")]
pub(crate) struct ConfigArgs {}

pub(crate) fn run(_args: &ConfigArgs, _output: Output) -> Result<ExitCode, Failure> {
    Ok(ExitCode::FAILURE)
}
