//! NAT traversal: the flags for relays and port mapping, and reports on how peers are connected.
//!
//! Also `peerglass invite`. Its *invitation* is a file that the members of a closed group hold.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::internal::{self, Quota};
use peerglass_node::internal::NodeExt;
use peerglass_node::way::relay_of;
use peerglass_node::{Forwarding, Invitation, Node, RelayProblem, Ticket};

use crate::failure::{Failure, While};
use crate::hint::word;
use crate::output::{Output, name};

/// The NAT traversal and group flags of every command that runs a node.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RouterArgs {
    /// Publicly reachable relay for NAT traversal: HOST:PORT or a multiaddr, as `peerglass node`
    /// prints them on the relay; may be repeated. Makes private the default --network. none
    /// overrides the settings
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) relay: Vec<String>,
    /// Ask the home router (NAT) to forward a port with UPnP, PCP or NAT-PMP while the node runs.
    /// Makes private the default --network
    #[arg(long)]
    pub(crate) upnp: bool,
    /// Do not relay connections for other peers. By default, a reachable node on --network private
    /// acts as a relay
    #[arg(long)]
    pub(crate) no_relaying: bool,
    /// Maximum number of bytes to relay for other peers per day: 500M, 50G, or none for no limit.
    /// Default: 10G
    #[arg(long, value_name = "SIZE")]
    pub(crate) relay_budget: Option<Quota>,
    /// Connect only to peers that hold the same invitation (`peerglass invite`)
    #[arg(long, value_name = "FILE")]
    pub(crate) invited: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Members pass the file with --invited FILE to `share`, `get` and `node`. Their \
                  nodes then connect to and serve only other members.\n\n\
                  Example: peerglass invite family.key"
)]
pub(crate) struct InviteArgs {
    /// File to write the invitation to; must not exist
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

impl RouterArgs {
    /// Returns whether a running node can be reused, because none of these flags is set.
    pub(crate) fn can_reuse_node(&self) -> bool {
        let Self {
            relay,
            upnp,
            no_relaying,
            relay_budget,
            invited,
        } = self;
        relay.is_empty() && !upnp && !no_relaying && relay_budget.is_none() && invited.is_none()
    }

    /// Applies `--relay-budget`.
    pub(crate) fn set_budget(&self, node: &Node) {
        if let Some(Quota { bytes }) = self.relay_budget {
            node.relay_budget().set_limit(bytes);
        }
    }
}

/// Runs `peerglass invite`.
pub(crate) fn invite(file: &Path, output: Output) -> Result<(), Failure> {
    Invitation::create(file).blaming_input(|| "make an invitation".to_owned())?;
    output.result(
        &serde_json::json!({ "path": file.display().to_string() }),
        format_args!(
            "{}: give this file to those who are to be in the group, and to nobody else. Then all \
             of you add --invited {} to share, get and node, or pass it as `group` to a messaging \
             peer",
            name(file),
            word(file)
        ),
    )
}

/// Reports on the port mapping, the relays and the relay budget. Never ends by itself.
pub(crate) async fn report(node: &Node, output: Output) {
    tokio::join!(
        report_router(node, output),
        report_relays(node, output),
        report_budget(node, output)
    );
}

async fn report_router(node: &Node, output: Output) {
    let mut updates = node.forwarding();
    loop {
        let known = updates.borrow_and_update().clone();
        let text = internal::describe_forwarding(node);
        match known {
            Forwarding::Open(_) if !node.has_permanent_mapping() => output.say(text),
            // With `--anywhere`, port mapping is only one of several paths, and the user has not
            // requested it explicitly.
            Forwarding::Closed(_) if node.is_anywhere() => {}
            Forwarding::Open(_) | Forwarding::Closed(_) => output.warn(text),
            Forwarding::Unasked | Forwarding::Asked => {}
        }
        if updates.changed().await.is_err() {
            return;
        }
    }
}

/// Warns once of each problem with a relay that is to make this node reachable.
async fn report_relays(node: &Node, output: Output) {
    let mut updates = node.relay_problems();
    let mut reported = Vec::<RelayProblem>::new();
    // Wait until the node knows whether it is behind a NAT and has a relay reservation.
    if node.settled().await.is_err() {
        return;
    }
    loop {
        let mut problems = updates.borrow_and_update().clone();
        problems.retain(RelayProblem::is_inbound);
        let is_solved = |old: &RelayProblem| problems.iter().all(|new| new.relay() != old.relay());
        let solved = reported.extract_if(.., |old| is_solved(old));
        for name in solved.map(|old| old.name()).collect::<BTreeSet<_>>() {
            output.say(format_args!(
                "the relay at {name} is available; earlier tickets may lack its address"
            ));
        }
        for problem in problems {
            if !reported.contains(&problem) {
                output.warn(one_line(&problem));
                reported.push(problem);
            }
        }
        if updates.changed().await.is_err() {
            return;
        }
    }
}

async fn report_budget(node: &Node, output: Output) {
    let budget = node.relay_budget();
    loop {
        budget.runs_out().await;
        output.warn(format_args!(
            "the relay budget of {} a day is used up, so nothing is relayed for up to 24 hours: \
             start with a larger --relay-budget to allow more",
            HumanBytes(budget.limit().unwrap_or_default())
        ));
    }
}

/// Describes connection types and their counts: `punched`, or `2 direct, 1 relayed`.
pub(crate) fn describe_connections(ways: &BTreeMap<String, usize>) -> String {
    match ways.first_key_value() {
        Some((way, 1)) if ways.len() == 1 => way.clone(),
        _ => {
            let each = ways.iter().map(|(way, count)| format!("{count} {way}"));
            each.collect::<Vec<_>>().join(", ")
        }
    }
}

/// Returns the hosts of the relays in a ticket.
pub(crate) fn relays(ticket: &Ticket) -> Vec<String> {
    let relays = ticket.addresses.iter().filter_map(relay_of);
    let hosts: BTreeSet<String> = relays.map(|(_, at)| host(&at)).collect();
    hosts.into_iter().collect()
}

/// Returns the IP address or host name in a multiaddr.
fn host(address: &impl ToString) -> String {
    // The first component is the kind of host: /ip4/192.0.2.1/…
    let text = address.to_string();
    text.split('/').nth(2).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_types_are_counted_unless_there_is_only_one() {
        let described = |ways: &[(&str, usize)]| {
            describe_connections(
                &ways
                    .iter()
                    .map(|(way, count)| ((*way).to_owned(), *count))
                    .collect(),
            )
        };
        assert_eq!(described(&[("punched", 1)]), "punched");
        assert_eq!(
            described(&[("punched", 1), ("relayed", 2)]),
            "1 punched, 2 relayed"
        );
        assert_eq!(described(&[]), "");
    }
}
