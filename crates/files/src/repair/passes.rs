//! The two passes of a repair over each store of a data directory: local data first, then peers.

use std::path::PathBuf;
use std::time::Duration;

use peerglass_core::plain::one_line;

use super::outcome::Repair;
use super::{Peers, repair_store};
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::node::Launcher;
use crate::raw_path::RawPath;
use crate::report::Reporter;
use crate::requests::Request;
use crate::stores::remove::Collection;
use crate::stores::{Store, Stores};
use crate::tasks::blocking;
use crate::verify::verify_in;

/// Receives each outcome as soon as it is known, so that an interruption cannot hide a change.
pub(crate) type OnRepair<'a> = &'a mut (dyn FnMut(Repair) + Send);

/// A store with damage that local data could not repair.
struct Unrepaired {
    dir: DataDir,
    /// Whether a running node has the store.
    is_served: bool,
    /// The content to repair; empty for all.
    names: Vec<RawPath>,
    /// The files that need peers.
    files: Vec<String>,
}

/// Repairs `what`, or everything, in all stores.
pub(crate) async fn repair(
    dir: &DataDir,
    launcher: &Launcher,
    what: &[PathBuf],
    report: OnRepair<'_>,
) -> Result<(), Error> {
    let data_dir = dir.clone();
    let what = what.to_vec();
    let plan = move || {
        let stores = Stores::open(&data_dir, Collection::Shares)?;
        refuse_conflicting(&stores, !what.is_empty())?;
        stores.holders(&what)
    };
    let holders = match tokio::task::spawn_blocking(plan).await {
        // The database panics on a corrupt index, which the program explains.
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        planned => planned.while_doing(|| "repair".to_owned())??,
    };
    let mut pending = Vec::new();
    // This loop drops the open stores, so that the nodes of the second pass can open them.
    for (store, names) in holders {
        pending.extend(from_local_data(dir, store, names, report).await?);
    }
    for store in pending {
        for file in &store.files {
            dir.reporter.info(format_args!(
                "{} cannot be restored from local data: looking for peers who have it",
                one_line(file)
            ));
        }
        let rest = from_peers(store, launcher, report).await?;
        rest.into_iter().for_each(&mut *report);
    }
    Ok(())
}

/// Fails if a file to be repaired is in different shares of two stores. Each store would restore
/// its own version, and one of them may have been shared when the file was already corrupt.
fn refuse_conflicting(stores: &Stores, is_named: bool) -> Result<(), Error> {
    for (store, names) in stores.conflicting()? {
        let shares = verify_in(&store, names, &Reporter::default())?;
        let mut files = shares.iter().flat_map(|share| &share.damaged);
        if let Some(file) = files.find(|file| is_named || file.is_lost()) {
            let why = format!(
                "{} is in different shares of two processes, which cannot compare versions: end \
                 the running `share` commands and the node, then repair again",
                one_line(&file.path)
            );
            return Err(Error::new(Code::Failed, "repair", why));
        }
    }
    Ok(())
}

async fn from_local_data(
    dir: &DataDir,
    store: Store,
    names: Vec<RawPath>,
    report: OnRepair<'_>,
) -> Result<Option<Unrepaired>, Error> {
    let is_served = matches!(store, Store::Served(_));
    let (rest, dir) = match store {
        Store::Missing => return Ok(None),
        Store::Open(store) => (
            repair_store(&store, None, names.clone(), report).await?,
            dir.at(store.dir().to_owned()),
        ),
        Store::Served(dir) => (
            request_pass(dir.clone(), names.clone(), None, report).await?,
            dir,
        ),
    };
    let files = rest.iter().filter(|repair| repair.needs_peers());
    let files: Vec<_> = files.map(|repair| repair.path.clone()).collect();
    if files.is_empty() {
        rest.into_iter().for_each(report);
        return Ok(None);
    }
    Ok(Some(Unrepaired {
        dir,
        is_served,
        names,
        files,
    }))
}

/// Runs the second pass, which fetches from peers. Reports what it repairs, and returns what
/// remains damaged.
async fn from_peers(
    store: Unrepaired,
    launcher: &Launcher,
    report: OnRepair<'_>,
) -> Result<Vec<Repair>, Error> {
    let timeout = launcher.timeout();
    if store.is_served {
        return request_pass(store.dir, store.names, Some(timeout), report).await;
    }
    let lease = launcher.launch(&store.dir, Some(timeout)).await?;
    let node = &lease.node;
    let work = async {
        node.joined().await;
        let peers = Some(Peers { node, timeout });
        repair_store(node.store(), peers, store.names, report).await
    };
    lease.run(work).await
}

/// Asks the node in `dir` to run one pass. Reports its changes, and returns the rest.
async fn request_pass(
    dir: DataDir,
    names: Vec<RawPath>,
    timeout: Option<Duration>,
    report: OnRepair<'_>,
) -> Result<Vec<Repair>, Error> {
    let mut all: Vec<Repair> =
        blocking(move || dir.query(&Request::Repair(names, timeout))).await?;
    all.extract_if(.., |repair| repair.is_change())
        .for_each(report);
    Ok(all)
}
