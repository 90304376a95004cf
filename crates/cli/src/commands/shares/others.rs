//! What a new `share` means for running processes of the data directory that serve the same path.

use std::path::{Path, PathBuf};

use super::{NETWORK, Shown, asked};
use crate::args::ShareArgs;
use crate::background::{self, Request};
use crate::failure::Failure;
use crate::hint::Hint;
use crate::output::{Output, name};
use crate::running::Home;

/// Unlists `paths` in other processes unless `--listed` is given, and warns if one of them serves a
/// path to peers outside the group of `--invited`.
pub(crate) fn reconcile(args: &ShareArgs, paths: &[&Path], output: Output) -> Result<(), Failure> {
    let (home, group) = (Home::of(&args.node)?, args.node.routers.group()?);
    let paths: Vec<_> = paths.iter().flat_map(|path| path.canonicalize()).collect();
    for other in [home.path().to_owned()].into_iter().chain(home.beside()) {
        let reconciled = served_by(&other).and_then(|(served, their_group)| {
            if group.is_some() && group != their_group {
                warn_of_outsiders(&served, &paths, output);
            }
            let is_shared_again = served.iter().any(|path| paths.contains(&resolved(path)));
            match is_shared_again && !args.listed {
                true => unlist(&other, &paths, output),
                false => Ok(()),
            }
        });
        // A process that does not answer must not keep this one from sharing.
        if let Err(why) = reconciled {
            output.warn(format_args!(
                "another peerglass may still serve or list the same files: {why}"
            ));
        }
    }
    Ok(())
}

/// Returns the paths that the process in `home` serves, if one runs, and its closed group.
fn served_by(home: &Path) -> Result<(Vec<PathBuf>, Option<String>), Failure> {
    let status = background::ask(home, &Request::Status)?;
    let status = status.and_then(|mut all| all.pop()).unwrap_or_default();
    let shares = status["shares"].as_array().into_iter().flatten();
    let served = shares.filter_map(|path| path.as_str().map(PathBuf::from));
    let group = status["group"].as_str().map(str::to_owned);
    Ok((served.collect(), group))
}

fn warn_of_outsiders(served: &[PathBuf], paths: &[PathBuf], output: Output) {
    for share in served {
        let place = resolved(share);
        if paths.iter().any(|path| overlap(path, &place)) {
            let unshare = Hint::new("unshare").arg(share);
            output.warn(format_args!(
                "another peerglass still serves {} to peers outside this group: end that with \
                 `{unshare}`, then share it with the group again",
                name(share)
            ));
        }
    }
}

fn unlist(home: &Path, paths: &[PathBuf], output: Output) -> Result<(), Failure> {
    for shown in asked::<Shown>(home, &Request::List)? {
        let path = Path::new(&shown.path);
        if shown.shown_to.contains(&NETWORK.into()) && paths.contains(&resolved(path)) {
            background::ask(home, &Request::Unlist(shown.cid.clone()))?;
            output.say(format_args!(
                "{} is no longer listed, because it is shared again without --listed",
                name(path)
            ));
        }
    }
    Ok(())
}

/// Returns `path` without symbolic links, or as it is if it does not exist.
pub(super) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Returns whether one path is, or is inside, the other.
pub(super) fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}
