//! The order of the steps of sharing.
//!
//! [`Plan::submit`] submits shares to a node that keeps running, and returns as soon as the tickets
//! work. [`Plan::serve`] is for a node that only runs for these shares: it also waits for the DHT.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use peerglass_core::plain::one_line;
use peerglass_node::internal::NodeExt;
use peerglass_node::{Node, Ticket};
use peerglass_store::unixfs::safe_name;

use super::escapes::Escapes;
use super::excludes::Excludes;
use super::others::{reconcile, warn_of_damage, warn_of_taken_names};
use super::outcome::{Protected, Share};
use super::{import_share, protect};
use crate::data_dir::DataDir;
use crate::error::{Code, Error, While};
use crate::issuer::report_early;
use crate::offer::{Offer, TEXT};
use crate::options::Options;
use crate::options::share::ShareOptions;
use crate::report::Reporter;
use crate::requests::{Request, ShareRequest, UNREADABLE};
use crate::saved::Saved;
use crate::service::Service;
use crate::stores::entry::{Entry, Visibility};

/// The interval between progress reports to peers that have entered the code.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A daemon that accepts a share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Daemon {
    /// It was already running.
    Existing,
    /// It was started for this share.
    Started,
}

/// A completed step.
pub enum Step<'a> {
    /// The node has issued this code, with this link, and is about to read the files.
    Issued(&'a str, Option<&'a str>),
    /// A path is being served.
    Shared(&'a Share),
    /// A daemon serves all paths.
    Submitted,
    /// There was no peer to announce the first share to.
    Unannounced(&'a Ticket),
    /// A share was announced to this number of peers.
    Announced(usize),
    /// The shares are published. The field is the first share.
    Published(&'a Share),
    /// A share has parity.
    Protected(&'a Share, Protected),
}

/// Receives each step. An error ends the operation.
pub(crate) type OnStep<'a> = &'a mut dyn FnMut(Step<'_>) -> Result<(), Error>;

/// Paths that were checked and are ready to be shared.
pub struct Plan {
    paths: Vec<Planned>,
    options: ShareOptions,
}

/// One path of a plan.
struct Planned {
    path: PathBuf,
    request: ShareRequest,
    escapes: Escapes,
}

impl Plan {
    /// Checks `paths`, and whether other processes of `dir` serve or list them. It blocks.
    pub(crate) fn new(
        dir: &DataDir,
        paths: &[&Path],
        node: &Options,
        options: ShareOptions,
    ) -> Result<Self, Error> {
        check(&options, paths.len())?;
        if node.is_anywhere() && (options.listed || options.publish || options.findable) {
            let why = "a share that works anywhere stays private: choose its peers with --network";
            return Err(Error::new(Code::Usage, "list or publish it", why));
        }
        let saved = Excludes::check(dir, paths, &options)?;
        let mut requests = Vec::new();
        for path in paths {
            let (request, escapes) =
                ShareRequest::new(path, &saved, &options, node, &dir.reporter)?;
            requests.push(Planned {
                path: path.to_path_buf(),
                request,
                escapes,
            });
        }
        warn_of_damage(dir, paths)?;
        if options.publish || options.findable {
            warn_of_taken_names(dir, paths);
        }
        reconcile(dir, paths, node.group()?.as_deref(), options.listed);
        Ok(Self {
            paths: requests,
            options,
        })
    }

    /// Marks the only path as a text, which receivers print.
    pub fn into_text(mut self) -> Result<Self, Error> {
        if self.options.name.is_some() || self.options.listed || self.publishes() {
            let why = "a text has no name, and cannot be listed or published: share a file";
            return Err(Error::new(Code::Usage, "share the text", why));
        }
        self.options = self.options.name(TEXT).code(true);
        Ok(self)
    }

    /// Submits the shares to the node in `dir`. It blocks.
    pub(crate) fn submit(
        &self,
        dir: &DataDir,
        daemon: Daemon,
        on_step: OnStep<'_>,
    ) -> Result<Vec<Share>, Error> {
        // Receivers can enter the code while the files are still being read.
        let code = self.request_code(dir)?;
        let submitted = self.submit_with(code.clone(), dir, daemon, on_step);
        if let Some(code) =
            code.filter(|_| submitted.is_err() && (self.options.once || self.options.web))
        {
            // The first error is the one to report.
            let _ = dir.ask(&Request::Withdraw(code));
        }
        submitted
    }

    fn request_code(&self, dir: &DataDir) -> Result<Option<String>, Error> {
        let request = match &self.options {
            options if options.once => Request::OnceCode(options.terms),
            options if options.code || options.web => Request::Code(options.terms),
            _ => return Ok(None),
        };
        ask_current_daemon(dir, &request, "share once")
    }

    fn submit_with(
        &self,
        code: Option<String>,
        dir: &DataDir,
        daemon: Daemon,
        on_step: OnStep<'_>,
    ) -> Result<Vec<Share>, Error> {
        let options = &self.options;
        let mut link = None;
        if let Some(code) = &code {
            if options.web {
                link = ask_current_daemon(
                    dir,
                    &Request::Link(code.clone(), options.once),
                    "make a link",
                )?;
            }
            on_step(Step::Issued(code, link.as_deref()))?;
            report_early(code, self.bytes(), &dir.reporter);
        }
        let mut shares = Vec::new();
        for planned in &self.paths {
            let request = ShareRequest {
                once: code.clone().filter(|_| options.once),
                ..planned.request.clone()
            };
            let request = match request.exclude.is_empty() {
                _ if !request.inherited.is_empty() => Request::ShareInheriting(request),
                true => Request::Share(request),
                false => Request::ShareExcluding(request),
            };
            let reply = dir.ask(&request);
            let reply = reply.map_err(|why| explain_old_daemon(why, "exclude files"));
            if reply.is_err() && daemon == Daemon::Started && shares.is_empty() {
                dir.ask(&Request::Stop)?;
            }
            let Some(share) = reply?.and_then(|mut items| items.pop()) else {
                let why = "the daemon has exited: `peerglass node` starts one";
                return Err(Error::new(Code::Failed, "hand the share over", why));
            };
            let mut share: Share = serde_json::from_value(share).while_doing(super::sharing)?;
            (share.code, share.link) = (code.clone(), link.clone());
            // The name of the share comes from the path as it was given.
            let given = std::path::absolute(&planned.path).while_doing(super::sharing)?;
            share.path = given.display().to_string();
            self.report(&mut share, planned, &dir.reporter);
            on_step(Step::Shared(&share))?;
            shares.push(share);
        }
        on_step(Step::Submitted)?;
        if daemon == Daemon::Started {
            report_unserved(dir)?;
        }
        let offers: Vec<Offer> = shares.iter().map(|share| self.offer(share)).collect();
        if options.listed {
            dir.ask(&Request::Offer(offers.clone()))?;
        }
        if let Some(first) = shares.first().filter(|_| self.publishes()) {
            let all = self.publications(&shares, &dir.reporter);
            dir.ask(&Request::Publish(all, options.findable))?;
            on_step(Step::Published(first))?;
        }
        if let Some(code) = code {
            dir.ask(&Request::Fill(code, offers))?;
        }
        if let Some(parity) = &options.parity {
            for share in &shares {
                for protected in dir.query(&Request::Protect(share.cid.clone(), parity.clone()))? {
                    on_step(Step::Protected(share, protected))?;
                }
            }
        }
        Ok(shares)
    }

    /// Shares on `service`, always with a code. `names` replace the paths in the results.
    pub(crate) async fn serve(
        &self,
        service: &Service,
        names: &[&Path],
        reporter: &Reporter,
        on_step: OnStep<'_>,
    ) -> Result<(), Error> {
        let node = &service.node;
        let (codes, code) = service
            .codes
            .issue(node, self.options.terms, reporter)
            .await?;
        if self.options.once {
            service.update(|table| table.stops_after(&code));
        }
        let link = match self.options.web {
            true => Some(service.open_link(&code, self.options.once).await?),
            false => None,
        };
        on_step(Step::Issued(&code.to_string(), link.as_deref()))?;
        report_early(&code, self.bytes(), reporter);
        let read = Arc::new(AtomicU64::new(0));
        let import_all = async {
            let mut all = Vec::new();
            for (planned, name) in self.paths.iter().zip(names) {
                let request = &planned.request;
                let (read, before) = (Arc::clone(&read), read.load(Ordering::Relaxed));
                let on_read = move |bytes| read.store(before + bytes, Ordering::Relaxed);
                let (mut share, ticket) = import_share(service, request, reporter, on_read).await?;
                (share.path, share.code) = (name.display().to_string(), Some(code.to_string()));
                share.link.clone_from(&link);
                self.report(&mut share, planned, reporter);
                on_step(Step::Shared(&share))?;
                all.push((share, ticket));
            }
            let offers: Vec<Offer> = all.iter().map(|(share, _)| self.offer(share)).collect();
            if self.options.listed {
                service.listed.add(node, offers.clone()).await?;
            }
            service.codes.set_offers(&code.to_string(), offers).await?;
            Ok::<_, Error>(all)
        };
        let report_progress = async {
            loop {
                tokio::time::sleep(REPORT_INTERVAL).await;
                // This only fails when the node stops, which ends the import too.
                let _ = codes
                    .reading(&code, read.load(Ordering::Relaxed), self.bytes())
                    .await;
            }
        };
        let all = tokio::select! {
            all = import_all => all?,
            () = report_progress => Vec::new(),
        };
        let (shares, tickets): (Vec<_>, Vec<_>) = all.into_iter().unzip();
        if !node.is_anywhere() {
            announce(node, &tickets, on_step).await?;
        }
        if let Some(parity) = &self.options.parity {
            for share in &shares {
                on_step(Step::Protected(
                    share,
                    protect(node, &share.cid, parity, reporter).await?,
                ))?;
            }
        }
        if let Some(first) = shares.first().filter(|_| self.publishes()) {
            let all = self.publications(&shares, reporter);
            service.publish(all, self.options.findable).await?;
            on_step(Step::Published(first))?;
        }
        Ok(())
    }

    /// Returns whether the shares are to be published.
    pub fn publishes(&self) -> bool {
        self.options.publish || self.options.findable
    }

    /// Returns what to publish, and warns if that is not under the name that was asked for.
    fn publications(&self, shares: &[Share], reporter: &Reporter) -> Vec<(String, String, u64)> {
        let all = Vec::from_iter(shares.iter().map(Share::publication));
        if let (Some(asked), [(published, ..)]) = (&self.options.name, &all[..])
            && asked != published
        {
            reporter.warn(format_args!(
                "it is published as {published:?}, because --name applies only to the code and the \
                 listing: rename the path to publish it as {asked:?}"
            ));
        }
        all
    }

    /// Says what a finished share lacks and has, and what it means for followers.
    fn report(&self, share: &mut Share, planned: &Planned, reporter: &Reporter) {
        let request = &planned.request;
        (planned.escapes).warn(&planned.path, &share.left_out, reporter);
        let listing = share
            .listing
            .take()
            .filter(|_| request.path.path().is_dir());
        let has_excluded = listing.as_ref().is_some_and(|it| !it.excluded.is_empty());
        let is_emptied = listing.as_ref().is_some_and(|it| it.is_emptied);
        if let Some(listing) = listing {
            listing.report(&share.path, request.has_patterns(), reporter);
        }
        let path = one_line(&share.path);
        let differs = std::mem::take(&mut share.differs_from_published);
        if has_excluded && share.bytes == 0 {
            reporter.warn(format_args!(
                "the patterns leave no data to share in {path}: --exclude '!*' drops them all, so \
                 repeat after it the patterns that you still need"
            ));
        } else if is_emptied || differs && share.bytes == 0 {
            let or_else = match share.earlier.is_empty() {
                true => "",
                false => ". Unshare its earlier version only if the files are gone for good",
            };
            reporter.warn(format_args!(
                "{path} is now empty: if its disk is not mounted, mount it and repeat the \
                 command{or_else}"
            ));
        }
        let lacks_parity = std::mem::take(&mut share.lacks_earlier_parity);
        if lacks_parity && share.bytes > 0 && self.options.parity.is_none() && !self.options.once {
            reporter.warn(format_args!(
                "only an earlier version of {path} has parity: add --parity to protect this one"
            ));
        }
        if differs && !self.publishes() {
            reporter.warn(format_args!(
                "{path} differs from its published version, which followers may no longer be able \
                 to fetch: add --publish to give them this one"
            ));
        }
    }

    fn offer(&self, share: &Share) -> Offer {
        share.offer(self.options.name.as_ref())
    }

    fn bytes(&self) -> u64 {
        self.paths.iter().map(|it| it.request.bytes).sum()
    }
}

/// Sends a request that a daemon of an earlier release cannot read.
fn ask_current_daemon(
    dir: &DataDir,
    request: &Request,
    doing: &str,
) -> Result<Option<String>, Error> {
    let replies = dir.query(request);
    Ok(replies.map_err(|why| explain_old_daemon(why, doing))?.pop())
}

/// Explains `error` if the daemon could not read the request.
pub(crate) fn explain_old_daemon(error: Error, doing: &str) -> Error {
    let why = "the daemon is of an earlier release: end it with `peerglass stop`, then try again";
    match error.parts().1 == UNREADABLE {
        true => Error::new(Code::Usage, doing, why),
        false => error,
    }
}

/// Checks the options for this number of paths.
fn check(options: &ShareOptions, paths: usize) -> Result<(), Error> {
    if let Some(code) = &options.parity {
        code.parse::<peerglass_store::parity::Code>()
            .blaming_input(|| "make parity".to_owned())?;
    }
    if options.once && (options.publish || options.findable || options.parity.is_some()) {
        let why = "parity and publishing are for shares that last: leave them out";
        return Err(Error::new(Code::Usage, "share once", why));
    }
    let why = match &options.name {
        Some(_) if paths > 1 => "a name is for one path: share the others separately",
        Some(name) if !safe_name(name.as_bytes()) => {
            "it is not a file name: give 1 to 255 bytes without a slash, and not `.` or `..`"
        }
        _ => return Ok(()),
    };
    let doing = format!("use the name {:?}", options.name.as_deref().unwrap_or(""));
    Err(Error::new(Code::Usage, doing, why))
}

/// Announces shares in the DHT. The first peer of a network has no peer to announce to, but its
/// tickets still work.
async fn announce(node: &Node, tickets: &[Ticket], on_step: OnStep<'_>) -> Result<(), Error> {
    node.joined().await;
    for (index, ticket) in tickets.iter().enumerate() {
        let peers = node.announce(ticket.cid).await;
        match peers.while_doing(|| "announce what is shared".to_owned())? {
            0 if index == 0 => on_step(Step::Unannounced(ticket))?,
            0 => {}
            peers => on_step(Step::Announced(peers))?,
        }
    }
    Ok(())
}

/// Reports the earlier shares that a new daemon does not serve.
pub(crate) fn report_unserved(dir: &DataDir) -> Result<(), Error> {
    // The daemon warns if the state file cannot be read.
    let saved = Saved::new(dir.path()).read().unwrap_or_default();
    let is_left_out = |entry: &&Entry| {
        // The daemon may not have resumed these yet.
        let resumes = entry.kept.is_some() || entry.shown_to.contains(&Visibility::Followers);
        !resumes && (entry.is_dormant() || !entry.served && saved.shares.contains_key(&entry.cid))
    };
    let entries = dir.query::<Entry>(&Request::List)?;
    let dormant = entries.iter().filter(is_left_out).count();
    if dormant > 0 {
        dir.reporter.info(format_args!(
            "earlier shares are not served with it ({dormant}): `peerglass list` names them; to \
             serve them, share them again, or run `peerglass stop` and \
             `peerglass node --background`"
        ));
    }
    Ok(())
}
