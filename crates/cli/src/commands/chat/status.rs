//! [`Status`]: turns the state of the transports into lines for the user.
//!
//! ```text
//!   connecting ──▶ not ready ──▶ up ──▶ down ──▶ back
//!        └───────────────────────▲       ▲────────┘
//! ```

use std::collections::BTreeSet;
use std::future::pending;

use peerglass_net::connect::Problems;
use tokio::sync::watch;

const ANONYMOUS: &str = "This chat is anonymous: it has its own key, stays off the LAN and uses \
                         only private transports. Your friends see the name above and what you \
                         write.";

#[derive(Default)]
pub(super) struct Status {
    /// The current problem of each transport, if any. `None`: the transports have not started.
    problems: Option<watch::Receiver<Problems>>,
    shown: Problems,
    /// The transports that have been up.
    were_up: BTreeSet<String>,
    /// Whether the chat is anonymous and has not reported that yet.
    must_report_anonymity: bool,
}

/// A line about a change.
pub(super) enum Change {
    /// Shown to the user, but omitted with `--json`.
    Info(String),
    /// A failure or a recovery. It is also reported with `--json`.
    Warning(String),
}

impl Status {
    pub(super) fn new(problems: Option<watch::Receiver<Problems>>, is_anonymous: bool) -> Self {
        Self {
            problems,
            must_report_anonymity: is_anonymous,
            ..Self::default()
        }
    }

    /// Waits until there may be [changes](Self::changes). Nothing is lost if the future is dropped.
    pub(super) async fn changed(&mut self) {
        // The messenger reports it if the transports have stopped permanently.
        let changed = async { self.problems.as_mut()?.changed().await.ok() };
        if changed.await.is_none() {
            pending().await
        }
    }

    /// Returns what has changed since the last call.
    pub(super) fn changes(&mut self) -> Vec<Change> {
        let now = self.problems.as_ref().map(|it| it.borrow().clone());
        let now = now.unwrap_or_default().into_iter();
        let changes = now.filter_map(|(name, problem)| self.change(name, problem));
        let mut changes: Vec<Change> = changes.collect();
        if !self.were_up.is_empty() && std::mem::take(&mut self.must_report_anonymity) {
            changes.push(Change::Info(ANONYMOUS.to_owned()));
        }
        changes
    }

    fn change(&mut self, name: String, problem: Option<String>) -> Option<Change> {
        let before = self.shown.insert(name.clone(), problem.clone());
        if before.as_ref() == Some(&problem) {
            return None;
        }
        let network = network(&name);
        let was_up = self.were_up.contains(&name);
        let title = network.map_or_else(|| format!("the transport `{name}`"), str::to_owned);
        if problem.is_none() {
            self.were_up.insert(name);
        }
        Some(Change::Warning(match problem {
            Some(why) if was_up => format!("{title} is down: {why}"),
            Some(why) => format!("{title} is not ready: {why}"),
            None if was_up => format!("{title} is back"),
            None if before.is_some() => format!("{title} is up"),
            None => return network.map(|_| Change::Info(format!("{title} is up"))),
        }))
    }
}

/// Returns a line for each of these transports that may take a while to start.
pub(super) fn connecting(names: &[String]) -> impl Iterator<Item = String> {
    let networks = names.iter().filter_map(|name| network(name));
    networks.map(|network| format!("connecting to {network}"))
}

/// Returns the network that a transport has to join before it works.
fn network(transport: &str) -> Option<&'static str> {
    match transport {
        "tor" => Some("Tor"),
        "mix" => Some("the mixnet"),
        _ => None,
    }
}
