//! The two passes of `repair` over each store of a data directory: local data first, then peers.

use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_core::plain::one_line;

use super::report::{Printer, Shown};
use super::{Peers, RepairArgs, mend};
use crate::background::{Name, Request};
use crate::commands::shares::{Kept, Opened, Stores, asked};
use crate::commands::verify;
use crate::failure::{Code, Failure};
use crate::output::Output;
use crate::running::{self, Home};

/// A store with damage that local data could not repair.
struct Pending {
    home: PathBuf,
    /// Whether a running process has the store.
    is_used: bool,
    names: Vec<Name>,
    /// The files that need peers.
    files: Vec<String>,
}

/// Runs the command.
pub(crate) async fn run(args: &RepairArgs, output: Output) -> Result<(), Failure> {
    let mut printer = Printer::new(output);
    let stores = Stores::open(args.node.data_dir.as_deref(), Kept::Shares)?;
    refuse_contested(&stores, !args.what.is_empty())?;
    let mut pending = Vec::new();
    for (store, names) in stores.holders(&args.what)? {
        pending.extend(from_local_data(store, names, &mut printer).await?);
    }
    // A node opens its store itself.
    drop(stores);
    for store in pending {
        for file in &store.files {
            output.say(format_args!(
                "{} cannot be restored from local data: looking for peers who have it",
                one_line(file)
            ));
        }
        for shown in from_peers(store, args, &mut printer, output).await? {
            printer.print(&shown);
        }
    }
    printer.finish()
}

/// Fails if a file to be repaired is in different shares of two stores. Each store would restore
/// its own version, and one of them may have been shared when the file was already corrupt.
fn refuse_contested(stores: &Stores, is_named: bool) -> Result<(), Failure> {
    for (store, names) in stores.contested()? {
        let shares = verify::in_store(store, names, None)?;
        let mut files = shares.iter().flat_map(|share| &share.damaged);
        if let Some(file) = files.find(|file| is_named || file.is_lost()) {
            let why = format!(
                "{} is in different shares of two processes, which cannot compare versions: end \
                 the running `share` commands and the node, then repair again",
                one_line(&file.path)
            );
            return Err(Failure::new(Code::Failed, "repair", why));
        }
    }
    Ok(())
}

async fn from_local_data(
    store: &Opened,
    names: Vec<Name>,
    printer: &mut Printer,
) -> Result<Option<Pending>, Failure> {
    let (home, rest) = match store {
        Opened::Nothing => return Ok(None),
        Opened::Store(store) => {
            let rest = mend(store, None, names.clone(), &mut |it| printer.print(&it)).await?;
            (store.dir(), rest)
        }
        Opened::Used(home) => (home.as_path(), ask(home, names.clone(), None, printer)?),
    };
    let files = rest.iter().filter(|shown| shown.needs_peers());
    let files: Vec<_> = files.map(|shown| shown.path.clone()).collect();
    if files.is_empty() {
        rest.iter().for_each(|shown| printer.print(shown));
        return Ok(None);
    }
    Ok(Some(Pending {
        home: home.to_owned(),
        is_used: matches!(store, Opened::Used(_)),
        names,
        files,
    }))
}

/// Prints what is repaired, and returns the rest.
async fn from_peers(
    store: Pending,
    args: &RepairArgs,
    printer: &mut Printer,
    output: Output,
) -> Result<Vec<Shown>, Failure> {
    let patience = Duration::from_secs(args.patience);
    if store.is_used {
        return ask(&store.home, store.names, Some(patience), printer);
    }
    let home = Home::at(Some(&store.home))?;
    let node = &running::start_patient(&args.node, &home, patience, output).await?;
    let mending = async {
        node.joined().await;
        let (peers, mut print) = (Some(Peers { node, patience }), |it| printer.print(&it));
        mend(node.store(), peers, store.names, &mut print).await
    };
    running::until_done(node, mending, output).await
}

/// Has the process in `home` do one pass. Prints what it has changed, and returns the rest.
fn ask(
    home: &Path,
    names: Vec<Name>,
    patience: Option<Duration>,
    printer: &mut Printer,
) -> Result<Vec<Shown>, Failure> {
    let mut all: Vec<Shown> = asked(home, &Request::Repair(names, patience))?;
    for shown in all.extract_if(.., |shown| shown.is_change()) {
        printer.print(&shown);
    }
    Ok(all)
}
