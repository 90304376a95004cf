//! [`Transfers`]: files and folders that chat users send through file sharing.
//!
//! Each transfer has its own node at both ends. The two nodes form a closed group whose invitation
//! travels in the encrypted offer, so no other peer learns the CID or could use it. A node's data
//! stays in a folder while the offer is valid, and both sides resume after a restart.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peerglass_chat::{Command, Event, Offer, Share, Stage};
use peerglass_node::{Get, Invitation, Node, Notice, Options};
use peerglass_store::{ImportOptions, private};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

use super::received;
use crate::transports::libp2p::ports;

/// Files in a transfer's folder: the two nodes' secret, and the name chosen for the download.
const INVITATION: &str = "invitation";
const NAME: &str = "name";
/// The bytes allowed beyond the offered size: enough for the names and hashes of a million files.
const METADATA_ALLOWANCE: u64 = 256 << 20;

type BoxError = Box<dyn Error + Send + Sync>;

/// The outcome of reading or fetching: a command for the chat, or an event for the user.
pub(super) type Outcome = Result<Command, Event>;

/// The transfers of one user.
pub(super) struct Transfers {
    /// The directory that holds a folder for each transfer.
    folder: PathBuf,
    received: PathBuf,
    /// The tasks that serve or fetch, by folder.
    tasks: BTreeMap<PathBuf, Task>,
    report: mpsc::UnboundedSender<(PathBuf, Outcome)>,
    outcomes: mpsc::UnboundedReceiver<(PathBuf, Outcome)>,
}

/// The task of one transfer. Dropping it aborts the task and stops its node.
struct Task {
    handle: JoinHandle<()>,
    /// Whether the content is still being read, so that the chat has no offer for it yet.
    is_reading: bool,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// Waits for the outcome of a transfer, or forever if transfers are disabled.
pub(super) async fn next(transfers: &mut Option<Transfers>) -> Outcome {
    if let Some(Transfers {
        outcomes, tasks, ..
    }) = transfers
        && let Some((folder, outcome)) = outcomes.recv().await
    {
        tasks
            .entry(folder)
            .and_modify(|task| task.is_reading = false);
        return outcome;
    }
    pending().await
}

impl Transfers {
    pub(super) fn new(folder: PathBuf, received: PathBuf) -> Self {
        let (report, outcomes) = mpsc::unbounded_channel();
        Self {
            folder,
            received,
            tasks: BTreeMap::new(),
            report,
            outcomes,
        }
    }

    /// Imports the file or folder at `path`, and then yields the command that offers it.
    pub(super) fn send(&mut self, id: u64, path: PathBuf, to: String) {
        let folder = self.outgoing_folder(id);
        self.spawn(folder.clone(), true, async move {
            match share(&folder, &path, id, to).await {
                Ok((node, offer)) => (Some((node, id)), Some(Ok(Command::Share(offer)))),
                Err(why) => {
                    let why = format!("{} cannot be sent: {why}", path.display());
                    (None, Some(Err(Event::Refused { why })))
                }
            }
        });
    }

    /// Returns whether any content is still being read, and not offered yet.
    pub(super) fn is_reading(&self) -> bool {
        self.tasks.values().any(|task| task.is_reading)
    }

    /// Serves and fetches the given shares, and removes the tasks and folders of all others.
    pub(super) fn reconcile<'a>(&mut self, shares: impl Iterator<Item = (u64, &'a Share)>) {
        let mut needs_task = BTreeMap::new();
        for (number, share) in shares {
            let folder = match share.stage {
                Stage::Serving => self.outgoing_folder(share.id),
                Stage::Asked | Stage::Fetching => self.folder.join(format!("in-{number}")),
            };
            match share.stage {
                _ if self.tasks.contains_key(&folder) => {}
                Stage::Serving => self.serve_again(folder.clone(), share.id, share.name.clone()),
                Stage::Fetching => self.fetch(folder.clone(), number, share.clone()),
                Stage::Asked => {}
            }
            needs_task.insert(folder, share.stage != Stage::Asked);
        }
        self.tasks
            .retain(|folder, task| task.is_reading || needs_task.get(folder) == Some(&true));
        for folder in self.folders() {
            if !needs_task.contains_key(&folder) && !self.tasks.contains_key(&folder) {
                // A failed removal is retried at the next call.
                let _ = fs::remove_dir_all(folder);
            }
        }
    }

    fn outgoing_folder(&self, id: u64) -> PathBuf {
        self.folder.join(format!("out-{id}"))
    }

    fn folders(&self) -> impl Iterator<Item = PathBuf> + use<> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        entries.map(|entry| entry.path())
    }

    fn serve_again(&mut self, folder: PathBuf, id: u64, name: String) {
        self.spawn(folder.clone(), false, async move {
            match start(&folder).await {
                Ok(node) => (Some((node, id)), None),
                Err(why) => {
                    let why = format!("cannot serve {name}: {why}");
                    (None, Some(Err(Event::Warning(why))))
                }
            }
        });
    }

    fn fetch(&mut self, folder: PathBuf, number: u64, share: Share) {
        let out = self.destination(&folder, &share.name);
        self.spawn(folder.clone(), false, async move {
            let place = async { fetch(&folder, &share, out?).await };
            let place = place.await.map_err(|why| why.to_string());
            (None, Some(Ok(Command::Stored { number, place })))
        });
    }

    /// Returns the destination of a download: an unused path that stays the same after a restart.
    fn destination(&self, folder: &Path, name: &str) -> Result<PathBuf, BoxError> {
        let chosen = |folder: &Path| {
            fs::read_to_string(folder.join(NAME))
                .ok()
                .filter(|name| !name.is_empty())
        };
        private::create_directory(&self.received)?;
        if let Some(name) = chosen(folder) {
            return Ok(self.received.join(name));
        }
        let taken: Vec<String> = self.folders().filter_map(|other| chosen(&other)).collect();
        let exists = |name: &str| self.received.join(name).symlink_metadata().is_ok();
        let is_free = |name: &String| {
            // These systems ignore case, and the other download may not have begun yet.
            let ignores_case = cfg!(any(windows, target_vendor = "apple"));
            let is_same = |it: &String| {
                it == name || ignores_case && it.to_lowercase() == name.to_lowercase()
            };
            !taken.iter().any(is_same) && !exists(name) && !exists(&format!("{name}.part"))
        };
        let name = received::names(name)
            .find(is_free)
            .ok_or("too many files have this name")?;
        private::directory(folder)?;
        private::replace(&folder.join(NAME), name.as_bytes())?;
        Ok(self.received.join(name))
    }

    /// Spawns `work` and reports its outcome. If it returns a node and an offer's id, the node
    /// keeps serving that offer.
    fn spawn<F>(&mut self, folder: PathBuf, is_reading: bool, work: F)
    where
        F: Future<Output = (Option<(Node, u64)>, Option<Outcome>)> + Send + 'static,
    {
        let report = self.report.clone();
        let own = folder.clone();
        let handle = tokio::spawn(async move {
            // Sending fails only if the chat has ended. It then resumes from its saved state.
            let report = |outcome| drop(report.send((own.clone(), outcome)));
            let (serving, outcome) = work.await;
            outcome.into_iter().for_each(report);
            if let Some((node, id)) = serving {
                changed(&node).await;
                report(Ok(Command::Changed { id }));
            }
        });
        self.tasks.insert(folder, Task { handle, is_reading });
    }
}

/// Waits until the node reports that its shared content is unreadable.
async fn changed(node: &Node) {
    let mut notices = node.notices();
    loop {
        match notices.recv().await {
            Ok(Notice::Unreadable { .. }) => return,
            Err(RecvError::Closed) => pending().await,
            _ => {}
        }
    }
}

async fn start(folder: &Path) -> Result<Node, BoxError> {
    let invitation = Invitation::load(&folder.join(INVITATION))?;
    let options = || Options {
        invitation: Some(invitation.clone()),
        // The sender may have another address by the time that the offer is accepted.
        mdns: Some(true),
        ..Options::new(folder)
    };
    Ok(ports::start(options).await?)
}

async fn share(folder: &Path, path: &Path, id: u64, to: String) -> Result<(Node, Offer), BoxError> {
    let canonical = path.canonicalize()?;
    let name = path
        .file_name()
        .or(canonical.file_name())
        .unwrap_or_default();
    private::directory(folder)?;
    Invitation::create(&folder.join(INVITATION))?;
    let node = start(folder).await?;
    let options = ImportOptions {
        hidden: true,
        ..ImportOptions::default()
    };
    let shared = node.share(&canonical, options, |_| ()).await?;
    if let Some(left) = shared.imported.left_out.first() {
        return Err(format!("{}: {}", left.path.display(), left.why).into());
    }
    let secret = STANDARD.encode(fs::read(folder.join(INVITATION))?);
    let offer = Offer {
        to,
        id,
        name: name.to_string_lossy().into_owned(),
        bytes: shared.imported.bytes,
        ticket: format!("{} {secret}", shared.ticket),
    };
    Ok((node, offer))
}

async fn fetch(folder: &Path, share: &Share, out: PathBuf) -> Result<String, BoxError> {
    let (ticket, secret) = share
        .ticket
        .split_once(' ')
        .ok_or("the offer has an invalid ticket")?;
    let get = Get::by_ticket(&ticket.parse()?, out);
    private::replace(&folder.join(INVITATION), &STANDARD.decode(secret)?)?;
    let node = start(folder).await?;
    // The user accepted the offered size, so a larger download is aborted.
    let limit_exceeded = Notify::new();
    let fetching = node.get(get, |progress| {
        let size = progress.download.bytes.max(progress.download.total);
        if size > share.bytes.saturating_add(METADATA_ALLOWANCE) {
            limit_exceeded.notify_one();
        }
    });
    let fetched = tokio::select! {
        fetched = fetching => fetched.map_err(BoxError::from),
        () = limit_exceeded.notified() => Err("the content is larger than the offer stated".into()),
    };
    node.shutdown().await?;
    let finished = fetched?.finished;
    let path = finished.path.clone();
    peerglass_node::blocking(move || received::make_private(&path)).await?;
    match finished.left_out.first() {
        Some(left) => Err(format!("{}: {}", left.path.display(), left.why).into()),
        None => Ok(finished.path.display().to_string()),
    }
}
