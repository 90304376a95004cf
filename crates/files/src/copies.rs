//! Copies: content that is kept inside the store, and not served to peers.
//!
//! All functions block.

use std::path::Path;
use std::time::SystemTime;

use peerglass_store::disk::QuotaError;
use peerglass_store::update::Records;
use peerglass_store::{DiskStore, ImportOptions, Imported, parity};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::bins::{Binned, undo};
use crate::clock::unix_seconds;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::limits::{Quota, Usage};
use crate::report::Reporter;
use crate::requests::Request;
use crate::retrieval::copy_out;
use crate::saved::Saved;
use crate::stores::{Store, open_or_wait};
use crate::text::name;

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
            serde_json::to_value(copy_out(store, None, what, &out.path(), *overwrite)?)
        }
        Request::RetrieveNamed(typed, what, out, overwrite) => {
            serde_json::to_value(copy_out(store, Some(typed), what, &out.path(), *overwrite)?)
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

/// Returns the number of entries that were skipped because of an error.
pub(crate) fn failures(imported: &Imported) -> usize {
    let left = imported.left_out.iter();
    left.filter(|left| left.why.is_failure()).count()
}
