//! Errors of a download that name what is missing or in the way, and only remedies that can work.

use std::path::Path;

use peerglass_core::plain::one_line;
use peerglass_node::Get;
use peerglass_node::internal::Shortfall;
use peerglass_store::DiskStore;
use peerglass_store::download::{self, Reason};
use peerglass_store::internal::{DiskStoreExt, ReasonExt};

use super::Fetched;
use crate::error::{Code, Error, Lines};
use crate::left_out::LeftOut;

pub(super) const CLEAR_READ_ONLY: &str = "clear the read-only attribute with `attrib -r FILE` and \
    run the command again, or give another output path with -o";

pub(super) const OR_UPDATE: &str =
    "If it is an earlier version, --update brings it up to date and keeps your changes";

/// The entries of a directory that were not delivered.
#[derive(Clone, Debug, Default)]
pub(super) struct Omissions {
    /// The entries that could not be written.
    unwritten: Vec<download::LeftOut>,
    /// The entries that no peer provided.
    unfetched: Option<Shortfall>,
}

impl Omissions {
    pub(super) fn new(unwritten: Vec<download::LeftOut>, unfetched: Option<Shortfall>) -> Self {
        Self {
            unwritten,
            unfetched,
        }
    }

    pub(super) fn entries(&self) -> Vec<LeftOut> {
        let entry = |path: &Path, why: String| LeftOut {
            path: path.display().to_string(),
            why,
            is_hidden: false,
        };
        let unfetched = self.unfetched.iter().flat_map(|it| &it.missing);
        let unfetched = unfetched.map(|path| entry(path, "no peer provided all of it".to_owned()));
        let unwritten = self.unwritten.iter();
        let unwritten = unwritten.map(|it| entry(&it.path, it.why.to_string()));
        unfetched.chain(unwritten).collect()
    }
}

impl Fetched {
    /// Fails if anything is missing. The error gives the causes and remedies, and then the entries.
    pub(super) fn check_complete(
        &self,
        overwrite: bool,
        max_named: Option<usize>,
    ) -> Result<(), Error> {
        let entries = &self.left_out;
        let omissions = &self.omissions;
        let count = match entries.len() {
            0 => return Ok(()),
            1 => "1 entry is".to_owned(),
            number => format!("{number} entries are"),
        };
        let mut lines = vec![match self.bytes {
            0 => format!("{count} left out, and no file with content is in place"),
            _ => format!("{count} left out, and the rest is there"),
        }];
        lines.extend(omissions.unfetched.iter().map(|it| it.reason.to_string()));
        for entry in &omissions.unwritten {
            let remedy = remedy(entry, overwrite);
            if !lines.iter().any(|line| line == remedy) {
                lines.push(remedy.to_owned());
            }
        }
        let line =
            |it: &LeftOut| one_line(format!("{} is left out: {}", it.path, it.why)).to_string();
        let named = max_named.unwrap_or(usize::MAX);
        lines.extend(entries.iter().take(named).map(line));
        if let Some(more @ 1..) = entries.len().checked_sub(named) {
            lines.push(format!("and {more} more (--json names all)"));
        }
        let code = match omissions.unfetched {
            Some(_) => Code::NotFound,
            None => Code::Failed,
        };
        let doing = format!("put all of it into {}", self.path);
        Err(Error::new(code, doing, Lines(lines.join("\n  "))))
    }
}

/// Returns whether `path` is a file that Windows refuses to replace because of its attribute.
pub(super) fn is_read_only(path: &Path) -> bool {
    cfg!(windows)
        && path
            .metadata()
            .is_ok_and(|metadata| metadata.is_file() && metadata.permissions().readonly())
}

fn remedy(entry: &download::LeftOut, overwrite: bool) -> &'static str {
    match entry.why {
        Reason::Exists if !overwrite => {
            "move the existing entries away, or give another output path with -o; --update \
             keeps your changes, and --overwrite replaces them, but not a folder with a file or a \
             file with a folder"
        }
        Reason::Exists => "move the existing entries away, or give another output path with -o",
        Reason::Refused(_) if entry.why == Reason::other_disk() => {
            "fetch the folder that is another disk by itself, while that is mounted: add its PATH \
             and `--update -o FOLDER`. If the sender has removed such an entry, move it away \
             yourself. If the disk is gone for good, move its folder away"
        }
        Reason::Refused(_) if entry.why == Reason::changed_meanwhile() => "run the command again",
        Reason::Refused(_) if is_read_only(&entry.path) => CLEAR_READ_ONLY,
        Reason::Refused(_) if cfg!(windows) => {
            "close the programs that use these files and run the command again, or give another \
             output path with -o"
        }
        Reason::SameName | Reason::Name if cfg!(windows) => {
            "fetch such an entry alone: add /PATH to the ticket, and choose its name with -o"
        }
        Reason::Link if cfg!(windows) => "use the files that the links point to, or fetch in WSL",
        Reason::Refused(_) => "check the permissions, or give another output path with -o",
        Reason::SameName | Reason::Name | Reason::Link | Reason::Size | Reason::Program => {
            "give an output path on another file system with -o"
        }
    }
}

/// Explains what to do when `part` occupies the temporary name that `get` needs.
pub(super) async fn part_exists(store: &DiskStore, get: &Get, part: &Path) -> String {
    let store = store.clone();
    let root = get.root;
    let out = std::path::absolute(&get.out);
    let is_download = move || store.has_other_download(&root, &out.ok()?).ok();
    let why = match tokio::task::spawn_blocking(is_download).await {
        Ok(Some(true)) => "is an unfinished download of other content: replace it with --overwrite",
        _ => "was not written by this download: move it away",
    };
    let part = part.display();
    format!("{part} is in the way, and {why}, or give another output path with -o")
}
