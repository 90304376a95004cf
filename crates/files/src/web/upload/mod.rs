//! Links that take uploads from browsers into a folder.
//!
//! ```text
//!   server ──▶ receive: the files of a request ──▶ folder: limits, flush, rename ──▶ Collector
//!                  └──▶ form: the page
//! ```
//!
//! Such a link needs no node. It serves nothing of the folder, and does not list it.

mod folder;
mod form;
pub(crate) mod options;
mod receive;
mod refusal;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use peerglass_node::internal::interfaces::ipv4_networks;
use peerglass_node::rate::Limit;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinHandle;

use self::folder::Folder;
use self::options::{CollectOptions, Inbox, Upload};
use self::receive::Receiver;
use super::listener::Listener;
use super::server::serve;
use crate::error::{Code, Error, While};
use crate::report::Reporter;
use crate::tasks::blocking;
use crate::text::name;

/// An HTTP server for uploads from browsers, running or stopped. Dropping it stops it too.
pub(crate) struct Collector {
    pub(crate) inbox: Inbox,
    receiver: Arc<Receiver>,
    /// The files that the caller has not taken yet. The maximum number of files bounds them.
    finished: Mutex<mpsc::UnboundedReceiver<Upload>>,
    /// The task of the server, which ends when the sender is dropped.
    server: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl Collector {
    /// Opens a link on one of the `listened` addresses or, if there are none, on one of the
    /// machine's.
    pub(crate) async fn open(
        path: &Path,
        options: CollectOptions,
        listened: Vec<IpAddr>,
        rate: Arc<Limit>,
        reporter: Reporter,
    ) -> Result<Self, Error> {
        let doing = format!("collect files in {}", name(path));
        if options.max_size == 0 || options.max_files == 0 {
            let why = "a limit of 0 admits no file: raise --max-size or --max-files";
            return Err(Error::new(Code::Usage, doing, why));
        }
        let addresses = expand(options.address.map_or(listened, |ip| vec![ip]));
        let listener = Listener::bind(addresses.into_iter(), options.port).await?;
        let (sender, finished) = mpsc::unbounded_channel();
        let path = path.to_owned();
        let open = move || Folder::open(&path, options, sender).blaming_input(|| doing);
        let receiver = Arc::new(Receiver {
            folder: Arc::new(blocking(open).await?),
            rate,
            reporter,
            running: AtomicUsize::new(0),
        });
        let refusal = receiver.admit(0).await.err();
        if let Some(why) = refusal.and_then(|it| it.for_owner()) {
            let reporter = &receiver.reporter;
            reporter.warn(format_args!("every upload will fail, because {why}"));
        }
        let Folder { path, limits, .. } = &*receiver.folder;
        let inbox = Inbox {
            link: listener.url(),
            path: path.to_string_lossy().into_owned(),
            max_size: limits.max_size,
            max_files: limits.max_files,
            min_free: limits.min_free,
        };
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(run(listener, Arc::clone(&receiver), stopped));
        Ok(Self {
            inbox,
            receiver,
            finished: Mutex::new(finished),
            server: Mutex::new(Some((stop, task))),
        })
    }

    /// Returns the next file, or `None` once the link has stopped and all have been returned.
    pub(crate) async fn next(&self) -> Option<Upload> {
        self.finished.lock().await.recv().await
    }

    /// Returns the number of uploads that are running.
    pub(crate) fn running(&self) -> usize {
        self.receiver.running.load(Ordering::Relaxed)
    }

    /// Returns whether [`Collector::next`] has nothing more to return.
    pub(crate) fn is_drained(&self) -> bool {
        (self.finished.try_lock()).is_ok_and(|it| it.is_closed() && it.is_empty())
    }

    /// Closes the port, and deletes the unfinished files.
    pub(crate) async fn stop(&self) {
        let mut server = self.server.lock().await;
        if let Some((stop, task)) = server.take() {
            drop(stop);
            // If the task panicked, the panic has been printed and the server has ended too.
            let _ = task.await;
        }
    }
}

async fn run(listener: Listener, receiver: Arc<Receiver>, stopped: oneshot::Receiver<()>) {
    tokio::select! {
        () = serve(&listener, &receiver, async { drop(stopped.await) }) => {}
        () = listener.watch_address(&receiver.reporter, "collect again for a new one") => {}
    }
    drop(listener);
    peerglass_node::blocking(move || receiver.folder.close()).await;
}

/// Returns the machine's IPv4 addresses in place of an empty list or an unspecified address.
fn expand(mut addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    if addresses.is_empty() || addresses.iter().any(IpAddr::is_unspecified) {
        addresses.retain(|ip| !ip.is_unspecified());
        let networks = ipv4_networks().unwrap_or_default();
        addresses.extend(networks.into_iter().map(|(ip, _)| IpAddr::from(ip)));
    }
    addresses
}
