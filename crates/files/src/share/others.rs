//! Checks before a path is shared: corruption, taken names, and other processes that serve it.

use std::path::{Path, PathBuf};

use peerglass_store::update::Sources;

use crate::data_dir::DataDir;
use crate::error::{Error, While};
use crate::hint::Hint;
use crate::last_check::LastCheck;
use crate::offer::name_of;
use crate::report::Reporter;
use crate::requests::Request;
use crate::stores::entry::{Entry, Visibility};
use crate::stores::{overlap, resolved};
use crate::text::name;

/// Warns if the last check found one of `paths` corrupt.
pub(super) fn warn_of_damage(dir: &DataDir, paths: &[&Path]) -> Result<(), Error> {
    let Some(last) = LastCheck::read(dir.path()) else {
        return Ok(());
    };
    for path in paths {
        let full = std::path::absolute(path).while_doing(|| "share".to_owned())?;
        if last.finds_damage_in(&full) {
            dir.reporter.warn(format_args!(
                "the disk has damaged {}, and it is shared as it is now: `peerglass repair` \
                 repairs it",
                name(path)
            ));
        }
    }
    Ok(())
}

/// Warns if publishing one of `paths` takes the name of another folder, or gives up its own.
pub(super) fn warn_of_taken_names(dir: &DataDir, paths: &[&Path]) {
    let sources = Sources::read(dir.path());
    for (index, path) in paths.iter().enumerate() {
        let published = name_of(path);
        if let Some(old) = sources
            .name_of(path)
            .filter(|it| *it != published.as_bytes())
        {
            dir.reporter.warn(format_args!(
                "{} was published as {:?}: its followers get no new version until they keep \
                 {published:?} instead. Their `status` says so once you unshare the old path, \
                 which `peerglass list` shows",
                name(path),
                String::from_utf8_lossy(old)
            ));
        }
        let earlier = paths[..index]
            .iter()
            .find(|it| *it != path && name_of(it) == published);
        if let Some(other) = earlier
            .copied()
            .or(sources.replaced_by(published.as_bytes(), path))
        {
            dir.reporter.warn(format_args!(
                "{} takes the published name {published:?} from {}, whose followers stay on their \
                 version until they repeat `get --keep` with --update: to publish both, rename \
                 this one, and publish each again",
                name(path),
                name(other)
            ));
        }
    }
}

/// Unlists `paths` in other processes unless they are to be `listed`, and warns if one of those
/// serves a path to peers outside `group`.
pub(super) fn reconcile(dir: &DataDir, paths: &[&Path], group: Option<&str>, listed: bool) {
    let paths: Vec<_> = paths.iter().flat_map(|path| path.canonicalize()).collect();
    for other in dir.with_nested() {
        let reconciled = other.status().and_then(|status| {
            let status = status.unwrap_or_default();
            let served: Vec<_> = status.shares.iter().flatten().map(PathBuf::from).collect();
            if group.is_some() && group != status.group.as_deref() {
                warn_if_served_outside_group(&served, &paths, &dir.reporter);
            }
            let is_shared_again = served.iter().any(|path| paths.contains(&resolved(path)));
            match is_shared_again && !listed {
                true => unlist(&other, &paths),
                false => Ok(()),
            }
        });
        // An unresponsive process must not prevent this one from sharing.
        if let Err(why) = reconciled {
            dir.reporter.warn(format_args!(
                "another peerglass may still serve or list the same files: {why}"
            ));
        }
    }
}

fn warn_if_served_outside_group(served: &[PathBuf], paths: &[PathBuf], reporter: &Reporter) {
    for share in served {
        let location = resolved(share);
        if paths.iter().any(|path| overlap(path, &location)) {
            let unshare = Hint::new("unshare").arg(share);
            reporter.warn(format_args!(
                "another peerglass still serves {} to peers outside this group: end that with \
                 `{unshare}`, then share it with the group again",
                name(share)
            ));
        }
    }
}

fn unlist(dir: &DataDir, paths: &[PathBuf]) -> Result<(), Error> {
    for entry in dir.query::<Entry>(&Request::List)? {
        let path = Path::new(&entry.path);
        if entry.shown_to.contains(&Visibility::Network) && paths.contains(&resolved(path)) {
            dir.ask(&Request::Unlist(entry.cid.clone()))?;
            dir.reporter.info(format_args!(
                "{} is no longer listed, because it is shared again without --listed",
                name(path)
            ));
        }
    }
    Ok(())
}
