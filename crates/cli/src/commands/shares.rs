//! `peerglass list`, `unshare` and `discard`.

use std::path::Path;

use peerglass_core::plain::one_line;
use peerglass_files::internal::{Collection, FilesExt};
use peerglass_files::{Audience, Entry, EntryKind, Visibility};

use crate::args::UnshareArgs;
use crate::commands::kept;
use crate::failure::Failure;
use crate::output::Output;

/// Runs `peerglass list`.
pub(crate) fn list(data_dir: Option<&Path>, output: Output) -> Result<(), Failure> {
    let (shares, outcome) = output.files(data_dir)?.list_readable()?;
    if shares.is_empty() && outcome.is_ok() {
        output.say("nothing is shared");
    }
    let is_any_served = shares.iter().any(|entry| entry.served);
    for entry in &shares {
        let mut text = heading(entry);
        if let Some(download) = &entry.kept {
            text.push_str("\n  kept: ");
            text.push_str(&kept::describe(download, "  "));
        } else if entry.kind == EntryKind::Unfinished {
            text.push_str("\n  not complete: fetch it again to go on");
        } else if entry.audience == Audience::Nobody {
            text.push_str("\n  a copy of yours: nobody else gets it");
        } else if entry.audience == Audience::Invited && !entry.served {
            text.push_str("\n  for a closed group: `peerglass node --invited FILE` serves it");
        } else if entry.audience == Audience::Invited {
            text.push_str("\n  served to a closed group (--invited)");
        } else if is_any_served && !entry.served {
            text.push_str("\n  nobody gets it now: share it again");
        }
        for (visibility, description) in [
            (
                Visibility::Network,
                "everybody on this network sees it (--listed)",
            ),
            (
                Visibility::Followers,
                "those who follow you see it (--publish)",
            ),
            (
                Visibility::Strangers,
                "strangers find it by its name (--findable)",
            ),
        ] {
            if entry.shown_to.contains(&visibility) {
                text.push_str("\n  ");
                text.push_str(description);
            }
        }
        if let Some(problem) = &entry.problem {
            text.push_str("\n  ");
            text.push_str(problem);
        }
        output.item(entry, text)?;
    }
    if !is_any_served && shares.iter().any(Entry::is_dormant) && outcome.is_ok() {
        output.say("none of this is served now: `peerglass node` serves it again");
    }
    outcome
}

/// Runs `peerglass unshare` and `discard`.
pub(crate) fn forget(
    args: &UnshareArgs,
    collection: Collection,
    output: Output,
) -> Result<(), Failure> {
    let files = output.files(args.data.data_dir.as_deref())?;
    files.remove_each(collection, &args.what, &mut |entry| {
        let ended = match entry.kind {
            EntryKind::Copied => "removed the stored copy",
            EntryKind::Unfinished => "given up",
            _ if entry.kept.is_some() => "no longer kept or shared",
            _ => "no longer shared",
        };
        output.result(&entry, format_args!("{ended}: {}", heading(&entry)))
    })
}

/// Formats an entry's CID and path. The CID of a kept download is unknown until its name has been
/// looked up.
fn heading(entry: &Entry) -> String {
    let cid = Some(entry.cid.as_str()).filter(|cid| !cid.is_empty());
    format!("{}  {}", cid.unwrap_or("?"), one_line(&entry.path))
}
