//! Warns of an update that may not be meant for its copy, or holds it if no user has asked for it.

use std::path::Path;

use peerglass_core::internal::escape::word;
use peerglass_store::update::{Doubt, Origin, Record, Records};

use super::destination::Policy;
use crate::error::{Code, Error, Held};
use crate::output_paths::is_same_path;
use crate::report::Reporter;
use crate::text::{count, name};

/// Fails if the update of `out` `is_unattended`, and otherwise warns.
pub(super) fn raise(
    doubt: Doubt,
    out: &Path,
    is_unattended: bool,
    reporter: &Reporter,
) -> Result<(), Error> {
    let what = match doubt {
        Doubt::Undone if !is_unattended => return Ok(()),
        Doubt::Undone => "you have undone this version".to_owned(),
        Doubt::OtherSender => "this version comes from another peer than the copy did".to_owned(),
        Doubt::OtherFolder => "the sender has published another folder under this name".to_owned(),
        Doubt::OtherName => "the copy was fetched under another published name".to_owned(),
        Doubt::Removes { files, of } => {
            format!(
                "this version lacks {files} of the copy's {}",
                count(of as u64, "file")
            )
        }
    };
    if is_unattended {
        let repeat = format!(
            "repeat `get --keep` with --update, and give {} to -o",
            word(out)
        );
        let advice = match doubt {
            Doubt::OtherName => format!("choose the name that it should follow, {repeat}"),
            Doubt::OtherSender | Doubt::OtherFolder => {
                format!("wait for a version from the earlier source. To change over, {repeat}")
            }
            _ => format!("wait for the next version. To take this one, {repeat}"),
        };
        let why = format!("{what}. The copy stays as it is: {advice}");
        return Err(Error::new(
            Code::Failed,
            format!("update {}", name(out)),
            Held(why),
        ));
    }
    reporter.warn(format_args!(
        "check that {} gets the right share: {what}",
        name(out)
    ));
    Ok(())
}

/// Says what an update of `out` cannot do without a record. It `is_related` if the record of a copy
/// above or below tells which files are edited. It blocks.
pub(super) fn report_unrecorded(
    out: &Path,
    is_related: bool,
    records: &Records,
    reporter: &Reporter,
) {
    let path = name(out);
    if is_related && let Some(outer) = records.above(out).next() {
        return reporter.info(format_args!(
            "{path} is updated by itself for the first time, so nothing in it is removed. To \
             update it fully, give the download around it to -o: {}",
            word(outer.destination())
        ));
    }
    reporter.info(format_args!(
        "there is no record of an earlier download to {path}: nothing in it is removed, and each \
         file that differs is kept beside the new one"
    ));
}

/// Warns if a part of a download is about to be written elsewhere in that download. It blocks.
pub(super) fn warn_of_misplaced_part(out: &Path, policy: &Policy) {
    let with_place = |outer: Record| Some((outer.place_of(&policy.origin)?, outer));
    if let Some((place, outer)) = policy.records.above(out).find_map(with_place)
        && place != outer.destination()
        && !is_same_path(&place, out)
    {
        policy.reporter.warn(format_args!(
            "this goes to {}, although the download has it at {}: to change that one, give {} \
             to -o",
            name(out),
            name(&place),
            word(outer.destination())
        ));
    }
}

/// Warns if an update finds nothing at `out`, and puts a whole share inside a download from the
/// same sender. The user may have run it in the copy. It blocks.
pub(super) fn warn_of_nesting(out: &Path, policy: &Policy) {
    let Origin { sender, part, .. } = &policy.origin;
    if sender.is_some()
        && part.as_deref() == Some("")
        && let Some(outer) = (policy.records.above(out)).find(|it| it.origin().sender == *sender)
    {
        policy.reporter.warn(format_args!(
            "{} is a new copy inside an earlier download: only if both are the same folder, delete \
             the new copy, and give {} to -o",
            name(out),
            word(outer.destination())
        ));
    }
}
