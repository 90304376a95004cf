//! Tells the user who can reach a share, and which bootstrap peers failed.

use peerglass_core::plain::one_line;
use peerglass_node::internal::NodeExt;
use peerglass_node::scope::ip_of;
use peerglass_node::way::is_relayed;
use peerglass_node::{Node, Reach, Ticket};

use crate::failure::Failure;
use crate::output::Output;
use crate::routers;

/// Reports from where this ticket can be fetched.
pub(crate) fn report(ticket: &Ticket, anywhere: bool, output: Output) {
    let text = audience(ticket);
    let reach = Reach::of_all(&ticket.addresses);
    if anywhere && reach < Reach::Everybody {
        output.warn(
            "no public relay has answered yet, so the code works only on this LAN until one does: \
             `peerglass doctor --anywhere` names the cause",
        );
    } else if reach == Reach::Nobody {
        output.warn(text);
    } else {
        output.say(text);
    }
}

/// Like `report`, but in one line for the usual case.
pub(crate) fn report_briefly(ticket: &Ticket, output: Output) {
    match Reach::of_all(&ticket.addresses) {
        Reach::Network if routers::relays(ticket).is_empty() => {
            output.say("the code works on this network only; --anywhere goes beyond it");
        }
        _ => report(ticket, false, output),
    }
}

fn audience(ticket: &Ticket) -> String {
    let reach = Reach::of_all(&ticket.addresses);
    let at = hosts(ticket, reach);
    match reach {
        Reach::Nobody => {
            "this machine has no address, so no peer can reach it and the ticket is unusable: \
             connect it to a network and share again, or name an address of it with --announce"
                .to_owned()
        }
        Reach::Machine => {
            format!("it can be fetched on this machine only: it listens on {at} and nowhere else")
        }
        Reach::Network if !routers::relays(ticket).is_empty() => format!(
            "it can be fetched from the networks that this machine is on, and from those that \
             reach the relay at {}: that is a private address",
            routers::relays(ticket).join(" or ")
        ),
        Reach::Network => format!(
            "it can be fetched from the networks that this machine is on (as {at}), not from \
             beyond their router (NAT): for that, share with --anywhere, request a port mapping \
             with --upnp, or name a publicly reachable relay with --relay. If the router forwards \
             a port to this machine already, name both with --listen /ip4/0.0.0.0/tcp/PORT \
             --announce /ip4/ROUTER/tcp/PORT"
        ),
        Reach::Everybody if at.is_empty() => format!(
            "it can be fetched from everywhere: {} relays connections, since this machine is \
             behind a NAT, and most become direct at once",
            routers::relays(ticket).join(" or ")
        ),
        Reach::Everybody if needs_ipv6(ticket) => format!(
            "it can be fetched from everywhere over IPv6 (at {at}), unless a firewall blocks it, \
             as in many routers; over IPv4 at most from the networks that this machine is on"
        ),
        Reach::Everybody => {
            format!("it can be fetched from everywhere (at {at}), unless a firewall blocks it")
        }
    }
}

/// Returns whether all public addresses are IPv6, which many receivers lack.
fn needs_ipv6(ticket: &Ticket) -> bool {
    let mut public = ticket
        .addresses
        .iter()
        .filter(|address| Reach::of(address) == Reach::Everybody);
    public.all(|address| ip_of(address).is_some_and(|ip| ip.is_ipv6()))
}

/// Returns the IP addresses or host names in a ticket that have the scope `reach`.
fn hosts(ticket: &Ticket, reach: Reach) -> String {
    let mut hosts = Vec::new();
    for address in ticket
        .addresses
        .iter()
        .filter(|address| !is_relayed(address))
    {
        let host = match (ip_of(address), address.iter().next()) {
            (Some(ip), _) => ip.to_string(),
            (None, Some(name)) => name.to_string().rsplit('/').next().unwrap_or("").to_owned(),
            (None, None) => continue,
        };
        if Reach::of(address) == reach && !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    hosts.join(", ")
}

/// Returns the message for a share that has no peer to be announced to yet.
pub(crate) fn unannounced(ticket: &Ticket) -> &'static str {
    match Reach::of_all(&ticket.addresses) {
        Reach::Nobody => "no other peer is here yet: shares are announced when one joins",
        _ => "no other peer is here yet: the ticket works, and shares are announced when one joins",
    }
}

/// Reports the bootstrap peers that failed, once the join has ended. Never returns.
pub(crate) async fn report_join(node: &Node, output: Output) -> Failure {
    let report = node.joined().await;
    let failures = report.failures.iter();
    if node.is_anywhere() {
        // The user has not chosen these peers, and the library warns if all are down.
    } else if report.contacts > 0 {
        failures.for_each(|(address, why)| {
            output.warn(format_args!(
                "could not join through {address}: {}",
                one_line(why)
            ));
        });
    } else if !report.failures.is_empty() {
        let reasons: String = failures
            .map(|(address, why)| format!("\n  {address}: {}", one_line(why)))
            .collect();
        output.warn(format_args!(
            "none of the --bootstrap peers answered, so others find this node only by ticket: \
             check that they run and that the addresses are right; they are tried again{reasons}"
        ));
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(addresses: &[&str]) -> String {
        let key = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
        let ticket = Ticket {
            cid: peerglass_store::parse_cid("bafkqaaa").unwrap(),
            peer: key.parse().unwrap(),
            addresses: addresses
                .iter()
                .map(|address| address.parse().unwrap())
                .collect(),
        };
        audience(&ticket)
    }

    const RELAYED: &str =
        "/ip4/8.8.8.8/tcp/1/p2p/12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm/p2p-circuit";

    #[test]
    fn each_kind_of_address_is_reported_with_its_scope() {
        let lan = "/ip4/192.168.1.5/tcp/1";
        for (addresses, words) in [
            (&[][..], "no peer can reach it"),
            (
                &["/ip6/::1/tcp/1"],
                "on this machine only: it listens on ::1",
            ),
            (
                &[lan, "/ip4/192.168.1.5/udp/1/quic-v1"],
                "(as 192.168.1.5), not from beyond",
            ),
            (&["/ip6/2a00::5/tcp/1", lan], "over IPv6 (at 2a00::5)"),
            (
                &[RELAYED, lan],
                "from everywhere: 8.8.8.8 relays connections",
            ),
            (
                &[&*RELAYED.replace("8.8.8.8", "10.0.0.9"), lan],
                "from those that reach the relay at 10.0.0.9",
            ),
            (
                &["/dns4/home.example.org/tcp/1", lan],
                "from everywhere (at home.example.org)",
            ),
        ] {
            let text = described(addresses);
            assert!(text.contains(words), "{addresses:?}: {text}");
        }
    }
}
