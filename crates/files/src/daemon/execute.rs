//! Executes requests on a running node.
//!
//! Requests from the socket and calls of a [`Files`](crate::Files) in this process take this same
//! path.

use peerglass_store::parse_cid;
use serde::Serialize;
use serde_json::Value;

use crate::codes::parse_code;
use crate::copies::execute_on_store;
use crate::error::{Error, While};
use crate::limits::rates_as_json;
use crate::repair::{Peers, repair_store};
use crate::report::Reporter;
use crate::requests::{Request, ShareRequest};
use crate::service::Service;
use crate::share::outcome::Share;
use crate::share::{import_share, protect};
use crate::status::Status;
use crate::stores::entry::entries;
use crate::stores::remove::{Collection, unshare};
use crate::tasks::blocking;
use crate::verify::verify_store;

impl Service {
    /// Executes `request` from a blocking thread.
    pub(super) fn execute_blocking(
        &self,
        request: Request,
        reporter: &Reporter,
    ) -> Result<Vec<Value>, Error> {
        // These change what the node serves in several steps, and must not stop between them.
        let must_finish = matches!(
            request,
            Request::Store(..)
                | Request::Keep(_)
                | Request::KeepLimit(_)
                | Request::Undo(_)
                | Request::Unshare(_)
                | Request::Withdraw(_)
        );
        let execute = self.execute(request, reporter);
        if must_finish {
            return self.runtime.block_on(execute);
        }
        self.runtime.block_on(reporter.unless_cancelled(execute))?
    }

    /// Executes `request`, and returns the items of the reply.
    pub(super) async fn execute(
        &self,
        request: Request,
        reporter: &Reporter,
    ) -> Result<Vec<Value>, Error> {
        let node = &self.node;
        let store = self.node.store().clone();
        let nothing = |()| Vec::new();
        match request {
            Request::Status => values([Status::of(self).await?]),
            Request::List => {
                let saved = self.saved.clone();
                let running = self.downloads.clone();
                let mut all = blocking(move || entries(&store, &saved, &running)).await?;
                all.iter_mut().for_each(|entry| entry.set_served(self));
                values(all)
            }
            Request::Discard(what) => {
                let discard = move || {
                    let removed = Collection::Copies.remove(Some(&store), &what.path())?;
                    store.collect().while_doing(|| "remove it".to_owned())?;
                    Ok(removed)
                };
                values(blocking(discard).await?)
            }
            Request::Unshare(what) => {
                self.halt_downloads(what.path()).await;
                let saved = self.saved.clone();
                let remove = move || unshare(&store, &saved, &what.path());
                values(self.unshare(remove).await?)
            }
            Request::Share(request)
            | Request::ShareExcluding(request)
            | Request::ShareInheriting(request) => values([self.share(&request, reporter).await?]),
            Request::Undo(copy) => values([self.undo(copy.path()).await?]),
            Request::Keep(request) => values([self.keep(request).await?]),
            Request::Code(terms) | Request::OnceCode(terms) => values([self
                .codes
                .issue(node, terms, &self.reporter)
                .await?
                .1
                .to_string()]),
            Request::Link(code, once) => {
                values([self.open_link(&parse_code(&code)?, once).await?])
            }
            Request::Transfers(code) => values([self.snapshot(&parse_code(&code)?).await?]),
            Request::Withdraw(code) => {
                self.withdraw(&parse_code(&code)?).await;
                Ok(Vec::new())
            }
            Request::Fill(code, offers) => self.codes.set_offers(&code, offers).await.map(nothing),
            Request::Offer(offers) => self.list(offers).await.map(nothing),
            Request::Unlist(cid) => {
                let cid = parse_cid(&cid).while_doing(|| "unlist it".to_owned())?;
                self.unlist(cid).await.map(nothing)
            }
            Request::Publish(shares, findable) => self.publish(shares, findable).await.map(nothing),
            Request::Protect(cid, code) => values([protect(node, &cid, &code, reporter).await?]),
            Request::Verify(what) => {
                let reporter = reporter.clone();
                values(blocking(move || verify_store(&store, &what, &reporter)).await?)
            }
            Request::Repair(what, timeout) => {
                let peers = timeout.map(|timeout| Peers { node, timeout });
                let mut all = Vec::new();
                let rest =
                    repair_store(&store, peers, what, &mut |change| all.push(change)).await?;
                values(all.into_iter().chain(rest))
            }
            request @ (Request::Store(..)
            | Request::Retrieve(..)
            | Request::RetrieveNamed(..)
            | Request::Clean
            | Request::Quota(_)) => {
                let is_copied = matches!(request, Request::Store(..));
                let reporter = reporter.clone();
                let reply = blocking(move || execute_on_store(&store, &request, &reporter)).await;
                if is_copied {
                    // Copies are private, even one that was stored before a later step failed.
                    let refreshed = node.look_at_audiences().await;
                    refreshed.while_doing(|| "keep stored copies private".to_owned())?;
                }
                Ok(vec![reply?])
            }
            Request::Limit(limits) => {
                limits.apply(node.rates());
                Ok(vec![rates_as_json(node.rates())])
            }
            Request::KeepLimit(limits) => {
                self.persist_limits(limits).await?;
                limits.apply(node.rates());
                Ok(vec![rates_as_json(node.rates())])
            }
            Request::Stop => {
                self.request_stop();
                Ok(Vec::new())
            }
        }
    }

    async fn share(&self, request: &ShareRequest, reporter: &Reporter) -> Result<Share, Error> {
        let path = request.path.path();
        let once = match &request.once {
            Some(code) => Some((parse_code(code)?, self.permanent_shares(&path).await?)),
            None => None,
        };
        let (share, ticket) = import_share(self, request, reporter, |_| {}).await?;
        let node = self.node.clone();
        let root = ticket.cid;
        self.update(|table| match &once {
            Some((code, permanent)) => {
                table.shared_once(code, (path, root), permanent.contains(&root))
            }
            None => table.shared(&(path, root)),
        });
        // Sharing again removes the share from the LAN listing, until a request lists it again.
        self.listed.remove(|offer| offer.is(&root)).await?;
        // The ticket works without the announcement.
        tokio::spawn(async move { node.announce(root).await });
        Ok(share)
    }
}

fn values(items: impl IntoIterator<Item = impl Serialize>) -> Result<Vec<Value>, Error> {
    let values: Result<_, _> = items.into_iter().map(serde_json::to_value).collect();
    values.while_doing(|| "write the answer".to_owned())
}
