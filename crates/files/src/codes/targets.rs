//! Chooses the paths for the offers of a code, whose names are untrusted and may collide.

use std::path::{Path, PathBuf};

use peerglass_core::plain::{is_obeyed, one_line};
use peerglass_store::download::outputs_collide;
use peerglass_store::internal::storable_name;
use peerglass_store::unixfs::safe_name;
use peerglass_store::update::Records;

use crate::error::{Code, Error};
use crate::offer::Offer;
use crate::output_paths::{is_folder, is_vacant, make_folder};
use crate::report::Reporter;
use crate::text::{count, name};

/// Returns the sanitized name of an offer.
pub(super) fn sanitized_name(offer: &Offer) -> PathBuf {
    let name = storable_name(&offer.file_name().replace(is_obeyed, "_"));
    match name.as_str() {
        // `-` would be standard output.
        "-" => PathBuf::from("./-"),
        name if safe_name(name.as_bytes()) => PathBuf::from(name),
        _ => PathBuf::from("fetched"),
    }
}

/// Returns the target of each offer.
pub(super) fn targets(out: Option<&Path>, offers: &[Offer]) -> Result<Vec<PathBuf>, Error> {
    // Files from different directories can have the same name.
    let names = || {
        let mut names: Vec<PathBuf> = Vec::new();
        for offer in offers {
            let own = sanitized_name(offer);
            let mut number = names.len();
            let mut name = own.clone();
            // A download also needs the name of its temporary file.
            while names.contains(&name) || names.contains(&name.with_added_extension("part")) {
                number += 1;
                name = numbered(&own, number);
            }
            names.push(name);
        }
        names
    };
    match (out, offers) {
        (None, _) => Ok(names()),
        (Some(out), _) if is_folder(out) => {
            make_folder(out)?;
            Ok(names().into_iter().map(|name| out.join(name)).collect())
        }
        (Some(out), [_]) => Ok(vec![out.to_owned()]),
        (Some(out), _) => {
            let what = format!(
                "put {} into {}",
                count(offers.len() as u64, "thing"),
                out.display()
            );
            let why = "the code is for several: name an existing folder with -o";
            Err(Error::new(Code::Usage, what, why))
        }
    }
}

/// Returns whether `out` is an earlier version of `offer`, rather than the folder that contains
/// one. `dir` is the data directory.
pub(super) fn is_earlier_download(dir: &Path, out: &Path, offer: &Offer) -> bool {
    let records = Records::new(dir);
    let name = sanitized_name(offer);
    let inside = out.join(&name);
    if inside.exists() && records.has(&inside) {
        return false;
    }
    out.ends_with(name) && !inside.exists() || records.has(out)
}

/// Returns the working directory if it is an earlier download of `offer`, and therefore the default
/// target of an update.
pub(super) fn copy_at_working_dir(dir: &Path, offer: &Offer) -> Option<PathBuf> {
    let working_dir = std::env::current_dir().ok()?;
    let is_copy =
        working_dir.ends_with(sanitized_name(offer)) && Records::new(dir).has(&working_dir);
    (is_copy && is_earlier_download(dir, &working_dir, offer)).then_some(working_dir)
}

/// Warns if an update, or else an overwrite, goes to `destination` although its parent folder is
/// also a download. The parent may belong to another share, whose files would be displaced, so only
/// the user can choose it.
pub(super) fn warn_of_outer_copy(
    dir: &Path,
    destination: &Path,
    is_update: bool,
    reporter: &Reporter,
) {
    let destination = std::path::absolute(destination).unwrap_or_default();
    // To overwrite one entry of a download is common.
    let is_suspect = |outer: &&Path| is_update || outer.file_name() == destination.file_name();
    let outer = destination.parent().filter(is_suspect);
    let Some(outer) = outer.filter(|it| Records::new(dir).has(it)) else {
        return;
    };
    let (inner, outer) = (name(&destination), name(outer));
    let (what, verb, how) = match is_update {
        true => ("update", "update", "name the outer one with -o"),
        false => (
            "download",
            "overwrite",
            "give the outer one to -o with the ticket, not the code",
        ),
    };
    reporter.warn(format_args!(
        "the {what} goes to {inner}, but {outer} is an earlier download too: to {verb} that one, \
         move the inner one away and {how}"
    ));
}

/// Says so if an update finds no earlier download in the occupied folder `out`. That may be a
/// duplicate of one, but its names prove nothing, because the sender chooses those of the offer.
pub(super) fn report_new_copy(out: &Path, destination: &Path, reporter: &Reporter) {
    if !destination.exists() && !is_vacant(out) {
        reporter.info(format_args!(
            "{} is not known as an earlier download, so a new copy goes to {}: to update the \
             folder itself, use the ticket instead of the code",
            name(out),
            name(destination)
        ));
    }
}

/// Returns `destination`, or a numbered name beside it if an earlier offer occupies it. This checks
/// the file system, which may ignore case. `earlier` holds the paths of earlier offers, and whether
/// each arrived complete.
pub(super) fn unclaimed(
    destination: &Path,
    earlier: &[(PathBuf, bool)],
    planned: &[Option<PathBuf>],
) -> PathBuf {
    let is_claimed = |destination: &Path| {
        earlier.iter().any(|(other, is_whole)| {
            // An offer that has failed needs its temporary name to resume.
            let part = other.with_added_extension("part").into_os_string();
            other == destination
                || !is_whole && part.eq_ignore_ascii_case(destination)
                || outputs_collide(other, destination)
        })
    };
    let own = Path::new(destination.file_name().unwrap_or_default());
    let mut free = destination.to_owned();
    let mut number = earlier.len();
    while is_claimed(&free) || free != destination && planned.iter().flatten().any(|it| *it == free)
    {
        number += 1;
        free = destination.with_file_name(numbered(own, number));
    }
    free
}

/// Prefixes a duplicate name with a number. A name that gets too long is truncated at the front.
fn numbered(name: &Path, number: usize) -> PathBuf {
    /// The file name limit, less the suffix of an incomplete download.
    const MAX_NAME: usize = 250;
    let before = format!("{number}-");
    let name = name.display().to_string();
    let ends = name.char_indices().map(|(at, _)| &name[at..]);
    let mut ends = ends.skip_while(|end| before.len() + end.len() > MAX_NAME);
    format!("{before}{}", ends.next().unwrap_or_default()).into()
}

/// Warns if an offer is not saved under its own name, unless the user chose another.
pub(super) fn warn_of_renaming(
    out: Option<&Path>,
    offer: &Offer,
    destination: &Path,
    reporter: &Reporter,
) {
    let is_chosen = out.is_some_and(|out| !is_folder(out));
    let is_same = destination.file_name() == Some(offer.file_name().as_ref());
    // A name that is not UTF-8 arrives with replacement characters.
    let is_whole = !offer.name.contains(char::REPLACEMENT_CHARACTER);
    let own = one_line(&offer.name);
    let destination = name(destination);
    match (is_same, is_whole) {
        _ if is_chosen => {}
        (false, _) => reporter.warn(format_args!(
            "{own} is saved as {destination}: its own name cannot be used here"
        )),
        (true, false) => reporter.warn(format_args!(
            "it is saved as {destination}: its original name is not valid Unicode"
        )),
        (true, true) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_numbered_name_fits_the_length_limit() {
        assert_eq!(numbered("a.txt".as_ref(), 2), Path::new("2-a.txt"));
        let long = "ä".repeat(125) + ".txt";
        let name = numbered(long.as_ref(), 12).display().to_string();
        assert!(name.len() <= 250 && name.len() > 240, "{name}");
        assert!(
            name.starts_with("12-ä") && name.ends_with("ä.txt"),
            "{name}"
        );
    }

    fn offer(name: &str) -> Offer {
        Offer {
            name: name.to_owned(),
            bytes: 1,
            ticket: "pg1".to_owned(),
        }
    }

    #[test]
    fn offered_names_lose_path_traversal_and_control_characters() {
        let destination = |name: &str| targets(None, &[offer(name)]).unwrap().remove(0);
        assert_eq!(destination("holiday.mp4"), Path::new("holiday.mp4"));
        assert_eq!(destination("-"), Path::new("./-"));
        assert_eq!(destination("a\n\x1b[2J"), Path::new("a__[2J"));
        for name in [
            "",
            ".",
            "..",
            "../x",
            "/etc/passwd",
            "a/b",
            &"x".repeat(256),
        ] {
            assert_eq!(destination(name), Path::new("fetched"), "{name:?}");
        }
    }

    #[test]
    fn offers_get_distinct_targets() {
        let destinations = |names: [&str; 3]| targets(None, &names.map(offer)).unwrap();
        assert_eq!(
            destinations(["3-n", "n", "n"]),
            ["3-n", "n", "4-n"].map(Path::new)
        );
        assert_eq!(
            destinations(["n", "n", "2-n"]),
            ["n", "2-n", "3-2-n"].map(Path::new)
        );
        assert_eq!(
            destinations(["n.part", "n", "m"]),
            ["n.part", "2-n", "m"].map(Path::new)
        );
    }

    #[test]
    fn several_offers_go_into_a_folder_and_one_to_the_given_path() {
        let (one, two) = (offer("one"), offer("two"));
        let out = Path::new("nowhere/new");
        assert_eq!(
            targets(Some(out), std::slice::from_ref(&one)).unwrap(),
            [out]
        );
        assert!(targets(Some(out), &[one.clone(), two.clone()]).is_err());
        let folder = std::env::temp_dir();
        let all = targets(Some(&folder), &[one.clone(), two, one]).unwrap();
        assert_eq!(all, ["one", "two", "3-one"].map(|name| folder.join(name)));
    }
}
