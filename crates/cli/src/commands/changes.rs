//! The lines in which `get` and `undo` report their changes to existing files.

use std::path::Path;

use peerglass_core::plain::one_line;
use peerglass_files::{Change, ChangeKind};

/// The maximum number of lines for each kind of change that does not affect the user's work.
const MAX_LINES: usize = 10;

/// The kinds with their labels. Those that need attention come last, where they stay in view.
const KINDS: [(ChangeKind, &str); 7] = [
    (ChangeKind::Added, "added"),
    (ChangeKind::Replaced, "replaced"),
    (ChangeKind::Moved, "moved"),
    (ChangeKind::Removed, "removed"),
    (ChangeKind::Deleted, "not restored"),
    (ChangeKind::Kept, "kept"),
    (ChangeKind::Conflict, "conflict"),
];

/// What has made the changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Download,
    Update,
    Undo,
}

/// Returns the lines, each after a line break. An overwrite may have replaced the user's work, so
/// all of its changes are listed.
pub(super) fn lines(changes: &[Change], target: &str, cause: Cause) -> String {
    let mut text = String::new();
    for (kind, label) in KINDS {
        let all = Vec::from_iter(changes.iter().filter(|it| it.kind == kind));
        let shown = match cause != Cause::Download && kind != ChangeKind::Conflict {
            true => all.len().min(MAX_LINES),
            false => all.len(),
        };
        for change in &all[..shown] {
            text += &format!("\n  {label}: {}", one_line(line(change, target, cause)));
        }
        if let more @ 1.. = all.len() - shown {
            text += &format!("\n  {label}: {more} more (--json names all)");
        }
    }
    text
}

fn line(change: &Change, target: &str, cause: Cause) -> String {
    let short = |path: &str| match Path::new(path).strip_prefix(target) {
        Ok(below) if below.parent().is_some() => below.display().to_string(),
        _ => path.to_owned(),
    };
    let path = short(&change.path);
    let other = change.other.as_deref().map(short);
    match (change.kind, other) {
        (ChangeKind::Conflict, Some(yours)) => format!("{path}; yours is now {yours}"),
        (ChangeKind::Moved, Some(from)) => format!("{from} to {path}"),
        (ChangeKind::Kept, Some(old)) => {
            format!("{path}, which you changed; the earlier one is {old}")
        }
        (ChangeKind::Kept, _) => format!("{path}, which you changed"),
        (ChangeKind::Deleted, _) if cause == Cause::Undo => {
            format!("{path}, because you moved or deleted the earlier file")
        }
        (ChangeKind::Deleted, _) => format!("{path}, which you deleted"),
        _ => path,
    }
}
