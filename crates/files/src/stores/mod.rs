//! The stores of a data directory.
//!
//! A `share` command that finds the data directory in use has its own store below it
//! ([`DataDir::nested`]). While the command runs, it is queried over its socket. After it has
//! ended, its store stays until the data directory is next opened, which a running daemon can delay
//! for weeks.
//!
//! All functions block.

pub(crate) mod entry;
mod holders;
pub(crate) mod remove;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use peerglass_store::disk::{Root, lost_blocks};
pub(crate) use peerglass_store::internal::resolved;
use peerglass_store::{Cid, DiskStore, OpenError, parse_cid};

use self::entry::{Entry, entries};
use self::remove::Collection;
use crate::data_dir::{DataDir, remove_leftovers};
use crate::error::{Code, Error, READING_STORE};
use crate::kept::running::Running;
use crate::piped::forget_piped;
use crate::raw_path::RawPath;
use crate::requests::Request;
use crate::requests::socket::HOW_TO_RESUME;
use crate::saved::Saved;
use crate::text::name;

/// Access to one store.
#[derive(Clone)]
#[allow(clippy::large_enum_variant, reason = "an operation holds one")]
pub(crate) enum Store {
    /// There is no store yet.
    Missing,
    /// No node runs, and the store is open.
    Open(DiskStore),
    /// A node has the store, and takes requests.
    Served(DataDir),
}

impl Store {
    pub(crate) fn open(dir: &DataDir) -> Result<Self, Error> {
        if dir.service.is_some() {
            return Ok(Self::Served(dir.clone()));
        }
        remove_leftovers(dir);
        if !dir.path().is_dir() {
            return Ok(Self::Missing);
        }
        match open_or_wait(dir) {
            Ok(store) => Ok(Self::Open(store)),
            Err(OpenError::InUse(_)) => Ok(Self::Served(dir.clone())),
            Err(error) => Err(Error::new(Code::Failed, READING_STORE, error)),
        }
    }

    fn open_nested(dir: DataDir) -> Option<Self> {
        if dir.is_served() {
            return Some(Self::Served(dir));
        }
        // If there is no index, a process is about to create one. A store that is in use without a
        // socket belongs to a command that shares nothing, such as `search`.
        let has_index = dir.path().join("index.redb").is_file();
        let store = has_index.then(|| DiskStore::open(dir.path()).ok());
        store.flatten().map(Self::Open)
    }

    fn list(&self) -> Result<Vec<Entry>, Error> {
        match self {
            Self::Missing => Ok(Vec::new()),
            Self::Open(store) => entries(store, &Saved::new(store.dir()), &Running::default()),
            Self::Served(dir) => dir.query(&Request::List),
        }
    }
}

/// The stores of a data directory, its own first.
pub(crate) struct Stores(Vec<Store>);

impl Stores {
    pub(crate) fn open(dir: &DataDir, collection: Collection) -> Result<Self, Error> {
        let mut stores = vec![Store::open(dir)?];
        if collection == Collection::Shares {
            stores.extend(dir.nested().into_iter().filter_map(Store::open_nested));
        }
        Ok(Self(stores))
    }

    /// Returns what the stores hold, and an error if one of them could not be asked.
    pub(crate) fn list(&self) -> (Vec<Entry>, Result<(), Error>) {
        let mut merged = Vec::<Entry>::new();
        let mut outcome = Ok(());
        for store in &self.0 {
            match store.list() {
                Ok(listed) if merged.is_empty() => merged = listed,
                Ok(listed) => listed.into_iter().for_each(|new| merge(&mut merged, new)),
                Err(failure) => outcome = outcome.and(Err(failure)),
            }
        }
        (merged, outcome)
    }
}

/// Adds `new` to `all`, merging it with the same share from another store.
fn merge(all: &mut Vec<Entry>, new: Entry) {
    let is_same = |old: &&mut Entry| (&old.cid, &old.path) == (&new.cid, &new.path);
    match all.iter_mut().find(is_same) {
        None => all.push(new),
        Some(old) if new.served && !old.served => {
            // Publications are recorded in one store only.
            let shown_to = [&old.shown_to[..], &new.shown_to].concat();
            *old = Entry { shown_to, ..new };
        }
        // Both are kept if their audiences differ.
        Some(old) if new.served && old.audience != new.audience => all.push(new),
        Some(old) => {
            old.shown_to.retain(|group| !new.shown_to.contains(group));
            old.shown_to.extend(new.shown_to);
        }
    }
}

/// Makes a path absolute, and leaves a CID as it is.
pub(crate) fn locate(what: &Path) -> RawPath {
    let is_cid = what.to_str().is_some_and(|text| parse_cid(text).is_ok());
    match is_cid && !what.exists() {
        true => RawPath::of(what),
        false => RawPath::absolute(what),
    }
}

/// Fails if `roots` have different CIDs: only the user can choose between them.
pub(crate) fn check_unambiguous<'a>(
    roots: impl Iterator<Item = &'a Root>,
    doing: impl FnOnce() -> String,
) -> Result<(), Error> {
    let mut all: Vec<(u64, Cid)> = roots.map(|root| (root.when, root.cid)).collect();
    all.sort_unstable_by_key(|(when, _)| std::cmp::Reverse(*when));
    let mut different = BTreeSet::new();
    all.retain(|(_, cid)| different.insert(*cid));
    if different.len() < 2 {
        return Ok(());
    }
    let cids: Vec<String> = all.iter().map(|(_, cid)| cid.to_string()).collect();
    let why = format!(
        "{} different things are kept under this name: say which by its CID. The newest first: {}",
        different.len(),
        cids.join(" ")
    );
    Err(Error::new(Code::Usage, doing(), why))
}

/// Opens a store. If a process without a socket has it open, waits for that short-lived command.
pub(crate) fn open_or_wait(dir: &DataDir) -> Result<DiskStore, OpenError> {
    /// The maximum wait.
    const MAX_WAIT: Duration = Duration::from_secs(60);
    /// The wait after which the user is warned.
    const WARN_AFTER: Duration = Duration::from_secs(2);
    let began = Instant::now();
    let mut has_warned = false;
    loop {
        let store = DiskStore::open(dir.path());
        let is_waited_for = matches!(&store, Err(OpenError::InUse(_)))
            && began.elapsed() < MAX_WAIT
            && !dir.is_served();
        if !is_waited_for {
            let store = store?;
            warn_of_lost_index(dir);
            // On a full disk this fails, and the command may be the one that frees space.
            let _ = forget_piped(&store);
            return Ok(store);
        }
        if began.elapsed() > WARN_AFTER && !has_warned {
            dir.reporter.warn(format_args!(
                "waiting for another peerglass that uses the data directory: if it is suspended, \
                 resume it with {HOW_TO_RESUME}"
            ));
            has_warned = true;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Warns if the index was lost, without which copies cannot be retrieved.
pub(crate) fn warn_of_lost_index(dir: &DataDir) {
    if let Some(place) = lost_blocks(dir.path()) {
        dir.reporter.warn(format_args!(
            "the index of the data directory was missing or empty, so nothing is known of what was \
             shared or stored. Blocks of copies are in {}: they are of use again once you put back \
             the index, and this folder as `blocks`. Delete it when you do not need them",
            name(&place)
        ));
    }
}

/// Returns whether one path is, or is inside, the other.
pub(crate) fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}
