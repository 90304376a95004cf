//! Links for any browser on the LAN: to the shares of a code, or to a folder that takes uploads.
//!
//! ```text
//!   server ──▶ answer ──▶ tree: which entry of the share ──▶ page: a folder as HTML
//!      └─────▶ upload                                   └──▶ download: a file, or a folder as a ZIP
//! ```
//!
//! A link has its own port on one address of the machine, which the router is never asked to map.
//! It is plain HTTP, because browsers trust no certificate for such an address. A download names
//! entries of the share's DAG and never a file on disk, so every byte is verified against its hash.
//!
//! A link's *token* is the secret first component of its path. Downloads are recorded in the
//! sender's *table* of transfers, as `Piece`s: the byte ranges of files that a browser has
//! received.

mod answer;
mod archive;
mod download;
mod listener;
mod names;
mod page;
mod response;
mod server;
mod tree;
pub(crate) mod upload;
mod zip;

use std::sync::Arc;

use futures::future::join;
use peerglass_node::codes::Code as ShortCode;
use peerglass_node::scope::{Scope, ip_of};
use tokio::sync::Semaphore;

use self::listener::{CREATING_LINK, Listener, Token};
use crate::error::{Code, Error, While};
use crate::ports;
use crate::service::Service;
use crate::transfers::table::Table;

/// The maximum number of concurrent downloads of one link. Each has a thread and about 3 MiB.
const DOWNLOADS: usize = 32;

/// The state that the connections of one link share.
struct Site {
    service: Service,
    code: ShortCode,
    token: Token,
    downloads: Arc<Semaphore>,
}

impl Site {
    async fn closed(&self) {
        let mut table = self.service.transfers.subscribe();
        // The sender is in `self`, so the channel is open.
        drop(table.wait_for(|it| it.linked(&self.code).is_none()).await);
    }

    /// Ends each grace period, in which a browser may repeat its download, when it is over. It
    /// never returns.
    async fn end_grace_periods(&self) {
        let mut table = self.service.transfers.subscribe();
        loop {
            let end = table.borrow_and_update().grace(&self.code);
            match end {
                Some(end) => {
                    tokio::time::sleep_until(end.into()).await;
                    self.service.update(|it| it.end_grace(&self.code, end));
                }
                None => drop(table.changed().await),
            }
        }
    }

    /// Closes the code once browsers have used it up; its own counter does not include browsers.
    async fn close_code_when_used_up(&self) {
        let mut table = self.service.transfers.subscribe();
        let is_used_up = |table: &Table| table.is_used_up_by_browsers(&self.code);
        let ended = table.wait_for(|it| is_used_up(it) || it.linked(&self.code).is_none());
        if ended.await.is_ok_and(|table| is_used_up(&table)) {
            self.service.codes.close(&self.code).await;
        }
    }
}

impl Service {
    /// Serves the shares of `code` until they end, and returns the URL. With `once`, browsers count
    /// towards the number of receivers after which the shares end.
    pub(crate) async fn open_link(&self, code: &ShortCode, once: bool) -> Result<String, Error> {
        let doing = || CREATING_LINK.to_owned();
        if self.node.group().is_some() {
            let why = "a browser cannot show an invitation: share outside the closed group";
            return Err(Error::new(Code::Usage, doing(), why));
        }
        let own = self.node.status().await.while_doing(doing)?.addresses;
        let own = own.iter().filter(|address| Scope::Any.admits(address));
        let port = ports::for_link(self.options.ports()).while_doing(doing)?;
        let listener = Listener::bind(own.filter_map(ip_of), port).await?;
        let url = listener.url();
        ports::test_link(&url, self.options.ports(), &self.reporter);
        self.update(|table| table.open_link(code, once));
        let site = Site {
            service: self.clone(),
            code: code.clone(),
            token: listener.token.clone(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS)),
        };
        let mut tasks = self.links.tasks();
        while tasks.try_join_next().is_some() {}
        let site = Arc::new(site);
        tasks.spawn(async move {
            let serving = join(
                server::serve(&listener, &site, site.closed()),
                site.close_code_when_used_up(),
            );
            let remedy = "share again for a new one";
            tokio::select! {
                _ = serving => {}
                () = site.end_grace_periods() => {}
                () = listener.watch_address(&site.service.reporter, remedy) => {}
            }
        });
        Ok(url)
    }
}
