//! Copies: content that is kept inside the store, and not served to peers.
//!
//! All functions block.

use std::path::{Component, Path, PathBuf};
use std::time::SystemTime;

use peerglass_store::disk::{QuotaError, Root, RootKind};
use peerglass_store::export::{Found, look, resolve};
use peerglass_store::update::{Bin, Mark, Records};
use peerglass_store::{
    Cid, DiskStore, DownloadError, ImportOptions, Imported, ParityError, parity, parse_cid,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::bins::{Binned, notice, report_rescues, undo};
use crate::clock::unix_seconds;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::limits::{Quota, Usage};
use crate::output_paths::{is_folder, make_folder, output_exists};
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::requests::Request;
use crate::saved::Saved;
use crate::stores::{Store, check_unambiguous, locate, open_or_wait};
use crate::text::name;
use crate::verify::select;

/// A copy that was stored.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Stored {
    /// The path that was copied.
    pub path: String,
    /// The CID of the copy.
    pub cid: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The size of its parity in bytes.
    pub parity_bytes: u64,
    /// The entries that were skipped, each with the reason.
    pub left_out: Vec<String>,
    /// The number of those that were skipped because of an error.
    #[serde(default)]
    pub failed: usize,
}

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

/// The result of a garbage collection.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Cleaned {
    /// The number of removed blocks.
    pub blocks: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The bins of downloads that still hold files: recent ones, or the user's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bins: Vec<Binned>,
}

/// Writes the content with the name or CID `what` to `out`.
pub(crate) fn retrieve(
    dir: &DataDir,
    what: &Path,
    out: &Path,
    overwrite: bool,
) -> Result<Retrieved, Error> {
    let ask = |what| {
        dispatch(
            dir,
            &Request::Retrieve(what, RawPath::absolute(out), overwrite),
        )
    };
    // The name of a copy comes first, although a share may be at that path.
    let by_name = copy_named(what).map(|_| ask(RawPath::of(what)));
    let retrieved: Retrieved = match by_name {
        Some(Err(why)) if why.code() == Code::NotFound => ask(locate(what))?,
        answer => answer.unwrap_or_else(|| ask(locate(what)))?,
    };
    if let Some(bin) = &retrieved.bin {
        dir.reporter
            .info(notice("the files", bin.as_ref(), retrieved.path.as_ref()));
    }
    let bin = Bin::of(retrieved.path.as_ref());
    let records = Records::new(dir.path());
    report_rescues(&bin, Mark::default(), &records, &dir.reporter);
    Ok(retrieved)
}

/// Sends `request` to the node that has the store, or executes it here.
pub(crate) fn dispatch<T: DeserializeOwned>(dir: &DataDir, request: &Request) -> Result<T, Error> {
    let execute = |store| execute_on_store(&store, request, &dir.reporter);
    let reply = match Store::open(dir)? {
        Store::Served(dir) => dir.query(request)?.pop().unwrap_or_default(),
        Store::Open(store) => execute(store)?,
        // Another command may create it at the same time.
        Store::Missing
            if matches!(
                request,
                Request::Store(..) | Request::Quota(_) | Request::Undo(_)
            ) =>
        {
            execute(open_or_wait(dir).while_doing(|| "make a store".to_owned())?)?
        }
        Store::Missing => {
            let why = format!(
                "there is no store in {}: `peerglass store PATH` makes one",
                name(dir.path())
            );
            return Err(Error::new(Code::NotFound, "look into the store", why));
        }
    };
    serde_json::from_value(reply).while_doing(|| "decode the store's reply".to_owned())
}

/// Executes a request that needs no node.
pub(crate) fn execute_on_store(
    store: &DiskStore,
    request: &Request,
    reporter: &Reporter,
) -> Result<serde_json::Value, Error> {
    let reply = match request {
        Request::Store(path, code) => {
            serde_json::to_value(copy_in(store, &path.path(), code.as_deref(), reporter)?)
        }
        Request::Retrieve(what, out, overwrite) => {
            serde_json::to_value(copy_out(store, what, &out.path(), *overwrite)?)
        }
        Request::Undo(copy) => {
            serde_json::to_value(undo(store, &Saved::new(store.dir()), &copy.path())?)
        }
        Request::Quota(quota) => {
            let doing = || "change the storage quota".to_owned();
            if let Some(Quota { bytes }) = quota {
                store.set_quota(*bytes).while_doing(doing)?;
            }
            let kept = store.used();
            let quota = store.quota();
            serde_json::to_value(Usage {
                kept: kept.while_doing(doing)?,
                quota: quota.while_doing(doing)?,
            })
        }
        _ => {
            let bins = Records::new(store.dir()).prune(SystemTime::now());
            let bins = bins.iter().map(Binned::of).collect();
            let removed = store.collect().while_doing(|| "clean up".to_owned())?;
            let blocks = removed.blocks;
            let bytes = removed.bytes;
            serde_json::to_value(Cleaned {
                blocks,
                bytes,
                bins,
            })
        }
    };
    reply.while_doing(|| "encode the store's reply".to_owned())
}

fn copy_in(
    store: &DiskStore,
    path: &Path,
    code: Option<&str>,
    reporter: &Reporter,
) -> Result<Stored, Error> {
    let doing = || format!("store {}", name(path));
    let options = ImportOptions {
        hidden: true,
        ..ImportOptions::default()
    };
    let code = code.map(str::parse::<parity::Code>).transpose();
    let code = code.blaming_input(doing)?;
    let room = store.has_room_for(path, &options);
    room.map_err(|why| match why {
        QuotaError::Import(why) => Error::new(Code::Usage, doing(), why),
        why => Error::new(Code::Failed, doing(), why),
    })?;
    let imported = store.store(path, &options, unix_seconds(), &mut |_| {
        reporter.check_cancelled()
    });
    let imported = imported.blaming_input(doing)?;
    let mut parity_bytes = 0;
    if let Some(code) = code {
        let parity = store.protect(&imported.root, code, &mut |_| reporter.check_cancelled());
        parity_bytes = parity.while_doing(doing)?.bytes;
    }
    let left = imported.left_out.iter();
    Ok(Stored {
        failed: failures(&imported),
        path: path.display().to_string(),
        cid: imported.root.to_string(),
        bytes: imported.bytes,
        parity_bytes,
        left_out: left
            .map(|left| format!("{}: {}", left.path.display(), left.why))
            .collect(),
    })
}

/// Splits a relative `path` into the possible name of a copy and the path inside that copy.
fn copy_named(path: &Path) -> Option<(&str, &Path)> {
    let mut components = path.components();
    let Component::Normal(first) = components.next()? else {
        return None;
    };
    let first = first.to_str().filter(|it| parse_cid(it).is_err())?;
    Some((first, components.as_path()))
}

/// Returns the root that `what` names or lies in, and the path inside that root. A relative path is
/// only looked for among the copies.
fn find_root(store: &DiskStore, what: &RawPath) -> Result<(Root, PathBuf), Error> {
    let path = what.path();
    let doing = || format!("retrieve {}", name(&path));
    if let Some((copy, inside)) = copy_named(&path) {
        let mut copies = store.roots().while_doing(doing)?;
        copies.retain(|it| it.kind == RootKind::Pinned && it.name == copy);
        if !copies
            .iter()
            .any(|it| entry_of(store, it, inside, doing).is_ok())
        {
            return Err(Error::new(Code::NotFound, doing(), "no copy has it"));
        }
        check_unambiguous(copies.iter(), doing)?;
        return Ok((copies.swap_remove(0), inside.to_owned()));
    }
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

fn copy_out(
    store: &DiskStore,
    what: &RawPath,
    out: &Path,
    overwrite: bool,
) -> Result<Retrieved, Error> {
    let doing = || format!("retrieve {}", name(&what.path()));
    let (root, inside) = find_root(store, what)?;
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
        let advice = match is_directory && !matches!(why, ParityError::Storage(_)) {
            true => ". An intact file can be retrieved separately: add its path, as in NAME/FILE",
            false => "",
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

/// Returns the number of entries that were skipped because of an error.
pub(crate) fn failures(imported: &Imported) -> usize {
    let left = imported.left_out.iter();
    left.filter(|left| left.why.is_failure()).count()
}
