//! `peerglass verify`: read all shares and stored copies, and list what is damaged.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::FilesExt;
use peerglass_files::{Damage, DamagedFile, Verified};
use peerglass_store::disk::lost_blocks;

use crate::args::DataArgs;
use crate::failure::{Code, Failure};
use crate::output::{Output, count};

/// The maximum number of damaged files that the text names for each share.
const MAX_NAMED: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// Paths, names or CIDs of shares. Default: all shares and copies
    #[arg(value_name = "PATH|NAME|CID")]
    what: Vec<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
}

/// Runs the command.
pub(crate) fn run(args: &VerifyArgs, output: Output) -> Result<ExitCode, Failure> {
    let files = output.files(args.data.data_dir.as_deref())?;
    let mut is_empty = true;
    let mut is_damaged = false;
    files.verify_each(&args.what, &mut |share| {
        is_empty = false;
        is_damaged |= share.is_damaged();
        output.item(&share, text(&share))
    })?;
    if is_empty {
        output.say("nothing is kept, so there is nothing to read");
    }
    if is_damaged {
        output.say("`peerglass repair` attempts to repair the damage");
    }
    // Blocks without an index cannot be verified.
    let is_unknown = args.what.is_empty() && lost_blocks(files.dir()).is_some();
    Ok(match is_damaged || is_unknown {
        true => Code::Broken.into(),
        false => ExitCode::SUCCESS,
    })
}

fn text(share: &Verified) -> String {
    let path = one_line(&share.path);
    let read = HumanBytes(share.bytes);
    let files = count(share.files, "file");
    let parity = match &share.parity {
        Some(parity) => format!(", parity {}", parity.code),
        None => String::new(),
    };
    if share.whole {
        return format!("{path}: whole ({files}, {read} read{parity})");
    }
    let damaged = share.damaged.len();
    let lost = share.damaged.iter().filter(|file| file.is_lost()).count();
    let others = "written to, moved or deleted since";
    // Links and folders are not among the files that were counted.
    let files = match share.damaged.iter().filter(|it| it.link_or_folder).count() {
        0 => files,
        more => count(share.files + more as u64, "item"),
    };
    let what = match (share.is_damaged(), damaged - lost) {
        (false, _) => {
            format!("{damaged} of {files} {others}: share it again, and others get it as it is now")
        }
        (true, 0) => format!("{lost} of {files} damaged"),
        (true, more) => format!("{lost} of {files} damaged, and {more} {others}"),
    };
    let mut text = format!("{path}: {what} ({read} read{parity})");
    for file in share.damaged.iter().take(MAX_NAMED) {
        text.push_str(&format!("\n  {}: {}", one_line(&file.path), why(file)));
    }
    if damaged > MAX_NAMED {
        text.push_str(&format!("\n  and {} more", damaged - MAX_NAMED));
    }
    if share.lost_nodes > 0 {
        let blocks = count(share.lost_nodes, "block");
        text.push_str(&format!(
            "\n  {blocks} of its index lost; there is a second copy"
        ));
    }
    if let Some(parity) = share.parity.as_ref().filter(|parity| parity.lost > 0) {
        text.push_str(&format!(
            "\n  parity: {} of {} blocks lost",
            parity.lost, parity.blocks
        ));
    }
    text
}

fn why(file: &DamagedFile) -> String {
    let bytes = HumanBytes(file.bytes);
    let size = HumanBytes(file.size);
    match file.damage {
        Damage::Gone if file.link_or_folder => "the link or empty folder is gone".to_owned(),
        Damage::Changed if file.link_or_folder => {
            "the link or empty folder was replaced after it was shared".to_owned()
        }
        Damage::Gone => format!("it is gone ({size})"),
        Damage::Changed => {
            format!("{bytes} of {size} changed: it was written to after it was shared")
        }
        Damage::Refused => "it cannot be read: check its owner and permissions".to_owned(),
        Damage::Copy => format!("{bytes} of {size} lost from the copy that is kept"),
        _ if file.bytes > file.size => format!("the disk has added {bytes} to its {size}"),
        _ => format!("{bytes} of {size} damaged by the disk"),
    }
}
