//! Discovers the shares that other peers on the LAN have [listed](crate::listed).

use std::time::Duration;

use peerglass_node::{Near, RunError, Seen};
use serde::Serialize;

use crate::data_dir::DataDir;
use crate::error::{Error, While};
use crate::node::{Launcher, Lease};
use crate::offer::{Offer, from_parcel};
use crate::report::Emit;

/// A machine on the LAN with listed shares.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Neighbor {
    /// The host name that it reports. It is untrusted.
    pub host: String,
    /// Its peer id.
    pub peer: String,
    /// Its listed shares.
    pub offers: Vec<Offer>,
}

/// Emits the machines that answer within `timeout`. Returns how many were asked.
pub(crate) async fn nearby(
    dir: &DataDir,
    launcher: &Launcher,
    timeout: Duration,
    emit: Emit<'_, Neighbor>,
) -> Result<u32, Error> {
    let doing = || "list the shares on the local network".to_owned();
    let lease = launcher.launch(&dir.temporary(), None).await?;
    let work = async {
        let near = listing_protocol(&lease).await.while_doing(doing)?;
        let mut emitted = Ok(());
        let seen = |seen: Seen| {
            if emitted.is_ok() {
                emitted = emit(Neighbor {
                    host: seen.host,
                    peer: seen.peer.id.to_string(),
                    offers: from_parcel(seen.parcel),
                });
            }
        };
        let asked = near.look(timeout, seen).await.while_doing(doing)?;
        emitted.map(|()| asked)
    };
    lease.run(work).await
}

/// Returns the listing protocol of `node`. A node can run only one instance, so the handle's
/// instance is reused if there is one.
pub(crate) async fn listing_protocol(Lease { dir, node, .. }: &Lease) -> Result<Near, RunError> {
    match &dir.service {
        Some(service) => service.listed.near(node).await,
        None => node.near().await,
    }
}
