//! Writes a stored copy, or a file in it, to the file system.
//!
//! All functions block.

use std::path::{Component, Path, PathBuf};

use peerglass_core::plain::one_line;
use peerglass_store::disk::{Root, RootKind};
use peerglass_store::export::{Found, look, resolve};
use peerglass_store::update::{Bin, Mark, Records};
use peerglass_store::{Cid, DiskStore, DownloadError, ParityError, StorageError, parse_cid};
use serde::{Deserialize, Serialize};

use crate::bins::{notice, report_rescues};
use crate::clock::unix_seconds;
use crate::copies::dispatch;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::output_paths::{is_folder, make_folder, output_exists};
use crate::patterns::excluder;
use crate::raw_path::RawPath;
use crate::requests::{Request, UNREADABLE};
use crate::saved::Saved;
use crate::stores::{check_unambiguous, locate, resolved};
use crate::text::name;
use crate::verify::select;

/// A copy that was written to the file system.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Retrieved {
    /// The CID of the content.
    pub cid: String,
    /// The path that was written.
    pub path: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The entries that could not be written, each with the reason.
    pub left_out: Vec<String>,
    /// The directory with the files that were replaced, which
    /// [`Files::undo`](crate::Files::undo) puts back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bin: Option<String>,
}

/// Writes the content with the name or CID `what` to `out`.
pub(crate) fn retrieve(
    dir: &DataDir,
    what: &Path,
    out: &Path,
    overwrite: bool,
) -> Result<Retrieved, Error> {
    let (typed, out) = (RawPath::of(what), RawPath::absolute(out));
    let request = Request::RetrieveNamed(typed, locate(what), out.clone(), overwrite);
    let retrieved: Retrieved = match dispatch(dir, &request) {
        Err(why) if why.parts().1 == UNREADABLE => {
            dispatch(dir, &Request::Retrieve(locate(what), out, overwrite))?
        }
        answer => answer?,
    };
    let out = Path::new(&retrieved.path);
    if let Some(bin) = &retrieved.bin {
        dir.reporter.info(notice("the files", bin.as_ref(), out));
    }
    let records = Records::new(dir.path());
    report_rescues(&Bin::of(out), Mark::default(), &records, &dir.reporter);
    if let Some(warning) = patterns_warning(dir, what, out) {
        dir.reporter.warn(warning);
    }
    Ok(retrieved)
}

/// Returns a warning if a later share may disclose what was retrieved to `out`. A stored copy has
/// the files that a share excludes too, and the patterns apply only at their own paths.
fn patterns_warning(dir: &DataDir, what: &Path, out: &Path) -> Option<String> {
    let out = Some(resolved(out)).filter(|it| !it.starts_with(resolved(dir.path())))?;
    let mut saved = Saved::new(dir.path()).read().ok()?.excludes;
    saved.retain(|(_, patterns)| !patterns.is_empty());
    let folders = saved.iter().map(|(folder, it)| (folder.path(), it));
    let (copy, inside) = split_name(what).unwrap_or(("", what));
    let above = folders.clone().filter(|it| out.starts_with(&it.0));
    if let Some((folder, patterns)) = above.max() {
        let excludes = excluder(&folder, patterns).ok()?;
        let is_excluded = out.ancestors().any(|it| excludes(it, it.is_dir()));
        let is_in_place = folder.file_name() == Some(copy.as_ref()) && folder.join(inside) == out;
        return (!is_excluded && !is_in_place).then(|| {
            format!(
                "the patterns of {} do not exclude all that is now at {}: move anything private \
                 away before you share the folder again",
                name(&folder),
                name(&out)
            )
        });
    }
    // A copy does not record its folder, so any of that name may be it.
    let namesakes = folders.filter(|it| out.is_dir() && it.0.file_name() == what.file_name());
    let shown = |(folder, patterns): (PathBuf, &Vec<String>)| {
        format!("{} ({})", name(&folder), one_line(patterns.join(", ")))
    };
    let namesakes = Vec::from_iter(namesakes.map(shown));
    (!namesakes.is_empty()).then(|| {
        format!(
            "{} does not get the patterns of {}: if you share it, give an --exclude for each",
            name(&out),
            namesakes.join(" or ")
        )
    })
}

/// Splits a relative `path` into its first name and the rest.
fn split_name(path: &Path) -> Option<(&str, &Path)> {
    let mut components = path.components();
    let Component::Normal(first) = components.next()? else {
        return None;
    };
    Some((first.to_str()?, components.as_path()))
}

/// Returns the root whose CID, or the copy whose name, the `typed` path begins with, and the path
/// inside it. A share may be at the `located` path too, without some files or as it was.
fn find_named(
    store: &DiskStore,
    typed: &Path,
    located: &Path,
) -> Result<Option<(Root, PathBuf)>, Error> {
    let Some((first, inside)) = split_name(typed) else {
        return Ok(None);
    };
    let doing = || format!("retrieve {}", name(typed));
    let mut roots = store.roots().while_doing(doing)?;
    roots.retain(|it| it.kind != RootKind::Downloading);
    let directory = located
        .ancestors()
        .nth(typed.components().count())
        .map(resolved);
    let has_it = |share: &Root| {
        let below = directory
            .as_ref()?
            .strip_prefix(resolved(&share.path))
            .ok()?;
        entry_of(store, share, &below.join(typed), doing).ok()
    };
    // Inside a share, the path of one of its entries means that entry.
    let mut shares = roots.iter().filter(|it| it.kind != RootKind::Pinned);
    let is_shared_entry = shares.any(|it| has_it(it).is_some());
    match parse_cid(first) {
        Ok(cid) => roots.retain(|it| it.cid == cid),
        Err(_) => {
            roots.retain(|it| it.kind == RootKind::Pinned && it.name == first && !is_shared_entry)
        }
    }
    if roots
        .iter()
        .all(|it| entry_of(store, it, inside, doing).is_err())
    {
        return Ok(None);
    }
    check_unambiguous(roots.iter(), doing)?;
    Ok(Some((roots.swap_remove(0), inside.to_owned())))
}

/// Returns the root that `what` names or lies in, and the path inside that root.
fn find_root(store: &DiskStore, what: &RawPath) -> Result<(Root, PathBuf), Error> {
    let path = what.path();
    let doing = || format!("retrieve {}", name(&path));
    let below = |path: &Path, folder: &Path| {
        path.strip_prefix(folder)
            .unwrap_or(Path::new(""))
            .to_owned()
    };
    let mut found = select(store, std::slice::from_ref(what)).map(|all| (all, None));
    for folder in path.ancestors().skip(1) {
        let (Err(_), Some(name)) = (&found, folder.file_name()) else {
            break;
        };
        if let Ok(all) = select(store, &[RawPath::of(Path::new(name))]) {
            found = Ok((all, Some(below(&path, folder))));
        }
    }
    let (mut all, inside) = found?;
    check_unambiguous(all.iter().map(|one| &one.root), doing)?;
    let one = all.swap_remove(0);
    let inside = inside.unwrap_or_else(|| match one.within {
        Some(within) => below(&within, &one.root.path),
        None => PathBuf::new(),
    });
    Ok((one.root, inside))
}

/// Returns the CID of the entry at the path `inside` of `root`.
fn entry_of(
    store: &DiskStore,
    root: &Root,
    inside: &Path,
    doing: impl Fn() -> String,
) -> Result<Cid, Error> {
    let Some(inside) = inside.to_str() else {
        return Err(Error::new(Code::Usage, doing(), "the name is not UTF-8"));
    };
    let inside = inside.replace(std::path::MAIN_SEPARATOR, "/");
    resolve(store, &root.cid, &inside).while_doing(doing)
}

/// Writes the content at the located path `what`, which the user may have `typed` otherwise.
pub(crate) fn copy_out(
    store: &DiskStore,
    typed: Option<&RawPath>,
    what: &RawPath,
    out: &Path,
    overwrite: bool,
) -> Result<Retrieved, Error> {
    let doing = || format!("retrieve {}", name(&what.path()));
    let named = typed
        .map(|it| find_named(store, &it.path(), &what.path()))
        .transpose()?;
    let (root, inside) = named.flatten().map_or_else(|| find_root(store, what), Ok)?;
    let cid = entry_of(store, &root, &inside, doing)?;
    let is_directory = matches!(look(store, &cid), Ok(Found::Directory));
    // A repeated command must write a directory to the same place, not into itself.
    let ends_with_slash = out.to_string_lossy().ends_with(std::path::is_separator);
    let is_within = is_folder(out) && (!is_directory || ends_with_slash);
    let out = match is_within {
        true => {
            make_folder(out)?;
            out.join(inside.file_name().unwrap_or(root.name.as_ref()))
        }
        false => out.to_owned(),
    };
    let bin = Bin::of(&out);
    let mark = bin.mark();
    let retrieved = store.retrieve(&cid, &out, overwrite, unix_seconds());
    if bin.mark() != mark {
        // The bin works without this, and the user is told where it is.
        let _ = Records::new(store.dir()).add_bin(&bin);
    }
    let retrieved = retrieved.map_err(|why| {
        if let ParityError::Download(DownloadError::OutputExists(path)) = &why {
            let why = output_exists(path, is_directory, overwrite);
            return Error::new(Code::Failed, doing(), why);
        }
        // The error's own text says that a download resumes.
        if let ParityError::Download(DownloadError::Storage(StorageError::Full { path })) = &why {
            let why = format!(
                "the disk is full: free some space for {}, or choose another disk",
                name(path)
            );
            return Error::new(Code::Failed, doing(), why);
        }
        let advice = match is_directory && !matches!(why, ParityError::Storage(_)) {
            true => ". An intact file can be retrieved separately: add its path, as in NAME/FILE",
            false => "",
        };
        let why = match why {
            // No peer has a stored copy, although the error says to fetch it.
            ParityError::None if root.kind == RootKind::Pinned => {
                "the copy is damaged, and has no parity: store the original again, with --parity"
                    .to_owned()
            }
            why => why.to_string(),
        };
        Error::new(Code::Failed, doing(), format!("{why}{advice}"))
    })?;
    let left = retrieved.left_out.iter();
    Ok(Retrieved {
        bin: bin
            .displaced_since(mark)
            .map(|it| it.directory.display().to_string()),
        left_out: left
            .map(|left| format!("{}: {}", left.path.display(), left.why))
            .collect(),
        cid: cid.to_string(),
        path: retrieved.path.display().to_string(),
        bytes: retrieved.progress.total,
    })
}
