//! Chooses entries by paths and patterns, and lists them.

use std::path::PathBuf;
use std::sync::Arc;

use peerglass_node::reports::Stage as Outcome;
use peerglass_node::{GetError, Node};
use peerglass_store::update::{Tree, Walk};

use super::tree::{fetch_tree, filter};
use super::{Fetcher, Job};
use crate::error::Error;
use crate::patterns::{Patterns, has_wildcard};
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
    /// Gives `job` its patterns. A path with a wildcard is one, unless an entry has that very name.
    pub(super) async fn choose(&self, job: Job) -> Result<Job, Error> {
        let what = &job.what;
        if !self.only.is_empty() || !has_wildcard(&what.path) {
            return job.only(self.only);
        }
        let is_entry = self.look_into(&job, |node| {
            Box::pin(async move {
                match node.resolve(what.root, &what.path, &what.sources()).await {
                    Err(GetError::Path { .. }) => Ok(false),
                    found => found.map(|_| true),
                }
            })
        });
        match is_entry.await? {
            true => Ok(job),
            false => job.path_as_pattern(),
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
