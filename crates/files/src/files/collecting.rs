//! Uploads from browsers.

use std::path::Path;
use std::sync::Arc;

use peerglass_node::scope::ip_of;

use super::Files;
use crate::error::{Closed, Code, Error, While};
use crate::options::Options;
use crate::ports;
use crate::web::upload::Collector;
use crate::web::upload::options::{CollectOptions, Inbox, Upload};

const DOING: &str = "collect files";

impl Files {
    /// Opens a link whose page takes uploads into `folder`, with the default [`CollectOptions`].
    ///
    /// # Errors
    ///
    /// As [`Files::collect_with`].
    pub async fn collect(&self, folder: impl AsRef<Path>) -> Result<Inbox, Error> {
        self.collect_with(folder, CollectOptions::default()).await
    }

    /// Opens a link whose page takes uploads into `folder`, which is created if necessary. It works
    /// in any browser on the LAN until [`Files::stop_collecting`] or [`Files::close`], and always
    /// runs in this process. An upload never replaces a file.
    ///
    /// # Errors
    ///
    /// Fails if the folder cannot be written, a limit is 0, or the port is in use.
    pub async fn collect_with(
        &self,
        folder: impl AsRef<Path>,
        mut options: CollectOptions,
    ) -> Result<Inbox, Error> {
        let dir = self.dir_with_node()?;
        let configured = self.launcher.options.for_node(dir.path())?;
        let listened = configured.listen.iter().filter_map(ip_of).collect();
        let rates = dir.service.as_ref().map(|it| it.node.rates());
        let rate = Arc::clone(&rates.unwrap_or(&configured.rates).down);
        let reporter = dir.reporter.messages_only();
        let fixed = self.launcher.options.ports();
        if options.port == 0 {
            options.port = ports::for_link(fixed).while_doing(|| DOING.to_owned())?;
        }
        let collector = Collector::open(folder.as_ref(), options, listened, rate, reporter).await?;
        ports::test_link(&collector.inbox.link, fixed, &dir.reporter);
        let inbox = collector.inbox.clone();
        let mut state = self.state();
        let state = state.as_mut().ok_or(Closed);
        let collectors = &mut state.while_doing(|| DOING.to_owned())?.collectors;
        collectors.retain(|it| !it.is_drained());
        collectors.push(Arc::new(collector));
        Ok(inbox)
    }

    /// Waits for the next file that arrives by [`Inbox::link`]. Each is returned once, in order.
    /// After the link has stopped and the last was returned, the result is `None`.
    ///
    /// # Errors
    ///
    /// Fails if the handle has no such link.
    pub async fn next_upload(&self, link: &str) -> Result<Option<Upload>, Error> {
        Ok(self.collector(link)?.next().await)
    }

    /// Ends a link of [`Files::collect`]. Unfinished uploads are deleted, and whole files stay.
    ///
    /// # Errors
    ///
    /// Fails if the handle has no such link.
    pub async fn stop_collecting(&self, link: &str) -> Result<(), Error> {
        self.collector(link)?.stop().await;
        Ok(())
    }

    /// Sets the options of a command's handle that starts no node.
    pub(crate) fn with_options(self, options: Options) -> Self {
        Self::new(self.dir, options, None, self.mode)
    }

    /// Returns the number of uploads to a link that are running.
    pub(crate) fn running_uploads(&self, link: &str) -> usize {
        self.collector(link).map_or(0, |it| it.running())
    }

    /// Stops the HTTP servers that accept uploads from browsers.
    pub(super) async fn stop_collectors(&self) {
        let collectors = self.state().as_ref().map(|it| it.collectors.clone());
        for collector in collectors.into_iter().flatten() {
            collector.stop().await;
        }
    }

    /// Returns the upload server whose URL is `link`.
    fn collector(&self, link: &str) -> Result<Arc<Collector>, Error> {
        let state = self.state();
        let state = state.as_ref().ok_or(Closed);
        let mut all = state.while_doing(|| DOING.to_owned())?.collectors.iter();
        let why = "the handle has no such link: pass the one that `collect` has returned";
        let found = all.find(|it| it.inbox.link == link).cloned();
        found.ok_or_else(|| Error::new(Code::NotFound, DOING, why))
    }
}
