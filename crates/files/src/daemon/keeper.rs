//! [`Keeper`]: the task of one kept download.
//!
//! ```text
//!   follow:  a newer publication ──▶ look the name up ──▶ another CID ──┐
//!                                                                       ▼ cancels
//!   fetch:   attempt ──▶ arrived: announce it, and wait          ◀── the record's source
//!               └──▶ failed: retry after a backoff, or sooner if a peer connects
//! ```
//!
//! A publication is accepted only if its version is above the recorded one, so neither a peer that
//! still holds an old record nor a restart rolls the download back.

mod target;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peerglass_core::internal::backoff;
use peerglass_core::plain::one_line;
use peerglass_node::internal::NodeExt;
use peerglass_node::internal::Publication;
use peerglass_node::reports::Claim;
use peerglass_node::{Network, PeerInfo, Ticket, comparable};
use peerglass_store::disk::FINDABLE;
use peerglass_store::unixfs::Entry;
use peerglass_store::update::Notes;
use peerglass_store::{BlockSource, Cid, parse_cid};
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use crate::change::ChangeKind;
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::follow::followed::load_followed;
use crate::get::{Delivery, Fetched, Fetcher, Job};
use crate::kept::feed::{Feed, keep_dialling, peer_identified};
use crate::kept::running::Activity;
use crate::kept::{Arrived, Record, Subscription};
use crate::node::Launcher;
use crate::options::get::Seeding;
use crate::report::{Meter, Progress, Stage};
use crate::service::Service;
use crate::source::Source;
use crate::tasks::blocking;
use crate::text::{name, name_some};

/// The initial and maximum backoff between failed attempts.
const BACKOFF: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(300)];
/// The maximum wait for the published directory before a written version counts as complete.
const LISTING_WAIT: Duration = Duration::from_secs(2);
/// The maximum number of a publisher's names in an error.
const MAX_NAMED: usize = 10;

pub(super) struct Keeper {
    service: Service,
    /// The download's key in the saved state.
    id: u64,
    record: watch::Sender<Record>,
    activity: watch::Sender<Activity>,
    /// The publications of the followed peer, if the download has a publisher.
    feed: Option<Arc<Feed>>,
    /// Held while an attempt may change the target.
    target_lock: Arc<Mutex<()>>,
}

impl Keeper {
    pub(super) async fn new(service: &Service, id: u64, record: Record) -> Result<Self, Error> {
        let mut keeper = Self {
            service: service.clone(),
            id,
            record: watch::Sender::new(record),
            activity: watch::Sender::default(),
            feed: None,
            target_lock: Arc::default(),
        };
        if let Some(subscription) = keeper.record().publisher {
            // A peer that is not followed now may be followed again later.
            let publisher = keeper.followed(&subscription).await.or_else(|_| {
                let id = subscription.peer.parse();
                let id = id.while_doing(|| format!("follow {}", subscription.called))?;
                let addresses = Vec::new();
                Ok::<_, Error>(PeerInfo { id, addresses })
            })?;
            keeper.feed = Some(service.feeds.of(&service.node, service.network, publisher));
        }
        Ok(keeper)
    }

    pub(super) fn record(&self) -> Record {
        self.record.borrow().clone()
    }

    pub(super) fn start(self) {
        let running = self.service.downloads.clone();
        let id = self.id;
        let (record, activity) = (self.record.subscribe(), self.activity.subscribe());
        let task = tokio::spawn(async move {
            tokio::select! {
                never = self.follow() => match never {},
                never = self.fetch_each_version() => match never {},
            }
        });
        running.add(id, task, record, activity);
    }

    /// Waits up to `time` for an acceptable publication, if the download is from a followed peer.
    /// Returns the last rejection, not the first, because the feed's publication may be outdated.
    pub(super) async fn await_publication(&self, time: Duration) -> Result<(), Error> {
        let (Some(feed), mut outcome) = (&self.feed, Ok(())) else {
            return Ok(());
        };
        let mut latest = feed.latest.clone();
        let accepting = async {
            loop {
                let publication = *latest.borrow_and_update();
                if let Some(publication) = publication {
                    outcome = self.accept(publication).await;
                }
                if publication.is_some() && outcome.is_ok() || latest.changed().await.is_err() {
                    break;
                }
            }
        };
        // Without an answer in time, the task goes on waiting.
        let _ = tokio::time::timeout(time, accepting).await;
        outcome
    }

    /// Applies each new publication of the followed peer, and retries after a failure.
    async fn follow(&self) -> Infallible {
        let (Some(feed), mut failures) = (&self.feed, 0) else {
            std::future::pending().await
        };
        let mut latest = feed.latest.clone();
        loop {
            let publication = *latest.borrow_and_update();
            let problem = match publication {
                Some(publication) => tokio::select! {
                    accepted = self.accept(publication) => accepted.err(),
                    // The publisher no longer has the directory of a publication that it replaced.
                    Ok(()) = latest.changed() => continue,
                },
                None => None,
            };
            self.report(|it| &mut it.publication_error, problem.as_ref());
            failures = tokio::select! {
                Ok(()) = latest.changed() => 0,
                () = self.back_off(failures, true), if problem.is_some() => {
                    failures.saturating_add(1)
                }
                else => std::future::pending().await,
            };
        }
    }

    /// Adopts the content that `publication` has under the subscribed name as the version to fetch,
    /// unless the publication is outdated.
    async fn accept(&self, publication: Publication) -> Result<(), Error> {
        let record = self.record();
        let is_newer = |it: &&Subscription| it.version < publication.version;
        let Some(subscription) = record.publisher.as_ref().filter(is_newer) else {
            return Ok(());
        };
        let PeerInfo { id, addresses } = self.followed(subscription).await?;
        let source = Source::parse(&record.request.source).ok();
        let (shares, notes) = self.shares_in(publication.folder).await?;
        let path = subscription.path.clone();
        let Some(path) = path.or_else(|| name_of(source.as_ref()?, &shares, &notes)) else {
            return Ok(());
        };
        let (wanted, inside) = path.split_once('/').unwrap_or((&path, ""));
        let share = look_up(&subscription.called, &shares, wanted)?;
        let ticket = Ticket {
            cid: share.cid,
            peer: id,
            addresses,
        };
        let is_new = source.as_ref().is_none_or(|it| it.root != share.cid);
        let folder = notes.lineage(&share.name).folder;
        // A ticket does not name its folder, so the copy learns that from one more attempt.
        let is_unnamed = subscription.folder.is_none() && folder != 0;
        let new = (is_new || is_unnamed).then(|| format!("{ticket}/{inside}/"));
        // The user has asked for the version that the name first leads to.
        let is_later = is_new && source.is_some() && subscription.path.is_some();
        self.save(|record| {
            if let Some(subscription) = &mut record.publisher {
                (subscription.path, subscription.version) = (Some(path), publication.version);
                subscription.folder = Some(folder);
            }
            if let Some(new) = new {
                if is_later {
                    // The copy may be half updated when the version that has arrived returns.
                    record.reopen();
                }
                record.request.source = new;
                record.request.claim.take_if(|_| is_new);
            }
        })
        .await;
        Ok(())
    }

    /// Returns the publisher's addresses, or fails if the user has stopped following it.
    async fn followed(&self, subscription: &Subscription) -> Result<PeerInfo, Error> {
        let dir = DataDir::of(&self.service)?;
        let all = blocking(move || load_followed(&dir)).await?;
        let publisher = all.iter().find(|it| it.peer == subscription.peer);
        publisher.and_then(|it| it.info()).ok_or_else(|| {
            let why = format!("you no longer follow {}", subscription.called);
            Error::new(Code::Usage, "look for a new version", why)
        })
    }

    /// Lists a published directory. Any peer may be asked for it, because its CID is public.
    async fn shares_in(&self, folder: Cid) -> Result<(Vec<Entry>, Notes), Error> {
        let doing = || "read what is published".to_owned();
        let listed = self.service.node.list_directory(folder).await;
        let mut shares = listed.while_doing(doing)?;
        shares.retain(|it| it.name != FINDABLE.as_bytes());
        let store = self.service.node.store().clone();
        let block = blocking(move || store.read(&folder).while_doing(doing)).await?;
        Ok((shares, Notes::of(&block)))
    }

    async fn fetch_each_version(&self) -> Infallible {
        let mut record = self.record.subscribe();
        loop {
            let source = record.borrow().request.source.clone();
            self.activity
                .send_modify(|activity| (activity.progress, activity.fetch_error) = (None, None));
            // The sender is in `self`, so the channel is open.
            let replaced = async { drop(record.wait_for(|it| it.request.source != source).await) };
            tokio::select! {
                biased;
                () = replaced => {}
                never = self.fetch_and_serve(&source) => match never {},
            }
        }
    }

    async fn fetch_and_serve(&self, source: &str) -> Infallible {
        let node = &self.service.node;
        // `PEER/NAME` does not parse until `accept` has replaced it with a ticket.
        let Ok(parsed) = Source::parse(source) else {
            std::future::pending().await
        };
        let mut failures = 0;
        let attempts = async {
            while self.record().current().is_none() {
                (self.activity).send_modify(|it| it.progressed = Some(Instant::now()));
                let problem = self.attempt(source, &parsed).await.err();
                self.activity.send_modify(|it| it.progress = None);
                self.report(|it| &mut it.fetch_error, problem.as_ref());
                if let Some(problem) = problem {
                    self.back_off(failures, problem.code() == Code::NotFound)
                        .await;
                    failures = failures.saturating_add(1);
                }
            }
        };
        tokio::select! {
            biased;
            () = attempts => {}
            never = keep_dialling(node, parsed.sources().pop()) => match never {},
        }
        if let Some(Ok(cid)) = self.record().current().map(|it| parse_cid(&it.cid)) {
            node.joined().await;
            // Without a provider record, peers still find this node by mDNS and through the sender.
            let _ = node.announce(cid).await;
        }
        self.restore_listing().await;
        std::future::pending().await
    }

    /// Fetches the published directory again, because an update removes unused blocks. Followers
    /// that return while the publisher is offline need it.
    async fn restore_listing(&self) {
        if let Some(publication) = self.feed.as_ref().and_then(|it| *it.latest.borrow()) {
            let _ = self.shares_in(publication.folder).await;
        }
    }

    /// Fetches `source`, whose parsed form is `parsed`, and records that it has arrived.
    async fn attempt(&self, source: &str, parsed: &Source) -> Result<(), Error> {
        self.claim_target(parsed).await?;
        let record = self.record();
        let service = &self.service;
        let request = &record.request;
        let activity = self.activity.clone();
        let mut dir = DataDir::of(service)?;
        // The threads of a cancelled attempt run until their next cancellation check. They hold its
        // reporter, and therefore this lock.
        let target_lock = Arc::clone(&self.target_lock).lock_owned().await;
        let (reporter, _guard) = dir.reporter.cancellable();
        dir.reporter = reporter.with_meters(move |_, _| {
            let _held = &target_lock;
            meter(activity.clone())
        });
        let launcher = Launcher::new(dir.clone(), (*service.options).clone(), None);
        let fetcher = Fetcher {
            dir: &dir,
            launcher: &launcher,
            overwrite: request.overwrite,
            update: request.update,
            only: &request.only,
            // A copy that is in place already has to be indexed.
            seeding: Some(Seeding::default()),
            max_named: Some(MAX_NAMED),
            node: Some(&service.node),
        };
        let mut job = Job::new(source)?;
        let publisher = record.publisher.as_ref();
        job.published = publisher.and_then(|it| it.path.clone().zip(it.folder));
        job.is_unattended = !record.is_confirmed;
        job.claim = (request.claim.clone()).map(|(token, item)| Claim::new(token, item));
        let mut result = Fetched::default();
        let emit = &mut |Delivery { fetched, .. }| {
            result = fetched;
            Ok(())
        };
        fetcher.run(job, Some(&record.target()), emit).await?;
        // The publisher may leave as soon as its followers are complete.
        let _ = tokio::time::timeout(LISTING_WAIT, self.restore_listing()).await;
        self.arrived(source, result).await;
        Ok(())
    }

    /// Records that the version at `source` is complete, and stops announcing the previous one.
    async fn arrived(&self, source: &str, fetched: Fetched) {
        let service = &self.service;
        let target = self.record().target();
        let path = name(&target);
        service.reporter.info(format_args!("{path} is complete"));
        let changes = |kind| fetched.changes.iter().filter(move |it| it.kind == kind);
        let paths = |kind| Vec::from_iter(changes(kind).map(|it| it.path.clone()));
        let conflicts = changes(ChangeKind::Conflict).filter_map(|it| it.other.clone());
        let conflicts = Vec::from_iter(conflicts);
        for own in conflicts.iter().map(one_line) {
            (service.reporter).warn(format_args!("changed on both sides; your version is {own}"));
        }
        let arrived = Arrived {
            source: source.to_owned(),
            changed: paths(ChangeKind::Kept),
            deleted: paths(ChangeKind::Deleted),
            cid: fetched.cid,
            bytes: fetched.bytes,
            conflicts,
        };
        let earlier = self.record().arrived.and_then(|it| parse_cid(&it.cid).ok());
        self.save(|record| {
            record.arrived = Some(arrived);
            record.request.update = true;
            record.end_permissions();
        })
        .await;
        self.activity.send_modify(|it| it.has_arrived = true);
        let roots = service.node.store().roots().unwrap_or_default();
        if let Some(earlier) = earlier.filter(|cid| roots.iter().all(|it| it.cid != *cid)) {
            // This only fails when the node has stopped.
            let _ = service.node.withdraw(earlier).await;
        }
    }

    /// Changes the record, and writes it unless the download has been ended.
    async fn save(&self, change: impl FnOnce(&mut Record)) {
        self.record.send_modify(change);
        // The latest state is read under the file's lock, so that writes cannot be reordered.
        let id = self.id;
        let record = self.record.subscribe();
        self.service
            .persist(move |saved| {
                if let Some(saved) = saved.downloads.get_mut(&id) {
                    saved.clone_from(&record.borrow());
                }
            })
            .await;
    }

    /// Shows `problem` in the status, and logs it unless it repeats the previous one.
    fn report(&self, field: fn(&mut Activity) -> &mut Option<String>, problem: Option<&Error>) {
        let new = problem.map(summary);
        let mut old = None;
        self.activity
            .send_modify(|activity| old = std::mem::replace(field(activity), new.clone()));
        if let Some(problem) = problem.filter(|_| new != old) {
            let target = self.record().target();
            let path = name(&target);
            (self.service.reporter).warn(format_args!("{path} is kept, but the node {problem}"));
        }
    }

    /// Backs off before the next attempt. The wait ends early when the sender connects or, if the
    /// last attempt `lacked_source`, any peer. The latter does not apply on the public network,
    /// where peers connect all the time.
    async fn back_off(&self, failures: u32, lacked_source: bool) {
        let source = Source::parse(&self.record().request.source).ok();
        let sender = source.and_then(|it| Some(it.ticket?.peer));
        let any_peer = lacked_source && self.service.network != Network::Ipfs;
        tokio::select! {
            () = sleep(backoff::delay(BACKOFF[0], failures, BACKOFF[1])) => {}
            () = peer_identified(&self.service.node, |peer| any_peer || Some(peer) == sender) => {}
        }
    }
}

/// Returns the path of `source` among the published `shares` or their earlier versions.
fn name_of(source: &Source, shares: &[Entry], notes: &Notes) -> Option<String> {
    let current = shares.iter().find(|it| it.cid == source.root);
    let later = || {
        shares
            .iter()
            .find(|it| notes.lineage(&it.name).had(&source.root))
    };
    let name = str::from_utf8(&current.or_else(later)?.name).ok()?;
    Some(match source.path.as_str() {
        "" => name.to_owned(),
        inside => format!("{name}/{inside}"),
    })
}

/// Returns the share named `wanted` among those of the peer that is `called` so.
fn look_up<'a>(called: &str, shares: &'a [Entry], wanted: &str) -> Result<&'a Entry, Error> {
    let text = |it: &Entry| String::from_utf8_lossy(&it.name).into_owned();
    let exact = shares.iter().find(|it| it.name == wanted.as_bytes());
    let is_alike = |entry: &&Entry| comparable(&text(entry)) == comparable(wanted);
    exact
        .or_else(|| shares.iter().find(is_alike))
        .ok_or_else(|| {
            let names = name_some(shares.iter().map(text), shares.len());
            let why = match shares.is_empty() {
                true => format!("{called} publishes nothing"),
                false => format!("{called} publishes only {names}"),
            };
            Error::new(Code::NotFound, format!("find {wanted}"), why)
        })
}

/// Returns `problem` as one line. The advice for a missing source is left out, because the daemon
/// waits for one.
fn summary(problem: &Error) -> String {
    let text = problem.to_string();
    let lines = match problem.code() {
        Code::NotFound => 1,
        _ => usize::MAX,
    };
    Vec::from_iter(text.lines().take(lines).map(str::trim)).join("; ")
}

fn meter(activity: watch::Sender<Activity>) -> Meter {
    Box::new(move |progress: Progress| {
        activity.send_modify(|it| {
            let new = (progress.done, progress.total);
            if it.measured.replace(new) != Some(new) {
                it.progressed = Some(Instant::now());
            }
            if progress.stage == Stage::Fetching && progress.sources > 0 {
                it.progress = Some(new);
            }
        });
    })
}
