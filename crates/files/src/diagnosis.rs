//! Explains a failed fetch: which peers were tried, and with what outcome.

use std::fmt::Write;

use peerglass_core::plain::one_line;
use peerglass_node::internal::NodeExt;
use peerglass_node::internal::firewall::test_lan;
use peerglass_node::{Attempt, GetError, Node, Outcome, Reach, Role};
use peerglass_transfer::FetchError;

use crate::anywhere::NO_BOOTSTRAP;
use crate::error::{Code, Error, Lines};
use crate::lan::sender_firewall_hint;
use crate::text::count;

/// Converts the error of a fetch, and adds the connection attempts and their outcomes.
pub(crate) async fn explain_fetch(
    node: &Node,
    doing: String,
    is_by_code: bool,
    error: GetError,
) -> Error {
    let code = match &error {
        GetError::Path { .. } => Code::NotFound,
        GetError::Fetch(FetchError::NoSources | FetchError::AllSourcesFailed { .. }) => {
            Code::NotFound
        }
        GetError::Fetch(FetchError::TimedOut { .. }) => Code::Failed,
        _ => return Error::new(Code::Failed, doing, error),
    };
    if matches!(error, GetError::Path { .. }) {
        return Error::new(code, doing, error);
    }
    // A stopped node reports no attempts.
    let attempts = node.attempts().await.unwrap_or_default();
    let (connected, contacts) = match node.status().await {
        Ok(status) => (status.peers.len(), status.contacts),
        Err(_) => (0, 0),
    };
    let mut text = one_line(&error).to_string();
    let bootstraps = attempts
        .iter()
        .filter(|attempt| attempt.role == Role::Bootstrap);
    let bootstrap_failed = connected == 0
        && matches!(error, GetError::Fetch(FetchError::NoSources))
        && bootstraps.clone().next().is_some()
        && bootstraps
            .clone()
            .all(|attempt| attempt.outcome != Outcome::Connected);
    if bootstrap_failed && node.is_anywhere() {
        text = NO_BOOTSTRAP.to_owned();
    } else if bootstrap_failed {
        text = "no peer could be asked, because none of the --bootstrap peers answered: check \
            that they run and that the addresses are right"
            .to_owned();
    }
    let timed_out_unconnected =
        connected == 0 && matches!(error, GetError::Fetch(FetchError::TimedOut { .. }));
    let mut relays = node.relay_problems().borrow().clone();
    relays.retain(|problem| !problem.is_inbound());
    if !relays.is_empty() {
        text =
            "there is no direct connection to the sender, and its relay did not carry the data; \
                the same command resumes"
                .to_owned();
    } else if timed_out_unconnected {
        text = "no provider could be reached: try again when one is online, it resumes".to_owned();
    }
    text.extend(
        relays
            .iter()
            .map(|relay| format!("\n  {}", one_line(relay))),
    );
    // The user did not choose the public network's bootstrap peers, and some are always down.
    let is_named = |it: &&Attempt| it.role != Role::Bootstrap || !node.is_anywhere();
    for attempt in attempts.iter().filter(is_named) {
        text.push_str(&line(attempt, is_by_code));
    }
    if let Some(why) = firewall(node, &attempts).await {
        text = format!("{text}\n  {why}");
    }
    // Writing to a string cannot fail.
    let _ = write!(
        text,
        "\n  queried in total: {}, and {} of the DHT",
        count(connected as u64, "connected peer"),
        count(contacts as u64, "contact")
    );
    let code = match (bootstrap_failed, timed_out_unconnected) {
        (true, _) => Code::Failed,
        (_, true) => Code::NotFound,
        _ => code,
    };
    Error::new(code, doing, Lines(text))
}

/// Explains a search for a code that reached no peer, if no --relay or --bootstrap peer is
/// connected either.
pub(crate) async fn unreachable_entry_points(node: &Node) -> Option<Lines> {
    let attempts = node.attempts().await.ok()?;
    let is_connected = |attempt: &Attempt| attempt.outcome == Outcome::Connected;
    if attempts.is_empty() || attempts.iter().any(is_connected) {
        return None;
    }
    let lines: String = attempts.iter().map(|it| line(it, true)).collect();
    Some(Lines(format!(
        "no peer could be asked, so the code may well be right: check that the peers below run and \
         that their addresses are right{lines}"
    )))
}

/// Blames a firewall if a source with private addresses does not respond. A source that has exited
/// would refuse the connection instead.
async fn firewall(node: &Node, attempts: &[Attempt]) -> Option<String> {
    let is_silent = |it: &Attempt| match &it.outcome {
        // The text "refused" comes from the operating system. The released `Outcome` has no error
        // kind.
        Outcome::Failed(why) => !why.contains("refused"),
        outcome => *outcome == Outcome::Pending,
    };
    let is_on_lan = |it: &Attempt| Reach::of_all(&it.peer.addresses) == Reach::Network;
    let mut sources = attempts.iter().filter(|it| it.role == Role::Source);
    sources.find(|it| is_silent(it) && is_on_lan(it))?;
    Some(match test_lan(node).await {
        Some(Err(obstacle)) => obstacle.to_string(),
        _ => sender_firewall_hint(),
    })
}

/// Formats a connection attempt as one line of the error.
fn line(attempt: &Attempt, is_by_code: bool) -> String {
    let id = attempt.peer.id;
    let role = match attempt.role {
        Role::Bootstrap => "--bootstrap",
        Role::Source if is_by_code => "the sender",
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
        // "Ways" are addresses. Scripts match this text.
        Some(first) => format!("{first} (and {} more ways)", addresses.len() - 1),
    };
    let outcome = match &attempt.outcome {
        Outcome::Pending => "no answer yet".to_owned(),
        Outcome::Connected => "was connected".to_owned(),
        Outcome::Failed(why) => one_line(why).to_string(),
    };
    let hint = match (&attempt.outcome, Reach::of_all(&attempt.peer.addresses)) {
        (Outcome::Connected, _) | (_, Reach::Everybody) => "",
        (_, Reach::Nobody) => " (the sender had no network)",
        (_, Reach::Machine) => " (an address that only works on the machine that shares it)",
        (_, Reach::Network) => " (an address that only works in the network that it is shared in)",
    };
    format!("\n  {role} {at}: {outcome}{hint}")
}
