//! `list` and `unshare` over every store of a data directory.
//!
//! A `share` that finds the data directory in use has a store of its own below it
//! ([`Home::beside`]). While it runs it is asked over its socket. After it has ended, its store
//! stays until the data directory is next opened, which a running daemon can put off for weeks.

use std::path::{Path, PathBuf};

use peerglass_core::plain::one_line;
use peerglass_store::DiskStore;

use super::{COPIED, Kept, Opened, Shown, UNFINISHED, asked, meant, open};
use crate::args::UnshareArgs;
use crate::background;
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::{Output, name};
use crate::running::Home;

/// The stores of a data directory, its own first.
pub(crate) struct Stores(pub(super) Vec<Opened>);

impl Stores {
    pub(crate) fn open(data_dir: Option<&Path>, kept: Kept) -> Result<Self, Failure> {
        let mut stores = vec![open(data_dir)?];
        if kept == Kept::Shares {
            let beside = Home::at(data_dir)?.beside();
            stores.extend(beside.into_iter().filter_map(open_beside));
        }
        Ok(Self(stores))
    }

    /// Returns what the stores hold, and an error if one of them could not be asked.
    pub(super) fn list(&self) -> (Vec<Shown>, Result<(), Failure>) {
        let (mut merged, mut outcome) = (Vec::<Shown>::new(), Ok(()));
        for store in &self.0 {
            match store.list() {
                Ok(listed) if merged.is_empty() => merged = listed,
                Ok(listed) => listed.into_iter().for_each(|new| merge(&mut merged, new)),
                Err(failure) => outcome = outcome.and(Err(failure)),
            }
        }
        (merged, outcome)
    }

    /// Removes `what` from every store. Returns what was removed, and an error if a store could not
    /// be asked or none had it.
    fn forget(&self, kept: Kept, what: &Path) -> (Vec<Shown>, Result<(), Failure>) {
        let (mut gone, mut outcome, mut not_found) = (Vec::new(), Ok(()), Ok(()));
        for store in &self.0 {
            let removed = match store {
                Opened::Nothing => kept.forget(None, what),
                Opened::Store(store) => kept.forget(Some(store), what),
                Opened::Used(home) => asked(home, &kept.request(meant(what))),
            };
            match removed {
                Ok(removed) => removed.into_iter().for_each(|new| merge(&mut gone, new)),
                Err(failure) if failure.is_not_found() => not_found = not_found.and(Err(failure)),
                Err(failure) => outcome = outcome.and(Err(failure)),
            }
        }
        if gone.is_empty() {
            outcome = outcome.and(not_found);
        }
        (gone, outcome)
    }

    /// Returns the path of a share through which `what`, or the content of `gone`, is available.
    fn covering(&self, what: &Path, gone: &[Shown]) -> Option<String> {
        let place = what.canonicalize().ok();
        let covers = |share: &Shown| {
            let folder = Path::new(&share.path).canonicalize().ok();
            let both = place.as_ref().zip(folder);
            both.is_some_and(|(place, folder)| place.starts_with(folder))
                || gone.iter().any(|gone| gone.cid == share.cid)
        };
        let mut shares = self.list().0.into_iter();
        let is_share = |shown: &Shown| ![COPIED, UNFINISHED].contains(&&*shown.kind);
        let found = shares.find(|share| is_share(share) && covers(share));
        found.map(|share| share.path)
    }

    /// Removes the blocks that no share or copy needs. A running process does that itself.
    fn collect(&self) -> Result<(), Failure> {
        for store in &self.0 {
            if let Opened::Store(store) = store {
                let collected = store.collect();
                collected.while_doing(|| "remove what was noted of it".to_owned())?;
            }
        }
        Ok(())
    }
}

fn open_beside(home: PathBuf) -> Option<Opened> {
    if background::is_there(&home) {
        return Some(Opened::Used(home));
    }
    // Without an index a process is about to make one. A store that is in use by a process without
    // a socket is that of a command which shares nothing, such as `search`.
    let has_index = home.join("index.redb").is_file();
    let store = has_index.then(|| DiskStore::open(&home).ok());
    store.flatten().map(Opened::Store)
}

/// Adds `new`, as one entry with the same share of another store.
fn merge(all: &mut Vec<Shown>, new: Shown) {
    let is_same = |old: &&mut Shown| (&old.cid, &old.path) == (&new.cid, &new.path);
    match all.iter_mut().find(is_same) {
        None => all.push(new),
        Some(old) if new.served && !old.served => {
            // What is published is noted in one store only.
            let shown_to = [&old.shown_to[..], &new.shown_to].concat();
            *old = Shown { shown_to, ..new };
        }
        // Both are shown if they differ in who gets it.
        Some(old) if new.served && old.audience != new.audience => all.push(new),
        Some(old) => {
            old.shown_to.retain(|who| !new.shown_to.contains(who));
            old.shown_to.extend(new.shown_to);
        }
    }
}

/// Runs `peerglass unshare` and `discard`.
pub(crate) fn forget(args: &UnshareArgs, kept: Kept, output: Output) -> Result<(), Failure> {
    let stores = Stores::open(args.data.data_dir.as_deref(), kept)?;
    let mut each = args.what.iter();
    let forgotten = each.try_for_each(|what| forget_one(&stores, kept, what, output));
    // Also of those before one that is not shared.
    stores.collect()?;
    forgotten
}

fn forget_one(stores: &Stores, kept: Kept, what: &Path, output: Output) -> Result<(), Failure> {
    let (gone, outcome) = stores.forget(kept, what);
    for shown in &gone {
        let (ended, path) = (shown.what_ended(), one_line(&shown.path));
        output.result(shown, format_args!("{ended}: {}  {path}", shown.cid))?;
    }
    let has_failed = outcome.as_ref().is_err_and(|why| !why.is_not_found());
    if kept == Kept::Copies || has_failed {
        return outcome;
    }
    let Some(share) = stores.covering(what, &gone) else {
        return outcome;
    };
    let (what, unshare) = (name(what), Hint::new("unshare").arg(&share));
    let why = format!(
        "the share {} has it: `{unshare}` ends that",
        one_line(&share)
    );
    if gone.is_empty() {
        let doing = format!("unshare {what} alone");
        return Err(Failure::new(Code::NotFound, doing, why));
    }
    output.warn(format_args!("{what} is still available, because {why}"));
    Ok(())
}
