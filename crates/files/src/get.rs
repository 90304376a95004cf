//! Fetching by ticket or CID: resolve the path, receive and verify the blocks, write the target,
//! and report the outcome to the ticket's peer.
//!
//! A *copy* here is an earlier download at the target. A `Policy` decides how a fetch treats it. A
//! `Shortfall` lists the entries that no peer provided. After a download, a node *lingers*: it
//! briefly keeps serving the peers that are fetching from it.

mod destination;
mod doubt;
mod fetched;
mod present;
mod remedy;
mod seeding;
mod selection;
mod target;
mod tree;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peerglass_node::internal::{Available, NodeExt};
use peerglass_node::reports::{Claim, Reply, Reporting, Stage as Outcome};
use peerglass_node::{Get, GetError, Node};
use peerglass_store::cid::RAW;
use peerglass_store::export::Found;
use peerglass_store::internal::Scope;
use peerglass_store::update::{Origin, Records};
use peerglass_store::{DownloadError, StorageError};
use peerglass_transfer::FetchError;
use tokio::sync::Notify;

use self::destination::{Destination, Failure, Policy, Prepared};
pub use self::fetched::Fetched;
use self::present::flush;
use self::remedy::{CLEAR_READ_ONLY, OR_UPDATE, is_read_only, part_exists};
use self::seeding::Lingering;
pub(crate) use self::seeding::finish_uploads;
use self::target::OutputPath;
use crate::anywhere::when_reachable;
use crate::data_dir::DataDir;
use crate::diagnosis::explain_fetch;
use crate::error::{Code, Error, While};
use crate::node::{Launcher, Lease};
use crate::options::get::Seeding;
use crate::output_paths::{absolute, is_folder, make_folder, output_exists, without_detour};
use crate::patterns::Patterns;
use crate::piped::{MAX_TEXT, text_too_long};
use crate::report::{Emit, Progress, Stage};
use crate::source::Source;
use crate::status::count_connection_types;
use crate::tasks::blocking;

/// The timeout for a cancelled fetch to flush and release its target.
const RELEASE_WAIT: Duration = Duration::from_secs(5);
/// The timeout for the sender's reply to a receipt, since the sender may have gone.
const REPLY_WAIT: Duration = Duration::from_millis(500);

/// A fetch with its content, if that was not saved.
#[non_exhaustive]
pub struct Delivery {
    /// The fetch.
    pub fetched: Fetched,
    /// The content, if it is for standard output or a text.
    pub content: Option<fs::File>,
    /// Whether the content is a text to be shown.
    pub is_text: bool,
}

/// The settings of one or more fetches.
pub(crate) struct Fetcher<'a> {
    /// The data directory.
    pub(crate) dir: &'a DataDir,
    /// Starts a node, or lends the handle's.
    pub(crate) launcher: &'a Launcher,
    /// Whether existing files may be replaced.
    pub(crate) overwrite: bool,
    /// Whether an existing target is updated to the new version.
    pub(crate) update: bool,
    /// The paths and patterns of the entries to fetch. Empty for all.
    pub(crate) only: &'a [String],
    /// The limits of seeding after the fetch.
    pub(crate) seeding: Option<Seeding>,
    /// The maximum number of missing entries that an error names.
    pub(crate) max_named: Option<usize>,
    /// The node for all steps, if they must keep its connection to the sender or go on serving.
    pub(crate) node: Option<&'a Node>,
}

/// One fetch.
pub(crate) struct Job {
    source: Source,
    /// The operation, for errors.
    doing: String,
    /// The proof that the ticket came through a code, if the sender waits for the outcome.
    pub(crate) claim: Option<Claim>,
    /// The outcome to report if the fetch succeeds.
    pub(crate) success: Outcome,
    /// Whether the sender has ended the share, so that only a local copy can satisfy the fetch.
    pub(crate) has_ended: bool,
    /// Whether the ticket came through a code.
    is_by_code: bool,
    /// Whether no other fetch follows, so that an interruption after this one is no error.
    pub(crate) is_last: bool,
    /// The size in bytes, if the sender has stated it.
    pub(crate) bytes: Option<u64>,
    /// Whether the content is a text: one file of a limited size, which is not saved.
    is_text: bool,
    /// The name that a code offers for all of the content.
    pub(crate) name: Option<PathBuf>,
    /// The published name by which the content was found, and the number of the sender's folder.
    pub(crate) published: Option<(String, u64)>,
    /// Whether no user has asked for this very version, so that a doubtful update is held.
    pub(crate) is_unattended: bool,
    /// The patterns that select entries; `None` fetches all.
    patterns: Option<Arc<Patterns>>,
}

impl Job {
    /// Parses a ticket or CID.
    pub(crate) fn new(text: &str) -> Result<Self, Error> {
        let source = Source::parse(text)?;
        Ok(Self {
            success: match source.path.is_empty() {
                true => Outcome::Received,
                false => Outcome::Partial,
            },
            source,
            doing: format!("get {}", abbreviate(text)),
            claim: None,
            has_ended: false,
            is_by_code: false,
            is_last: true,
            bytes: None,
            is_text: false,
            name: None,
            published: None,
            is_unattended: false,
            patterns: None,
        })
    }

    /// Returns the name of the directory that holds the state for resuming this fetch.
    pub(crate) fn id(&self) -> String {
        self.source.id()
    }

    /// Marks the ticket as one that the user has never seen, because it came through a code.
    pub(crate) fn by_code(mut self) -> Self {
        (self.is_by_code, self.doing) = (true, "fetch by the code".to_owned());
        self
    }

    /// Marks the content as a text: one file of a limited size, which is not saved.
    pub(crate) fn into_text(mut self) -> Self {
        self.is_text = true;
        self
    }

    /// Converts the error of a fetch. Repeating the command cannot reach a share that has ended,
    /// and the receiver cannot tell that from a sender who is offline.
    async fn explain(&self, node: &Node, error: GetError) -> Error {
        let is_unreached = match &error {
            GetError::Fetch(FetchError::AllSourcesFailed { without, .. }) => *without == 0,
            error => matches!(error, GetError::Fetch(FetchError::TimedOut { .. })),
        };
        let error = explain_fetch(node, self.doing.clone(), self.is_by_code, error).await;
        match (
            is_unreached && self.source.ticket.is_some(),
            self.is_by_code,
        ) {
            (false, _) => error,
            (true, true) => error.with_line(
                "if the sender has ended `share`, this code is void: ask for a new code, and the \
                 download resumes with it",
            ),
            (true, false) => error.with_line(
                "if the sender has ended `share`, ask for a new ticket: the download resumes with \
                 it, given the same -o",
            ),
        }
    }

    fn delivery(&self, fetched: Fetched, content: Option<fs::File>) -> Delivery {
        Delivery {
            fetched,
            content,
            is_text: self.is_text,
        }
    }

    /// Starts to report to the ticket's peer. A bare CID names no sender.
    fn report(&self, node: &Node) -> Option<Reporting> {
        let sender = self.source.sources().pop()?;
        Some(node.report_to(sender, self.source.root, self.claim.clone()))
    }
}

impl Fetcher<'_> {
    /// Fetches to `out`, by default under the content's own name, and returns the sender's reply.
    /// `-` stands for standard output. Fails after `emit` if entries were left out.
    pub(crate) async fn run(
        &self,
        job: Job,
        out: Option<&Path>,
        emit: Emit<'_, Delivery>,
    ) -> Result<Reply, Error> {
        if job.is_text {
            return self.spool(&job, emit).await;
        }
        if out.is_none_or(|it| it.is_relative() && it != Path::new("-")) {
            absolute(Path::new(".")).while_doing(|| job.doing.clone())?;
        }
        let direct = out.map(without_detour);
        let (given, out) = (out, direct.as_deref());
        let emit = &mut |mut delivery: Delivery| {
            if let Some((direct, given)) = out.zip(given).filter(|(a, b)| a != b) {
                delivery.fetched.respell(direct, given);
            }
            emit(delivery)
        };
        let job = Box::pin(self.choose(job, out)).await?;
        let why = match out {
            Some(out) if out != Path::new("-") => return self.save(&job, out, emit).await,
            Some(_) if job.patterns.is_some() => {
                "standard output takes one file: give its path, or a folder with -o"
            }
            Some(_) if self.update => "standard output cannot be updated: give -o a path",
            Some(_) => return self.spool(&job, emit).await,
            None if self.update && !job.is_named() && !job.default_name().exists() => {
                "a ticket has no name: give the path of the earlier download with -o"
            }
            None => return self.save(&job, &job.default_name(), emit).await,
        };
        Err(Error::new(Code::Usage, &job.doing, why))
    }

    /// Returns a node for the step `id`. `timeout` is as for [`Launcher::configure`].
    pub(crate) async fn lease(&self, id: &str, timeout: Option<Duration>) -> Result<Lease, Error> {
        match self.node {
            Some(node) => Ok(Lease::borrowed(node, self.dir)),
            None => self.launcher.launch(&self.dir.for_fetch(id), timeout).await,
        }
    }

    /// Sends an outcome without fetching.
    pub(crate) async fn send_outcome(&self, job: &Job, outcome: Outcome) -> Result<Reply, Error> {
        let id = format!("{}-report", job.source.id());
        let timeout = Some(self.launcher.timeout());
        let lease = self.lease(&id, timeout).await?;
        let sending = async { Ok(finish(job.report(&lease.node), outcome).await) };
        lease.run(sending).await
    }

    /// Fetches to `out`, unless it already matches the content.
    async fn save(&self, job: &Job, out: &Path, emit: Emit<'_, Delivery>) -> Result<Reply, Error> {
        let began = Instant::now();
        let source = &job.source;
        let conclude = &mut |fetched: Fetched| {
            emit(job.delivery(fetched.clone(), None))?;
            fetched.check_complete(self.overwrite || self.update, self.max_named)
        };
        // The CID at a path is only known once a peer was asked.
        let policy = self.policy(job);
        let mut known = None;
        if source.path.is_empty() && job.patterns.is_none() {
            known = Some(policy.inspect(source.root, out, None).await?);
        }
        // A seeder has to index the blocks.
        if self.seeding.is_none()
            && let Some(bytes) = known
                .as_ref()
                .and_then(|it| it.size_if_matches(source.root))
            && let Some(known) = known.take()
        {
            policy.record_present(known, source.root).await?;
            let fetched = Fetched {
                bytes,
                bytes_found: bytes,
                seconds: began.elapsed().as_secs_f64(),
                was_present: true,
                ..Fetched::new(source.root, out)
            };
            // This resends a lost receipt. A fetch by ticket needs no network here.
            let reply = match job.claim.is_some() && flush(out).await.is_ok() {
                true => self.send_outcome(job, job.success).await?,
                false => Reply::Missing,
            };
            return conclude(fetched).map(|()| reply);
        }
        // With a code, `out` already includes the offer's name, so a directory at that path
        // conflicts with a file. The type of an existing copy is also known without asking a peer.
        let is_copy = known.as_ref().is_some_and(|it| it.is_copy_of(source.root));
        let to = match is_copy || job.is_by_code && job.source.path.is_empty() {
            true => OutputPath::Exactly(out),
            false => OutputPath::AtOrInside(out),
        };
        self.fetch(job, to, known, &mut |_| Ok(()), conclude).await
    }

    /// Fetches a file into the data directory, where a repeated command resumes it, and emits it
    /// once it is complete and verified.
    async fn spool(&self, job: &Job, emit: Emit<'_, Delivery>) -> Result<Reply, Error> {
        let doing = || "write to standard output".to_owned();
        peerglass_store::private::directory(&self.dir.fetches()).while_doing(doing)?;
        let path = self.dir.fetches().join(format!("{}.out", job.source.id()));
        let deliver = &mut |fetched| {
            let file = fs::File::open(&path).while_doing(doing)?;
            // Removed first, so that nothing stays if the pipe is killed.
            fs::remove_file(&path).while_doing(doing)?;
            emit(job.delivery(fetched, Some(file)))
        };
        self.fetch(job, OutputPath::Stdout(&path), None, deliver, &mut |_| {
            Ok(())
        })
        .await
    }

    /// Downloads the content, calls `deliver`, reports the outcome, and calls `conclude`. A node
    /// that then stops waits for the receivers that are fetching from it.
    async fn fetch(
        &self,
        job: &Job,
        to: OutputPath<'_>,
        known: Option<Destination>,
        deliver: Emit<'_, Fetched>,
        conclude: Emit<'_, Fetched>,
    ) -> Result<Reply, Error> {
        let is_copy = known
            .as_ref()
            .is_some_and(|target| target.is_copy_of(job.source.root));
        self.check_source(job, is_copy && (self.seeding.is_some() || self.update))?;
        let timeout = Some(self.launcher.timeout());
        let lease = self.lease(&job.source.id(), timeout).await?;
        let node = &lease.node;
        let fetching = async {
            let reporting = job.report(node);
            let download = Box::pin(self.download(node, job, to, known, reporting.as_ref()));
            let sender = job.source.sources().pop();
            let fetched = match sender.filter(|_| node.is_anywhere() && !is_copy) {
                Some(sender) => when_reachable(node, sender, job.bytes, download).await,
                None => download.await,
            };
            let fetched = fetched.and_then(|fetched| deliver(fetched.clone()).map(|()| fetched));
            let outcome = match &fetched {
                Ok(it) if it.left_out.is_empty() => job.success,
                Ok(_) => Outcome::Partial,
                // Declining a code could end a share that the user may still want.
                Err(why) if why.is_held() && job.claim.is_none() => Outcome::Declined,
                Err(_) => Outcome::Failed,
            };
            let mut replying = Box::pin(finish(reporting, outcome));
            let reply = match outcome == job.success {
                true => tokio::time::timeout(REPLY_WAIT, &mut replying).await.ok(),
                false => Some((&mut replying).await),
            };
            if let OutputPath::Stdout(path) = to
                && let Err(why) = forget_spooled(node, path).await
            {
                self.dir.reporter.warn(why);
            }
            let fetched = fetched?;
            let took = Duration::from_secs_f64(fetched.seconds);
            let size = fetched.bytes;
            let sources = fetched.sources;
            conclude(fetched)?;
            let lingers = lease.owns_node() && !matches!(to, OutputPath::Stdout(_));
            let lingering = Lingering {
                sender: job.source.sources().pop(),
                is_last: job.is_last,
                took,
                size,
                sources,
                idle_timeout: self.launcher.timeout(),
            };
            let serving = async move {
                let reply = match reply {
                    Some(reply) => reply,
                    None => replying.await,
                };
                if lingers {
                    lingering.run(node, &self.dir.reporter).await;
                }
                reply
            };
            Ok((reply.unwrap_or(Reply::Missing), serving))
        };
        lease.fetch_and_serve(fetching, job.is_last).await
    }

    /// Fails if no peer can be asked for the content.
    fn check_source(&self, job: &Job, has_copy: bool) -> Result<(), Error> {
        if job.has_ended && !has_copy {
            let why = "it was shared with --once, and the share ended when you received or \
                       declined it: ask the sender for a new code";
            return Err(Error::new(Code::NotFound, "fetch by the code", why));
        }
        if job.source.ticket.is_none() && self.launcher.options.is_anywhere() {
            let why = "--anywhere discloses no CID: give a code or ticket, or use --network ipfs";
            return Err(Error::new(Code::Usage, &job.doing, why));
        }
        Ok(())
    }

    /// Returns once the content is verified and flushed to the disk.
    async fn download(
        &self,
        node: &Node,
        job: &Job,
        to: OutputPath<'_>,
        known: Option<Destination>,
        reporting: Option<&Reporting>,
    ) -> Result<Fetched, Error> {
        let began = Instant::now();
        let node = job.source.restrict_disclosure(node);
        let policy = self.policy(job);
        let get = self.locate(&node, job, to).await?;
        let root = get.root;
        let is_in_order = matches!(to, OutputPath::Stdout(_));
        let mut prepared = match is_in_order {
            true => Prepared::unrecorded(get),
            false => match Box::pin(policy.prepare(&node, get, known)).await {
                Ok(prepared) => prepared,
                Err(Failure::Get(error)) => return Err(job.explain(&node, *error).await),
                Err(Failure::Other(error)) => return Err(error),
            },
        };
        let arrivals = std::mem::take(&mut prepared.arrivals);
        let mut senders = BTreeMap::new();
        for peer in arrivals.iter().filter_map(|it| it.from) {
            *senders.entry(peer).or_default() += 1;
        }
        let inner_blocks: u64 = senders.values().sum();
        let mut available = None;
        let is_update = prepared.is_update();
        if let Some((get, scope)) = prepared.download.take() {
            let meter = self.dir.reporter.display(Stage::Fetching, 0);
            let too_long = Notify::new();
            let progress = |progress: peerglass_node::Progress| {
                // The received bytes include inner blocks, which the total does not.
                let total = progress.download.total;
                let most = total.saturating_sub(u64::from(progress.download.missing > 0));
                let done = progress.download.bytes.min(most);
                reporting.inspect(|reporting| reporting.set_progress(done));
                if let Some(peer) = progress.from {
                    *senders.entry(peer).or_default() += 1;
                }
                meter(Progress::fetching(done, total, senders.len()));
                // A text is fetched without confirmation, whatever size its sender has claimed.
                if job.is_text && total > MAX_TEXT {
                    too_long.notify_one();
                }
            };
            let is_long_lived = self.dir.service.is_some();
            let getting = get_when_free(&node, &get, &scope, is_in_order, progress, is_long_lived);
            let result = tokio::select! {
                result = getting => result,
                () = too_long.notified() => return Err(text_too_long()),
            };
            let result = match result {
                Ok(result) => available.insert(result),
                Err(error) => return Err(self.explain(&node, job, &get, error).await),
            };
            // Blocks that were found in place are not reported one by one.
            let total = result.fetched.finished.progress.total;
            meter(Progress::fetching(total, total, senders.len()));
        }
        let written = Box::pin(policy.finish(&node, prepared, available.as_ref())).await?;
        // A source that is still connected may have a better connection type by now.
        let ways = available.iter().flat_map(|it| &it.ways);
        let mut ways = BTreeMap::from_iter(ways.filter_map(|(id, way)| Some((*id, (*way)?))));
        ways.extend(node.status().await.into_iter().flat_map(|it| it.ways));
        let blocks = senders
            .iter()
            .map(|(peer, blocks)| (peer.to_string(), *blocks));
        let mut fetched = Fetched {
            blocks_by_peer: blocks.collect(),
            ways: count_connection_types(&ways, |peer| senders.contains_key(peer)),
            ..Fetched::of(root, written, available.as_ref().map(|it| &it.fetched))
        };
        fetched.blocks += inner_blocks;
        fetched.bytes_received += arrivals.iter().map(|it| it.bytes).sum::<u64>();
        fetched.sources = fetched.sources.max(senders.len() as u32);
        if is_update {
            fetched.seconds = began.elapsed().as_secs_f64();
            fetched.bytes_found = fetched.bytes.saturating_sub(fetched.bytes_received);
            fetched.was_present = senders.is_empty() && fetched.changes.is_empty();
        }
        Ok(fetched)
    }

    fn policy(&self, job: &Job) -> Policy {
        let (name, folder) = job.published.clone().unzip();
        Policy {
            records: Records::new(self.dir.path()),
            reporter: self.dir.reporter.clone(),
            patterns: job.patterns.clone(),
            update: self.update,
            origin: Origin {
                sender: job.source.ticket.as_ref().map(|it| it.peer.to_bytes()),
                folder,
                name,
                part: Some(job.source.path.clone()),
            },
            is_unattended: job.is_unattended,
            serves: self.seeding.is_some() || self.dir.service.is_some() || self.dir.is_named(),
        }
    }

    /// Resolves the path inside the share, and chooses the target.
    async fn locate(&self, node: &Node, job: &Job, to: OutputPath<'_>) -> Result<Get, Error> {
        let source = &job.source;
        let sources = job.source.sources();
        let find = async {
            let root = node.resolve(source.root, &source.path, &sources).await?;
            let found = match to.depends_on_kind() || !source.path.is_empty() {
                true => Some(node.look(root, &sources).await?),
                false => None,
            };
            Ok((root, found))
        };
        let (root, found) = match find.await {
            Ok(found) => found,
            Err(error) => return Err(job.explain(node, error).await),
        };
        let out = to.path(found.as_ref(), source);
        let out = out.blaming_input(|| job.doing.clone())?;
        if found == Some(Found::File)
            && let OutputPath::AtOrInside(folder) = to
            && is_folder(folder)
        {
            make_folder(folder)?;
        }
        Ok(Get {
            sources,
            overwrite: self.overwrite,
            ..Get::new(root, &out)
        })
    }

    /// Converts the error of a download, and adds a remedy that can work.
    async fn explain(&self, node: &Node, job: &Job, get: &Get, error: GetError) -> Error {
        let why = match error {
            GetError::Download(DownloadError::OutputExists(path)) => {
                let is_folder = get.root.codec() != RAW
                    && matches!(
                        node.look(get.root, &get.sources).await,
                        Ok(Found::Directory)
                    );
                let why = output_exists(&path, is_folder, self.overwrite);
                let can_update = is_folder == path.is_dir() && !path.is_symlink();
                match self.overwrite || self.update || !can_update {
                    true => why,
                    false => format!("{why}. {OR_UPDATE}"),
                }
            }
            GetError::Download(DownloadError::PartExists(part)) => {
                part_exists(node.store(), get, &part).await
            }
            GetError::Download(DownloadError::Storage(StorageError::Denied { path, .. }))
                if is_read_only(&path) =>
            {
                format!("{} is read-only: {CLEAR_READ_ONLY}", path.display())
            }
            error => return job.explain(node, error).await,
        };
        Error::new(Code::Failed, &job.doing, why)
    }
}

/// Sends the outcome, if there is a sender.
async fn finish(reporting: Option<Reporting>, outcome: Outcome) -> Reply {
    match reporting {
        Some(reporting) => reporting.finish(outcome).await,
        None => Reply::Noted,
    }
}

/// Removes the complete download at `path` from the store, which would list and serve it.
async fn forget_spooled(node: &Node, path: &Path) -> Result<(), Error> {
    let doing = || "remove the temporary download".to_owned();
    let store = node.store().clone();
    let path = path.to_owned();
    let forget = move || {
        store.unshare_path(&path).while_doing(doing)?;
        store.collect().while_doing(doing)
    };
    blocking(forget).await?;
    node.look_at_audiences().await.while_doing(doing)
}

/// Runs a fetch. On a node that `is_long_lived`, a cancelled fetch releases its target in the
/// background, so a busy target is retried for [`RELEASE_WAIT`].
async fn get_when_free(
    node: &Node,
    get: &Get,
    scope: &Scope,
    is_in_order: bool,
    mut progress: impl FnMut(peerglass_node::Progress) + Send,
    is_long_lived: bool,
) -> Result<Available, GetError> {
    let began = Instant::now();
    loop {
        match node
            .get_available(get.clone(), scope.clone(), is_in_order, &mut progress)
            .await
        {
            Err(GetError::Download(DownloadError::Busy(_)))
                if is_long_lived && began.elapsed() < RELEASE_WAIT =>
            {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            fetched => return fetched,
        }
    }
}

/// Abbreviates a ticket for an error message.
fn abbreviate(text: &str) -> String {
    if text.chars().count() <= 70 {
        text.to_owned()
    } else {
        text.chars().take(24).chain(['…']).collect()
    }
}
