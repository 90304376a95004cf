//! `peerglass list` and `peerglass unshare`: what is remembered of shares, and forgetting it.
//!
//! Where another peerglass uses the data directory, that one is asked ([`crate::background`]).

mod everywhere;
mod holders;
mod others;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peerglass_core::plain::one_line;
use peerglass_node::Node;
use peerglass_store::disk::{Audience, Root, RootKind, lost_blocks};
use peerglass_store::{Cid, DiskStore, OpenError, StorageError, export, parse_cid};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::background::{self, Name, Request};
use crate::checking::Last;
use crate::commands::nearby::Offered;
use crate::commands::piped;
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::{Output, name, warn};
use crate::running::Home;
pub(crate) use everywhere::{Stores, forget};
pub(crate) use others::reconcile;

/// What is known of a share.
#[derive(Deserialize, Serialize)]
pub(crate) struct Shown {
    cid: String,
    path: String,
    bytes: u64,
    /// `shared`, `downloaded`, `copied` or, for a download that is not complete, `unfinished`.
    kind: Cow<'static, str>,
    /// Whether others can get it at this moment.
    #[serde(default)]
    served: bool,
    /// Who may have it: `everybody` who knows its name, `invited` people, or `nobody` else.
    #[serde(default)]
    audience: Cow<'static, str>,
    /// Who is shown that it is there: the `network`, `followers`, or `strangers` who search.
    #[serde(default)]
    shown_to: Vec<Cow<'static, str>>,
    /// Why it cannot be served whole.
    problem: Option<String>,
}

impl Shown {
    fn of(root: &Root, problem: Option<String>) -> Self {
        let kind = match root.kind {
            RootKind::Shared => "shared",
            RootKind::Downloaded => "downloaded",
            RootKind::Pinned => COPIED,
            RootKind::Downloading => UNFINISHED,
        };
        Self {
            cid: root.cid.to_string(),
            // A copy has a name only.
            path: match root.path.as_os_str().is_empty() {
                true => root.name.clone(),
                false => root.path.display().to_string(),
            },
            bytes: root.size,
            kind: kind.into(),
            served: false,
            audience: match root.audience {
                Audience::Everybody => EVERYBODY.into(),
                Audience::Group(_) => INVITED.into(),
                Audience::Nobody => NOBODY.into(),
            },
            shown_to: Vec::new(),
            problem,
        }
    }
}

impl Shown {
    /// Notes whether `node` gives it to others, and whether everybody around is told of it.
    pub(crate) fn look_who_gives(&mut self, node: &Node, offered: &Offered) {
        let Ok(cid) = parse_cid(&self.cid) else {
            return;
        };
        self.served = node.gives(&cid) && self.kind != UNFINISHED;
        if offered.has(&cid) {
            self.shown_to.push(NETWORK.into());
        }
    }

    /// What it means that it is forgotten.
    fn what_ended(&self) -> &'static str {
        match &*self.kind {
            COPIED => "the copy is let go",
            UNFINISHED => "given up, and what had arrived is removed",
            _ => "no longer shared",
        }
    }

    /// Whether `peerglass node` would give it to others.
    fn waits(&self) -> bool {
        !self.served && self.kind != UNFINISHED && self.audience == EVERYBODY
    }
}

const DAMAGED: &str = "the disk has damaged it: `peerglass repair` mends it";
const COPIED: &str = "copied";
const UNFINISHED: &str = "unfinished";
const NETWORK: &str = "network";
const FOLLOWERS: &str = "followers";
const STRANGERS: &str = "strangers";
const EVERYBODY: &str = "everybody";
const INVITED: &str = "invited";
const NOBODY: &str = "nobody";

/// Runs `peerglass list`.
pub(crate) fn list(data_dir: Option<&Path>, output: Output) -> Result<(), Failure> {
    let (shares, outcome) = Stores::open(data_dir, Kept::Shares)?.list();
    if shares.is_empty() && outcome.is_ok() {
        output.say("nothing is shared");
    }
    let is_any_served = shares.iter().any(|shown| shown.served);
    for shown in &shares {
        let mut text = format!("{}  {}", shown.cid, one_line(&shown.path));
        if shown.kind == UNFINISHED {
            text.push_str("\n  not complete: fetch it again to go on");
        } else if shown.audience == NOBODY {
            text.push_str("\n  a copy of yours: nobody else gets it");
        } else if shown.audience == INVITED && !shown.served {
            text.push_str("\n  for a closed group: `peerglass node --invited FILE` serves it");
        } else if shown.audience == INVITED {
            text.push_str("\n  served to a closed group (--invited)");
        } else if is_any_served && !shown.served {
            text.push_str("\n  nobody gets it now: share it again");
        }
        for (who, says) in [
            (NETWORK, "everybody on this network sees it (--listed)"),
            (FOLLOWERS, "those who follow you see it (--publish)"),
            (STRANGERS, "strangers find it by its name (--findable)"),
        ] {
            if shown.shown_to.iter().any(|seen_by| seen_by == who) {
                text.push_str("\n  ");
                text.push_str(says);
            }
        }
        if let Some(problem) = &shown.problem {
            text.push_str("\n  ");
            text.push_str(problem);
        }
        output.item(shown, text)?;
    }
    if !is_any_served && shares.iter().any(Shown::waits) && outcome.is_ok() {
        output.say("nobody gets any of this now: `peerglass node` serves it again");
    }
    outcome
}

/// Returns the paths of the shares that `node` serves.
#[cfg(unix)]
pub(crate) fn served_paths(node: &Node) -> Result<Vec<String>, Failure> {
    let roots = node.store().roots().while_doing(|| LOOKING.to_owned())?;
    let is_served = |root: &&Root| {
        matches!(root.kind, RootKind::Shared | RootKind::Downloaded) && node.gives(&root.cid)
    };
    let served = roots.iter().filter(is_served);
    Ok(served.map(|root| root.path.display().to_string()).collect())
}

/// Says that a node which was started for something new gives away nothing else.
pub(crate) fn tell_what_waits(home: &Path, output: Output) -> Result<(), Failure> {
    let waiting = asked::<Shown>(home, &Request::List)?;
    let waiting = waiting.iter().filter(|shown| shown.waits()).count();
    if waiting > 0 {
        output.say(format_args!(
            "earlier shares are not served with it ({waiting}): `peerglass list` names them; share \
             again what others are to have"
        ));
    }
    Ok(())
}

/// The CIDs of all copies that are kept.
pub(crate) fn copies(data_dir: Option<&Path>) -> Result<Vec<Name>, Failure> {
    let (kept, outcome) = Stores::open(data_dir, Kept::Copies)?.list();
    outcome?;
    let copies = kept.into_iter().filter(|shown| shown.kind == COPIED);
    Ok(copies
        .map(|shown| Name::of(Path::new(&shown.cid)))
        .collect())
}

/// All that is noted in a store, with what is wrong with it.
pub(crate) fn all(store: &DiskStore) -> Result<Vec<Shown>, Failure> {
    let doing = || "list what is shared".to_owned();
    let roots = store.roots().while_doing(doing)?;
    let published = store.published().while_doing(doing)?;
    let names = published
        .as_ref()
        .map(|all| export::list(store, &all.folder));
    // What cannot be read is told by whoever publishes it again.
    let names = names.and_then(Result::ok).unwrap_or_default();
    let shown_to = |root: &Root| {
        let to_followers = names.iter().any(|entry| entry.cid == root.cid);
        let findable = published.iter().flat_map(|all| &all.findable);
        let to_strangers = findable.into_iter().any(|cid| *cid == root.cid);
        let seen_by = [(to_followers, FOLLOWERS), (to_strangers, STRANGERS)];
        let seen_by = seen_by.into_iter().filter(|(is_so, _)| *is_so);
        seen_by.map(|(_, who)| who.into()).collect()
    };
    let checked = Last::read(store.dir());
    let is_damaged = |root: &Root| {
        let checked = checked.as_ref();
        checked.is_some_and(|last| last.finds_damage_in(&root.path))
    };
    let shown = |root: &Root| {
        let problem = match root.kind {
            RootKind::Downloading => None,
            RootKind::Pinned => store.problem(&root.cid),
            _ => store.problem_for_others(&root.cid),
        };
        let problem = problem.map(|problem| problem.to_string());
        Shown {
            shown_to: shown_to(root),
            ..Shown::of(
                root,
                problem.or_else(|| is_damaged(root).then(|| DAMAGED.to_owned())),
            )
        }
    };
    Ok(roots.iter().map(shown).collect())
}

/// A path as seen from here, or a CID.
pub(crate) fn meant(what: &Path) -> Name {
    let is_cid = what.to_str().is_some_and(|text| parse_cid(text).is_ok());
    match is_cid && !what.exists() {
        true => Name::of(what),
        false => Name::here(what),
    }
}

/// What a name is looked for among: copies are never let go by ending a share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kept {
    Shares,
    Copies,
}

impl Kept {
    fn request(self, what: Name) -> Request {
        match self {
            Kept::Shares => Request::Unshare(what),
            Kept::Copies => Request::Discard(what),
        }
    }

    /// Forgets what has this path, name or CID.
    pub(crate) fn forget(
        self,
        store: Option<&DiskStore>,
        what: &Path,
    ) -> Result<Vec<Shown>, Failure> {
        let doing = || match self {
            Kept::Shares => format!("unshare {}", name(what)),
            Kept::Copies => format!("discard {}", name(what)),
        };
        let copies = match store {
            Some(store) => copies_called(store, what).while_doing(doing)?,
            None => Vec::new(),
        };
        let gone = match (self, store) {
            (_, None) => Vec::new(),
            (Kept::Shares, Some(store)) => end_share(store, what, &doing())?,
            (Kept::Copies, Some(store)) => {
                only_one(copies.iter(), doing)?;
                store
                    .unshare_if(|root| copies.contains(root))
                    .while_doing(doing)?
            }
        };
        if gone.is_empty() {
            let why = match (self, copies.first()) {
                (Kept::Shares, Some(copy)) => {
                    let discard = Hint::new("discard").arg(copy.cid.to_string());
                    format!(
                        "it is not shared. There is a copy of that name: `{discard}` lets it go"
                    )
                }
                (Kept::Shares, None) => "it is not shared: `peerglass list` shows what is".into(),
                (Kept::Copies, _) => {
                    "there is no such copy: `peerglass list` shows what is kept".into()
                }
            };
            return Err(Failure::new(Code::NotFound, doing(), why));
        }
        Ok(gone.iter().map(|root| Shown::of(root, None)).collect())
    }
}

/// The CIDs of shares.
pub(crate) fn cids(shares: &[Shown]) -> impl Iterator<Item = Cid> {
    shares.iter().filter_map(|shown| parse_cid(&shown.cid).ok())
}

/// The copies with this name or CID.
fn copies_called(store: &DiskStore, what: &Path) -> Result<Vec<Root>, StorageError> {
    let cid = what.to_str().and_then(|text| parse_cid(text).ok());
    let name = what.file_name().unwrap_or_default().to_string_lossy();
    let is_called = |root: &Root| match cid {
        Some(cid) => root.cid == cid,
        None => root.name == name,
    };
    let mut copies = store.roots()?;
    copies.retain(|root| root.kind == RootKind::Pinned && is_called(root));
    Ok(copies)
}

/// Ends what is shared or fetched at the path, or else what has the CID.
fn end_share(store: &DiskStore, what: &Path, doing: &str) -> Result<Vec<Root>, Failure> {
    let doing = || doing.to_owned();
    let gone = store.unshare_path(what).while_doing(doing)?;
    for root in &gone {
        store.give_up_copies(&root.path).while_doing(doing)?;
    }
    if !gone.is_empty() {
        return Ok(gone);
    }
    let place = std::path::absolute(what).unwrap_or_else(|_| what.to_owned());
    let begun = store.give_up(|root| root.path == place);
    let gone = begun.while_doing(doing)?;
    let cid = what.to_str().and_then(|text| parse_cid(text).ok());
    let Some(cid) = cid.filter(|_| gone.is_empty()) else {
        return Ok(gone);
    };
    let is_share = |root: &Root| root.cid == cid && root.kind != RootKind::Pinned;
    let gone = store.unshare_if(is_share).while_doing(doing)?;
    match gone.is_empty() {
        true => store.give_up(is_share).while_doing(doing),
        false => Ok(gone),
    }
}

/// Makes sure that a name means one content only: the user knows which, and nobody else.
pub(crate) fn only_one<'a>(
    roots: impl Iterator<Item = &'a Root>,
    doing: impl FnOnce() -> String,
) -> Result<(), Failure> {
    let mut all: Vec<(u64, Cid)> = roots.map(|root| (root.when, root.cid)).collect();
    let different: BTreeSet<Cid> = all.iter().map(|(_, cid)| *cid).collect();
    if different.len() < 2 {
        return Ok(());
    }
    all.sort_unstable_by_key(|(when, _)| std::cmp::Reverse(*when));
    let cids: Vec<String> = all.iter().map(|(_, cid)| cid.to_string()).collect();
    let why = format!(
        "{} different things are kept under this name: say which by its CID. The newest first: {}",
        different.len(),
        cids.join(" ")
    );
    Err(Failure::new(Code::Usage, doing(), why))
}

/// What there is of a data directory.
pub(crate) enum Opened {
    Nothing,
    Store(DiskStore),
    /// Another peerglass uses it.
    Used(PathBuf),
}

impl Opened {
    fn list(&self) -> Result<Vec<Shown>, Failure> {
        match self {
            Opened::Nothing => Ok(Vec::new()),
            Opened::Store(store) => all(store),
            Opened::Used(home) => asked(home, &Request::List),
        }
    }
}

pub(crate) fn open(data_dir: Option<&Path>) -> Result<Opened, Failure> {
    let home = Home::at(data_dir)?;
    piped::remove_leftovers(&home);
    if !home.path().is_dir() {
        return Ok(Opened::Nothing);
    }
    match open_patiently(home.path()) {
        Ok(store) => Ok(Opened::Store(store)),
        Err(OpenError::InUse(_)) => Ok(Opened::Used(home.path().to_owned())),
        Err(error) => Err(Failure::new(Code::Failed, LOOKING, error)),
    }
}

/// Opens a store. Another command that uses it and can be asked nothing will soon be done.
pub(crate) fn open_patiently(home: &Path) -> Result<DiskStore, OpenError> {
    /// For longer it is better to say so than to wait.
    const PATIENCE: Duration = Duration::from_secs(if cfg!(unix) { 60 } else { 0 });
    /// Nobody has to know of less.
    const SOON: Duration = Duration::from_secs(2);
    let (began, mut is_told) = (Instant::now(), false);
    loop {
        let store = DiskStore::open(home);
        let is_waited_for = matches!(&store, Err(OpenError::InUse(_)))
            && began.elapsed() < PATIENCE
            && !background::is_there(home);
        if !is_waited_for {
            let store = store?;
            tell_what_is_lost(&store);
            // On a full disk this fails, and the command may be the one that makes room.
            let _ = piped::forget_leftovers(&store);
            return Ok(store);
        }
        if began.elapsed() > SOON && !is_told {
            warn(
                "waiting for another peerglass that uses the data directory: if it is suspended, \
                 resume it with `fg` in its terminal",
            );
            is_told = true;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Copies cannot be given back without the index that knew them.
fn tell_what_is_lost(store: &DiskStore) {
    if let Some(place) = lost_blocks(store.dir()) {
        warn(format_args!(
            "the index of the data directory was missing or empty, so nothing is known of what was \
             shared or stored. Blocks of copies are in {}: they are of use again once you put back \
             the index, and this folder as `blocks`. Delete it when you do not need them",
            name(&place)
        ));
    }
}

const LOOKING: &str = "look at what is shared";

/// What the one says who uses the directory.
pub(crate) fn asked<T: DeserializeOwned>(
    home: &Path,
    request: &Request,
) -> Result<Vec<T>, Failure> {
    let Some(items) = background::ask(home, request)? else {
        let why = format!(
            "the data directory {} is in use by another peerglass that does not answer: wait until \
             it is done, or stop it",
            name(home)
        );
        return Err(Failure::new(Code::Failed, LOOKING, why));
    };
    let shown = items.into_iter().map(serde_json::from_value);
    shown
        .collect::<Result<_, _>>()
        .while_doing(|| LOOKING.to_owned())
}
