//! `peerglass store`, `retrieve` and `clean`: content that is kept here as a copy, under its CID.

use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_store::disk::{QuotaError, Root};
use peerglass_store::export::{Found, look, resolve};
use peerglass_store::{DiskStore, DownloadError, ImportOptions, ParityError, import, parity};
use serde::{Deserialize, Serialize};

use crate::args::{DataArgs, Parity};
use crate::background::{Name, Request};
use crate::checking::unix_seconds;
use crate::commands::chunked;
use crate::commands::get::{is_folder, make_folder, output_exists};
use crate::commands::parity::all_paths;
use crate::commands::piped::{self, Piped};
use crate::commands::shares::{Opened, asked, meant, only_one, open, open_patiently};
use crate::commands::verify::chosen;
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::left_out::{are_all_taken, failures};
use crate::limits::{Kept, Quota};
use crate::output::{Output, count, name};
use crate::running::Home;

#[derive(Debug, Args)]
pub(crate) struct StoreArgs {
    /// Files or directories, or - for standard input
    #[arg(required_unless_present_any = ["parity", "chunks"], value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Import all files of another content store: a directory of chunks with a `cas_index.json`
    #[arg(long, value_name = "DIR", conflicts_with = "paths")]
    chunks: Option<PathBuf>,
    /// Store Reed-Solomon parity (erasure coding) so that `repair` can restore lost blocks. 32+4,
    /// the default, adds 4 parity blocks for every 32 data blocks
    #[arg(long, value_name = "32+4", num_args = 0..=1, default_missing_value = "32+4")]
    parity: Option<Parity>,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RetrieveArgs {
    /// The CID that `store` printed, or the name; append a path to retrieve a single file
    #[arg(value_name = "CID|NAME", required_unless_present = "chunks")]
    what: Option<PathBuf>,
    /// Output path, or - to write a file to standard output. Default: its name in the current
    /// directory
    #[arg(short, long, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Replace the output if it exists, once the new content is complete
    #[arg(long)]
    overwrite: bool,
    /// Export the named copy, or all copies, to another content store: a directory of chunks with a
    /// `cas_index.json`. Its existing content is kept
    #[arg(long, value_name = "DIR", conflicts_with_all = ["out", "overwrite"])]
    chunks: Option<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
}

/// A copy that is kept.
#[derive(Deserialize, Serialize)]
pub(crate) struct Stored {
    path: String,
    cid: String,
    bytes: u64,
    /// Bytes of its parity.
    parity_bytes: u64,
    /// What is not in it, and why.
    left_out: Vec<String>,
    /// How many of these should be in it.
    #[serde(default)]
    failed: usize,
}

/// A copy that was given back.
#[derive(Deserialize, Serialize)]
pub(crate) struct Retrieved {
    cid: String,
    path: String,
    bytes: u64,
    /// What is not there as it was stored, and why.
    left_out: Vec<String>,
}

/// What was removed.
#[derive(Deserialize, Serialize)]
pub(crate) struct Cleaned {
    blocks: u64,
    bytes: u64,
}

impl Retrieved {
    /// Where it was put.
    pub(crate) fn path(&self) -> &Path {
        Path::new(&self.path)
    }
}

/// Runs `peerglass store`.
pub(crate) fn store(args: &StoreArgs, output: Output) -> Result<(), Failure> {
    if let Some(folder) = &args.chunks {
        let keep = |path: &Path, called: &str| store_one(args, path, Some(called), output);
        return chunked::take_all(folder, output, keep);
    }
    for path in all_paths(args.parity.as_ref(), &args.paths)? {
        if piped::is_meant(path) {
            let piped = Piped::until_interrupted()?;
            Piped::fill(piped.path())?;
            store_one(args, piped.path(), Some(piped::NAME), output)?;
        } else {
            store_one(args, path, None, output)?;
        }
    }
    Ok(())
}

/// Keeps a copy of what is at the path, and tells of it by the name if it has one.
fn store_one(
    args: &StoreArgs,
    path: &Path,
    called: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let code = args.parity.as_ref().map(|parity| parity.code().to_string());
    let request = Request::Store(Name::here(path), code);
    for mut stored in done::<Stored>(&args.data, true, &request)? {
        if let Some(called) = called {
            stored.path = called.to_owned();
        }
        for left in &stored.left_out {
            output.warn(format_args!("not stored: {}", one_line(left)));
        }
        let parity = match stored.parity_bytes {
            0 => String::new(),
            bytes => format!(", and {} of parity", HumanBytes(bytes)),
        };
        let path = one_line(&stored.path);
        let retrieve = Hint::new("retrieve").arg(&stored.cid).here();
        let bytes = HumanBytes(stored.bytes);
        output.result(
            &stored,
            format_args!("{path}: {bytes}{parity}\n  {retrieve}"),
        )?;
        are_all_taken(stored.failed, &format!("store all of {path}"), "stored")?;
    }
    Ok(())
}

/// Runs `peerglass retrieve`.
pub(crate) fn retrieve(args: &RetrieveArgs, output: Output) -> Result<(), Failure> {
    let what = match (&args.chunks, args.what.as_deref().map(meant)) {
        (Some(folder), what) => return chunked::give(&args.data, what, folder, output),
        (None, Some(what)) => what,
        // The parser wants one of them.
        (None, None) => return Ok(()),
    };
    let piped = match args.out.as_deref().is_some_and(piped::is_meant) {
        true => Some(Piped::until_interrupted()?),
        false => None,
    };
    let out = piped.as_ref().map(Piped::path).or(args.out.as_deref());
    let out = Name::here(out.unwrap_or(Path::new("./")));
    let request = Request::Retrieve(what, out, args.overwrite);
    for given in done::<Retrieved>(&args.data, false, &request)? {
        if let Some(piped) = &piped {
            return piped.print();
        }
        let (path, bytes) = (one_line(&given.path), HumanBytes(given.bytes));
        let left = given.left_out.len() as u64;
        let whole = if left == 0 { "verified" } else { "not whole" };
        output.result(&given, format_args!("{path}: {bytes}, {whole}"))?;
        for left in &given.left_out {
            output.warn(format_args!("{} is left out", one_line(left)));
        }
        if left > 0 {
            let why = format!(
                "{} left out, and the rest is there: give another place with -o{}",
                count(left, "name"),
                match args.overwrite {
                    true => "",
                    false => ", or replace what stands there with --overwrite",
                }
            );
            let doing = format!("put all of it into {path}");
            return Err(Failure::new(Code::Failed, doing, why));
        }
    }
    Ok(())
}

/// Runs `peerglass clean`.
pub(crate) fn clean(args: &DataArgs, output: Output) -> Result<(), Failure> {
    for cleaned in done::<Cleaned>(args, false, &Request::Clean)? {
        let (blocks, bytes) = (count(cleaned.blocks, "block"), HumanBytes(cleaned.bytes));
        output.result(
            &cleaned,
            format_args!("removed what nothing keeps any more: {blocks}, {bytes}"),
        )?;
    }
    Ok(())
}

/// Has it done by the one who uses the data directory, or does it here.
pub(crate) fn done<T: for<'a> Deserialize<'a>>(
    data: &DataArgs,
    may_make: bool,
    request: &Request,
) -> Result<Vec<T>, Failure> {
    let home = Home::at(data.data_dir.as_deref())?;
    let store = match open(data.data_dir.as_deref())? {
        Opened::Used(home) => return asked(&home, request),
        Opened::Store(store) => store,
        Opened::Nothing if may_make => {
            // Another command may make it in the same moment.
            open_patiently(home.path()).while_doing(|| "make a store".to_owned())?
        }
        Opened::Nothing => {
            let why = format!(
                "there is no store in {}: `peerglass store PATH` makes one",
                name(home.path())
            );
            return Err(Failure::new(Code::NotFound, "look into the store", why));
        }
    };
    let made = serde_json::from_value(carry_out(&store, request)?);
    Ok(vec![made.while_doing(|| "read what was done".to_owned())?])
}

/// Does what is asked of the store alone.
pub(crate) fn carry_out(
    store: &DiskStore,
    request: &Request,
) -> Result<serde_json::Value, Failure> {
    let made = match request {
        Request::Store(path, code) => {
            serde_json::to_value(take(store, &path.path(), code.as_deref())?)
        }
        Request::Retrieve(what, out, overwrite) => {
            serde_json::to_value(give(store, what, &out.path(), *overwrite)?)
        }
        Request::Quota(quota) => {
            let doing = || "change how much may be kept".to_owned();
            if let Some(Quota { bytes }) = quota {
                store.set_quota(*bytes).while_doing(doing)?;
            }
            let (kept, quota) = (store.used(), store.quota());
            serde_json::to_value(Kept {
                kept: kept.while_doing(doing)?,
                quota: quota.while_doing(doing)?,
            })
        }
        _ => {
            let removed = store.collect().while_doing(|| "clean up".to_owned())?;
            let (blocks, bytes) = (removed.blocks, removed.bytes);
            serde_json::to_value(Cleaned { blocks, bytes })
        }
    };
    made.while_doing(|| "tell what was done".to_owned())
}

fn take(store: &DiskStore, path: &Path, code: Option<&str>) -> Result<Stored, Failure> {
    let doing = || format!("store {}", name(path));
    let options = ImportOptions {
        hidden: true,
        ..ImportOptions::default()
    };
    let room = store.has_room_for(path, &options);
    room.map_err(|why| match why {
        QuotaError::Import(why) => Failure::new(Code::Usage, doing(), why),
        why => Failure::new(Code::Failed, doing(), why),
    })?;
    let made = store.store(path, &options, unix_seconds(), &mut import::unwatched);
    let made = made.blaming_input(doing)?;
    let mut parity_bytes = 0;
    if let Some(code) = code {
        let code = code.parse::<parity::Code>().blaming_input(doing)?;
        let parity = store.protect(&made.root, code, &mut import::unwatched);
        parity_bytes = parity.while_doing(doing)?.bytes;
    }
    let left = made.left_out.iter();
    Ok(Stored {
        failed: failures(&made),
        path: path.display().to_string(),
        cid: made.root.to_string(),
        bytes: made.bytes,
        parity_bytes,
        left_out: left
            .map(|left| format!("{}: {}", left.path.display(), left.why))
            .collect(),
    })
}

/// What is kept under a name, or what it is in, and where in that it is.
fn meant_by(store: &DiskStore, what: &Name) -> Result<(Root, PathBuf), Failure> {
    let path = what.path();
    let below = |folder: &Path| {
        path.strip_prefix(folder)
            .unwrap_or(Path::new(""))
            .to_owned()
    };
    let mut found = chosen(store, std::slice::from_ref(what)).map(|all| (all, None));
    for folder in path.ancestors().skip(1) {
        let (Err(_), Some(name)) = (&found, folder.file_name()) else {
            break;
        };
        if let Ok(all) = chosen(store, &[Name::of(Path::new(name))]) {
            found = Ok((all, Some(below(folder))));
        }
    }
    let (mut all, inside) = found?;
    only_one(all.iter().map(|one| &one.root), || {
        format!("retrieve {}", name(&path))
    })?;
    let one = all.swap_remove(0);
    let inside = inside.unwrap_or_else(|| match one.within {
        Some(_) => below(&one.root.path),
        None => PathBuf::new(),
    });
    Ok((one.root, inside))
}

fn give(store: &DiskStore, what: &Name, out: &Path, overwrite: bool) -> Result<Retrieved, Failure> {
    let doing = || format!("retrieve {}", name(&what.path()));
    let (root, inside) = meant_by(store, what)?;
    let cid = match inside.to_str() {
        Some(inside) => resolve(store, &root.cid, inside).while_doing(doing)?,
        None => return Err(Failure::new(Code::Usage, doing(), "the name is not UTF-8")),
    };
    let is_directory = matches!(look(store, &cid), Ok(Found::Directory));
    // The same command again puts a folder to where it is already, and not into that.
    let is_written_so = out.as_os_str().as_encoded_bytes().ends_with(b"/");
    let is_within = is_folder(out) && (!is_directory || is_written_so);
    let out = match is_within {
        true => {
            make_folder(out)?;
            out.join(inside.file_name().unwrap_or(root.name.as_ref()))
        }
        false => out.to_owned(),
    };
    let given = store.retrieve(&cid, &out, overwrite, unix_seconds());
    let given = given.map_err(|why| {
        if let ParityError::Download(DownloadError::OutputExists(path)) = &why {
            return Failure::new(Code::Failed, doing(), output_exists(path, overwrite));
        }
        let advice = match is_directory && !matches!(why, ParityError::Storage(_)) {
            true => ". What is whole in it can be had alone: add its path, as in NAME/FILE",
            false => "",
        };
        Failure::new(Code::Failed, doing(), format!("{why}{advice}"))
    })?;
    let left = given.left_out.iter();
    Ok(Retrieved {
        left_out: left
            .map(|left| format!("{}: {}", left.path.display(), left.why))
            .collect(),
        cid: cid.to_string(),
        path: given.path.display().to_string(),
        bytes: given.progress.total,
    })
}
