//! Verification: reads what the stores hold, and reports what no longer matches its CID.

use std::ops::ControlFlow;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use peerglass_store::disk::{Root, RootKind};
use peerglass_store::export::{ExportError, resolve};
use peerglass_store::parity::{self, Damaged, Report};
use peerglass_store::{DiskStore, parse_cid};
use serde::{Deserialize, Serialize};

use crate::clock::unix_seconds;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::last_check::LastCheck;
use crate::raw_path::RawPath;
use crate::report::{Emit, Reporter, Stage};
use crate::requests::Request;
use crate::stores::remove::Collection;
use crate::stores::{Store, Stores, resolved};
use crate::text::name;

/// The result of verifying one share or copy.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Verified {
    /// The CID of the content.
    pub cid: String,
    /// The path, or the name of a copy.
    pub path: String,
    /// Whether all content matches the CID.
    pub whole: bool,
    /// Bytes read.
    pub bytes: u64,
    /// The number of files read.
    pub files: u64,
    /// The files that do not match.
    pub damaged: Vec<DamagedFile>,
    /// The number of lost inner blocks of the DAG. The store has a second copy of each.
    pub lost_nodes: u64,
    /// The state of the parity, if there is any.
    pub parity: Option<ParityHealth>,
}

/// A file that no longer matches its CID.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct DamagedFile {
    /// The path of the damaged file.
    pub path: String,
    /// The CID of the original content.
    pub cid: String,
    /// The reason why the file does not match.
    pub damage: Damage,
    /// Bytes that differ or are missing.
    pub bytes: u64,
    /// The original size in bytes.
    pub size: u64,
    /// Whether it is a symbolic link or an empty directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub link_or_folder: bool,
}

/// The reason why a file does not match its CID.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Damage {
    /// The content changed but the modification time did not: silent corruption.
    Decayed,
    /// The file was modified.
    Changed,
    /// The file was moved or deleted.
    Gone,
    /// Blocks of a stored copy are lost.
    Copy,
    /// The file cannot be read.
    Refused,
}

/// The state of a share's parity.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct ParityHealth {
    /// Data blocks and parity blocks per group, as in `32+4`.
    pub code: String,
    /// The number of parity blocks.
    pub blocks: u64,
    /// The number of lost parity blocks.
    pub lost: u64,
}

/// Verifies `what`, or everything, in all stores, and emits each result. It blocks.
pub(crate) fn verify(
    dir: &DataDir,
    what: &[PathBuf],
    emit: Emit<'_, Verified>,
) -> Result<(), Error> {
    let mut outcome = Ok(());
    for (store, names) in Stores::open(dir, Collection::Shares)?.holders(what)? {
        if matches!(&store, Store::Served(dir) if dir.service.is_none()) {
            dir.reporter
                .info("a running peerglass is verifying its data: that takes a while");
        }
        match verify_in(&store, names, &dir.reporter) {
            Ok(found) => found.into_iter().try_for_each(&mut *emit)?,
            // The other stores are still read.
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome
}

/// Verifies `what`, or everything, in one store, directly or through its node.
pub(crate) fn verify_in(
    store: &Store,
    what: Vec<RawPath>,
    reporter: &Reporter,
) -> Result<Vec<Verified>, Error> {
    match store {
        Store::Missing => what.first().map_or(Ok(Vec::new()), |it| Err(unknown(it))),
        Store::Open(store) => verify_store(store, &what, reporter),
        Store::Served(dir) => dir.query(&Request::Verify(what)),
    }
}

/// Verifies `what`, or everything, in an open store. A full check is recorded.
pub(crate) fn verify_store(
    store: &DiskStore,
    what: &[RawPath],
    reporter: &Reporter,
) -> Result<Vec<Verified>, Error> {
    let targets = select(store, what)?;
    let total = targets.iter().map(|target| target.root.size).sum();
    let meter = reporter.meter(Stage::Reading, total);
    let verified = read_targets(store, &targets, &mut |bytes| {
        meter(bytes, total.max(bytes));
        reporter.check_cancelled()
    })?;
    if what.is_empty() {
        LastCheck::of(&verified).write(store.dir());
    }
    Ok(verified)
}

/// A root to verify or repair.
pub(crate) struct Target {
    pub(crate) root: Root,
    /// The path inside the root to which the operation is restricted. It starts with `root.path`.
    pub(crate) within: Option<PathBuf>,
    /// Whether the user has named it. The path of another file of its name does not count.
    pub(crate) is_named: bool,
}

impl Target {
    /// Returns whether the root is known to have no entry at the path `within` it.
    pub(crate) fn lacks_entry(&self, store: &DiskStore) -> bool {
        let subpath = self
            .within
            .as_ref()
            .and_then(|it| it.strip_prefix(&self.root.path).ok());
        subpath.and_then(Path::to_str).is_some_and(|it| {
            let found = resolve(store, &self.root.cid, &it.replace(MAIN_SEPARATOR, "/"));
            matches!(found, Err(ExportError::NoEntry { .. }))
        })
    }

    /// Returns the damaged files within the target.
    pub(crate) fn damaged<'a>(&'a self, report: &'a Report) -> impl Iterator<Item = &'a Damaged> {
        let damaged = report.damaged.iter();
        damaged.filter(|file| {
            self.within
                .as_ref()
                .is_none_or(|path| file.path.starts_with(path))
        })
    }
}

/// Returns the targets with these paths, names or CIDs; all if there are none.
pub(crate) fn select(store: &DiskStore, what: &[RawPath]) -> Result<Vec<Target>, Error> {
    let roots = store
        .roots()
        .while_doing(|| "list what is kept".to_owned())?;
    let roots = roots
        .into_iter()
        .filter(|root| root.kind != RootKind::Downloading);
    let all: Vec<Root> = roots.collect();
    if what.is_empty() {
        let target = |root| Target {
            root,
            within: None,
            is_named: false,
        };
        return Ok(all.into_iter().map(target).collect());
    }
    let mut found = Vec::new();
    for name in what {
        let path = name.path();
        let cid = path.to_str().and_then(|text| parse_cid(text).ok());
        let location = resolved(&path);
        let below = |root: &Root| {
            let as_written = path.strip_prefix(&root.path);
            let below = as_written.or_else(|_| location.strip_prefix(resolved(&root.path)));
            below.ok().filter(|_| !root.path.as_os_str().is_empty())
        };
        let is_at = |root: &Root| below(root).is_some();
        let has_name = |root: &Root| path.file_name() == Some(root.name.as_ref());
        let matchers: [&dyn Fn(&Root) -> bool; 3] =
            [&|root: &Root| Some(root.cid) == cid, &is_at, &has_name];
        let matched = matchers.iter().find_map(|matches| {
            let some: Vec<&Root> = all.iter().filter(|root| matches(root)).collect();
            (!some.is_empty()).then_some(some)
        });
        for root in matched.ok_or_else(|| unknown(name))? {
            // The name may be that of a file in a shared directory.
            let within = below(root).filter(|below| !below.as_os_str().is_empty());
            found.push(Target {
                root: root.clone(),
                within: within.map(|below| root.path.join(below)),
                is_named: Some(root.cid) == cid
                    || is_at(root)
                    || !path.exists()
                    || path.is_dir() && !root.path.is_file(),
            });
        }
    }
    Ok(found)
}

fn unknown(what: &RawPath) -> Error {
    let doing = format!("look at {}", name(&what.path()));
    let why = "it is not kept here: `peerglass list` shows what is";
    Error::new(Code::NotFound, doing, why)
}

/// Verifies `targets`. `progress` receives the bytes read so far, and can cancel.
pub(crate) fn read_targets(
    store: &DiskStore,
    targets: &[Target],
    progress: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<Vec<Verified>, Error> {
    let mut all = Vec::new();
    let mut before = 0;
    for target in targets {
        let report = store.verify(&target.root, &mut |bytes| progress(before + bytes));
        let report = report.while_doing(|| format!("read {}", name(&target.root.path)))?;
        before += report.bytes;
        all.push(Verified::of(target, &report));
    }
    Ok(all)
}

impl Verified {
    fn of(target: &Target, report: &Report) -> Self {
        let damaged: Vec<DamagedFile> = target.damaged(report).map(DamagedFile::of).collect();
        let location = match target.root.path.as_os_str().is_empty() {
            true => Path::new(&target.root.name),
            false => &target.root.path,
        };
        Self {
            cid: target.root.cid.to_string(),
            path: location.display().to_string(),
            whole: report.is_whole() || (target.within.is_some() && damaged.is_empty()),
            bytes: report.bytes,
            files: report.files,
            damaged,
            lost_nodes: report.lost_nodes,
            parity: report.spare.map(|spare| ParityHealth {
                code: spare.code.to_string(),
                blocks: spare.blocks,
                lost: spare.lost,
            }),
        }
    }

    /// Returns whether data was lost. Files that were modified, moved or deleted do not count.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        let parity = self.parity.as_ref().is_some_and(|parity| parity.lost > 0);
        !self.whole
            && (self.damaged.iter().any(DamagedFile::is_lost) || self.lost_nodes > 0 || parity)
    }
}

impl DamagedFile {
    fn of(damaged: &Damaged) -> Self {
        Self {
            path: damaged.path.display().to_string(),
            cid: damaged.cid.to_string(),
            damage: match damaged.damage {
                parity::Damage::Decayed => Damage::Decayed,
                parity::Damage::Changed => Damage::Changed,
                parity::Damage::Gone => Damage::Gone,
                parity::Damage::Copy => Damage::Copy,
                parity::Damage::Refused => Damage::Refused,
            },
            bytes: damaged.bytes,
            size: damaged.size,
            link_or_folder: !damaged.is_file(),
        }
    }

    /// Returns whether data was lost, as opposed to modified, moved or deleted by the user.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        !matches!(self.damage, Damage::Changed | Damage::Gone)
    }
}

impl LastCheck {
    /// Summarizes a verification that has just ended.
    pub(crate) fn of(verified: &[Verified]) -> Self {
        let mut damaged = Vec::new();
        for share in verified.iter().filter(|share| share.is_damaged()) {
            let lost = share.damaged.iter().filter(|file| file.is_lost());
            let mut paths: Vec<String> = lost.map(|file| file.path.clone()).collect();
            if paths.is_empty() {
                paths.push(share.path.clone());
            }
            damaged.extend(paths);
        }
        Self {
            when: unix_seconds(),
            bytes: verified.iter().map(|share| share.bytes).sum(),
            files: verified.iter().map(|share| share.files).sum(),
            damaged,
        }
    }
}
