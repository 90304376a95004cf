//! Warnings for a download that goes inside another one, probably because the command was run in
//! that copy. A ticket names no folder, and an update removes files, so only the user can choose.
//!
//! All functions block.

use std::path::Path;

use peerglass_core::internal::escape::word;
use peerglass_store::Cid;
use peerglass_store::update::{Origin, Record, Records};

use crate::data_dir::DataDir;
use crate::follow::followed::{load_followed, published_name};
use crate::hint::Hint;
use crate::kept::KeepRequest;
use crate::output_paths::is_same_path;
use crate::saved::{Contents, Saved};
use crate::source::Source;
use crate::text::name;

/// Returns a warning if an update that finds nothing at `out` puts a whole share inside its copy.
pub(crate) fn of_whole(
    records: &Records,
    out: &Path,
    origin: &Origin,
    root: Cid,
) -> Option<String> {
    let outer = copy_around(records, out, origin, Some(root))?;
    Some(format!(
        "{} is a new copy inside an earlier download: only if both are the same folder, delete the \
         new copy, and give {} to -o",
        name(out),
        word(outer.destination())
    ))
}

/// As [`of_whole`], for a download that is about to be kept.
pub(crate) fn of_kept_whole(dir: &DataDir, request: &KeepRequest) -> Option<String> {
    if request.is_selection() {
        return None;
    }
    let mut origin = Origin::default();
    let mut root = None;
    if let Some((publisher, path)) =
        published_name(&load_followed(dir).ok()?, &request.source).ok()?
    {
        origin.sender = publisher.info().map(|it| it.id.to_bytes());
        origin.part = Some(path.split_once('/').unwrap_or_default().1.to_owned());
        origin.name = Some(path);
    } else {
        let source = Source::parse(&request.source).ok()?;
        origin.sender = source.ticket.map(|it| it.peer.to_bytes());
        (root, origin.part) = (Some(source.root), Some(source.path));
    }
    let target = request.target.path();
    let outer = copy_around(&Records::new(dir.path()), &target, &origin, root)?;
    let outer = outer.destination();
    Some(format!(
        "this copy goes inside the earlier download {}: if both are the same folder, run `{}`, \
         move the inner copy away, and run `{}`",
        name(outer),
        Hint::new("unshare").arg(&target),
        keeping(&request.source, outer)
    ))
}

/// Returns a warning if a part of a download is about to be written elsewhere in that download.
pub(crate) fn of_part(records: &Records, out: &Path, origin: &Origin) -> Option<String> {
    let with_place = |outer: Record| Some((outer.place_of(origin)?, outer));
    let (place, outer) = records.above(out).find_map(with_place)?;
    let remedy = format!("give {} to -o", word(outer.destination()));
    (place != outer.destination() && !is_same_path(&place, out))
        .then(|| misplaced(out, "download", &place, &remedy))
}

/// Returns a warning if the newest kept download is a part of one of the `earlier` ones, and is
/// inside that one or in its place. Neither needs to have arrived, so no record tells.
pub(crate) fn of_kept_part(dir: &DataDir, earlier: &Contents) -> Option<String> {
    let mut all = Saved::new(dir.path()).read().ok()?.downloads;
    let (_, inner) = all.pop_last()?;
    let part = inner.target();
    let (outer, subpath) = earlier.downloads.values().find_map(|it| {
        let subpath = inner.origin.strip_prefix(&format!("{}/", it.origin))?;
        part.starts_with(it.target()).then_some((it, subpath))
    })?;
    let (copy, unshare) = (outer.target(), Hint::new("unshare").arg(&part));
    let place = copy.join(subpath);
    if part == place {
        return Some(format!(
            "{} is kept already, and now this part of it is kept too: if you wanted it only once, \
             run `{unshare}` when it has arrived",
            name(&copy)
        ));
    } else if part != copy {
        let remedy = format!("run `{unshare}`, and give the second path to -o");
        return Some(misplaced(&part, "kept download", &place, &remedy));
    }
    let whole = outer.describe().name;
    inner.request.may_replace().then(|| {
        format!(
            "only this part of {} is kept from now on: to keep all of it again, run `{}` when the \
             part has arrived",
            name(&copy),
            keeping(whole.as_ref().unwrap_or(&outer.request.source), &copy)
        )
    })
}

/// Returns the download above `out` that may be a copy of the same share, if `origin` is all of it.
fn copy_around(
    records: &Records,
    out: &Path,
    origin: &Origin,
    root: Option<Cid>,
) -> Option<Record> {
    origin.part.as_ref().filter(|it| it.is_empty())?;
    records.above(out).find(|record| {
        let earlier = record.origin();
        let names = earlier.name.as_ref().zip(origin.name.as_ref());
        let is_same_sender = origin.sender.is_some() && earlier.sender == origin.sender;
        root.is_some_and(|it| record.is_of(&it))
            || is_same_sender && names.is_none_or(|(earlier, name)| earlier == name)
    })
}

fn misplaced(out: &Path, whole: &str, place: &Path, remedy: &str) -> String {
    format!(
        "this goes to {}, although the {whole} has it at {}: to change that one, {remedy}",
        name(out),
        name(place)
    )
}

/// Returns the command that keeps `source` at the existing `copy`.
fn keeping(source: &str, copy: &Path) -> Hint {
    let keep = Hint::new("get").switch("--keep").switch("--update");
    keep.arg(source).flag("-o", copy)
}
