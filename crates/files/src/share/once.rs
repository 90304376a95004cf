//! Shares that end with their code ([`ShareOptions::once`](crate::ShareOptions::once)).
//!
//! The node that serves such a share ends it, so no other process has to keep running. Content
//! that was shared at the same path before, or is shared there later without the option, stays.
//! If the node is killed first, the store removes the share when it is next opened.
//!
//! Such a share is *temporary*; an ordinary share is *permanent*. A temporary share is *due* once
//! its code has ended. A link's `grace` period delays that, so that a browser can download again.

use std::path::{Path, PathBuf};

use peerglass_node::codes::Code;
use peerglass_store::Cid;
use peerglass_store::disk::{Root, RootKind};

use crate::error::{Error, READING_STORE, While};
use crate::service::Service;
use crate::stores::entry::Entry;
use crate::stores::resolved;
use crate::tasks::blocking;
use crate::transfers::table::Table;

impl Service {
    /// Returns the CIDs of the permanent shares at `path`.
    pub(crate) async fn permanent_shares(&self, path: &Path) -> Result<Vec<Cid>, Error> {
        let store = self.node.store().clone();
        let path = resolved(path);
        let temporary = self.transfers.borrow().temporary(|_| true);
        blocking(move || {
            let mut roots = store.roots().while_doing(|| READING_STORE.to_owned())?;
            roots.retain(|root| resolved(&root.path) == path && !is_among(root, &temporary));
            Ok(roots.iter().map(|root| root.cid).collect())
        })
        .await
    }

    /// Ends temporary shares as their codes end. It never returns.
    pub(crate) async fn end_shares_when_due(&self) {
        let mut table = self.transfers.subscribe();
        let is_due = |table: &Table| !table.temporary(|has_ended| has_ended).is_empty();
        while table.wait_for(is_due).await.is_ok() {
            self.end_due_shares().await;
        }
    }

    /// Closes a code, and ends its temporary shares.
    pub(crate) async fn withdraw(&self, code: &Code) {
        self.update(|table| {
            if let Some(issued) = table.issued(code) {
                issued.withdraw();
            }
        });
        self.codes.close(code).await;
        self.end_due_shares().await;
    }

    /// Ends all temporary shares. Their codes do not survive the node, so call this before it
    /// stops.
    pub(crate) async fn end_temporary_shares(&self) {
        self.update(|table| {
            for issued in &mut table.codes {
                issued.link.iter_mut().for_each(|it| it.grace = None);
                issued.is_withdrawn |= !issued.temporary.is_empty() && issued.ending().is_none();
            }
        });
        self.end_due_shares().await;
    }

    async fn end_due_shares(&self) {
        let (due, needed) = {
            let table = self.transfers.borrow();
            (
                table.temporary(|ended| ended),
                table.temporary(|ended| !ended),
            )
        };
        if due.is_empty() {
            return;
        }
        let store = self.node.store().clone();
        let shares = due.clone();
        let remove = move || {
            let gone = store.unshare_if(|root| is_among(root, &shares) && !is_among(root, &needed));
            let gone = gone.while_doing(|| "end the share".to_owned())?;
            Ok(gone.iter().map(|root| Entry::of(root, None)).collect())
        };
        let failure = self.unshare(remove).await.err();
        self.update(|table| {
            for issued in table.codes.iter_mut().filter(|it| it.ending().is_some()) {
                let before = issued.temporary.len();
                issued.temporary.retain(|share| !due.contains(share));
                issued.is_final |= issued.temporary.len() < before;
                issued.has_permanent |= failure.is_some() && issued.temporary.len() < before;
            }
        });
        if let Some(why) = failure {
            self.reporter.warn(why);
        }
    }
}

fn is_among(root: &Root, shares: &[(PathBuf, Cid)]) -> bool {
    let is_same = |(path, cid): &(PathBuf, Cid)| root.path == *path && root.cid == *cid;
    root.kind == RootKind::Shared && shares.iter().any(is_same)
}
