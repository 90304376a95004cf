//! The event loop that connects the messaging protocol to callers, transports, disk and clock.
//!
//! ```text
//!   calls ─────┐                                                 ┌──▶ frames, to transports
//!   signals ───┼──▶ handlers of Mail ──▶ saves ──one write──▶ disk ──▶ events, to callers
//!   timers ────┘    (all ready inputs)                           └──▶ timers
//! ```
//!
//! All ready inputs are handled before a single disk write (group commit), so a disk that needs two
//! milliseconds per write still sustains thousands of messages a second. No effect is released
//! before the state that it depends on is written, unless a flush interval allows that;
//! [`deferral`] selects the *saves* (changes to the stored state) that can wait.

pub(crate) mod deferral;
mod link_monitor;

use std::collections::{BTreeSet, VecDeque};
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::FutureExt;
use peerglass_core::{Cx, Peer, Protocol, Saved, Time};
use peerglass_mail::endpoint::{self, Endpoint, Event, Request, Tag};
use peerglass_mail::internal::{FrameExt, MailExt, dialling};
use peerglass_mail::pacing::Report;
use peerglass_mail::{Command, Frame, Hint, Mail, Message, Path};
use peerglass_record::{Cause, Described, DropCause, Journal, Recorder, What};
use peerglass_store::SavedError;
use peerglass_wired::Timers;
use peerglass_wired::internal::Output;
use tokio::sync::{mpsc, oneshot, watch};

use self::link_monitor::LinkMonitor;
use crate::address_table::{ME, Table};
use crate::clock_steps::StepDetector;
use crate::connect::Problems;
use crate::dispatcher::{Action, Call, Dispatcher};
use crate::failure::Failures;
use crate::handles::held_by;
use crate::host::Host;
use crate::log::{TARGET, is_recorded_command, is_recorded_event};
use crate::metrics::Metrics;
use crate::transport::{Address, Signal, Transport};

/// Maximum number of inputs from each source that are handled before one disk write.
const MAX_BATCH: usize = 64;
/// The interval at which a full transport is polled: a stalled link lifts its back-pressure without
/// a wake-up.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest wait at shutdown for a full transport to accept the last frames.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(250);
/// The bytes of queued messages above which they are paged out to disk. The check runs each time
/// that this many more bytes have been saved.
const MAX_RESIDENT: usize = 4 << 20;

/// A recorder that the driver's task owns and writes its records to.
pub type BoxedRecorder = Box<dyn Recorder + Send>;

/// An input of the event loop.
#[allow(clippy::large_enum_variant, reason = "boxing would slow every call")]
enum Input {
    Call(Call),
    /// A signal from the transport with this index.
    Signal(u8, Signal),
    /// A transport's rate has changed, or it has room again.
    Link(Report),
    /// A transport had no room for a frame.
    Refused(Peer, Message),
    /// A timer may be due.
    Due,
    /// A frame for this peer could not be sent.
    Unreachable(Peer),
    /// The application has closed the peer, or dropped its last handle.
    End,
}

/// The components of a driver.
pub(crate) struct Parts {
    pub(crate) table: Table,
    pub(crate) transports: Vec<Box<dyn Transport>>,
    pub(crate) dispatcher: Dispatcher,
    pub(crate) call_receiver: mpsc::UnboundedReceiver<Call>,
    /// Non-urgent calls, which do not wake the driver. They are handled before the next batch of
    /// inputs.
    pub(crate) idle_receiver: mpsc::UnboundedReceiver<Call>,
    pub(crate) recorder: BoxedRecorder,
    pub(crate) problems: watch::Sender<Problems>,
}

/// The event loop of one peer.
pub(crate) struct Driver {
    host: Host<Endpoint>,
    parts: Parts,
    /// Detects that the system clock was set forward.
    steps: StepDetector,
    /// The callers that wait for a deadline.
    wakes: Timers<oneshot::Sender<()>>,
    log: Journal<BoxedRecorder>,
    metrics: Metrics,
    failures: Failures,
    /// The last reported rate and back-pressure of each transport.
    monitors: Vec<LinkMonitor>,
    /// The transports that have reported that they are unavailable.
    down: BTreeSet<u8>,
    /// Inputs that arose while effects were carried out.
    waiting: VecDeque<Input>,
    /// Transport signals received during startup. They are handled after the application's first
    /// calls.
    early: Vec<Input>,
}

impl Driver {
    pub(crate) fn new(mut host: Host<Endpoint>, mut parts: Parts) -> Self {
        for (about, transport) in host.config.carriers.iter_mut().zip(&parts.transports) {
            about.frame = transport.frame_size(None).unwrap_or(about.frame);
        }
        let names = host
            .config
            .carriers
            .iter()
            .map(|transport| transport.name.clone());
        let metrics = Metrics::new(names);
        let recorder = std::mem::replace(&mut parts.recorder, Box::new(peerglass_record::Off));
        Self {
            monitors: vec![LinkMonitor::default(); parts.transports.len()],
            parts,
            steps: StepDetector::new(host.now()),
            host,
            wakes: Timers::new(),
            log: Journal::new(recorder),
            metrics,
            failures: Failures::default(),
            down: BTreeSet::new(),
            waiting: VecDeque::new(),
            early: Vec::new(),
        }
    }

    /// Starts the peer, from its saved state unless it is new. `None`: that state is unreadable.
    /// The backlog of queued messages is read from the file, and need not be in `saved`.
    pub(crate) async fn start(self, saved: Saved) -> Result<Option<Self>, SavedError> {
        // A long backlog takes seconds, which the runtime's other tasks must not wait for.
        let Some(mut driver) = peerglass_node::blocking(move || self.restore(&saved)).await else {
            return Ok(None);
        };
        driver.take_first_signals();
        driver.execute_outputs().await?;
        driver.host.flush().await?;
        Ok(Some(driver))
    }

    fn restore(mut self, saved: &Saved) -> Option<Self> {
        let rows = self.host.rows().filter(|_| !saved.is_empty());
        self.call(Cause::NONE, |peer, cx| {
            match &rows {
                Some(rows) => *peer = Endpoint::restore_paged(peer.group(), saved, rows, cx)?,
                None => peer.start(cx),
            }
            Some(())
        })?;
        Some(self)
    }

    /// Puts the addresses that the transports already know on the card. Traffic is held back: a
    /// peer that the application adds right after the start should not first be reported as
    /// unknown.
    fn take_first_signals(&mut self) {
        let mut cx = Context::from_waker(Waker::noop());
        let mut signals = Vec::new();
        for (number, transport) in (0..).zip(&mut self.parts.transports) {
            poll_signals((number, transport.as_mut()), &mut cx, &mut signals);
        }
        for input in signals {
            match input {
                Input::Signal(_, Signal::Hints(_) | Signal::Down(_)) => self.handle(input),
                _ => self.early.push(input),
            }
        }
    }

    /// Runs until the peer is closed or fails. A failure is logged, and is in `end` before any
    /// handle can see that the peer has stopped.
    pub(crate) async fn run(mut self, end: Arc<OnceLock<String>>) {
        // Transports and recorders may be the application's code. No handler runs after a panic.
        let why = match AssertUnwindSafe(self.serve()).catch_unwind().await {
            Ok(Ok(())) => None,
            Ok(Err(why)) => Some(why.to_string()),
            Err(_) => Some("its task has panicked: see the standard error output".to_owned()),
        };
        if let Some(why) = why {
            let why = end.get_or_init(|| why);
            tracing::error!(target: TARGET, %why, "peer stopped");
            let name = "stopped";
            let detail = why.clone().into();
            let what = |_: &mut _| What::Fault { name, detail };
            self.log.note(self.host.now(), ME, Cause::NONE, what);
        }
        // If the records cannot be flushed, the recorder has the error.
        let _ = self.log.finish();
    }

    async fn serve(&mut self) -> Result<(), SavedError> {
        let mut is_stopping = false;
        while !is_stopping {
            let inputs = self.inputs().await;
            self.note_overflows();
            while let Ok(call) = self.parts.idle_receiver.try_recv() {
                self.handle(Input::Call(call));
            }
            for input in inputs {
                is_stopping |= matches!(input, Input::End);
                self.handle(input);
            }
            if is_stopping {
                for call in self.parts.dispatcher.last_batches() {
                    self.handle(Input::Call(call));
                }
                self.call(Cause::NONE, Endpoint::leave);
            }
            let handled = self.host.now();
            self.execute_outputs().await?;
            if !is_stopping && self.waiting.is_empty() {
                // Acknowledgements are sent by a zero-delay timer. Fired with the next inputs, it
                // would also wait for their disk write.
                self.wake(handled);
                self.execute_outputs().await?;
            }
        }
        self.flush_last_frames().await?;
        self.host.flush().await
    }

    /// Sends the last frames, which a transport with back-pressure takes one at a time.
    async fn flush_last_frames(&mut self) -> Result<(), SavedError> {
        let end = tokio::time::Instant::now() + SHUTDOWN_TIMEOUT;
        loop {
            while let Some(input) = self.waiting.pop_front() {
                if matches!(input, Input::Link(_) | Input::Refused(..)) {
                    self.handle(input);
                    self.execute_outputs().await?;
                }
            }

            if !self.awaits_room()
                || tokio::time::timeout_at(end, self.next_report())
                    .await
                    .is_err()
            {
                return Ok(());
            }
        }
    }

    /// Returns whether the endpoint is waiting for any transport to become writable.
    fn awaits_room(&self) -> bool {
        self.monitors.iter().any(LinkMonitor::awaits_room)
    }

    /// Waits until a link monitor has added a report to `waiting`.
    async fn next_report(&mut self) {
        poll_fn(|cx| {
            let report = |report| self.waiting.push_back(Input::Link(report));
            link_monitor::poll_all(&mut self.monitors, &mut self.parts.transports, cx, report);
            self.waiting
                .front()
                .map_or(Poll::Pending, |_| Poll::Ready(()))
        })
        .await;
    }

    fn note_overflows(&mut self) {
        let transports = self.parts.transports.iter_mut();
        for (item, count) in Vec::from_iter(transports.filter_map(|it| it.take_overflows())) {
            self.call(Cause::NONE, |peer, cx| peer.note_overflows(item, count, cx));
        }
    }

    /// Waits for an input, and returns a batch of those that are ready.
    async fn inputs(&mut self) -> Vec<Input> {
        if !self.waiting.is_empty() {
            return self.waiting.drain(..).collect();
        }
        let recheck = self
            .awaits_room()
            .then(|| self.host.now() + RECHECK_INTERVAL);
        let deadline = self.wakes.next().into_iter().chain(recheck).min();
        let mut due = pin!(self.host.due(deadline));
        let Parts {
            call_receiver,
            transports,
            ..
        } = &mut self.parts;
        let monitors = &mut self.monitors;
        let early = &mut self.early;
        poll_fn(|cx| {
            let mut inputs = Vec::new();
            link_monitor::poll_all(monitors, transports, cx, |it| inputs.push(Input::Link(it)));
            for _ in 0..MAX_BATCH {
                match call_receiver.poll_recv(cx) {
                    Poll::Ready(Some(Call::Stop)) | Poll::Ready(None) => {
                        inputs.push(Input::End);
                        break;
                    }
                    Poll::Ready(Some(call)) => inputs.push(Input::Call(call)),
                    Poll::Pending => break,
                }
            }
            inputs.append(early);
            for (number, transport) in (0..).zip(transports.iter_mut()) {
                poll_signals((number, transport.as_mut()), cx, &mut inputs);
            }
            if due.as_mut().poll(cx).is_ready() {
                inputs.push(Input::Due);
            }
            if inputs.is_empty() {
                Poll::Pending
            } else {
                Poll::Ready(inputs)
            }
        })
        .await
    }

    fn handle(&mut self, input: Input) {
        let now = self.host.now();
        if let Some(step) = self.steps.detect(now) {
            self.call(Cause::NONE, |peer, cx| peer.clock_stepped(step, cx));
        }
        match input {
            Input::Call(call) => match self.parts.dispatcher.handle(call) {
                Action::Command(command) => self.command(command),
                Action::Wake(after, reply) => {
                    let at = now + after;
                    self.wakes.set(at, reply, Cause::NONE);
                }
                Action::Now(reply) => drop(reply.send(now.since(Time::ZERO))),
                Action::Nothing => {}
                // `inputs` turns a stop into `Input::End`, so this does not occur.
                Action::Stop => {}
                Action::Metrics(reply) => {
                    let announce = self.host.config.announce;
                    let contacts = self.mail().contacts(now, announce);
                    let mut samples = self.host.protocol().samples();
                    samples.extend(self.parts.transports.iter().filter_map(|it| sample(&**it)));
                    let text = self
                        .metrics
                        .text(self.mail().waiting(), &contacts, &samples);
                    // The caller may have gone.
                    let _ = reply.send(text);
                }
                Action::AnonymitySets(reply) => {
                    let sets = self.parts.transports.iter().map(|it| it.anonymity_set());
                    drop(reply.send(sets.collect()));
                }
                Action::Failures(contact, reply) => {
                    let announce = self.host.config.announce;
                    let contacts = self.mail().contacts(now, announce);
                    // The caller may have gone.
                    let _ = reply.send(self.failures.explain(contact, &contacts));
                }
            },
            Input::Signal(transport, signal) => self.signal(transport, signal),
            Input::Link(report) => {
                let command = endpoint::Command::Link(report);
                let cause = self
                    .log
                    .note_traffic(self.host.now(), ME, Cause::NONE, |words| {
                        What::Command(words.describe(&command))
                    });
                self.call(cause, |peer, cx| peer.on_command(command, cx));
            }
            Input::Refused(to, message) => {
                self.call(Cause::NONE, |peer, cx| peer.requeue(to, message, cx));
            }
            Input::Due => self.wake(now),
            Input::Unreachable(peer) => {
                let what = |_: &mut _| What::Unreachable { peer };
                let cause = self.log.note(self.host.now(), ME, Cause::NONE, what);
                self.call(cause, |mail, cx| mail.on_unreachable(peer, cx));
            }
            Input::End => {}
        }
    }

    fn command(&mut self, command: impl Into<endpoint::Command>) {
        let command = command.into();
        let what = |words: &mut peerglass_record::Words| What::Command(words.describe(&command));
        let cause = match is_recorded_command(&command) {
            true => self.log.note(self.host.now(), ME, Cause::NONE, what),
            false => Cause::NONE,
        };
        self.call(cause, |mail, cx| mail.on_command(command, cx));
    }

    /// Makes a request without a reply, under a tag that no caller has.
    fn notify(&mut self, request: dialling::Request) {
        let request = Request::Dialling(request);
        self.command(endpoint::Command::Request(Tag::MAX, request));
    }

    /// Handles a signal of a transport.
    fn signal(&mut self, transport: u8, signal: Signal) {
        if !matches!(signal, Signal::Lost(_)) {
            let is_up = !matches!(signal, Signal::Down(_));
            self.metrics.is_up(transport, is_up);
            if is_up && self.down.remove(&transport) {
                self.set_problem(transport, None);
            }
        }
        match signal {
            Signal::Places(at) => {
                let at = at
                    .iter()
                    .filter_map(|at| self.parts.table.handle(transport, at));
                let at = at.collect();
                self.command(Command::Announce {
                    carrier: transport,
                    at,
                });
            }
            Signal::Hints(hints) => self.set_hints(transport, hints),
            Signal::Frame { from, frame } => {
                self.metrics.received(transport);
                self.sweep_addresses();
                let Some(from) = self.parts.table.handle(transport, &from) else {
                    return self.command(endpoint::Command::Overflow("address"));
                };
                let Ok(read) = Frame::decode_shared(&frame) else {
                    return;
                };
                let frame = read;
                let peer = from;
                self.failures.remove(Path {
                    carrier: transport,
                    peer,
                });
                let message = Message {
                    carrier: transport,
                    frame,
                };
                let now = self.host.now();
                let cause = self
                    .log
                    .note_traffic(now, ME, Cause::NONE, |words| What::Received {
                        from,
                        message: words.describe(&message),
                        bytes: message.frame.encode().len() as u64,
                    });
                self.call(cause, |mail, cx| mail.on_message(from, message, cx));
            }
            Signal::Lost(address) => self.on_address_lost(transport, &address),
            Signal::Down(why) => {
                self.note_fault("carrier", transport, &why);
                self.down.insert(transport);
                self.set_problem(transport, Some(why));
            }
        }
    }

    /// Reports that a transport is down, or with `None` that it is up again.
    fn set_problem(&mut self, transport: u8, problem: Option<String>) {
        if let Some(about) = self.host.config.carrier(transport) {
            let set = |all: &mut Problems| drop(all.insert(about.name.clone(), problem.clone()));
            self.parts.problems.send_modify(set);
        }
        self.notify(dialling::Request::TransportStatus(transport, problem));
    }

    /// Handles a lost address, and reports why if dialling it failed.
    fn on_address_lost(&mut self, transport: u8, address: &Address) {
        let link = self.parts.transports.get_mut(usize::from(transport));
        let failure = link.and_then(|link| link.take_failure(address));
        let Some(peer) = self.parts.table.handle(transport, address) else {
            return;
        };
        if let Some(failure) = failure {
            self.metrics.dial_failed(transport, failure.cause());
            let path = Path {
                carrier: transport,
                peer,
            };
            let now = self.host.now();
            // Retries would fill the log with one reason.
            if self.failures.insert(path, now, &failure) {
                self.note_fault("dial", transport, &failure.to_string());
            }
            self.notify(dialling::Request::DialFailed(path, failure.to_string()));
        }
        self.handle(Input::Unreachable(peer));
    }

    fn note_fault(&mut self, name: &'static str, transport: u8, why: &str) {
        let transport = self.host.config.carrier(transport);
        let transport = transport.map_or("?", |transport| &transport.name);
        let detail = format!("{transport}: {why}").into();
        let what = |_: &mut _| What::Fault { name, detail };
        self.log.note(self.host.now(), ME, Cause::NONE, what);
    }

    /// Replaces the addresses of one transport on this peer's card.
    fn set_hints(&mut self, transport: u8, hints: Vec<String>) {
        let Some(name) = self.host.config.carriers.get(usize::from(transport)) else {
            return;
        };
        let name = name.name.clone();
        let mut all = self.mail().hints().to_vec();
        all.retain(|hint| hint.carrier != name);
        let hint = |address| Hint {
            carrier: name.clone(),
            address,
        };
        all.extend(hints.into_iter().map(hint));
        self.command(Command::Hints(all));
    }

    /// Frees the handles of unused addresses before the table fills up.
    fn sweep_addresses(&mut self) {
        if self.parts.table.needs_sweep() {
            self.parts.table.sweep(&held_by(self.host.protocol()));
        }
    }

    /// Fires the timers that are due at `now`.
    fn wake(&mut self, now: Time) {
        while let Some((reply, _)) = self.wakes.due(now) {
            // The caller may have gone.
            let _ = reply.send(());
        }
        for _ in 0..MAX_BATCH {
            let Some((timer, cause)) = self.host.due_timer(now) else {
                return;
            };
            let what = |words: &mut peerglass_record::Words| What::Timer(words.describe(&timer));
            let cause = self.log.note_traffic(self.host.now(), ME, cause, what);
            self.call(cause, |mail, cx| mail.on_timer(timer, cx));
        }
    }

    fn mail(&self) -> &Mail {
        self.host.protocol().mail()
    }

    /// Calls a handler. Its effects wait in the batch until the saves are on disk.
    fn call<R>(
        &mut self,
        cause: Cause,
        handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>) -> R,
    ) -> R {
        self.host.watches_steps = self.log.watches_steps();
        self.host.call(cause, handler)
    }

    /// Carries out the effects of the batch, each after the saves that it depends on are written.
    async fn execute_outputs(&mut self) -> Result<(), SavedError> {
        self.host.commit();
        while let Some((output, cause)) = poll_fn(|cx| self.host.poll_output(cx)).await? {
            match output {
                Output::Send(to, message) if self.has_room(message.carrier) => {
                    self.send(to, &message, cause);
                    self.report_room(message.carrier);
                }
                Output::Send(to, message) => self.waiting.push_back(Input::Refused(to, message)),
                Output::Event(_, event) => self.on_event(*event, cause),
                Output::Step(at, mut traced) => self.log.note_step(at, ME, cause, &mut traced),
            }
        }
        self.page_out().await
    }

    /// Pages queued messages out to disk if they exceed [`MAX_RESIDENT`].
    async fn page_out(&mut self) -> Result<(), SavedError> {
        if let Some(rows) = self.host.rows_after(MAX_RESIDENT)
            && self.host.protocol().pageable_bytes() > MAX_RESIDENT
        {
            self.host.commit();
            self.host.flush().await?;
            self.call(Cause::NONE, |peer, _| peer.page_out(&rows));
        }
        Ok(())
    }

    fn on_event(&mut self, event: Event, cause: Cause) {
        let what = |words: &mut peerglass_record::Words| What::Event(words.describe(&event));
        if is_recorded_event(&event) {
            self.log.note(self.host.now(), ME, cause, what);
        }
        self.metrics.count(&event);
        self.parts.dispatcher.on_event(event);
    }

    /// Returns whether the transport can accept a frame now.
    fn has_room(&mut self, transport: u8) -> bool {
        // This frame must not overtake a refused one, even if the transport has room again.
        let is_refused =
            |it: &Input| matches!(it, Input::Refused(_, it) if it.carrier == transport);
        if self.waiting.iter().any(is_refused) {
            return false;
        }
        let at = usize::from(transport);
        let both = self
            .monitors
            .get_mut(at)
            .zip(self.parts.transports.get_mut(at));
        both.is_none_or(|(monitor, link)| monitor.admits(link.as_mut()))
    }

    /// Reports at once if a transport has room, so that its next frame is sent before any new input
    /// is handled. Otherwise each frame would wait for a disk write of those inputs' saves.
    fn report_room(&mut self, transport: u8) {
        let at = usize::from(transport);
        if let Some((monitor, link)) = self
            .monitors
            .get_mut(at)
            .zip(self.parts.transports.get_mut(at))
        {
            let cx = &mut Context::from_waker(Waker::noop());
            let report = |report| self.waiting.push_back(Input::Link(report));
            monitor.poll((transport, link.as_mut()), cx, report);
        }
    }

    fn send(&mut self, to: Peer, message: &Message, cause: Cause) {
        let Some((transport, address)) = self.parts.table.address(to) else {
            return;
        };
        let frame = message.frame.encode();
        let now = self.host.now();
        let bytes = frame.len();
        let cause = self.log.note_traffic(now, ME, cause, |words| What::Sent {
            to,
            message: words.describe(message),
            bytes: bytes as u64,
        });
        let Some(link) = self.parts.transports.get_mut(usize::from(transport)) else {
            return;
        };
        if link.send(&address, frame).is_ok() {
            if let Some(size) = link.frame_size(Some(&address)) {
                self.call(Cause::NONE, |peer, _| peer.set_frame_size(to, size));
            }
            return self.metrics.sent(transport, bytes);
        }
        self.metrics.unsent(transport);
        self.log.note_traffic(now, ME, cause, |_| What::Dropped {
            to,
            message: Described::name_of(message),
            bytes: bytes as u64,
            why: DropCause::Closed,
        });
        self.waiting.push_back(Input::Unreachable(to));
    }
}

/// Returns a transport's anonymity set as a metric.
fn sample(transport: &dyn Transport) -> Option<endpoint::Sample> {
    let help = "Size of the anonymity set";
    let size = transport.anonymity_set()?;
    let sample = endpoint::Sample::gauge("anonymity_set", help, size as f64);
    Some(sample.with("carrier", &transport.about().name))
}

/// Appends the signals that a transport has ready, up to [`MAX_BATCH`].
fn poll_signals(
    (number, transport): (u8, &mut dyn Transport),
    cx: &mut Context<'_>,
    inputs: &mut Vec<Input>,
) {
    for _ in 0..MAX_BATCH {
        match transport.poll(cx) {
            Poll::Ready(signal) => inputs.push(Input::Signal(number, signal)),
            Poll::Pending => break,
        }
    }
}
