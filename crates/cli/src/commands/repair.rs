//! `peerglass repair`: mend what is damaged, from parity first, then from peers.

mod blocks;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};
use peerglass_core::plain::one_line;
use peerglass_node::{Get, Node};
use peerglass_store::disk::{Root, RootKind};
use peerglass_store::parity::{Damage, Damaged, Mending, Report};
use peerglass_store::{Cid, DiskStore, ParityError};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::args::NodeArgs;
use crate::background::{self, Name, Request};
use crate::checking::{Last, unix_seconds};
use crate::commands::shares::{meant, open_patiently};
use crate::commands::verify::{Chosen, chosen};
use crate::failure::{Code, Failure, While};
use crate::output::{Output, count, name};
use crate::running::{self, Home, blocking};

#[derive(Clone, Debug, Args)]
pub(crate) struct RepairArgs {
    /// What: paths, names or CIDs of what is shared. Default: all that is kept, but for files that
    /// somebody has written to, moved or deleted since
    #[arg(value_name = "PATH|NAME|CID")]
    what: Vec<PathBuf>,
    /// Give up when nothing has arrived for so many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = value_parser!(u64).range(1..))]
    patience: u64,
    #[command(flatten)]
    node: NodeArgs,
}

const FROM_PEERS: &str = "not all can be made from what is here: looking for peers who have it";

/// Who is asked for what cannot be made here, and for how long in vain.
#[derive(Clone, Copy)]
pub(crate) struct Peers<'a> {
    pub(crate) node: &'a Node,
    pub(crate) patience: Duration,
}

/// What became of something damaged.
#[derive(Deserialize, Serialize)]
pub(crate) struct Shown {
    path: String,
    /// `mended`, `left` as it is, or `lost`.
    state: String,
    /// Where missing bytes came from: `parity`, which is also said of other copies here, or
    /// `peers`.
    from: Option<String>,
    /// Where the damaged file is now.
    kept: Option<String>,
    why: Option<String>,
    /// CIDs of shares that were made of the damaged file, and ended with its repair.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unshared: Vec<String>,
    /// Whether what is lost is not fetched from peers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    local: bool,
}

/// Runs the command.
pub(crate) async fn run(args: &RepairArgs, output: Output) -> Result<(), Failure> {
    let home = Home::of(&args.node)?;
    let names = || args.what.iter().map(|what| meant(what)).collect::<Vec<_>>();
    let doing = || "repair".to_owned();
    let patience = Duration::from_secs(args.patience);
    let ask = |patience| {
        let items = background::ask(home.path(), &Request::Repair(names(), patience))?;
        let shown = items.map(|items| items.into_iter().map(serde_json::from_value));
        let shown = shown.map(Iterator::collect::<Result<Vec<Shown>, _>>);
        shown.transpose().while_doing(doing)
    };
    if let Some(mut done) = ask(None)? {
        if done.iter().any(Shown::needs_peers) {
            output.say(FROM_PEERS);
            done.retain(|shown| shown.state == "mended");
            done.extend(ask(Some(patience))?.unwrap_or_default());
        }
        return tell(done, output);
    }
    if !home.path().is_dir() {
        return tell(Vec::new(), output);
    }
    let directory = home.path().to_owned();
    let store = blocking(move || open_patiently(&directory).while_doing(doing)).await?;
    let mut done = mend(&store, None, names()).await?;
    drop(store);
    if done.iter().any(Shown::needs_peers) {
        output.say(FROM_PEERS);
        let node = running::start_patient(&args.node, &home, patience, output).await?;
        let mending = async {
            node.joined().await;
            mend(
                node.store(),
                Some(Peers {
                    node: &node,
                    patience,
                }),
                names(),
            )
            .await
        };
        done.retain(|shown| shown.state == "mended");
        done.extend(running::until_done(&node, mending, output).await?);
    }
    tell(done, output)
}

/// Says what was done.
fn tell(all: Vec<Shown>, output: Output) -> Result<(), Failure> {
    if all.is_empty() {
        output.say("nothing is damaged");
    }
    for shown in &all {
        output.item(shown, shown.text())?;
    }
    match all.iter().filter(|shown| shown.state == "lost").count() {
        0 => Ok(()),
        lost => {
            let why = format!("{} could not be mended", count(lost as u64, "thing"));
            Err(Failure::new(Code::Failed, "repair all", why))
        }
    }
}

/// Mends what is kept under these names, or all; with `peers` also from them.
pub(crate) async fn mend(
    store: &DiskStore,
    peers: Option<Peers<'_>>,
    what: Vec<Name>,
) -> Result<Vec<Shown>, Failure> {
    let (is_named, at) = (!what.is_empty(), store.clone());
    let (mut all, mut whole) = (Vec::new(), Vec::new());
    let mut shares = blocking(move || chosen(&at, &what)).await?;
    // Of several versions of a file that all miss something, the last one is meant.
    shares.sort_by_key(|one| Reverse(one.root.when));
    let (mut files, mut reports) = (BTreeSet::new(), Vec::new());
    for one in shares {
        let (some, report) = mend_files(store, peers, one, is_named, &mut files).await?;
        if some.iter().any(|shown| shown.state == "mended") {
            whole.push(report.root.clone());
        }
        all.extend(some);
        reports.push(report);
    }
    // What one share could not repair, another may have.
    all.retain(|shown| shown.state == "mended" || !files.contains(Path::new(&shown.path)));
    let at = store.clone();
    let rest = move || {
        let ended = end_shares_of_damage(&at, &whole, &files)?;
        reports.retain(|report| !ended.iter().any(|(root, _)| *root == report.root));
        let blocks = reports
            .iter()
            .filter_map(|report| blocks::mend(&at, report));
        Ok::<_, Failure>((blocks.collect::<Vec<_>>(), ended))
    };
    let (blocks, ended) = blocking(rest).await?;
    for (root, file) in ended {
        if let Some(shown) = all.iter_mut().find(|shown| Path::new(&shown.path) == file) {
            shown.unshared.push(root.cid.to_string());
        }
    }
    all.extend(blocks);
    let mended = all.iter().filter(|shown| shown.state == "mended");
    Last::forget(store.dir(), mended.map(|shown| shown.path.as_str()));
    Ok(all)
}

/// Removes shares that were created from a file while it was corrupt: after the repair, their CIDs
/// do not match it. Returns each with such a file.
fn end_shares_of_damage(
    store: &DiskStore,
    whole: &[Root],
    files: &BTreeSet<PathBuf>,
) -> Result<Vec<(Root, PathBuf)>, Failure> {
    let doing = || "end the share of what was damaged".to_owned();
    let is_other = |root: &Root| {
        root.kind == RootKind::Shared
            && files.iter().any(|file| file.starts_with(&root.path))
            && !whole.iter().any(|mended| mended.cid == root.cid)
    };
    let mut ended = store.roots().while_doing(doing)?;
    ended.retain(is_other);
    let mut of_damage = Vec::new();
    for root in ended {
        let report = store.verify(&root, &mut peerglass_store::import::unwatched);
        let suspects = store.suspects(&root).while_doing(doing)?;
        // What its owner has changed or deleted since is no damage.
        let was_corrupt = |file: &Damaged| {
            let is_suspect = suspects.iter().any(|suspect| suspect.path == file.path);
            files.contains(&file.path) && (file.damage == Damage::Decayed || is_suspect)
        };
        let mut damaged = report.while_doing(doing)?.damaged.into_iter();
        of_damage.extend(damaged.find(was_corrupt).map(|file| (root, file.path)));
    }
    let ended = store.unshare_if(|root| of_damage.iter().any(|(ended, _)| ended == root));
    ended.while_doing(doing)?;
    Ok(of_damage)
}

/// Repairs the files of one share, and adds them to `files`. Also returns what was wrong before.
async fn mend_files(
    store: &DiskStore,
    peers: Option<Peers<'_>>,
    chosen: Chosen,
    is_named: bool,
    files: &mut BTreeSet<PathBuf>,
) -> Result<(Vec<Shown>, Report), Failure> {
    let (root, at) = (chosen.root.clone(), store.clone());
    let look = move || {
        let doing = || format!("read {}", name(&root.path));
        let report = at.verify(&root, &mut peerglass_store::import::unwatched);
        let mending = Mending::open(&at, &root.cid).while_doing(doing)?;
        let suspects = at.suspects(&root).while_doing(doing)?;
        Ok::<_, Failure>((report.while_doing(doing)?, Arc::new(mending), suspects))
    };
    let (report, mending, suspects) = blocking(look).await?;
    let damaged = chosen.damaged(&report).cloned();
    // To a share of the damage, or of another version, what was just mended looks damaged.
    let damaged: Vec<_> = damaged.filter(|file| !files.contains(&file.path)).collect();
    // Whoever names a folder does not mean each file that they have written in it.
    let is_meant = |file: &Damaged| {
        is_named && (file.path == chosen.root.path || chosen.within.as_ref() == Some(&file.path))
    };
    let mut all = Vec::new();
    for file in &damaged {
        let mended = match file.damage {
            // The store's own are mended together.
            Damage::Copy => continue,
            Damage::Refused => Err("it cannot be read: look at who owns it".to_owned()),
            _ if suspects.iter().any(|suspect| suspect.path == file.path) => {
                let why = "it looked damaged when this version was shared, so it is restored only \
                           from the earlier one";
                all.push(Shown::new(&file.path, "left", why));
                continue;
            }
            Damage::Changed if !is_meant(file) => {
                let why = "it was written to after it was shared. `peerglass repair` with its own path \
                           brings back what was shared, and keeps this beside it";
                all.push(Shown::new(&file.path, "left", why));
                continue;
            }
            // A disk that is not plugged in, or a file that its owner has moved or deleted.
            Damage::Gone if !is_named => {
                let why = "it is gone. `peerglass repair PATH` brings it back";
                all.push(Shown::new(&file.path, "left", why));
                continue;
            }
            _ => mend_file(store, peers, &chosen.root.cid, file, &mending).await,
        };
        if mended.is_ok() {
            files.insert(file.path.clone());
        }
        all.push(match mended {
            Ok((from, kept)) => Shown {
                from: Some(from.to_owned()),
                kept: kept.map(|kept| kept.display().to_string()),
                why: None,
                ..Shown::new(&file.path, "mended", "")
            },
            Err(why) => Shown::new(&file.path, "lost", &why),
        });
    }
    Ok((all, report))
}

/// Mends one file. Where the missing bytes came from, and where the damaged file is now; or why
/// not.
async fn mend_file(
    store: &DiskStore,
    peers: Option<Peers<'_>>,
    root: &Cid,
    damaged: &Damaged,
    mending: &Arc<Mending>,
) -> Result<(&'static str, Option<PathBuf>), String> {
    let (at, file, mending) = (store.clone(), damaged.clone(), Arc::clone(mending));
    let mended = blocking(move || Ok(at.mend_file(&mending, &file, unix_seconds()))).await;
    let why = match mended.map_err(|failure| failure.in_one_line())? {
        Ok(kept) => return Ok(("parity", kept)),
        Err(why) => why,
    };
    let is_lost = !matches!(
        why,
        ParityError::Storage(_) | ParityError::Download(_) | ParityError::Import(_)
    );
    let fetched = match peers.filter(|_| is_lost) {
        Some(peers) => {
            let fetched = fetch(peers, root, damaged).await;
            fetched.map_err(|peers| format!("{why}. From peers: {peers}"))
        }
        None => Err(why.to_string()),
    };
    let (at, file) = (store.clone(), damaged.clone());
    if let Err(why) = fetched {
        // What was begun is of no use alone.
        let _ = blocking(move || Ok(at.give_up_copy(&file))).await;
        return Err(why);
    }
    let placed = blocking(move || {
        at.take_place(&file)
            .while_doing(|| "put it back".to_owned())
    });
    let kept = placed.await.map_err(|failure| failure.in_one_line())?;
    Ok(("peers", kept))
}

/// Fetches what the copy beside a damaged file lacks, and nothing else.
async fn fetch(
    Peers { node, patience }: Peers<'_>,
    root: &Cid,
    damaged: &Damaged,
) -> Result<(), String> {
    // Peers are found by the whole share, and asked only if they know it already.
    let node = node.within(*root);
    let get = Get::new(damaged.cid, damaged.copy_path());
    // A node in the background has a patience of its own. One that was started for this says more
    // of why it gives up, and has a second for that.
    let (came, mut is_whole) = watch::channel(false);
    let silence = async {
        let limit = patience.saturating_add(Duration::from_secs(1));
        while timeout(limit, is_whole.changed()).await.is_ok() || *is_whole.borrow() {}
    };
    let fetching = node.get(get, |far| {
        came.send_replace(far.download.bytes == far.download.total);
    });
    tokio::select! {
        fetched = fetching => fetched.map(drop).map_err(|why| why.to_string()),
        () = silence => Err(format!("nobody gave any of it for {} s (--patience)", patience.as_secs())),
    }
}

impl Shown {
    fn new(path: &Path, state: &str, why: &str) -> Self {
        Self {
            path: path.display().to_string(),
            state: state.to_owned(),
            from: None,
            kept: None,
            why: Some(why.to_owned()),
            unshared: Vec::new(),
            local: false,
        }
    }

    fn needs_peers(&self) -> bool {
        self.state == "lost" && !self.local
    }

    fn text(&self) -> String {
        let path = one_line(&self.path);
        let why = self
            .why
            .as_deref()
            .map(|why| format!(": {}", one_line(why)));
        let why = why.unwrap_or_default();
        let mut kept = match &self.kept {
            Some(kept) => format!("\n  what was there is kept as {}", one_line(kept)),
            None => String::new(),
        };
        for cid in &self.unshared {
            kept.push_str(&format!(
                "\n  the share {cid} held the damaged file and has ended: share again to offer the \
                 files as they are"
            ));
        }
        match (self.state.as_str(), self.from.as_deref()) {
            ("mended", Some("peers")) => format!("mended with the help of peers: {path}{kept}"),
            ("mended", _) => format!("mended: {path}{why}{kept}"),
            ("left", _) => format!("left as it is: {path}{why}"),
            _ => format!("not mended: {path}{why}"),
        }
    }
}
