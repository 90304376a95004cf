//! The task that runs a mixnet client. It never waits for the application, so its traffic does not
//! show whether the application is busy.

use futures::StreamExt;
use futures::channel::mpsc::Receiver;
use peerglass_mix::{Address, Command, Event, Problem, Status};
use tokio::sync::{mpsc, watch};

use crate::mix::Driver;

/// An update from the task to the transport.
pub(super) enum Update {
    Frame(Address, Vec<u8>),
    /// The [`Report`] has changed.
    Report,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Report {
    pub(super) status: Status,
    /// The provider's address, and why it cannot be reached.
    failure: Option<(String, String)>,
}

impl Report {
    pub(super) fn of(driver: &Driver) -> Self {
        let failure = driver.failures().first_key_value();
        Self {
            status: driver.protocol().status(),
            failure: failure.map(|(address, why)| (address.clone(), why.clone())),
        }
    }

    /// Returns why the transport is down.
    pub(super) fn problem(&self) -> Option<String> {
        Some(match (self.status.problem?, &self.failure) {
            (it @ Problem::NoProvider, Some((address, why))) => format!("{it} ({address}: {why})"),
            (problem, _) => problem.to_string(),
        })
    }
}

/// Runs the client until the task is aborted.
pub(super) async fn run(
    mut driver: Driver,
    mut commands: Receiver<Command>,
    updates: mpsc::Sender<Update>,
    report: watch::Sender<Report>,
) {
    loop {
        // Frames wait above the transport, where priorities apply, until the previous frame has
        // been sent.
        let has_room = driver.protocol().backlog() == 0;
        tokio::select! {
            () = driver.step() => {}
            Some(command) = commands.next(), if has_room => driver.command(command),
        }
        // Updates may be dropped at a full channel: the transport is then polled anyway and reads
        // the latest report, and senders retransmit lost frames.
        let new = Report::of(&driver);
        if *report.borrow() != new {
            report.send_replace(new);
            let _ = updates.try_send(Update::Report);
        }
        for event in driver.take_events() {
            if let Event::Received { from, body, .. } = event
                && updates.try_send(Update::Frame(from, body)).is_err()
            {
                driver.overflows().increment();
            }
        }
    }
}
