//! Diagnostics for a code that fails on the LAN because of a firewall or a sender on another
//! network.

use peerglass_node::Node;
use peerglass_node::internal::firewall::{REMEDY, test_lan};

use crate::report::Reporter;

/// Names the likely reasons why the sender of a code is not found.
pub(crate) async fn explain_not_found(node: &Node) -> String {
    let elsewhere = "a sender on another network must share with --anywhere";
    match test_lan(node).await {
        Some(Err(obstacle)) => obstacle.to_string(),
        Some(Ok(())) => {
            format!("{elsewhere}; {}", sender_firewall_hint())
        }
        None => format!(
            "this machine searches no LAN, because mDNS is off or it has no IPv4 network: use the \
             ticket that `share --tickets` shows; {elsewhere}"
        ),
    }
}

/// Returns the hint that a firewall may block an unresponsive sender, with the remedies.
pub(crate) fn sender_firewall_hint() -> String {
    format!(
        "if the sender is on this network, its firewall may block it: {REMEDY}; on Linux, `doctor` \
         there names the ports to allow"
    )
}

/// Tests LAN discovery in the background, and warns if receivers cannot find this sender.
pub(crate) fn warn_if_undiscoverable(node: &Node, reporter: Reporter) {
    let test = test_lan(node);
    tokio::spawn(async move {
        if let Some(Err(obstacle)) = test.await {
            reporter.warn(obstacle);
        }
    });
}
