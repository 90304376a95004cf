//! [`HostedProtocols`]: an application's protocols, which run beside the node's own stack.
//!
//! The driver addresses them by name, as type-erased [`AnyPeer`]s whose messages are bytes. Each
//! has its own streams and timers, and shares the node's connections, address book and records.
//!
//! ```text
//!   frame, command, timer, lost peer ──▶ protocol ──▶ frames, records
//!                                          │
//!                                          └─ saves ──▶ disk ──▶ then only frames, records
//! ```
//!
//! While a protocol's state is being written to disk, its inputs are queued. Nothing else is
//! blocked.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use libp2p::StreamProtocol;
use peerglass_core::{Describe, Fields, Peer, Rng, Save, Saved, Time};
use peerglass_store::SavedFile;
use peerglass_trace::{Cause, DropCause, What};
use peerglass_wired::{AnyPeer, Frame, Note, Peers, Turn, World};
use tokio::sync::oneshot;

use super::env::Env;
use super::record::{Log, Sent};
use crate::book::Book;
use crate::error::{Ended, RunError};
use crate::streams::frame;
use crate::streams::hosted::{self, FrameQueue};
use crate::streams::inputs::Input;
use crate::streams::link::OnWire;

/// Queue length at which a protocol's inbound frames are dropped during a write. Other inputs are
/// always queued.
const MAX_WAITING: usize = 4096;

/// A hosted protocol that is ready to start.
pub(crate) struct HostedProtocol {
    pub(crate) machine: Box<dyn AnyPeer>,
    pub(crate) disk: SavedFile,
    pub(crate) saved: Saved,
    /// Called for each connected peer that runs the same protocol.
    pub(crate) on_peer: Box<dyn FnMut(Peer) + Send>,
    pub(crate) ended: oneshot::Sender<Ended>,
}

impl fmt::Debug for HostedProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HostedProtocol")
            .field(&self.machine.name())
            .finish()
    }
}

/// An input to a protocol.
pub(crate) enum HostedInput {
    Start(Saved),
    Frame(Peer, frame::Frame),
    Timer,
    Command(Box<dyn Any + Send>),
    Unreachable(Peer, Cause),
}

/// A failure while a protocol handled an input.
pub(super) enum Fault {
    /// This peer sent an invalid frame.
    Violation(Peer, String),
    Panic(String),
}

struct Running {
    machine: Box<dyn AnyPeer>,
    protocol: StreamProtocol,
    disk: Arc<SavedFile>,
    /// Set while a disk write is in progress.
    is_writing: bool,
    /// The inputs that wait for a disk write to end.
    waiting: VecDeque<HostedInput>,
    sending: BTreeMap<Peer, FrameQueue>,
    /// Called for each connected peer that runs the same protocol.
    on_peer: Box<dyn FnMut(Peer) + Send>,
    ended: oneshot::Sender<Ended>,
}

/// The running hosted protocols, by name.
#[derive(Default)]
pub(crate) struct HostedProtocols {
    running: BTreeMap<&'static str, Running>,
    /// The IDs of the hosted protocols that each connected peer supports.
    served: BTreeMap<Peer, BTreeSet<String>>,
}

/// Returns the stream protocol ID of the protocol called `name`.
fn protocol_of(name: &str) -> Option<StreamProtocol> {
    StreamProtocol::try_from_owned(format!("{PREFIX}{name}/1")).ok()
}

const PREFIX: &str = "/peerglass/run/";

impl HostedProtocols {
    /// Returns the stream protocol IDs of all protocols.
    pub(super) fn protocols(&self) -> impl Iterator<Item = StreamProtocol> {
        self.running.values().map(|hosted| hosted.protocol.clone())
    }

    /// Returns whether a protocol with this name is running.
    pub(super) fn runs(&self, name: &str) -> bool {
        self.running.contains_key(name)
    }

    /// Returns the name of the protocol that handles `protocol`.
    pub(super) fn of(&self, protocol: &StreamProtocol) -> Option<&'static str> {
        let mut all = self.running.iter();
        all.find_map(|(name, hosted)| (hosted.protocol == *protocol).then_some(*name))
    }

    /// Returns the earliest timer deadline among the protocols that are not writing.
    pub(super) fn next_timer(&self) -> Option<Time> {
        let idle = self.running.values().filter(|hosted| !hosted.is_writing);
        idle.filter_map(|hosted| hosted.machine.next_timer()).min()
    }

    /// Visits every peer that the protocols reference.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Peer)) {
        self.served.keys().for_each(|peer| visit(*peer));
        for hosted in self.running.values() {
            hosted.machine.peers(visit);
            hosted.sending.keys().for_each(|peer| visit(*peer));
            for input in &hosted.waiting {
                if let HostedInput::Frame(peer, _) | HostedInput::Unreachable(peer, _) = input {
                    visit(*peer);
                }
            }
        }
    }

    /// Handles the closing of the last connection to `peer`.
    pub(super) fn disconnected(&mut self, peer: Peer) {
        self.served.remove(&peer);
    }

    /// Adds a protocol. Returns the input that starts it.
    pub(super) fn add(&mut self, hosted: HostedProtocol) -> Result<HostedInput, RunError> {
        let name = hosted.machine.name();
        let protocol = protocol_of(name).ok_or(RunError::Name(name))?;
        if self.runs(name) {
            return Err(RunError::Twice(name));
        }
        let running = Running {
            machine: hosted.machine,
            protocol,
            disk: Arc::new(hosted.disk),
            is_writing: false,
            waiting: VecDeque::new(),
            sending: BTreeMap::new(),
            on_peer: hosted.on_peer,
            ended: hosted.ended,
        };
        self.running.insert(name, running);
        Ok(HostedInput::Start(hosted.saved))
    }

    /// Announces to a new protocol the connected peers that run it too.
    pub(super) fn introduce_peers(&mut self, name: &str) {
        if let Some(hosted) = self.running.get_mut(name) {
            let all = self.served.iter();
            let same = all.filter(|(_, served)| served.contains(hosted.protocol.as_ref()));
            same.for_each(|(peer, _)| (hosted.on_peer)(*peer));
        }
    }

    /// Stops a protocol. Returns its final state, if it was running.
    pub(super) fn end(&mut self, name: &str, why: Ended) -> Option<Box<dyn AnyPeer>> {
        let hosted = self.running.remove(name)?;
        // The caller that started it may have dropped the receiver.
        let _ = hosted.ended.send(why);
        Some(hosted.machine)
    }

    /// Records that `peer` has added or removed support for `protocols`.
    pub(super) fn served(&mut self, peer: Peer, added: bool, protocols: &[StreamProtocol]) {
        for protocol in protocols {
            if !protocol.as_ref().starts_with(PREFIX) {
                continue;
            }
            let served = self.served.entry(peer).or_default();
            if !added {
                served.remove(protocol.as_ref());
            } else if served.insert(protocol.as_ref().to_owned()) {
                let same = |hosted: &&mut Running| hosted.protocol == *protocol;
                if let Some(hosted) = self.running.values_mut().find(same) {
                    (hosted.on_peer)(peer);
                }
            }
        }
    }

    /// Returns a protocol whose timer is due.
    pub(super) fn due(&self, now: Time) -> Option<&'static str> {
        self.running.iter().find_map(|(name, hosted)| {
            let due = hosted.machine.next_timer().is_some_and(|time| time <= now);
            (due && !hosted.is_writing).then_some(*name)
        })
    }

    /// Delivers an input to a protocol, or queues it while the protocol's state is being written.
    pub(super) fn deliver(
        &mut self,
        env: &mut Env,
        name: &str,
        input: HostedInput,
    ) -> Option<Fault> {
        let hosted = self.running.get_mut(name)?;
        if !hosted.is_writing {
            return hosted.handle_input(env, input);
        }
        if !matches!(input, HostedInput::Frame(..)) || hosted.waiting.len() < MAX_WAITING {
            hosted.waiting.push_back(input);
        } else {
            let why = "its disk is slower than its peers; a message is lost";
            env.log.fault("overrun", format_args!("{name}: {why}"));
        }
        None
    }

    /// Resumes a protocol after its state has been written to disk.
    pub(super) fn saved(&mut self, env: &mut Env, name: &str) {
        if let Some(hosted) = self.running.get_mut(name) {
            hosted.call(env, |machine, world| machine.saved(world));
            hosted.is_writing = false;
        }
    }

    /// Takes a protocol's next queued input, unless another write has begun.
    pub(super) fn next_waiting(&mut self, name: &str) -> Option<HostedInput> {
        let hosted = self
            .running
            .get_mut(name)
            .filter(|hosted| !hosted.is_writing)?;
        hosted.waiting.pop_front()
    }
}

impl Running {
    /// Passes one input to the protocol, and starts the disk write if it has state to save.
    fn handle_input(&mut self, env: &mut Env, input: HostedInput) -> Option<Fault> {
        let mut from = None;
        let turn = self.call(env, |machine, world| match input {
            HostedInput::Start(saved) => machine.start(&saved, world, Cause::NONE),
            HostedInput::Frame(peer, frame) => {
                from = Some(peer);
                machine.on_frame(peer, &frame.body, world)
            }
            HostedInput::Timer => machine.on_timer(world),
            HostedInput::Command(command) => machine.on_command(command, world),
            HostedInput::Unreachable(peer, cause) => machine.on_unreachable(peer, world, cause),
        });
        match turn {
            Turn::Done => {}
            Turn::Save(saves) => self.save(env, saves),
            Turn::Invalid(error) => return Some(Fault::Violation(from?, error.to_string())),
            Turn::Panicked(why) => return Some(Fault::Panic(why)),
        }
        None
    }

    /// Calls into the protocol with a `World`, then queues the frames that it sent.
    fn call<T>(
        &mut self,
        env: &mut Env,
        call: impl FnOnce(&mut dyn AnyPeer, &mut dyn World) -> T,
    ) -> T {
        let mut world = HostWorld {
            name: self.machine.name(),
            now: env.log.now(),
            rng: env.next_rng(),
            book: &mut env.book,
            log: &mut env.log,
            frames: Vec::new(),
        };
        let result = call(&mut *self.machine, &mut world);
        for (sent, frame) in world.frames {
            if let Err(why) = self.enqueue(env, sent.to, frame) {
                env.log.dropped(env.log.now(), sent, why);
            }
        }
        result
    }

    fn enqueue(&mut self, env: &mut Env, to: Peer, frame: Vec<u8>) -> Result<(), DropCause> {
        let is_me = to == env.book.me();
        if !is_me && env.book.id_of(to).is_none() {
            return Err(DropCause::NoSuchPeer);
        }
        if frame.len() > hosted::LIMIT {
            return Err(DropCause::TooLong);
        }
        self.sending.retain(|_, queue| queue.is_open());
        let queue = self.sending.entry(to).or_insert_with(|| {
            let (queue, frames) = FrameQueue::new();
            let link = env.link(to);
            let name = self.machine.name();
            if is_me {
                env.tasks.spawn(hosted::send_to_self(link, name, frames));
            } else {
                let sending = hosted::send(link, name, self.protocol.clone(), frames);
                env.tasks.spawn(sending);
            }
            queue
        });
        queue.put(frame).then_some(()).ok_or(DropCause::QueueFull)
    }

    fn save(&mut self, env: &mut Env, saves: Vec<Save>) {
        self.is_writing = true;
        let disk = Arc::clone(&self.disk);
        let of = self.machine.name();
        let inputs = env.inputs.clone();
        env.tasks.spawn(async move {
            let write = tokio::task::spawn_blocking(move || disk.write(saves));
            // The write is never cancelled. If it panics, the protocol stays blocked, as after a
            // crash.
            if let Ok(result) = write.await {
                // If the driver is gone, so is the protocol.
                let _ = inputs.send(Input::HostedSaved { of, result }).await;
            }
        });
    }
}

/// The `World` (clock, RNG, address book, transport and log) that a protocol borrows for one call.
struct HostWorld<'a> {
    name: &'static str,
    now: Time,
    rng: Rng,
    book: &'a mut Book,
    log: &'a mut Log,
    frames: Vec<(Sent, Vec<u8>)>,
}

impl HostWorld<'_> {
    /// Records that a frame was sent.
    fn sent(&mut self, frame: Frame<'_>, cause: Cause) -> (Sent, Vec<u8>) {
        let Frame { to, message, bytes } = frame;
        let message = Labelled {
            name: self.name,
            item: message,
        };
        let wire = OnWire::frame(&bytes, self.log.watches_wire());
        (self.log.sent(self.now, cause, to, &message, wire), bytes)
    }
}

impl World for HostWorld<'_> {
    fn now(&self) -> Time {
        self.now
    }

    fn me(&self) -> Peer {
        self.book.me()
    }

    fn dice(&mut self) -> Rng {
        Rng::new(self.rng.bits())
    }

    fn peers(&self) -> &dyn Peers {
        self.book
    }

    fn peers_mut(&mut self) -> &mut dyn Peers {
        self.book
    }

    fn watches_steps(&self) -> bool {
        self.log.watches_steps()
    }

    fn note(&mut self, cause: Cause, note: Note<'_>) -> Cause {
        let now = self.now;
        let name = self.name;
        let labelled = |item| Labelled { name, item };
        match note {
            Note::Command(command) => self.log.command(now, cause, &labelled(command)),
            Note::Event(event) => self.log.event(now, cause, &labelled(event)),
            Note::Timer(timer) => self.log.timer(now, cause, &labelled(timer)),
            Note::Received {
                from,
                message,
                body,
            } => {
                let wire = OnWire::body(body, self.log.watches_wire());
                self.log
                    .received(now, cause, from, &labelled(message), wire)
            }
            Note::Unreachable(peer) => {
                let what = |_: &mut _| What::Unreachable { peer };
                self.log.note_at(now, cause, what)
            }
            Note::Step(step) => {
                self.log.step(now, cause, step);
                cause
            }
        }
    }

    fn send(&mut self, frame: Frame<'_>, cause: Cause) {
        let frame = self.sent(frame, cause);
        self.frames.push(frame);
    }

    fn lose(&mut self, frame: Frame<'_>, cause: Cause, why: DropCause) {
        let (sent, _) = self.sent(frame, cause);
        self.log.dropped(self.now, sent, why);
    }
}

/// Labels a recorded item with its protocol's name, because a node may run several protocols.
struct Labelled<'a> {
    name: &'static str,
    item: &'a dyn Describe,
}

impl Describe for Labelled<'_> {
    fn name(&self) -> &'static str {
        self.item.name()
    }

    fn fields(&self, fields: &mut Fields) {
        self.item.fields(fields);
    }

    fn protocol(&self) -> &'static str {
        match self.item.protocol() {
            "" => self.name,
            own => own,
        }
    }
}
