//! The sender's operations.

use std::path::{Path, PathBuf};

use super::{Files, single};
use crate::codes::parse_code;
use crate::error::Error;
use crate::options::share::ShareOptions;
use crate::piped::Piped;
use crate::ports::warn_if_blocked;
use crate::raw_path::RawPath;
use crate::receivers::watch::Watch;
use crate::report::Stage;
use crate::requests::Request;
use crate::share::outcome::Share;
use crate::share::plan::{Daemon, OnStep, Plan};
use crate::transfers::Transfer;

impl Files {
    /// Shares a file or directory in place, without copying it.
    ///
    /// # Errors
    ///
    /// As [`Files::share_with`].
    pub async fn share(&self, path: impl AsRef<Path>) -> Result<Share, Error> {
        self.share_with(path, ShareOptions::default()).await
    }

    /// Shares a file or directory in place. Unreadable entries are listed in [`Share::left_out`].
    ///
    /// # Errors
    ///
    /// Fails if `path` cannot be read, the handle is download-only, or it is attached to a process
    /// that is not a daemon.
    pub async fn share_with(
        &self,
        path: impl AsRef<Path>,
        options: ShareOptions,
    ) -> Result<Share, Error> {
        self.share_one(path.as_ref(), options, Ok).await
    }

    /// Shares a text of up to 1 MiB until the handle is closed, always with a code. The command
    /// `peerglass get CODE` prints it instead of saving a file.
    ///
    /// # Errors
    ///
    /// As [`Files::share_with`]; also if the text is too long, or if `options` set a name, or ask
    /// to list or publish the share.
    pub async fn share_text(&self, text: &str, options: ShareOptions) -> Result<Share, Error> {
        self.release_texts().await;
        let text = text.to_owned();
        let file = self.blocking(move |_| Piped::with_text(&text)).await?;
        let share = self
            .share_one(file.path(), options, Plan::into_text)
            .await?;
        if let Some(state) = &mut *self.state() {
            state.texts.push(file);
        }
        Ok(share)
    }

    /// Waits until each receiver of a `code` of this node has everything or has declined, and
    /// returns one transfer for each. A receiver that is interrupted or fails is waited for,
    /// because it can resume. [`Status::transfers`](crate::Status::transfers) has the states in
    /// between.
    ///
    /// A receiver whose release does not send receipts never ends the wait.
    ///
    /// # Errors
    ///
    /// Fails if the node did not issue the code, wrong guesses close it, or the share or the node
    /// ends first.
    pub async fn wait_for_receivers(&self, code: &str) -> Result<Vec<Transfer>, Error> {
        let meter = self.dir.reporter.meter(Stage::Sending, 0);
        let mut reported = (0, 0);
        loop {
            // Each round is an operation, so that closing the handle ends the wait.
            let (files, _guard) = self.operation()?;
            let snapshot = files.watch(code)?.next().await?;
            let add = |(done, total), it: &Transfer| (done + it.done, total + it.total);
            let progress = snapshot.receivers().fold((0, 0), add);
            if progress != std::mem::replace(&mut reported, progress) {
                meter(progress.0, progress.1);
            }
            if let Some(outcome) = snapshot.outcome() {
                return outcome.map(|()| snapshot.receivers().cloned().collect());
            }
        }
    }

    /// Checks `paths`, and whether other processes of the directory serve or list them.
    pub(crate) fn plan(&self, paths: &[&Path], options: ShareOptions) -> Result<Plan, Error> {
        Plan::new(&self.dir, paths, &self.launcher.options, options)
    }

    /// Hands the shares to the node that serves the directory.
    pub(crate) fn submit(
        &self,
        plan: &Plan,
        daemon: Daemon,
        on_step: OnStep<'_>,
    ) -> Result<Vec<Share>, Error> {
        let shares = plan.submit(&self.dir, daemon, on_step)?;
        // The daemon's own warning is only in its log.
        let link = shares.first().and_then(|share| share.link.as_deref());
        if let Some(link) = link.filter(|_| self.dir.service.is_none()) {
            warn_if_blocked(link, self.launcher.options.ports(), &self.dir.reporter);
        }
        Ok(shares)
    }

    /// Watches the transfers of a code, even after the handle is closed.
    pub(crate) fn watch(&self, code: &str) -> Result<Watch, Error> {
        let dir = self.dir_with_node()?;
        let code = parse_code(code)?;
        Ok(Watch { dir, code })
    }

    async fn share_one(
        &self,
        path: &Path,
        options: ShareOptions,
        adapt: fn(Plan) -> Result<Plan, Error>,
    ) -> Result<Share, Error> {
        let path = path.to_owned();
        self.blocking(move |files| {
            files.check_node("share")?;
            let plan = adapt(files.plan(&[&path], options)?)?;
            single(files.submit(&plan, Daemon::Existing, &mut |_| Ok(()))?)
        })
        .await
    }

    /// Deletes the files of texts that are no longer shared. Each holds file descriptors and a
    /// cleanup process.
    async fn release_texts(&self) {
        // Collect the candidates first: a text that is shared later may be missing from the list of
        // shares below.
        let mut ended: Vec<PathBuf> = {
            let state = self.state();
            let texts = state.iter().flat_map(|state| &state.texts);
            texts.map(|text| text.directory().to_owned()).collect()
        };
        if ended.is_empty() {
            return;
        }
        // After a failure, the next text tries again.
        let Ok(shares) = self.list().await else {
            return;
        };
        for directory in shares.iter().filter_map(|it| Path::new(&it.path).parent()) {
            // Compare only the directory's name, which is random. The rest of the path may differ
            // by symbolic links.
            ended.retain(|it| it.file_name() != directory.file_name());
        }
        if let Some(state) = &mut *self.state() {
            state
                .texts
                .retain(|text| !ended.iter().any(|path| path == text.directory()));
        }
    }

    /// Ends the shares of texts, whose files are about to be deleted.
    pub(super) async fn end_texts(&self) {
        let texts = self
            .state()
            .as_mut()
            .map(|state| std::mem::take(&mut state.texts));
        for text in texts.into_iter().flatten() {
            let request = Request::Unshare(RawPath::of(text.path()));
            // It may have ended already. Otherwise the next start of a node removes it.
            let _ = self.blocking(move |files| files.dir.ask(&request)).await;
        }
    }
}
