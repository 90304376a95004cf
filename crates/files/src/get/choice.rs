//! Chooses entries by paths and patterns, and lists them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use peerglass_node::reports::Stage as Outcome;
use peerglass_node::{GetError, Node};
use peerglass_store::Cid;
use peerglass_store::update::{Filter, Tree, Walk};

use super::tree::{fetch_tree, filter};
use super::{Fetcher, Job};
use crate::error::Error;
use crate::patterns::{Patterns, has_wildcard};
use crate::source::Source;
use crate::tasks::Pending;

impl Job {
    /// Returns whether the default target has another name than the CID.
    pub(super) fn is_named(&self) -> bool {
        self.name.is_some() || !self.what.path.is_empty()
    }

    /// Returns the default target.
    pub(super) fn default_name(&self) -> PathBuf {
        let offered = self.name.clone().filter(|_| self.what.path.is_empty());
        offered.unwrap_or_else(|| self.what.name())
    }

    /// Restricts it to what `texts` choose, if there are any.
    fn only(mut self, texts: &[String]) -> Result<Self, Error> {
        self.patterns = Patterns::new(texts)?.map(Arc::new);
        if self.patterns.is_some() {
            (self.success, self.bytes) = (Outcome::Partial, None);
        }
        Ok(self)
    }

    /// Makes its path choose entries, instead of being the root.
    fn path_as_pattern(mut self) -> Result<Self, Error> {
        let path = std::mem::take(&mut self.what.path);
        self.only(&[path])
    }
}

impl Fetcher<'_> {
    /// Gives `job` its patterns. Its path becomes one if that has a wildcard and names no entry,
    /// or if it names a part of the copy at `out` that is to be updated.
    pub(super) async fn choose(&self, job: Job, out: Option<&Path>) -> Result<Job, Error> {
        let what = &job.what;
        let copy = out.filter(|out| self.update && out.is_dir() && !what.path.is_empty());
        if !self.only.is_empty() || copy.is_none() && !has_wildcard(&what.path) {
            return job.only(self.only);
        }
        let is_pattern = self.look_into(&job, |node| {
            Box::pin(async move {
                let part = match node.resolve(what.root, &what.path, &what.sources()).await {
                    Err(GetError::Path { .. }) => return Ok(true),
                    part => part?,
                };
                let Some(copy) = copy else {
                    return Ok(false);
                };
                // Taking the whole for a copy of the part would remove most of its files.
                let whole = common_names(&node, what, what.root, copy).await?;
                Ok(whole > common_names(&node, what, part, copy).await?)
            })
        });
        match is_pattern.await? {
            true => job.path_as_pattern(),
            false => Ok(job),
        }
    }

    /// Returns the chosen entries of `job`, and the name of its root.
    pub(crate) async fn list(&self, job: Job) -> Result<(Tree, PathBuf), Error> {
        let job = match self.only.is_empty() && !job.what.path.is_empty() {
            true => job.path_as_pattern()?,
            false => job.only(self.only)?,
        };
        let (what, filter) = (&job.what, filter(job.patterns.as_ref()));
        let listing = self.look_into(&job, |node| {
            Box::pin(async move {
                let sources = what.sources();
                let root = node.resolve(what.root, &what.path, &sources).await?;
                fetch_tree(&node, Walk::new(root, filter).names_only(), &sources).await
            })
        });
        let (tree, _) = listing.await?;
        job.patterns.iter().try_for_each(|it| it.check(&tree))?;
        Ok((tree, job.default_name()))
    }

    /// Runs `look` on a node that may ask for the content of `job`. The sender gets no report.
    async fn look_into<'a, T>(
        &self,
        job: &Job,
        look: impl FnOnce(Node) -> Pending<'a, Result<T, GetError>>,
    ) -> Result<T, Error> {
        self.check_source(job, false)?;
        let id = format!("{}-names", job.id());
        let lease = self.lease(&id, Some(self.launcher.timeout())).await?;
        let looking = async {
            match look(job.what.confine(&lease.node)).await {
                Ok(found) => Ok(found),
                Err(error) => Err(job.explain(&lease.node, error).await),
            }
        };
        lease.run(looking).await
    }
}

/// Returns how many of the names that a fetch of `cid` would put into `folder` are there.
async fn common_names(
    node: &Node,
    what: &Source,
    cid: Cid,
    folder: &Path,
) -> Result<usize, GetError> {
    let walk = Walk::new(cid, Some(Arc::new(TopLevel))).names_only();
    let (tree, _) = fetch_tree(node, walk, &what.sources()).await?;
    let names = tree
        .entries()
        .filter_map(|(path, entry)| match path.parent() {
            Some(_) => Some(path.to_owned()),
            None => (!entry.is_directory()).then(|| what.name()),
        });
    Ok(names.filter(|name| folder.join(name).exists()).count())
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
