//! Sharing: the steps that a node performs. [`plan`] puts them in order.

mod copied;
mod escapes;
mod exceptions;
mod excludes;
mod listing;
mod mistakes;
mod moved;
mod names;
mod once;
mod others;
pub(crate) mod outcome;
pub(crate) mod plan;
mod remembered;
mod request;
mod sightings;
mod walk;

use std::path::{MAIN_SEPARATOR, Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use peerglass_node::internal::NodeExt;
use peerglass_node::{Network, Node, Ticket};
use peerglass_store::disk::Root;
use peerglass_store::internal::DiskStoreExt;
use peerglass_store::{Cid, StorageError, Why, export, parse_cid, unixfs};

use self::listing::{Decisions, Omitted};
use self::outcome::{Protected, Share};
use crate::error::{Error, While};
use crate::offer::Offer;
use crate::output_paths::is_same_path;
use crate::report::{Reporter, Stage};
use crate::requests::ShareRequest;
use crate::saved::HandedShare;
use crate::service::Service;
use crate::stores::entry::{Entry, cids};
use crate::tasks::blocking;

/// Hashes the path of `request`, and starts serving it. `on_read` receives the bytes read so far.
pub(crate) async fn import_share(
    service: &Service,
    request: &ShareRequest,
    reporter: &Reporter,
    on_read: impl Fn(u64) + Send + 'static,
) -> Result<(Share, Ticket), Error> {
    let (node, top) = (&service.node, request.path.path());
    let total = request.bytes;
    let meter = reporter.meter(Stage::Reading, total);
    let progress = move |bytes| {
        meter(bytes, total);
        on_read(bytes);
    };
    // The network selects the default hash. A node in `anywhere` mode uses the IPFS DHT, but only
    // Peerglass fetches from it, so it does not need SHA-256.
    let network = if node.is_anywhere() {
        Network::Private
    } else {
        service.network
    };
    let options = request.import_options(network);
    let decisions = Arc::new(Mutex::new(Decisions::default()));
    let (decide, root, noted) = (request.excluder(&top)?, top.clone(), Arc::clone(&decisions));
    let has_patterns = request.has_patterns();
    let excludes = move |entry: &Path, is_directory| {
        let is_excluded = decide(entry, is_directory);
        if has_patterns || is_directory {
            let subpath = entry.strip_prefix(&root).unwrap_or(entry);
            let mut noted = noted.lock().unwrap_or_else(PoisonError::into_inner);
            noted.note(subpath, is_directory, is_excluded);
        }
        is_excluded
    };
    let store = node.store().clone();
    let before = blocking(move || store.roots().while_doing(sharing)).await?;
    let shared = node
        .share_as(&top, options, request.once.is_some(), excludes, progress)
        .await
        .while_doing(sharing)?;
    let introduced = node.introduce_for(shared.ticket.cid, request.swarm);
    introduced.await.while_doing(sharing)?;
    let decisions = std::mem::take(&mut *decisions.lock().unwrap_or_else(PoisonError::into_inner));
    let left_out = |is_chosen: fn(Why) -> bool| {
        let chosen = shared
            .imported
            .left_out
            .iter()
            .filter(|it| is_chosen(it.why));
        Vec::from_iter(chosen.filter_map(|it| Some(it.path.strip_prefix(&top).ok()?.to_owned())))
    };
    let omitted = Omitted {
        excluded: decisions.remembered().to_vec(),
        namesakes: decisions.namesakes(),
        unread: left_out(|why| why.is_failure() || matches!(why, Why::Unreadable(_))),
    };
    let saved = service
        .persist_share(shared.ticket.cid, request, omitted)
        .await;
    let private = [
        decisions.excluded.clone(),
        left_out(|why| why == Why::Hidden),
    ]
    .concat();
    let had_data = |it: &Root| it.size > 0 && is_same_path(&it.path, &top);
    let is_emptied = shared.imported.bytes == 0 && before.iter().any(had_data);
    let held = withdraw(service, shared.ticket.cid, &top, private, before).await?;
    let mut share = Share::of(&top, &shared, node.store()).while_doing(sharing)?;
    let mut listing = decisions.into_listing(&top, &held);
    listing.is_emptied = is_emptied;
    if let Err(why) = saved {
        match has_patterns && top.is_dir() {
            true => listing.unsaved = Some(why.to_string()),
            false => service.reporter.warn(why),
        }
    }
    share.listing = Some(listing);
    Ok((share, shared.ticket))
}

/// Stops serving the `subpaths` of `top`, which the share `cid` lacks. Returns those that other
/// roots still have. `before` are the roots from before the share.
async fn withdraw(
    service: &Service,
    cid: Cid,
    top: &Path,
    subpaths: Vec<PathBuf>,
    before: Vec<Root>,
) -> Result<Vec<(PathBuf, Root)>, Error> {
    if subpaths.is_empty() {
        return Ok(Vec::new());
    }
    let (store, top) = (service.node.store().clone(), top.to_owned());
    let lists_excluded = Arc::clone(&service.lists_excluded);
    let withdraw = move || {
        let held = store.withdraw(&cid, &top, &subpaths)?;
        let remaining = store.roots()?;
        let has_ended = |root: &&Root| remaining.iter().all(|it| it.cid != root.cid);
        let has_any = |root: &Root| {
            let mut names = subpaths.iter().map(|it| it.to_string_lossy());
            names.any(|it| {
                export::resolve(&store, &root.cid, &it.replace(MAIN_SEPARATOR, "/")).is_ok()
            })
        };
        // The directories of a version that has ended would still list their names.
        if before.iter().filter(has_ended).any(has_any) {
            store.collect()?;
            lists_excluded.store(true, Ordering::Relaxed);
        }
        Ok::<_, StorageError>(held)
    };
    blocking(move || withdraw().while_doing(sharing)).await
}

impl Service {
    /// Records the current settings of the share `root`. It is unlisted until a request lists it
    /// again.
    async fn persist_share(
        &self,
        root: Cid,
        request: &ShareRequest,
        omitted: Omitted,
    ) -> Result<(), Error> {
        // An `anywhere` node has a throwaway peer id, so its tickets do not survive a restart.
        let survives_restart = self.is_daemon && !self.node.is_anywhere();
        let scope = self.scope();
        let swarm = request.swarm;
        let is_once = request.once.is_some();
        let request = request.clone();
        self.saved
            .edit(move |saved| {
                if !is_once {
                    excludes::record(saved, &request, &omitted);
                }
                saved.listed.retain(|offer| !offer.is(&root));
                let root = root.to_string();
                match (is_once, survives_restart) {
                    (true, _) => None,
                    (false, true) => saved.shares.insert(root, HandedShare { scope, swarm }),
                    (false, false) => saved.shares.remove(&root),
                };
            })
            .await
    }

    /// Ends the shares that `remove` takes out of the store, and returns them.
    pub(crate) async fn unshare(
        &self,
        remove: impl FnOnce() -> Result<Vec<Entry>, Error> + Send + 'static,
    ) -> Result<Vec<Entry>, Error> {
        let store = self.node.store().clone();
        let doing = || "unshare".to_owned();
        let remove_and_collect = move || {
            let removed = remove()?;
            store.collect().while_doing(doing)?;
            Ok((removed, store.roots().while_doing(doing)?))
        };
        let (removed, remaining) = blocking(remove_and_collect).await?;
        for cid in cids(&removed).filter(|cid| remaining.iter().all(|root| root.cid != *cid)) {
            self.update(|table| table.unshared(&cid));
        }
        let refreshed = self.node.look_at_audiences().await;
        refreshed.while_doing(doing)?;
        // The same content may be shared under another name too.
        for cid in cids(&removed).filter(|cid| !self.node.gives(cid)) {
            self.node.withdraw(cid).await.while_doing(doing)?;
        }
        for cid in cids(&removed) {
            self.unlist(cid).await?;
        }
        republish(&self.node, &self.reporter);
        Ok(removed)
    }

    /// Publishes shares (name, CID, size) in place of their earlier versions.
    pub(crate) async fn publish(
        &self,
        shares: Vec<(String, String, u64)>,
        findable: bool,
    ) -> Result<(), Error> {
        publish(&self.node, shares, findable).await?;
        if self.lists_excluded.swap(false, Ordering::Relaxed) {
            let store = self.node.store().clone();
            blocking(move || store.collect().while_doing(sharing)).await?;
        }
        Ok(())
    }

    /// Lists `offers` on the LAN, in place of those with the same names.
    pub(crate) async fn list(&self, offers: Vec<Offer>) -> Result<(), Error> {
        self.listed.add(&self.node, offers.clone()).await?;
        self.persist(move |saved| {
            // Other shares end with this node, so only the listings of persistent ones are saved.
            let is_persistent =
                |offer: &Offer| offer.root().is_some_and(|it| saved.is_persistent(&it));
            let persistent = Vec::from_iter(offers.iter().filter(|it| is_persistent(it)).cloned());
            (saved.listed).retain(|old| offers.iter().all(|new| new.name != old.name));
            saved.listed.extend(persistent);
        })
        .await;
        Ok(())
    }

    pub(crate) async fn unlist(&self, root: Cid) -> Result<(), Error> {
        self.persist(move |saved| saved.listed.retain(|offer| !offer.is(&root)))
            .await;
        self.listed.remove(|offer| offer.is(&root)).await
    }
}

/// Computes parity with `code`, such as `32+4`, for the share `cid`.
pub(crate) async fn protect(
    node: &Node,
    cid: &str,
    code: &str,
    reporter: &Reporter,
) -> Result<Protected, Error> {
    let doing = || format!("make parity for {cid}");
    let root = parse_cid(cid).while_doing(doing)?;
    let code = code.parse().while_doing(doing)?;
    let roots = node.store().roots().while_doing(doing)?;
    let total = roots
        .iter()
        .find(|stored| stored.cid == root)
        .map_or(0, |stored| stored.size);
    let meter = reporter.meter(Stage::Protecting, total);
    let protected = node
        .protect(root, code, move |read| meter(read, total))
        .await;
    let protected = protected.while_doing(doing)?;
    Ok(Protected {
        cid: cid.to_owned(),
        parity: protected.code.to_string(),
        manifest: protected.manifest.to_string(),
        parity_bytes: protected.bytes,
    })
}

/// Publishes shares (name, CID, size) to followers, and optionally makes them findable.
async fn publish(
    node: &Node,
    shares: Vec<(String, String, u64)>,
    findable: bool,
) -> Result<(), Error> {
    let doing = || "publish it".to_owned();
    let entry = |(name, cid, size): (String, String, u64)| {
        let name = name.into_bytes();
        let cid = parse_cid(&cid).while_doing(doing)?;
        Ok(unixfs::Entry { name, cid, size })
    };
    let shares = shares
        .into_iter()
        .map(entry)
        .collect::<Result<_, Error>>()?;
    node.publish(shares, findable).await.while_doing(doing)?;
    Ok(())
}

/// Publishes the current shares in the background, if anything was ever published.
pub(crate) fn republish(node: &Node, reporter: &Reporter) {
    let node = node.clone();
    let reporter = reporter.clone();
    tokio::spawn(async move {
        // A failure of a stopping node is not worth a warning.
        if !node.is_anywhere()
            && matches!(node.store().published(), Ok(Some(_)))
            && let Err(why) = publish(&node, Vec::new(), false).await
            && node.status().await.is_ok()
        {
            reporter.warn(why);
        }
    });
}

fn sharing() -> String {
    "share".to_owned()
}
