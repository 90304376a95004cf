//! Warns of an update that may not be meant for its copy, or holds it if no user has asked for it.

use std::path::Path;

use peerglass_core::internal::escape::word;
use peerglass_store::update::Doubt;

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
        let repeat = format!("repeat `get --keep` with `--update -o {}`", word(out));
        let advice = match doubt {
            Doubt::OtherName => format!("{repeat} and the name that it should follow"),
            Doubt::OtherSender | Doubt::OtherFolder => {
                format!("wait for a version from the earlier source, or {repeat} to change over")
            }
            _ => format!("wait for the next version, or {repeat} to take this one"),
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
