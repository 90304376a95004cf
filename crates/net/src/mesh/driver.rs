//! [`Driver`]: connects [`Mesh`] to a radio, a disk and a clock.
//!
//! It has no task. Its owner repeats four steps:
//!
//! ```text
//!   next_report ──▶ poll_commit ──▶ pass results on ──▶ poll_input
//!   may save more   disk, then radio                    radio, timers
//! ```
//!
//! Reports come before the disk write, so that the owner's state and the protocol's are written
//! together: a chat stores a message before its receipt is sent, and no crash separates the two.

use std::collections::VecDeque;
use std::path::Path;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use peerglass_core::{Cx, Effect, Peer, Protocol, Save, Saved, Time};
use peerglass_mail::endpoint::collect;
use peerglass_mesh::radio::{LinkId, Radio, RadioEvent};
use peerglass_mesh::{Command, Config, Event, Mesh};
use peerglass_node::blocking;
use peerglass_record::Cause;
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::internal::Output;

use super::MeshError;
use super::links::Links;
use crate::clock::Clock;
use crate::host::{Host, Policy, start_or_restore};
use crate::log::TARGET;
use crate::transports::overflows::Overflows;

/// Maximum number of radio events, and of timers, that are handled before one disk write.
const MAX_BATCH: usize = 32;
/// The smallest backward step of the system clock that the protocol is notified of.
const CLOCK_STEP: Duration = Duration::from_secs(5);

/// An event that the driver's owner has to handle.
pub(crate) enum Report {
    Event(Event),
    /// The radio cannot be used, and why.
    Unavailable(String),
    /// The radio can be used again.
    Available,
    /// A fault that the user may be able to remedy.
    Warning(String),
}

pub(crate) struct Driver {
    host: Host<Mesh>,
    links: Links,
    /// The reason why the radio is unavailable. `None`: it is available.
    outage: Option<String>,
    /// How far the host's monotonic clock was ahead of the system clock at the last
    /// `Command::SetClock`.
    lead: Duration,
    /// Wakes the owner for the next timer.
    alarm: BoxFuture<'static, ()>,
    reports: VecDeque<Report>,
}

impl Driver {
    /// Starts the peer in `path`, or a new one with this nickname. Also returns all that is saved
    /// there.
    pub(crate) async fn start(
        radio: Box<dyn Radio>,
        path: Option<&Path>,
        nickname: &str,
    ) -> Result<(Self, Saved), MeshError> {
        let (file, saved) = match path.map(Path::to_owned) {
            Some(path) => {
                let (file, saved) = blocking(move || SavedFile::open(&path)).await?;
                (Some(file), saved)
            }
            None => (None, Saved::new()),
        };
        let mesh = Mesh::new(&random()?, nickname);
        let config = Config::new(random()?);
        let seed = u64::from_le_bytes(random()?);
        let mut driver = Self {
            host: Host::new(mesh, Peer(0), config, seed).saving(file, Policy::default()),
            links: Links::new(radio),
            outage: None,
            lead: Duration::ZERO,
            alarm: std::future::pending().boxed(),
            reports: VecDeque::new(),
        };
        let is_started = driver.call(|mesh, cx| start_or_restore(mesh, &saved, cx));
        if let Some(path) = path.filter(|_| !is_started) {
            return Err(MeshError::Unreadable(path.to_owned()));
        }
        std::future::poll_fn(|cx| driver.poll_commit(cx)).await?;
        Ok((driver, saved))
    }

    pub(crate) fn mesh(&self) -> &Mesh {
        self.host.protocol()
    }

    /// Returns the reason why the radio is unavailable. `None`: it is available.
    pub(crate) fn outage(&self) -> Option<&str> {
        self.outage.as_deref()
    }

    /// Returns the smallest payload limit of a link. `None`: there is no link.
    pub(crate) fn smallest_limit(&self) -> Option<usize> {
        self.links.smallest_limit()
    }

    pub(crate) fn overflows(&self) -> &Overflows {
        &self.links.overflows
    }

    /// Returns whether the radio keeps up with the writes.
    pub(crate) fn has_room(&self) -> bool {
        self.links.has_room()
    }

    /// Returns whether packets wait for the protocol's pacing or for room on a link.
    pub(crate) fn has_backlog(&self) -> bool {
        self.mesh().backlog() > 0 || self.links.has_backlog()
    }

    pub(crate) fn command(&mut self, command: Command) {
        self.call(|mesh, cx| mesh.on_command(command, cx));
    }

    /// Adds state of the owner to the next disk write.
    pub(crate) fn save(&mut self, save: Save) {
        self.call(|_, cx| match save.value {
            Some(value) => cx.save(save.name, value),
            None => cx.unsave(save.name),
        });
    }

    pub(crate) fn next_report(&mut self) -> Option<Report> {
        self.reports.pop_front()
    }

    /// Writes all saves to disk, and then all packets to the radio. After an error, the driver
    /// must be dropped.
    pub(crate) fn poll_commit(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SavedError>> {
        let log = |why: &SavedError| tracing::error!(target: TARGET, %why, "mesh peer stopped");
        self.host.commit();
        while let Some((output, _)) = ready!(self.host.poll_output(cx)).inspect_err(log)? {
            self.transmit(output, cx);
        }
        Poll::Ready(Ok(()))
    }

    /// Handles the inputs that are ready. `Pending`: there were none.
    pub(crate) fn poll_input(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.follow_system_clock();
        let changes = self.links.flush(cx);
        let mut handled = changes.len();
        changes.into_iter().for_each(|change| self.command(change));
        for _ in 0..MAX_BATCH {
            let Poll::Ready(event) = self.links.poll_event(cx) else {
                break;
            };
            self.on_radio(event);
            handled += 1;
        }
        let now = self.host.now();
        for _ in 0..MAX_BATCH {
            let Some((timer, _)) = self.host.due_timer(now) else {
                break;
            };
            self.call(|mesh, cx| mesh.on_timer(timer, cx));
            handled += 1;
        }
        if handled > 0 {
            return Poll::Ready(());
        }
        self.alarm = self.host.due(None).boxed();
        self.alarm.poll_unpin(cx)
    }

    /// Announces this peer's departure without blocking. Packets that depend on a disk write are
    /// not sent.
    pub(crate) fn leave_at_once(&mut self) {
        self.command(Command::Leave);
        while let Some((output, _)) = self.host.ready_output() {
            self.transmit(output, &mut Context::from_waker(Waker::noop()));
        }
    }

    fn transmit(&mut self, output: Output<Mesh>, cx: &mut Context<'_>) {
        if let Output::Send(to, message) = output {
            self.links.write(to, message.into_bytes(), cx);
        }
    }

    fn on_radio(&mut self, event: RadioEvent) {
        match event {
            RadioEvent::LinkUp { link, role, limit } => {
                self.on_radio(RadioEvent::Available);
                self.end_link(link);
                let link = self.links.add(link, limit);
                self.command(Command::LinkUp { link, role, limit });
            }
            RadioEvent::LinkDown(link) => self.end_link(link),
            RadioEvent::Received(link, bytes) => {
                if let Some(from) = self.links.peer(link) {
                    self.call(|mesh, cx| mesh.on_message(from, bytes.into(), cx));
                }
            }
            RadioEvent::Unavailable(why) if self.outage.as_ref() != Some(&why) => {
                self.outage = Some(why.clone());
                self.reports.push_back(Report::Unavailable(why));
                for link in self.links.ids() {
                    self.end_link(link);
                }
            }
            RadioEvent::Available if self.outage.is_some() => {
                self.outage = None;
                self.reports.push_back(Report::Available);
            }
            _ => {}
        }
    }

    fn end_link(&mut self, link: LinkId) {
        if let Some(peer) = self.links.peer(link) {
            self.links.remove(link);
            self.command(Command::LinkDown(peer));
        }
    }

    /// Tells the protocol when the system clock was set back. Timers need a clock that never goes
    /// back, but other peers drop packets whose time is two minutes off.
    fn follow_system_clock(&mut self) {
        let system = system_time();
        let lead = self.host.now().since(system);
        if lead.abs_diff(self.lead) >= CLOCK_STEP {
            self.lead = lead;
            self.command(Command::SetClock(system));
        }
    }

    /// Calls a handler. Its events become reports at once; its other effects wait in the batch.
    fn call<R>(&mut self, handler: impl FnOnce(&mut Mesh, &mut Cx<'_, Mesh>) -> R) -> R {
        let links = &mut self.links;
        let reports = &mut self.reports;
        self.host.call(Cause::NONE, |mesh, cx| {
            let (result, effects) = collect(cx, cx.config(), |cx| handler(mesh, cx));
            for effect in effects {
                match effect {
                    Effect::Send { to, message } => cx.send(to, message),
                    Effect::Wake { delay, timer } => cx.wake_in(delay, timer),
                    Effect::Event(event) => reports.push_back(report(*event, links)),
                    Effect::Step(_) => {}
                }
            }
            result
        })
    }
}

/// Returns the report for an event, and ends a link that the protocol has refused.
fn report(event: Event, links: &mut Links) -> Report {
    match event {
        Event::LinkRefused { link, error, .. } => {
            links.disconnect(link);
            Report::Warning(error.to_string())
        }
        Event::WrongClock(skew) => Report::Warning(skew.to_string()),
        event => Report::Event(event),
    }
}

/// Returns the time on the system clock, which may go back.
pub(crate) fn system_time() -> Time {
    Clock::new().now()
}

fn random<const N: usize>() -> Result<[u8; N], MeshError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|why| MeshError::Random(why.to_string()))?;
    Ok(bytes)
}
