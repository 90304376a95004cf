//! The transport `tor`: against a fake daemon, and on a private network of real ones.
#![cfg(unix)]

mod daemon;
pub(crate) mod fake;
mod links;
#[cfg(target_os = "linux")]
mod network;

use std::path::Path;
use std::time::Duration;

use peerglass_net::connect::Mode;
use peerglass_net::transports::TorOptions;
use peerglass_net::{Net, Settings, Strangers};

use crate::support::problem;

/// A timeout that only a hung test reaches.
pub(crate) const LIMIT: Duration = Duration::from_secs(300);

pub(crate) async fn soon<T>(what: &str, work: impl Future<Output = T>) -> T {
    let outcome = tokio::time::timeout(LIMIT, work).await;
    outcome.unwrap_or_else(|_| panic!("timed out: {what}"))
}

pub(crate) fn anonymous(file: &Path, tor: TorOptions) -> Settings {
    let settings = Settings::new(file).mode(Mode::Anonymous).tor(tor);
    settings.strangers(Strangers::Welcome)
}

pub(crate) fn onion(net: &Net) -> String {
    net.card().hints[0].address.clone()
}

/// Waits until the transport `tor` is up or down, and returns its problem.
pub(crate) async fn wait_for_tor(net: &Net, is_up: bool) -> Option<String> {
    let status = async {
        loop {
            let problem = problem(net, "tor").await;
            if problem.is_none() == is_up {
                return problem;
            }
            net.sleep(Duration::from_millis(20)).await;
        }
    };
    soon("tor's status", status).await
}
