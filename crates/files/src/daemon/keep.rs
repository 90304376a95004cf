//! Accepts, starts and ends kept downloads.

use std::path::PathBuf;
use std::time::Duration;

use peerglass_node::internal::NodeExt;
use peerglass_store::parse_cid;
use peerglass_store::update::Records;

use super::keeper::Keeper;
use crate::bins::{Undone, undo};
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::follow::followed::{load_followed, published_name};
use crate::kept::{KeepRequest, Kept, Record, Subscription};
use crate::output_paths::is_same_path;
use crate::saved::Contents;
use crate::service::Service;
use crate::source::Source;
use crate::tasks::blocking;

/// A request's maximum wait for the publication of a followed peer, so that the reply can report a
/// mistyped name.
const PUBLICATION_WAIT: Duration = Duration::from_secs(3);
/// A request's maximum wait for each check of an existing target.
const TARGET_WAIT: Duration = Duration::from_secs(1);
/// A repeated request's maximum wait for the comparison of its target with the content, so that the
/// reply can name the differences.
const COMPARISON_WAIT: Duration = Duration::from_secs(10);

impl Service {
    /// Records a download, and starts it. A repeated request triggers an immediate retry.
    pub(super) async fn keep(&self, request: KeepRequest) -> Result<Kept, Error> {
        let dir = DataDir::of(self)?;
        let scope = self.scope();
        let new = blocking(move || record_of(&dir, request, scope)).await?;
        let saved = self.saved.load().await?;
        let repeated = repeated_by(&new, &saved, &Records::new(self.node.store().dir()));
        let had_arrived = repeated.is_some_and(|(_, old)| old.current().is_some());
        let halted = repeated.filter(|(id, _)| self.downloads.has(**id));
        let repeated = repeated.map(|(id, _)| *id);
        if let Some((id, _)) = halted {
            self.downloads.end(*id).await;
        }
        let inserted = self
            .saved
            .edit(move |it| insert_record(it, repeated, new))
            .await;
        if let Some((id, old)) = halted.filter(|_| inserted.is_err()) {
            self.start_download(*id, old.clone()).await;
        }
        let (id, record) = inserted?;
        let keeper = Keeper::new(self, id, record).await?;
        // The task reports every other outcome.
        let unknown = keeper.await_publication(PUBLICATION_WAIT).await.err();
        let unknown = unknown.filter(|why| why.code() == Code::NotFound);
        let refusal = match (repeated, unknown) {
            (Some(_), _) => None,
            (None, Some(why)) => Some(why),
            (None, None) => keeper.target_conflict(TARGET_WAIT).await,
        };
        if let Some(why) = refusal {
            self.saved.edit(move |it| it.downloads.remove(&id)).await?;
            return Err(why);
        }
        let record = keeper.record();
        let wait = match record.target().exists() {
            true if had_arrived && record.request.update => COMPARISON_WAIT,
            true if repeated.is_some() || !record.request.may_replace() => TARGET_WAIT,
            _ => Duration::ZERO,
        };
        keeper.start();
        // After the timeout, only the status reports a conflict or a difference.
        let _ = tokio::time::timeout(wait, self.downloads.first_activity(id)).await;
        Ok(self.downloads.describe(id, &record, self.node.store()))
    }

    /// Serves the version of a recorded download that has arrived, and resumes the download.
    pub(super) async fn start_download(&self, id: u64, mut record: Record) {
        let cid = record.arrived.as_ref().map(|it| parse_cid(&it.cid));
        // The store has no root for a download of only selected files.
        if let Some(Ok(cid)) = cid.filter(|_| !record.request.is_selection())
            && !matches!(self.node.serve_again(cid).await, Ok(true))
        {
            // The store has lost the root; an update indexes the target's files again.
            record.request.update = true;
            if let Some(arrived) = &mut record.arrived {
                arrived.source.clear();
            }
        }
        match Keeper::new(self, id, record).await {
            Ok(keeper) => keeper.start(),
            Err(why) => self.reporter.warn(why),
        }
    }

    /// Undoes the last change of `copy`, while a download that is kept there stands still.
    pub(super) async fn undo(&self, copy: PathBuf) -> Result<Undone, Error> {
        let mut halted = self.saved.load().await?.downloads;
        halted.retain(|id, it| it.is_identified_by(&copy) && self.downloads.has(*id));
        self.halt_downloads(copy.clone()).await;
        let (store, saved) = (self.node.store().clone(), self.saved.clone());
        let undone = blocking(move || undo(&store, &saved, &copy)).await;
        for (id, record) in self.saved.load().await?.downloads {
            if halted.contains_key(&id) {
                self.start_download(id, record).await;
            }
        }
        let refreshed = self.node.look_at_audiences().await;
        refreshed.while_doing(|| "stop serving the undone version".to_owned())?;
        undone
    }

    /// Ends the tasks of the downloads with this path or CID.
    pub(super) async fn halt_downloads(&self, what: PathBuf) {
        // Without a readable file, no download runs.
        let saved = self.saved.load().await.unwrap_or_default();
        for (id, _) in saved
            .downloads
            .iter()
            .filter(|(_, it)| it.is_identified_by(&what))
        {
            self.downloads.end(*id).await;
        }
    }
}

/// Builds the record of a new request. Its `origin` is the source without addresses, which
/// identifies a repeat of the request.
fn record_of(dir: &DataDir, request: KeepRequest, scope: String) -> Result<Record, Error> {
    let followed = load_followed(dir)?;
    let (origin, publisher, path) = match published_name(&followed, &request.source)? {
        Some((publisher, path)) => (
            format!("{}/{path}", publisher.peer),
            Some(publisher),
            Some(path),
        ),
        None => {
            let source = Source::parse(&request.source)?;
            let sender = source.ticket.as_ref().map(|it| it.peer.to_string());
            let publisher = followed.iter().find(|it| Some(&it.peer) == sender.as_ref());
            (source.id(), publisher, None)
        }
    };
    Ok(Record {
        is_confirmed: request.may_replace(),
        request,
        origin,
        scope,
        publisher: publisher.map(|it| Subscription {
            called: it.name.clone(),
            peer: it.peer.clone(),
            path,
            version: (0, 0),
            folder: None,
        }),
        arrived: None,
    })
}

/// Returns the download that has the same origin as `new`, and is at or inside its target.
fn repeated_by<'a>(
    new: &Record,
    saved: &'a Contents,
    records: &Records,
) -> Option<(&'a u64, &'a Record)> {
    let at = |target: PathBuf| {
        let mut all = saved.downloads.iter();
        all.find(|(_, old)| old.origin == new.origin && is_same_path(&target, &old.target()))
    };
    let inside = || {
        let inner = new.target().join(new.request.file_name.as_ref()?.path());
        // A target that is a download itself is meant, and not a copy inside it.
        (!inner.is_dir() || !records.has(&new.target())).then(|| at(inner))?
    };
    at(new.target()).or_else(inside)
}

/// Records a request, and returns its id and record. A `repeated` request continues from the
/// version that it has reached, and checks the target's files.
fn insert_record(saved: &mut Contents, repeated: Option<u64>, mut new: Record) -> (u64, Record) {
    // A version that another download has seen from this peer rules out older publications.
    if let Some(new) = &mut new.publisher {
        let all = saved.downloads.values().flat_map(|it| &it.publisher);
        let seen = all.filter(|it| it.peer == new.peer).map(|it| it.version);
        let (sequence, expiry) = seen.max().unwrap_or_default();
        // Only a greater version is accepted, so start just below the one that was seen.
        new.version = (sequence, expiry.saturating_sub(1));
    }
    if let Some(old) = repeated.and_then(|id| saved.downloads.remove(&id)) {
        // No update follows a link, so the user may have named what it leads to instead.
        let is_same = is_same_path(&new.target(), &old.target());
        let replaces_link = is_same && old.target().is_symlink();
        let request = &mut new.request;
        request.file_name = old.request.file_name;
        if !replaces_link {
            request.target = old.request.target;
        }
        request.claim = request.claim.take().or(old.request.claim);
        request.update = !request.overwrite && (request.update || old.request.update);
        if let (Some(new), Some(earlier)) = (&mut new.publisher, old.publisher)
            && earlier.path.is_some()
        {
            (new.path, new.version, new.folder) = (earlier.path, earlier.version, earlier.folder);
            request.source = old.request.source;
        }
    }
    saved.last_id += 1;
    saved.downloads.insert(saved.last_id, new.clone());
    (saved.last_id, new)
}
