//! Warns of an update that may not be meant for its copy, or holds it if no user has asked for it.

use std::path::Path;

use peerglass_core::internal::escape::word;
use peerglass_store::internal::{is_mount_point, resolved};
use peerglass_store::update::{Doubt, Records};

use crate::error::{Code, Error, Held};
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
            Doubt::OtherName | Doubt::OtherSender => {
                format!("choose the name that it should follow, {repeat}")
            }
            Doubt::OtherFolder => {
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
        let (outer, inner) = (outer.destination(), resolved(out));
        let mut between = inner.ancestors().take_while(|it| *it != outer);
        // An update of the outer copy reaches no other disk.
        let advice = match between.any(is_mount_point) {
            true => String::new(),
            false => format!(
                ". To update it fully, give the download around it to -o: {}",
                word(outer)
            ),
        };
        return reporter.info(format_args!(
            "{path} is updated by itself for the first time, so nothing in it is removed{advice}"
        ));
    }
    reporter.info(format_args!(
        "there is no record of an earlier download to {path}: nothing in it is removed, and each \
         file that differs is kept beside the new one"
    ));
}
