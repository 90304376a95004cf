//! The daemon: answers [requests](crate::requests) by calling this crate's operations, which do not
//! depend on this module.
//!
//! It also runs the kept downloads. Each has a `Record` in the state file and a task, its `Keeper`.
//! A download from a followed peer tracks that peer's *publication*: the IPNS record that names the
//! directory of its published shares. A `Feed` polls the DHT for it.

mod execute;
mod keep;
mod keeper;
mod maintenance;
mod restore;
mod server;

use std::time::Duration;

use crate::anywhere::warn_if_bootstrap_fails;
use crate::kept::running::EndDownloads;
use crate::node::Lease;
use crate::notices::report_notices;
use crate::options::Options;
use crate::service::{EndLinks, Service};
use crate::tasks::AbortOnDrop;

/// The socket, the tasks and the threads of a service, which end when they are dropped.
pub(crate) type Background = Vec<Box<dyn Send>>;

/// Answers other processes, tracks the receivers of shares and, for a daemon, [restores](restore)
/// its state and starts the [maintenance]. Warns if the socket cannot be opened.
pub(crate) async fn start(
    lease: &Lease,
    options: &Options,
    scrub_interval: Duration,
) -> (Service, Background) {
    let observer = lease.observer.as_ref();
    let (flags, control) = observer.map(|it| it.describe()).unwrap_or_default();
    let service = Service::new(
        &lease.node,
        lease.dir.path(),
        options,
        flags,
        control,
        Service::execute_blocking,
    );
    let notices = report_notices(&lease.node, &lease.dir, service.reporter.clone());
    let sender = service.clone();
    let mut background: Background = vec![Box::new(AbortOnDrop(tokio::spawn(async move {
        let bootstrap = warn_if_bootstrap_fails(&sender.node, &sender.reporter);
        tokio::join!(
            notices,
            bootstrap,
            sender.track_unreadable(),
            sender.read_reports(),
            sender.end_shares_when_due()
        );
    })))];
    background.push(Box::new(EndLinks(service.links.clone())));
    background.push(Box::new(EndDownloads(service.downloads.clone())));
    // Restore before the socket opens, so that the first request sees the complete state.
    if service.is_daemon {
        match service.restore().await {
            Ok(announcing) => background.push(Box::new(announcing)),
            Err(why) => service.reporter.warn(why),
        }
    }
    match server::Listener::start(&service, &lease.dir) {
        Ok(listener) => background.push(Box::new(listener)),
        Err(why) => service.reporter.warn(format_args!(
            "other commands cannot ask about what is shared here: {why}"
        )),
    }
    if service.is_daemon {
        background.push(maintenance::start(&service, scrub_interval));
    }
    (service, background)
}
