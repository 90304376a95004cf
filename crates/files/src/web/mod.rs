//! Links: the shares of a code, for any browser on the LAN.
//!
//! ```text
//!   server ──▶ answer ──▶ tree: which entry of the share ──▶ page: a folder as HTML
//!                                                       └──▶ download: a file, or a folder as a ZIP
//! ```
//!
//! A link has its own port on one address of the machine, which the router is never asked to map.
//! It is plain HTTP, because browsers trust no certificate for such an address. A request names
//! entries of the share's DAG and never a file on disk, so every byte is verified against its hash.

mod answer;
mod download;
mod page;
mod server;
mod tree;
mod zip;

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join;
use peerglass_node::codes::Code as ShortCode;
use peerglass_node::interfaces::best_on_lan;
use peerglass_node::scope::{Scope, ip_of};
use ring::digest::{SHA256, digest};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::error::{Code, Error, While};
use crate::ports;
use crate::service::Service;
use crate::transfers::table::Table;

/// The maximum number of concurrent downloads of one link. Each has a thread and about 3 MiB.
const DOWNLOADS: usize = 32;
/// The interval between checks that the machine still has the address of a link.
const CHECK: Duration = Duration::from_secs(5);

/// The servers of a node's links.
#[derive(Clone, Default)]
pub(crate) struct Links(Arc<Mutex<JoinSet<()>>>);

/// Ends all links when it is dropped. Their tasks would keep the node running.
pub(crate) struct EndLinks(pub(crate) Links);

impl Links {
    fn tasks(&self) -> MutexGuard<'_, JoinSet<()>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for EndLinks {
    fn drop(&mut self) {
        self.0.tasks().abort_all();
    }
}

/// What the connections of one link share.
struct Site {
    service: Service,
    code: ShortCode,
    token: String,
    downloads: Arc<Semaphore>,
}

impl Site {
    /// Compares hashes, so that the time tells nothing about the token. A QR code has it in capitals.
    fn is_token(&self, text: &str) -> bool {
        let hash = |text: &str| digest(&SHA256, text.to_ascii_lowercase().as_bytes());
        hash(text).as_ref() == hash(&self.token).as_ref()
    }

    /// Warns whenever the machine has lost `ip`. It never returns.
    async fn watch_address(&self, ip: IpAddr) {
        let mut had_it = true;
        loop {
            tokio::time::sleep(CHECK).await;
            let bound = UdpSocket::bind((ip, 0));
            let has_it = !bound.is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable);
            if std::mem::replace(&mut had_it, has_it) && !has_it {
                self.service.reporter.warn(format_args!(
                    "the link does not work, because this machine no longer has the address {ip}: \
                     share again for a new one"
                ));
            }
        }
    }

    /// The code's own count knows nothing of browsers.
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
    /// towards the receivers after which they do.
    pub(crate) async fn open_link(&self, code: &ShortCode, once: bool) -> Result<String, Error> {
        let doing = || "make a link".to_owned();
        if self.node.group().is_some() {
            let why = "a browser cannot show an invitation: share outside the closed group";
            return Err(Error::new(Code::Usage, doing(), why));
        }
        let own = self.node.status().await.while_doing(doing)?.addresses;
        let own = own.iter().filter(|address| Scope::Any.admits(address));
        let Some(ip) = best_on_lan(own.filter_map(ip_of)) else {
            let why = "this machine has no address: connect it to a network";
            return Err(Error::new(Code::Failed, doing(), why));
        };
        let port = ports::for_link(self.options.ports()).while_doing(doing)?;
        let listener = TcpListener::bind((ip, port)).await.while_doing(doing)?;
        let address: SocketAddr = listener.local_addr().while_doing(doing)?;
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).while_doing(doing)?;
        let token = data_encoding::BASE32_NOPAD.encode(&secret).to_lowercase();
        let url = format!("http://{address}/{token}");
        ports::test_link(&url, self.options.ports(), &self.reporter);
        self.update(|table| table.open_link(code, once));
        let site = Site {
            service: self.clone(),
            code: code.clone(),
            token,
            downloads: Arc::new(Semaphore::new(DOWNLOADS)),
        };
        let mut tasks = self.links.tasks();
        while tasks.try_join_next().is_some() {}
        let site = Arc::new(site);
        tasks.spawn(async move {
            let serving = join(
                server::serve(listener, &site),
                site.close_code_when_used_up(),
            );
            tokio::select! {
                _ = serving => {}
                () = site.watch_address(ip) => {}
            }
        });
        Ok(url)
    }
}
