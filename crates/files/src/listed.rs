//! The shares that this node lists for every peer on the LAN.

use std::sync::{Arc, Mutex, PoisonError};

use peerglass_node::{Near, Node, RunError};
use peerglass_store::Cid;
use tokio::sync::OnceCell;

use crate::error::{Error, While};
use crate::offer::{Offer, to_parcel};

/// The shares that this node lists. The protocol starts on first use.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listed {
    near: Arc<OnceCell<Near>>,
    offers: Arc<Mutex<Vec<Offer>>>,
}

impl Listed {
    /// Lists `offers`, replacing those of the same name.
    pub(crate) async fn add(&self, node: &Node, offers: Vec<Offer>) -> Result<(), Error> {
        self.near(node).await.while_doing(offering)?;
        self.change(|all| {
            all.retain(|old| !offers.iter().any(|new| new.name == old.name));
            all.extend(offers);
        })
        .await
    }

    /// Unlists the matching offers.
    pub(crate) async fn remove(&self, is_gone: impl Fn(&Offer) -> bool) -> Result<(), Error> {
        self.change(|all| all.retain(|offer| !is_gone(offer))).await
    }

    /// Returns whether `cid` is listed.
    pub(crate) fn has(&self, cid: &Cid) -> bool {
        let offers = self.offers.lock().unwrap_or_else(PoisonError::into_inner);
        offers.iter().any(|offer| offer.is(cid))
    }

    /// Returns the LAN listing protocol, and starts it on first use.
    pub(crate) async fn near(&self, node: &Node) -> Result<Near, RunError> {
        self.near.get_or_try_init(|| node.near()).await.cloned()
    }

    async fn change(&self, change: impl FnOnce(&mut Vec<Offer>)) -> Result<(), Error> {
        let offers = {
            let mut offers = self.offers.lock().unwrap_or_else(PoisonError::into_inner);
            change(&mut offers);
            offers.clone()
        };
        match self.near.get() {
            Some(near) => near
                .offer(host(), to_parcel(offers))
                .await
                .while_doing(offering),
            None => Ok(()),
        }
    }
}

fn offering() -> String {
    "list the share on the local network".to_owned()
}

/// Returns the host name.
fn host() -> String {
    #[cfg(target_os = "macos")]
    let kernel = Some(
        rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned(),
    );
    #[cfg(not(target_os = "macos"))]
    let kernel = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let named = ["HOSTNAME", "COMPUTERNAME"]
        .iter()
        .find_map(|name| std::env::var(name).ok());
    let name = kernel.or(named).map(|name| name.trim().to_owned());
    name.filter(|name| !name.is_empty())
        .unwrap_or_else(|| "a machine without a name".to_owned())
}
