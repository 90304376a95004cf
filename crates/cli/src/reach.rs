//! Words on who can reach what is shared, and on what was tried when nothing arrived.

use std::fmt::Write;

use peerglass_core::plain::one_line;
use peerglass_node::scope::ip_of;
use peerglass_node::way::is_relayed;
use peerglass_node::{Attempt, GetError, Node, Outcome, Reach, Role, Ticket};
use peerglass_transfer::FetchError;

use crate::failure::{Code, Failure, Lines};
use crate::output::{Output, count};
use crate::routers;

/// How far a ticket leads, for scripts.
pub(crate) fn name(ticket: &Ticket) -> &'static str {
    match Reach::of_all(&ticket.addresses) {
        Reach::Nobody => "nobody",
        Reach::Machine => "machine",
        Reach::Network => "network",
        Reach::Everybody => "everybody",
    }
}

/// Says who can fetch with this ticket, and who cannot.
pub(crate) fn tell(ticket: &Ticket, output: Output) {
    let text = who(ticket);
    if Reach::of_all(&ticket.addresses) == Reach::Nobody {
        output.warn(text);
    } else {
        output.say(text);
    }
}

fn who(ticket: &Ticket) -> String {
    let reach = Reach::of_all(&ticket.addresses);
    let at = places(ticket, reach);
    match reach {
        Reach::Nobody => {
            "this machine has no address, so nobody can reach it and the ticket leads \
                          nowhere: connect it to a network and share again, or name an address of \
                          it with --announce"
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
             beyond their router: for that, have the router let others in with --upnp, or name a peer \
             that others can reach with --relay. If the router forwards a port to this machine \
             already, name both with --listen /ip4/0.0.0.0/tcp/PORT --announce /ip4/ROUTER/tcp/PORT"
        ),
        Reach::Everybody if at.is_empty() => format!(
            "it can be fetched from everywhere: {} passes connections on, since this machine is \
             behind a router, and most become direct at once",
            routers::relays(ticket).join(" or ")
        ),
        Reach::Everybody if needs_ipv6(ticket) => format!(
            "it can be fetched from everywhere over IPv6 (at {at}), unless a firewall is in the way, \
             as in many routers; over IPv4 at most from the networks that this machine is on"
        ),
        Reach::Everybody => {
            format!("it can be fetched from everywhere (at {at}), unless a firewall is in the way")
        }
    }
}

/// Whether all addresses that lead far are of IPv6, which many do not have.
fn needs_ipv6(ticket: &Ticket) -> bool {
    let mut far = ticket
        .addresses
        .iter()
        .filter(|address| Reach::of(address) == Reach::Everybody);
    far.all(|address| ip_of(address).is_some_and(|ip| ip.is_ipv6()))
}

/// The machine addresses or names in a ticket that lead so far.
fn places(ticket: &Ticket, reach: Reach) -> String {
    let mut places = Vec::new();
    for address in ticket
        .addresses
        .iter()
        .filter(|address| !is_relayed(address))
    {
        let place = match (ip_of(address), address.iter().next()) {
            (Some(ip), _) => ip.to_string(),
            (None, Some(name)) => name.to_string().rsplit('/').next().unwrap_or("").to_owned(),
            (None, None) => continue,
        };
        if Reach::of(address) == reach && !places.contains(&place) {
            places.push(place);
        }
    }
    places.join(", ")
}

/// What to say when there was nobody yet to announce it to.
pub(crate) fn unannounced(ticket: &Ticket) -> &'static str {
    match Reach::of_all(&ticket.addresses) {
        Reach::Nobody => "nobody else is here yet: whoever comes is told",
        _ => "nobody else is here yet: the ticket works, and whoever comes is told",
    }
}

/// Says which peers could not be joined through, once that is known. Never ends by itself.
pub(crate) async fn tell_of_joining(node: &Node, output: Output) -> Failure {
    let report = node.joined().await;
    let failures = report.failures.iter();
    if report.contacts > 0 {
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

/// The failure of a fetch, with what was tried and what came of it.
pub(crate) async fn failure(node: &Node, what: String, error: GetError) -> Failure {
    let code = match &error {
        GetError::Path { .. } => Code::NotFound,
        GetError::Fetch(FetchError::NoSources | FetchError::AllSourcesFailed { .. }) => {
            Code::NotFound
        }
        GetError::Fetch(FetchError::TimedOut { .. }) => Code::Failed,
        _ => return Failure::new(Code::Failed, what, error),
    };
    if matches!(error, GetError::Path { .. }) {
        return Failure::new(code, what, error);
    }
    // A node that has stopped has nothing to tell.
    let attempts = node.attempts().await.unwrap_or_default();
    let (connected, contacts) = match node.status().await {
        Ok(status) => (status.peers.len(), status.contacts),
        Err(_) => (0, 0),
    };
    let mut text = one_line(&error).to_string();
    let joining = attempts
        .iter()
        .filter(|attempt| attempt.role == Role::Bootstrap);
    let lost = connected == 0
        && matches!(error, GetError::Fetch(FetchError::NoSources))
        && joining.clone().next().is_some()
        && joining
            .clone()
            .all(|attempt| attempt.outcome != Outcome::Connected);
    if lost {
        text = "nobody could be asked, because none of the --bootstrap peers answered: check that \
                they run and that the addresses are right"
            .to_owned();
    }
    let silent = connected == 0 && matches!(error, GetError::Fetch(FetchError::TimedOut { .. }));
    let mut relays = node.relay_problems().borrow().clone();
    relays.retain(|problem| !problem.is_inbound());
    if !relays.is_empty() {
        text =
            "there is no direct connection to the sender, and its relay did not carry the data; \
                the same command resumes"
                .to_owned();
    } else if silent {
        text = "nobody who has it could be reached: try again when they are online, it resumes"
            .to_owned();
    }
    text.extend(
        relays
            .iter()
            .map(|relay| format!("\n  {}", one_line(relay))),
    );
    for attempt in &attempts {
        text.push_str(&line(attempt));
    }
    // Writing to a string cannot fail.
    let _ = write!(
        text,
        "\n  asked all in all: {}, and {} of the DHT",
        count(connected as u64, "connected peer"),
        count(contacts as u64, "contact")
    );
    let code = match (lost, silent) {
        (true, _) => Code::Failed,
        (_, true) => Code::NotFound,
        _ => code,
    };
    Failure::new(code, what, Lines(text))
}

/// Explains a search that reached no peer, if no --relay or --bootstrap peer is connected either.
pub(crate) async fn unreachable_entry_points(node: &Node) -> Option<Lines> {
    let attempts = node.attempts().await.ok()?;
    let is_connected = |attempt: &Attempt| attempt.outcome == Outcome::Connected;
    if attempts.is_empty() || attempts.iter().any(is_connected) {
        return None;
    }
    let lines: String = attempts.iter().map(line).collect();
    Some(Lines(format!(
        "no peer could be asked, so the code may well be right: check that the peers below run and \
         that their addresses are right{lines}"
    )))
}

fn line(attempt: &Attempt) -> String {
    let id = attempt.peer.id;
    let role = match attempt.role {
        Role::Bootstrap => "--bootstrap",
        Role::Source => "the ticket's peer",
        Role::Relay => "--relay",
    };
    let addresses: Vec<_> = attempt
        .peer
        .addresses
        .iter()
        .map(|address| format!("{address}/p2p/{id}"))
        .collect();
    let at = match addresses.first() {
        None => format!("{id}, without an address"),
        Some(first) if addresses.len() == 1 => first.clone(),
        Some(first) => format!("{first} (and {} more ways)", addresses.len() - 1),
    };
    let outcome = match &attempt.outcome {
        Outcome::Pending => "no answer yet".to_owned(),
        Outcome::Connected => "was connected".to_owned(),
        Outcome::Failed(why) => one_line(why).to_string(),
    };
    let hint = match (&attempt.outcome, Reach::of_all(&attempt.peer.addresses)) {
        (Outcome::Connected, _) | (_, Reach::Everybody) => "",
        (_, Reach::Nobody) => " (whoever shares it had no network)",
        (_, Reach::Machine) => " (an address that only works on the machine that shares it)",
        (_, Reach::Network) => " (an address that only works in the network that it is shared in)",
    };
    format!("\n  {role} {at}: {outcome}{hint}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(addresses: &[&str]) -> String {
        let key = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
        let ticket = Ticket {
            cid: peerglass_store::parse_cid("bafkqaaa").unwrap(),
            peer: key.parse().unwrap(),
            addresses: addresses
                .iter()
                .map(|address| address.parse().unwrap())
                .collect(),
        };
        who(&ticket)
    }

    const RELAYED: &str =
        "/ip4/8.8.8.8/tcp/1/p2p/12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm/p2p-circuit";

    #[test]
    fn each_kind_of_address_is_said_to_lead_as_far_as_it_does() {
        let lan = "/ip4/192.168.1.5/tcp/1";
        for (addresses, words) in [
            (&[][..], "nobody can reach it"),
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
                "from everywhere: 8.8.8.8 passes connections on",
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
            let text = said(addresses);
            assert!(text.contains(words), "{addresses:?}: {text}");
        }
    }
}
