//! `peerglass store` and `retrieve`: content that is kept here as a copy, under its CID.

use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::{ErrorExt, FilesExt, PIPED, Piped};
use peerglass_files::{Files, GetOptions};
use peerglass_store::download::Reason;

use crate::args::{DataArgs, Parity};
use crate::commands::parity::all_paths;
use crate::commands::piped;
use crate::failure::{Code, Failure};
use crate::hint::{Hint, with_context_flags};
use crate::left_out::check_none_left_out;
use crate::output::{MAX_NAMED, Output, count};
use crate::running::block_on;

#[derive(Debug, Args)]
pub(crate) struct StoreArgs {
    /// Files or directories, or - for standard input
    #[arg(required_unless_present_any = ["parity", "chunks"], value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Import all files of another content store: a directory of chunks with a `cas_index.json`
    #[arg(long, value_name = "DIR", conflicts_with = "paths")]
    chunks: Option<PathBuf>,
    /// Store Reed-Solomon parity (erasure coding) so that `repair` can restore lost blocks. 32+4,
    /// the default, adds 4 parity blocks for every 32 data blocks
    #[arg(long, value_name = "32+4", num_args = 0..=1, default_missing_value = "32+4")]
    parity: Option<Parity>,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RetrieveArgs {
    /// The CID that `store` printed, or the name; append a path to retrieve a single file
    #[arg(value_name = "CID|NAME", required_unless_present = "chunks")]
    what: Option<PathBuf>,
    /// Output path, or - to write a file to standard output. Default: its name in the current
    /// directory
    #[arg(short, long, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Replace the output if it exists, once the new content is complete
    #[arg(long)]
    overwrite: bool,
    /// Export the named copy, or all copies, to another content store: a directory of chunks with a
    /// `cas_index.json`. Its existing content is kept
    #[arg(long, value_name = "DIR", conflicts_with_all = ["out", "overwrite"])]
    chunks: Option<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
}

/// Runs `peerglass store`.
pub(crate) fn store(args: &StoreArgs, output: Output) -> Result<(), Failure> {
    if let Some(folder) = &args.chunks {
        let keep =
            |path: &Path, display_name: &str| store_one(args, path, Some(display_name), output);
        let files = output.files(args.data.data_dir.as_deref())?;
        let scratch = piped::temp_file()?;
        return files.import_chunks(folder, scratch.directory(), keep);
    }
    for path in all_paths(args.parity.as_ref(), &args.paths)? {
        if piped::is_stdio(path) {
            let piped = piped::temp_file()?;
            piped::fill(piped.path())?;
            store_one(args, piped.path(), Some(PIPED), output)?;
        } else {
            store_one(args, path, None, output)?;
        }
    }
    Ok(())
}

/// Stores a copy of `path`, and reports it under the name `display_name` if there is one.
fn store_one(
    args: &StoreArgs,
    path: &Path,
    display_name: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let code = args.parity.as_ref().map(|parity| parity.code().to_string());
    let files = output.files(args.data.data_dir.as_deref())?;
    let mut stored = block_on(files.store(path, code.as_deref()))?;
    if let Some(display_name) = display_name {
        stored.path = display_name.to_owned();
    }
    for left in &stored.left_out {
        output.warn(format_args!("not stored: {}", one_line(left)));
    }
    let parity = match stored.parity_bytes {
        0 => String::new(),
        bytes => format!(", and {} of parity", HumanBytes(bytes)),
    };
    let path = one_line(&stored.path);
    let retrieve = with_context_flags(&Hint::new("retrieve").arg(&stored.cid));
    let bytes = HumanBytes(stored.bytes);
    output.result(
        &stored,
        format_args!("{path}: {bytes}{parity}\n  {retrieve}"),
    )?;
    check_none_left_out(stored.failed, &format!("store all of {path}"), "stored")
}

/// Runs `peerglass retrieve`.
pub(crate) fn retrieve(args: &RetrieveArgs, output: Output) -> Result<(), Failure> {
    let files = output.files(args.data.data_dir.as_deref())?;
    let what = match (&args.chunks, args.what.as_deref()) {
        (Some(folder), what) => return export(&files, what, folder, output),
        (None, Some(what)) => what,
        // The parser requires one of the two.
        (None, None) => return Ok(()),
    };
    let piped = match args.out.as_deref().is_some_and(piped::is_stdio) {
        true => Some(piped::temp_file()?),
        false => None,
    };
    let out = piped.as_ref().map(Piped::path).or(args.out.as_deref());
    let options = GetOptions::new().overwrite(args.overwrite);
    let retrieved = block_on(files.retrieve(what, out.unwrap_or(Path::new("./")), options))?;
    if let Some(piped) = &piped {
        return piped::print(piped.path());
    }
    let path = one_line(&retrieved.path);
    let bytes = HumanBytes(retrieved.bytes);
    let left = retrieved.left_out.len() as u64;
    let whole = if left == 0 { "verified" } else { "not whole" };
    output.result(&retrieved, format_args!("{path}: {bytes}, {whole}"))?;
    let named = if output.json { usize::MAX } else { MAX_NAMED };
    for left in retrieved.left_out.iter().take(named) {
        output.warn(format_args!("not retrieved: {}", one_line(left)));
    }
    if let Some(more @ 1..) = retrieved.left_out.len().checked_sub(named) {
        output.warn(format_args!("and {more} more (--json names all)"));
    }
    if left > 0 {
        let exists = Reason::Exists.to_string();
        let has_obstacle = retrieved
            .left_out
            .iter()
            .any(|left| left.ends_with(&exists));
        let why = format!(
            "{} left out{}: give another place with -o{}",
            count(left, "name"),
            if retrieved.bytes > 0 {
                ", and the rest is there"
            } else {
                ""
            },
            match args.overwrite || !has_obstacle {
                true => "",
                false => ", or replace the existing entries with --overwrite",
            }
        );
        let doing = format!("put all of it into {path}");
        return Err(Failure::new(Code::Failed, doing, why));
    }
    Ok(())
}

/// Runs `peerglass retrieve --chunks`.
fn export(
    files: &Files,
    what: Option<&Path>,
    folder: &Path,
    output: Output,
) -> Result<(), Failure> {
    let scratch = piped::temp_file()?;
    files.export_chunks(what, folder, scratch.directory(), &mut |file| {
        let path = one_line(&file.path);
        let bytes = HumanBytes(file.bytes);
        output.result(&file, format_args!("{path}: {bytes}\n  {}", file.sha256))
    })
}
