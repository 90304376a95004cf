//! The status of a running node.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;

use peerglass_core::plain::one_line;
use peerglass_node::internal::NodeExt;
use peerglass_node::{Forwarding, Node, Notice, Way};
use peerglass_store::disk::{Root, RootKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::broadcast::error::RecvError;

use crate::data_dir::DataDir;
use crate::error::{Error, READING_STORE, While};
use crate::kept::Kept;
use crate::last_check::LastCheck;
use crate::limits::rates_as_json;
use crate::requests::Request;
use crate::service::Service;
use crate::tasks::blocking;
use crate::text::{hex, name};
use crate::transfers::Transfer;

/// The status of a running node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
// A daemon of an earlier release omits fields.
#[serde(default)]
#[non_exhaustive]
pub struct Status {
    /// The peer id.
    pub peer: String,
    /// The id of the process that runs the node.
    pub process: u32,
    /// The node's network: `lan`, `private`, `ipfs` or [`anywhere`](crate::Options::anywhere).
    pub network: String,
    /// The id of the closed group, if the node is in one.
    pub group: Option<String>,
    /// Whether the node is a daemon.
    pub background: bool,
    /// The flags of the command that started the node.
    #[doc(hidden)]
    pub flags: Vec<String>,
    /// The address of the control port, which serves read-only monitoring over HTTP.
    control: Option<String>,
    /// The multiaddrs at which the node is reachable.
    pub addresses: Vec<String>,
    /// The number of connected peers.
    pub connected: usize,
    /// A description of the UPnP port mapping; empty if none was requested.
    pub router: String,
    /// Descriptions of the relays that failed to make the node reachable.
    pub relay_problems: Vec<String>,
    /// The used `bytes` of the relay budget, and its limit as `budget`.
    relayed: Value,
    /// The paths that are served; `None` if the index cannot be read.
    pub shares: Option<Vec<String>>,
    /// Descriptions of the shares that a peer could not get completely, and still cannot.
    pub share_problems: Vec<String>,
    /// The downloads that were handed over with [`GetOptions::keep`](crate::GetOptions::keep).
    pub kept: Vec<Kept>,
    /// The number of connected peers by connection type: `direct`, `punched` or `relayed`.
    pub ways: BTreeMap<String, usize>,
    /// The traffic with each peer, the largest first.
    pub accounts: Vec<PeerStats>,
    /// The receivers since the node started: those of codes, of tickets, and those that report
    /// nothing. Only the latest 256 codes and receivers of tickets are kept.
    pub transfers: Vec<Transfer>,
    /// The rate limits `up` and `down`.
    limits: Value,
    /// The number of peers in the routing table.
    pub contacts: usize,
    /// The uptime in seconds.
    pub seconds: u64,
    /// The result of the last verification of all content.
    checked: Option<LastCheck>,
}

/// The traffic between a node and one peer since the node started.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct PeerStats {
    /// The peer id.
    pub peer: String,
    /// The connection type, if the peer is connected.
    pub way: Option<String>,
    /// Bytes of content sent to the peer.
    pub given: u64,
    /// Bytes of content received from the peer.
    pub taken: u64,
    /// The number of unsolicited or corrupt blocks that the peer sent.
    pub unasked: u32,
}

impl Status {
    pub(crate) async fn of(service: &Service) -> Result<Self, Error> {
        let node = &service.node;
        let status = node
            .status()
            .await
            .while_doing(|| "look at the node".to_owned())?;
        let serving = service.clone();
        // `stop` begins with this request, and has to work when the index cannot be read.
        let shares = blocking(move || served_paths(&serving)).await.ok();
        let serving = service.clone();
        let share_problems = blocking(move || serving.share_problems()).await;
        let serving = service.clone();
        let kept = blocking(move || kept_downloads(&serving)).await;
        let problems = node.relay_problems().borrow().clone();
        let problems = problems.iter().filter(|problem| problem.is_inbound());
        let budget = node.relay_budget();
        Ok(Self {
            peer: status.id.to_string(),
            process: std::process::id(),
            network: match node.is_anywhere() {
                true => crate::anywhere::NETWORK.to_owned(),
                false => status.network.to_string(),
            },
            group: node.group().map(|group| hex(&group)),
            background: service.is_daemon,
            flags: service.flags.clone(),
            control: service.control.map(|address| address.to_string()),
            addresses: status
                .reachable_at
                .iter()
                .map(ToString::to_string)
                .collect(),
            connected: status.peers.len(),
            router: describe_forwarding(node),
            relay_problems: problems.map(ToString::to_string).collect(),
            relayed: json!({ "bytes": budget.used(), "budget": budget.limit() }),
            shares,
            share_problems: share_problems.unwrap_or_default(),
            kept: kept.unwrap_or_default(),
            ways: count_connection_types(&status.ways, |_| true),
            accounts: PeerStats::all(&status),
            transfers: service.all_transfers(&status),
            limits: rates_as_json(node.rates()),
            contacts: status.contacts,
            seconds: status.running_for.as_secs(),
            checked: LastCheck::read(node.store().dir()),
        })
    }
}

impl PeerStats {
    fn all(status: &peerglass_node::Status) -> Vec<Self> {
        let all = status.accounts.iter().map(|(peer, account)| Self {
            peer: peer.to_string(),
            way: status.ways.get(peer).map(|way| way.name().to_owned()),
            given: account.bytes_sent,
            taken: account.bytes_received,
            unasked: account.unasked,
        });
        let mut all: Vec<Self> = all.collect();
        all.sort_by_key(|account| Reverse(account.given + account.taken));
        all
    }
}

impl DataDir {
    /// Returns the status of the process that serves this directory.
    pub(crate) fn status(&self) -> Result<Option<Status>, Error> {
        let status = self.ask(&Request::Status)?.and_then(|mut all| all.pop());
        status
            .map(serde_json::from_value)
            .transpose()
            .while_doing(|| "look at the node".to_owned())
    }
}

impl Service {
    /// Collects the files that cannot be served, until the node stops.
    pub(crate) async fn track_unreadable(&self) {
        let mut notices = self.node.notices();
        loop {
            match notices.recv().await {
                Ok(Notice::Unreadable { file, .. }) => {
                    self.unreadable.send_modify(|all| all.extend(file));
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Describes the shares that cannot be served completely. Only those with an unreadable file
    /// are checked, because a check visits every block. It blocks.
    fn share_problems(&self) -> Result<Vec<String>, Error> {
        let store = self.node.store();
        let files = self.unreadable.borrow().clone();
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let mut roots = store.roots().while_doing(|| READING_STORE.to_owned())?;
        roots.retain(|root| root.kind == RootKind::Shared && self.serves(&root.cid));
        let mut problems = Vec::new();
        let mut recovered = files.clone();
        for root in roots {
            let is_inside = |file: &PathBuf| file.starts_with(&root.path);
            if files.iter().any(is_inside)
                && let Some(why) = store.problem_for_others(&root.cid)
            {
                // The versions of one path often have the same problem.
                let problem = format!("receivers cannot get all of {}: {why}", name(&root.path));
                problems.extend(Some(problem).filter(|it| !problems.contains(it)));
                recovered.retain(|file| !is_inside(file));
            }
        }
        self.unreadable
            .send_modify(|all| all.retain(|file| !recovered.contains(file)));
        Ok(problems)
    }
}

/// Describes the kept downloads. It blocks.
fn kept_downloads(service: &Service) -> Result<Vec<Kept>, Error> {
    let all = service.saved.read()?.downloads.into_iter();
    Ok(Vec::from_iter(all.map(|(id, record)| {
        service
            .downloads
            .describe(id, &record, service.node.store())
    })))
}

/// Returns the paths of the shares that `service` serves.
fn served_paths(service: &Service) -> Result<Vec<String>, Error> {
    let roots = service
        .node
        .store()
        .roots()
        .while_doing(|| READING_STORE.to_owned())?;
    let is_served = |root: &&Root| {
        matches!(root.kind, RootKind::Shared | RootKind::Downloaded) && service.serves(&root.cid)
    };
    let served = roots.iter().filter(is_served);
    Ok(served.map(|root| root.path.display().to_string()).collect())
}

/// Describes the UPnP port mapping. Returns an empty string if none was requested.
pub fn describe_forwarding(node: &Node) -> String {
    let forwarding = node.forwarding().borrow().clone();
    // "Lets others in" means "forwards a port". Scripts match this text in `status --json`.
    match forwarding {
        Forwarding::Unasked => String::new(),
        Forwarding::Asked => "the router is being asked to let others in".to_owned(),
        Forwarding::Open(addresses) => {
            let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            let lease = match node.has_permanent_mapping() {
                true => {
                    "; it accepts only permanent mappings, so if this process is killed, the port \
                     stays open until the next start with --upnp"
                }
                false => "",
            };
            format!(
                "the router lets others in, at {}{lease}",
                addresses.join(" and ")
            )
        }
        Forwarding::Closed(why) => {
            format!("the router does not let others in: {}", one_line(why))
        }
    }
}

/// Counts the `picked` peers by connection type.
pub(crate) fn count_connection_types<P>(
    ways: &BTreeMap<P, Way>,
    picked: impl Fn(&P) -> bool,
) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for (_, way) in ways.iter().filter(|(peer, _)| picked(peer)) {
        *counts.entry(way.name().to_owned()).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_picked_peers_are_counted() {
        let ways = BTreeMap::from([(1, Way::Punched), (2, Way::Relayed), (3, Way::Relayed)]);
        assert_eq!(
            count_connection_types(&ways, |peer| *peer > 1),
            BTreeMap::from([("relayed".to_owned(), 2)])
        );
    }
}
