//! Chooses entries by paths and patterns, and lists them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use peerglass_node::reports::Stage as Outcome;
use peerglass_node::{GetError, Node};
use peerglass_store::Cid;
use peerglass_store::update::{Entry, Filter, Records, Tree, Walk};

use super::tree::{fetch_tree, filter};
use super::{Fetcher, Job};
use crate::error::Error;
use crate::patterns::{Patterns, has_wildcard};
use crate::source::Source;
use crate::tasks::{Pending, blocking};

impl Job {
    /// Returns whether the default target has a name other than the CID.
    pub(super) fn is_named(&self) -> bool {
        self.name.is_some() || !self.source.path.is_empty()
    }

    /// Returns the default target.
    pub(super) fn default_name(&self) -> PathBuf {
        let offered = self.name.clone().filter(|_| self.source.path.is_empty());
        offered.unwrap_or_else(|| self.source.name())
    }

    /// Restricts the job to the entries that `texts` select, if there are any.
    fn only(mut self, texts: &[String]) -> Result<Self, Error> {
        self.patterns = Patterns::new(texts)?.map(Arc::new);
        if self.patterns.is_some() {
            (self.success, self.bytes) = (Outcome::Partial, None);
        }
        Ok(self)
    }

    /// Turns the job's path into a pattern that selects entries, instead of naming the root.
    fn path_as_pattern(mut self) -> Result<Self, Error> {
        let path = std::mem::take(&mut self.source.path);
        self.only(&[path])
    }

    /// Makes `part`, with which the job's path begins, the root. The rest of the path selects.
    fn below(mut self, part: String) -> Result<Self, Error> {
        let path = std::mem::replace(&mut self.source.path, part);
        // The rest keeps its slash, which anchors a pattern.
        let rest = path
            .get(self.source.path.len()..)
            .filter(|it| !it.is_empty());
        self.only(rest.map(str::to_owned).as_slice())
    }
}

impl Fetcher<'_> {
    /// Sets the patterns of `job`. The job's path becomes a pattern if it has a wildcard and names
    /// no entry, or if it names a part of the copy at `out` that is to be updated or overwritten.
    pub(super) async fn choose(&self, job: Job, out: Option<&Path>) -> Result<Job, Error> {
        let source = &job.source;
        let records = Records::new(self.dir.path());
        let is_changed = |out: &Path| self.update || self.overwrite && records.has(out);
        let copy = out.filter(|out| !source.path.is_empty() && out.is_dir() && is_changed(out));
        let overwrite = self.overwrite;
        if !self.only.is_empty() || copy.is_none() && !has_wildcard(&source.path) {
            return job.only(self.only);
        }
        let folder = copy.map(Path::to_owned);
        let load = move || {
            let record = folder.map(|folder| records.claim(&folder));
            Ok(record.map(|it| (it.remaining_names(), it.origin().part.clone())))
        };
        let (delivered, held) = blocking(load).await?.unwrap_or_default();
        let held = held.filter(|_| !delivered.is_empty());
        // A ticket's whole share may be a part of the next, so only its entries can tell.
        let was_whole = held.as_deref() == Some("");
        if let Some(held) = held.filter(|_| !was_whole)
            && Path::new(&source.path).starts_with(&held)
        {
            return job.below(held);
        }
        let is_pattern = self.query_content(&job, |node| {
            Box::pin(async move {
                let part = match node
                    .resolve(source.root, &source.path, &source.sources())
                    .await
                {
                    Err(GetError::Path { .. }) => return Ok(true),
                    part => part?,
                };
                let Some(copy) = copy else {
                    return Ok(false);
                };
                let whole = top_level(&node, source, source.root).await?;
                let part = top_level(&node, source, part).await?;
                // A file at the top has the same place either way, and is reported as a file.
                let is_top_file = whole
                    .get(source.path.as_ref())
                    .is_some_and(|it| !it.is_directory());
                Ok(!(overwrite && is_top_file)
                    && is_copy_of_whole(copy, &delivered, was_whole, source, &whole, &part))
            })
        });
        match is_pattern.await? {
            true => job.path_as_pattern(),
            false => Ok(job),
        }
    }

    /// Returns the chosen entries of `job`, and the name of its root.
    pub(crate) async fn list(&self, job: Job) -> Result<(Tree, PathBuf), Error> {
        let job = match self.only.is_empty() && !job.source.path.is_empty() {
            true => job.path_as_pattern()?,
            false => job.only(self.only)?,
        };
        let source = &job.source;
        let filter = filter(job.patterns.as_ref());
        let listing = self.query_content(&job, |node| {
            Box::pin(async move {
                let sources = source.sources();
                let root = node.resolve(source.root, &source.path, &sources).await?;
                fetch_tree(&node, Walk::new(root, filter).names_only(), &sources).await
            })
        });
        let (tree, _) = listing.await?;
        job.patterns.iter().try_for_each(|it| it.check(&tree))?;
        Ok((tree, job.default_name()))
    }

    /// Runs `query` on a node that may ask for the content of `job`. The sender gets no report.
    async fn query_content<'a, T>(
        &self,
        job: &Job,
        query: impl FnOnce(Node) -> Pending<'a, Result<T, GetError>>,
    ) -> Result<T, Error> {
        self.check_source(job, false)?;
        let id = format!("{}-names", job.id());
        let lease = self.lease(&id, Some(self.launcher.timeout())).await?;
        let looking = async {
            match query(job.source.restrict_disclosure(&lease.node)).await {
                Ok(found) => Ok(found),
                Err(error) => Err(job.explain(&lease.node, error).await),
            }
        };
        lease.run(looking).await
    }
}

/// Returns the root `cid` and the entries directly in it.
async fn top_level(node: &Node, source: &Source, cid: Cid) -> Result<Tree, GetError> {
    let walk = Walk::new(cid, Some(Arc::new(TopLevel))).names_only();
    let (tree, _) = fetch_tree(node, walk, &source.sources()).await?;
    Ok(tree)
}

/// Returns whether `folder` is a copy of the `whole` share, rather than of the `part` that `source`
/// names. If any names are known to have been `delivered`, only those count, not the files that the
/// receiver added. `was_whole` tells that they were the top of a share.
fn is_copy_of_whole(
    folder: &Path,
    delivered: &BTreeSet<PathBuf>,
    was_whole: bool,
    source: &Source,
    whole: &Tree,
    part: &Tree,
) -> bool {
    let is_in_copy = |name: &Path| match delivered.is_empty() {
        true => folder.join(name).exists(),
        false => delivered.contains(name),
    };
    let common_names = |tree: &Tree| {
        let names = tree
            .entries()
            .filter_map(|(path, entry)| match path.parent() {
                Some(_) => Some(path.to_owned()),
                None => (!entry.is_directory()).then(|| source.name()),
            });
        names.filter(|name| is_in_copy(name.as_path())).count()
    };
    let of_whole = common_names(whole);
    let of_part = common_names(part);
    // Mistaking the whole for a copy of the part would remove its other files, so a tie favors the
    // whole.
    let is_folder = part.get(Path::new("")).is_some_and(Entry::is_directory);
    of_whole > of_part
        || of_whole == of_part && is_folder && (was_whole || of_part < delivered.len())
}

/// Chooses the root and the entries directly in it.
struct TopLevel;

impl Filter for TopLevel {
    fn matches(&self, _: &Path, _: bool) -> bool {
        true
    }

    fn may_match(&self, path: &Path) -> bool {
        path.components().count() <= 1
    }
}
