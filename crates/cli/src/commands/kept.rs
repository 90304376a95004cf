//! `peerglass get --keep`, and how `status` and `list` describe a kept download.
//!
//! A *kept* download is one that the daemon owns: it waits for a source, resumes after a restart
//! and serves the copy, until `unshare`.

use std::time::Duration;

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::{Accept, Daemon, FilesExt, Query, bin_notice, rescue_notices};
use peerglass_files::{GetOptions, Kept, KeptState, Options};

use crate::args::GetArgs;
use crate::failure::Failure;
use crate::hint::{Hint, complete};
use crate::output::Output;
use crate::running::Nodes;
use crate::{limits, settings};

/// The maximum number of paths of each kind that the text names.
const MAX_NAMED: usize = 5;

const MISSING: &str = "missing: it was moved or deleted, or its disk is not mounted; put it back, \
                       or, if it is gone for good, repeat `get --keep`. If it has moved, `unshare` \
                       this path, and keep the new one with --update";

/// Runs `peerglass get --keep`.
pub(crate) async fn hand_over(
    args: &GetArgs,
    query: Query,
    options: GetOptions,
    accept: Accept,
    output: Output,
) -> Result<(), Failure> {
    // Unlike other downloads, a kept download follows the setting `anywhere`, as the daemon does.
    let timeout = Duration::from_secs(args.patience);
    let adapt = |options: Options| settings::anywhere_if(args.anywhere, options).timeout(timeout);
    let (files, nodes) = Nodes::open(&args.node, &adapt, output)?;
    let handover = files.prepare_handover(query, args.out.as_deref(), options, accept);
    let handover = handover.await?;
    let daemon = nodes.find_daemon(&files, true)?.unwrap_or(Daemon::Existing);
    limits::hand_over(args.node.limits, &files, output)?;
    files.hand_over(handover, daemon, &mut |kept| {
        let path = one_line(&kept.path);
        let state = describe(&kept, "  ");
        output.result(&kept, format_args!("{path}: {state}"))?;
        output.say(format_args!(
            "the daemon keeps it: `peerglass status` shows its state, and `{}` ends that",
            Hint::new("unshare").arg(&kept.path)
        ));
        Ok(())
    })
}

/// Describes the state. Further lines list anything that needs the user's attention.
pub(crate) fn describe(kept: &Kept, indent: &str) -> String {
    let (done, total) = (HumanBytes(kept.done), HumanBytes(kept.total));
    let mut text = match kept.state {
        KeptState::Fetching => format!("fetching, {done} of {total}"),
        KeptState::Complete => format!("complete ({total})"),
        KeptState::Missing => MISSING.into(),
        KeptState::Paused => "paused until a daemon runs on its network and in its group".into(),
        _ if kept.problem.is_some() => "waiting".to_owned(),
        _ => "waiting for a source or for its turn".to_owned(),
    };
    if let Some(name) = &kept.name {
        text += &format!("; follows {}", one_line(name));
    }
    let mut lines = Vec::new();
    for (paths, before, after) in [
        (&kept.deleted, "not restored:", ", which you deleted"),
        (&kept.changed, "kept:", ", which you changed"),
    ] {
        lines.extend(name_some(paths, before, after));
    }
    if !lines.is_empty() {
        let remedy = "to get every file that the sender has, repeat `get --keep` with --overwrite \
                      and without --update: what that replaces goes to the bin";
        lines.push(remedy.to_owned());
    }
    lines.extend(name_some(
        &kept.conflicts,
        "changed on both sides; your version is",
        "",
    ));
    lines.extend(
        kept.bin
            .iter()
            .map(|it| complete(bin_notice("the files", it.as_ref(), kept.path.as_ref()))),
    );
    lines.extend(rescue_notices(kept.path.as_ref()));
    for line in lines.into_iter().chain(kept.problem.clone()) {
        text += &format!("\n{indent}{}", one_line(line));
    }
    text
}

/// Returns a line for each of the first `paths`, and one that counts the rest.
fn name_some(paths: &[String], before: &str, after: &str) -> Vec<String> {
    let named = paths.iter().take(MAX_NAMED);
    let named = named.map(|path| format!("{before} {path}{after}"));
    let more = paths.len().saturating_sub(MAX_NAMED);
    let more = (more > 0).then(|| format!("and {more} more: --json names all"));
    named.chain(more).collect()
}
