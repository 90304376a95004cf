//! The bins of copies: saying what went there, taking it back, and emptying them.
//!
//! All functions block.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peerglass_store::DiskStore;
use peerglass_store::disk::{Root, RootKind};
use peerglass_store::update::{self, Bin, Displaced, Mark, Records, expire};
use serde::{Deserialize, Serialize};

use crate::change::Change;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::hint::Hint;
use crate::output_paths::is_same_path;
use crate::report::Reporter;
use crate::saved::Saved;
use crate::stores::resolved;
use crate::text::{name, name_some};

/// A copy that was put back as it was.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Undone {
    /// The path of the copy.
    pub path: String,
    /// What the undo has changed, and the later edits that it has kept, sorted by path.
    pub changes: Vec<Change>,
    /// Whether the copy is a kept download, which now waits for the next version.
    pub is_held: bool,
}

/// The contents of the bin of a copy.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Binned {
    /// The path of the copy.
    pub path: String,
    /// The number of files in its bin.
    pub files: u64,
    /// Their size in bytes.
    pub bytes: u64,
}

impl Binned {
    pub(crate) fn of(bin: &Bin) -> Self {
        let (files, bytes) = bin.size();
        let path = bin.copy().display().to_string();
        Self { path, files, bytes }
    }
}

/// Tells the user, when it is dropped, what has gone to a bin since it was made. So a command that
/// fails or is cancelled says that too.
pub(crate) struct BinWatch {
    pub(crate) bin: Bin,
    mark: Mark,
    records: Records,
    reporter: Reporter,
}

impl BinWatch {
    pub(crate) fn new(bin: Bin, records: Records, reporter: &Reporter) -> Self {
        Self {
            mark: bin.mark(),
            bin,
            records,
            reporter: reporter.clone(),
        }
    }

    /// Returns the directory with the files that were displaced, if there are any.
    pub(crate) fn directory(&self) -> Option<String> {
        let displaced = self.bin.displaced_since(self.mark)?;
        Some(displaced.directory.display().to_string())
    }
}

impl Drop for BinWatch {
    fn drop(&mut self) {
        let copy = self.bin.copy();
        let shown = |path: &PathBuf| path.parent().map_or(copy, |_| path).display().to_string();
        if let Some(Displaced { directory, paths }) = self.bin.displaced_since(self.mark) {
            let names = name_some(paths.iter().map(shown), paths.len());
            self.reporter.info(notice(&names, &directory, copy));
        }
        report_rescues(&self.bin, self.mark, &self.records, &self.reporter);
        expire(&self.bin, SystemTime::now());
    }
}

/// Tells the user what has been saved from unfinished downloads after `mark`.
pub(crate) fn report_rescues(bin: &Bin, mark: Mark, records: &Records, reporter: &Reporter) {
    let mut all = bin.rescued_since(mark).peekable();
    if all.peek().is_some() {
        // A download that never completes has no record. If this fails, `clean` omits its bin.
        let _ = records.add_bin(bin);
    }
    all.for_each(|rescued| reporter.info(rescue_notice(&rescued)));
}

/// Says what the bin of `copy` holds from unfinished downloads.
pub fn rescue_notices(copy: &Path) -> impl Iterator<Item = String> + use<> {
    let rescued = Bin::of(copy).rescued_since(Mark::default());
    rescued.map(|it| rescue_notice(&it))
}

fn rescue_notice(rescued: &Displaced) -> String {
    let names = rescued.paths.iter().map(|it| it.display().to_string());
    format!(
        "the bin {} has {} from an unfinished download: copy out what you have edited",
        name(&rescued.directory),
        name_some(names, rescued.paths.len()),
    )
}

/// Says that `what` has gone from `copy` to `directory`.
pub fn notice(what: &str, directory: &Path, copy: &Path) -> String {
    let undo = Hint::new("undo").arg(copy);
    format!(
        "the bin {} has {what} from before: `{undo}` goes back",
        name(directory)
    )
}

/// Undoes the last operation on `copy`. The task of a kept download there must have ended.
pub(crate) fn undo(store: &DiskStore, saved: &Saved, copy: &Path) -> Result<Undone, Error> {
    let bin = Bin::of(copy);
    let copy = bin.copy();
    let doing = || format!("undo a change of {}", name(copy));
    let undone = update::undo(&bin, &Records::new(store.dir())).while_doing(doing)?;
    let undone =
        undone.ok_or_else(|| Error::new(Code::NotFound, doing(), nothing_to_undo(&bin)))?;
    let is_undone = |root: &Root| {
        root.kind == RootKind::Downloaded
            && Some(root.cid) == undone.version
            && is_same_path(&root.path, copy)
    };
    store.unshare_if(is_undone).while_doing(doing)?;
    let version = undone.version.map(|it| it.to_string());
    let is_its_version = saved.edit_blocking(|saved| {
        let kept = saved.downloads.values_mut().filter(|it| it.is_at(copy));
        let mut is_its_version = false;
        for record in kept {
            // What is undone may be the download of another share.
            is_its_version |= (record.current()).is_none_or(|it| Some(&it.cid) == version.as_ref());
            record.reopen();
            record
                .arrived
                .iter_mut()
                .for_each(|it| it.conflicts.clear());
        }
        is_its_version
    })?;
    let changes = undone.changes.into_iter();
    Ok(Undone {
        path: copy.display().to_string(),
        changes: Vec::from_iter(changes.map(|(at, it)| Change::of_undo(copy, &at, it))),
        is_held: is_its_version && undone.version.is_some(),
    })
}

/// Deletes the bin of `copy`, and returns what it held. The bins of downloads inside it stay,
/// because the user may not have meant their files.
pub(crate) fn empty(dir: &DataDir, copy: &Path) -> Result<Binned, Error> {
    let bin = Bin::of(copy);
    let records = Records::new(dir.path());
    let doing = || format!("empty the bin of {}", name(copy));
    if records.claim_bin(copy) {
        let why = "this copy has taken the place of another, so either bin may be meant: run \
                   `peerglass clean`, which lists the bins, and choose one";
        return Err(Error::new(Code::Failed, doing(), why));
    }
    let parts = records.below(&resolved(copy));
    for part in parts.iter().filter(|it| Bin::of(it).size().0 > 0) {
        let empty = Hint::new("clean").flag("--bin", part);
        let part = name(part);
        (dir.reporter).info(format_args!(
            "{part} has a bin of its own: `{empty}` deletes it"
        ));
    }
    if bin.directory().is_none() {
        let why = "it has none: give the path of the download, which `peerglass clean` lists";
        return Err(Error::new(Code::NotFound, doing(), why));
    }
    let binned = Binned::of(&bin);
    bin.empty().while_doing(doing)?;
    Ok(binned)
}

fn nothing_to_undo(bin: &Bin) -> String {
    // The path may also be a link to a copy.
    let target = resolved(bin.copy());
    let mut above = target.ancestors().chain(bin.copy().ancestors().skip(1));
    let above = above.find(|up| Bin::of(up).can_undo());
    match (bin.directory(), above) {
        (Some(directory), Some(copy)) => format!(
            "no change of its own is left to undo (its bin is {}): `{}` undoes the last change of \
             the download around it",
            name(&directory),
            Hint::new("undo").arg(copy)
        ),
        (Some(_), _) if bin.size().0 == 0 => "every change is undone or has expired".to_owned(),
        (Some(directory), _) => format!(
            "no change is left to undo. Other versions of its files are in the bin {}",
            name(&directory)
        ),
        (None, Some(copy)) => format!(
            "it belongs to the download {}: `{}` undoes the last change of all of it",
            name(copy),
            Hint::new("undo").arg(copy)
        ),
        (None, None) if bin.copy().symlink_metadata().is_err() => {
            "it does not exist: correct the path, or mount its disk".to_owned()
        }
        (None, None) => "it has no bin, so no update or overwrite is known: `peerglass clean` \
                         lists the copies that have one"
            .to_owned(),
    }
}
