//! [`Mix`]: the transport `mix`, which sends each frame through three layers of mixes.
//!
//! A task runs the client of [`peerglass_mix`], and sends cover traffic for as long as the
//! transport is open. The transport declares itself private only if it was given a minimum
//! anonymity set, and then enforces that minimum: while fewer clients are online, it is down.
//!
//! The *anonymity set* is the number of clients online. The *directory* lists the mixnet's nodes,
//! and is signed by its *authority*. A client connects only to its *provider*, the node that keeps
//! its mailbox. A *reply block* (SURB) lets a receiver answer without the sender's address.

mod options;
mod task;

use std::path::PathBuf;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::channel::mpsc::Sender;
use peerglass_mix::{Command, Directory, MAX_BODY, Status};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

pub(crate) use self::options::Keys;
pub use self::options::MixOptions;
use self::task::{Report, Update};
use super::overflows::{self, Overflows};
use crate::transport::{Address, Signal, Transport};
use crate::{Tier, TransportInfo};

/// The transport through a mixnet. Its addresses are written `mix://ADDRESS`.
///
/// ```no_run
/// # async fn app() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::Settings;
/// use peerglass_net::transports::Mix;
///
/// let mix = Mix::options("mixnet.txt").min_anonymity_set(50).open("alice.db.mix").await?;
/// println!("{} clients are online", mix.status().anonymity_set);
/// let net = Settings::new("alice.db").carrier(mix).start().await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Mix {
    directory: Directory,
    is_private: bool,
    /// The address for the card. `None`: it is hidden, and frames carry reply blocks.
    address: Option<String>,
    commands: Sender<Command>,
    updates: mpsc::Receiver<Update>,
    report: watch::Receiver<Report>,
    /// The problem that was last signalled. `Some(None)`: the transport is up. `None`: nothing has
    /// been signalled yet, not even the address.
    signalled: Option<Option<String>>,
    overflows: Overflows,
    task: JoinHandle<()>,
}

impl Mix {
    /// Returns the options for the mixnet of the file `directory`.
    pub fn options(directory: impl Into<PathBuf>) -> MixOptions {
        MixOptions::new(directory.into())
    }

    /// Returns the anonymity set, the number of mixes that are up, and why the transport is down.
    #[must_use]
    pub fn status(&self) -> Status {
        self.report.borrow().status
    }

    fn problem(&self) -> Option<String> {
        self.report.borrow().problem()
    }

    /// Returns the signal for a change between up and down.
    fn change(&mut self) -> Option<Signal> {
        // The address comes first even if the transport is down, so that cards can be exchanged.
        let problem = self.signalled.as_ref().and_then(|_| self.problem());
        if self.signalled.replace(problem.clone()).as_ref() == Some(&problem) {
            return None;
        }
        let hints = || Signal::Hints(Vec::from_iter(self.address.clone()));
        Some(problem.map_or_else(hints, Signal::Down))
    }
}

impl Transport for Mix {
    fn about(&self) -> TransportInfo {
        let traffic = self.directory.traffic();
        // In each direction a frame waits for the client's next send slot, and is delayed at three
        // mixes.
        let typical = (traffic.send_interval + traffic.delay * 3) * 2;
        TransportInfo {
            is_private: self.is_private,
            frame: MAX_BODY,
            typical,
            patience: (typical * 3).max(Duration::from_secs(2)),
            ..TransportInfo::new("mix", Tier::Slow)
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        loop {
            if let Some(signal) = self.change() {
                return Poll::Ready(signal);
            }
            match ready!(self.updates.poll_recv(cx)) {
                // Frames are dropped while the transport is down, because the driver would take one
                // as a sign that it is up.
                Some(Update::Frame(from, frame)) if self.signalled == Some(None) => {
                    let from = from.to_string().into();
                    let frame = frame.into();
                    return Poll::Ready(Signal::Frame { from, frame });
                }
                Some(_) => {}
                None => return Poll::Pending,
            }
        }
    }

    fn take_overflows(&mut self) -> Option<(&'static str, u64)> {
        Some((overflows::FRAME, self.overflows.take()?))
    }

    fn send(&mut self, to: &Address, body: Vec<u8>) -> Result<(), String> {
        let to = to
            .parse::<peerglass_mix::Address>()
            .map_err(|why| why.to_string())?;
        if to
            .provider()
            .is_some_and(|key| self.directory.find(&key).is_none())
        {
            return Err("its provider is not in this directory: both need the same one".into());
        }
        if body.len() > MAX_BODY {
            return Err(format!("a frame has at most {MAX_BODY} bytes"));
        }
        self.problem().map_or(Ok(()), Err)?;
        let hide_sender = self.address.is_none();
        let queued = self.commands.try_send(Command::Send {
            to,
            body,
            hide_sender,
        });
        queued.map_err(|_| "too many frames are queued".to_owned())
    }

    fn rate(&self) -> Option<u64> {
        let interval = self.directory.traffic().send_interval;
        Some(((MAX_BODY as f64 / interval.as_secs_f64()) as u64).max(1))
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.commands.poll_ready(cx).map(drop)
    }

    fn anonymity_set(&self) -> Option<usize> {
        Some(self.status().anonymity_set)
    }
}

impl Drop for Mix {
    fn drop(&mut self) {
        self.task.abort();
    }
}
