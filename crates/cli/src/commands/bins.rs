//! `peerglass undo` and `clean`: the files that downloads have displaced, and other leftovers.

use std::path::PathBuf;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::Binned;

use super::changes;
use crate::args::DataArgs;
use crate::failure::Failure;
use crate::hint::Hint;
use crate::output::{Output, count};
use crate::running::block_on;

#[derive(Debug, Args)]
pub(crate) struct UndoArgs {
    /// The file or folder that `get` or `retrieve` has changed
    #[arg(value_name = "PATH")]
    path: PathBuf,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CleanArgs {
    /// Instead, delete the bin of this download for good, including your own files in it
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
}

/// Runs `peerglass undo`.
pub(crate) fn undo(args: &UndoArgs, output: Output) -> Result<(), Failure> {
    let undone = block_on(
        output
            .files(args.data.data_dir.as_deref())?
            .undo(&args.path),
    )?;
    let path = one_line(&undone.path);
    let changes = match undone.changes.is_empty() {
        true => "; none of its files was there to take back".to_owned(),
        false => changes::lines(&undone.changes, &undone.path, changes::Cause::Undo),
    };
    output.result(
        &undone,
        format_args!("{path}: the last change is undone{changes}"),
    )?;
    if undone.is_held {
        output.say("the daemon leaves it so until the next version is published");
    }
    Ok(())
}

/// Runs `peerglass clean`.
pub(crate) fn clean(args: &CleanArgs, output: Output) -> Result<(), Failure> {
    let files = output.files(args.data.data_dir.as_deref())?;
    if let Some(copy) = &args.bin {
        let binned = block_on(files.empty_bin(copy))?;
        return output.result(&binned, format_args!("removed {}", describe(&binned)));
    }
    let cleaned = block_on(files.clean())?;
    let blocks = count(cleaned.blocks, "block");
    let bytes = HumanBytes(cleaned.bytes);
    output.result(
        &cleaned,
        format_args!("removed unreferenced data: {blocks}, {bytes}"),
    )?;
    for binned in &cleaned.bins {
        let empty = Hint::new("clean").flag("--bin", &binned.path);
        output.say(format_args!(
            "kept {}; `{empty}` deletes it, with any work of yours in it",
            describe(binned)
        ));
    }
    Ok(())
}

fn describe(
    Binned {
        path, files, bytes, ..
    }: &Binned,
) -> String {
    format!(
        "the bin of {}: {}, {}",
        one_line(path),
        count(*files, "file"),
        HumanBytes(*bytes)
    )
}
