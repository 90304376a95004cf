//! Restores the state that an earlier daemon saved in the data directory.

use peerglass_node::Ticket;
use peerglass_node::internal::NodeExt;
use peerglass_store::{Cid, parse_cid};

use crate::error::{Error, READING_STORE, While};
use crate::limits::{RateLimits, no_daemon_keeps_limits};
use crate::offer::Offer;
use crate::saved::{Contents, SavedLimit};
use crate::service::Service;
use crate::tasks::{AbortOnDrop, blocking};

impl Service {
    /// Restores the limits, the settings of shares and the kept downloads. The node's options
    /// decide which earlier shares it serves. The returned task lists those on the LAN.
    pub(super) async fn restore(&self) -> Result<AbortOnDrop, Error> {
        let saved = self.prune().await?;
        let [up, down] = saved.limits.map(|stored| Some(stored?.limit));
        RateLimits { up, down }.apply(self.node.rates());
        let scope = self.scope();
        let mut served = Vec::new();
        for (root, share) in saved.shares.iter().filter(|(_, it)| it.scope == scope) {
            let doing = || format!("serve {root} again");
            let root = parse_cid(root).while_doing(doing)?;
            // Restore the swarm setting even if the share is not served yet: a published share is
            // served once the node has joined.
            let introduced = self.node.introduce_for(root, share.swarm);
            introduced.await.while_doing(doing)?;
            served.extend(self.serves(&root).then_some(root));
        }
        for (id, record) in saved.downloads {
            if record.scope == scope {
                self.start_download(id, record).await;
            }
        }
        let service = self.clone();
        Ok(AbortOnDrop(tokio::spawn(async move {
            if let Err(why) = service.list_again(&served).await {
                service.reporter.warn(why);
            }
        })))
    }

    /// Records limits for later daemons.
    pub(super) async fn persist_limits(&self, limits: RateLimits) -> Result<(), Error> {
        if !self.is_daemon {
            return Err(no_daemon_keeps_limits());
        }
        let chosen = self.options.chosen_limits();
        let changes = [(limits.up, chosen.up), (limits.down, chosen.down)];
        let record = move |saved: &mut Contents| {
            for (stored, (limit, over)) in saved.limits.iter_mut().zip(changes) {
                *stored = limit.map(|limit| SavedLimit { limit, over }).or(*stored);
            }
        };
        self.saved.edit(record).await
    }

    /// Returns the saved state without the shares that have ended since, and without the limits
    /// that a flag or setting replaces.
    async fn prune(&self) -> Result<Contents, Error> {
        let store = self.node.store().clone();
        let chosen = self.options.chosen_limits();
        let saved = self.saved.clone();
        blocking(move || {
            let roots = store.roots().while_doing(|| READING_STORE.to_owned())?;
            let prune = |saved: &mut Contents| {
                saved.remove_ended_shares(&roots);
                for (stored, chosen) in saved.limits.iter_mut().zip([chosen.up, chosen.down]) {
                    // `over` is the limit that flags or settings chose when this one was saved.
                    stored.take_if(|stored| chosen.is_some() && chosen != stored.over);
                }
            };
            // On a full disk, the next start prunes the file.
            let _ = saved.edit_blocking(prune);
            let mut contents = saved.read()?;
            prune(&mut contents);
            Ok(contents)
        })
        .await
    }

    /// Lists the saved offers of the `served` shares, with the node's present addresses.
    async fn list_again(&self, served: &[Cid]) -> Result<(), Error> {
        let Some(first) = served.first() else {
            return Ok(());
        };
        let ticket = self.node.ticket(*first).await;
        let ticket = ticket.while_doing(|| "list the shares again".to_owned())?;
        let renew = |offer: Offer| {
            let cid = offer.root().filter(|root| served.contains(root))?;
            let ticket = Ticket {
                cid,
                ..ticket.clone()
            }
            .to_string();
            Some(Offer { ticket, ..offer })
        };
        // Load only now: the ticket may have waited for a relay, and a share may have been unlisted
        // meanwhile.
        let listed = self.saved.load().await?.listed;
        let offers = Vec::from_iter(listed.into_iter().filter_map(renew));
        match offers.is_empty() {
            true => Ok(()),
            false => self.listed.add(&self.node, offers).await,
        }
    }
}
