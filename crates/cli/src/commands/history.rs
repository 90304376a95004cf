//! `peerglass history`. SKELETON

use std::process::ExitCode;

use clap::Args;

use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, Args)]
#[command(after_help = "SKELETON")]
pub(crate) struct HistoryArgs {}

pub(crate) fn run(_args: &HistoryArgs, _output: Output) -> Result<ExitCode, Failure> {
    Ok(ExitCode::FAILURE)
}
