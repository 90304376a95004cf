//! The steps before and after a download that depend on what its target already holds.
//!
//! | | before | after |
//! |---|---|---|
//! | any fetch | offers the blocks of the target to the download | records what was delivered |
//! | with patterns | selects the entries | |
//! | an update | plans it, and points the download at the staging directory | applies it |
//!
//! The *record* of a target lists what earlier fetches delivered there. *Spare* blocks are those
//! that the target's existing files already contain.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use peerglass_node::internal::{Arrival, Available, NodeExt, Shortfall};
use peerglass_node::{Get, GetError, Node};
use peerglass_store::download::{LeftOut, Reason};
use peerglass_store::internal::Scope;
use peerglass_store::internal::under;
use peerglass_store::update::{
    Bin, Hashed, Mark, Origin, Record, Records, Spare, Tree, Update, UpdateError,
};
use peerglass_store::{BlockSource, Cid};

use super::doubt;
use super::present::hash;
use super::tree::{fetch_tree, filter};
use crate::bins::BinWatch;
use crate::change::{Change, ChangeKind};
use crate::error::{Code, Error, While};
use crate::nesting;
use crate::output_paths::is_vacant;
use crate::patterns::Patterns;
use crate::report::{Reporter, Stage};
use crate::tasks::blocking;
use crate::text::name;

/// The rules by which a fetch treats its target.
#[derive(Clone)]
pub(super) struct Policy {
    pub(super) records: Records,
    pub(super) reporter: Reporter,
    pub(super) patterns: Option<Arc<Patterns>>,
    /// Whether to update an earlier download at the target to this version, keeping local changes.
    pub(super) update: bool,
    /// Whether the node goes on serving the result.
    pub(super) serves: bool,
    pub(super) origin: Origin,
    /// Whether a doubtful update is held, instead of applied with a warning.
    pub(super) is_unattended: bool,
}

/// The state of a target, as far as it is known without asking a peer.
pub(super) struct Destination {
    out: PathBuf,
    record: Record,
    /// The hashes of what is already at `out`, if it was read.
    hashed: Option<Hashed>,
    /// The state of its bin before the fetch.
    mark: Mark,
}

/// A failure to prepare a fetch.
pub(super) enum Failure {
    /// A download error, which the caller explains.
    Get(Box<GetError>),
    Other(Error),
}

/// A fetch that is ready to download.
pub(super) struct Prepared {
    /// The download, unless an update has nothing to write.
    pub(super) download: Option<(Get, Scope)>,
    /// The blocks that the preparation has fetched.
    pub(super) arrivals: Vec<Arrival>,
    final_step: FinalStep,
    watch: Option<BinWatch>,
}

/// The step that remains after the download.
enum FinalStep {
    Nothing,
    /// Records that the destination holds this root, for later updates.
    Record(Box<Destination>, Cid),
    /// Applies the update to the earlier download at this path.
    Apply(Box<Update>, PathBuf),
}

/// The result of writing a target.
#[derive(Default)]
pub(super) struct Written {
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    pub(super) left_out: Vec<LeftOut>,
    pub(super) shortfall: Option<Shortfall>,
    pub(super) changes: Vec<Change>,
    /// The directory to which files were displaced.
    pub(super) bin: Option<String>,
}

impl Policy {
    /// Reads the record of `out`. Only an update trusts the record; any other fetch hashes `out`,
    /// unless a folder above it was already `hashed`.
    pub(super) async fn inspect(
        &self,
        root: Cid,
        out: &Path,
        hashed: Option<Hashed>,
    ) -> Result<Destination, Error> {
        let hashed = match hashed {
            None if !self.update => hash(root, out, &self.reporter).await,
            hashed => hashed,
        };
        let out = std::path::absolute(out).unwrap_or_else(|_| out.to_owned());
        let records = self.records.clone();
        blocking(move || {
            Ok(Destination {
                record: records.claim(&out),
                mark: Bin::of(&out).mark(),
                out,
                hashed,
            })
        })
        .await
    }

    /// Prepares `get`. `known` describes its output, or the folder that the output is in.
    pub(super) async fn prepare(
        &self,
        node: &Node,
        mut get: Get,
        known: Option<Destination>,
    ) -> Result<Prepared, Failure> {
        let is_output = |out: &Path| std::path::absolute(&get.out).is_ok_and(|it| it == out);
        let target = match known {
            Some(known) if is_output(&known.out) => known,
            other => {
                let hashed = other.and_then(|other| other.hashed);
                self.inspect(get.root, &get.out, hashed).await?
            }
        };
        let merges = self.update && target.out.symlink_metadata().is_ok();
        if (self.update || get.overwrite) && !self.is_unattended && self.patterns.is_none() {
            let (policy, out) = (self.clone(), target.out.clone());
            let (root, is_first) = (get.root, target.record.is_empty());
            blocking(move || {
                let (records, origin) = (&policy.records, &policy.origin);
                if policy.update
                    && !merges
                    && let Some(warning) = nesting::of_whole(records, &out, origin, root)
                {
                    policy.reporter.warn(warning);
                }
                if is_first && let Some(warning) = nesting::of_part(records, &out, origin) {
                    policy.reporter.warn(warning);
                }
                Ok(())
            })
            .await?;
        }
        let (watch, base) = self.watch(&target.out, get.overwrite).await?;
        let mut scope = Scope {
            bin: Some(watch.bin.clone()),
            base,
            spare: Some(Arc::new(target.spare())),
            may_add: self.patterns.is_some() || target.is_copy_of(get.root),
            keeps_output: self.update,
            only: None,
        };
        let mut arrivals = Vec::new();
        if merges || self.patterns.is_some() {
            let walk = target.record.walk(get.root, filter(self.patterns.as_ref()));
            let walk = if merges { walk } else { walk.names_only() };
            let (tree, fetched) = fetch_tree(node, walk, &get.sources).await?;
            self.patterns.iter().try_for_each(|it| it.check(&tree))?;
            arrivals = fetched;
            if merges {
                let update = self.plan(node, &target.out, tree, target.record).await?;
                get.overwrite = true;
                return Ok(Prepared {
                    download: update.download().map(|(out, it)| (Get { out, ..get }, it)),
                    final_step: FinalStep::Apply(Box::new(update), target.out),
                    arrivals,
                    watch: Some(watch),
                });
            }
            scope.only = Some(Arc::new(tree.selection()));
        }
        // An update takes over the unfinished download of an earlier version.
        get.overwrite |= self.update;
        Ok(Prepared {
            final_step: FinalStep::Record(Box::new(target), get.root),
            download: Some((get, scope)),
            arrivals,
            watch: Some(watch),
        })
    }

    /// Watches the bin of `out`. A file of a larger copy is overwritten into the bin of that copy,
    /// whose journal needs the base that is returned too.
    async fn watch(
        &self,
        out: &Path,
        overwrite: bool,
    ) -> Result<(BinWatch, Option<Vec<u8>>), Error> {
        let (policy, own) = (self.clone(), Bin::of(out));
        blocking(move || {
            let file = Some(own.copy()).filter(|it| overwrite && it.is_file());
            let (around, base) = file.and_then(|it| policy.records.copy_with(it)).unzip();
            let bin = around.unwrap_or(own);
            Ok((BinWatch::new(bin, policy.records, &policy.reporter), base))
        })
        .await
    }

    async fn plan(
        &self,
        node: &Node,
        out: &Path,
        tree: Tree,
        mut record: Record,
    ) -> Result<Update, Error> {
        let store = node.store().clone();
        let out = out.to_owned();
        let Self {
            records,
            reporter,
            origin,
            is_unattended,
            ..
        } = self.clone();
        blocking(move || {
            let is_unrecorded = record.is_empty() && !is_vacant(&out);
            records.add_related(&mut record, &origin, &tree);
            let is_related = !record.is_empty();
            let mut meter = None;
            let progress = &mut |done, total| {
                meter.get_or_insert_with(|| reporter.meter(Stage::Comparing, total))(done, total);
                reporter.check_cancelled()
            };
            let update = Update::plan(&store, &out, tree, origin, record, progress);
            let update = update.map_err(|why| failed(&out, why))?;
            if is_unrecorded {
                doubt::report_unrecorded(&out, is_related, &records, &reporter);
            }
            for folder in update.unmounted() {
                reporter.warn(format_args!(
                    "{} is not compared, because its disk is not mounted: mount it, or move the \
                     folder away if that disk is gone for good",
                    name(&out.join(folder))
                ));
            }
            if let Some(doubt) = update.doubt() {
                doubt::raise(doubt, &out, is_unattended, &reporter)?;
            }
            Ok(update)
        })
        .await
    }

    /// Completes a fetch whose download, if it had one, is `available`.
    pub(super) async fn finish(
        &self,
        node: &Node,
        prepared: Prepared,
        available: Option<&Available>,
    ) -> Result<Written, Error> {
        let mut written = available.map(Written::of).unwrap_or_default();
        let overwritten = available.map(|it| it.overwritten.clone());
        let policy = self.clone();
        let store = node.store().clone();
        let watch = prepared.watch;
        let with_bin = |written| Written {
            bin: watch.and_then(|it| it.directory()),
            ..written
        };
        match prepared.final_step {
            FinalStep::Nothing => Ok(written),
            FinalStep::Record(target, root) => {
                blocking(move || {
                    let overwritten = overwritten.unwrap_or_default();
                    written.changes = policy.record(*target, root, &store, &written, overwritten);
                    Ok(with_bin(written))
                })
                .await
            }
            FinalStep::Apply(mut update, out) => {
                let root = update.root();
                let apply = move || {
                    let applied = policy.apply(&mut update, &out, written);
                    applied.map(with_bin).map_err(|why| failed(&out, why))
                };
                let written = blocking(apply).await?;
                let offered = node.offer(root).await;
                offered.while_doing(|| "serve the new version".to_owned())?;
                Ok(written)
            }
        }
    }

    /// Records a target that already matches the content, unless it is recorded already.
    pub(super) async fn record_present(&self, target: Destination, root: Cid) -> Result<(), Error> {
        let policy = self.clone();
        blocking(move || {
            let spare = target.spare();
            policy.record(target, root, &spare, &Written::default(), Vec::new());
            Ok(())
        })
        .await
    }

    /// Records what was `written`, and returns the `overwritten` files.
    fn record(
        &self,
        target: Destination,
        root: Cid,
        source: &dyn BlockSource,
        written: &Written,
        overwritten: Vec<PathBuf>,
    ) -> Vec<Change> {
        let out = &target.out;
        let doing = || "record the download".to_owned();
        let mut walk = target.record.walk(root, filter(self.patterns.as_ref()));
        // An entry whose blocks are missing was not delivered.
        let walked = walk.run(source).while_doing(doing);
        let tree = walk.finish();
        let overwritten = BTreeSet::from_iter(overwritten);
        let was_there = |subpath: &Path| {
            let had = |it: &Hashed| it.had(&under(out, subpath));
            target.hashed.as_ref().is_some_and(had) && !overwritten.contains(&under(out, subpath))
        };
        let note = |_| {
            if let Err(why) = target.record.add_to_bin(&tree, target.mark) {
                self.reporter.warn(format_args!(
                    "after an undo of this download, --update may take the restored files for \
                     yours: {why}"
                ));
            }
            let (record, origin) = (target.record, self.origin.clone());
            (record.note(&tree, origin, &written.skipped(), &was_there)).while_doing(doing)
        };
        if let Err(why) = walked.and_then(note) {
            self.reporter.warn(format_args!(
                "--update will take every file for one of yours, because it {why}"
            ));
        }
        overwritten
            .iter()
            .map(|it| Change::new(it, ChangeKind::Replaced, None))
            .collect()
    }

    /// Moves what was `staged` into `out`.
    fn apply(
        &self,
        update: &mut Update,
        out: &Path,
        mut staged: Written,
    ) -> Result<Written, UpdateError> {
        let skipped = staged.skipped();
        let is_complete = staged.shortfall.is_none();
        let outcome = update.apply(&skipped, is_complete, &mut || {
            self.reporter.check_cancelled()
        })?;
        if is_complete {
            update.discard_download()?;
        }
        let missing = staged.shortfall.iter_mut().flat_map(|it| &mut it.missing);
        for path in missing.chain(staged.left_out.iter_mut().map(|it| &mut it.path)) {
            *path = under(out, path.strip_prefix(&staged.path).unwrap_or(path));
        }
        staged.left_out.extend(outcome.left_out);
        let is_whole = staged.left_out.is_empty() && is_complete;
        if self.serves && is_whole && self.patterns.is_none() {
            update.index(
                SystemTime::UNIX_EPOCH
                    .elapsed()
                    .unwrap_or_default()
                    .as_secs(),
            )?;
        } else {
            // Other receivers of this version may still be fetching the new files.
            update.index_files(&|path| outcome.changes.contains_key(path))?;
        }
        let changes = outcome.changes.iter();
        Ok(Written {
            path: out.to_owned(),
            bytes: outcome.bytes,
            changes: changes
                .map(|(at, it)| Change::of_update(out, at, it))
                .collect(),
            ..staged
        })
    }
}

impl Destination {
    /// Returns the size of the target if it is exactly the content `root`.
    pub(super) fn size_if_matches(&self, root: Cid) -> Option<u64> {
        let hashed = self.hashed.as_ref().filter(|hashed| hashed.root == root);
        hashed.map(|hashed| hashed.bytes)
    }

    /// Returns whether the target is `root`, or was when it was last written.
    pub(super) fn is_copy_of(&self, root: Cid) -> bool {
        self.size_if_matches(root).is_some() || self.record.is_of(&root)
    }

    fn spare(&self) -> Spare {
        Spare::new(&self.record, self.hashed.as_ref())
    }
}

impl Prepared {
    /// Prepares a download whose output is only a buffer.
    pub(super) fn unrecorded(get: Get) -> Self {
        Self {
            download: Some((get, Scope::default())),
            arrivals: Vec::new(),
            final_step: FinalStep::Nothing,
            watch: None,
        }
    }

    /// Returns whether the fetch updates an earlier download.
    pub(super) fn is_update(&self) -> bool {
        matches!(self.final_step, FinalStep::Apply(..))
    }
}

impl Written {
    fn of(available: &Available) -> Self {
        let finished = &available.fetched.finished;
        Self {
            path: finished.path.clone(),
            bytes: finished.progress.total,
            left_out: finished.left_out.clone(),
            shortfall: available.shortfall.clone(),
            ..Self::default()
        }
    }

    /// Returns the entries that were not delivered, as paths relative to the output.
    fn skipped(&self) -> Vec<PathBuf> {
        // `Reason::Program` marks a file that was written, but could not be made executable.
        let unwritten = self.left_out.iter().filter(|it| it.why != Reason::Program);
        let missing = self.shortfall.iter().flat_map(|it| &it.missing);
        let all = missing.chain(unwritten.map(|it| &it.path));
        all.filter_map(|path| Some(path.strip_prefix(&self.path).ok()?.to_owned()))
            .collect()
    }
}

impl From<GetError> for Failure {
    fn from(error: GetError) -> Self {
        Self::Get(Box::new(error))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

fn failed(out: &Path, why: UpdateError) -> Error {
    let code = match why {
        UpdateError::Cancelled => Code::Interrupted,
        _ => Code::Failed,
    };
    Error::new(code, format!("update {}", name(out)), why)
}
