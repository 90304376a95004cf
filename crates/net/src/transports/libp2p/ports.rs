//! Starts a node on the ports of its previous run, if they are still free.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use peerglass_node::{Node, Options, StartError};
use peerglass_store::{OpenError, private};
use tokio::time::Instant;

/// The file with the listen addresses, in the node's folder.
const FILE: &str = "listens";
/// The maximum wait for the node's folder at a start: a dropped transport releases it in the
/// background.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts a node. Unless the options name listen addresses, it reuses its previous ones.
pub(crate) async fn start(options: impl FnMut() -> Options) -> Result<Node, StartError> {
    start_as(options, false).await
}

/// Like [`start`]. A node for the transport `anywhere` has a throwaway peer ID, and takes new
/// ports, because the old ones would identify it.
pub(crate) async fn start_as(
    mut options: impl FnMut() -> Options,
    anywhere: bool,
) -> Result<Node, StartError> {
    let began = Instant::now();
    loop {
        let started = match anywhere {
            true => Node::start_as(options(), true, None).await,
            false => start_once(&mut options).await,
        };
        match started {
            Err(StartError::Store(OpenError::InUse(_))) if began.elapsed() < RELEASE_TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            started => return started,
        }
    }
}

async fn start_once(mut options: impl FnMut() -> Options) -> Result<Node, StartError> {
    let mut wanted = options();
    let file = wanted.data_dir.join(FILE);
    if !wanted.listen.is_empty() {
        return Node::start(wanted).await;
    }
    // Without the file any port will do, as at the first start.
    let before = tokio::fs::read_to_string(&file).await.unwrap_or_default();
    let before = before.lines().filter_map(|line| line.parse().ok());
    wanted.listen = before.collect();
    let reuses_ports = !wanted.listen.is_empty();
    let node = match Node::start(wanted).await {
        // Another process took the port, or the machine no longer has IPv6.
        Err(StartError::PortInUse { .. } | StartError::Listen { .. }) if reuses_ports => {
            Node::start(options()).await?
        }
        started => started?,
    };
    save_listen_addresses(&node, &file).await;
    Ok(node)
}

/// Saves the node's listen addresses, each with the wildcard IP address.
async fn save_listen_addresses(node: &Node, file: &Path) {
    let Ok(status) = node.status().await else {
        return;
    };
    let wildcards = status
        .addresses
        .iter()
        .map(ToString::to_string)
        .filter(|text| !text.contains("/p2p-circuit"))
        .map(|text| {
            let mut parts = text.splitn(4, '/').skip(1);
            match (parts.next(), parts.nth(1)) {
                (Some("ip6"), Some(rest)) => format!("/ip6/::/{rest}\n"),
                (_, rest) => format!("/ip4/0.0.0.0/{}\n", rest.unwrap_or_default()),
            }
        });
    let wildcards: BTreeSet<String> = wildcards.collect();
    // If this fails, the next start picks other ports.
    save(file, wildcards.into_iter().collect()).await;
}

/// Replaces a private file of addresses. A failure is ignored, because the file is only a cache.
pub(super) async fn save(file: &Path, lines: String) {
    let file = file.to_owned();
    let _ = peerglass_node::blocking(move || private::replace(&file, lines.as_bytes())).await;
}
