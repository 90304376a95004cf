//! Checks a target that may already hold the content.

use std::path::Path;
use std::{fs, io};

use peerglass_store::import::measure;
use peerglass_store::internal::flush_path;
use peerglass_store::update::Hashed;
use peerglass_store::{Cid, HashKind};

use crate::report::{Reporter, Stage};

/// Hashes `out`, if it exists, with the hash function of `cid`. This works offline. Content that
/// other software chunked differently is only recognized later, by its blocks at the same paths.
pub(super) async fn hash(cid: Cid, out: &Path, reporter: &Reporter) -> Option<Hashed> {
    let hash = HashKind::from_code(cid.hash().code())?;
    let (out, total) = (out.to_owned(), measure(out, &Hashed::options(hash)).ok()?);
    let meter = reporter.meter(Stage::Comparing, total);
    let reporter = reporter.clone();
    let read = move || {
        let progress = &mut |bytes| {
            meter(bytes, total);
            reporter.check_cancelled()
        };
        Hashed::read(&out, hash, progress)
    };
    tokio::task::spawn_blocking(read).await.ok()?.ok()
}

/// Flushes `out` and all that is in it to the disk. Another program may have just written it.
pub(super) async fn flush(out: &Path) -> io::Result<()> {
    let out = std::path::absolute(out)?;
    let flush = move || {
        out.parent().map_or(Ok(()), flush_path)?;
        let mut pending = vec![out];
        while let Some(path) = pending.pop() {
            let kind = path.symlink_metadata()?.file_type();
            if kind.is_dir() {
                for entry in fs::read_dir(&path)? {
                    pending.push(entry?.path());
                }
            }
            if kind.is_dir() || kind.is_file() {
                flush_path(&path)?;
            }
        }
        Ok(())
    };
    tokio::task::spawn_blocking(flush).await?
}
