//! Decides where a kept download goes, and whether it may write there.
//!
//! No user is present when a new version arrives, so each attempt checks its target again.

use std::time::Duration;

use peerglass_node::GetError;
use peerglass_store::export::Found;
use peerglass_store::update::Records;

use super::Keeper;
use crate::error::{Code, Error};
use crate::output_paths::{is_vacant, make_folder};
use crate::raw_path::RawPath;
use crate::source::Source;
use crate::tasks::blocking;
use crate::text::name;

impl Keeper {
    /// Returns an error if, within `time`, another kept download is found to have the same target.
    pub(in crate::daemon) async fn target_conflict(&self, time: Duration) -> Option<Error> {
        if let Ok(source) = Source::parse(&self.record().request.source) {
            // The task tries again.
            let _ = tokio::time::timeout(time, self.resolve_target(&source)).await;
        }
        self.check_owner().await.err()
    }

    /// Fails unless the target may be written, and ends the downloads that this one replaces.
    pub(super) async fn claim_target(&self, source: &Source) -> Result<(), Error> {
        self.resolve_target(source).await?;
        self.check_owner().await?;
        let record = self.record();
        let service = &self.service;
        let id = self.id;
        let target = record.target();
        let snapshot = record.clone();
        let look = move || Ok((is_vacant(&snapshot.target()), snapshot.is_missing()));
        let (is_vacant, is_missing) = blocking(look).await?;
        if !is_vacant {
            self.check_occupied().await?;
        }
        // The target's disk may be unmounted. A new copy would then fill the disk that holds the
        // mount point, and its update record would make later updates treat the files of the real
        // copy as the user's changes.
        if is_missing {
            let why = "it was moved or deleted, is empty, or its disk is not mounted: put it back \
                       or mount the disk. If it is gone for good, repeat `get --keep` for a new \
                       copy. If it has moved, `unshare` this path, and repeat `get --keep` with \
                       --update and the new one";
            let doing = format!("update {}", name(&target));
            return Err(Error::new(Code::Failed, doing, why));
        }
        // The next version must be able to update whatever this one writes, even if it is
        // incomplete. An update removes the files of any earlier download, so an occupied target
        // needs the user's permission.
        if is_vacant && record.publisher.is_some_and(|it| it.path.is_some()) {
            self.save(|it| it.request.update = !it.request.overwrite)
                .await;
        }
        let replaced = service.saved.edit(move |it| it.remove_older(id, &target));
        for id in replaced.await? {
            service.downloads.end(id).await;
        }
        Ok(())
    }

    /// Fails if a followed folder would be merged into a folder that is not a download. A fetch
    /// accepts any folder whose entries are all names in the content, but later versions would keep
    /// changing it.
    async fn check_occupied(&self) -> Result<(), Error> {
        let record = self.record();
        let records = Records::new(self.service.node.store().dir());
        let request = &record.request;
        let target = record.target();
        let is_followed = record
            .publisher
            .as_ref()
            .is_some_and(|publisher| publisher.path.is_some());
        if !is_followed || request.is_selection() || request.may_replace() {
            return Ok(());
        }
        blocking(move || {
            if !target.is_dir() || records.has(&target) {
                return Ok(());
            }
            let why = "it exists already and is no earlier download: give another path with -o, \
                       or add --update, which keeps your files beside the new ones";
            Err(Error::new(
                Code::Usage,
                format!("keep it in {}", name(&target)),
                why,
            ))
        })
        .await
    }

    /// Fails if another kept download has the target.
    async fn check_owner(&self) -> Result<(), Error> {
        let record = self.record();
        let saved = self.service.saved.clone();
        let id = self.id;
        blocking(move || {
            let target = record.target();
            let owner = saved.read()?.owner(&target);
            if record.request.file_name.is_some() || owner.is_none_or(|it| it == id) {
                return Ok(());
            }
            let why = "another download is kept there: give another path with -o, or add --update \
                       to keep this one instead. Your own changes stay";
            let doing = format!("keep it in {}", name(&target));
            Err(Error::new(Code::Usage, doing, why))
        })
        .await
    }

    /// Decides whether the content is saved inside the target (a file) or at the target's path.
    async fn resolve_target(&self, source: &Source) -> Result<(), Error> {
        let request = self.record().request;
        let service = &self.service;
        let mut target = request.target.path();
        if let Some(file_name) = request.file_name {
            let node = source.restrict_disclosure(&service.node);
            let sources = source.sources();
            let look = async {
                let cid = node.resolve(source.root, &source.path, &sources).await?;
                node.look(cid, &sources).await
            };
            let found: Result<_, GetError> = look.await;
            let found = found.map_err(|why| Error::new(Code::NotFound, "reach a source", why));
            if found? == Found::File {
                make_folder(&target)?;
                target.push(file_name.path());
            }
            let target = RawPath::of(&target);
            self.save(|it| (it.request.target, it.request.file_name) = (target, None))
                .await;
        }
        Ok(())
    }
}
